package model

import (
	"fmt"
	"runtime"
	"runtime/pprof"
	"slices"
	"strings"
	"time"
)

// everyPartition returns an error if a node is unreachable or shows a partition that is not ok.
func (c *client) everyPartition(nodes []int32, ok func(partitionState) bool) error {
	for _, node := range nodes {
		states, err := c.partitions(node)
		if err != nil {
			return err
		}
		for p, s := range states {
			if !ok(s) {
				return fmt.Errorf("node %d shows %v as %+v", node, p, s)
			}
		}
	}
	return nil
}

// inSync returns an error unless all nodes are ready and see all replicas in sync. Only
// partitions of resized may have fewer than three.
func (c *client) inSync() error {
	nodes := []int32{1, 2, 3}
	err := c.everyPartition(nodes, func(s partitionState) bool { return s.settled(3) || s.topic == resized && s.settled(len(s.Replicas)) })
	for _, node := range nodes {
		if err == nil {
			err = c.send(c.ctx, node, "GET /readyz", "").err()
		}
	}
	return err
}

// complete is inSync, but first gives a new partition its third replica. It lacks one if the
// node that added it had not yet seen the end of a reassignment.
func (c *client) complete() error {
	states, err := c.partitions(1)
	if err != nil {
		return err
	}
	for p, s := range states {
		if (p.topic == events || p.topic == orders) && p.partition >= initialEventPartitions && len(s.Replicas) < 3 {
			if err := c.assign(p, preferring(s.Replicas[0]), 0); err != nil {
				return err
			}
		}
	}
	return c.inSync()
}

// ledBy returns an error unless the nodes lead all partitions.
func (c *client) ledBy(nodes []int32) error {
	return c.everyPartition(nodes, func(s partitionState) bool { return slices.Contains(nodes, s.Leader) })
}

func (r *run) awaitInSync() { r.await("all replicas are in sync", r.cluster.inSync) }

// verifyAvailability checks that all partitions return to sync and accept writes, while
// operations still run.
func (r *run) verifyAvailability() {
	r.redundancy.Lock()
	defer r.redundancy.Unlock()
	r.await("all replicas are in sync", r.cluster.complete)
	w := r.newWorker("probe", 0)
	for topic, count := range map[string]int32{expiring: 1, events: r.eventPartitions.Load(), feed: feedPartitions, resized: resizedPartitions} {
		for i := range count {
			p := partitionID{topic, i}
			r.await(p.String()+" accepts a write", func() error {
				_, res := w.appendTo(p)
				return res.err()
			})
		}
	}
	for written := map[partitionID]bool{}; len(written) < tablePartitions; {
		key := w.nextKey()
		r.await("key "+key+" can be written", func() error {
			res, _ := w.put(key)
			return res.err()
		})
		written[tableRecord(key, "").partitionID] = true
	}
	if r.uses("expect-offset") {
		r.await("a conditional append succeeds", func() error { return w.appendIf(keyStream{w.newValue(), anyPartition}, noOffset).err() })
	}
	w.awaitLease()
}

// expireTransactions lets the transactions time out that clients have abandoned. One jump may
// not be enough: a last request can be late, and a new coordinator extends the deadline.
func (r *run) expireTransactions() {
	const maxJumps = 5 // together far less than retention
	jumps := 0
	r.await("all transactions are decided", func() error {
		_, err := r.cluster.ranges(1)
		if err != nil && jumps < maxJumps {
			jumps++
			r.clock.jump(transactionTimeout + time.Second)
			r.wait(300 * time.Millisecond)
		}
		return err
	})
}

// verifyReplicas makes each node the leader of all partitions, and checks what it serves.
func (r *run) verifyReplicas() {
	defer r.withThreeCopies()()
	var previous *state
	for _, leader := range shuffled(r.plan.random("leaders")) {
		where := fmt.Sprintf("node %d as leader", leader)
		r.note("verify %s", where)
		r.await(fmt.Sprintf("node %d leads all partitions", leader), func() error { return r.cluster.lead(leader) })
		r.expireTransactions()
		s := r.observe(r.cluster.client, leader)
		check := newChecker(r.history, s, func(w *write) bool { return w.outcome == acknowledged })
		r.report(where, check.run())
		r.report(where, r.orders.checkAppends(check))
		r.report(where, r.orders.checkResponses(check))
		r.report(where, r.readers.check(s))
		r.report(where, r.tiering.check(s))
		if previous != nil {
			r.report(where, compare(previous, s))
		}
		r.wait(0)
		r.verifyLeases(where, r.cluster.client, check.required)
		r.verifyChats(where)
		r.verifyAnswer(where, r.cluster.client, time.Now())
		r.verifyKeyReads(where, r.cluster.client, table, leases, orders)
		previous = s
	}
	r.verifyTrimmedOrders(previous)
}

// lead moves leadership to a node, and returns an error until it has all of it.
func (c *client) lead(node int32) error {
	states, err := c.partitions(node)
	if err != nil {
		return err
	}
	for p, s := range states {
		if s.Replicas[0] != node {
			if err := c.assign(p, preferring(node), 0); err != nil {
				return err
			}
		}
	}
	if err := c.send(c.ctx, node, "POST /v1/cluster/elections", "").err(); err != nil {
		return err
	}
	return c.ledBy([]int32{node})
}

// usage is what the nodes hold. Their disks and the history, which grow with the length of the run, do not count.
type usage struct {
	goroutines int
	heap       int64
}

// What a recovered cluster may hold beyond a new one: connections between nodes that are
// opened on first use, and caches. Each of the 6 directions between nodes can open a connection for calls with 4
// goroutines, and another for Raft with 2. Watches of partitions and the tickers of shards add up to 12.
const (
	extraGoroutines = 6*(4+2) + 12
	extraHeap       = 48 << 20
)

func (r *run) measureUsage() usage {
	var stats runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&stats)
	u := usage{runtime.NumGoroutine(), int64(stats.HeapAlloc) - r.history.heapBytes()}
	nodes := r.cluster.Nodes
	if r.standby != nil {
		nodes = slices.Concat(nodes, r.standby.Nodes)
	}
	for _, n := range nodes {
		u.heap -= n.Disk().HeapBytes()
	}
	for _, store := range r.stores {
		for _, object := range store.Objects() {
			u.heap -= int64(len(object))
		}
	}
	return u
}

func (r *run) verifyUsage(baseline usage) {
	clusters := int64(1)
	if r.standby != nil {
		clusters = 2
	}
	r.await("goroutines and heap are within their bounds", func() error {
		r.cluster.transport.CloseIdleConnections()
		r.wait(50 * time.Millisecond)
		now := r.measureUsage()
		if now.goroutines > baseline.goroutines+extraGoroutines || now.heap > baseline.heap+clusters*extraHeap {
			var stacks strings.Builder
			_ = pprof.Lookup("goroutine").WriteTo(&stacks, 1)
			return fmt.Errorf("%+v, at the start %+v\n%s", now, baseline, &stacks)
		}
		r.note("usage is %+v, and was %+v at the start", now, baseline)
		return nil
	})
}
