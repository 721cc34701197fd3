package api

import (
	"context"
	"errors"
	"math"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/record"
)

// recordTimeFinder is a Broker whose lookups by time can skip control and aborted records.
type recordTimeFinder interface {
	RecordForTime(ctx context.Context, topic string, p int32, q server.TimeQuery) (offset, timestamp int64, ok bool, err error)
}

var _ recordTimeFinder = (*server.Broker)(nil)

// recordForTime finds the data record that q selects.
func (s *Server) recordForTime(ctx context.Context, topic string, p int32, q server.TimeQuery) (
	offset, timestamp int64, ok bool, err error,
) {
	if b, can := s.broker.(recordTimeFinder); can {
		if offset, timestamp, ok, err = b.RecordForTime(ctx, topic, p, q); !errors.Is(err, errors.ErrUnsupported) {
			return offset, timestamp, ok, err
		}
	}
	return s.broker.OffsetForTime(ctx, topic, p, q.Timestamp)
}

// committedSince is the query of requests that have no isolation parameter.
func committedSince(ts int64) server.TimeQuery {
	return server.TimeQuery{Timestamp: ts, Isolation: partition.ReadCommitted}
}

// firstSince finds a partition's first record at or after the offset from and the time ts.
func (f *feed) firstSince(ctx context.Context, sp *span, from, ts int64) (offset, timestamp int64, ok bool, err error) {
	return f.s.recordForTime(ctx, sp.topic.Name, sp.partition, server.TimeQuery{Timestamp: ts, From: from, Isolation: f.isolation})
}

// highestBefore is the highest timestamp of a partition's records before an offset, or
// atLeast if that is higher. A log in time order takes one lookup.
func (f *feed) highestBefore(ctx context.Context, sp *span, offset, atLeast int64) (int64, error) {
	// The result is in [low, high]. The step doubles until a lookup finds nothing; then the range is halved.
	// Timestamps are sparse, so after each such lookup the next one tests whether low is the result.
	low, high := max(atLeast, record.NoTimestamp), int64(math.MaxInt64)
	for step, test := uint64(0), true; low < high && offset > sp.offsets.LogStart; {
		probe := low + 1
		if !test {
			step = min(max(2*step, uint64(time.Second.Milliseconds())), math.MaxInt64)
			probe += int64(min(step, uint64(high-low-1)/2))
		}
		q := server.TimeQuery{Timestamp: probe, Before: offset, Isolation: f.isolation}
		first, ts, ok, err := f.s.recordForTime(ctx, sp.topic.Name, sp.partition, q)
		switch {
		case err != nil:
			return 0, err
		case ok && first < offset:
			low, test = ts, false
		default:
			high, test = probe-1, true
		}
	}
	return low, nil
}
