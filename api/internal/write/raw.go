package write

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/record"
)

// AppendBatches writes the result of SplitBatches to req.Partition, and returns a final
// result for each batch.
func (w *Writer) AppendBatches(ctx context.Context, req *Request, appends []partition.BatchAppend) []Result {
	ctx, cancel := context.WithTimeout(ctx, w.Timeout)
	defer cancel()
	cost := 0
	for i := range appends {
		cost += len(appends[i].Batch)
	}
	return waitAll(ctx, req.Account, cost, func() []Result {
		q := &sendQueue{w: w, topic: req.Topic.Name, partition: req.Partition}
		results, cond := make([]Result, len(appends)), req.Cond
		for i, a := range appends {
			a.Acks, a.Cond = req.Acks, cond
			op := &appendOp{partition: req.Partition, idempotent: a.Header.ProducerID >= 0}
			op.send = q.batchSender(ctx, op, a)
			results[i] = Result{op: op, Cost: len(a.Batch), timestamp: a.Header.MaxTimestamp, whole: true}
			q.add(op)
			advance(&cond, int64(a.Header.Count))
		}
		return results
	})
}

// SplitBatches splits, validates and, on request, encodes a body of record batches. The partition will own body.
func (r *Request) SplitBatches(body []byte) ([]partition.BatchAppend, error) {
	topic := &r.Limits
	lim := record.Limits{
		MaxBatchBytes: topic.MaxMessageBytes, MaxDecompressed: topic.MaxDecompressed,
		MaxRecords: topic.MaxBatchRecords, RequireKey: topic.Compacted,
	}
	where := func(i int, err error) error {
		if errors.Is(err, io.ErrUnexpectedEOF) {
			return problem.Errorf(problem.CodeCorruptBatch, "batch %d of the body is truncated", i)
		}
		if _, ok := err.(*problem.Error); ok { // about one of its records
			return problem.InField(err, fmt.Sprintf("batches[%d]", i))
		}
		return fmt.Errorf("batch %d of the body: %w", i, err)
	}
	var check func(*record.Reader) error
	if topic.Validation.Enabled() && !r.Encoding.IsSet() { // encodeBatch validates what it has encoded
		check = r.validateBatch
	}
	var appends []partition.BatchAppend
	for rest := body; len(rest) > 0; {
		batch, tail, err := record.Split(rest)
		if err != nil {
			return nil, where(len(appends), err)
		}
		h, times, err := record.ValidateWith(batch, lim, check)
		if err == nil && topic.CheckTimes != nil {
			err = topic.CheckTimes(times)
		}
		if err != nil {
			return nil, where(len(appends), err)
		}
		if h.Transactional() || h.Control() {
			return nil, server.ErrTransactional
		}
		if partition.Marked(&h) || h.Attributes&record.MarkStream != 0 {
			if batch, h, err = withoutIdempotency(batch, topic.MaxDecompressed); err != nil {
				return nil, where(len(appends), err)
			}
		}
		a := partition.BatchAppend{Batch: batch, Header: h}
		if r.Encoding.IsSet() {
			if err := r.encodeBatch(&a); err != nil {
				return nil, where(len(appends), err)
			}
		}
		appends = append(appends, a)
		rest = tail
	}
	if len(appends) == 0 {
		return nil, problem.Errorf(problem.CodeInvalidBatch, "the body is empty; send record batches in format version 2")
	}
	return appends, nil
}

// withoutIdempotency rebuilds a valid batch that was read from a log, without the attribute
// bits and headers by which that log deduplicates or ends streams. A client must not be able to store those.
func withoutIdempotency(batch []byte, maxDecompressed int) ([]byte, record.Header, error) {
	return rebuild(batch, maxDecompressed, func(h *record.Header, rec *record.Record) error {
		partition.HideIdempotency(h, rec)
		return nil
	})
}

// rebuild copies a valid batch with its codec and producer, and passes each record to change.
func rebuild(batch []byte, maxDecompressed int, change func(*record.Header, *record.Record) error) ([]byte, record.Header, error) {
	var reader record.Reader
	h, err := reader.Reset(batch, maxDecompressed)
	if err != nil {
		return nil, h, err
	}
	out := record.NewBuilder(h.Codec())
	out.SetProducer(h.ProducerID, h.ProducerEpoch, h.BaseSequence)
	for rec := (record.Record{}); reader.Next(&rec); {
		if err := change(&h, &rec); err != nil {
			return nil, h, err
		}
		out.Append(rec.Timestamp, rec.Key, rec.Value, rec.Headers)
	}
	if err := reader.Err(); err != nil {
		return nil, h, err
	}
	batch = out.Build(nil)
	h, err = record.ParseHeader(batch)
	return batch, h, err
}
