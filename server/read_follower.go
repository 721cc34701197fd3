package server

import (
	"context"
	"errors"

	"github.com/chroniklog/chronik/server/forward"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/replica"
)

// ReadReplica is Read that an in-sync follower serves too, for Kafka's fetch from followers
// (KIP-392). A follower reads up to the high watermark and last stable offset that it knows,
// and reports its own offsets. It ignores req.Wait: use Subscribe.
//
// The error is ErrNotLeader or ErrNoLeader if the client should return to the leader: this
// node is not in the ISR, has lost the controller and would not learn that it was removed,
// or has a log that ends before the offset.
func (l *LedLogs) ReadReplica(ctx context.Context, req ReadRequest) (ReadResult, error) {
	b := l.b
	e, part, err := b.cache.partition(req.Topic, req.Partition)
	if err != nil {
		return ReadResult{}, err
	}
	rep := b.inSyncFollower(part)
	if rep == nil || b.isolated() {
		return l.Read(ctx, req)
	}
	req.MaxBytes, req.Wait = min(max(req.MaxBytes, 1), maxReadBytes), 0
	req.Stream = req.Stream && rep.FenceOffset() < req.Offset // the caller can't leave a fence record out of a stream
	res, err := b.readFollower(e, rep, req)
	switch {
	case err == nil:
		return res, nil
	case errors.Is(err, partition.ErrNotLeader):
		return ReadResult{}, b.explain(e, req.Partition, err)
	}
	// This replica has deleted the offset or cannot read it. The leader may still have it, and
	// would only send the client back here.
	if leader, _ := b.remoteLeader(part); leader != nil {
		return b.readRemote(ctx, leader, e, req)
	}
	return l.Read(ctx, req)
}

// readNearest reads a partition that another node leads. The batches come from this node's
// follower if req allows that and the follower has caught up with the leader's offsets. All
// other reads go to the leader, which is therefore the only one to reject an offset.
func (b *Broker) readNearest(ctx context.Context, leader *forward.Client, e *topicEntry, part *partitionEntry, req ReadRequest,
) (ReadResult, error) {
	rep := b.inSyncFollower(part)
	if rep == nil || !req.Nearest || req.Wait > 0 || mayDifferByCompaction(e, req) {
		return b.readRemote(ctx, leader, e, req)
	}
	offsets, ok := caughtUp(rep, req.Known)
	if !ok {
		reported, err := leader.Offsets(ctx, logID(e.topic.ID, part.number))
		switch {
		case errors.Is(err, forward.ErrUnreachable):
			return ReadResult{}, b.remoteError(e, part.number, err)
		case err == nil: // a new leader that does not know the end yet can still serve the read
			rep.NoteLeaderOffsets(reported)
			offsets, ok = rep.CaughtUp(reported)
		}
	}
	if ok && offsets.LogStart <= req.Offset && max(req.Offset, req.AtLeast) <= offsets.HighWatermark {
		req.ListAborted = false
		res, err := b.readFollower(e, rep, req)
		if err == nil && res.Offsets.LeaderEpoch == offsets.LeaderEpoch && res.Offsets.HighWatermark >= offsets.HighWatermark {
			res.Offsets.LogStart = offsets.LogStart
			return res, nil
		}
	}
	return b.readRemote(ctx, leader, e, req)
}

// mayDifferByCompaction reports whether a read starts before the tail of a topic that is or was
// compacted. Each replica compacts on its own schedule. A reader that got a key's old value from one
// replica could miss the tombstone on another, and a record that the leader has removed would reappear.
func mayDifferByCompaction(e *topicEntry, req ReadRequest) bool {
	return e.limits.EverCompacted() && (req.Known == nil || req.Offset < req.Known.HighWatermark)
}

// caughtUp is Replica.CaughtUp for a follower and offsets that may be nil.
func caughtUp(rep *replica.Replica, known *partition.Offsets) (partition.Offsets, bool) {
	if rep == nil || known == nil {
		return partition.Offsets{}, false
	}
	return rep.CaughtUp(*known)
}

// inSyncFollower returns this node's replica if it is open and an in-sync follower, or else nil.
func (b *Broker) inSyncFollower(part *partitionEntry) *replica.Replica {
	if s := part.state.Load(); s.Leader == b.o.Node || s.Leader == 0 || !b.inSync(s) || part.corrupt.Load() {
		return nil
	}
	return part.replica.Load()
}

func (b *Broker) readFollower(e *topicEntry, rep *replica.Replica, req ReadRequest) (ReadResult, error) {
	res, err := rep.ReadAsFollower(replica.FollowerRead{
		From: req.Offset, MaxBytes: req.MaxBytes, Isolation: req.Isolation, Stream: req.Stream, ListAborted: req.ListAborted,
	})
	if err != nil {
		return ReadResult{}, err
	}
	size := float64(len(res.Batches))
	if res.Stream != nil {
		size = float64(res.Stream.Size())
	}
	b.o.Metrics.Read.Add(size)
	b.o.Metrics.FollowerRead.Add(size)
	return ReadResult{TopicID: e.topic.ID, Batches: res.Batches, Stream: res.Stream, Offsets: res.Offsets, Aborted: res.Aborted}, nil
}
