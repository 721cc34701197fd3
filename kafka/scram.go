package kafka

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chroniklog/chronik/server/auth"
)

// scramNames maps Kafka's SCRAM mechanism numbers to their names.
var scramNames = [...]string{1: "SCRAM-SHA-256", 2: "SCRAM-SHA-512"}

// The range of SCRAM iteration counts that Kafka accepts.
const (
	minIterations = 4096
	maxIterations = 16384
)

var (
	errDuplicateUser = errors.New("the request names the user twice")
	errMechanism     = errors.New("unknown SCRAM mechanism")
)

// userCode extends codeOf with the errors of SCRAM credential requests.
func userCode(err error) int16 {
	switch {
	case errors.Is(err, errDuplicateUser):
		return codeDuplicateResource
	case errors.Is(err, errMechanism):
		return codeUnsupportedMechanism
	}
	return codeOf(err)
}

func userMessage(err error) *string {
	if errors.Is(err, errDuplicateUser) || errors.Is(err, errMechanism) {
		return new(err.Error())
	}
	return message(err)
}

// describeSCRAM handles DescribeUserScramCredentials. An empty list selects all users that have credentials.
func (k *Listener) describeSCRAM(_ context.Context, call *call, req *kmsg.DescribeUserSCRAMCredentialsRequest,
) kmsg.Response {
	resp := kmsg.NewPtrDescribeUserSCRAMCredentialsResponse()
	if err := call.authorizeCluster(); err != nil {
		resp.ErrorCode, resp.ErrorMessage = codeOf(err), message(err)
		return resp
	}
	var names []string
	times := make(map[string]int)
	for i := range req.Users {
		if times[req.Users[i].Name]++; times[req.Users[i].Name] == 1 {
			names = append(names, req.Users[i].Name)
		}
	}
	if len(req.Users) == 0 && k.security != nil {
		names = k.security.SCRAMUsers()
	}
	for _, name := range names {
		r := kmsg.NewDescribeUserSCRAMCredentialsResponseResult()
		r.User = name
		var err error
		var has map[string]int
		if k.security != nil {
			has = k.security.SCRAM(name)
		}
		switch {
		case times[name] > 1:
			err = errDuplicateUser
		case len(has) == 0:
			err = ErrUnknownUser
		}
		if r.ErrorCode, r.ErrorMessage = userCode(err), userMessage(err); err == nil {
			for number, mechanism := range scramNames {
				if rounds, ok := has[mechanism]; ok {
					c := kmsg.NewDescribeUserSCRAMCredentialsResponseResultCredentialInfo()
					c.Mechanism, c.Iterations = int8(number), int32(rounds)
					r.CredentialInfos = append(r.CredentialInfos, c)
				}
			}
		}
		resp.Results = append(resp.Results, r)
	}
	return resp
}

// SCRAMChange sets or deletes a user's SCRAM credential for one mechanism.
type SCRAMChange struct {
	Mechanism    string
	Delete       bool
	Rounds       int
	Salt, Salted []byte
}

// SCRAMAlterer is an optional extension of Credentials. AlterSCRAM applies all of a request's changes to
// one user together. It returns the same errors as SetSCRAM and DeleteSCRAM.
type SCRAMAlterer interface {
	AlterSCRAM(ctx context.Context, who *auth.Identity, user string, changes []SCRAMChange) error
}

// scramChange is a requested SCRAMChange, with its user and its validation error.
type scramChange struct {
	SCRAMChange
	user string
	err  error
}

// alterSCRAM handles AlterUserScramCredentials. If one change is invalid, none of that user's changes apply.
func (k *Listener) alterSCRAM(ctx context.Context, call *call, req *kmsg.AlterUserSCRAMCredentialsRequest,
) kmsg.Response {
	ctx, cancel := context.WithTimeout(ctx, changeTimeout)
	defer cancel()
	resp := kmsg.NewPtrAlterUserSCRAMCredentialsResponse()
	who, denied := call.administrator()
	changes := scramChanges(req)
	errs, seen := make(map[string]error), make(map[[2]string]bool)
	var users []string
	byUser := make(map[string][]SCRAMChange)
	for i := range changes {
		c := &changes[i]
		byUser[c.user] = append(byUser[c.user], c.SCRAMChange)
		if _, known := errs[c.user]; !known {
			users, errs[c.user] = append(users, c.user), denied
		}
		if key := [2]string{c.user, c.Mechanism}; seen[key] {
			c.err = errDuplicateUser
		} else {
			seen[key] = true
		}
		if errs[c.user] == nil {
			errs[c.user] = c.err
		}
	}
	for _, name := range users {
		if errs[name] == nil {
			errs[name] = call.changeResult(k.applySCRAM(ctx, who, name, byUser[name]))
		}
		r := kmsg.NewAlterUserSCRAMCredentialsResponseResult()
		r.User, r.ErrorCode, r.ErrorMessage = name, userCode(errs[name]), userMessage(errs[name])
		resp.Results = append(resp.Results, r)
	}
	return resp
}

func (k *Listener) applySCRAM(ctx context.Context, who *auth.Identity, user string, changes []SCRAMChange) (err error) {
	if k.ext.scram != nil {
		return k.ext.scram.AlterSCRAM(ctx, who, user, changes)
	}
	for _, c := range changes {
		if c.Delete {
			err = k.security.DeleteSCRAM(ctx, who, user, c.Mechanism)
		} else {
			err = k.security.SetSCRAM(ctx, who, user, c.Mechanism, c.Rounds, c.Salt, c.Salted)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func scramChanges(req *kmsg.AlterUserSCRAMCredentialsRequest) (list []scramChange) {
	change := func(user string, number int8) *scramChange {
		c := scramChange{user: user}
		switch {
		case user == "":
			c.err = fmt.Errorf("%w: the user name is empty", ErrUnacceptable)
		case number < 1 || int(number) >= len(scramNames):
			c.err = fmt.Errorf("%w: number %d", errMechanism, number)
		default:
			c.Mechanism = scramNames[number]
		}
		list = append(list, c)
		return &list[len(list)-1]
	}
	for i := range req.Deletions {
		d := &req.Deletions[i]
		change(d.Name, d.Mechanism).Delete = true
	}
	for i := range req.Upsertions {
		u := &req.Upsertions[i]
		c := change(u.Name, u.Mechanism)
		if c.err == nil && (u.Iterations < minIterations || u.Iterations > maxIterations) {
			c.err = fmt.Errorf("%w: got %d iterations, expected %d to %d", ErrUnacceptable, u.Iterations, minIterations, maxIterations)
		}
		c.Rounds, c.Salt, c.Salted = int(u.Iterations), u.Salt, u.SaltedPassword
	}
	return list
}
