package transactions

import (
	"cmp"
	"slices"

	shards "github.com/chroniklog/chronik/server/shard"
	"github.com/chroniklog/chronik/server/txn"
	"github.com/chroniklog/chronik/storage/record"
)

// Replay implements shards.State.
func (s *shard) Replay() shards.Replay { return replayed{s} }

// replayed is a log that is being read.
type replayed struct{ s *shard }

// Batch implements shards.Replay.
func (r replayed) Batch(_ []byte, h *record.Header, reader *record.Reader) error {
	var rec record.Record
	for !h.Control() && reader.Next(&rec) {
		e, ok, err := txn.Parse(rec.Key, rec.Value)
		switch {
		case err != nil:
			return err
		case !ok:
		case e.Request != nil:
			r.s.requests[requestKey{e.Owner, e.ID}] = &request{Request: *e.Request, fingerprint: fingerprintOf(rec.Headers), place: rec.Offset}
		case e.OfRequest:
			delete(r.s.requests, requestKey{e.Owner, e.ID})
		case e.Txn != nil:
			e.Txn.Number = txn.Number{Epoch: h.LeaderEpoch, Offset: rec.Offset + 1}
			r.s.ids[e.ID] = &entry{t: e.Txn}
		default:
			delete(r.s.ids, e.ID)
		}
	}
	return nil
}

// Finish implements shards.Replay: what is open goes on, and the markers of what is
// decided are sent anew.
func (r replayed) Finish() {
	s, opened := r.s, r.s.Opened
	s.mu.Lock() // markers may be written before the last one is sent
	defer s.mu.Unlock()
	for _, e := range s.ids {
		e.t.Resume(opened.At, opened.Ahead)
		s.counts[e.t.State]++
		s.added(e)
		if !e.t.State.Idle() {
			s.active[e] = struct{}{}
		}
		if e.t.State.Preparing() {
			s.mark(e.t, 0)
		}
	}
	for id, q := range s.requests {
		if q.Changed = opened.Steady(q.Changed); q.Unnamed {
			q.Changed = opened.At // the node that carries it out may ask from now on only
		}
		e := s.ids[q.Name]
		if e != nil {
			q.Name = e.t.ID // one string for all
		}
		switch {
		case q.Committed:
			list := s.ended(q)
			*list = append(*list, q)
		case e != nil && e.t.State == txn.Ongoing && e.t.Producer == q.Producer:
			e.request = id
		default: // nobody carries it out any more
			delete(s.requests, id)
		}
	}
	for _, list := range [][]*request{s.order, s.unnamed} {
		slices.SortFunc(list, func(a, b *request) int { return cmp.Compare(a.place, b.place) })
	}
}
