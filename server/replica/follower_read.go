package replica

import (
	"context"
	"errors"
	"time"

	"github.com/chroniklog/chronik/server/internal/objects/remotelog"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/plog"
)

// FollowerRead selects the committed batches to read from a follower.
type FollowerRead struct {
	From      int64
	MaxBytes  int
	Isolation partition.Isolation
	// Stream permits a streamed result, as from Replica.Stream.
	Stream bool
	// ListAborted makes a ReadCommitted read list the aborted transactions instead of filtering out their batches.
	ListAborted bool
	// ByKey makes it a read of Key, as by Replica.ReadKey.
	ByKey bool
	Key   string
}

// FollowerBatches is the result of a FollowerRead. Offsets are the follower's own.
type FollowerBatches struct {
	Batches []byte
	Stream  *plog.Stream // replaces Batches if it is not nil; the caller closes it
	Aborted []plog.AbortedTransaction
	Offsets partition.Offsets
}

// ReadAsFollower is Read on an in-sync follower, up to the high watermark and last stable
// offset that it knows. Its errors are those of partition.State.FollowerReadEnd and of the log.
//
// Deprecated: Use [Replica.ReadAsFollowerContext].
func (r *Replica) ReadAsFollower(q FollowerRead) (FollowerBatches, error) {
	return r.ReadAsFollowerContext(r.ctx, q)
}

// ReadAsFollowerContext is ReadAsFollower with a context; see ReadContext.
func (r *Replica) ReadAsFollowerContext(ctx context.Context, q FollowerRead) (FollowerBatches, error) {
	limit, offsets, err := r.followerReadable(q.From, q.Isolation)
	if err != nil || q.From >= limit {
		return FollowerBatches{Offsets: offsets}, err
	}
	res, err := r.readBelow(ctx, limit, q)
	// Unlike a leader's log, this one may have been truncated during the read.
	_, after, changed := r.followerReadable(q.From, q.Isolation)
	switch {
	case changed != nil:
		err = changed
	case after.LeaderEpoch != offsets.LeaderEpoch || after.HighWatermark < offsets.HighWatermark:
		err = partition.ErrNotLeader
	case err == nil:
		res.Offsets = offsets
		return res, nil
	case errors.Is(err, remotelog.ErrDownloading):
		return FollowerBatches{Offsets: offsets}, r.wrap("read", err)
	}
	if res.Stream != nil {
		res.Stream.Close()
	}
	return FollowerBatches{}, r.wrap("read", err)
}

// followerReadable validates a follower read at offset from, and returns the offset at which it must stop.
func (r *Replica) followerReadable(from int64, iso partition.Isolation) (limit int64, offsets partition.Offsets, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.down != nil || r.repairing {
		return 0, offsets, &partition.NotLeaderError{Leader: r.st.Leader(), Epoch: r.st.LeaderEpoch()}
	}
	limit, offsets, err = r.checkStart(from, r.st.FollowerReadEnd)
	if iso == partition.ReadCommitted {
		limit = min(limit, offsets.LastStable)
	}
	return limit, offsets, err
}

func (r *Replica) readBelow(ctx context.Context, limit int64, q FollowerRead) (res FollowerBatches, err error) {
	if q.ByKey {
		res.Batches, err = r.readKey(ctx, []byte(q.Key), q.From, limit, q.MaxBytes, q.Isolation)
		return res, err
	}
	if q.Stream {
		if res.Stream = r.log.Stream(q.From, limit, q.MaxBytes, q.Isolation == partition.ReadCommitted); res.Stream != nil {
			return res, nil
		}
	}
	res.Batches, res.Aborted, err = r.readLog(ctx, q.From, limit, q.MaxBytes, modeOf(q.Isolation, q.ListAborted))
	return res, err
}

// LeaderOffsetsTTL is how long a follower relies on the offsets that its leader has reported. A follower cannot
// tell that it is cut off from its leader, so this limit keeps it from serving a long-running read indefinitely.
// A new request always gets fresh offsets from the leader.
const LeaderOffsetsTTL = time.Second

// leaderOffsets are the newest offsets that a leader has reported to any reader on this node.
type leaderOffsets struct {
	partition.Offsets
	expires int64 // when the offsets become too old to use, in milliseconds on the monotonic clock (elapsedMs)
}

// NoteLeaderOffsets records offsets that the leader has just reported to a reader on this node, and advances
// this follower's high watermark accordingly. The offsets must come from a leader on which TailKnown succeeds.
func (r *Replica) NoteLeaderOffsets(o partition.Offsets) {
	expires := r.elapsedMs() + LeaderOffsetsTTL.Milliseconds()
	r.mu.Lock()
	if last := r.reported; o.LeaderEpoch == last.LeaderEpoch { // responses may overtake each other
		o.LogStart, o.HighWatermark = max(o.LogStart, last.LogStart), max(o.HighWatermark, last.HighWatermark)
	}
	if o.LeaderEpoch >= r.reported.LeaderEpoch {
		r.reported = leaderOffsets{o, expires}
	}
	moved := r.checkFollower(o.LeaderEpoch) == nil && r.st.Matches(o.LeaderEpoch) &&
		r.st.Followed(&partition.FetchAnswer{HighWatermark: o.HighWatermark})
	woken := r.afterAdvance(moved)
	r.mu.Unlock()
	woken.wake()
	if moved {
		r.notifyAll()
	}
}

// CaughtUp reports whether this follower can serve a read in place of its leader, and returns its offsets with the
// leader's log start. known holds the leader's offsets as the reader saw them. The follower must have reached that
// high watermark, and also the one last passed to NoteLeaderOffsets. That call must be within LeaderOffsetsTTL.
func (r *Replica) CaughtUp(known partition.Offsets) (partition.Offsets, bool) {
	now := r.elapsedMs()
	r.mu.Lock()
	defer r.mu.Unlock()
	own, reported := r.offsets(), &r.reported
	ok := now < reported.expires && reported.LeaderEpoch == known.LeaderEpoch &&
		r.checkFollower(known.LeaderEpoch) == nil && r.st.Matches(known.LeaderEpoch) && r.st.FollowerReadable() == nil &&
		own.HighWatermark >= max(known.HighWatermark, reported.HighWatermark) && own.LastStable >= known.LastStable
	own.LogStart = max(known.LogStart, reported.LogStart)
	return own, ok
}

// FindTimeAsFollower is like FindTime on a follower. The argument in, a result of CaughtUp, gives the offsets
// to search. The search fails unless this replica's log starts where the leader's does.
//
// Deprecated: Use [Replica.FindTimeAsFollowerContext].
func (r *Replica) FindTimeAsFollower(ts int64, in partition.Offsets) (m plog.TimeMatch, ok bool, err error) {
	return r.FindTimeAsFollowerContext(r.ctx, ts, in)
}

// FindTimeAsFollowerContext is FindTimeAsFollower with a context; see ReadContext.
func (r *Replica) FindTimeAsFollowerContext(ctx context.Context, ts int64, in partition.Offsets) (m plog.TimeMatch, ok bool, err error) {
	m, ok, err = r.findTime(ctx, ts, in.HighWatermark)
	_, after, changed := r.followerReadable(in.LogStart, partition.ReadUncommitted)
	if changed != nil || after.LogStart != in.LogStart || after.LeaderEpoch != in.LeaderEpoch || after.HighWatermark < in.HighWatermark {
		err = partition.ErrNotLeader
	}
	if err != nil {
		return plog.TimeMatch{}, false, r.wrap("offset for time", err)
	}
	return m, ok, nil
}
