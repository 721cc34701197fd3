package api

// This file measures the records and jobs that a change affects. The warnings of topics and queues are computed
// before the change is made, by the same code with and without validate_only.

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/queue"
)

const (
	// measureTimeout limits how long an unreachable leader delays a change.
	measureTimeout = 2 * time.Second
	// measureParallel limits the lookups by time that are in flight for one topic.
	measureParallel = 32
	// maxMeasuredQueues limits the queues of a topic that are measured, and maxNamedQueues those that a warning names.
	maxMeasuredQueues, maxNamedQueues = 100, 5
)

// amount is a number of records or jobs.
type amount struct {
	n       int64
	partial bool // some partitions are unavailable, or hidden from the caller
}

// possible is false only if the amount is known to be zero.
func (a amount) possible() bool { return a.n > 0 || a.partial }

// of returns the amount with a noun, such as "at least 3 records".
func (a amount) of(noun string) string {
	if a.n != 1 {
		noun += "s"
	}
	switch {
	case a.partial && a.n == 0:
		return "an unknown number of " + noun
	case a.partial:
		return fmt.Sprintf("at least %d %s", a.n, noun)
	}
	return fmt.Sprintf("%d %s", a.n, noun)
}

// recordAges divides the records of a topic at a time. It counts offsets, which include compacted records.
type recordAges struct {
	all, older, newer amount
	firstNewer        []int64 // the offset in each partition
	oldestNewer       int64   // a timestamp, or 0 if no record is newer
}

// measureRecords divides a topic's records at a time in Unix milliseconds. With 0, all of them count as newer.
func (s *Server) measureRecords(ctx context.Context, who *auth.Identity, topic string, at int64) recordAges {
	var partitions []server.PartitionInfo
	partial := !s.authz.MayDescribe(who, auth.Topic, topic)
	if !partial {
		var err error
		partitions, err = s.broker.Partitions(ctx, topic)
		partial = err != nil
	}
	ages, times := recordAges{firstNewer: make([]int64, len(partitions))}, make([]int64, len(partitions))
	var lookups errgroup.Group
	lookups.SetLimit(measureParallel)
	for i := range partitions {
		p := &partitions[i]
		ages.firstNewer[i] = p.Offsets.LogStart
		if at <= 0 || p.Offsets.LogStart >= p.Offsets.HighWatermark {
			continue
		}
		lookups.Go(func() error {
			offset, timestamp, found, err := s.broker.OffsetForTime(ctx, topic, p.Partition, at)
			switch {
			case err != nil:
				p.OffsetsKnown = false
			case found:
				ages.firstNewer[i], times[i] = min(max(offset, p.Offsets.LogStart), p.Offsets.HighWatermark), timestamp
			default:
				ages.firstNewer[i] = p.Offsets.HighWatermark
			}
			return nil
		})
	}
	_ = lookups.Wait() // a failed lookup makes the amounts partial
	for i, p := range partitions {
		if !p.OffsetsKnown {
			partial = true
			continue
		}
		ages.older.n += ages.firstNewer[i] - p.Offsets.LogStart
		ages.newer.n += p.Offsets.HighWatermark - ages.firstNewer[i]
		if times[i] > 0 && (ages.oldestNewer == 0 || times[i] < ages.oldestNewer) {
			ages.oldestNewer = times[i]
		}
	}
	ages.all, ages.older.partial, ages.newer.partial = amount{ages.older.n + ages.newer.n, partial}, partial, partial
	return ages
}

// backlog is what one queue has left to do in one topic.
type backlog struct {
	queue      *queue.Queue
	jobs       amount // waiting, delayed or running
	partitions []queue.PartitionStatus
}

// backlogOf selects a topic from a queue's status. An empty topic selects all.
func backlogOf(q *queue.Queue, status *queue.Status, topic string) backlog {
	b := backlog{queue: q}
	for _, p := range status.Partitions {
		if topic == "" || p.Topic == topic {
			b.jobs.n += p.Waiting + p.Delayed + p.Locked
			b.jobs.partial = b.jobs.partial || p.Unavailable
			b.partitions = append(b.partitions, p)
		}
	}
	return b
}

// measureQueues returns the backlogs of the queues that read a topic and match, if the caller may describe them.
func (s *Server) measureQueues(ctx context.Context, who *auth.Identity, topic string, match func(*queue.Queue) bool) []backlog {
	if s.queues == nil || !s.authz.MayDescribe(who, auth.Topic, topic) {
		return nil
	}
	var queues []*queue.Queue
	for _, q := range s.queues.List() {
		if len(queues) < maxMeasuredQueues && slices.Contains(q.Settings.Topics, topic) && match(q) && s.authz.MayDescribe(who, auth.Group, q.Name) {
			only := *q // the other topics need not be measured, and may be hidden
			only.Settings.Topics = []string{topic}
			queues = append(queues, &only)
		}
	}
	list := make([]backlog, len(queues))
	for i, status := range s.queues.Status(ctx, queues...) {
		list[i] = backlogOf(queues[i], &status, topic)
	}
	return list
}

// backlogWarning puts the queues that have jobs into a format, or returns nil if no queue has jobs.
func backlogWarning(format string, list []backlog) []string {
	var names []string
	for _, b := range list {
		if b.jobs.possible() {
			names = append(names, fmt.Sprintf("queue %s has %s", problem.Quote(b.queue.Name), b.jobs.of("unfinished job")))
		}
	}
	if len(names) == 0 {
		return nil
	}
	if len(names) > maxNamedQueues {
		names = append(names[:maxNamedQueues], "and other queues have some too")
	}
	return []string{fmt.Sprintf(format, strings.Join(names, ", "))}
}

// spanText writes a duration with its unit in full, because a wrong unit is the usual mistake.
func spanText(d time.Duration) string {
	name, size := "millisecond", time.Millisecond
	for _, unit := range []struct {
		name string
		size time.Duration
	}{{"second", time.Second}, {"minute", time.Minute}, {"hour", time.Hour}, {"day", 24 * time.Hour}} {
		if d >= unit.size {
			name, size = unit.name, unit.size
		}
	}
	if d%size == 0 {
		return amount{n: int64(d / size)}.of(name)
	}
	return fmt.Sprintf("%.1f %ss", float64(d)/float64(size), name)
}

// optionalWarnings returns the field "warnings" of a generated type.
func optionalWarnings(warnings []string) *[]string {
	if len(warnings) == 0 {
		return nil
	}
	return &warnings
}
