package server

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/chroniklog/chronik/server/forward"
	"github.com/chroniklog/chronik/server/internal/broker/hosted"
	"github.com/chroniklog/chronik/server/internal/broker/topicmeta"
	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/internal/metadata/format"
	"github.com/chroniklog/chronik/server/internal/objects/remotelog"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/replica"
	"github.com/chroniklog/chronik/server/telemetry"
	"github.com/chroniklog/chronik/storage/plog"
	"github.com/chroniklog/chronik/storage/record"
)

// Read returns whole batches from req.Offset on. While nothing is readable it
// waits up to req.Wait, woken by the partition's watermark; the result is then
// empty, not an error. It returns early, empty, when the node begins to shut
// down. While the partition changes its leader it waits for the next one, up
// to FailoverTime.
func (b *Broker) Read(ctx context.Context, req ReadRequest) (ReadResult, error) {
	e, part, err := b.cache.Partition(req.Topic, req.Partition)
	if err != nil {
		return ReadResult{}, err
	}
	req.MaxBytes, req.Stream, req.NonBlocking = min(max(req.MaxBytes, 1), domain.MaxReadBytes), false, false
	req.ByKey = req.ByKey && e.ReadsByIndex()
	if req.ByKey {
		b.noteKeyUse(ctx, e, topicmeta.KeysRead)
	}
	var res ReadResult
	err = b.retryOnFailover(ctx, func() error {
		leader, err := b.remoteLeader(part)
		switch {
		case err != nil:
			return fmt.Errorf("read %s/%d: %w", req.Topic, req.Partition, err)
		case leader == nil:
			if err = b.checkNotReplaced(ctx, e, part); err == nil {
				res, err = b.read(ctx, e, part, req)
			}
		default:
			res, err = b.readNearest(ctx, leader, e, part, req)
		}
		if err == nil && res.Offsets.HighWatermark < req.AtLeast {
			return fmt.Errorf("read %s/%d: %w", req.Topic, req.Partition, partition.ErrOffsetNotAvailable)
		}
		return err
	})
	return res, err
}

// Loan lets a reader use batches from tiered storage without a copy.
type Loan = replica.Loan

// WithLoan returns a context for calls of Read whose batches are not used after l.Release.
// It must not be passed to ReadWatched, which shares its results.
func WithLoan(ctx context.Context, l *Loan) context.Context { return replica.WithLoan(ctx, l) }

// readRemote reads from the leader on another node. If this node begins to shut down, it
// repeats the read without waiting, so that the offsets still come from the leader.
func (b *Broker) readRemote(ctx context.Context, leader *forward.Client, e *hosted.TopicEntry, req ReadRequest) (ReadResult, error) {
	there := forward.Read{Offset: req.Offset, MaxBytes: req.MaxBytes, Isolation: req.Isolation, Wait: req.Wait}
	there.ByKey, there.Key = req.ByKey && b.meta.Allows(format.KeyStreams), req.Key
	ctx, end := telemetry.StartForward(ctx, b.o.Tracer, e.Topic.Name, req.Partition)
	call := func(ctx context.Context) ([]byte, partition.Offsets, error) {
		return leader.Read(ctx, domain.LogID(e.Topic.ID, req.Partition), there)
	}
	mayWait := there.Wait > 0 && b.drained.Err() == nil
	waiting, cancel := context.WithCancel(ctx)
	defer cancel()
	if mayWait {
		defer context.AfterFunc(b.drained, cancel)()
	} else {
		there.Wait = 0
	}
	batches, offsets, err := call(waiting)
	if err != nil && mayWait && waiting.Err() != nil && ctx.Err() == nil {
		there.Wait = 0
		batches, offsets, err = call(ctx)
	}
	if worthSpan(batches, err) {
		end(err)
	}
	if err != nil {
		return ReadResult{}, b.replicas.RemoteError(e, req.Partition, err)
	}
	b.countForwardedRead(len(batches))
	return ReadResult{TopicID: e.Topic.ID, Batches: batches, Offsets: offsets}, nil
}

func (b *Broker) countForwardedRead(bytes int) {
	b.o.Metrics.ForwardedRead.Add(float64(bytes))
	b.o.Metrics.Read.Add(float64(bytes))
}

// worthSpan reports whether a read found something or failed. Empty and canceled reads get no
// span, because a stream repeats them indefinitely.
func worthSpan(batches []byte, err error) bool {
	return len(batches) > 0 || err != nil && !errors.Is(err, context.Canceled)
}

// read reads from a partition that this node leads.
func (b *Broker) read(ctx context.Context, e *hosted.TopicEntry, part *hosted.PartitionEntry, req ReadRequest) (ReadResult, error) {
	rep, err := b.replicas.Open(e, part)
	if err != nil {
		return ReadResult{}, err
	}
	req.MaxBytes = min(max(req.MaxBytes, 1), domain.MaxReadBytes)
	res, err := b.readOnce(ctx, e, rep, req)
	if err != nil || len(res.Batches) > 0 || res.Stream != nil || req.Wait <= 0 {
		return res, err
	}
	wake := make(chan struct{}, 1)
	defer rep.Subscribe(wake)()
	timer := time.NewTimer(req.Wait)
	defer timer.Stop()
	for {
		// Read once more after subscribing: records appended before that send no signal.
		res, err = b.readOnce(ctx, e, rep, req)
		if err != nil || len(res.Batches) > 0 || res.Stream != nil {
			return res, err
		}
		select {
		case <-wake:
		case <-timer.C:
			return res, nil
		case <-b.draining:
			return res, nil
		case <-ctx.Done():
			return res, fmt.Errorf("read %s/%d: %w", req.Topic, req.Partition, context.Cause(ctx))
		}
	}
}

func (b *Broker) readOnce(ctx context.Context, e *hosted.TopicEntry, rep *replica.Replica, req ReadRequest) (ReadResult, error) {
	if req.Stream {
		if s, offsets := rep.StreamContext(ctx, req.Offset, req.MaxBytes, req.Isolation); s != nil {
			b.o.Metrics.Read.Add(float64(s.Size()))
			return ReadResult{TopicID: e.Topic.ID, Stream: s, Offsets: offsets}, nil
		}
	}
	batches, offsets, err := readReplica(b.downloadContext(ctx, &req), rep, &req)
	if isDownloading(&req, err) {
		return ReadResult{TopicID: e.Topic.ID, Offsets: offsets, Downloading: true}, nil
	}
	if err = b.confirmRejection(ctx, e, rep, err); err != nil {
		return ReadResult{}, b.wrapError("read", e, req.Partition, err)
	}
	b.o.Metrics.Read.Add(float64(len(batches)))
	return ReadResult{TopicID: e.Topic.ID, Batches: batches, Offsets: offsets}, nil
}

func readReplica(ctx context.Context, rep *replica.Replica, req *ReadRequest) ([]byte, partition.Offsets, error) {
	if req.ByKey {
		return rep.ReadKey(ctx, []byte(req.Key), req.Offset, req.MaxBytes, req.Isolation)
	}
	return rep.ReadContext(ctx, req.Offset, req.MaxBytes, req.Isolation)
}

// downloadContext limits a replica's wait for the object store.
func (b *Broker) downloadContext(ctx context.Context, req *ReadRequest) context.Context {
	if req.NonBlocking {
		return b.canceled
	}
	return ctx
}

func isDownloading(req *ReadRequest, err error) bool {
	return req.NonBlocking && errors.Is(err, remotelog.ErrDownloading)
}

// Offsets returns a partition's offsets. A leader that does not know yet where
// the committed log ends returns partition.ErrOffsetNotAvailable.
func (b *Broker) Offsets(ctx context.Context, topic string, p int32) (partition.Offsets, error) {
	_, part, err := b.cache.Partition(topic, p)
	if err != nil {
		return partition.Offsets{}, err
	}
	o, err := callLeaderWithRetry(ctx, b, topic, p, "offsets of", &forward.Offsets, struct{}{})
	if err == nil {
		b.noteLeaderOffsets(part, o)
	}
	return o, err
}

func (b *Broker) offsets(e *hosted.TopicEntry, part *hosted.PartitionEntry) (partition.Offsets, error) {
	rep, err := b.replicas.Open(e, part)
	if err != nil {
		return partition.Offsets{}, err
	}
	if err := rep.TailKnown(); err != nil {
		return partition.Offsets{}, b.wrapError("offsets of", e, part.Number, err)
	}
	return rep.Offsets(), nil
}

// await waits until a partition that this node leads has other offsets than
// known, is not led here any more, or is deleted.
func (b *Broker) await(ctx context.Context, e *hosted.TopicEntry, part *hosted.PartitionEntry, known partition.Offsets) (partition.Offsets, error) {
	rep, err := b.replicas.Open(e, part)
	if err != nil {
		return partition.Offsets{}, err
	}
	wake := make(chan struct{}, 1)
	defer rep.Subscribe(wake)()
	for {
		if b.cache.TopicByID(e.Topic.ID) == nil { // the closed replica keeps its offsets
			return partition.Offsets{}, b.replicas.GoneError(e)
		}
		o, err := b.offsets(e, part)
		if err != nil || !sameToReaders(o, known) {
			return o, err
		}
		select {
		case <-wake:
		case <-b.draining:
			return o, ErrShuttingDown
		case <-ctx.Done():
			return o, fmt.Errorf("await %s/%d: %w", e.Topic.Name, part.Number, context.Cause(ctx))
		}
	}
}

// sameToReaders ignores the log's staged end: readers don't see it.
func sameToReaders(a, b partition.Offsets) bool {
	a.LogEnd, b.LogEnd = 0, 0
	return a == b
}

// OffsetForTime finds the first record whose timestamp (Unix milliseconds) is
// at or after ts; ok is false if there is none.
func (b *Broker) OffsetForTime(ctx context.Context, topic string, p int32, ts int64,
) (offset, timestamp int64, ok bool, err error) {
	at, err := callLeaderWithRetry(ctx, b, topic, p, "offset for time in", &forward.OffsetForTime, ts)
	return at.Offset, at.Timestamp, at.OK, err
}

// KeyOffset finds the offset that a key of a compacted topic was last written
// at; live is false when that was a tombstone. ErrUnknownKey if it never was.
func (b *Broker) KeyOffset(ctx context.Context, topic string, p int32, key []byte,
) (offset int64, live bool, err error) {
	b.noteValueUse(ctx, topic, topicmeta.KeysAddressed)
	at, err := callLeaderWithRetry(ctx, b, topic, p, "key in", &forward.KeyOffset, key)
	return at.Offset, at.Live, err
}

// maxKeyLookupBytes limits the keys in one request to the leader.
const maxKeyLookupBytes = 1 << 20

// KeyOffsets is KeyOffset for many keys that were all written at or after from. A caller
// that reads the log from that offset can look up its keys in bulk, which is much cheaper.
func (b *Broker) KeyOffsets(ctx context.Context, topic string, p int32, from int64, keys [][]byte) (
	[]partition.KeyState, error,
) {
	b.noteValueUse(ctx, topic, topicmeta.KeysListed)
	found := make([]partition.KeyState, 0, len(keys))
	for len(found) < len(keys) {
		part, size := keys[len(found):], 0
		for i, key := range part {
			if size += len(key) + 1; size > maxKeyLookupBytes && i > 0 {
				part = part[:i]
				break
			}
		}
		list, err := callLeaderWithRetry(ctx, b, topic, p, "keys in", &forward.KeyOffsets, forward.Keys{From: from, Keys: part})
		if errors.Is(err, forward.ErrMalformed) { // an older node knows one at a time
			list, err = b.keyByKey(ctx, topic, p, part)
		}
		if err == nil && len(list) != len(part) {
			err = fmt.Errorf("keys in %s/%d: %w: %d results for %d keys", topic, p, forward.ErrMalformed, len(list), len(part))
		}
		if err != nil {
			return nil, err
		}
		found = append(found, list...)
	}
	return found, nil
}

func (b *Broker) keyByKey(ctx context.Context, topic string, p int32, keys [][]byte) ([]partition.KeyState, error) {
	list := make([]partition.KeyState, len(keys))
	for i, key := range keys {
		offset, live, err := b.KeyOffset(ctx, topic, p, key)
		if errors.Is(err, ErrUnknownKey) {
			offset, err = partition.NoOffset, nil
		}
		if err != nil {
			return nil, err
		}
		list[i] = partition.KeyState{Offset: offset, Live: live}
	}
	return list, nil
}

// TransactionRecord is where a transaction has stored a record.
type TransactionRecord struct {
	Topic         string
	Partition     int32
	Offset        int64
	ProducerID    int64
	ProducerEpoch int16
}

// RecordDiffers compares a transaction's stored record with that of a possible retry. It is
// false if same accepts the record, or if the record can't be read. That includes an offset
// that holds another writer's record, as it may after the topic was deleted and created again.
func (b *Broker) RecordDiffers(ctx context.Context, at TransactionRecord, same func(key, value []byte) bool) bool {
	res, err := b.Read(ctx, ReadRequest{Topic: at.Topic, Partition: at.Partition, Offset: at.Offset, MaxBytes: 1})
	if err != nil {
		return false
	}
	var reader record.Reader
	h, err := reader.Reset(res.Batches, 0)
	if err != nil || h.Control() || h.ProducerID != at.ProducerID || h.ProducerEpoch != at.ProducerEpoch {
		return false
	}
	for stored := (record.Record{}); reader.Next(&stored); {
		if stored.Offset == at.Offset {
			return !same(stored.Key, stored.Value)
		}
	}
	return false
}

// open finds a partition and its replica on this node.
func (b *Broker) open(topic string, p int32) (*hosted.TopicEntry, *replica.Replica, error) {
	e, part, err := b.cache.Partition(topic, p)
	if err != nil {
		return nil, nil, err
	}
	rep, err := b.replicas.Open(e, part)
	return e, rep, err
}

// BackupPoint is where a partition's log ends now, committed: a backup has the
// records below. Errors as of Offsets.
func (b *Broker) BackupPoint(ctx context.Context, topic string, p int32) (replica.Point, error) {
	return callLeaderWithRetry(ctx, b, topic, p, "back up", &forward.Point, struct{}{})
}

// Point implements forward.Backups.
func (l *Local) Point(ctx context.Context, id plog.ID) (replica.Point, error) {
	e, p, err := l.b.cache.PartitionByID(id)
	if err != nil {
		return replica.Point{}, err
	}
	r, err := l.b.replicas.Open(e, p)
	if err != nil {
		return replica.Point{}, err
	}
	at, err := r.Point(ctx)
	if err == nil { // the end of a deposed leader may lack parts of committed transactions
		err = l.b.confirmLeadership(ctx, e, r)
	}
	return at, l.b.replicas.Explain(e, p.Number, err)
}
