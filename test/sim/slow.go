package sim

import (
	"fmt"
	"slices"
	"time"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/controller"
	"github.com/chroniklog/chronik/server/partition"
)

// controllerRules has probations that end within Options.Heal.
func controllerRules() controller.Rules {
	r := controller.DefaultRules()
	r.ProbationMs = 200
	return r
}

// slowDown delays a node's syncs or its messages to and from other nodes, until the round ends or it happens again.
func (w *world) slowDown(n *node) {
	n.syncDelay, n.linkDelay = 0, 0
	if w.chance(0.6) {
		n.syncDelay = between(w.rng, 50*time.Millisecond, 2*time.Second)
	} else {
		n.linkDelay = between(w.rng, 20*time.Millisecond, 400*time.Millisecond)
	}
	w.note("slow", n.id, int64(n.syncDelay), int64(n.linkDelay))
}

// linkDelay is what slow links add to a message. Those of clients are never slow.
func (w *world) linkDelay(from, to int32) time.Duration {
	if from == 0 || to == 0 {
		return 0
	}
	return max(w.node(from).linkDelay, w.node(to).linkDelay)
}

// probe times a sync, and a round trip to each peer.
func (n *node) probe() {
	measure := func(p *controller.Probe, takes time.Duration, ok bool) {
		if p.Begin(n.monotonic()) {
			n.after(takes+n.w.net.delay(), func() { p.End(n.monotonic(), ok) })
		}
	}
	measure(&n.meter.Disk, n.syncDelay, true)
	for _, peer := range n.w.nodes {
		if peer != n {
			measure(n.meter.Link(peer.id), 2*n.w.linkDelay(n.id, peer.id), peer.up && !n.w.net.cut(n.id, peer.id))
		}
	}
}

func (n *node) evictions(p *part) (e partition.Evictions) {
	if !n.w.o.Slow {
		return e
	}
	e.Nodes, e.Draining = n.core.Image().Evictions()
	for _, b := range n.core.Image().Brokers() {
		if !b.Live() {
			e.Fenced = append(e.Fenced, b.ID)
		}
	}
	if p.state.MoveAwaits(e.Nodes) {
		e.Required = p.state.Target
	}
	return e
}

// passOn makes another node the controller if this one is unhealthy.
func (n *node) passOn() {
	var voters []meta.NodeID
	for _, m := range n.w.nodes {
		voters = append(voters, m.id)
	}
	if to := n.controller.Successor(n.monotonic(), n.id, voters, n.core.Image()); to != 0 {
		n.core.Transfer(raftID(to))
	}
}

// checkEviction slows one node of a healed cluster. The cluster must stop depending on it, use it again when another
// node dies, and recover completely in the end.
func (w *world) checkEviction() {
	order := w.rng.Perm(len(w.nodes))
	slow, other := w.nodes[order[0]], w.nodes[order[1]]
	w.runUntil(w.now + 2*time.Second) // a new process has to measure its usual round trips
	w.await(func() error {            // a verdict from an earlier fault would pass for the detection of this one
		if slow.core.Image().BrokerHealth(slow.id).State.Slow() {
			return fmt.Errorf("%v still counts as slow", slow)
		}
		return nil
	})
	if w.chance(0.5) {
		slow.syncDelay = 120 * time.Millisecond
	} else {
		slow.linkDelay = 120 * time.Millisecond
	}
	w.await(func() error { return w.dependsOn(slow) })
	w.crash(other)
	other.gone = true
	w.runUntil(w.now + 5*time.Second) // until the measurements reflect it
	w.await(func() error { return w.dependsOn(slow) })
	other.gone = false
	w.heal(nil)
	w.settle()
	w.check()
}

// dependsOn returns an error unless a slow node has exactly the roles that no other node can fill.
func (w *world) dependsOn(slow *node) error {
	if slow.controller.Leading() || !slow.core.Image().BrokerHealth(slow.id).State.Slow() {
		return fmt.Errorf("%v is the controller, or does not count as slow", slow)
	}
	for p := range w.o.Partitions {
		s, err := w.state(int32(p))
		if err != nil {
			return err
		}
		if !slices.Contains(s.Replicas, slow.id) || w.orphaned(s) {
			continue
		}
		others := w.alive(s.Replicas) - 1
		if slices.Contains(s.ISR, slow.id) != (others < max(w.profile.minISR, 2)) || (s.Leader == slow.id) != (others == 0) {
			return fmt.Errorf("%v is slow, min.insync.replicas is %d, and partition %d is %+v", slow, w.profile.minISR, p, *s)
		}
	}
	return nil
}
