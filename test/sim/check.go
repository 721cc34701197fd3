package sim

import (
	"bytes"
	"fmt"
	"slices"
	"time"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/storage/plog"
	"github.com/chroniklog/chronik/storage/record"
)

// settle lets time pass until the healed cluster works: liveness. Nobody helps.
func (w *world) settle() { w.await(w.unsettled) }

// await lets time pass until obstacle returns nil, for at most Options.Heal.
func (w *world) await(obstacle func() error) {
	end := w.now + w.o.Heal
	for w.failed == nil {
		w.runUntil(w.now + 100*time.Millisecond)
		why := obstacle()
		if why == nil {
			return
		}
		if w.now >= end {
			w.fail("not healed after %v: %w", w.o.Heal, why)
		}
	}
}

// unsettled is why the live nodes are not healthy and at rest, nil if they are.
func (w *world) unsettled() error {
	controllers := 0
	for _, n := range w.nodes {
		switch {
		case n.gone:
		case !n.up || !n.started:
			return fmt.Errorf("%v has not registered", n)
		case n.controller.Leading():
			controllers++
		}
	}
	if controllers != 1 {
		return fmt.Errorf("%d controllers", controllers)
	}
	for _, c := range w.clients {
		switch {
		case c.op == nil:
		case c.op.over:
			return fmt.Errorf("client %d goes on", c.id)
		case w.takesRecords(c.op.partition):
			return fmt.Errorf("client %d waits for the answer to %+v", c.id, *c.op)
		}
	}
	for p := range w.o.Partitions {
		if err := w.unsettledPart(int32(p)); err != nil {
			return fmt.Errorf("partition %d: %w", p, err)
		}
	}
	return w.unsettledTransactions()
}

// state is what the live nodes know of a partition, or why they don't agree.
func (w *world) state(p int32) (s *meta.Partition, err error) {
	for _, n := range w.nodes {
		switch {
		case n.gone:
		case !n.started || int(p) >= len(n.parts):
			return nil, fmt.Errorf("%v has not heard of it", n)
		case s == nil:
			s = &n.parts[p].state
		case s.PartitionEpoch != n.parts[p].state.PartitionEpoch:
			return nil, fmt.Errorf("%v has not heard of %+v", n, *s)
		}
	}
	return s, nil
}

// takesRecords tells whether the live nodes are enough for a partition to
// acknowledge.
func (w *world) takesRecords(p int32) bool {
	s, err := w.state(p)
	return err != nil || !w.orphaned(s) && w.alive(s.Replicas) >= w.profile.minISR
}

// orphaned tells whether only a dead node has all records of a partition: it
// waits for that.
func (w *world) orphaned(s *meta.Partition) bool { return w.alive(s.ISR) == 0 }

// alive counts the nodes that don't stay dead.
func (w *world) alive(ids []int32) (n int) {
	for _, id := range ids {
		if !w.node(id).gone {
			n++
		}
	}
	return n
}

// unsettledPart wants every live replica in sync, the preferred one of them in
// the lead, and all with the same log and watermark.
func (w *world) unsettledPart(p int32) error {
	s, err := w.state(p)
	if err != nil || w.orphaned(s) {
		return err
	}
	preferred := s.Replicas[slices.IndexFunc(s.Replicas, func(id int32) bool { return !w.node(id).gone })]
	if w.node(s.Replicas[0]).gone {
		preferred = s.Leader // whoever it is
	}
	leader := w.node(s.Leader)
	switch {
	case leader == nil || leader.gone:
		return fmt.Errorf("no live leader: %+v", *s)
	case leader.part(p) == nil:
		return fmt.Errorf("not open on %v", leader)
	case w.alive(s.Replicas) != len(s.ISR) || w.alive(s.ISR) != len(s.ISR):
		return fmt.Errorf("not all live replicas, and only they, are in sync: %+v", *s)
	case len(s.Target) > 0 && w.alive(s.Target) == len(s.Target):
		return fmt.Errorf("a reassignment does not end: %+v", *s)
	case s.Leader != preferred:
		return fmt.Errorf("node %d should lead: %+v", preferred, *s)
	}
	for _, n := range w.nodes {
		if n.gone || slices.Contains(s.Replicas, n.id) {
			continue
		}
		if _, ok := n.store.Log(w.logID(p)); ok {
			return fmt.Errorf("%v keeps its log: %+v", n, *s)
		}
	}
	end := leader.part(p).log.EndOffset()
	for _, id := range s.ISR {
		x := w.node(id).part(p)
		if x == nil {
			return fmt.Errorf("not open on node %d", id)
		}
		o, flushed := x.replica.Offsets(), x.log.FlushedOffset()
		atRest := o.LogEnd == end && o.HighWatermark == end || len(s.ISR) < w.profile.minISR
		if x.log.EndOffset() != end || flushed != end || !atRest {
			return fmt.Errorf("node %d is at %+v, synced up to %d, the leader ends at %d", id, o, flushed, end)
		}
	}
	return nil
}

// check compares the logs of the live nodes with each other and with history.
func (w *world) check() {
	for p := range w.o.Partitions {
		if w.failed != nil {
			return
		}
		if s, err := w.state(int32(p)); err == nil && !w.orphaned(s) {
			w.checkPart(int32(p), s.ISR)
			w.checkCommitted(int32(p), s.Leader)
		}
	}
}

func (w *world) checkPart(p int32, ids []int32) {
	h, start := &w.hist.parts[p], int64(0)
	for _, id := range ids {
		start = max(start, w.node(id).part(p).log.StartOffset())
	}
	if start > h.trimmed && w.policies[p] != bounded {
		w.fail("partition %d starts at %d, it was trimmed to %d", p, start, h.trimmed)
	}
	var first content
	for i, id := range ids {
		c, err := w.read(p, w.node(id).part(p).log, start)
		switch {
		case err != nil:
			w.fail("partition %d of node %d: %w", p, id, err)
			return
		case i == 0 || w.policies[p] == compacts: // each compacts for itself
			w.checkDeletions(p, id, &c)
			w.checkHistory(p, &c)
		}
		switch {
		case i == 0:
			first = c
		case w.policies[p] == compacts:
			if c.end != first.end {
				w.fail("partition %d ends at %d on node %d, and at %d on node %d", p, c.end, id, first.end, ids[0])
			}
			w.compareKeys(p, id, &c, ids[0], &first)
		case !bytes.Equal(first.batches, c.batches):
			w.fail("partition %d has %d other bytes on node %d: %d", p, len(first.batches), id, len(c.batches))
		}
	}
}

// content is what a log holds.
type content struct {
	batches    []byte
	start, end int64
	stored     map[int64]string // digests
	times      map[string]int   // how often each is there
	last       map[string]int64 // offset of each key's last record
}

func (w *world) read(p int32, log *plog.Log, start int64) (content, error) {
	batches, err := readAll(log, start)
	if err != nil {
		return content{}, err
	}
	return w.decode(p, batches, start, log.EndOffset())
}

func (w *world) decode(p int32, batches []byte, start, end int64) (c content, err error) {
	c = content{batches: batches, start: start, end: end, stored: map[int64]string{}, times: map[string]int{}, last: map[string]int64{}}
	next := start
	err = eachRecord(c.batches, func(rec *record.Record, control bool) {
		if rec.Offset < start {
			return
		}
		if rec.Offset != next && w.policies[p] != compacts {
			w.fail("partition %d: offset %d follows %d", p, rec.Offset, next-1)
		}
		next = rec.Offset + 1
		v := digest(rec, control)
		c.stored[rec.Offset] = v
		if control {
			return
		}
		c.times[v]++
		if !w.undone(v) { // it is not there for compaction
			c.last[keyOf(v)] = rec.Offset
		}
	})
	return c, err
}

// readAll is the batches of a log from an offset on.
func readAll(log *plog.Log, from int64) (all []byte, err error) {
	for end := log.EndOffset(); from < end; {
		b, err := log.Read(from, end, 1<<20)
		if err != nil {
			return nil, err
		}
		if len(b) == 0 {
			return nil, fmt.Errorf("nothing at offset %d, the end is %d", from, end)
		}
		all = append(all, b...)
		for rest := b; len(rest) > 0; {
			h, err := record.ParseHeader(rest)
			if err != nil {
				return nil, err
			}
			from, rest = h.NextOffset(), rest[h.Size():]
		}
	}
	return all, nil
}

func (w *world) checkHistory(p int32, c *content) {
	h := &w.hist.parts[p]
	compacted := func(o int64, v string) bool { // for good reason
		key := keyOf(v)
		_, present := c.last[key]
		tombstone, deleted := h.deleted[key]
		superseded := c.last[key] > o || !present && deleted && tombstone >= o
		return w.policies[p] == compacts && c.stored[o] == "" && (superseded || o < h.doubtful || w.undone(v) || isControl(v))
	}
	is := func(o int64, v string) bool { return o < c.start || c.stored[o] == v || compacted(o, v) }
	for _, o := range sortedOffsets(h.acked) {
		if !is(o, h.acked[o]) {
			w.fail("partition %d: %q was acknowledged at %d, there is %q", p, h.acked[o], o, c.stored[o])
		}
	}
	for _, o := range sortedOffsets(h.seen) {
		if !is(o, h.seen[o]) {
			w.fail("partition %d: a reader saw %q at %d, there is %q", p, h.seen[o], o, c.stored[o])
		}
	}
	for o := c.start; o < c.end; o++ {
		if v := c.stored[o]; c.times[v] > 1 {
			w.fail("partition %d: %q is there %d times, at %d too", p, v, c.times[v], o)
		}
	}
	if h.cited > c.end {
		w.fail("partition %d: an answer told of an end at %d, the log ends at %d", p, h.cited, c.end)
	}
}

// close ends what is left of the nodes.
func (w *world) close() {
	for _, n := range w.nodes {
		if n.up {
			n.disk.dead = true
			n.store.Abort()
		}
	}
}
