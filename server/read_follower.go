package server

import (
	"context"
	"errors"

	"github.com/chroniklog/chronik/server/forward"
	"github.com/chroniklog/chronik/server/internal/broker/hosted"
	"github.com/chroniklog/chronik/server/internal/domain"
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
	e, part, err := b.cache.Partition(req.Topic, req.Partition)
	if err != nil {
		return ReadResult{}, err
	}
	rep := b.replicas.InSyncFollower(part)
	if rep == nil || b.nodes.Isolated() {
		return l.Read(ctx, req)
	}
	req.MaxBytes, req.Wait = min(max(req.MaxBytes, 1), domain.MaxReadBytes), 0
	req.Stream = req.Stream && rep.FenceOffset() < req.Offset // the caller can't leave a fence record out of a stream
	res, err := b.readFollower(ctx, e, rep, req)
	switch {
	case err == nil:
		return res, nil
	case errors.Is(err, partition.ErrNotLeader):
		return ReadResult{}, b.replicas.Explain(e, req.Partition, err)
	case errors.Is(err, ErrObjectStoreUnavailable): // a read through the leader would block
		return ReadResult{}, err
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
func (b *Broker) readNearest(ctx context.Context, leader *forward.Client, e *hosted.TopicEntry, part *hosted.PartitionEntry, req ReadRequest,
) (ReadResult, error) {
	rep := b.followerFor(e, part, req)
	if rep == nil {
		return b.readRemote(ctx, leader, e, req)
	}
	offsets, ok := caughtUp(rep, req.Known)
	if !ok {
		reported, err := leader.Offsets(ctx, domain.LogID(e.Topic.ID, part.Number))
		switch {
		case errors.Is(err, forward.ErrUnreachable):
			return ReadResult{}, b.replicas.RemoteError(e, part.Number, err)
		case err == nil: // a new leader that does not know the end yet can still serve the read
			rep.NoteLeaderOffsets(reported)
			offsets, ok = rep.CaughtUp(reported)
		}
	}
	if ok && offsets.LogStart <= req.Offset && max(req.Offset, req.AtLeast) <= offsets.HighWatermark {
		req.ListAborted = false
		res, err := b.readFollower(ctx, e, rep, req)
		if err == nil && res.Offsets.LeaderEpoch == offsets.LeaderEpoch && res.Offsets.HighWatermark >= offsets.HighWatermark {
			res.Offsets.LogStart = offsets.LogStart
			return res, nil
		} else if errors.Is(err, ErrObjectStoreUnavailable) && b.o.HasObjectStore { // the leader would wait for it again
			return ReadResult{}, err
		}
	}
	return b.readRemote(ctx, leader, e, req)
}

// followerFor returns this node's follower if it may serve req once it has caught up.
func (b *Broker) followerFor(e *hosted.TopicEntry, part *hosted.PartitionEntry, req ReadRequest) *replica.Replica {
	if !req.Nearest || req.Wait > 0 || mayDifferByCompaction(e, req) {
		return nil
	}
	return b.replicas.InSyncFollower(part)
}

// mayDifferByCompaction reports whether a read starts before the tail of a topic that is or was
// compacted. Each replica compacts on its own schedule. A reader that got a key's old value from one
// replica could miss the tombstone on another, and a record that the leader has removed would reappear.
func mayDifferByCompaction(e *hosted.TopicEntry, req ReadRequest) bool {
	return e.Limits.EverCompacted() && (req.Known == nil || req.Offset < req.Known.HighWatermark)
}

// caughtUp is Replica.CaughtUp for a follower and offsets that may be nil.
func caughtUp(rep *replica.Replica, known *partition.Offsets) (partition.Offsets, bool) {
	if rep == nil || known == nil {
		return partition.Offsets{}, false
	}
	return rep.CaughtUp(*known)
}

func (b *Broker) readFollower(ctx context.Context, e *hosted.TopicEntry, rep *replica.Replica, req ReadRequest) (ReadResult, error) {
	res, err := rep.ReadAsFollowerContext(b.downloadContext(ctx, &req), replica.FollowerRead{
		From: req.Offset, MaxBytes: req.MaxBytes, Isolation: req.Isolation, Stream: req.Stream, ListAborted: req.ListAborted,
		ByKey: req.ByKey, Key: req.Key,
	})
	if isDownloading(&req, err) {
		return ReadResult{TopicID: e.Topic.ID, Offsets: res.Offsets, Downloading: true}, nil
	} else if err != nil {
		return ReadResult{}, err
	}
	size := float64(len(res.Batches))
	if res.Stream != nil {
		size = float64(res.Stream.Size())
	}
	b.o.Metrics.Read.Add(size)
	b.o.Metrics.FollowerRead.Add(size)
	return ReadResult{TopicID: e.Topic.ID, Batches: res.Batches, Stream: res.Stream, Offsets: res.Offsets, Aborted: res.Aborted}, nil
}

// A Kafka consumer that names its rack reads from a follower in that rack (KIP-392). The leader
// chooses the follower with PreferredReplica. The follower checks with FollowerOffsets that it may
// serve the consumer, and reads with ReadReplica. A node of a release without follower reads is
// never chosen, because no rack is stored while such a node may be in the cluster.

// PreferredReplica returns the follower that a consumer in a rack should read an offset from, or 0
// if the consumer should stay here. It is the most caught-up in-sync follower in that rack that
// has the offset, is alive, and has an address for the listener of ctx. Only a leader outside the
// rack chooses one.
func (l *LedLogs) PreferredReplica(ctx context.Context, topic string, p int32, offset int64, rack string) NodeID {
	b := l.b
	if rack == "" || b.nodes.Rack(b.o.Node) == rack || !b.meta.HasController() {
		return 0
	}
	e, part, err := b.cache.Partition(topic, p)
	if err != nil {
		return 0
	}
	rep := part.Replica()
	if rep == nil {
		return 0
	}
	for _, id := range rep.FollowersWith(offset) {
		if b.nodes.Rack(id) == rack && b.nodes.ServesKafka(id, ViaOf(ctx)) {
			b.replicas.NoteRedirect(e, part, id)
			return id
		}
	}
	return 0
}

// OtherLeader returns a partition's leader, or 0 if that is this node or there is none.
func (l *LedLogs) OtherLeader(topic string, p int32) NodeID {
	if info, err := l.b.replicas.PartitionState(topic, p); err == nil && info.Leader != l.b.o.Node {
		return info.Leader
	}
	return 0
}

// FollowerOffsets returns the offsets of this node's replica, if it is an in-sync follower that
// may serve a consumer in a rack. That must be the rack of this node.
func (l *LedLogs) FollowerOffsets(topic string, p int32, rack string) (_ partition.Offsets, ok bool) {
	b := l.b
	_, part, err := b.cache.Partition(topic, p)
	if err != nil || rack == "" || b.nodes.Rack(b.o.Node) != rack || !b.meta.HasController() {
		return partition.Offsets{}, false
	}
	rep := b.replicas.InSyncFollower(part)
	if rep == nil {
		return partition.Offsets{}, false
	}
	return rep.FollowerOffsets()
}

// FollowerEpochEnd is LeaderEpochEnd for the log of a follower, which may end before the leader's.
func (l *LedLogs) FollowerEpochEnd(topic string, p, epoch int32) (partition.EpochEnd, error) {
	return callReplica(l.b, topic, p, "epoch end of", func(r *replica.Replica) (partition.EpochEnd, error) {
		return r.FollowerEpochEnd(epoch)
	})
}
