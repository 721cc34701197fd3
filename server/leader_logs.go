package server

import (
	"context"
	"fmt"
	"math"

	"github.com/chroniklog/chronik/server/forward"
	"github.com/chroniklog/chronik/server/internal/broker/hosted"
	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/replica"
	"github.com/chroniklog/chronik/storage/plog"
	"github.com/chroniklog/chronik/storage/record"
)

// LedLogs gives access to the partitions that this node leads, by topic name and partition
// number. Unlike the Broker's methods, its methods neither forward a request nor wait for a
// leader: they return ErrNotLeader or ErrNoLeader immediately. The Kafka listener uses them,
// because Kafka clients connect to each leader themselves.
type LedLogs struct{ b *Broker }

// LedLogs returns the partitions that this node leads.
func (b *Broker) LedLogs() *LedLogs { return &LedLogs{b: b} }

// BeginBatch is Broker.BeginBatch, which also appends to closed streams.
func (l *LedLogs) BeginBatch(ctx context.Context, topic string, p int32, r partition.BatchAppend,
) (*replica.Pending, error) {
	e, part, err := l.b.cache.Partition(topic, p)
	if err != nil {
		return nil, err
	}
	r.Unchecked = true
	return l.b.beginBatch(ctx, e, part, r)
}

// Read is Broker.Read.
func (l *LedLogs) Read(ctx context.Context, req ReadRequest) (ReadResult, error) {
	e, part, err := l.b.cache.Partition(req.Topic, req.Partition)
	if err != nil {
		return ReadResult{}, err
	}
	req.MaxBytes = min(max(req.MaxBytes, 1), domain.MaxReadBytes)
	if req.Stream || req.ListAborted {
		return l.b.fetch(ctx, e, part, req)
	}
	return l.b.read(ctx, e, part, req)
}

// fetch is read with the options that Kafka's Fetch needs: ReadRequest.Stream and ListAborted.
func (b *Broker) fetch(ctx context.Context, e *hosted.TopicEntry, part *hosted.PartitionEntry, req ReadRequest) (ReadResult, error) {
	rep, err := b.replicas.Open(e, part)
	if err != nil {
		return ReadResult{}, err
	}
	req.Stream = req.Stream && rep.FenceOffset() < req.Offset // the caller can't leave a fence record out of a stream
	if !req.ListAborted || req.Isolation != partition.ReadCommitted {
		return b.read(ctx, e, part, req)
	}
	res := ReadResult{TopicID: e.Topic.ID}
	if req.Stream { // there is none if the log has aborted transactions
		if res.Stream, res.Offsets = rep.StreamContext(ctx, req.Offset, req.MaxBytes, req.Isolation); res.Stream != nil {
			b.o.Metrics.Read.Add(float64(res.Stream.Size()))
			return res, nil
		}
	}
	res.Batches, res.Aborted, res.Offsets, err = rep.ReadWithAbortedContext(b.downloadContext(ctx, &req), req.Offset, req.MaxBytes)
	if res.Downloading = isDownloading(&req, err); res.Downloading {
		return res, nil
	}
	if err = b.confirmRejection(ctx, e, rep, err); err != nil {
		return ReadResult{}, b.wrapError("read", e, req.Partition, err)
	}
	b.o.Metrics.Read.Add(float64(len(res.Batches)))
	return res, nil
}

// Offsets is Broker.Offsets. It does not block, so an isolated leader does not ask other replicas first.
func (l *LedLogs) Offsets(topic string, p int32) (partition.Offsets, error) {
	e, part, err := l.b.cache.Partition(topic, p)
	if err != nil {
		return partition.Offsets{}, err
	}
	return l.b.offsets(e, part)
}

// OffsetForTime is Broker.OffsetForTime.
func (l *LedLogs) OffsetForTime(topic string, p int32, ts int64) (offset, timestamp int64, ok bool, err error) {
	at, err := callLocalByName(context.Background(), l.b, topic, p, &forward.OffsetForTime, ts)
	return at.Offset, at.Timestamp, at.OK, err
}

// Subscribe is Broker.Subscribe for a partition with a replica on this node.
func (l *LedLogs) Subscribe(topic string, p int32, ch chan<- struct{}) (cancel func(), err error) {
	_, rep, err := l.b.open(topic, p)
	if err != nil {
		return nil, err
	}
	return rep.Subscribe(ch), nil
}

// Trim is Broker.Trim.
func (l *LedLogs) Trim(ctx context.Context, topic string, p int32, before int64) (logStart int64, err error) {
	return callLocalByName(ctx, l.b, topic, p, &forward.Trim, before)
}

func callLocalByName[Q, A any](ctx context.Context, b *Broker, topic string, p int32, m *forward.Method[Q, A], q Q) (a A, err error) {
	e, _, err := b.cache.Partition(topic, p)
	if err != nil {
		return a, err
	}
	return callLocal(ctx, b, e, p, m, q)
}

// callReplica calls f with this node's replica of a partition. op names the operation in f's errors.
func callReplica[A any](b *Broker, topic string, p int32, op string, f func(*replica.Replica) (A, error)) (zero A, _ error) {
	e, rep, err := b.open(topic, p)
	if err != nil {
		return zero, err
	}
	a, err := f(rep)
	if err != nil {
		return zero, b.wrapError(op, e, p, err)
	}
	return a, nil
}

// LeaderEpochEnd returns the offset at which a leader epoch ended. Consumers use it to detect
// truncation after a change of leader (KIP-320). The result has epoch -1 if the partition has
// not reached that epoch.
func (l *LedLogs) LeaderEpochEnd(topic string, p, epoch int32) (partition.EpochEnd, error) {
	return callReplica(l.b, topic, p, "epoch end of", func(r *replica.Replica) (partition.EpochEnd, error) {
		return r.LeaderEpochEnd(epoch)
	})
}

// EpochAt returns the leader epoch in which the record at an offset was appended, or -1 if
// there is no such record yet.
func (l *LedLogs) EpochAt(topic string, p int32, offset int64) (int32, error) {
	e, rep, err := l.b.open(topic, p)
	if err != nil {
		return -1, err
	}
	epoch, err := rep.EpochAt(offset)
	if err != nil {
		return -1, l.b.replicas.Explain(e, p, fmt.Errorf("epoch of %d in %s/%d: %w", offset, topic, p, err))
	}
	return epoch, nil
}

// RemoteOffsets returns the first offset on this node's disk, and the offset after the last one in tiered storage,
// or -1 if that has none.
func (l *LedLogs) RemoteOffsets(topic string, p int32) (localStart, remoteEnd int64, err error) {
	_, rep, err := l.b.open(topic, p)
	if err != nil {
		return 0, 0, err
	}
	remote, localStart := rep.Remote()
	if remote.Empty() {
		return localStart, partition.NoOffset, nil
	}
	return localStart, remote.End(), nil
}

// MaxTimestamp finds the first record with the largest timestamp (Unix milliseconds) below the
// high watermark; ok is false if there is none. It does an exponential and then a binary
// search for the largest time for which OffsetForTime finds a record.
func (l *LedLogs) MaxTimestamp(topic string, p int32) (offset, timestamp int64, ok bool, err error) {
	offset, timestamp, ok, err = l.OffsetForTime(topic, p, 0)
	if err != nil || !ok {
		return 0, 0, false, err
	}
	// probe moves up to a record at or after ts, if there is one.
	probe := func(ts int64) bool {
		o, t, found, probeErr := l.OffsetForTime(topic, p, ts)
		if probeErr != nil || !found {
			err = probeErr
			return false
		}
		offset, timestamp = o, t
		return true
	}
	var above int64 // a time with no record at or after it
	for step := int64(1); ; step *= 2 {
		if above = timestamp + step; above <= 0 || !probe(above) {
			break
		}
	}
	if above <= 0 {
		above = 1<<63 - 1
	}
	for err == nil && above-timestamp > 1 {
		if middle := timestamp + (above-timestamp)/2; !probe(middle) {
			above = middle
		}
	}
	return offset, timestamp, err == nil, err
}

// Mark is replica.Replica.Mark for a partition that this node leads.
func (l *LedLogs) Mark(_ context.Context, topic string, p int32, m record.Marker) (*replica.Pending, error) {
	return callReplica(l.b, topic, p, "end a transaction in", func(r *replica.Replica) (*replica.Pending, error) {
		return r.Mark(m)
	})
}

// OpenTransactions lists a partition's oldest open transactions.
func (l *LedLogs) OpenTransactions(topic string, p int32, limit int) ([]partition.OpenTransaction, error) {
	return callReplica(l.b, topic, p, "transactions of", func(r *replica.Replica) ([]partition.OpenTransaction, error) {
		return r.OpenTransactions(limit)
	})
}

// Abandon aborts a producer's open transaction in a partition, without its coordinator. It is
// for transactions that no coordinator knows.
func (l *LedLogs) Abandon(ctx context.Context, topic string, p int32, producer int64) error {
	e, rep, err := l.b.open(topic, p)
	if err != nil {
		return err
	}
	list, err := rep.OpenTransactions(math.MaxInt)
	if err != nil {
		return l.b.wrapError("abort in", e, p, err)
	}
	for _, t := range list {
		if t.ProducerID != producer {
			continue
		}
		pending, err := rep.Abandon(producer, t.First)
		if err == nil && pending != nil {
			_, err = pending.Wait(ctx)
		}
		return err
	}
	return nil
}

// ActiveProducers lists the idempotent producers whose state a partition keeps.
func (l *LedLogs) ActiveProducers(topic string, p int32) ([]partition.ActiveProducer, error) {
	return callReplica(l.b, topic, p, "producers of", (*replica.Replica).ActiveProducers)
}

// Expiries returns what retention.ms may delete from a partition up to a time in Unix milliseconds.
func (l *LedLogs) Expiries(topic string, p int32, until int64) ([]plog.Expiry, error) {
	e, rep, err := l.b.open(topic, p)
	if err != nil {
		return nil, err
	}
	return l.b.replicas.Expiries(e, rep, until), nil
}

// Rewrites returns a number that changes whenever compaction may have removed records of a partition.
func (l *LedLogs) Rewrites(topic string, p int32) (uint64, error) {
	_, rep, err := l.b.open(topic, p)
	if err != nil {
		return 0, err
	}
	return rep.Rewrites(), nil
}
