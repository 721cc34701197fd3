package partition

import (
	"errors"
	"math"
	"time"
)

// Before the nodes agree on owners, all callers of a Producer-Id name share one producer id.
// Afterwards each caller appends under their own id, and names the shared one as SharedID.
// The shared window gets no more appends. It recognizes retries until it expires.

// checkProducer is checkSequence for a producer that may continue a shared id.
func (s *State) checkProducer(now int64, seq *ProducerSeq, shared *int64, count int32, rejected *ProducerSeq) Verdict {
	if _, ok := s.producers.superseded[seq.ID]; ok {
		// The sender has not learned of the agreement yet, and this may be a retry of an append under the caller's own id.
		return refuse(&ThrottledError{RetryAfter: time.Second}, 0)
	}
	own := s.checkSequence(now, seq, count, rejected)
	if shared == nil || s.producers.get(now, *shared) == nil {
		return own
	}
	before := s.checkSequence(now, &ProducerSeq{ID: *shared, Epoch: seq.Epoch, Seq: seq.Seq}, count, rejected)
	if s.producers.get(now, seq.ID) == nil {
		return before
	}
	var gap *SequenceGapError
	if errors.As(own.Err, &gap) && (before.Duplicate || errors.Is(before.Err, ErrDuplicateSequence)) {
		return before
	}
	return own
}

// Supersede notes that an append with this SharedID, which may be nil, was staged. Appends
// under the shared id itself are then rejected as retriable. Only the leader knows this: it
// covers the moment in which some nodes have learned of the agreement and others have not.
func (s *State) Supersede(now int64, shared *int64) {
	ps := &s.producers
	if shared == nil || len(ps.superseded) >= ps.max {
		return
	}
	if ps.superseded == nil {
		ps.superseded = make(map[int64]int64)
	}
	ps.superseded[*shared] = now
}

// OffsetOfSequence returns where a producer's record is, if it is in the producer's window.
func (s *State) OffsetOfSequence(now int64, seq ProducerSeq) (offset int64, ok bool) {
	p := s.producers.get(now, seq.ID)
	if p == nil || p.epoch != seq.Epoch {
		return 0, false
	}
	for i := range p.n {
		b := p.at(i)
		if delta := (seq.Seq - b.seq) & math.MaxInt32; delta < b.count {
			return b.base + int64(delta), true
		}
	}
	return 0, false
}
