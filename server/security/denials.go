package security

import (
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/chroniklog/chronik/server/auth"
)

// Refusal is something that was refused, or would be in an enforced cluster.
type Refusal struct {
	Principal string
	Operation auth.Operation
	Resource  auth.Resource
	Host      netip.Addr
	Last      time.Time
	Count     int
}

// maxRefusals bounds what is remembered of them.
const maxRefusals = 1000

type refusalKey struct {
	principal string
	op        auth.Operation
	on        auth.Resource
}

// refusals are the latest ones, one for each who and what.
type refusals struct {
	mu   sync.Mutex
	seen map[refusalKey]*Refusal
}

// note tells whether it is the first of its kind for a minute.
func (r *refusals) note(who *auth.Identity, op auth.Operation, on auth.Resource, now time.Time) (fresh bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	k := refusalKey{who.Principal, op, on}
	found := r.seen[k]
	if found == nil {
		if r.seen == nil {
			r.seen = map[refusalKey]*Refusal{}
		}
		if len(r.seen) >= maxRefusals {
			r.forget()
		}
		found = &Refusal{Principal: who.Principal, Operation: op, Resource: on}
		r.seen[k] = found
	}
	fresh = now.Sub(found.Last) > time.Minute
	found.Host, found.Last = who.Host, now
	found.Count++
	return fresh
}

// forget makes room: the oldest of a few goes, since looking at all would take long.
func (r *refusals) forget() {
	var oldest refusalKey
	looked := 0
	for k, found := range r.seen {
		if looked == 0 || found.Last.Before(r.seen[oldest].Last) {
			oldest = k
		}
		if looked++; looked == 10 {
			break
		}
	}
	delete(r.seen, oldest)
}

// Refusals are what was refused here, or would be, the newest first.
func (s *Service) Refusals() []Refusal {
	s.refused.mu.Lock()
	defer s.refused.mu.Unlock()
	out := make([]Refusal, 0, len(s.refused.seen))
	for _, r := range s.refused.seen {
		out = append(out, *r)
	}
	slices.SortFunc(out, func(a, b Refusal) int { return b.Last.Compare(a.Last) })
	return out
}
