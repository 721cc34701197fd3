package partition

import "slices"

// Fetch is a follower's request to its leader.
type Fetch struct {
	Node        int32
	BrokerEpoch uint64
	LeaderEpoch int32
	Offset      int64 // the follower's log end offset, where the fetch starts
	Flushed     int64 // end of the synced part of the follower's log
	// Life lets the leader reject a delayed fetch that describes a log which the follower has since
	// discarded. The leader picks a new number whenever that may have happened: when the follower leaves
	// the ISR or is reassigned. The follower echoes the last number that it received in FetchAnswer.Life.
	Life uint64
	// StateUnconfirmed is set until the follower is known to have installed the snapshot of FetchAnswer.Owed.
	StateUnconfirmed bool
}

// EpochEnd is the end offset of a leader epoch in a log.
type EpochEnd struct {
	Epoch int32 // -1 if the log has no epoch at or below the requested one
	End   int64
}

// FetchAnswer is the leader's response to a Fetch, without the batches.
type FetchAnswer struct {
	HighWatermark int64
	LogStart      int64
	// Diverging is set if the follower's log is not a prefix of the leader's. The response then has
	// no batches, and the follower truncates its log to the offset that TruncateTo returns.
	Diverging *EpochEnd
	// Advanced is set if this fetch advanced the leader's high watermark.
	Advanced bool
	// Owed, if not 0, is the offset of a state snapshot that the follower must first get from the leader. The follower
	// cannot derive its producers, idempotency keys and fence from the log, which was trimmed or compacted.
	Owed int64
	// Next is the offset after the batches, and More means that the leader's log continues there.
	Next int64
	More bool
	// Traced lists the appends in the batches that are sampled for tracing, at most MaxTraced.
	Traced []Traced
	// Life is set only with ErrOldLife. The follower must fetch again and send this number in Fetch.Life.
	Life uint64
}

// CheckFetch validates the epochs and the sender of a fetch. It can fail with ErrStaleLeaderEpoch,
// ErrUnknownLeaderEpoch, ErrStaleBrokerEpoch, ErrNotReplica or NotLeaderError.
func (s *State) CheckFetch(f *Fetch) error {
	switch {
	case f.LeaderEpoch < s.leaderEpoch:
		return ErrStaleLeaderEpoch
	case f.LeaderEpoch > s.leaderEpoch:
		return ErrUnknownLeaderEpoch
	case s.role != RoleLeader:
		return s.notLeader()
	case !slices.Contains(s.isr.replicas, f.Node) || f.Node == s.node:
		return ErrNotReplica
	case f.BrokerEpoch < s.isr.follower(f.Node).brokerEpoch:
		return ErrStaleBrokerEpoch
	}
	return nil
}

// Fetched handles a follower's fetch on the leader: it checks for divergence, records the follower's progress
// and advances the high watermark. lastEpoch is the epoch of the follower's last batch, or -1 if its log is
// empty. local is where that epoch ends in the leader's log; if the leader lacks that epoch, it is the end of
// the closest earlier one. After ErrOldLife, the follower must fetch again with the number in FetchAnswer.Life.
func (s *State) Fetched(now int64, f *Fetch, lastEpoch int32, local EpochEnd) (FetchAnswer, error) {
	if err := s.CheckFetch(f); err != nil {
		return FetchAnswer{}, err
	}
	a := FetchAnswer{LogStart: s.logStart}
	if incarnation := s.isr.follower(f.Node).incarnation; incarnation != 0 && f.Life != incarnation {
		a.Life = incarnation
		return a, ErrOldLife
	}
	diverged := diverges(f, lastEpoch, local) && !s.mutation.NoTruncation
	switch {
	case diverged && f.Offset <= s.logStart: // the follower has no records worth keeping
		return a, &OffsetTrimmedError{Offset: f.Offset, LogStart: s.logStart}
	case diverged:
		a.Diverging = &local
		a.HighWatermark = s.hw
		return a, nil
	case f.Offset < s.logStart:
		return a, &OffsetTrimmedError{Offset: f.Offset, LogStart: s.logStart}
	case f.Offset > s.end:
		return a, &OffsetBeyondEndError{Offset: f.Offset, HighWatermark: s.hw}
	}
	w := s.isr.follower(f.Node)
	if lastEpoch < 0 && f.Offset > s.logStart && w.flushed == unknownOffset && !slices.Contains(s.Electable(), f.Node) {
		// The follower's log is empty and starts at an earlier leader's log start, which is above this leader's.
		// It lacks the records in between, so it must reset its log.
		return a, &OffsetTrimmedError{Offset: f.Offset, LogStart: s.logStart}
	}
	if w.wasEvicted && w.flushed == unknownOffset {
		w.behind = false // a slow node learns of a new leader late, which says nothing about whether it keeps up
	}
	w.brokerEpoch = f.BrokerEpoch // after a follower restart, its offsets may be lower than the recorded ones
	w.fetched, w.flushed = f.Offset, min(f.Flushed, f.Offset)
	w.updateLag(now, s.end)
	a.Advanced = s.advanceLeaderHW()
	a.HighWatermark = s.hw
	return a, nil
}

// diverges reports whether the follower's log has records that the leader's log does not have.
func diverges(f *Fetch, lastEpoch int32, local EpochEnd) bool {
	return lastEpoch >= 0 && (local.Epoch < lastEpoch || local.End < f.Offset)
}

// TruncateTo returns the offset to which a follower truncates its log after the leader reported the divergence d.
// local is where d.Epoch, or else the closest earlier epoch, ends in the follower's log. end is the follower's log
// end offset. The result never exceeds end and does not depend on the high watermark (KIP-101, KIP-279).
func TruncateTo(d EpochEnd, local EpochEnd, end int64) int64 {
	if local.Epoch < d.Epoch {
		// The follower has no records of d.Epoch, so d.End does not show where the logs diverge.
		return min(local.End, end)
	}
	return min(d.End, local.End, end)
}

// Followed applies the leader's fetch response on a follower, and reports whether the high watermark advanced.
// The follower's high watermark cannot pass its synced offset, so it may have to catch up after a later sync.
// The leader's value is saved for that purpose, because the leader of an idle partition does not send it again.
func (s *State) Followed(a *FetchAnswer) (advanced bool) {
	if s.role != RoleFollower {
		return false
	}
	s.leaderHW, s.matched = max(s.leaderHW, a.HighWatermark), true
	return s.advanceFollowerHW()
}

// advanceFollowerHW raises a follower's high watermark to the leader's, capped at the synced log end.
func (s *State) advanceFollowerHW() (advanced bool) {
	hw := min(s.leaderHW, s.flushed)
	if hw <= s.hw {
		return false
	}
	s.hw = hw
	return true
}

// Truncated records that this follower's log was truncated or emptied and now ends at end. The caller must
// already have rebuilt the producers, idempotency keys and fence, and passed them to Adopt. An emptied log
// may restart below its old log start offset.
func (s *State) Truncated(end int64) {
	s.end = end
	s.logStart = min(s.logStart, end)
	s.flushed = min(s.flushed, end)
	s.hw = min(s.hw, end)
}

// Following returns nil if this node is a follower in the given leader epoch, and otherwise
// ErrStaleLeaderEpoch or ErrUnknownLeaderEpoch.
func (s *State) Following(epoch int32) error {
	switch {
	case epoch > s.leaderEpoch:
		return ErrUnknownLeaderEpoch
	case epoch < s.leaderEpoch || s.role != RoleFollower:
		return ErrStaleLeaderEpoch
	}
	return nil
}

// Leading returns nil if this node is the leader in the given epoch, and otherwise NotLeaderError.
func (s *State) Leading(epoch int32) error {
	if s.role != RoleLeader || epoch != s.leaderEpoch {
		return s.notLeader()
	}
	return nil
}
