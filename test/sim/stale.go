package sim

import (
	"slices"
	"time"

	"github.com/chroniklog/chronik/raft/meta"
)

// copyDisks takes a snapshot of a node's disks, from which it may start later.
// Sometimes the node then crashes, and is down for long enough to be fenced.
func (w *world) copyDisks(n *node) {
	w.note("copy disks", n.id)
	n.oldMem, n.oldLog = n.mem.Crash(w.rng.Uint64()), n.log.Clone()
	if w.chance(0.5) {
		w.after(between(w.rng, 0, 2*time.Second), func() { w.crashFor(n, between(w.rng, 2*time.Second, 4*time.Second)) })
	}
}

// restoreOldDisks replaces the disks of a node that starts by their older copies.
func (n *node) restoreOldDisks() {
	if old := n.oldLog; old != nil {
		// The fence file is current. If it detects the lost writes, the node does not
		// start, and the operator mounts the right disk.
		n.oldLog, old.Fenced = nil, n.log.Fenced
		n.w.report.RaftDiskFaults++
		if old.Check() == nil {
			n.w.note("stale raft disk", n.id)
			n.log = old
		}
	}
	if n.oldMem != nil && n.outOfSync() {
		n.w.note("stale disk", n.id)
		n.w.report.StaleDisks++
		n.w.noteCopies()
		n.mem, n.oldMem, n.synced, n.durable = n.oldMem, nil, nil, nil
		n.mem.SetCapacity(0)
	}
}

// outOfSync reports whether a node that is down can be elected only after it has
// caught up with a leader. Other stale disks need the broker's comparison of logs,
// which the simulator does not run.
func (n *node) outOfSync() bool {
	w := n.w
	if w.now-n.crashedAt < 2*time.Second { // a late heartbeat may unfence it
		return false
	}
	var last uint64
	for _, m := range w.nodes {
		if m.paused || m.acting {
			return false
		}
		last = max(last, m.log.LastIndex())
	}
	for _, m := range w.nodes {
		if !m.up || m.core.State().Applied.Index < last {
			continue
		}
		b, registered := m.core.Image().Broker(n.id)
		t, created := m.core.Image().TopicByID(w.topic)
		return registered && created && b.Fenced &&
			!slices.ContainsFunc(t.Partitions, func(s meta.Partition) bool { return s.Complete(n.id) })
	}
	return false
}
