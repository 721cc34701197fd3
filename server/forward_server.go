package server

import (
	"context"
	"fmt"

	"github.com/chroniklog/chronik/server/forward"
	"github.com/chroniklog/chronik/server/internal/broker/hosted"
	"github.com/chroniklog/chronik/server/internal/election"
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
type Local struct{ b *Broker }

var (
	_ forward.Local           = (*Local)(nil)
	_ forward.Loader          = (*Local)(nil)
	_ forward.Mover           = (*Local)(nil)
	_ forward.LogDescriber    = (*Local)(nil)
	_ forward.LogMeasurer     = (*Local)(nil)
	_ forward.DiskMeasurer    = (*Local)(nil)
	_ forward.Trimmer         = (*Local)(nil)
	_ forward.KeyFinder       = (*Local)(nil)
	_ forward.Streams         = (*Local)(nil)
	_ forward.KeyScoper       = (*Local)(nil)
	_ forward.CombinedReader  = (*Local)(nil)
	_ forward.TimeLister      = (*Local)(nil)
	_ forward.OffsetsLister   = (*Local)(nil)
	_ forward.UploadDescriber = (*Local)(nil)
	_ forward.LineFinder      = (*Local)(nil)
	_ replication.Leaders     = (*Local)(nil)
)

// BeginRecord implements forward.Local.
func (l *Local) BeginRecord(ctx context.Context, id plog.ID, r partition.RecordAppend) (*replica.Pending, error) {
	e, p, err := l.b.cache.PartitionByID(id)
	if err != nil {
		return nil, err
	}
	return l.b.beginRecord(ctx, e, p, r)
}

// BeginBatch implements forward.Local.
func (l *Local) BeginBatch(ctx context.Context, id plog.ID, r partition.BatchAppend) (*replica.Pending, error) {
	e, p, err := l.b.cache.PartitionByID(id)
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
	res, err := l.serveRead(ctx, e, p, ReadRequest{
		Topic: e.Topic.Name, Partition: p.Number, Offset: r.Offset, MaxBytes: r.MaxBytes,
		Isolation: r.Isolation, Wait: r.Wait, ByKey: r.ByKey, Key: r.Key,
	})
	return res.Batches, res.Offsets, err
}

func (l *Local) serveRead(ctx context.Context, e *hosted.TopicEntry, p *hosted.PartitionEntry, req ReadRequest) (ReadResult, error) {
	end := l.startSpan(ctx, telemetry.ServedRead, e, p)
	res, err := l.b.read(ctx, e, p, req)
	if worthSpan(res.Batches, err) {
		end(err)
	}
	return res, err
}

// startSpan starts this node's span of a forwarded request.
func (l *Local) startSpan(ctx context.Context, method string, e *hosted.TopicEntry, p *hosted.PartitionEntry) (end func(error)) {
	return telemetry.StartServed(ctx, l.b.o.Tracer, method, e.Topic.Name, p.Number)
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
	e, p, err := l.b.cache.PartitionByID(id)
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
	rep, err := l.b.replicas.Open(e, p)
	var m plog.TimeMatch
	if err == nil {
		m, ok, err = rep.FindTimeContext(ctx, ts)
		err = l.b.wrapError("offset for time in", e, p.Number, err)
	}
	end(err)
	return m.Offset, m.Timestamp, ok, err
}

// SetFence implements forward.Local.
func (l *Local) SetFence(ctx context.Context, id plog.ID, token string, expect *string) (offset int64, err error) {
	e, p, err := l.b.cache.PartitionByID(id)
	if err != nil {
		return 0, err
	}
	if err := l.b.checkNotInternal(e.Topic.Name, "set fence of"); err != nil {
		return 0, err
	}
	end := l.startSpan(ctx, telemetry.ServedFence, e, p)
	rep, err := l.b.replicas.Open(e, p)
	if err == nil {
		offset, err = rep.SetFence(ctx, token, expect)
		err = l.b.wrapError("set fence of", e, p.Number, l.b.confirmRejection(ctx, e, rep, err))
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
	rep, err := l.b.replicas.Open(e, p)
	if err == nil {
		offset, live, err = rep.Key(ctx, key)
		err = l.b.wrapError("key in", e, p.Number, err)
	}
	if err == nil && offset < 0 {
		err = fmt.Errorf("%w in %s/%d", ErrUnknownKey, e.Topic.Name, p.Number)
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
	rep, err := l.b.replicas.Open(e, p)
	if err == nil {
		found, err = rep.KeysFrom(ctx, k.From, k.Keys)
		err = l.b.wrapError("keys in", e, p.Number, err)
	}
	end(err)
	return found, err
}

// wrapError adds the operation and the partition to an error. It returns nil for nil.
func (b *Broker) wrapError(op string, e *hosted.TopicEntry, p int32, err error) error {
	if err == nil {
		return nil
	}
	return b.replicas.Explain(e, p, fmt.Errorf("%s %s/%d: %w", op, e.Topic.Name, p, err))
}

// Confirm implements forward.Local.
func (l *Local) Confirm(_ context.Context, id plog.ID, epoch int32) error {
	_, p, err := l.b.cache.PartitionByID(id)
	if err != nil {
		return err
	}
	if s := p.State(); s.LeaderEpoch > epoch {
		return &partition.NotLeaderError{Leader: s.Leader, Epoch: s.LeaderEpoch}
	}
	return nil
}

// Visible implements forward.Local.
func (l *Local) Visible(ctx context.Context, index uint64) error {
	return l.b.meta.AwaitIndex(ctx, index)
}

// Yield implements forward.Leadership.
func (l *Local) Yield(ctx context.Context, ids []plog.ID) { l.b.replicas.FinishAppends(ctx, ids) }

// DescribeLogs implements forward.LogDescriber.
func (l *Local) DescribeLogs(queries []forward.LogQuery) []*election.Log {
	return l.b.replicas.DescribeLogs(queries)
}

// Led implements replication.Leaders.
func (l *Local) Led(id plog.ID) (replication.Led, bool) { return l.b.replicas.LeaderFor(id) }

// Trimmed implements forward.Trimmer.
func (l *Local) Trimmed(ctx context.Context, id plog.ID, start int64) error {
	return l.b.replicas.Trimmed(ctx, id, start)
}

// Moving implements forward.Mover.
func (l *Local) Moving(_ context.Context, leaving int32) (bytes int64) {
	return l.b.replicas.MovingBytes(leaving)
}

// LogStats implements forward.LogMeasurer.
func (l *Local) LogStats(ids []plog.ID) []forward.LogStats { return l.b.replicas.LogStats(ids) }

// DiskUse implements forward.DiskMeasurer.
func (l *Local) DiskUse() forward.DiskUse { return l.b.replicas.DiskUse() }

// Load implements forward.Loader.
func (l *Local) Load() telemetry.Load { return l.b.replicas.LocalLoad() }

// BeginRestore implements forward.Backups.
func (l *Local) BeginRestore(ctx context.Context, id plog.ID, start int64, state []byte) (end int64, err error) {
	return l.b.restorer.BeginLocal(ctx, id, start, state)
}

// Restore implements forward.Backups.
func (l *Local) Restore(ctx context.Context, id plog.ID, batches []byte) (end int64, err error) {
	return l.b.restorer.AppendLocal(ctx, id, batches)
}
