package transactions

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/replica"
	"github.com/chroniklog/chronik/server/txn"
	"github.com/chroniklog/chronik/storage/record"
)

const (
	// offsetsTopic is where groups keep their offsets; see Options.Ended.
	offsetsTopic = "__consumer_offsets"
	// A batch of markers waits at least markWait for its slowest partition. slowWait is the
	// limit, and applies to a batch for slowPartitions.
	markWait = 100 * time.Millisecond
	slowWait = time.Second
	// markFactor is how many times as long as its decision a marker may take on a healthy partition.
	markFactor = 4
	// completionDelay is how long the record of a completed request waits for another write of its shard.
	completionDelay = 5 * time.Second
	// The pause before a marker is sent again doubles from leastPause to mostPause.
	leastPause = 10 * time.Millisecond
	mostPause  = time.Second
)

// Marker is a marker on its way to the leader of its partition.
type Marker struct {
	txn.Partition
	record.Marker
}

// queuedMarker is a marker with the time that the coordinator's log took to commit its decision.
type queuedMarker struct {
	Marker
	decisionTook time.Duration
}

// markResult tells whether a marker is committed, and if it was rejected, why.
type markResult struct {
	done  bool
	fault fault
}

// markerQueue is the key by which markers are batched. Slow partitions have their own
// queue, so that they do not delay the others.
type markerQueue struct {
	node server.NodeID
	slow bool
}

// slowPartitions are those whose last attempt to write a marker failed or timed out.
type slowPartitions struct {
	mu   sync.Mutex
	list map[txn.Partition]bool
}

func (s *slowPartitions) has(p txn.Partition) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.list[p]
}

func (s *slowPartitions) set(p txn.Partition, slow bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !slow {
		delete(s.list, p)
		return
	}
	if s.list == nil {
		s.list = map[txn.Partition]bool{}
	}
	s.list[p] = true
}

// mark has the markers of a transaction written, whose decision is committed.
func (s *shard) mark(t *txn.Txn, decisionTook time.Duration) {
	began := s.c.clock.Steady()
	var left atomic.Int64
	left.Store(int64(len(t.Partitions)))
	for _, p := range t.Partitions {
		s.Go(func() {
			s.c.metrics.pending.Inc()
			defer s.c.metrics.pending.Dec()
			m := queuedMarker{Marker{p, t.Marker()}, decisionTook}
			if !s.deliver(m, own(t.ID) && !t.State.Commits()) || left.Add(-1) > 0 {
				return
			}
			s.c.metrics.ends.Observe(float64(s.c.clock.Steady()-began) / 1000)
			if own(t.ID) {
				s.complete(t)
				return
			}
			pause := leastPause
			for { // its log may be full, or lack replicas
				if _, err := s.decide(t.ID, -1, txn.Marked{Number: t.Number}); err == nil || !s.rest(&pause) {
					return
				}
			}
		})
	}
}

// complete ends the transaction of a request, whose markers are committed, and leaves its record to the
// shard's next write; see completionDelay. A write now would start a commit cycle just as the client sends its next
// request, which would then wait for two syncs. If the record is lost, the markers are sent again.
func (s *shard) complete(t *txn.Txn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	e := s.entry(t.ID)
	if o := s.c.o.Rules.Step(e.t, s.c.clock.Steady(), -1, txn.Marked{Number: t.Number}); o.Next != nil {
		e.t = o.Next
		s.moved(e, t.State)
		s.completed = append(s.completed, o.Next)
	}
}

// writeCompleted writes the records that complete has left. After a failure they stay for the next
// write. Called with mu held.
func (s *shard) writeCompleted() {
	if len(s.completed) > 0 {
		_ = (&turn{s: s}).append()
	}
}

// rest waits before something is tried again; false if the shard is gone.
func (s *shard) rest(pause *time.Duration) bool {
	over := time.After(*pause)
	*pause = min(2**pause, mostPause)
	select {
	case <-over:
		return true
	case <-s.Gone():
	case <-s.c.shards.Context().Done():
	}
	return false
}

// deliver sends a marker until its partition has it, or is absent. It is false if
// another coordinator has to go on. abortsRequest: the marker is that of a rejected request.
func (s *shard) deliver(m queuedMarker, abortsRequest bool) bool {
	c := s.c
	pause, stalled := leastPause, false
	defer func() {
		if stalled {
			c.stalls.remove(m.Partition)
		}
	}()
	for {
		info, err := c.o.Topics.PartitionState(m.Topic, m.Partition.Partition)
		led := err == nil && info.Leader != 0
		if !led && c.o.Absent(c.shards.Context(), m.Topic, m.Partition.Partition) {
			c.slow.set(m.Partition, false)
			return true
		}
		cause := server.ErrNoLeader
		if led {
			result, err := c.markers.do(c.shards.Context(), markerQueue{info.Leader, c.slow.has(m.Partition)}, m)
			c.slow.set(m.Partition, !result.done)
			if result.done {
				return true
			}
			cause = stallCause(result.fault.err())
			c.o.Logger.Debug("a marker was not written yet", "topic", m.Topic, "partition", m.Partition.Partition,
				"node", info.Leader, "error", err)
		}
		if abortsRequest {
			c.stalls.note(m.Partition, cause, !stalled)
			stalled = true
		}
		if !s.rest(&pause) {
			return false
		}
	}
}

// sendMarkers sends markers to the leader of their partitions, which reports whether each is committed.
// The wait follows the cluster's latency, or each marker of a slow cluster would have to be sent twice.
func (c *Coordinator) sendMarkers(to markerQueue, queued []queuedMarker) ([]markResult, error) {
	list, wait := make([]Marker, len(queued)), slowWait
	for i, m := range queued {
		list[i] = m.Marker
		wait = min(wait, max(markWait, markFactor*m.decisionTook))
	}
	if to.slow {
		wait = slowWait
	}
	r, err := c.router.Send(c.shards.Context(), to.node, &call{Op: opMark, Markers: list, Wait: wait}, wait+attemptTimeout)
	results := make([]markResult, len(r.Yes))
	for i, done := range r.Yes {
		results[i] = markResult{done, r.Rejected[i]}
	}
	return results, err
}

// write has markers written to partitions that this node leads. rejected has the
// reasons by index.
func (c *Coordinator) write(ctx context.Context, list []Marker, wait time.Duration) (done []bool, rejected map[int]fault) {
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	pending := make([]*replica.Pending, len(list))
	done, rejected = make([]bool, len(list)), map[int]fault{}
	for i := range list {
		p, err := c.o.Marks.Mark(ctx, list[i].Topic, list[i].Partition.Partition, list[i].Marker)
		if err != nil {
			c.o.Logger.Debug("a marker was refused", "topic", list[i].Topic, "partition", list[i].Partition.Partition, "error", err)
			rejected[i] = faultOf(err)
			continue
		}
		pending[i] = p
	}
	for i, p := range pending {
		if p == nil {
			continue
		}
		at, err := p.Wait(ctx)
		if done[i] = err == nil; done[i] && list[i].Topic == offsetsTopic {
			c.o.Ended(list[i].Partition.Partition, list[i].ProducerID, list[i].Commit, at.Offset)
		}
	}
	return done, rejected
}

// marked waits until the markers of a transaction that is decided are written
// everywhere; false if that can't be told in time. Of nil they are.
func (s *shard) marked(ctx context.Context, t *txn.Txn) bool {
	if t == nil {
		return true
	}
	for {
		s.mu.Lock()
		e := s.ids[t.ID]
		if e == nil || !e.t.State.Preparing() || e.t.Number != t.Number {
			s.mu.Unlock()
			return true
		}
		changed := e.watch()
		s.mu.Unlock()
		if ok, _ := s.Wait(ctx, changed, nil); !ok {
			return false
		}
	}
}
