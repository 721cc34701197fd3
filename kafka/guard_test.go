package kafka_test

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chroniklog/chronik/kafka"
	"github.com/chroniklog/chronik/server/auth"
)

var errWrong = errors.New("wrong user or password")

// guard is an in-memory fake of kafka.Security. A user's password is the user name followed by
// "-pw". The user "admin" has all permissions.
type guard struct {
	mu       sync.Mutex
	version  uint64
	users    map[string]bool
	acls     []auth.ACL
	rules    *auth.Rules
	open     bool // allows anonymous clients, and skips their ACL checks
	lifetime time.Duration
	pause    time.Duration // how long the fake SASL mechanism STEPS sleeps before its challenge
	watchers map[int]func()
	gone     chan struct{} // closed when the client of the fake SASL mechanism SLOW has disconnected
	slow     chan struct{} // closed when SLOW begins to wait for that disconnect

	delegations []kafka.Delegation

	scram  map[string]map[string]int
	quotas map[[2]string]map[string]float64
	rates  map[string]int           // the results of Allowance, by quota kind
	waits  map[string]time.Duration // the results of Throttle, by quota kind
	counts map[string]int
}

func newGuard(acls ...auth.ACL) *guard {
	g := &guard{
		users: map[string]bool{"admin": true, "alice": true, "bob": true}, acls: acls, watchers: map[int]func(){},
		gone: make(chan struct{}), slow: make(chan struct{}), scram: map[string]map[string]int{},
		quotas: map[[2]string]map[string]float64{}, rates: map[string]int{}, waits: map[string]time.Duration{},
		counts: map[string]int{},
	}
	g.rules = auth.NewRules(g.acls)
	return g
}

// change runs f under the guard's lock, increments the version, and notifies the watchers.
func (g *guard) change(f func()) {
	g.mu.Lock()
	f()
	g.rules = auth.NewRules(g.acls)
	g.version++
	watchers := slices.Collect(maps.Values(g.watchers))
	g.mu.Unlock()
	for _, w := range watchers {
		w()
	}
}

// grant replaces all ACLs with the given ones.
func (g *guard) grant(acls ...auth.ACL) { g.change(func() { g.acls = acls }) }

func (g *guard) Mechanisms() []string { return []string{"PLAIN", "STEPS", "SLOW"} }

func (g *guard) Login(mechanism string, from netip.Addr) (kafka.Login, error) {
	if !slices.Contains(g.Mechanisms(), mechanism) {
		return nil, errWrong
	}
	return &exchange{g: g, mechanism: mechanism, from: from}, nil
}

// exchange is one SASL exchange with a fake mechanism. PLAIN checks the password. STEPS first
// sends the challenge "who?", and then works like PLAIN. SLOW blocks until the client disconnects.
type exchange struct {
	g         *guard
	mechanism string
	from      netip.Addr
	asked     bool
}

func (e *exchange) Next(ctx context.Context, message []byte) ([]byte, *auth.Identity, error) {
	switch {
	case e.mechanism == "STEPS" && !e.asked:
		e.asked = true
		time.Sleep(e.g.pause) // simulates a node that is busy with other logins
		return []byte("who?"), nil, nil
	case e.mechanism == "SLOW":
		close(e.g.slow)
		<-ctx.Done()
		close(e.g.gone)
		return nil, nil, ctx.Err()
	}
	parts := bytes.Split(message, []byte{0})
	if len(parts) != 3 || string(parts[2]) != string(parts[1])+"-pw" {
		return nil, nil, errWrong
	}
	who := e.g.Current(&auth.Identity{Principal: "User:" + string(parts[1]), Host: e.from})
	if who == nil {
		return nil, nil, errWrong
	}
	return nil, who, nil
}

func (e *exchange) Lifetime() time.Duration {
	e.g.mu.Lock()
	defer e.g.mu.Unlock()
	return e.g.lifetime
}

// count returns the total usage charged to a quota kind or, for "allowed", the number of permission checks.
func (g *guard) count(kind string) int {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.counts[kind]
}

func (g *guard) Connected(from netip.Addr, _ *tls.ConnectionState) *auth.Identity {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.open {
		return nil
	}
	return &auth.Identity{Principal: auth.Anonymous, Host: from}
}

func (g *guard) Current(who *auth.Identity) *auth.Identity {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.users[who.User()] {
		return nil
	}
	now := *who
	if now.Roles = nil; who.User() == "admin" {
		now.Roles = []string{auth.AdminRole}
	}
	return &now
}

func (g *guard) Version() uint64 {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.version
}

func (g *guard) Watch(f func()) func() {
	g.mu.Lock()
	defer g.mu.Unlock()
	id := len(g.watchers)
	g.watchers[id] = f
	return func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		delete(g.watchers, id)
	}
}

func (g *guard) Allowed(who *auth.Identity, op auth.Operation, on auth.Resource) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.counts["allowed"]++
	return g.open && !who.Known() || g.rules.Allowed(who, op, on)
}

func (g *guard) AllowedQuietly(who *auth.Identity, op auth.Operation, on auth.Resource) bool {
	return g.Allowed(who, op, on)
}

func (g *guard) Granted(who *auth.Identity, op auth.Operation, on auth.Resource) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.rules.Allowed(who, op, on)
}

func (g *guard) AllowedAny(who *auth.Identity, op auth.Operation, on auth.ResourceType) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.open && !who.Known() || g.rules.AllowedAny(who, op, on)
}

func (g *guard) ACLs() []auth.ACL {
	g.mu.Lock()
	defer g.mu.Unlock()
	return slices.Clone(g.acls)
}

func (g *guard) CreateACLs(_ context.Context, who *auth.Identity, acls []auth.ACL) []error {
	errs := make([]error, len(acls))
	g.change(func() {
		for i, a := range acls {
			if !who.Admin() || a.Principal == "User:nobody" {
				errs[i] = kafka.ErrForbidden
				continue
			}
			g.acls = append(g.acls, a)
		}
	})
	return errs
}

func (g *guard) DeleteACLs(_ context.Context, who *auth.Identity, acls []auth.ACL) []error {
	errs := make([]error, len(acls))
	g.change(func() {
		for i, a := range acls {
			if !who.Admin() {
				errs[i] = kafka.ErrForbidden
				continue
			}
			g.acls = slices.DeleteFunc(slices.Clone(g.acls), func(b auth.ACL) bool { return a == b })
		}
	})
	return errs
}

func (g *guard) SCRAMUsers() []string {
	g.mu.Lock()
	defer g.mu.Unlock()
	return slices.Sorted(maps.Keys(g.scram))
}

func (g *guard) SCRAM(user string) map[string]int {
	g.mu.Lock()
	defer g.mu.Unlock()
	return maps.Clone(g.scram[user])
}

func (g *guard) SetSCRAM(_ context.Context, who *auth.Identity, user, mechanism string, rounds int, salt, salted []byte,
) error {
	if !who.Admin() {
		return kafka.ErrForbidden
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.scram[user] == nil {
		g.scram[user] = map[string]int{}
	}
	g.scram[user][mechanism] = rounds
	return nil
}

func (g *guard) DeleteSCRAM(_ context.Context, who *auth.Identity, user, mechanism string) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if _, ok := g.scram[user][mechanism]; !ok {
		return kafka.ErrUnknownUser
	}
	delete(g.scram[user], mechanism)
	return nil
}

func (g *guard) Allowance(_ *auth.Identity, _, kind string) int {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.rates[kind]
}

func (g *guard) Throttle(_ *auth.Identity, _, kind string, n int) time.Duration {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.counts[kind] += n
	return g.waits[kind]
}

func (g *guard) EachQuota(visit func(user, clientID string, limits map[string]float64)) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for owner, limits := range g.quotas {
		visit(owner[0], owner[1], limits)
	}
}

func (g *guard) AlterQuota(_ context.Context, _ *auth.Identity, user, clientID string, limits map[string]*float64,
	validateOnly bool,
) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	owner := [2]string{user, clientID}
	for name, limit := range limits {
		switch {
		case name == "request_percentage":
			return auth.ErrInvalid
		case validateOnly:
		case limit == nil:
			delete(g.quotas[owner], name)
		case g.quotas[owner] == nil:
			g.quotas[owner] = map[string]float64{name: *limit}
		default:
			g.quotas[owner][name] = *limit
		}
	}
	return nil
}

func (g *guard) CreateDelegation(_ context.Context, who *auth.Identity, owner string, renewers []string, most time.Duration,
) (kafka.Delegation, []byte, error) {
	if owner != "" && owner != who.User() {
		return kafka.Delegation{}, nil, kafka.ErrTokenForbidden
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	d := kafka.Delegation{
		ID: "id", Owner: who.User(), Requester: who.User(), Renewers: renewers, CreatedMs: 1, ExpiresMs: 2, MaxMs: most.Milliseconds(),
	}
	g.delegations = append(g.delegations, d)
	return d, []byte("hmac"), nil
}

func (g *guard) RenewDelegation(_ context.Context, _ *auth.Identity, hmac []byte, lasts time.Duration) (int64, error) {
	if string(hmac) != "hmac" {
		return 0, kafka.ErrUnknownToken
	}
	return lasts.Milliseconds(), nil
}

func (g *guard) EndDelegation(_ context.Context, _ *auth.Identity, hmac []byte) (int64, error) {
	if string(hmac) != "hmac" {
		return 0, kafka.ErrTokenOwner
	}
	return 7, nil
}

func (g *guard) Delegations(_ context.Context, _ *auth.Identity, owners []string) ([]kafka.Delegation, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(g.delegations), func(d kafka.Delegation) bool {
		return len(owners) > 0 && !slices.Contains(owners, d.Owner)
	}), nil
}

// guarded returns an option that sets the listener's Security to s.
func guarded(s kafka.Security) func(*kafka.Options) {
	return func(o *kafka.Options) { o.Security = s }
}

// allow returns an ACL that allows the user alice to perform op on the named resource.
func allow(op auth.Operation, on auth.ResourceType, name string) auth.ACL {
	if on == auth.Cluster {
		name = auth.ClusterName
	}
	return auth.ACL{
		Pattern: auth.Pattern{Type: on, Name: name, Kind: auth.Literal}, Principal: "User:alice", Host: "*", Operation: op,
	}
}

func handshake(version int16, mechanism string) *kmsg.SASLHandshakeRequest {
	req := kmsg.NewPtrSASLHandshakeRequest()
	req.Version, req.Mechanism = version, mechanism
	return req
}

func password(user string) []byte { return []byte("\x00" + user + "\x00" + user + "-pw") }

func authenticate(message []byte) *kmsg.SASLAuthenticateRequest {
	req := kmsg.NewPtrSASLAuthenticateRequest()
	req.Version, req.SASLAuthBytes = 2, message
	return req
}

// login authenticates the connection as user with SASL PLAIN, and returns r.
func (r *raw) login(user string) *raw {
	r.t.Helper()
	wantCode(r.t, r.ask(handshake(1, "PLAIN")).(*kmsg.SASLHandshakeResponse).ErrorCode, nil)
	wantCode(r.t, r.ask(authenticate(password(user))).(*kmsg.SASLAuthenticateResponse).ErrorCode, nil)
	return r
}

// as returns a new connection that is authenticated as user.
func (b *broker) as(t *testing.T, user string) *raw {
	t.Helper()
	return b.raw(t).login(user)
}
