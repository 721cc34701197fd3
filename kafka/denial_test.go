package kafka_test

import (
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chroniklog/chronik/kafka"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/test/wait"
)

// auditedGuard is a guard (the fake Security) that records denials. While lenient is set, it
// allows everything, like a node that does not enforce ACLs yet.
type auditedGuard struct {
	*guard
	lenient atomic.Bool
	lock    sync.Mutex
	denials []auth.Denial
}

func (g *auditedGuard) Previewing() bool { return g.lenient.Load() }

func (g *auditedGuard) RecordDenial(d auth.Denial) {
	g.lock.Lock()
	defer g.lock.Unlock()
	g.denials = append(g.denials, d)
}

// take returns the denials that were recorded since the last call of take.
func (g *auditedGuard) take() []auth.Denial {
	g.lock.Lock()
	defer g.lock.Unlock()
	taken := g.denials
	g.denials = nil
	return taken
}

func (g *auditedGuard) Allowed(who *auth.Identity, op auth.Operation, on auth.Resource) bool {
	return g.lenient.Load() || g.guard.Allowed(who, op, on)
}

func (g *auditedGuard) AllowedQuietly(who *auth.Identity, op auth.Operation, on auth.Resource) bool {
	return g.Allowed(who, op, on)
}

func (g *auditedGuard) AllowedAny(who *auth.Identity, op auth.Operation, on auth.ResourceType) bool {
	return g.lenient.Load() || g.guard.AllowedAny(who, op, on)
}

// For every API, the audit log records a denied request exactly once, and does not record a permitted one. A node that
// does not enforce ACLs yet records each request that it would deny or filter, and each anonymous request.
func TestEveryKeyRecordsItsDenials(t *testing.T) {
	t.Parallel()
	g := &auditedGuard{guard: newGuard()}
	g.open = true
	b := startWith(t, guarded(g))
	b.topic(t, "kept", 1, nil)
	admin := b.as(t, "admin")
	admin.beginTransaction("kept")
	table := permissionTable()
	for _, k := range admin.ask(kmsg.NewPtrApiVersionsRequest()).(*kmsg.ApiVersionsResponse).ApiKeys {
		name := kmsg.NameForKey(k.ApiKey)
		for row, n := range table[k.ApiKey] {
			if n.grade == "anybody" {
				continue
			}
			var refused bool
			send := func(user string, lenient bool, rights ...auth.ACL) []auth.Denial {
				// Use a new connection. Once a producer has used a newer connection, its requests on an older one make
				// the node close that older connection.
				r := b.raw(t)
				if user != "" {
					r.login(user)
				}
				g.lenient.Store(lenient)
				g.grant(rights...)
				refused = n.isRefused(r.ask(n.request(k.ApiKey, "hidden")))
				return g.take()
			}
			list := k.ApiKey == kmsg.ListGroups.Int16() || k.ApiKey == kmsg.ListTransactions.Int16()
			admin.prepare(k.ApiKey, "kept")
			for i, missing := range n.rights {
				others := slices.Delete(slices.Clone(n.rights), i, i+1)
				// If an API accepts alternative permissions, a denial always names the first alternative.
				alternative := row > 0 && len(n.rights) == 1 && n.change == nil || k.ApiKey == kmsg.InitProducerID.Int16()
				names := func(d auth.Denial) bool {
					return d.Who.Principal == "User:alice" && d.Protocol == "kafka" && d.Request != "" &&
						(alternative || d.Operation == missing.Operation && d.Resource.Type == missing.Type && d.Resource.Name == missing.Name)
				}
				got := send("alice", false, others...)
				if list && len(got) > 0 || !list && (len(got) != 1 || !names(got[0]) || got[0].Served) {
					t.Errorf("%s without %v: recorded %+v", name, missing, got)
				}
				got = send("alice", true, others...)
				if k.ApiKey == kmsg.InitProducerID.Int16() && n.change == nil {
					// InitProducerId records no denial here; the producer's first Produce request would.
					continue
				}
				if len(got) == 0 || slices.ContainsFunc(got, func(d auth.Denial) bool { return !names(d) || d.Served == refused }) {
					t.Errorf("%s without %v on an open node: recorded %+v", name, missing, got)
				}
			}
			if n.grade == "admin" {
				if got := send("alice", false); len(got) != 1 || got[0].Reason != auth.ReasonAdmin {
					t.Errorf("%s without the role: recorded %+v", name, got)
				}
			}
			if got := send("", true); len(got) == 0 || slices.ContainsFunc(got, func(d auth.Denial) bool { return d.Who.Known() }) {
				t.Errorf("%s without a login: recorded %+v", name, got)
			}
			permitted := "alice"
			if n.grade == "admin" {
				permitted = "admin"
			}
			for _, lenient := range []bool{false, true} {
				got := send(permitted, lenient, n.rights...)
				got = slices.DeleteFunc(got, func(d auth.Denial) bool { return lenient && d.Reason == auth.ReasonFiltered && !list })
				// The fake Security reports that the token belongs to another user, so this request is always denied.
				if k.ApiKey == kmsg.ExpireDelegationToken.Int16() {
					if len(got) != 1 || got[0].Reason != auth.ReasonOther {
						t.Errorf("%s of another user: recorded %+v", name, got)
					}
				} else if len(got) > 0 {
					t.Errorf("%s with %v, open %v: recorded %+v", name, n.rights, lenient, got)
				}
			}
		}
	}
}

func TestClosedConnectionsAreRecorded(t *testing.T) {
	t.Parallel()
	g := &auditedGuard{guard: newGuard()}
	b := startFake(t, g, kafka.Limits{})
	want := func(principal string, reason auth.Reason, request string) {
		t.Helper()
		var got []auth.Denial
		wait.Until(t, "a denial", func() bool { got = g.take(); return len(got) > 0 })
		if len(got) != 1 || got[0].Who.Principal != principal || got[0].Reason != reason || got[0].Request != request {
			t.Errorf("recorded %+v, want %s, %s", got, principal, reason)
		}
	}
	stranger := b.raw(t)
	stranger.send(kmsg.NewPtrMetadataRequest())
	stranger.closed()
	want(auth.Anonymous, auth.ReasonLogin, "Metadata")
	guesser := b.raw(t)
	guesser.ask(handshake(1, "PLAIN"))
	guesser.ask(authenticate(password("nobody")))
	guesser.closed()
	want(auth.Anonymous, auth.ReasonCredentials, "SaslAuthenticate")
	idle := b.as(t, "alice")
	g.change(func() { delete(g.users, "alice") })
	idle.closed()
	want("User:alice", auth.ReasonRevoked, "")
}

func TestRequestForSeveralTopicsCountsOnce(t *testing.T) {
	t.Parallel()
	g := &auditedGuard{guard: newGuard()}
	g.open = true
	g.lenient.Store(true)
	b := startWith(t, guarded(g))
	req := kmsg.NewPtrMetadataRequest()
	req.Version, req.Topics = 9, []kmsg.MetadataRequestTopic{{Topic: new("a")}, {Topic: new("b")}}
	b.raw(t).ask(req)
	if counted := slices.DeleteFunc(g.take(), func(d auth.Denial) bool { return d.Repeat }); len(counted) != 1 {
		t.Errorf("counted %+v", counted)
	}
}
