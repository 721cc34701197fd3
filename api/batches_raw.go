package api

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/request"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/record"
)

// storeBatches appends the record batches of the body as they are. All of them
// are judged before any is appended.
func (s *Server) storeBatches(
	w http.ResponseWriter, r *http.Request, p *produce, name string, cond partition.Conditions,
) error {
	switch {
	case p.partition == anyPartition:
		return &problem.Error{
			Code: problem.CodePartitionRequired, Members: problem.Members{Parameter: "partition"},
			Detail: "record batches are written to one partition: add partition=N to the query",
		}
	case p.producer != nil || p.idemKey != "":
		return problem.New(problem.CodeInvalidProducer, "a record batch carries its own producer id; omit this header")
	}
	// Not pooled: the partition owns the bytes.
	body, err := request.ReadBody(w, r, nil, s.limits.MaxBatchBytes)
	if err != nil {
		return err
	}
	if err := p.resolve(r.Context(), s, name); err != nil {
		return err
	}
	appends, err := s.judgeBatches(body, &p.limits)
	if err != nil {
		return err
	}
	if p.isNew() {
		if answered, err := s.createForBatch(w, r, p, &cond); answered || err != nil {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(r.Context(), s.limits.AppendTimeout)
	defer cancel()
	results := make([]result, len(appends))
	costs := p.account.ChargeRecords(len(appends), func(i int) int { return len(appends[i].Batch) })
	l := s.newLane(p.topic.Name, p.partition)
	for i := range appends {
		a := &appends[i]
		a.Acks, a.Cond = p.acks, cond
		o := &outcome{partition: p.partition, safe: a.Header.ProducerID >= 0}
		results[i] = result{outcome: o, timestamp: a.Header.MaxTimestamp, whole: true}
		count := int64(a.Header.Count)
		o.send = s.sender(ctx, p.topic.Name, p.partition, *a)
		l.begin(o)
		if cond.ExpectOffset != partition.NoOffset {
			cond.ExpectOffset += count
		}
	}
	for i := range results {
		results[i].wait(ctx, s)
	}
	settleRecords(p.account, costs, results)
	return s.answerBatch(w, r, p, results)
}

// judgeBatches splits and validates a body of record batches.
func (s *Server) judgeBatches(body []byte, topic *server.TopicLimits) ([]partition.BatchAppend, error) {
	lim := record.Limits{
		MaxBatchBytes: topic.MaxMessageBytes, MaxDecompressed: topic.MaxDecompressed,
		MaxRecords: topic.MaxBatchRecords, RequireKey: topic.Compacted,
	}
	where := func(i int, err error) error {
		if errors.Is(err, io.ErrUnexpectedEOF) {
			return problem.New(problem.CodeCorruptBatch, "batch %d of the body is truncated", i)
		}
		return fmt.Errorf("batch %d of the body: %w", i, err)
	}
	var appends []partition.BatchAppend
	for rest := body; len(rest) > 0; {
		batch, tail, err := record.Split(rest)
		if err != nil {
			return nil, where(len(appends), err)
		}
		h, times, err := record.ValidateTimes(batch, lim)
		if err == nil && topic.CheckTimes != nil {
			err = topic.CheckTimes(times)
		}
		if err != nil {
			return nil, where(len(appends), err)
		}
		if h.Transactional() || h.Control() {
			return nil, server.ErrTransactional
		}
		if partition.Marked(&h) {
			if batch, h, err = withoutIdempotency(batch, topic.MaxDecompressed); err != nil {
				return nil, where(len(appends), err)
			}
		}
		appends = append(appends, partition.BatchAppend{Batch: batch, Header: h})
		rest = tail
	}
	if len(appends) == 0 {
		return nil, problem.New(problem.CodeInvalidBatch, "the body is empty; send record batches in format version 2")
	}
	return appends, nil
}

// withoutIdempotency rebuilds a valid batch that was read from a log, without the attribute
// bits and headers by which that log deduplicates. A client must not be able to store those.
func withoutIdempotency(batch []byte, maxDecompressed int) ([]byte, record.Header, error) {
	var reader record.Reader
	h, err := reader.Reset(batch, maxDecompressed)
	if err != nil {
		return nil, h, err
	}
	out := record.NewBuilder(h.Codec())
	out.SetProducer(h.ProducerID, h.ProducerEpoch, h.BaseSequence)
	for rec := (record.Record{}); reader.Next(&rec); {
		partition.HideIdempotency(&h, &rec)
		out.Append(rec.Timestamp, rec.Key, rec.Value, rec.Headers)
	}
	if err := reader.Err(); err != nil {
		return nil, h, err
	}
	batch = out.Build(nil)
	h, err = record.ParseHeader(batch)
	return batch, h, err
}
