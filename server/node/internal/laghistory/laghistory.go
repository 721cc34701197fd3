// Package laghistory remembers the lag of consumer groups during the last hour.
//
// Each node samples the whole cluster with the requests that list groups, so the history survives the loss of a
// coordinator and needs nothing new from other nodes. A sample keeps the lag of each group in each topic, because
// users may describe different groups and topics.
//
// The pause after a sample grows with its size. That limits both the share of time spent on sampling and the
// memory, which holds at most window/pausePerPart parts besides the newest sample.
package laghistory

import (
	"context"
	"slices"
	"sync"
	"time"
	"unique"

	"golang.org/x/sync/errgroup"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/coordinator"
	"github.com/chroniklog/chronik/server/group"
	"github.com/chroniklog/chronik/server/partition"
)

const (
	window        = time.Hour
	shortestPause = 10 * time.Second
	// A sample's pause is the sum of these for its parts, its committed offsets and the partitions that it looked up.
	pausePerPart   = 10 * time.Millisecond
	pausePerOffset = time.Millisecond
	pausePerLookup = 10 * time.Millisecond

	// maxGroups is the number of groups that the console lists.
	maxGroups     = 10_000
	pageLength    = 1000
	maxLookups    = 16 // at once
	sampleTimeout = 30 * time.Second
)

// Groups lists the cluster's groups; *coordinator.Front implements it.
type Groups interface {
	Page(ctx context.Context, l coordinator.Listing) ([]*group.Metadata, error)
	Overviews(ctx context.Context, ids []string) []coordinator.Overview
}

// Partitions looks up where partitions end; *server.Broker implements it.
type Partitions interface {
	PartitionState(topic string, p int32) (server.PartitionInfo, error)
	Offsets(ctx context.Context, topic string, p int32) (partition.Offsets, error)
}

// reader is a group in one topic. The topic is empty if the group's coordinator has not responded.
type reader struct{ group, topic string }

type part struct {
	of         unique.Handle[reader]
	lag        int64
	incomplete bool
}

// sample omits the readers that are known to have no lag. It does not change once it is in the history.
type sample struct {
	at        time.Time
	parts     []part
	truncated bool
}

// History samples in the background until Close.
type History struct {
	groups     Groups
	partitions Partitions
	stop       context.CancelFunc
	wg         sync.WaitGroup

	mu      sync.Mutex
	samples []sample // oldest first
}

// Start takes the first sample after shortestPause, so that it does not compete with the node's start.
func Start(groups Groups, partitions Partitions) *History {
	ctx, stop := context.WithCancel(context.Background())
	h := &History{groups: groups, partitions: partitions, stop: stop}
	h.wg.Go(func() {
		for pause := time.Duration(0); ; {
			select {
			case <-time.After(max(pause, shortestPause)):
				pause = h.takeSample(ctx)
			case <-ctx.Done():
				return
			}
		}
	})
	return h
}

// Close stops sampling. It may be called on nil, and more than once.
func (h *History) Close() {
	if h != nil {
		h.stop()
		h.wg.Wait()
	}
}

// Totals calls add for each sample, oldest first, with the lag of the groups and topics that visible accepts. The
// topic is empty if only the group matters.
func (h *History) Totals(visible func(group, topic string) bool, add func(at time.Time, lag int64, incomplete bool)) {
	h.mu.Lock()
	samples := slices.Clone(h.samples)
	h.mu.Unlock()
	decided := map[unique.Handle[reader]]bool{}
	for _, s := range samples {
		if time.Since(s.at) > window {
			continue
		}
		lag, incomplete := int64(0), s.truncated
		for _, p := range s.parts {
			counts, known := decided[p.of]
			if !known {
				counts = visible(p.of.Value().group, p.of.Value().topic)
				decided[p.of] = counts
			}
			if counts {
				lag, incomplete = lag+p.lag, incomplete || p.incomplete
			}
		}
		add(s.at, lag, incomplete)
	}
}

// takeSample adds no sample if the groups cannot be listed.
func (h *History) takeSample(ctx context.Context) (pause time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, sampleTimeout)
	defer cancel()
	s := sample{at: time.Now(), truncated: true}
	for after, listed := "", 0; s.truncated && listed < maxGroups; listed += pageLength {
		page, err := h.groups.Page(ctx, coordinator.Listing{After: after, Limit: pageLength + 1})
		if err != nil {
			return pause
		}
		s.truncated = len(page) > pageLength
		var ids []string
		for _, md := range page[:min(len(page), pageLength)] {
			ids, after = append(ids, md.Group), md.Group
		}
		pause += h.measure(ctx, &s, ids)
	}
	s.parts = slices.Clone(s.parts) // without spare capacity
	h.mu.Lock()
	defer h.mu.Unlock()
	h.samples = append(slices.DeleteFunc(h.samples, func(old sample) bool { return s.at.Sub(old.at) > window }), s)
	return pause
}

// measure adds the parts of some groups to a sample.
func (h *History) measure(ctx context.Context, s *sample, ids []string) (pause time.Duration) {
	overviews := h.groups.Overviews(ctx, ids)
	ends, described := h.lookUp(ctx, overviews), map[string]bool{}
	for _, o := range overviews {
		described[o.Group] = true
		pause += time.Duration(max(len(o.Topics), 1)) * pausePerPart
		for _, t := range o.Topics {
			var sum part
			for i, p := range t.Partitions {
				e := ends[group.TopicPartition{Topic: t.Topic, Partition: p}]
				if e.known {
					sum.lag += max(e.HighWatermark-max(t.Offsets[i], e.LogStart), 0)
				} else {
					sum.incomplete = true
				}
			}
			if sum.lag > 0 || sum.incomplete {
				sum.of = unique.Make(reader{o.Group, t.Topic})
				s.parts = append(s.parts, sum)
			}
			pause += time.Duration(len(t.Partitions)) * pausePerOffset
		}
	}
	for _, id := range ids {
		if !described[id] {
			s.parts = append(s.parts, part{of: unique.Make(reader{group: id}), incomplete: true})
			pause += pausePerPart
		}
	}
	return pause + time.Duration(len(ends))*pausePerLookup
}

type end struct {
	partition.Offsets
	known bool
}

// lookUp requests each partition once, however many of the groups read it.
func (h *History) lookUp(ctx context.Context, overviews []coordinator.Overview) map[group.TopicPartition]*end {
	ends := map[group.TopicPartition]*end{}
	for _, o := range overviews {
		for _, t := range o.Topics {
			for _, p := range t.Partitions {
				if tp := (group.TopicPartition{Topic: t.Topic, Partition: p}); ends[tp] == nil {
					ends[tp] = new(end)
				}
			}
		}
	}
	var lookups errgroup.Group
	lookups.SetLimit(maxLookups)
	for tp, e := range ends {
		if info, err := h.partitions.PartitionState(tp.Topic, tp.Partition); err != nil || info.Leader == 0 {
			continue // Offsets would wait for a leader.
		}
		lookups.Go(func() error {
			offsets, err := h.partitions.Offsets(ctx, tp.Topic, tp.Partition)
			*e = end{offsets, err == nil}
			return nil
		})
	}
	_ = lookups.Wait() // Each end has its own outcome.
	return ends
}
