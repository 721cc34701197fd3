package security

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chroniklog/chronik/raft"
	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/auth"
)

func readDenial(principal string, host netip.Addr, topic string) auth.Denial {
	return auth.Denial{
		Who: &auth.Identity{Principal: principal, Host: host}, Reason: auth.ReasonACL,
		Operation: auth.Read, Resource: auth.Resource{Type: auth.Topic, Name: topic}, Protocol: "http",
	}
}

func hostNumber(i int) netip.Addr { return netip.AddrFrom4([4]byte{10, 0, byte(i >> 8), byte(i)}) }

func TestPermissionChecksRecordNothing(t *testing.T) {
	t.Parallel()
	s := start(t)
	s.user(t, "alice", auth.AdminRole)
	s.enforce(t)
	s.audited = nil
	d := readDenial("User:bob", here, "orders")
	if s.Allowed(d.Who, d.Operation, d.Resource) || len(s.audited) > 0 || len(s.Refusals()) > 0 {
		t.Errorf("audited %+v, listed %+v", s.audited, s.Refusals())
	}
}

// Every denied request is either written to the audit log or counted as suppressed. A flood of denied
// requests from one client does not hide those of other clients.
func TestNoisyCallersHideNothing(t *testing.T) {
	t.Parallel()
	s := start(t)
	const flood = 2 * maxDenialRows
	s.RecordDenial(readDenial("User:early", here, "orders"))
	for i := range flood {
		s.add(time.Microsecond)
		s.RecordDenial(readDenial("User:noisy", hostNumber(i%200), fmt.Sprint("guess", i)))
		s.RecordDenial(readDenial(auth.Anonymous, hostNumber(i), "orders"))
		s.auditLoginFailure(fmt.Sprint("guess", i), here)
	}
	s.RecordDenial(readDenial("User:late", here, "orders"))
	listed := s.Refusals()
	for _, principal := range []string{"User:early", "User:late"} {
		if !slices.ContainsFunc(s.audited, func(e Event) bool { return e.Principal == principal }) {
			t.Errorf("%s is not in the audit log", principal)
		}
		if !slices.ContainsFunc(listed, func(r Refusal) bool { return r.Principal == principal }) {
			t.Errorf("%s is not listed", principal)
		}
	}
	if len(listed) != maxDenialRows || len(listed)+s.RefusalsDropped() != 2*flood+2 {
		t.Errorf("%d are listed and %d dropped", len(listed), s.RefusalsDropped())
	}
	s.add(auditWindow)
	s.Expire()
	total := 0
	for _, e := range s.audited {
		total += max(e.Suppressed, 1)
	}
	if total != 3*flood+2 || len(s.audited) > maxPoolEvents+2*maxPoolCallers+2*maxCallerEvents {
		t.Errorf("%d events account for %d of %d", len(s.audited), total, 3*flood+2)
	}
}

// A recurring denial is audited once a minute, with the number of repetitions.
func TestRepeatedDenialsAreCounted(t *testing.T) {
	t.Parallel()
	s := start(t)
	for range 6 {
		s.RecordDenial(readDenial("User:bob", here, "orders"))
		s.add(auditWindow / 3)
	}
	s.FlushAudit()
	var got []string
	for _, e := range s.audited {
		got = append(got, fmt.Sprint(e.Event, " ", e.Principal, " ", e.Suppressed))
	}
	want := slices.Repeat([]string{"refused User:bob 0", "suppressed User:bob 2"}, 2)
	if r := s.Refusals(); !slices.Equal(got, want) || len(r) != 1 || r[0].Count != 6 {
		t.Errorf("audited %q, listed %+v", got, r)
	}
}

func TestRefusalsGiveCurrentAdvice(t *testing.T) {
	t.Parallel()
	s := start(t)
	s.user(t, "alice", auth.AdminRole)
	admin := &auth.Identity{Principal: auth.RootPrincipal}
	s.RecordDenial(readDenial("User:oidc:bob", here, "orders"))
	rule := auth.ACL{
		Pattern:   auth.Pattern{Type: auth.Topic, Name: "ord", Kind: auth.Prefixed},
		Principal: "User:oidc:bob", Host: "*", Operation: auth.Read,
	}
	if r := s.Refusals(); len(r) != 1 || r[0].Advice != "chronik acl allow User:oidc:bob read topic:orders" {
		t.Errorf("without a rule: %+v", r)
	}
	if err := s.AddACL(t.Context(), admin, rule); err != nil || len(s.Refusals()) != 0 {
		t.Errorf("once allowed: %+v, %v", s.Refusals(), err)
	}
	rule.Deny = true
	err := s.AddACL(t.Context(), admin, rule)
	if r := s.Refusals(); err != nil || len(r) != 1 || r[0].Reason != auth.ReasonDenyACL || strings.Contains(r[0].Advice, "acl allow") {
		t.Errorf("once denied: %+v, %v", r, err)
	}
}

// This test must not run in parallel with others, because it counts allocations.
func TestAnonymousRequestsDoNotAllocate(t *testing.T) {
	s := start(t)
	s.user(t, "alice", auth.AdminRole)
	d := readDenial(auth.Anonymous, here, "orders")
	d.Served = true
	if n := testing.AllocsPerRun(100, func() {
		d.Who = s.Anonymous(here)
		s.RecordDenial(d)
	}); n != 0 {
		t.Errorf("%v allocations for each request", n)
	}
}

func TestOnlyAppliedChangesAreAudited(t *testing.T) {
	t.Parallel()
	s := start(t)
	s.user(t, "alice", auth.AdminRole)
	ctx, admin := t.Context(), &auth.Identity{Principal: auth.RootPrincipal}
	pattern := auth.Pattern{Type: auth.Topic, Name: "t", Kind: auth.Literal}
	rule := auth.ACL{Pattern: pattern, Principal: "User:bob", Host: "*", Operation: auth.Read}
	restore := func(err error) func() error {
		return func() error {
			if got := s.AsAdmin(ctx, admin, "restoring", func([]meta.EntryAt) error { return err }); !errors.Is(got, err) {
				return fmt.Errorf("returned %w", got)
			}
			return nil
		}
	}
	for _, step := range []struct {
		name     string
		do       func() error
		outcomes []string
	}{
		{"a new rule", func() error { return s.AddACL(ctx, admin, rule) }, []string{""}},
		{"the same rule", func() error { return s.AddACL(ctx, admin, rule) }, nil},
		{"enforcing", func() error { return s.Enforce(ctx, admin, true) }, []string{""}},
		{"enforcing again", func() error { return s.Enforce(ctx, admin, true) }, nil},
		{"removing an absent quota", func() error {
			return s.SetQuota(ctx, admin, auth.Quota{User: "bob", Limits: map[string]float64{"request_rate": 0}}, false)
		}, nil},
		{"a rejected restore", restore(context.DeadlineExceeded), nil},
		{"a restore that timed out", restore(raft.ErrOutcomeUnknown), []string{"unknown"}},
	} {
		s.audited = nil
		err := step.do()
		var outcomes []string
		for _, e := range s.audited {
			outcomes = append(outcomes, e.Outcome)
		}
		if err != nil || !slices.Equal(outcomes, step.outcomes) {
			t.Errorf("%s: audited %+v, %v", step.name, s.audited, err)
		}
	}
}

// All denials of one anonymous client are merged into one entry of Refusals, because the fix is always to
// log in. An anonymous client therefore cannot evict the entries of other clients.
func TestAnonymousResourcesShareARow(t *testing.T) {
	t.Parallel()
	s := start(t)
	s.RecordDenial(readDenial(auth.Anonymous, here, "nightly"))
	for i := range 2 * maxClientRows {
		d := readDenial(auth.Anonymous, here, fmt.Sprint("t", i))
		d.Protocol = "kafka"
		s.RecordDenial(d)
	}
	if r := s.Refusals(); len(r) != 2 || s.RefusalsDropped() != 0 {
		t.Errorf("%d are listed and %d dropped", len(r), s.RefusalsDropped())
	}
}

func TestListStaysUntilItIsComplete(t *testing.T) {
	t.Parallel()
	for _, topics := range []int{3, maxOmittedBytes} {
		s := start(t)
		s.user(t, "alice", auth.AdminRole)
		add := func(name string, kind auth.PatternType, deny bool) []Refusal {
			pattern := auth.Pattern{Type: auth.Topic, Name: name, Kind: kind}
			rule := auth.ACL{Pattern: pattern, Principal: "User:monitor", Host: "*", Operation: auth.Describe, Deny: deny}
			if err := s.AddACL(t.Context(), s.root, rule); err != nil {
				t.Fatal(err)
			}
			return s.Refusals()
		}
		omit := func(name string) {
			d := readDenial("User:monitor", here, name)
			d.Reason, d.Operation, d.Served = auth.ReasonFiltered, auth.Describe, true
			s.RecordDenial(d)
		}
		for i := range topics {
			omit(fmt.Sprint("app.a", i))
		}
		omit("app.b")
		omit("app.c")
		omit("app.secret")
		add("app.secret", auth.Literal, true)
		if r := add("app.a0", auth.Literal, false); len(r) != 1 || !strings.HasSuffix(r[0].Advice, "describe topic:app.a1") {
			t.Errorf("%d topics, the first allowed and the last denied: %+v", topics, r)
		}
		add("app.c", auth.Literal, false)
		if r := add("app.a", auth.Prefixed, false); len(r) != 1 {
			t.Errorf("%d topics, all but one allowed: %+v", topics, r)
		}
		if r := add("app.", auth.Prefixed, false); len(r) != 0 {
			t.Errorf("%d topics, all allowed: %+v", topics, r)
		}
	}
}
