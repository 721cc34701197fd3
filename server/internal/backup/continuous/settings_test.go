package continuous

import (
	"fmt"
	"testing"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/internal/objects/restorepoint"
)

func TestSettingsKeepTheSafestFlags(t *testing.T) {
	const defaultRetention = 72
	both := []server.NodeID{1, 2}
	var s settings
	for i, step := range []struct {
		node        server.NodeID
		members     []server.NodeID
		flags, want Policy
		agreed      bool
	}{
		{1, both, Policy{10, 720, 0}, Policy{10, 720, 0}, true},
		{2, both, Policy{0, 100, 5}, Policy{10, 720, 5}, false},
		{1, both, Policy{0, 100, 5}, Policy{0, 100, 5}, true},
		{1, both, Policy{0, 72, 5}, Policy{0, 100, 5}, false},
		{2, both, Policy{0, 72, 5}, Policy{0, 100, 5}, false},
		{2, both, Policy{0, 3, 5}, Policy{0, 100, 5}, false},
		{1, both, Policy{}, Policy{0, 100, 5}, false},
		{2, both[1:], Policy{0, 3, 5}, Policy{0, 3, 5}, true},
		{2, both[1:], Policy{}, Policy{0, 3, 5}, false},
	} {
		s.report(step.node, step.flags, step.members, defaultRetention)
		if err := s.check(both); s.Policy != step.want || (err == nil) != step.agreed {
			t.Fatalf("step %d: %+v, %v", i, s, err)
		}
	}
}

func TestOwnershipKeepsTheStoredClaim(t *testing.T) {
	var o ownership
	stored := restorepoint.Claim{Number: 1, Writer: "stored"}
	o.add(stored, restorepoint.Claim{})
	for i := range 2 * maxWriters {
		o.add(restorepoint.Claim{Number: o.last() + 1, Writer: fmt.Sprint(i)}, stored)
	}
	if !o.knows(stored) || o.knows(restorepoint.Claim{Number: 2, Writer: "stored"}) || len(o.Claims) != maxWriters {
		t.Errorf("%+v", o)
	}
}

func TestOnlyARunningOriginalIsWronglyReplaced(t *testing.T) {
	o := ownership{Claims: []restorepoint.Claim{{Number: 2, Writer: "old"}, {Number: 5, Writer: "stored"}, {Number: 7, Writer: "failed"}}, Stored: 5}
	for _, c := range []struct {
		replaced string
		needed   int64
		want     bool
	}{{"stored.old", 1, true}, {"copy.stored", 5, true}, {"stored", 6, false}, {"old", 1, false}, {"", 1, false}} {
		if o.wronglyReplacedBy(restorepoint.Claim{Number: 6, Writer: "other", Replaced: c.replaced}, c.needed) != c.want {
			t.Errorf("%+v", c)
		}
	}
}
