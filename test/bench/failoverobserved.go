package main

import (
	"slices"
	"sync"
	"time"
)

// clientClass selects the targets of a row.
type clientClass int

const (
	classProbe clientClass = iota
	classKafka
	classTunedProducer
	classTunedGroup
	classAcksOne
	classOwn
	classWorker
	classProxyWrite
	classNginxStream
	classHAProxyStream
)

// stallTime without progress on a partition means that a client is stalled. A record is due every 0.3 s.
const stallTime = 2 * time.Second

// success is a write that was acknowledged, or a record that a reader got. Record n is in partition n % trialPartitions.
type success struct {
	n  int
	at time.Time
}

// observed is what one client has reported.
type observed struct {
	row, id string
	class   clientClass
	reads   bool // It reads the probe's records.

	mu           sync.Mutex
	successes    []success
	errors, slow []time.Time
}

func (c *observed) succeed(n int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.successes = append(c.successes, success{n, time.Now()})
}

// note adds the present time to c.errors or c.slow.
func (c *observed) note(times *[]time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	*times = append(*times, time.Now())
}

// until returns the successes up to a time.
func (c *observed) until(end time.Time) []success {
	c.mu.Lock()
	defer c.mu.Unlock()
	count, _ := slices.BinarySearchFunc(c.successes, end, func(s success, end time.Time) int { return s.at.Compare(end) })
	return c.successes[:count]
}

func (c *observed) stalled(now time.Time) bool {
	var recent [trialPartitions]bool
	for _, s := range c.until(now) {
		recent[s.n%trialPartitions] = now.Sub(s.at) < stallTime
	}
	return slices.Contains(recent[:], false)
}

// skipped returns the probe's writes after since that a reader lacks, although it got a later record of their partition.
func (c *observed) skipped(probe *observed, since time.Time) (missing []success) {
	got := map[int]bool{}
	var newest [trialPartitions]int
	for _, s := range c.until(time.Now()) {
		got[s.n], newest[s.n%trialPartitions] = true, max(newest[s.n%trialPartitions], s.n)
	}
	// The jobs of one response start in any order, so the newest records do not count.
	for _, s := range probe.until(time.Now().Add(-stallTime)) {
		if s.at.After(since) && !got[s.n] && s.n < newest[s.n%trialPartitions] {
			missing = append(missing, s)
		}
	}
	return missing
}

// outcome sums up a client that has ended. For a writer, stored has its records in the order of each partition.
func (c *observed) outcome(probe *observed, stored []int, began, ended time.Time) outcome {
	during := func(times []time.Time) int {
		return len(slices.DeleteFunc(slices.Clone(times), func(at time.Time) bool { return at.Before(began) || at.After(ended) }))
	}
	o := outcome{Row: c.row, Class: c.class, Stalled: c.stalled(ended), Errors: during(c.errors), Slow: during(c.slow)}
	successes := c.until(ended)
	last := slices.Repeat([]time.Time{began}, trialPartitions)
	for _, s := range successes {
		if s.at.After(began) {
			o.Gap = max(o.Gap, s.at.Sub(last[s.n%trialPartitions]))
		}
		last[s.n%trialPartitions] = s.at
		if c.reads {
			stored = append(stored, s.n)
		}
	}
	o.Gap = max(o.Gap, ended.Sub(slices.MinFunc(last, time.Time.Compare)))

	present := map[int]bool{}
	var newest [trialPartitions]int
	// The attempts of the probe and the writes through a proxy overlap, so they have no order.
	ordered := !c.reads && c.class != classProbe && c.class != classProxyWrite
	for _, n := range stored {
		if present[n] {
			o.Repeated++
		} else if ordered && n < newest[n%trialPartitions] {
			o.Reordered++
		}
		present[n], newest[n%trialPartitions] = true, max(newest[n%trialPartitions], n)
	}
	lost := slices.DeleteFunc(slices.Clone(successes), func(s success) bool { return present[s.n] })
	if c.reads {
		lost = c.skipped(probe, began)
	}
	o.Lost = len(lost)
	if o.Lost > 0 {
		o.LastLost = lost[o.Lost-1].at.Sub(began)
	}
	return o
}
