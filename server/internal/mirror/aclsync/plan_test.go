package aclsync

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/internal/spec/mirrorspec"
)

// acl parses "allow|deny PRINCIPAL OPERATION TYPE:NAME [HOST]". A name that ends with * is a prefix.
func acl(t *testing.T, text string) auth.ACL {
	t.Helper()
	f := append(strings.Fields(text), wildcard)
	kind, name, _ := strings.Cut(f[3], ":")
	op, opErr := auth.ParseOperation(f[2])
	resource, err := auth.ParseResourceType(kind)
	must(t, errors.Join(opErr, err))
	a := auth.ACL{Pattern: literal(resource, name), Principal: f[1], Host: f[4], Operation: op, Deny: f[0] == "deny"}
	if prefix, ok := strings.CutSuffix(name, wildcard); ok && prefix != "" {
		a.Name, a.Kind = prefix, auth.Prefixed
	}
	return a
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func request(mirror string, topics []string, groups ...string) Request {
	return Request{
		Mirror: mirror, Topics: topics, GroupPatterns: groups, MatchGroup: func(id string) bool { return mirrorspec.Match(groups, id) },
		Now: time.Now, CopiedBefore: func(string) bool { return true }, Promoting: func(string) bool { return false },
		IsFence: func(Event) (bool, error) { return true, nil },
	}
}

func TestPlan(t *testing.T) {
	for name, tc := range map[string]struct {
		source, owned []string
		changes       []string // in order
		skipped       int
		// With these, the mirror has the pattern *.
		frozen, foreign []string
	}{
		"patterns replace the names of an older release": {
			foreign: []string{},
			owned:   []string{"allow User:a Read topic:orders"},
			source:  []string{"allow User:a Read topic:*", "allow User:b Read topic:new", "deny User:a Read topic:x*"},
			changes: []string{"+deny User:a Read topic:x*", "+allow User:a Read topic:*", "+allow User:b Read topic:new", "-allow User:a Read topic:orders"},
		},
		"a local topic is left out, and a DENY reaches as far as an ALLOW": {
			foreign: []string{"local"},
			source:  []string{"allow User:* Read topic:ord*", "deny User:a Read topic:*", "allow User:a Read topic:local"},
			changes: []string{"+deny User:a Read topic:ord*", "+allow User:* Read topic:ord*"},
		},
		"a promoted topic keeps a wildcard, and gets no new one": {
			frozen:  []string{"moved"},
			owned:   []string{"allow User:a Read topic:*"},
			source:  []string{"allow User:a Read topic:*", "allow User:b Read topic:*"},
			changes: []string{"+allow User:b Read topic:orders", "+allow User:b Read topic:orders-eu"},
		},
		"a promoted topic keeps what the source deletes": {
			frozen:  []string{"moved"},
			owned:   []string{"allow User:a Read topic:*", "allow User:b Read topic:mov*"},
			changes: []string{"+allow User:a Read topic:moved", "-allow User:a Read topic:*"},
		},
		"a promoted prefix keeps its DENY": {
			frozen:  []string{"moved"},
			owned:   []string{"deny User:a Read topic:*", "allow User:* Read topic:mov*"},
			changes: []string{"+deny User:a Read topic:mov*", "+deny User:a Read topic:moved", "-deny User:a Read topic:*"},
		},
		"a promoted prefix keeps the DENY of a new local topic": {
			frozen: []string{"moved"}, foreign: []string{"mover"},
			owned:  []string{"allow User:* Read topic:mov*", "deny User:a Read topic:mover"},
			source: []string{"allow User:* Read topic:mov*", "deny User:a Read topic:mover"},
		},
		"an ALLOW is narrowed with its DENY": {
			frozen: []string{"ordinary"},
			owned:  []string{"allow User:* Read topic:ord*"},
			source: []string{"allow User:* Read topic:ord*", "deny User:a Read topic:*"},
			changes: []string{
				"+deny User:a Read topic:orders", "+deny User:a Read topic:orders-eu", "+allow User:* Read topic:orders",
				"+allow User:* Read topic:orders-eu", "+allow User:* Read topic:ordinary", "-allow User:* Read topic:ord*",
			},
		},
		"topics are narrowed to names": {
			source:  []string{"allow User:a Read topic:*", "deny User:b Read topic:orders-e*", "allow User:a Write topic:other"},
			changes: []string{"+deny User:b Read topic:orders-eu", "+allow User:a Read topic:orders", "+allow User:a Read topic:orders-eu"},
		},
		"groups get the narrower pattern": {
			source:  []string{"allow User:a Read group:*", "deny User:a Read group:app-x*", "allow User:b Read group:other*", "allow User:b Read group:app-1"},
			changes: []string{"+deny User:a Read group:app-x*", "+allow User:a Read group:app-*", "+allow User:b Read group:app-1", "+allow User:a Read group:one"},
		},
		"a DENY comes first and goes last": {
			owned:  []string{"allow User:a Read topic:orders", "deny User:x Read topic:orders"},
			source: []string{"allow User:b Read topic:orders", "deny User:y Read topic:orders"},
			changes: []string{
				"+deny User:y Read topic:orders", "+allow User:b Read topic:orders", "-allow User:a Read topic:orders", "-deny User:x Read topic:orders",
			},
		},
		"a promoted topic keeps its ACLs": {owned: []string{"allow User:a Read topic:promoted", "deny User:b Read topic:promoted"}},
		"a kept ALLOW gets a new DENY": {
			owned:   []string{"allow User:a Read group:former*"},
			source:  []string{"allow User:a Read group:former*", "deny User:a Read group:former-1"},
			changes: []string{"+deny User:a Read group:former-1"},
		},
		"a reader of only frozen topics keeps its groups": {
			frozen:  []string{"moved"},
			owned:   []string{"allow User:a Read topic:moved", "allow User:a Read group:one", "allow User:b Read topic:*", "allow User:b Read group:one"},
			source:  []string{"allow User:b Read topic:*"},
			changes: []string{"-allow User:b Read group:one"},
		},
		"a revoked reader of mirrored topics loses its groups": {
			frozen:  []string{"moved"},
			owned:   []string{"allow User:b Read topic:*", "allow User:b Read group:one"},
			changes: []string{"+allow User:b Read topic:moved", "-allow User:b Read topic:*", "-allow User:b Read group:one"},
		},
		"a lifted group DENY stays only for readers of frozen topics": {
			frozen:  []string{"moved"},
			owned:   []string{"allow User:a Read topic:moved", "allow User:a Read group:app-*", "deny User:* Read group:app-1"},
			changes: []string{"+deny User:a Read group:app-1", "-deny User:* Read group:app-1"},
		},
		"other principals are skipped": {
			source: []string{"allow Role:ops Read topic:*", "allow Group:ops Read topic:orders", "allow Role:ops Read topic:other"}, skipped: 2,
		},
		"a skipped DENY withholds what it may restrict": {
			owned: []string{"allow User:a Read topic:orders"},
			source: []string{
				"deny Group:x Read topic:orders", "allow User:a Read topic:ord*", "allow User:a Write topic:orders",
			},
			changes: []string{"+allow User:a Write topic:orders", "+allow User:a Read topic:orders-eu", "-allow User:a Read topic:orders"},
			skipped: 2,
		},
		"a DENY with a host name affects only its user": {
			source:  []string{"deny User:a All topic:orders a.example", "allow User:* Read topic:orders", "allow User:b Read topic:orders"},
			changes: []string{"+allow User:b Read topic:orders"}, skipped: 2,
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := request("m", []string{"orders", "orders-eu"}, "app-*", "one")
			if tc.frozen != nil || tc.foreign != nil {
				r.TopicPatterns, r.Frozen, r.Foreign = []string{"*"}, tc.frozen, tc.foreign
			}
			groups, err := groupScope(t.Context(), &r)
			must(t, err)
			var source []auth.ACL
			for _, text := range tc.source {
				source = append(source, acl(t, text))
			}
			stored := map[string]entry{}
			for _, text := range tc.owned {
				stored[acl(t, text).Key()] = entry{ACL: acl(t, text), Mirrors: []string{"m"}, version: 1}
			}
			p, err := newPlan(&r, source, groups, stored, nil)
			must(t, err)
			var got, want []string
			for _, c := range p.changes() {
				got = append(got, fmt.Sprint(c.remove, c.ACL))
			}
			for _, text := range tc.changes {
				want = append(want, fmt.Sprint(text[0] == '-', acl(t, text[1:])))
			}
			if res := p.result(); !slices.Equal(got, want) || len(res.Skipped) != tc.skipped {
				t.Errorf("got %q\nwant %q\nskipped %q", got, want, res.Skipped)
			}
		})
	}
}

func TestWildcardsFitManyTopics(t *testing.T) {
	r := request("m", nil)
	for n := range 250 {
		r.Topics = append(r.Topics, fmt.Sprintf("t%03d", n))
	}
	var source []auth.ACL
	for n := range 42 {
		source = append(source, acl(t, fmt.Sprintf("allow User:u%d Read topic:*", n)))
	}
	for _, c := range []struct {
		pattern        string
		foreign        []string
		each, narrowed int
	}{{"*", nil, 1, 0}, {"t*", nil, 1, 42}, {"*", []string{"t000.dead"}, 21, 42}, {"*t*", nil, 250, 42}} {
		r.TopicPatterns, r.Foreign = []string{c.pattern}, c.foreign
		p, err := newPlan(&r, source, nil, nil, nil)
		must(t, err)
		covered := 0
		for a := range p.wanted {
			covered += len(matching(a.Pattern, r.Topics))
			if len(matching(a.Pattern, r.Foreign)) > 0 {
				t.Errorf("%s opens a local topic", a)
			}
		}
		if res := p.result(); res.Count != 42*c.each || len(res.Narrowed) != c.narrowed || covered != 42*250 {
			t.Errorf("%+v: %d ACLs cover %d topics, and %d are narrowed", c, res.Count, covered, len(res.Narrowed))
		}
	}
}

func TestUndoneFenceSparesFutureTopics(t *testing.T) {
	fence := acl(t, "deny User:* Write topic:*")
	source := []auth.ACL{acl(t, "allow User:shop Write topic:*"), acl(t, "allow User:streams All topic:app-*"), acl(t, "allow User:shop Write topic:orders.DLT"), fence}
	for promoted, wantDeny := range map[string]bool{"*": false, "orders": true} {
		r := request("m", []string{"orders", "payments"})
		r.TopicPatterns, r.Promoting = []string{"*"}, func(topic string) bool { return mirrorspec.Match([]string{promoted}, topic) }
		undos, err := undone(&r, map[auth.ACL]Event{fence: {ACL: fence, At: time.Now()}})
		must(t, err)
		p, err := newPlan(&r, source, nil, map[string]entry{fence.Key(): {ACL: fence, Mirrors: []string{"m"}, version: 1}}, undos)
		must(t, err)
		if got := slices.ContainsFunc(p.changes(), func(c change) bool { return c.Deny && !c.remove }); got != wantDeny {
			t.Errorf("a promotion of %s wants %v", promoted, p.wanted)
		}
	}
}
