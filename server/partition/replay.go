package partition

import (
	"fmt"

	"github.com/chroniklog/chronik/storage/record"
)

// Replay updates the derived state from a batch that is already in the log, after a restart or on a
// follower. The producers, idempotency keys and fence end up as they did when the leader staged the
// batch. Only control batches and batches marked as holding idempotency keys are decoded. A batch
// that straddles the log start offset is replayed in full.
//
// now is an upper bound of the current time in Unix milliseconds. Replayed producers and uploads expire
// relative to now, and not to their record timestamps, because clients control those.
func (s *State) Replay(now int64, batch []byte, h *record.Header, r *record.Reader, maxDecompressed int) error {
	if next := h.NextOffset(); next > s.derivedEnd { // otherwise the snapshot already includes the batch
		if err := s.replay(now, batch, h, r, maxDecompressed); err != nil {
			return fmt.Errorf("replay batch at %d: %w", h.BaseOffset, err)
		}
		s.derivedEnd = next
	}
	s.end = max(s.end, h.NextOffset())
	return nil
}

func (s *State) replay(now int64, batch []byte, h *record.Header, r *record.Reader, maxDecompressed int) error {
	if h.Control() {
		return s.replayControl(now, batch, h)
	}
	if s.repeatsLastBatch(h) {
		s.producers.markActive(now, h.ProducerID, h.ProducerEpoch)
		return nil
	}
	// Compaction changes Count but preserves LastOffsetDelta, so the latter gives the original count.
	s.trackProducer(now, h, span{base: h.BaseOffset, count: h.LastOffsetDelta + 1, timestamp: h.MaxTimestamp})
	if InUpload(h) {
		return s.replayUpload(now, batch, h, r, maxDecompressed)
	}
	if Marked(h) {
		return s.replayIdempotency(batch, h, r, maxDecompressed)
	}
	return nil
}

// repeatsLastBatch reports whether an empty batch only restates what is known about a producer, as a forced promotion
// does. Tracking that batch would replace the producer's recent batches, whose retries must remain duplicates.
func (s *State) repeatsLastBatch(h *record.Header) bool {
	if h.Count > 0 {
		return false
	}
	p := s.producers.byID[h.ProducerID]
	return p != nil && p.n > 0 && p.epoch == h.ProducerEpoch && p.newest().seq == h.BaseSequence && p.newest().count == h.LastOffsetDelta+1
}

// Replayed finishes a replay and sets the log end offset. After compaction, end may be above the
// last remaining batch. It may also be below the snapshot's offset; see Ahead.
func (s *State) Replayed(end int64) { s.end, s.derivedEnd = end, max(s.derivedEnd, end) }

// Ahead reports whether the derived state (producers, idempotency keys, fence) covers offsets beyond the
// log end. This happens on a follower that installed its leader's snapshot and has not replicated that far
// yet. Replay skips the batches below the snapshot's offset.
func (s *State) Ahead() bool { return s.derivedEnd > s.end }

// ForgetAhead discards the producers, idempotency keys and fence if they come from a snapshot beyond the
// log end. A new leader must do this, because its log lacks records that the snapshot describes.
func (s *State) ForgetAhead() {
	if s.Ahead() {
		s.clearDerived(s.end)
	}
}

// Adopt takes over the log end offset and the derived state of from, which the caller restored and
// replayed separately. from must not be used afterward.
func (s *State) Adopt(from *State) {
	s.producers, s.undecided, s.idem, s.fence = from.producers, from.undecided, from.idem, from.fence
	s.end, s.derivedEnd = from.end, from.derivedEnd
	s.keys = newKeyIndex(s.limits.Keys)
}

func (s *State) replayControl(now int64, batch []byte, h *record.Header) error {
	if m, ok, err := record.ParseMarker(batch); ok || err != nil {
		if ok {
			s.endTxn(now, &m, h.BaseOffset)
		}
		return err
	}
	token, ok, err := record.ParseFence(batch)
	if err != nil {
		return err
	}
	if ok {
		s.fence = fence{token: token, offset: h.BaseOffset}
	}
	return nil
}

func (s *State) replayIdempotency(batch []byte, h *record.Header, r *record.Reader, maxDecompressed int) error {
	if _, err := r.Reset(batch, maxDecompressed); err != nil {
		return err
	}
	var rec record.Record
	for r.Next(&rec) {
		for i := range rec.Headers {
			if rec.Headers[i].Key != IdempotencyHeader {
				continue
			}
			if e, ok := parseIdempotency(rec.Headers[i].Value); ok {
				e.offset, e.timestamp = rec.Offset, rec.Timestamp
				if h.LogAppendTime() {
					e.timestamp = h.MaxTimestamp
				}
				s.idem.put(e)
			}
			break // the leader puts its own header first
		}
	}
	return r.Err()
}
