package mirror

import (
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/internal/metadata/mirrors"
	"github.com/chroniklog/chronik/storage/record"
)

const (
	// pauseSearchTimeout limits a promotion's search for slow producers, because clients are stopped meanwhile.
	pauseSearchTimeout = time.Second
	// pauseProbes is how often the search steps back from a topic's last record.
	pauseProbes = 3
	// longestPeriod is the longest time between two writes that counts as a producer's rhythm.
	longestPeriod = 25 * time.Hour
)

// slowProducers warns of the topics whose silence proves nothing, because their last records are further apart.
func (s *Service) slowProducers(ctx context.Context, m *mirrors.Mirror, topics []string, quietFor, timeout time.Duration) []string {
	if quietFor <= 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	warnings := make([]string, len(topics))
	var g errgroup.Group
	g.SetLimit(4 * parallelTopics)
	for i, name := range topics {
		g.Go(func() error {
			if pause, silence := s.recentPause(ctx, name, m.Topics[name].Partitions, quietFor); ctx.Err() != nil {
				warnings[i] = "there was no time to check topics for producers that write rarely: " + name
			} else if pause > 0 {
				warnings[i] = fmt.Sprintf("a producer that writes rarely may still run at the source: %s had %v between writes, and its last one was %v ago",
					name, pause.Round(time.Second), silence.Round(time.Second))
			}
			return nil
		})
	}
	_ = g.Wait()
	return slices.DeleteFunc(warnings, func(warning string) bool { return warning == "" })
}

// recentPause returns a pause between a topic's last writes that exceeds quietFor and half the silence since, or 0.
func (s *Service) recentPause(ctx context.Context, topic string, partitions int32, quietFor time.Duration) (pause, silence time.Duration) {
	logs := make([]server.PartitionOffsets, partitions)
	for number := range partitions {
		logs[number] = server.PartitionOffsets{Topic: topic, Partition: number}
	}
	s.o.Broker.ListOffsets(ctx, logs, false)
	last, _ := s.writesAround(ctx, logs, math.MaxInt64)
	silence = max(s.now().Sub(time.UnixMilli(last)), 0)
	step := max(quietFor, silence/2)
	for probe := 0; probe < pauseProbes && last > 0 && step < longestPeriod; probe++ {
		before, after := s.writesAround(ctx, logs, last-step.Milliseconds())
		if gap := after - before; before > 0 && gap > step.Milliseconds() && gap <= longestPeriod.Milliseconds() {
			return time.Duration(gap) * time.Millisecond, silence
		}
		last = before
	}
	return 0, silence
}

// writesAround returns the timestamps of the records on both sides of a time. Without one, they are 0 and math.MaxInt64.
func (s *Service) writesAround(ctx context.Context, logs []server.PartitionOffsets, at int64) (before, after int64) {
	after = math.MaxInt64
	for _, l := range logs {
		end := l.Offsets.HighWatermark
		if !l.Known || end == l.Offsets.LogStart || ctx.Err() != nil {
			continue
		}
		offset, timestamp, found, err := s.o.Broker.RecordForTime(ctx, l.Topic, l.Partition, server.TimeQuery{Timestamp: at})
		if err == nil && found {
			end, after = offset, min(after, timestamp)
		}
		for from := end - 1; from >= max(end-2, l.Offsets.LogStart); from-- { // a transaction's marker leaves a gap
			res, _ := s.o.Broker.Read(ctx, server.ReadRequest{Topic: l.Topic, Partition: l.Partition, Offset: from, MaxBytes: 1}) // it then has no batch
			if h, err := record.ParseHeader(res.Batches); err == nil && h.Count > 0 {
				before = max(before, min(h.MaxTimestamp, at))
				break
			}
		}
	}
	return before, after
}

// writtenSince reports whether a topic has a record from after a time. Timestamps in the future prove nothing.
func (s *Service) writtenSince(ctx context.Context, topic string, partitions int32, at time.Time) (bool, error) {
	for number := range partitions {
		_, timestamp, found, err := s.o.Broker.RecordForTime(ctx, topic, number, server.TimeQuery{Timestamp: at.UnixMilli() + 1})
		if err != nil {
			return false, fmt.Errorf("find the last records of %s/%d: %w", topic, number, err)
		} else if found && timestamp <= s.now().UnixMilli() {
			return true, nil
		}
	}
	return false, nil
}
