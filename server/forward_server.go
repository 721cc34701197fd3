package server

import (
	"context"
	"fmt"

	"github.com/chroniklog/chronik/server/forward"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/replica"
	"github.com/chroniklog/chronik/server/replication"
	"github.com/chroniklog/chronik/server/telemetry"
	"github.com/chroniklog/chronik/storage/plog"
)

// Local returns the handler for requests from other nodes.
func (b *Broker) Local() *Local { return b.local }

// Local serves other nodes' requests from the partitions on this node. It never forwards them,
// so a request cannot loop.
type Local struct {
	b    *Broker
	pace *replication.Pace // shared by all replication to the targets of reassignments
}

var (
	_ forward.Local       = (*Local)(nil)
	_ replication.Leaders = (*Local)(nil)
)

// partition finds a partition by log id. An unknown topic or partition is ErrNoLeader: this
// node's metadata may lag, so the forwarding node decides whether it exists.
func (l *Local) partition(id plog.ID) (*topicEntry, *partitionEntry, error) {
	e := l.b.cache.topicByID(id.Topic)
	if e == nil {
		return nil, nil, fmt.Errorf("%w: topic %x is not visible on this node yet", ErrNoLeader, id.Topic)
	}
	if id.Partition < 0 || int(id.Partition) >= len(e.partitions) {
		return nil, nil, fmt.Errorf("%w: %s/%d is not visible on this node yet", ErrNoLeader, e.topic.Name, id.Partition)
	}
	return e, e.partitions[id.Partition], nil
}

// BeginRecord implements forward.Local.
func (l *Local) BeginRecord(ctx context.Context, id plog.ID, r partition.RecordAppend) (*replica.Pending, error) {
	e, p, err := l.partition(id)
	if err != nil {
		return nil, err
	}
	return l.b.beginRecord(ctx, e, p, r)
}

// BeginBatch implements forward.Local.
func (l *Local) BeginBatch(ctx context.Context, id plog.ID, r partition.BatchAppend) (*replica.Pending, error) {
	e, p, err := l.partition(id)
	if err != nil {
		return nil, err
	}
	return l.b.beginBatch(ctx, e, p, r)
}

// Read implements forward.Local.
func (l *Local) Read(ctx context.Context, id plog.ID, r forward.Read) ([]byte, partition.Offsets, error) {
	e, p, err := l.readablePartition(ctx, id)
	if err != nil {
		return nil, partition.Offsets{}, err
	}
	end := l.startSpan(ctx, telemetry.ServedRead, e, p)
	res, err := l.b.read(ctx, e, p, ReadRequest{
		Topic: e.topic.Name, Partition: p.number, Offset: r.Offset, MaxBytes: r.MaxBytes,
		Isolation: r.Isolation, Wait: r.Wait,
	})
	if worthSpan(res.Batches, err) {
		end(err)
	}
	return res.Batches, res.Offsets, err
}

// startSpan starts this node's span of a forwarded request.
func (l *Local) startSpan(ctx context.Context, method string, e *topicEntry, p *partitionEntry) (end func(error)) {
	return telemetry.StartServed(ctx, l.b.o.Tracer, method, e.topic.Name, p.number)
}

// Offsets implements forward.Local.
func (l *Local) Offsets(ctx context.Context, id plog.ID) (partition.Offsets, error) {
	e, p, err := l.readablePartition(ctx, id)
	if err != nil {
		return partition.Offsets{}, err
	}
	return l.b.offsets(e, p)
}

// Await implements forward.Local.
func (l *Local) Await(ctx context.Context, id plog.ID, known partition.Offsets) (partition.Offsets, error) {
	e, p, err := l.partition(id)
	if err != nil {
		return partition.Offsets{}, err
	}
	return l.b.await(ctx, e, p, known)
}

// OffsetForTime implements forward.Local.
func (l *Local) OffsetForTime(ctx context.Context, id plog.ID, ts int64) (offset, at int64, ok bool, err error) {
	e, p, err := l.readablePartition(ctx, id)
	if err != nil {
		return 0, 0, false, err
	}
	end := l.startSpan(ctx, telemetry.ServedTime, e, p)
	rep, err := l.b.replicaOf(e, p)
	if err == nil {
		offset, at, ok, err = rep.OffsetForTime(ts)
		err = l.wrapError("offset for time in", e, p, err)
	}
	end(err)
	return offset, at, ok, err
}

// SetFence implements forward.Local.
func (l *Local) SetFence(ctx context.Context, id plog.ID, token string, expect *string) (offset int64, err error) {
	e, p, err := l.partition(id)
	if err != nil {
		return 0, err
	}
	if err := l.b.checkNotInternal(e.topic.Name, "set fence of"); err != nil {
		return 0, err
	}
	end := l.startSpan(ctx, telemetry.ServedFence, e, p)
	rep, err := l.b.replicaOf(e, p)
	if err == nil {
		offset, err = rep.SetFence(ctx, token, expect)
		err = l.wrapError("set fence of", e, p, l.b.confirmRejection(ctx, e, rep, err))
	}
	end(err)
	return offset, err
}

// KeyOffset implements forward.Local.
func (l *Local) KeyOffset(ctx context.Context, id plog.ID, key []byte) (offset int64, live bool, err error) {
	e, p, err := l.readablePartition(ctx, id)
	if err != nil {
		return 0, false, err
	}
	end := l.startSpan(ctx, telemetry.ServedKey, e, p)
	rep, err := l.b.replicaOf(e, p)
	if err == nil {
		offset, live, err = rep.Key(ctx, key)
		err = l.wrapError("key in", e, p, err)
	}
	if err == nil && offset < 0 {
		err = fmt.Errorf("%w in %s/%d", ErrUnknownKey, e.topic.Name, p.number)
	}
	end(spanError(err))
	return offset, live, err
}

// KeyOffsets implements forward.KeyFinder.
func (l *Local) KeyOffsets(ctx context.Context, id plog.ID, k forward.Keys) (found []partition.KeyState, err error) {
	e, p, err := l.readablePartition(ctx, id)
	if err != nil {
		return nil, err
	}
	end := l.startSpan(ctx, telemetry.ServedKey, e, p)
	rep, err := l.b.replicaOf(e, p)
	if err == nil {
		found, err = rep.KeysFrom(ctx, k.From, k.Keys)
		err = l.wrapError("keys in", e, p, err)
	}
	end(err)
	return found, err
}

// wrapError adds the operation and the partition to an error. It returns nil for nil.
func (l *Local) wrapError(op string, e *topicEntry, p *partitionEntry, err error) error {
	if err == nil {
		return nil
	}
	return l.b.explain(e, p.number, fmt.Errorf("%s %s/%d: %w", op, e.topic.Name, p.number, err))
}

// Confirm implements forward.Local.
func (l *Local) Confirm(_ context.Context, id plog.ID, epoch int32) error {
	_, p, err := l.partition(id)
	if err != nil {
		return err
	}
	if s := p.state.Load(); s.LeaderEpoch > epoch {
		return &partition.NotLeaderError{Leader: s.Leader, Epoch: s.LeaderEpoch}
	}
	return nil
}

// Visible implements forward.Local.
func (l *Local) Visible(ctx context.Context, index uint64) error {
	return l.b.cache.awaitIndex(ctx, index)
}
