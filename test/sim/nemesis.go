package sim

import (
	"slices"
	"time"

	"github.com/chroniklog/chronik/raft"
	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/storage/vfs"
)

// begin makes the cluster, its clients and what befalls it.
func (w *world) begin() {
	var members []meta.Member
	for i := range w.o.Nodes {
		id := int32(i + 1)
		members = append(members, meta.Member{RaftID: raftID(id), Node: id, Addr: "n"})
	}
	for _, m := range members {
		n := &node{
			w: w, id: m.Node, directory: w.newID(), mem: vfs.NewMem(),
			log: raft.NewMemory(raft.Seed{Members: members}),
		}
		w.nodes = append(w.nodes, n)
	}
	w.calm()
	w.drawTroubles()
	for _, n := range w.nodes {
		w.after(between(w.rng, 0, 200*time.Millisecond), n.start)
	}
	for i := range w.o.Clients {
		if w.profile.think == 0 {
			break
		}
		c := w.newClient(i)
		w.clients = append(w.clients, c)
		w.after(time.Second, c.think)
	}
	for i := range w.o.Transactors {
		t := w.newTransactor(i)
		w.transactors = append(w.transactors, t)
		w.after(time.Second, t.think)
	}
	for range 2 {
		r := w.newReader()
		w.readers = append(w.readers, r)
		w.after(time.Second, r.read)
	}
	if w.profile.burst > 0 {
		w.after(time.Second, w.newClient(w.o.Clients).burst)
	}
	if w.profile.throttle > 0 {
		w.after(time.Second, w.keepMoving)
	}
}

// faults is a round of them. Clients that came to rest go on.
func (w *world) faults(d time.Duration) {
	w.note("faults", 0)
	w.healing, w.since = false, w.now
	if w.o.Transactors > 0 && w.chance(0.3) { // a late marker must not end the next transaction
		w.net.dup = 0.2
	}
	for _, c := range w.clients {
		if c.op == nil && c.nth > 0 {
			c.think()
		}
	}
	for _, t := range w.transactors {
		if t.idle {
			t.think()
		}
	}
	for _, n := range w.nodes {
		n.gone = false
	}
	first := 20 * time.Millisecond
	if w.now == 0 {
		first = 1500 * time.Millisecond // there is a cluster by then
	}
	if w.profile.electsLagging {
		w.after(first, w.electLagging)
		first += 4 * time.Second
	}
	if w.o.Slow { // early, because the detection takes seconds
		w.after(first, func() { w.slowDown(pick(w, w.nodes...)) })
	}
	w.after(first, w.nemesis)
	w.runUntil(w.now + d)
}

// calm is a network without faults.
func (w *world) calm() {
	w.net.loss, w.net.dup, w.net.slow = 0, 0, 0
	clear(w.net.cuts)
}

// trouble is something bad that can befall a node, or the cluster.
type trouble struct {
	weight int
	do     func(*node)
}

// drawTroubles chooses what happens in this run: where all of it does, what
// needs many of one kind in a row never comes.
func (w *world) drawTroubles() {
	w.strikes = max(2*w.rng.Float64()-1, 0)
	share := pick(w, 0.25, 0.6, 0.6)
	for _, t := range []trouble{
		{2, w.crash},
		{3, w.armDisk},
		{3, w.crashRepeatedly},
		{1, w.armRaft},
		{1, w.failRaftDisk},
		{1, w.stallRaftDisk},
		{1, w.copyDisks},
		{2, w.pause},
		{1, w.isolate},
		{1, w.cutOne},
		{1, w.cutOneWay},
		{1, func(*node) { w.note("calm", 0); w.calm() }},
		{1, w.disturb},
		{1, w.jump},
		{2, w.busy},
		{1, w.crashAll},
		{2, w.fill},
		{2, w.reassign},
		{2, w.acceptLoss},
		{1, w.trim},
	} {
		if w.chance(share) {
			w.troubles = append(w.troubles, t)
			w.weights += t.weight
		}
	}
	if w.o.Slow {
		w.troubles = append(w.troubles, trouble{1, w.slowDown})
		w.weights++
	}
	if len(w.nodes) == 1 { // most faults need a peer, but these matter most without one
		w.troubles = append(w.troubles, trouble{16, w.crashRepeatedly})
		w.weights += 16
	}
}

// nemesis does something bad now and then.
func (w *world) nemesis() {
	if w.healing {
		return
	}
	w.after(between(w.rng, 20*time.Millisecond, w.profile.faultPause), w.nemesis)
	n := w.nodes[w.rng.IntN(len(w.nodes))]
	if w.chance(0.4) { // whoever leads is hit harder
		n = w.someLeader(n)
	}
	at := w.rng.IntN(max(w.weights, 1))
	for _, t := range w.troubles {
		if at -= t.weight; at < 0 {
			t.do(n)
			break
		}
	}
	w.revive()
}

// armRaft lets it crash at a step of the metadata log.
func (w *world) armRaft(n *node) {
	if n.up {
		n.crashArmed = true
		n.crashStage = raft.Stage(w.rng.IntN(int(raft.StageCompact) + 1))
	}
}

func (w *world) pause(n *node) {
	n.pause()
	w.after(between(w.rng, 50*time.Millisecond, 4*time.Second), n.resume)
}

// disturb makes the network lose, double and delay.
func (w *world) disturb(*node) {
	w.net.loss, w.net.dup = w.rng.Float64()*0.2, w.rng.Float64()*0.2
	w.net.slow = w.rng.Float64() * 0.2
}

// jump sets a node's wall clock, which then stays wrong: by less than what
// idempotency keys are remembered for.
func (w *world) jump(n *node) {
	n.skew = between(w.rng, -6*time.Hour, 6*time.Hour)
	w.note("clock", n.id, int64(n.skew))
}

// strike has faults meet a replica that a leader has just asked to take into the
// in-sync ones: they lose touch, the leader hears late of the outcome, and dies
// for long enough that another is elected, who has to have everything.
func (w *world) strike(leader *node, p *part, isr []int32) {
	if w.healing || !w.chance(w.strikes) {
		return
	}
	for _, id := range isr {
		if slices.Contains(p.state.ISR, id) {
			continue
		}
		w.note("strike", leader.id, int64(id))
		w.busy(leader)
		w.after(between(w.rng, 0, 20*time.Millisecond), func() {
			if !w.healing {
				w.cutFor([][2]int32{{leader.id, id}, {id, leader.id}})
			}
		})
		w.after(between(w.rng, 5*time.Millisecond, 400*time.Millisecond), func() {
			w.crashFor(leader, between(w.rng, 100*time.Millisecond, 4*time.Second))
		})
		return
	}
}

// strikeVoter has a node crash that has just given its vote to another, and come
// back while others may still ask for it.
func (w *world) strikeVoter(n *node) {
	if !w.healing && w.chance(w.strikes/2) {
		w.after(between(w.rng, 0, 5*time.Millisecond), func() {
			w.crashFor(n, between(w.rng, 10*time.Millisecond, 200*time.Millisecond))
		})
	}
}

// crashFor crashes a node and starts it after a while.
func (w *world) crashFor(n *node, d time.Duration) {
	if w.healing || !n.up {
		return
	}
	w.crash(n)
	n.startAfter(d)
}

// startAfter starts a node that is down after a while.
func (n *node) startAfter(d time.Duration) {
	n.reviving = true
	n.w.after(d, func() {
		n.reviving = false
		n.start()
	})
}

// busy has a node's partitions hear late, for a while, of what was decided on
// them.
func (w *world) busy(n *node) {
	w.note("busy", n.id)
	n.busyUntil = w.now + between(w.rng, 100*time.Millisecond, 3*time.Second)
}

// fill leaves a node's disk with little space for a while.
func (w *world) fill(n *node) {
	w.note("full disk", n.id)
	n.mem.SetCapacity(n.mem.Used() + w.rng.Int64N(64<<10))
	w.after(between(w.rng, 100*time.Millisecond, 4*time.Second), n.makeRoom)
}

func (w *world) crashAll(*node) {
	if w.chance(0.3) {
		for _, n := range w.nodes {
			w.crash(n)
		}
	}
}

// someLeader is a node that leads a partition or the metadata, or else n.
func (w *world) someLeader(n *node) *node {
	for _, i := range w.rng.Perm(len(w.nodes)) {
		m := w.nodes[i]
		if !m.up {
			continue
		}
		if m.controller.Leading() && w.chance(0.3) {
			return m
		}
		for _, p := range m.parts {
			if p.state.Leader == m.id {
				return m
			}
		}
	}
	return n
}

func (w *world) crash(n *node) { n.crash(w.chance(0.5)) }

// revive starts nodes that are down, in a while.
func (w *world) revive() {
	for _, n := range w.nodes {
		if !n.up && !n.reviving && !n.gone {
			n.startAfter(between(w.rng, 10*time.Millisecond, 5*time.Second))
		}
	}
}

// isolate cuts a node off, perhaps from the clients too, for a while.
func (w *world) isolate(n *node) {
	w.note("isolate", n.id)
	var cuts [][2]int32
	for _, m := range w.nodes {
		if m != n {
			cuts = append(cuts, [2]int32{n.id, m.id}, [2]int32{m.id, n.id})
		}
	}
	if w.chance(0.3) {
		cuts = append(cuts, [2]int32{n.id, 0}, [2]int32{0, n.id})
	}
	w.cutFor(cuts)
}

// cutOne cuts one link, perhaps in one direction.
func (w *world) cutOne(n *node) {
	m := w.nodes[w.rng.IntN(len(w.nodes))]
	if m == n {
		return
	}
	w.note("cut", n.id, int64(m.id))
	cuts := [][2]int32{{n.id, m.id}}
	if w.chance(0.5) {
		cuts = append(cuts, [2]int32{m.id, n.id})
	}
	w.cutFor(cuts)
}

// cutOneWay drops, for a while, either all that a node sends to the other nodes
// or all that it receives from them.
func (w *world) cutOneWay(n *node) {
	outbound := w.chance(0.5)
	w.note("cut one way", n.id, b64(outbound))
	var cuts [][2]int32
	for _, m := range w.nodes {
		switch {
		case m == n:
		case outbound:
			cuts = append(cuts, [2]int32{n.id, m.id})
		default:
			cuts = append(cuts, [2]int32{m.id, n.id})
		}
	}
	w.cutFor(cuts)
}

func (w *world) cutFor(cuts [][2]int32) {
	for _, c := range cuts {
		w.net.cuts[c] = true
	}
	w.after(between(w.rng, 100*time.Millisecond, 5*time.Second), func() {
		for _, c := range cuts {
			delete(w.net.cuts, c)
		}
	})
}

// heal ends all faults, but one: a node stays dead, if there is one to be.
func (w *world) heal(dead *node) {
	w.note("heal", 0)
	w.healing, w.since = true, w.now
	w.calm()
	if dead != nil {
		w.note("stays dead", dead.id)
		w.crash(dead)
		dead.gone = true
	}
	for _, n := range w.nodes {
		if n.up {
			n.disk.armed, n.crashArmed, n.raftDisk.failIn = false, false, 0
			n.resume()
		}
		n.busyUntil, n.crashesLeft = 0, 0
		n.syncDelay, n.linkDelay = 0, 0
		n.makeRoom()
		n.start()
	}
}
