package aclsync_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/internal/mirror/aclsync"
	"github.com/chroniklog/chronik/server/security"
	"github.com/chroniklog/chronik/test/servertest"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func root() *auth.Identity { return &auth.Identity{Principal: auth.RootPrincipal} }

// connect logs in as a new administrator if the node can have users.
func connect(t *testing.T, n *servertest.Node) *kgo.Client {
	t.Helper()
	opts := []kgo.Opt{kgo.SeedBrokers(n.Kafka)}
	if s := n.Node().Security(); s.HasSecret() {
		user := fmt.Sprint("admin", len(s.Accounts().Users()))
		password, err := s.CreateUser(t.Context(), root(), security.UserSpec{Name: user, Roles: []string{auth.AdminRole}})
		must(t, err)
		opts = append(opts, kgo.SASL(scram.Auth{User: user, Pass: password}.AsSha512Mechanism()))
	}
	cl, err := kgo.NewClient(opts...)
	must(t, err)
	t.Cleanup(cl.Close)
	return cl
}

func syncerOf(n *servertest.Node) *aclsync.Syncer {
	log, _, _ := n.Broker.Internals()
	return aclsync.New(log, n.Node().Security())
}

func add(t *testing.T, n *servertest.Node, acls ...string) {
	t.Helper()
	for _, text := range acls {
		must(t, n.Node().Security().AddACL(t.Context(), root(), aclsync.ParseACL(t, text)))
	}
}

func wantACLs(t *testing.T, n *servertest.Node, acls ...string) {
	t.Helper()
	got := n.Node().Security().Accounts().ACLs()
	if len(got) != len(acls) || slices.ContainsFunc(acls, func(text string) bool { return !slices.Contains(got, aclsync.ParseACL(t, text)) }) {
		t.Errorf("got %q\nwant %q", got, acls)
	}
}

func TestOwnership(t *testing.T) {
	t.Parallel()
	first, second := servertest.Start(t, servertest.WithSecret(t)), servertest.Start(t, servertest.WithSecret(t))
	local := servertest.Start(t, servertest.WithSecret(t))
	const (
		copied    = "deny User:a Read topic:orders"
		existing  = "allow User:b Read topic:orders"
		takenOver = "allow User:c Read topic:orders"
		shared    = "allow User:d Read group:app"
		forgotten = "allow User:e Read group:app"
	)
	sync := func(mirror, topic string, from *servertest.Node, count int) {
		t.Helper()
		r := aclsync.NewRequest(mirror, []string{topic}, "*")
		r.Source = connect(t, from)
		if res, err := syncerOf(local).Sync(t.Context(), r); err != nil || res.Count != count {
			t.Fatalf("mirror %s: %+v, %v", mirror, res, err)
		}
	}
	remove := func(n *servertest.Node, match func(auth.ACL) bool) {
		t.Helper()
		_, err := n.Node().Security().DeleteACLs(t.Context(), root(), match)
		must(t, err)
	}
	add(t, first, copied, existing, takenOver, shared, forgotten, "allow User:a Alter cluster:kafka-cluster")
	add(t, second, shared, forgotten)
	add(t, local, existing)
	sync("first", "orders", first, 5)
	sync("second", "users", second, 2)
	add(t, local, takenOver)
	local.Kill()
	local.Restart()

	index := local.Node().Security().Accounts().Index
	sync("first", "orders", first, 5)
	if local.Node().Security().Accounts().Index != index {
		t.Error("a copy without changes wrote to the metadata")
	}
	r := aclsync.NewRequest("first", []string{"orders"}, "*")
	r.Source = connect(t, first)
	r.Source.Close()
	if _, err := syncerOf(local).Sync(t.Context(), r); err == nil {
		t.Error("a copy without a source succeeded")
	}
	wantACLs(t, local, copied, existing, takenOver, shared, forgotten)

	remove(first, func(a auth.ACL) bool { return a != aclsync.ParseACL(t, forgotten) })
	sync("first", "orders", first, 1)
	wantACLs(t, local, existing, takenOver, shared, forgotten)

	must(t, syncerOf(local).Forget(t.Context(), "first", false, nil))
	remove(second, func(auth.ACL) bool { return true })
	sync("second", "users", second, 0)
	wantACLs(t, local, existing, takenOver, forgotten)
}

func TestPromotionKeepsOnlyWritePermissions(t *testing.T) {
	t.Parallel()
	source, local := servertest.Start(t, servertest.WithSecret(t)), servertest.Start(t, servertest.WithSecret(t))
	r := aclsync.NewRequest("m", []string{"orders", "other"}, "*")
	r.Source = connect(t, source)
	const kept = "allow User:writer Write topic:orders"
	add(t, source, kept, "allow User:former All topic:orders", "allow User:writer Write topic:other")
	_, err := syncerOf(local).Sync(t.Context(), r)
	must(t, err)

	_, err = source.Node().Security().DeleteACLs(t.Context(), root(), func(auth.ACL) bool { return true })
	must(t, err)
	copied := []string{"deny User:eve All topic:orders", "allow User:* Read topic:orders", "deny User:bob Write topic:other"}
	add(t, source, append(copied, "deny User:bob Write topic:orders", "allow User:* All topic:orders")...)
	r.Promoting = func(topic string) bool { return topic == "orders" }
	res, err := syncerOf(local).Sync(t.Context(), r)
	must(t, err)
	if revocations, err := syncerOf(local).Revocations(&r); err != nil || len(res.Skipped) != 1 || len(revocations) != 4 {
		t.Errorf("%+v, %v", res, err)
	}
	wantACLs(t, local, append(copied, kept)...)
}

func TestPromotionPermitsOnlyTheWritersBeforeTheFence(t *testing.T) {
	t.Parallel()
	source, local := servertest.Start(t, servertest.WithSecret(t)), servertest.Start(t, servertest.WithSecret(t))
	client, s := connect(t, source), syncerOf(local)
	const (
		all, fence  = "allow User:* Write topic:orders", "deny User:* Write topic:ord*"
		bob, notBob = "allow User:bob Write topic:orders", "deny User:bob Write topic:orders"
	)
	for name, c := range map[string]struct {
		states   [][]string // The promotion sees the last one.
		apart    time.Duration
		upgraded bool // before the last one
		want     []string
	}{
		"deleted DENY":    {states: [][]string{{all, notBob}, {all, notBob, fence}, {all, fence}}, want: []string{all, notBob}},
		"re-created DENY": {states: [][]string{{all, notBob}, {all, fence}, {all, notBob, fence}}, want: []string{all, notBob}},
		"temporary ALLOW": {states: [][]string{{}, {fence}, {fence, bob}, {fence}}},
		"rehearsal":       {states: [][]string{{bob}, {}, {bob}, {}}, apart: 9 * time.Minute, want: []string{bob}},
		"long gap":        {states: [][]string{{bob}, {}}, apart: time.Hour},
		"upgrade":         {states: [][]string{{"allow User:* Write topic:*", notBob}, {fence, notBob}}, upgraded: true, want: []string{all, notBob}},
	} {
		t.Run(name, func(t *testing.T) {
			r, now := aclsync.NewRequest(name, []string{"orders"}), time.Now()
			r.Source, r.Now = client, func() time.Time { return now }
			removeAll := func(n *servertest.Node) {
				_, err := n.Node().Security().DeleteACLs(t.Context(), root(), func(auth.ACL) bool { return true })
				must(t, err)
			}
			removeAll(local)
			for i, state := range c.states {
				removeAll(source)
				add(t, source, state...)
				if c.upgraded {
					must(t, s.ForgetHistory(t.Context(), name))
				}
				now = now.Add(c.apart + time.Second)
				r.Promoting = func(string) bool { return i == len(c.states)-1 }
				for range 2 {
					_, err := s.Sync(t.Context(), r)
					must(t, err)
				}
			}
			wantACLs(t, local, c.want...)
		})
	}
}

// A pattern that is no prefix is narrowed to the source's groups. The ACLs need several commands.
func TestNarrowingAndAudit(t *testing.T) {
	t.Parallel()
	from, local := servertest.Start(t, servertest.WithSecret(t)), servertest.Start(t, servertest.WithSecret(t))
	add(t, from, "allow User:a Read group:*", "allow User:a Read topic:*")
	_, err := from.Broker.CreateTopic(t.Context(), server.TopicSpec{Name: "orders"})
	must(t, err)
	r := aclsync.NewRequest("m", nil, "*-eu")
	r.Source = connect(t, from)
	var offsets kadm.Offsets
	offsets.AddOffset("orders", 0, 0, -1)
	for _, id := range []string{"app-eu", "app-us"} {
		must(t, kadm.NewClient(r.Source).CommitAllOffsets(t.Context(), id, offsets))
	}
	want := []string{"allow User:a Read group:app-eu"}
	for i := range 2 * meta.MaxConditions {
		r.Topics, want = append(r.Topics, fmt.Sprint("t", i)), append(want, fmt.Sprint("allow User:a Read topic:t", i))
	}
	log, _, _ := local.Broker.Internals()
	var audited []string
	s := aclsync.New(log, security.New(security.Options{
		Metadata: log.Metadata.(security.Metadata), Now: time.Now, Keys: func(string) [][]byte { return nil },
		Audit: func(e security.Event) { audited = append(audited, e.Principal+" "+e.Detail) },
	}))
	_, err = s.Sync(t.Context(), r)
	must(t, err)
	wantACLs(t, local, want...)
	if len(audited) != len(want) || audited[0] != "Mirror:m adding a rule: "+aclsync.ParseACL(t, want[0]).String() {
		t.Errorf("audited %q", audited)
	}

	_, err = kadm.NewClient(r.Source).DeleteGroup(t.Context(), "app-eu")
	must(t, err)
	_, err = s.Sync(t.Context(), r)
	must(t, err)
	wantACLs(t, local, want...) // the source still allows the group
}

// An ACL that an operator creates during a copy stays the operator's.
func TestConcurrentCreation(t *testing.T) {
	t.Parallel()
	local := servertest.Start(t, servertest.WithSecret(t))
	const text = "allow User:a Read topic:orders"
	s, a := syncerOf(local), aclsync.ParseACL(t, text)
	must(t, s.CopyDuring(t.Context(), a, func() { add(t, local, text) }))
	log, _, _ := local.Broker.Internals()
	if e, _ := log.Entry(auth.ACLSpace, a.Key()); string(e.Value) != string(auth.Encode(a)) {
		t.Errorf("stored %s", e.Value)
	}
}

func TestWithoutSecurity(t *testing.T) {
	t.Parallel()
	open, secured := servertest.Start(t), servertest.Start(t, servertest.WithSecret(t))
	log, _, _ := open.Broker.Internals()
	for _, s := range []*aclsync.Syncer{syncerOf(open), aclsync.New(log, nil)} {
		if err := s.Check(); !errors.Is(err, aclsync.ErrNoSecret) {
			t.Errorf("Check: %v", err)
		}
		must(t, s.Forget(t.Context(), "m", false, nil))
	}
	r := aclsync.NewRequest("m", []string{"orders"})
	r.Source = connect(t, open)
	if _, err := syncerOf(secured).Sync(t.Context(), r); !errors.Is(err, aclsync.ErrNoAuthorizer) {
		t.Errorf("Sync: %v", err)
	}
}
