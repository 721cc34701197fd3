package queue

import (
	"errors"
	"fmt"
	"slices"
	"sort"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/storage/plog"
)

const (
	// A record that is due after its deletion is handled a tenth of the retention earlier, within these
	// limits. That leaves time for a failover, and until then an operator can still raise the retention.
	minExpiryMargin = 3 * sweepInterval
	maxExpiryMargin = 10 * time.Minute
	// removalBudget limits the bytes that a sweep reads to find what compaction has removed.
	removalBudget = 4 << 20
)

// removalScan is the progress of a search for unfinished records that are no longer in the log.
type removalScan struct {
	started  bool   // once in this leadership: compaction may have run before it
	rewrites uint64 // of the log, when the latest scan started
	running  bool
	next     int64   // the offset at which it continues
	inUse    []int64 // removed records that could not be ended yet
}

// followRemovals handles what retention and compaction have done to the log, or are about to.
func (p *ledPartition) followRemovals() {
	p.keepOutcomes()
	topic, err := p.l.o.Cluster.TopicByID(p.id.TopicID)
	if err != nil {
		return
	}
	limits := p.l.o.Cluster.TopicLimits(topic)
	p.retention = limits.Retention
	if limits.Compacted || limits.WasCompacted {
		p.dropCompacted()
	}
	if p.state.Waits() {
		p.preemptRetention(limits)
	}
}

// dropCompacted ends the records that compaction has removed. Until they are due, nothing else reads
// them, so they would block their keys and count toward MaxDelayed.
func (p *ledPartition) dropCompacted() {
	scan := &p.removals
	scan.inUse = slices.DeleteFunc(scan.inUse, p.state.Removed)
	rewrites, err := p.l.logs.Rewrites(p.topic, p.id.Index)
	if err != nil {
		return
	}
	if !scan.running && (!scan.started || rewrites != scan.rewrites) {
		*scan = removalScan{started: true, rewrites: rewrites, running: true}
		p.cache.clear()
	}
	var last *chunk
	for budget := int64(removalBudget); scan.running && budget > 0; {
		offset, ok := p.state.NextUnfinished(scan.next)
		if scan.running = ok; !ok {
			return
		}
		// A record that cannot be read stays. Its delivery reports the error.
		_, found, err := p.locateIn(p.source(), offset)
		if err == nil && !found && !p.state.Removed(offset) {
			scan.inUse = append(scan.inUse, offset)
		}
		if err != nil && !errors.Is(err, plog.ErrCorrupt) {
			return
		}
		if c := p.cache.find(p.source(), offset); c == nil {
			budget -= lookupReadBytes
		} else if c != last {
			budget, last = budget-c.size, c
		}
		scan.next = offset + 1
	}
}

// preemptRetention keeps records from expiring because of a delay, whatever has caused it.
func (p *ledPartition) preemptRetention(limits server.TopicLimits) {
	margin := min(max(limits.Retention/10, minExpiryMargin), maxExpiryMargin)
	expiries, _ := p.l.logs.Expiries(p.topic, p.id.Index, millis(p.now)+margin.Milliseconds()) // the next sweep retries
	first, log := int64(0), p.newRereader(true)
	for _, e := range expiries {
		p.state.RecallExpiring(log, first, e.End, nanos(e.At))
		p.state.Expiring(first, e.End, nanos(e.At))
		first = e.End
	}
}

// rejectBeyondRetention fails the acknowledgements whose delay would outlast their record. Renewals are exempt:
// the worker already has the record, and usually finishes before the lock ends.
func (p *ledPartition) rejectBeyondRetention(acks []Ack, results []error) error {
	latest := int64(0)
	for i := range acks {
		if acks[i].Delay <= 0 {
			continue
		}
		if until, ok := p.state.Defers(acks[i].event()); ok {
			latest = max(latest, until)
		}
	}
	if latest == 0 {
		return nil
	}
	expiries, err := p.l.logs.Expiries(p.topic, p.id.Index, millis(latest))
	if err != nil {
		return p.unavailable("read", err)
	}
	for i, a := range acks {
		n := sort.Search(len(expiries), func(n int) bool { return expiries[n].End > a.First })
		if n == len(expiries) || results[i] != nil {
			continue
		}
		if until, ok := p.state.Defers(a.event()); ok && millis(until) > expiries[n].At {
			results[i] = fmt.Errorf("%w: delay_ms would end at %s, but topic %s may delete the record at %s; use a lower value, or raise retention.ms",
				ErrBeyondRetention, timeText(millis(until)), p.topic, timeText(expiries[n].At))
		}
	}
	return nil
}

func millis(nanos int64) int64 { return nanos / int64(time.Millisecond) }

func timeText(ms int64) string { return time.UnixMilli(ms).UTC().Format(time.RFC3339Nano) }
