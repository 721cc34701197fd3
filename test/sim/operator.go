package sim

import (
	"context"
	"slices"
	"time"

	"github.com/chroniklog/chronik/raft/meta"
)

// What people ask of a cluster, while it has faults.

// order has some node that works pass a command on. Whether it succeeds is all
// the same.
func (w *world) order(cmd meta.Command) {
	for _, i := range w.rng.Perm(len(w.nodes)) {
		if n := w.nodes[i]; n.up && !n.paused && n.started {
			w.say(n.id, "is told %T %+v", cmd, cmd)
			n.propose(cmd, func(r meta.Result, err error) { w.say(n.id, "%T: %+v %v", cmd, r, err) })
			return
		}
	}
}

// reassign moves a partition, and perhaps back at once, or gives up moving it.
func (w *world) reassign(*node) {
	p := int32(w.rng.IntN(w.o.Partitions))
	s := w.newest(p)
	if s == nil {
		return
	}
	w.note("reassign", 0, int64(p))
	back := slices.Clone(s.Assigned())
	var to []int32
	for _, i := range w.rng.Perm(len(w.nodes))[:w.drawReplicaCount()] {
		to = append(to, w.nodes[i].id)
	}
	w.order(&meta.ReassignPartition{TopicID: w.topic, Partition: p, Target: to})
	switch w.rng.IntN(3) {
	case 0:
	case 1:
		back = nil // it is cancelled
		fallthrough
	default:
		w.after(between(w.rng, 0, 400*time.Millisecond), func() {
			w.order(&meta.ReassignPartition{TopicID: w.topic, Partition: p, Target: back})
		})
	}
}

// drawReplicaCount is a number of replicas with which a partition accepts writes.
func (w *world) drawReplicaCount() int {
	return w.profile.minISR + w.rng.IntN(len(w.nodes)-w.profile.minISR+1)
}

// keepMoving is an operator who moves partitions all the time, with a throttle.
func (w *world) keepMoving() {
	w.after(between(w.rng, 50*time.Millisecond, 500*time.Millisecond), w.keepMoving)
	for p := range int32(w.o.Partitions) {
		if s := w.newest(p); s != nil && !w.healing {
			w.move(p, s)
		}
	}
}

// move starts a throttled move of a partition to a node that does not have it, or
// removes replicas if all nodes have it. It may lift the throttle of a move in flight.
func (w *world) move(p int32, s *meta.Partition) {
	cmd := &meta.ReassignPartition{TopicID: w.topic, Partition: p, Target: slices.Clone(s.Target)}
	if len(s.Target) > 0 {
		if s.Throttle > 0 && w.chance(0.08) {
			w.order(cmd)
		}
		return
	}
	var current, others []int32
	for _, i := range w.rng.Perm(len(w.nodes)) {
		if id := w.nodes[i].id; slices.Contains(s.Replicas, id) {
			current = append(current, id)
		} else {
			others = append(others, id)
		}
	}
	if i := slices.Index(current, s.Leader); i >= 0 && w.chance(0.7) { // the leader is the first to go
		current = append(slices.Delete(current, i, i+1), s.Leader)
	}
	count := min(w.drawReplicaCount(), max(len(w.nodes)-1, w.profile.minISR))
	cmd.Target = append(others[:min(len(others), 1)], current...)
	cmd.Target, cmd.Throttle = cmd.Target[:min(count, len(cmd.Target))], w.profile.throttle
	w.note("move", 0, int64(p), cmd.Throttle)
	w.order(cmd)
}

// newest is the newest state of a partition that a node knows, nil if none does.
func (w *world) newest(p int32) (s *meta.Partition) {
	for _, n := range w.nodes {
		if n.up && int(p) < len(n.parts) && (s == nil || n.parts[p].state.PartitionEpoch > s.PartitionEpoch) {
			s = &n.parts[p].state
		}
	}
	return s
}

// acceptLoss has any replica lead a partition that nobody leads: what that
// lacks is lost.
func (w *world) acceptLoss(*node) {
	for p := range int32(w.o.Partitions) {
		if s := w.newest(p); s != nil && s.Leader == 0 {
			w.note("accept loss", 0, int64(p))
			w.order(&meta.ElectLeaders{
				TopicID: w.topic, Partition: p, Unclean: true, Leader: s.Replicas[w.rng.IntN(len(s.Replicas))],
			})
		}
	}
}

// electLagging keeps a replica down while the others commit records, and then loses those others.
func (w *world) electLagging() {
	p := int32(w.rng.IntN(w.o.Partitions))
	s := w.newest(p)
	if s == nil {
		w.after(100*time.Millisecond, w.electLagging)
		return
	}
	n, down := w.node(pick(w, s.Replicas...)), between(w.rng, 3*time.Second, 5*time.Second)
	w.crashFor(n, down)
	w.after(down, func() {
		s := w.newest(p)
		if w.healing || s == nil || s.Complete(n.id) {
			return
		}
		for _, id := range s.ISR {
			w.crashFor(w.node(id), 6*time.Second)
		}
		for i := range 10 {
			w.after(time.Duration(i)*500*time.Millisecond, func() {
				if !w.healing {
					w.acceptLoss(n)
				}
			})
		}
	})
}

// trim deletes the oldest records of what a node leads.
func (w *world) trim(n *node) {
	for _, p := range n.parts {
		if n.up && p.replica != nil && p.state.Leader == n.id {
			n.trim(p, 20)
		}
	}
}

// trim waits until all of the log is committed: where a snapshot has to be saved
// first, a trim waits for that, and would not let it happen here.
func (n *node) trim(p *part, tries int) {
	r := p.replica
	if r == nil || tries == 0 {
		return
	}
	o := r.Offsets()
	if o.HighWatermark < o.LogEnd || o.LogStart == o.LogEnd {
		n.after(5*time.Millisecond, func() { n.trim(p, tries-1) })
		return
	}
	to := o.LogStart + n.w.rng.Int64N(o.LogEnd-o.LogStart+1)
	n.w.note("trim", n.id, int64(p.number), to)
	h := &n.w.hist.parts[p.number]
	h.trimmed = max(h.trimmed, to)
	if _, err := r.Trim(context.Background(), to); err != nil {
		n.w.say(n.id, "not trimmed: %v", err)
	}
}
