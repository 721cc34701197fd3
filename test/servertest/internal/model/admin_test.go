package model

import (
	"fmt"
	"slices"
)

const maxEventPartitions = 4

// trims remove at most half of a partition, so that most of it can still be checked.
func trims(w *worker) {
	for w.next(1200) {
		p := partitionID{events, w.rng.Int32N(w.eventPartitions.Load())}
		before := w.history.trim(p, w.rng.Float64()/2)
		w.cluster.send(w.active, w.anyNode(), fmt.Sprintf("DELETE %s/records?before=%d", p.path(), before), "")
	}
}

func addPartitions(w *worker) {
	for count := w.eventPartitions.Load() + 1; count <= maxEventPartitions && w.next(2500); count++ {
		if w.cluster.send(w.active, w.anyNode(), "POST /v1/topics/"+events+"/partitions", toJSON(object{"count": count}), jsonType).ok() {
			w.eventPartitions.Store(count)
		}
	}
}

// anyPartition prefers the table, where most features meet.
func (w *worker) anyPartition() partitionID {
	return partitionID{pick(w.rng, table, table, table, events, groupOffsets, transactions), w.rng.Int32N(2)}
}

func moveLeaders(w *worker) {
	for w.next(600) {
		p := w.anyPartition()
		if w.redundancy.TryLock() { // or this would undo a reassignment
			_ = w.cluster.assign(p, shuffled(w.rng), 0)
			w.redundancy.Unlock()
		}
		_ = w.cluster.elect(p.topic)
	}
}

// reassignments take a replica away and add it again, so that it is copied from the start.
// The throttle gives the copy time to compact while it is incomplete.
func reassignments(w *worker) {
	for w.next(2000) {
		p, replicas, throttle := w.anyPartition(), shuffled(w.rng), pick(w.rng, 0, 32<<10, 64<<10)
		w.redundancy.Lock()
		if w.active.Err() == nil && w.cluster.inSync() == nil {
			w.note("  reassign %v to %v, then to %v at %d bytes/s", p, replicas[1:], replicas, throttle)
			w.reassign(p, replicas[1:], 0)
			w.next(200)
			w.reassign(p, replicas, throttle)
		}
		w.redundancy.Unlock()
	}
}

// reassign waits until exactly the given replicas are in sync. It lifts the throttle
// after a while, because the partition may grow faster than that.
func (w *worker) reassign(p partitionID, replicas []int32, throttle int) {
	c := w.cluster
	if throttle > 0 && c.assign(p, replicas, throttle) == nil {
		w.next(1500)
	}
	w.eventually(fmt.Sprintf("%v has moved to %v", p, replicas), func() error {
		node := w.anyNode()
		if err := c.assign(p, replicas, 0); err != nil {
			return err
		}
		var s partitionState
		if err := c.get(node, p.path(), &s); err != nil {
			return err
		}
		if !slices.Equal(s.Replicas, replicas) || len(s.ISR) != len(replicas) || len(s.Target) > 0 {
			return fmt.Errorf("%+v", s)
		}
		return nil
	})
}

func (p partitionID) path() string {
	return fmt.Sprintf("/v1/topics/%s/partitions/%d", p.topic, p.partition)
}

// assign begins a reassignment. The first replica becomes the preferred leader.
func (c *client) assign(p partitionID, replicas []int32, throttle int) error {
	body := object{"replicas": replicas}
	if throttle > 0 {
		body["throttle_bytes_per_second"] = throttle
	}
	return c.send(c.ctx, replicas[0], "PUT "+p.path()+"/replicas", toJSON(body), jsonType).err()
}

// elect makes the preferred replicas of a topic its leaders.
func (c *client) elect(topic string) error {
	return c.send(c.ctx, 1, "POST /v1/cluster/elections", toJSON(object{"topic": topic}), jsonType).err()
}
