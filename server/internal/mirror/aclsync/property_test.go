package aclsync

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/chroniklog/chronik/server/auth"
)

func allows(acls []auth.ACL, user, topic string) (allowed bool) {
	for _, a := range acls {
		if (a.Principal == user || a.Principal == everyone) && covers(a.Pattern, literal(auth.Topic, topic)) {
			if a.Deny {
				return false
			}
			allowed = true
		}
	}
	return allowed
}

// world has random ACLs at a source, and their copies.
type world struct {
	Request
	random *rand.Rand
	source []auth.ACL
	stored map[string]entry
}

func (w *world) pick(list ...string) string { return list[w.random.IntN(len(list))] }

func (w *world) local() (acls []auth.ACL) {
	for e := range maps.Values(w.stored) {
		acls = append(acls, e.ACL)
	}
	return acls
}

// change alters an ACL at the source, or the role of some topics.
func (w *world) change(t *testing.T, topics []string) {
	switch n := w.random.IntN(10); {
	case n < 4:
		a := acl(t, fmt.Sprintf("%s User:%s Read topic:%s", w.pick("allow", "deny"), w.pick("*", "x", "y"), w.pick("*", "a*", "aa*", "b*", topics[0])))
		if !slices.Contains(w.source, a) {
			w.source = append(w.source, a)
		}
	case n < 7 && len(w.source) > 0:
		i := w.random.IntN(len(w.source))
		w.source = slices.Delete(w.source, i, i+1)
	default:
		w.Topics, w.Frozen, w.Foreign = without(w.Topics, topics), without(w.Frozen, topics), without(w.Foreign, topics)
		role := []*[]string{&w.Topics, &w.Topics, &w.Frozen, &w.Frozen, &w.Foreign, new([]string)}[w.random.IntN(6)]
		*role = append(*role, topics...)
		w.sortTopics()
	}
}

func (w *world) apply(changes []change) {
	for _, c := range changes {
		w.stored[c.Key()] = c.entry
		if c.remove {
			delete(w.stored, c.Key())
		}
	}
}

func (w *world) sync(t *testing.T) (changed bool) {
	confined, err := confine(&w.Request, w.stored)
	must(t, err)
	w.apply(confined)
	p, err := newPlan(&w.Request, w.source, nil, w.stored, nil)
	must(t, err)
	changes := p.changes()
	w.apply(changes)
	return len(confined)+len(changes) > 0
}

// holds reports whether a user's permission on a topic is right after a copy.
func (w *world) holds(before, after []auth.ACL, user, topic string) bool {
	here, there, earlier := allows(after, user, topic), allows(w.source, user, topic), allows(before, user, topic)
	staysForFrozen := func(a auth.ACL) bool {
		return allows([]auth.ACL{a}, user, topic) && len(matching(a.Pattern, w.Topics)) == 0 && len(matching(a.Pattern, w.Frozen)) > 0
	}
	switch {
	case slices.Contains(w.Topics, topic):
		return here == there
	case slices.Contains(w.Frozen, topic):
		return here == earlier
	}
	return !here || there && !slices.Contains(w.Foreign, topic) || earlier && slices.ContainsFunc(after, staysForFrozen)
}

func TestNeverAllowsWhatTheSourceDenies(t *testing.T) {
	names := []string{"a", "aa", "aaa", "aab", "ab", "b", "ba", "c"}
	for seed := range uint64(100) {
		w := world{Request: request("m", []string{"z"}), random: rand.New(rand.NewPCG(seed, 0)), stored: map[string]entry{}}
		w.TopicPatterns = []string{w.pick("*", "*", "a*"), "b*"}
		for step := range 40 {
			topics := []string{w.pick(names...)}
			for n := 0; seed%25 == 0 && n < maxNames; n++ {
				topics = append(topics, fmt.Sprintf("%s-%02d", topics[0], n))
			}
			w.change(t, topics)
			before := w.local()
			for round := 0; w.sync(t); round++ {
				if round == 3 {
					t.Fatalf("seed %d, step %d: the copy does not settle", seed, step)
				}
				w.check(t, seed, before, names)
				before = w.local()
			}
			w.check(t, seed, before, names)
		}
	}
}

func (w *world) check(t *testing.T, seed uint64, before []auth.ACL, names []string) {
	after := w.local()
	for _, topic := range names {
		for _, user := range []string{"User:x", "User:y"} {
			if !w.holds(before, after, user, topic) {
				t.Fatalf("seed %d: %s on %s\nfollowed %s, frozen %s, foreign %s\nsource %q\nbefore %q\nafter %q",
					seed, user, topic, w.Topics, w.Frozen, w.Foreign, w.source, before, after)
			}
		}
	}
}
