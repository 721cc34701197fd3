package transactions

import (
	"slices"

	"github.com/chroniklog/chronik/server/txn"
)

// sweepSteps is how many records one batch deletes: others have the shard between
// them.
const sweepSteps = 500

// Expire forgets transactional ids that nobody has used for Options.IDRetention,
// and requests that are older than Options.RequestRetention. The coordinator
// calls it from time to time.
func (c *Coordinator) Expire() {
	for _, s := range c.shards.Loaded() {
		ids, idsOK := s.OldBefore(c.o.IDRetention)
		requests, requestsOK := s.OldBefore(c.o.RequestRetention)
		if !idsOK || !requestsOK {
			continue
		}
		for names := range slices.Chunk(s.unused(ids), sweepSteps) {
			if err := s.expire(names, ids); err != nil { // it is tried again
				c.o.Logger.Info("transactional ids were not expired", "partition", s.Partition, "error", err)
				return
			}
		}
		for more := true; more; {
			var err error
			if more, err = s.expireRequests(requests); err != nil {
				c.o.Logger.Info("requests were not expired", "partition", s.Partition, "error", err)
				return
			}
		}
	}
}

func (e *entry) unused(before int64) bool { return e.t.State.Idle() && e.t.Changed < before }

// unused are the transactional ids that were last used before a time.
func (s *shard) unused(before int64) (ids []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for id, e := range s.ids {
		if e.unused(before) {
			ids = append(ids, id)
		}
	}
	return ids
}

// expire deletes those of the ids that are still unused.
func (s *shard) expire(ids []string, before int64) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	w := turn{s: s}
	for _, id := range ids {
		e := s.ids[id]
		if e == nil || !e.unused(before) {
			continue
		}
		w.items = append(w.items, item{key: txn.Key(id), apply: func(txn.Number, *write) {
			delete(s.ids, id)
			s.AddBytes(-e.bytes())
			s.counts[e.t.State]--
			s.own = slices.DeleteFunc(s.own, func(other *entry) bool { return other == e })
		}})
	}
	return w.write()
}

// expireRequests deletes some of the requests that were committed before a time;
// more tells that there may be others.
func (s *shard) expireRequests(before int64) (more bool, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	w := turn{s: s}
	for _, q := range s.order[:min(len(s.order), sweepSteps)] {
		if q.Changed < before {
			w.forget(q.key())
		}
	}
	return len(w.items) == sweepSteps, w.write()
}
