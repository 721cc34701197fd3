package main

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/record"
)

// Bounds of one partition's reading.
const (
	fetchBytes     = 4 << 20
	fetchWait      = 30 * time.Second
	maxRecordBatch = 1 << 30 // decompressed
)

// reader reads partitions into a sink.
type reader struct {
	api     *client.Client
	cmd     ConsumeCmd
	start   start
	sink    *sink
	streams Streams

	patience *client.Retrier
}

// partition reads one partition to its end, or for ever with --follow.
func (r *reader) partition(ctx context.Context, p part) error {
	err := r.patience.Do(ctx, func(context.Context) (err error) {
		p.begin, p.end, err = r.api.Offsets(ctx, p.topic, p.number)
		return err
	})
	if err != nil {
		return err
	}
	at := func(t time.Time) (offset int64, err error) {
		err = r.patience.Do(ctx, func(context.Context) (err error) {
			offset, err = r.api.OffsetForTime(ctx, p.topic, p.number, t)
			return err
		})
		return offset, err
	}
	offset, err := r.start.in(p, at)
	if err != nil {
		return err
	}
	if !r.start.until.IsZero() {
		end, err := at(r.start.until)
		if err != nil {
			return err
		}
		p.end = min(p.end, end)
	}
	request := client.FetchRequest{Topic: p.topic, TopicID: p.topicID, Partition: p.number, Offset: offset, MaxBytes: fetchBytes}
	var batches record.Reader
	emptyAt := int64(-1)
	for r.cmd.Follow || request.Offset < p.end {
		var got client.Fetched
		err := r.patience.Do(ctx, func(context.Context) (err error) {
			got, err = r.api.Fetch(ctx, request)
			return err
		})
		if err != nil {
			return err
		}
		request.AsOf = got.AsOf
		if r.cmd.Follow { // only now, because a fetch without AsOf would miss a rewind during its wait
			request.Wait = fetchWait
		}
		if got.Rewind != nil {
			request.Offset, p.end = got.Rewind.Offset, min(p.end, got.HighWatermark)
			r.sink.progress.clear()
			printWarnings(r.streams, got.Rewind.Error())
		}
		end := int64(-1)
		if !r.cmd.Follow {
			end = p.end
		}
		if err := r.sink.batches(&batches, p.topic, p.number, span{got.Batches, request.Offset, end}); err != nil {
			return err
		}
		if got.Next <= request.Offset && !r.cmd.Follow {
			if emptyAt == request.Offset {
				return fmt.Errorf("%s/%d: the node returned no records at offset %d, although the partition ends at %d",
					p.topic, p.number, request.Offset, p.end)
			}
			if r.atOpenTransaction(ctx, p, request.Offset) {
				return nil
			}
			emptyAt = request.Offset // a transaction may have ended since the fetch
		}
		request.Offset = max(request.Offset, got.Next)
	}
	return nil
}

// atOpenTransaction reports whether the committed records end at offset, and tells the user.
func (r *reader) atOpenTransaction(ctx context.Context, p part, offset int64) bool {
	now, err := r.api.Partition(ctx, p.topic, p.number)
	if err != nil || now.LastStableOffset > offset || now.HighWatermark < p.end {
		return false
	}
	r.sink.mu.Lock()
	defer r.sink.mu.Unlock()
	fmt.Fprintf(r.streams.Err, "%s/%d: stopped at offset %d, because a transaction is open; --follow waits for it\n", p.topic, p.number, offset)
	return true
}

// span is what of some batches is wanted: records from begin on and, unless
// end is negative, before end.
type span struct {
	batches    []byte
	begin, end int64
}

// sink writes records of all partitions, whole fetches at a time.
type sink struct {
	mu       sync.Mutex
	out      *bufio.Writer
	line     []byte
	format   format
	limit    int64  // 0: none
	full     func() // called once the limit is reached
	records  int64
	bytes    int64
	progress *progress

	warnings  io.Writer
	undecoded int64 // records with a schema error
}

// done says whether the limit was reached.
func (s *sink) done() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.limit > 0 && s.records >= s.limit
}

// batches writes the wanted records and flushes them, so that a person or a
// pipe sees each fetch at once.
func (s *sink) batches(r *record.Reader, topic string, partition int32, wanted span) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	for rest := wanted.batches; len(rest) > 0; {
		var batch []byte
		var err error
		if batch, rest, err = record.Split(rest); err != nil {
			return fmt.Errorf("%s/%d: %w", topic, partition, err)
		}
		if err := s.batch(r, topic, partition, batch, wanted); err != nil {
			return fmt.Errorf("%s/%d: %w", topic, partition, err)
		}
		if s.limit > 0 && s.records >= s.limit {
			break
		}
	}
	s.progress.show(s.records, s.bytes)
	return s.out.Flush()
}

func (s *sink) batch(r *record.Reader, topic string, number int32, batch []byte, wanted span) error {
	if err := record.CheckCRC(batch); err != nil {
		return err
	}
	header, err := r.Reset(batch, maxRecordBatch)
	if err != nil {
		return err
	}
	if header.Control() {
		return nil
	}
	var rec record.Record
	for r.Next(&rec) {
		partition.HideIdempotency(&header, &rec)
		if rec.Offset < wanted.begin || (wanted.end >= 0 && rec.Offset >= wanted.end) {
			continue
		}
		if s.limit > 0 && s.records >= s.limit {
			s.full()
			return nil
		}
		s.line = s.format.append(s.line[:0], topic, number, &rec)
		if _, err := s.out.Write(s.line); err != nil {
			return err
		}
		s.records++
		s.bytes += int64(len(rec.Value))
		if s.records == s.limit {
			s.full()
		}
	}
	return r.Err()
}
