package model

import (
	"context"
	"fmt"
	"slices"
)

const maxEventPartitions = 4

// trims remove at most half of a partition, so that most of it can still be checked.
func trims(w *worker) {
	for w.next(1200) {
		p := partitionID{events, w.rng.Int32N(w.eventPartitions.Load())}
		_ = w.trim(w.active, p, w.rng.Float64()/2) // faults make requests fail
	}
}

func (w *worker) trim(ctx context.Context, p partitionID, share float64) error {
	before := w.history.trim(p, share)
	res := w.cluster.send(ctx, w.anyNode(), fmt.Sprintf("DELETE %s/records?before=%d", p.path(), before), "")
	if res.ok() && w.uses("tiering") {
		w.tiering.add(tieredRead{partitionID: p, by: res.request, trimmed: before})
	}
	return res.err()
}

func addPartitions(w *worker) {
	for count := w.eventPartitions.Load() + 1; count <= maxEventPartitions && w.next(2500); count++ {
		w.placement.Lock()
		if w.cluster.send(w.active, w.anyNode(), "POST /v1/topics/"+events+"/partitions", toJSON(object{"count": count}), jsonType).ok() {
			w.eventPartitions.Store(count)
		}
		if w.uses("expect-offset") {
			w.cluster.send(w.active, w.anyNode(), "POST /v1/topics/"+orders+"/partitions", toJSON(object{"count": count}), jsonType)
		}
		w.placement.Unlock()
	}
}

// anyPartitions returns two partitions of a topic. It prefers the table, where most features meet.
func (w *worker) anyPartitions() []partitionID {
	topic := pick(w.rng, table, table, table, table, events, groupOffsets, transactions)
	if w.usesQueue() && w.chance(0.5) {
		topic = pick(w.rng, jobs, queueStates)
	}
	if w.uses("job-control") && w.chance(0.3) {
		topic = pick(w.rng, tasks, queueStates)
	}
	if w.uses("schedule") && w.chance(0.15) {
		topic = ticks
	}
	if w.uses("expect-offset") && w.chance(0.2) {
		topic = orders
	}
	if w.uses("keys") && w.chance(0.15) {
		topic = leases
	}
	return []partitionID{{topic, 0}, {topic, 1}}
}

func moveLeaders(w *worker) {
	for w.next(600) {
		p := pick(w.rng, w.anyPartitions()...)
		if w.redundancy.TryLock() { // or this would undo a reassignment
			_ = w.cluster.assign(p, shuffled(w.rng), 0)
			w.redundancy.Unlock()
		}
		_ = w.cluster.elect(p.topic)
	}
}

// reassignments take a replica away and add it again, so that it is copied from the start.
// The throttle gives the copy time to compact while it is incomplete. It is lifted after a
// while, because the partitions may grow faster than that.
func reassignments(w *worker) {
	for w.next(1000) {
		partitions, replicas, throttle := w.anyPartitions(), shuffled(w.rng), pick(w.rng, 0, 64<<10, 64<<10, 128<<10)
		if sole := w.plan.soleCompactor; sole != 0 {
			replicas = preferring(sole)
		}
		w.redundancy.Lock()
		w.placement.Lock()
		if w.active.Err() == nil && w.cluster.inSync() == nil {
			w.note("  reassign %v to %v, then to %v at %d bytes/s", partitions, replicas[1:], replicas, throttle)
			w.reassign(partitions, replicas[1:])
			w.next(200)
			if throttle > 0 {
				for _, p := range partitions {
					_ = w.cluster.assign(p, replicas, throttle)
				}
				sleep(w.active, millis(w.rng, 600, 1200))
			}
			w.reassign(partitions, replicas)
		}
		w.placement.Unlock()
		w.redundancy.Unlock()
	}
}

// reassign waits until exactly the given replicas are in sync.
func (w *worker) reassign(partitions []partitionID, replicas []int32) {
	for _, p := range partitions {
		w.eventually(fmt.Sprintf("%v has moved to %v", p, replicas), func() error {
			var s partitionState
			if err := w.cluster.assign(p, replicas, 0); err != nil {
				return err
			}
			if err := w.cluster.get(replicas[0], p.path(), &s); err != nil {
				return err
			}
			if !slices.Equal(s.Replicas, replicas) || len(s.ISR) != len(replicas) || len(s.Target) > 0 {
				return fmt.Errorf("%+v", s)
			}
			return nil
		})
	}
}

func (p partitionID) path() string {
	return fmt.Sprintf("/v1/topics/%s/partitions/%d", p.topic, p.partition)
}

// preferring returns all nodes, with the given one first.
func preferring(node int32) []int32 { return []int32{node, node%3 + 1, (node+1)%3 + 1} }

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
