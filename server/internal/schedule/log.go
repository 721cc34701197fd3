package schedule

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/internal/spec/timetable"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/record"
)

const (
	// maxSearches limits the reads that searches have in flight, and searchBytes the size of each.
	maxSearches = 64
	searchBytes = 256 << 10
	// commitWait is how long a search waits for records that the leader has not committed yet.
	commitWait = time.Second
)

// search looks for the record of one run in a partition.
type search struct {
	topic     server.Topic
	partition int32
	// The record is not below from, which advances. end is exclusive.
	from, end int64
}

// find returns the run whose record has the idempotency key of want, or nil. Users cannot forge the key's owner.
func (s *Service) find(ctx context.Context, q *search, want *partition.RecordAppend) (*timetable.Run, error) {
	return s.scan(ctx, q, func(r *record.Record) bool { return partition.HasKeyOf(r.Headers[0].Value, want) })
}

// scan returns the run of the first record that matches, or nil. It offers only records whose first header
// is the idempotency header.
func (s *Service) scan(ctx context.Context, q *search, matches func(*record.Record) bool) (*timetable.Run, error) {
	for q.from < q.end {
		before := q.from
		run, err := s.findInNextRead(ctx, q, matches)
		if trimmed, ok := errors.AsType[*server.OffsetTrimmedError](err); ok && trimmed.LogStart > q.from {
			q.from = trimmed.LogStart
			continue
		}
		if run != nil || err != nil {
			return run, err
		}
		if q.from == before {
			return nil, fmt.Errorf("%w: its last records are not committed", partition.ErrOffsetNotAvailable)
		}
	}
	return nil, nil
}

func (s *Service) findInNextRead(ctx context.Context, q *search, matches func(*record.Record) bool) (*timetable.Run, error) {
	select {
	case s.searches <- struct{}{}:
		defer func() { <-s.searches }()
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	res, err := s.o.Broker.Read(ctx, server.ReadRequest{
		Topic: q.topic.Name, Partition: q.partition, Offset: q.from, MaxBytes: searchBytes, Isolation: partition.ReadUncommitted, Wait: commitWait,
	})
	if err != nil {
		return nil, err
	}
	s.afterStep(ctx, stepRead)
	if res.TopicID != q.topic.ID {
		return nil, server.ErrUnknownTopic
	}
	for rest := res.Batches; len(rest) > 0; {
		var batch []byte
		if batch, rest, err = record.Split(rest); err != nil {
			return nil, err
		}
		h, err := record.ParseHeader(batch)
		if err != nil {
			return nil, err
		}
		if partition.Marked(&h) {
			if run, err := q.findInBatch(batch, matches); run != nil || err != nil {
				return run, err
			}
		}
		q.from = max(q.from, h.LastOffset()+1)
	}
	return nil, ctx.Err()
}

func (q *search) findInBatch(batch []byte, matches func(*record.Record) bool) (*timetable.Run, error) {
	var reader record.Reader
	if _, err := reader.Reset(batch, 0); err != nil {
		return nil, err
	}
	for r := (record.Record{}); reader.Next(&r); {
		if len(r.Headers) > 0 && r.Headers[0].Key == partition.IdempotencyHeader && matches(&r) {
			return new(q.runOf(&r)), nil
		}
	}
	return nil, reader.Err()
}

func (q *search) runOf(r *record.Record) timetable.Run {
	run := timetable.Run{Due: r.Timestamp, Written: r.Timestamp, Topic: q.topic.Name, Partition: q.partition, Offset: r.Offset}
	for _, h := range r.Headers {
		if h.Key != timeHeader {
			continue
		}
		if due, err := strconv.ParseInt(string(h.Value), 10, 64); err == nil {
			run.Due = due
		}
	}
	return run
}
