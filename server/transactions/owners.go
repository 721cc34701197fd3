package transactions

import (
	"context"
)

// Each user has their own request ids. Only the id selects the shard, so one coordinator
// sees every attempt of a request, with or without an owner.
//
// A request has no owner if it is anonymous, or if it began before all nodes could store
// owners. Such a request may be the first attempt of any user's.

// requestKey identifies a request in its shard. owner is empty if it has none.
type requestKey struct{ owner, id string }

func (q *request) key() requestKey { return requestKey{q.Owner, q.ID} }

// earlierAttempt returns the stored request that decides r, or nil if r is new, and the
// owner under which a new one is stored. Called with mu held.
func (s *shard) earlierAttempt(r *Request) (q *request, owner string) {
	if q = s.requests[requestKey{r.Owner, r.ID}]; q != nil || r.Owner == "" {
		return q, r.Owner
	}
	q = s.requests[requestKey{id: r.ID}]
	switch {
	case !s.c.o.Owners():
		return q, ""
	case q == nil || q.retriedBy(r):
		return q, r.Owner
	case q.fingerprint == [16]byte{} && !r.Distinct: // r may be a reformatted retry
		return q, r.Owner
	}
	return nil, r.Owner
}

// ending returns the request that e ends, or nil. Called with mu held.
func (s *shard) ending(e *Ending) *request {
	for _, owner := range [...]string{e.Owner, ""} {
		if q := s.requests[requestKey{owner, e.ID}]; q != nil && q.Producer == e.Producer {
			return q
		}
	}
	return nil
}

// Lookup selects a transactional id or a request.
type Lookup struct {
	ID string
	// Owner is the principal whose request is preferred; empty selects one without an owner.
	// If there is none, another owner's is selected: an open one, else the newest.
	Owner string
	// Exact selects Owner's request and nothing else, not even a transactional id.
	Exact bool
}

// find returns what l selects; either may be nil. Called with mu held.
func (s *shard) find(l Lookup) (e *entry, q *request) {
	if q = s.requests[requestKey{l.Owner, l.ID}]; l.Exact {
		return nil, q
	}
	if q != nil {
		return s.ids[l.ID], q
	}
	for _, other := range s.requests {
		if other.ID == l.ID && (q == nil || q.Committed && !other.Committed || q.Committed == other.Committed && q.place < other.place) {
			q = other
		}
	}
	return s.ids[l.ID], q
}

// listRequests describes the requests that l selects, without their partitions and records.
// Like lookUp, it reports nothing that a failover could undo.
func (s *shard) listRequests(ctx context.Context, l *Listing) ([]Description, error) {
	var list []Description
	ahead := s.c.clock.Read().Ahead
	s.mu.Lock()
	for _, q := range s.requests {
		if q.Owner != l.Owner || !l.hasID(q.ID) || l.Open && s.going(q) == nil {
			continue
		}
		d := s.describeRequest(q)
		d.Partitions, d.Request = nil, &Told{Owner: q.Owner, Committed: q.Committed, Changed: q.Changed + ahead}
		list = append(list, d)
	}
	s.writeCompleted()
	newest := s.newest
	s.mu.Unlock()
	if len(list) == 0 {
		return nil, nil
	}
	return list, s.certain(ctx, &decision{written: newest})
}
