package server

import (
	"context"
	"errors"
	"fmt"
	"math"
	"sync"

	"github.com/chroniklog/chronik/server/internal/timeblocks"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/replica"
	"github.com/chroniklog/chronik/storage/plog"
	"github.com/chroniklog/chronik/storage/record"
)

// firstTimeRead is the size of a lookup's first read, which usually holds the result.
const firstTimeRead = 1 << 10

// TimeQuery selects the first data record at or after both a time and an offset.
type TimeQuery struct {
	Timestamp int64 // Unix milliseconds
	From      int64
	// Before, unless 0, says that a record at or after this offset is of no interest:
	// the lookup may report none instead.
	Before int64
	// Isolation ReadCommitted skips aborted records. Records at or after the last
	// stable offset count, because they may still become visible.
	Isolation partition.Isolation
	// Known, unless nil, allows a lookup in this node's follower; see ReadRequest.Known.
	Known *partition.Offsets
}

// RecordForTime finds the record that q selects; ok is false if there is none.
//
// OffsetForTime follows Kafka's ListOffsets, where transaction markers, fence
// records and aborted records match like data. Its result is therefore only a lower
// bound, from which this reads the log. That needs neither another stored index nor
// support from the leader. A replica on this node can tell that its result is a plain
// record, which saves reading the batch a second time.
func (b *Broker) RecordForTime(ctx context.Context, topic string, p int32, q TimeQuery) (offset, timestamp int64, ok bool, err error) {
	e, part, err := b.cache.partition(topic, p)
	if err != nil {
		return 0, 0, false, err
	}
	first, ok, local, err := b.nearestOffsetForTime(ctx, e, part, q)
	if err != nil || !ok || q.Before > 0 && first.Offset >= q.Before {
		return 0, 0, false, err
	}
	if first.Plain && first.Offset >= q.From {
		return first.Offset, first.Timestamp, true, nil
	}
	req := ReadRequest{Topic: topic, Partition: p, Offset: max(first.Offset, q.From), MaxBytes: firstTimeRead, Isolation: q.Isolation}
	req.Nearest, req.Known = local != nil, local
	for end := int64(math.MaxInt64); req.Offset < end; req.MaxBytes = timeblocks.MinBytes {
		if err := context.Cause(ctx); err != nil {
			return 0, 0, false, fmt.Errorf("record for time in %s/%d: %w", topic, p, err)
		}
		res, err := b.Read(ctx, req)
		if start, trimmed := logStartOf(err); trimmed && start > req.Offset {
			req.Offset = start
			continue
		}
		if errors.Is(err, partition.ErrOffsetBeyondEnd) {
			break
		}
		if err != nil {
			return 0, 0, false, err
		}
		block, rec, err := scanTimes(res.Batches, req.Offset, q.Timestamp)
		if err != nil {
			return 0, 0, false, fmt.Errorf("record for time in %s/%d: %w: %v", topic, p, plog.ErrCorrupt, err)
		}
		if rec != nil {
			return rec.Offset, rec.Timestamp, true, nil
		}
		isolation := req.Isolation
		switch {
		case end == math.MaxInt64 && local != nil:
			end, req.AtLeast = local.HighWatermark, local.HighWatermark
		case end == math.MaxInt64: // unlike Read, Offsets waits until a new leader knows its high watermark
			o, err := b.Offsets(ctx, topic, p)
			if err != nil {
				return 0, 0, false, err
			}
			end, req.AtLeast = o.HighWatermark, o.HighWatermark
		case len(res.Batches) == 0 && isolation == partition.ReadCommitted:
			req.Isolation = partition.ReadUncommitted
		case len(res.Batches) == 0:
			return 0, 0, false, nil
		}
		if req.MaxBytes == timeblocks.MinBytes && block.To < end {
			block.Bytes = max(block.Bytes, req.MaxBytes) // the cost of the read: aborted batches are read, but not returned
		}
		req.Offset = e.times.of(p, isolation).Pass(res.Offsets.LeaderEpoch, block, q.Timestamp)
	}
	return 0, 0, false, nil
}

// nearestOffsetForTime is OffsetForTime, in this node's follower if q allows that and the follower
// has caught up. local is then the range that was searched, and otherwise nil.
func (b *Broker) nearestOffsetForTime(ctx context.Context, e *topicEntry, part *partitionEntry, q TimeQuery) (
	m plog.TimeMatch, ok bool, local *partition.Offsets, err error,
) {
	if rep, in, usable := b.timeFollower(e, part, q); usable {
		if m, ok, err = rep.FindTimeAsFollower(q.Timestamp, in); err == nil {
			return m, ok, &in, nil
		}
	}
	if rep := part.replica.Load(); rep != nil && part.state.Load().Leader == b.o.Node && !b.isolated() {
		if m, ok, err = rep.FindTime(q.Timestamp); err == nil { // otherwise OffsetForTime retries, or explains the error
			return m, ok, nil, nil
		}
	}
	offset, timestamp, ok, err := b.OffsetForTime(ctx, e.topic.Name, part.number, q.Timestamp)
	return plog.TimeMatch{Offset: offset, Timestamp: timestamp}, ok, nil, err
}

// timeFollower returns this node's follower and its offsets, if it can serve q.
func (b *Broker) timeFollower(e *topicEntry, part *partitionEntry, q TimeQuery) (*replica.Replica, partition.Offsets, bool) {
	rep := b.inSyncFollower(part)
	in, ok := caughtUp(rep, q.Known)
	return rep, in, ok && !e.limits.EverCompacted()
}

// timeCaches holds what RecordForTime has learned about a topic's partitions.
type timeCaches struct{ caches sync.Map }

func (t *timeCaches) of(p int32, isolation partition.Isolation) *timeblocks.Cache {
	cache, _ := t.caches.LoadOrStore([2]int32{p, int32(isolation)}, new(timeblocks.Cache))
	return cache.(*timeblocks.Cache)
}

// logStartOf returns the log start offset that a trimmed-offset error carries.
func logStartOf(err error) (int64, bool) {
	var explained *OffsetTrimmedError
	var plain *partition.OffsetTrimmedError
	switch {
	case errors.As(err, &explained):
		return explained.LogStart, true
	case errors.As(err, &plain):
		return plain.LogStart, true
	}
	return 0, false
}

// scanTimes returns the first data record of batches at or after the offset from
// and the time ts. If there is none, block describes the batches.
func scanTimes(batches []byte, from, ts int64) (block timeblocks.Block, found *record.Record, err error) {
	block = timeblocks.Block{From: from, To: from, Highest: math.MinInt64, Bytes: len(batches)}
	var reader record.Reader
	for len(batches) > 0 {
		var batch []byte
		if batch, batches, err = record.Split(batches); err != nil {
			return block, nil, err
		}
		h, err := record.ParseHeader(batch)
		if err != nil {
			return block, nil, err
		}
		block.To = max(block.To, h.NextOffset())
		if h.Control() || h.Count == 0 {
			continue
		}
		if block.Highest = max(block.Highest, h.MaxTimestamp); h.MaxTimestamp < ts {
			continue
		}
		if _, err := reader.Reset(batch, record.HardMaxDecompressed); err != nil {
			return block, nil, err
		}
		var rec record.Record
		for reader.Next(&rec) {
			if rec.Offset >= from && rec.Timestamp >= ts {
				return block, &rec, nil
			}
		}
		if err := reader.Err(); err != nil {
			return block, nil, err
		}
	}
	return block, nil, nil
}
