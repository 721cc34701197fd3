package server

import (
	"bytes"
	"context"

	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/replica"
	"github.com/chroniklog/chronik/storage/record"
)

// sharedCheck compares an append with what its shared producer id, see
// partition.BatchAppend.SharedID, has stored under the same sequence numbers.
type sharedCheck struct {
	b         *Broker
	e         *entry
	partition int32
	replica   *replica.Replica
}

// record removes the SharedID of an append that is provably no retry.
func (c sharedCheck) record(ctx context.Context, a *partition.RecordAppend) {
	if a.SharedID == nil || a.Producer == nil {
		return
	}
	stored, at := c.stored(ctx, *a.SharedID, *a.Producer)
	for rec := (record.Record{}); stored != nil && stored.Next(&rec); {
		if rec.Offset == at && !sameContent(&rec, a.Key, a.Value) {
			a.SharedID = nil
		}
	}
}

// batch is record for a batch. Compaction may have left gaps in the stored one.
func (c sharedCheck) batch(ctx context.Context, a *partition.BatchAppend) {
	if a.SharedID == nil {
		return
	}
	stored, at := c.stored(ctx, *a.SharedID, batchSequence(&a.Header))
	if stored == nil {
		return
	}
	var reader record.Reader
	if _, err := reader.Reset(a.Batch, c.e.limits.MaxDecompressed); err != nil {
		return
	}
	var rec, sent record.Record
	for next := at; stored.Next(&rec); {
		for ; next <= rec.Offset; next++ {
			if !reader.Next(&sent) {
				return
			}
		}
		if rec.Offset >= at && !sameContent(&rec, sent.Key, sent.Value) {
			a.SharedID = nil
			return
		}
	}
}

// stored returns the batch in which the shared id has stored seq, and that record's offset.
// The batch is nil if it is not in the producer's window or can't be read.
func (c sharedCheck) stored(ctx context.Context, shared int64, seq partition.ProducerSeq) (*record.Reader, int64) {
	seq.ID = shared
	at, ok := c.replica.OffsetOfSequence(seq)
	if !ok {
		return nil, 0
	}
	res, err := c.b.Read(ctx, ReadRequest{Topic: c.e.topic.Name, Partition: c.partition, Offset: at, MaxBytes: 1})
	if err != nil {
		return nil, 0
	}
	reader := new(record.Reader)
	if h, err := reader.Reset(res.Batches, c.e.limits.MaxDecompressed); err != nil || h.ProducerID != shared {
		return nil, 0
	}
	return reader, at
}

func sameContent(r *record.Record, key, value []byte) bool {
	return bytes.Equal(r.Key, key) && bytes.Equal(r.Value, value)
}
