package server

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/chroniklog/chronik/server/forward"
	"github.com/chroniklog/chronik/server/internal/broker/hosted"
	"github.com/chroniklog/chronik/server/internal/broker/timeblocks"
	"github.com/chroniklog/chronik/server/internal/domain"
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
	e, part, err := b.cache.Partition(topic, p)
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
		if trimmed, ok := errors.AsType[*OffsetTrimmedError](err); ok && trimmed.LogStart > req.Offset {
			req.Offset = trimmed.LogStart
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
		req.Offset = e.Times.Of(p, isolation).Pass(res.Offsets.LeaderEpoch, block, q.Timestamp)
	}
	return 0, 0, false, nil
}

// nearestOffsetForTime is OffsetForTime, in this node's follower if q allows that and the follower
// has caught up. local is then the range that was searched, and otherwise nil.
func (b *Broker) nearestOffsetForTime(ctx context.Context, e *hosted.TopicEntry, part *hosted.PartitionEntry, q TimeQuery) (
	m plog.TimeMatch, ok bool, local *partition.Offsets, err error,
) {
	if rep, in, usable := b.timeFollower(e, part, q); usable {
		if m, ok, err = rep.FindTimeAsFollowerContext(ctx, q.Timestamp, in); err == nil {
			return m, ok, &in, nil
		}
	}
	if rep := part.Replica(); rep != nil && part.State().Leader == b.o.Node && !b.nodes.Isolated() {
		if m, ok, err = rep.FindTimeContext(ctx, q.Timestamp); err == nil { // otherwise OffsetForTime retries, or explains the error
			return m, ok, nil, nil
		}
	}
	offset, timestamp, ok, err := b.OffsetForTime(ctx, e.Topic.Name, part.Number, q.Timestamp)
	return plog.TimeMatch{Offset: offset, Timestamp: timestamp}, ok, nil, err
}

// timeFollower returns this node's follower and its offsets, if it can serve q.
func (b *Broker) timeFollower(e *hosted.TopicEntry, part *hosted.PartitionEntry, q TimeQuery) (*replica.Replica, partition.Offsets, bool) {
	rep := b.replicas.InSyncFollower(part)
	in, ok := caughtUp(rep, q.Known)
	return rep, in, ok && !e.Limits.EverCompacted()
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

// TimeLookup is a call of RecordForTime whose result ListRemoteTimes may fill in.
type TimeLookup struct {
	Topic     string
	Partition int32
	Query     TimeQuery // Before is ignored

	Known             bool // the fields below are valid
	Offset, Timestamp int64
	Found             bool
}

// ParallelTieredLookups is how many partitions of tiered topics one request should search at a time. Such
// lookups mostly wait for the object store, whereas others need the CPU.
const ParallelTieredLookups = 128

// ListRemoteTimes runs the lookups that need tiered storage or another node, with one call to each leader. The
// caller runs the others with RecordForTime. They include those that have failed, and those whose
// leader runs an older release.
func (b *Broker) ListRemoteTimes(ctx context.Context, list []TimeLookup) {
	byLeader := map[NodeID][]timeTarget{}
	var tiered []*TimeLookup
	for i := range list {
		l := &list[i]
		e, part, err := b.cache.Partition(l.Topic, l.Partition)
		if err != nil {
			continue
		}
		leader := part.State().Leader
		if _, _, local := b.timeFollower(e, part, l.Query); local || leader == 0 || leader == b.o.Node || b.nodes.Peers == nil {
			if leader != 0 && e.Values.Tiering.Enabled {
				tiered = append(tiered, l)
			}
			continue
		}
		q := forward.TimeQuery{ID: domain.LogID(e.Topic.ID, l.Partition), Timestamp: l.Query.Timestamp, From: l.Query.From, Isolation: l.Query.Isolation}
		byLeader[leader] = append(byLeader[leader], timeTarget{q, l})
	}
	var wg sync.WaitGroup
	for leader, targets := range byLeader {
		wg.Go(func() { listTimesAt(ctx, b.nodes.Peers.Leader(leader), targets) })
	}
	b.lookUpTiered(ctx, tiered)
	wg.Wait()
}

// lookUpTiered stops at the first failure, so that an outage does not cost a timeout for every round.
func (b *Broker) lookUpTiered(ctx context.Context, list []*TimeLookup) {
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(ParallelTieredLookups)
	for _, l := range list {
		g.Go(func() error {
			if ctx.Err() != nil {
				return nil
			}
			return b.lookUp(ctx, l)
		})
	}
	_ = g.Wait() // the caller repeats what is not known
}

func (b *Broker) lookUp(ctx context.Context, l *TimeLookup) (err error) {
	q := l.Query
	q.Before = 0
	l.Offset, l.Timestamp, l.Found, err = b.RecordForTime(ctx, l.Topic, l.Partition, q)
	l.Known = err == nil
	return err
}

type timeTarget struct {
	query forward.TimeQuery
	out   *TimeLookup
}

// parallelTimeCalls limits the calls that one request has in flight to a leader.
const parallelTimeCalls = 8

// listTimesAt starts no call after one has failed.
func listTimesAt(ctx context.Context, leader *forward.Client, targets []timeTarget) {
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(parallelTimeCalls)
	for chunk := range slices.Chunk(targets, forward.MaxTimeQueries) {
		if ctx.Err() != nil {
			break
		}
		g.Go(func() error {
			queries := make([]forward.TimeQuery, len(chunk))
			for i, t := range chunk {
				queries[i] = t.query
			}
			results, err := leader.ListTimes(ctx, queries)
			for i := 0; i < len(results) && err == nil; i++ {
				res, out := &results[i], chunk[i].out
				out.Known, out.Offset, out.Timestamp, out.Found = res.Known, res.Offset, res.Timestamp, res.OK
			}
			return err
		})
	}
	_ = g.Wait() // the caller repeats what is not known
}

// ListTimes implements forward.TimeLister.
func (l *Local) ListTimes(ctx context.Context, queries []forward.TimeQuery) []forward.ListedTime {
	list := make([]forward.ListedTime, len(queries))
	if l.b.nodes.Isolated() { // RecordForTime might wait for a confirmation in each partition
		return list
	}
	var tiered []*TimeLookup
	lookups := make([]TimeLookup, len(queries))
	for i, q := range queries {
		e, part, err := l.b.cache.PartitionByID(q.ID)
		if err == nil {
			_, err = l.b.offsets(e, part) // RecordForTime would wait for a leader
		}
		if err != nil {
			continue
		}
		lookups[i] = TimeLookup{Topic: e.Topic.Name, Partition: part.Number, Query: TimeQuery{Timestamp: q.Timestamp, From: q.From, Isolation: q.Isolation}}
		if e.Values.Tiering.Enabled {
			tiered = append(tiered, &lookups[i])
		} else {
			_ = l.b.lookUp(ctx, &lookups[i]) // the caller repeats it
		}
	}
	l.b.lookUpTiered(ctx, tiered)
	for i, found := range lookups {
		at := &list[i]
		at.Known, at.Offset, at.Timestamp, at.OK = found.Known, found.Offset, found.Timestamp, found.Found
	}
	return list
}
