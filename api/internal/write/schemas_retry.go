package write

import (
	"context"
	"errors"
	"math"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/recordjson"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/schema"
)

// A partition recognizes a retry by what the client sent, whichever version encodes it. But after a new
// version is registered, the retry may not reach that partition: its value may be invalid now, or its
// key may hash differently. Such a record is looked up with a probe, an append whose condition cannot
// hold. A probe stores nothing, and a duplicate gets its first result despite the condition.

// ProbeConditions let only a duplicate succeed.
func ProbeConditions() partition.Conditions {
	c := partition.NoConditions
	c.ExpectOffset = server.MaxOffset
	return c
}

// probeKeys returns a key for each probe that a record needs after ApplySchemas: usually none.
func (r *Request) probeKeys(rec *recordjson.Record, rejected bool) (keys [][]byte) {
	if rec.Sent == nil || r.NewTopic() {
		return nil
	}
	hashed := r.Topic.Partitions > 1 && r.Partition == server.AnyPartition && rec.Partition == server.AnyPartition && rec.Sent.Key != nil
	switch {
	case rejected && !hashed:
		return [][]byte{rec.Sent.Key}
	case rejected && rec.Key != nil:
		keys = append(keys, rec.Key)
	}
	if hashed && r.Encoding.Key == schema.Latest && r.resolved.key != nil {
		keys = append(keys, r.resolved.key.EncodeWithEarlier(rec.Sent.Key, r.Schemas.Limits.MaxKeyBytes)...)
	}
	return keys
}

// afterProbe returns the error of a record, which may have one of its own, after a probe has failed.
func afterProbe(own, probe error) error {
	if errors.Is(probe, partition.ErrOffsetConflict) { // it is not stored there
		return own
	}
	if p, _ := problem.From(probe); own == nil || p.Retryable || p.Outcome == problem.Unknown {
		return probe
	}
	return own
}

// FindRecord looks for an earlier attempt of a single record, for which ApplySchemas has returned
// rejection, or nil. If there is one, it returns the key that leads to it. Otherwise it returns the record's error.
func (w *Writer) FindRecord(ctx context.Context, r *Request, rec *recordjson.Record, hash [16]byte, rejection error) (
	key []byte, found bool, _ error,
) {
	if rejection != nil && r.Producer != nil {
		err := w.findSequence(ctx, r, 0, rejection)
		return []byte{}, err == nil, err
	}
	for _, key := range r.probeKeys(rec, rejection != nil) {
		var err error
		if r.ExpectsKey() {
			s := Single{Topic: r.Topic.Name, Partition: r.Partition}
			s.IdempotencyKey, s.BodyHash, s.Owner = r.IdempotencyKey, hash, r.Owner
			if r.Close {
				closeStream(&s.RecordAppend)
			}
			_, err = w.probeKey(ctx, &s, key)
			if err == nil {
				r.Partition = s.Partition
			}
		} else {
			err = w.probeRecord(ctx, r, key, hash)
		}
		if err == nil {
			return key, true, nil
		}
		rejection = afterProbe(rejection, err)
	}
	return nil, false, rejection
}

// findSequence looks for an earlier attempt of a producer's record, and returns rejection if there is none. A producer
// that takes a stored record for rejected reuses its sequence number, and loses the next record as a duplicate.
func (w *Writer) findSequence(ctx context.Context, r *Request, index int, rejection error) error {
	if r.Producer == nil || r.NewTopic() {
		return rejection
	}
	probe := *r
	probe.Producer = new(*r.Producer)
	probe.Producer.Seq = (r.Producer.Seq + int32(index)) & math.MaxInt32
	err := w.probeRecord(ctx, &probe, []byte{}, [16]byte{}) // a compacted topic requires a key
	if err == nil || errors.Is(err, partition.ErrDuplicateSequence) {
		return err
	}
	return afterProbe(rejection, err)
}

// RejectBatch returns the error of a request with count records, one of which is invalid.
// That is rejection, unless its producer has already stored them all.
func (w *Writer) RejectBatch(ctx context.Context, r *Request, count int, rejection error) error {
	for _, index := range [...]int{0, count - 1} {
		if err := w.findSequence(ctx, r, index, rejection); err != nil && !errors.Is(err, partition.ErrDuplicateSequence) {
			return err
		}
	}
	return partition.ErrDuplicateSequence
}

func (w *Writer) probeRecord(ctx context.Context, r *Request, key []byte, hash [16]byte) (err error) {
	s := Single{Topic: r.Topic.Name, Partition: r.Partition, RecordAppend: partition.RecordAppend{
		Key: key, Timestamp: -1, Acks: partition.AcksAll, Cond: ProbeConditions(),
		Producer: r.Producer, IdempotencyKey: r.IdempotencyKey, BodyHash: hash, Owner: r.Owner,
	}}
	if s.Partition == server.AnyPartition {
		if s.Partition, err = w.ChoosePartition(ctx, r, key, r.IdempotencyKey, hash); err != nil {
			return err
		}
	}
	pending, err := w.Broker.BeginRecord(ctx, s.Topic, s.Partition, s.RecordAppend)
	_, _, err = w.Wait(ctx, &s, pending, err)
	return err
}

// probeKey is the probe for an append with a condition on its key, which may have gone to a former partition of the key.
// It leaves the partition of an earlier attempt in s.
func (w *Writer) probeKey(ctx context.Context, s *Single, key []byte) (partition.Appended, error) {
	if w.Broker.keys == nil {
		return partition.Appended{}, server.ErrKeysNotUpgraded
	}
	probe := Single{Topic: s.Topic, Partition: s.Partition, RecordAppend: partition.RecordAppend{
		Key: key, Timestamp: -1, Next: make([]partition.NextRecord, len(s.Next)), Acks: partition.AcksAll, Cond: partition.NoConditions,
		IdempotencyKey: s.IdempotencyKey, BodyHash: s.BodyHash, Owner: s.Owner,
	}}
	probe.Cond.Key = partition.KeyCondition{Check: partition.KeyLastAt, Offset: server.MaxOffset}
	a, err := w.appendAtOffset(ctx, &probe)
	if err == nil {
		s.Partition = probe.Partition
	} else if _, failed := FailedKeyCondition(err); failed || problem.CodeOf(err) == problem.CodePartitionRequired {
		err = partition.ErrOffsetConflict
	}
	return a, err
}

// applySchemas keeps the rejection of a batch that may be a retry, because only all its records identify the earlier attempt.
func (b *KeyBatch) applySchemas(rec *recordjson.Record, line int64) error {
	r := b.req
	err := r.ApplySchemas(rec)
	if err != nil && (r.NewTopic() || r.IdempotencyKey == "" && r.Producer == nil) {
		return err
	}
	if len(b.records) == 0 {
		b.first = *rec
	}
	if err != nil && b.rejection == nil {
		b.rejection = b.Locate(err, len(b.records), line)
	}
	if b.rejection != nil { // The batch is never stored, so its records only need to pass the other checks.
		rec.Key, rec.Value, rec.Decoded = append([]byte{}, b.single.Key...), nil, false
	}
	return nil
}

// findKeyBatch is FindRecord for a KeyBatch. Without an earlier attempt, it returns the batch's rejection, which may be nil.
func (w *Writer) findKeyBatch(ctx context.Context, b *KeyBatch) (a partition.Appended, found bool, err error) {
	err = b.rejection
	if err != nil && b.req.Producer != nil {
		return a, false, w.RejectBatch(ctx, b.req, len(b.records), err)
	}
	for _, key := range b.req.probeKeys(&b.first, b.rejection != nil) {
		a, probeErr := w.probeKey(ctx, &b.single, key)
		if probeErr == nil {
			return a, true, nil
		}
		err = afterProbe(err, probeErr)
	}
	return a, false, err
}

// Line is a record of a batch or an upload that uses schemas.
type Line struct {
	recordjson.Record
	Index  int64 // as for Batcher.Add
	Number int64 // in a streamed body, from 1
	Err    error

	probes [][]byte // keys that FindLines has yet to try
	stored *Result  // of an earlier attempt
}

// Prepare applies the schemas to a line and checks it. It returns the bytes that the line holds. FindLines must follow.
func (r *Request) Prepare(l *Line, lineKey string) (size int) {
	l.Err = r.ApplySchemas(&l.Record)
	l.probes = r.probeKeys(&l.Record, l.Err != nil)
	if l.Err == nil {
		l.Err = r.Check(&l.Record, lineKey)
	}
	for _, key := range l.probes {
		size += len(key)
	}
	return size + sizeOf(&l.Record)
}

// PreparedBytes is the size of lines after which FindLines should be called.
const PreparedBytes = 1 << 20

// FindLines looks for earlier attempts of prepared lines. A line that is found has no error.
func (b *Batcher) FindLines(lines []Line) {
	for {
		var open []*Line
		for i := range lines {
			if len(lines[i].probes) > 0 {
				open = append(open, &lines[i])
			}
		}
		if len(open) == 0 {
			return
		}
		b.probeLines(open)
	}
}

// probeLines sends the next probe of each line, and waits for the results.
func (b *Batcher) probeLines(lines []*Line) {
	if b.prober == nil {
		req := *b.req
		req.Acks, req.Cond, req.Traced = partition.AcksAll, ProbeConditions(), false
		b.prober = b.w.newBatcher(b.ctx, &req)
	}
	results := make([]Result, len(lines))
	b.prober.Begin()
	for i, l := range lines {
		probe := l.Record
		probe.Key, probe.Value, probe.Headers = l.probes[0], nil, nil
		results[i] = b.prober.addKeyed(&probe, l.Index)
	}
	b.prober.Flush()
	for i, l := range lines {
		res := &results[i]
		if res.Wait(b.ctx); res.Err() != nil {
			l.Err = afterProbe(l.Err, res.Err())
			l.probes[0], l.probes = nil, l.probes[1:]
			continue
		}
		res.op = new(*res.op) // Merge would take results that share a complete append for one rejection
		l.Err, l.probes, l.stored = nil, nil, res
	}
}

// AddLine is Add for a line without an error, after FindLines.
func (b *Batcher) AddLine(l *Line) Result {
	if l.stored != nil {
		return *l.stored
	}
	return b.Add(&l.Record, l.Index)
}
