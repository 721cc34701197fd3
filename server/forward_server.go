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

// Local is this node's partitions, as its peers ask for them.
func (b *Broker) Local() *Local { return b.local }

// Local serves peers from the partitions that this node holds. It never asks
// another node: a loop can't be.
type Local struct {
	b    *Broker
	pace *replication.Pace // of all that is sent to where replicas are moved
}

var (
	_ forward.Local       = (*Local)(nil)
	_ replication.Leaders = (*Local)(nil)
)

// part finds a partition. A topic that this node does not show is one that it
// does not lead, yet or any more: the front node, which does show it, knows
// best whether it exists.
func (l *Local) part(id plog.ID) (*entry, *part, error) {
	e := l.b.dir.id(id.Topic)
	if e == nil {
		return nil, nil, fmt.Errorf("%w: topic %x is not visible on this node yet", ErrNoLeader, id.Topic)
	}
	if id.Partition < 0 || int(id.Partition) >= len(e.parts) {
		return nil, nil, fmt.Errorf("%w: %s/%d is not visible on this node yet", ErrNoLeader, e.topic.Name, id.Partition)
	}
	return e, e.parts[id.Partition], nil
}

// BeginRecord implements forward.Local.
func (l *Local) BeginRecord(ctx context.Context, id plog.ID, r partition.RecordAppend) (*replica.Pending, error) {
	e, p, err := l.part(id)
	if err != nil {
		return nil, err
	}
	return l.b.beginRecord(ctx, e, p, r)
}

// BeginBatch implements forward.Local.
func (l *Local) BeginBatch(ctx context.Context, id plog.ID, r partition.BatchAppend) (*replica.Pending, error) {
	e, p, err := l.part(id)
	if err != nil {
		return nil, err
	}
	return l.b.beginBatch(ctx, e, p, r)
}

// Read implements forward.Local.
func (l *Local) Read(ctx context.Context, id plog.ID, r forward.Read) ([]byte, partition.Offsets, error) {
	e, p, err := l.part(id)
	if err != nil {
		return nil, partition.Offsets{}, err
	}
	end := l.serving(ctx, telemetry.ServedRead, e, p)
	res, err := l.b.read(ctx, e, p, ReadRequest{
		Topic: e.topic.Name, Partition: p.number, Offset: r.Offset, MaxBytes: r.MaxBytes,
		Isolation: r.Isolation, Wait: r.Wait,
	})
	if worthSpan(res.Batches, err) {
		end(err)
	}
	return res.Batches, res.Offsets, err
}

// serving begins this node's span of what a peer asks.
func (l *Local) serving(ctx context.Context, method string, e *entry, p *part) (end func(error)) {
	return telemetry.StartServed(ctx, l.b.o.Tracer, method, e.topic.Name, p.number)
}

// Offsets implements forward.Local.
func (l *Local) Offsets(_ context.Context, id plog.ID) (partition.Offsets, error) {
	e, p, err := l.part(id)
	if err != nil {
		return partition.Offsets{}, err
	}
	return l.b.offsets(e, p)
}

// Await implements forward.Local.
func (l *Local) Await(ctx context.Context, id plog.ID, known partition.Offsets) (partition.Offsets, error) {
	e, p, err := l.part(id)
	if err != nil {
		return partition.Offsets{}, err
	}
	return l.b.await(ctx, e, p, known)
}

// OffsetForTime implements forward.Local.
func (l *Local) OffsetForTime(ctx context.Context, id plog.ID, ts int64) (offset, at int64, ok bool, err error) {
	e, p, err := l.part(id)
	if err != nil {
		return 0, 0, false, err
	}
	end := l.serving(ctx, telemetry.ServedTime, e, p)
	rep, err := l.b.replicaOf(e, p)
	if err == nil {
		offset, at, ok, err = rep.OffsetForTime(ts)
		err = l.explained("offset for time in", e, p, err)
	}
	end(err)
	return offset, at, ok, err
}

// SetFence implements forward.Local.
func (l *Local) SetFence(ctx context.Context, id plog.ID, token string, expect *string) (offset int64, err error) {
	e, p, err := l.part(id)
	if err != nil {
		return 0, err
	}
	if err := l.b.checkNotInternal(e.topic.Name, "set fence of"); err != nil {
		return 0, err
	}
	end := l.serving(ctx, telemetry.ServedFence, e, p)
	rep, err := l.b.replicaOf(e, p)
	if err == nil {
		offset, err = rep.SetFence(ctx, token, expect)
		err = l.explained("set fence of", e, p, l.b.final(ctx, e, rep, err))
	}
	end(err)
	return offset, err
}

// KeyOffset implements forward.Local.
func (l *Local) KeyOffset(ctx context.Context, id plog.ID, key []byte) (offset int64, live bool, err error) {
	e, p, err := l.part(id)
	if err != nil {
		return 0, false, err
	}
	end := l.serving(ctx, telemetry.ServedKey, e, p)
	rep, err := l.b.replicaOf(e, p)
	if err == nil {
		offset, live, err = rep.Key(ctx, key)
		err = l.explained("key in", e, p, err)
	}
	if err == nil && offset < 0 {
		err = fmt.Errorf("%w in %s/%d", ErrUnknownKey, e.topic.Name, p.number)
	}
	end(failure(err))
	return offset, live, err
}

// KeyOffsets implements forward.KeyFinder.
func (l *Local) KeyOffsets(ctx context.Context, id plog.ID, k forward.Keys) (found []partition.KeyState, err error) {
	e, p, err := l.part(id)
	if err != nil {
		return nil, err
	}
	end := l.serving(ctx, telemetry.ServedKey, e, p)
	rep, err := l.b.replicaOf(e, p)
	if err == nil {
		found, err = rep.KeysFrom(ctx, k.From, k.Keys)
		err = l.explained("keys in", e, p, err)
	}
	end(err)
	return found, err
}

// explained is the error of what was being done to a partition, nil if there is
// none.
func (l *Local) explained(doing string, e *entry, p *part, err error) error {
	if err == nil {
		return nil
	}
	return l.b.explain(e, p.number, fmt.Errorf("%s %s/%d: %w", doing, e.topic.Name, p.number, err))
}

// Confirm implements forward.Local.
func (l *Local) Confirm(_ context.Context, id plog.ID, epoch int32) error {
	_, p, err := l.part(id)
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
	return l.b.dir.awaitIndex(ctx, index)
}
