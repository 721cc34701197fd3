package restore

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/internal/metadata/spaces"
)

func TestEveryRuleIsBound(t *testing.T) {
	declared, bound := map[spaces.Rule]int{}, map[spaces.Rule]int{}
	for _, s := range spaces.All() {
		if s.BackedUp() {
			declared[s.Restore] = 1
		}
	}
	for _, r := range rules {
		if r.write != nil {
			bound[r.rule]++
		}
	}
	if !maps.Equal(bound, declared) {
		t.Errorf("the number of bindings by rule is %v, want %v", bound, declared)
	}
}

// A row without a rule is not backed up, so that choice is confirmed here.
func TestSpacesThatBackupsOmit(t *testing.T) {
	want := strings.Fields(`barrier compacted damage down epochs fence full health key-uses listeners object-store queue-guard racks remote requests
		restore retired security source-secret spread standby-cut standby-mark standbys topic-restore version waiting`)
	seen := map[string]bool{}
	for _, s := range spaces.All() {
		if s.BackedUp() == slices.Contains(want, s.Name) || seen[s.Name] {
			t.Errorf("%s: backed up: %t; declared twice: %t", s.Name, s.BackedUp(), seen[s.Name])
		}
		seen[s.Name] = true
		// Package api lets only administrators back up and restore auth.Spaces.
		if s.BackedUp() && (s.Restore == spaces.KeepAccounts) != slices.Contains(auth.Spaces(), s.Name) {
			t.Errorf("%s: KeepAccounts must be the rule of exactly the spaces in auth.Spaces", s.Name)
		}
	}
}

func TestFormatsThatARestoreNeeds(t *testing.T) {
	for _, c := range []struct {
		space, key, value string
		want              []int
	}{
		{"later", "k", "v", nil},
		{"logouts", "User:a", "{}", nil},
		{"requests", "k", "v", nil},
		{"schedule-state", "guard", "\x01", nil}, // it remains after the last schedule is deleted
		{"schedules", "s", "{}", []int{7}},
		{"config-origin", "k", "\x01", nil},
		{"config-origin", "k", "\x03", []int{5}},
		{"queues", "q", "{}", []int{6}},
		{"queues", "q", `{"settings":{"push":{"headers":{},"content_type":"auto"}}}`, []int{6, 8, 7}},
		{"queues", "q", `{"subscriptions":{"a":{},"b":{"copied":true}}}`, []int{6, 9}},
		{"rewinds", "k", "v", []int{9}},
		{"mirrors", "/state", "{}", []int{7}},
		{"mirrors", "m", `{"source_brokers":["a:1"]}`, []int{7, 9}},
		{"mirror-progress", "k", "{}", []int{7}},
		{"mirror-acls", "k", "{}", []int{7}},
		{"schemas", "state", "\x02", []int{6}},
		{"schemas", "state", `{"local_after":1}`, []int{6, 8}},
		{"schemas", "id/1", "\x02", []int{6, 7}},
	} {
		var got []int
		for _, need := range spaces.Needs([]domain.Entry{{Space: c.space, Key: c.key, Value: []byte(c.value)}}) {
			got = append(got, int(need.Format))
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}

func TestRestoreChecksTheFormatOfEverySpace(t *testing.T) {
	// Released restores accept accounts without this check. The schedules' state remains after the last one is deleted.
	unchecked := []string{auth.UserSpace, auth.TokenSpace, auth.ACLSpace, auth.QuotaSpace, auth.LogoutSpace, spaces.ScheduleState}
	for _, s := range spaces.All() {
		if (s.BackedUp() && s.Format != 0 && s.Contents == "") != slices.Contains(unchecked, s.Name) {
			t.Errorf("%s: a backed-up space with a Format must either have Contents or be listed as unchecked", s.Name)
		}
		for _, n := range s.Additions {
			if n.Contents == "" {
				t.Errorf("%s: the addition with format %d needs Contents", s.Name, n.Format)
			}
		}
	}
}
