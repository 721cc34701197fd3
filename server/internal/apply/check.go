package apply

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/internal/apply/manifest"
	"github.com/chroniklog/chronik/server/schema"
)

// check finds out whether a node would accept a step, and changes nothing.
type check func(context.Context, *Cluster, *State) error

// Check returns the errors of all steps that a node would reject now.
func (c *Cluster) Check(ctx context.Context, s *State, steps []Step) error {
	var errs []error
	for _, step := range steps {
		if step.check == nil {
			continue
		}
		err := step.check(ctx, c, s)
		if err != nil {
			errs = append(errs, step.failed(err))
		}
		if len(errs) > manifest.MaxErrors || errors.Is(err, client.ErrGaveUp) || ctx.Err() != nil {
			break
		}
	}
	return manifest.JoinErrors(errs)
}

// validates sends a body that has validate_only, and keeps the response's warnings unless warnings is nil.
func validates(method, path string, body any, warnings *Warnings) check {
	return func(ctx context.Context, c *Cluster, _ *State) error {
		var response struct {
			Warnings []string `json:"warnings"`
		}
		err := c.Retry(ctx, func(ctx context.Context) error { return c.API.Call(ctx, method, path, body, &response) })
		if warnings != nil {
			warnings.update(response.Warnings)
		}
		return err
	}
}

func validatesTopic(spec client.TopicSpec, warnings *Warnings) check {
	path := client.Path("topics", spec.Name)
	spec.Name = ""
	return validates(http.MethodPut, path, struct {
		client.TopicSpec
		ValidateOnly bool `json:"validate_only"`
	}{spec, true}, warnings)
}

var errNotAdmin = errors.New("that requires an administrator's password or the secret file, and an API token is not enough")

func needsAdmin(_ context.Context, _ *Cluster, s *State) error {
	if !s.callerIsAdmin() {
		return errNotAdmin
	}
	return nil
}

// needs is the check of a request that cannot be validated.
func needs(op auth.Operation, kind auth.ResourceType, name string) check {
	return func(ctx context.Context, c *Cluster, s *State) error {
		if !s.Caller.Enforced || s.callerIsAdmin() {
			return nil
		}
		question := client.ACLQuestion{Principal: s.Caller.Principal, Operation: op.String(), Type: kind.String(), Name: name}
		answer, err := fetch(ctx, c, func(ctx context.Context) (client.ACLAnswer, error) { return c.API.CheckACL(ctx, question) })
		if err == nil && !answer.Allowed {
			return fmt.Errorf("these credentials of %s lack %s on %s %q", s.Caller.Principal, op, strings.ToLower(kind.String()), name)
		}
		return err
	}
}

func needsOnCluster(op auth.Operation) check { return needs(op, auth.Cluster, auth.TheCluster().Name) }

// changesRegistry allows anyone where no login is required, as a node does.
func changesRegistry(ctx context.Context, c *Cluster, s *State) error {
	if !s.Caller.Enforced {
		return nil
	}
	return needsAdmin(ctx, c, s)
}

// changesSubject checks the mode of a subject, and then the permission on its topic.
func changesSubject(op auth.Operation, subject string) check {
	return func(ctx context.Context, c *Cluster, s *State) error {
		mode, err := c.registry().Mode(ctx, subject, true)
		switch {
		case err != nil:
			return err
		case mode != string(schema.ReadWrite):
			return fmt.Errorf("the subject has the mode %s: set it to %s first", mode, schema.ReadWrite)
		}
		return needs(op, auth.Topic, schema.TopicOf(subject))(ctx, c, s)
	}
}
