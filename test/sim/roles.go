package sim

import (
	"context"
	"slices"
	"time"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/replica"
	"github.com/chroniklog/chronik/server/replication"
	"github.com/chroniklog/chronik/storage/plog"
	"github.com/chroniklog/chronik/storage/record"
	"github.com/chroniklog/chronik/storage/vfs"
)

// part is a partition on a node: what its metadata was told to be, and the
// replica.
type part struct {
	number    int32
	state     meta.Partition
	log       *plog.Log
	replica   *replica.Replica
	stream    *stream
	following int32 // the node that it is copied from; 0: none
	casting   bool  // cast is planned
	// altering: a change of the ISR is in flight. A second request for the same change
	// could be rejected because the first was applied, and be taken for its failure.
	altering bool
}

func (w *world) logID(p int32) plog.ID { return plog.ID{Topic: w.topic, Partition: p} }

// reconcile gives partitions the states that metadata told, in order, as the
// broker's reconciler does.
func (n *node) reconcile() {
	n.planned.reconcile = false
	touched, reload := n.touched, n.reload
	n.touched, n.reload = nil, false
	if reload {
		n.reloadAll()
	}
	for i := range touched {
		if c := &touched[i]; c.TopicID == n.w.topic && int(c.Partition) < len(n.parts) {
			n.renew(n.parts[c.Partition], c.New)
		}
	}
}

// reloadAll reads the topic from the image.
func (n *node) reloadAll() {
	t, ok := n.core.Image().TopicByID(n.w.topic)
	if !ok {
		return
	}
	for i := range t.Partitions {
		if i == len(n.parts) {
			n.parts = append(n.parts, &part{number: int32(i), state: meta.Partition{PartitionEpoch: -1}})
		}
		n.renew(n.parts[i], t.Partitions[i])
	}
}

// renew gives a partition a newer state and its replica the role of it.
func (n *node) renew(p *part, s meta.Partition) {
	if s.PartitionEpoch <= p.state.PartitionEpoch {
		return
	}
	joins := !slices.Contains(p.state.ISR, n.id) && slices.Contains(s.ISR, n.id)
	p.state = s
	n.w.note("role", n.id, int64(p.number), int64(s.Leader), int64(s.LeaderEpoch), int64(s.PartitionEpoch))
	n.w.say(n.id, "role of %d: %+v", p.number, s)
	if p.replica != nil {
		if joins {
			n.checkCopy(p)
		}
		n.assume(p)
	}
	if !p.casting {
		p.casting = true
		n.after(n.w.net.delay(), func() { n.cast(p) })
	}
}

// assume gives an open replica the role that its metadata has.
func (n *node) assume(p *part) {
	s := &p.state
	if s.Leader == n.id {
		n.w.hist.leads(n, p.number, s.LeaderEpoch)
	}
	n.apply(p, partition.Leadership{
		Leader: s.Leader, LeaderEpoch: s.LeaderEpoch, PartitionEpoch: s.PartitionEpoch,
		Replicas: s.Replicas, ISR: s.ISR, Eligible: s.Eligible,
	})
	n.pollStreams() // the next state may end the leadership within this event
}

// cast opens a partition's replica and has it follow its leader, or deletes one
// that is assigned elsewhere. It is later than metadata, as the broker's is.
func (n *node) cast(p *part) {
	p.casting = false
	if !slices.Contains(p.state.Replicas, n.id) {
		n.unfollow(p)
		if n.assignedAgain(p) {
			n.castLater(p)
		} else {
			n.discard(p)
		}
		return
	}
	if p.replica == nil {
		if err := n.openReplica(p); err != nil {
			n.castAgain(p, err)
			return
		}
		p.stream = newStream(p.replica)
		n.assume(p)
	}
	n.follow(p)
}

// assignedAgain reports whether later metadata assigns a partition to this node.
// Its leader may then rely on the log, so the broker asks before it deletes one.
func (n *node) assignedAgain(p *part) bool {
	latest := &p.state
	for _, m := range n.w.nodes {
		if !m.up {
			continue
		}
		if t, ok := m.core.Image().TopicByID(n.w.topic); ok && t.Partitions[p.number].PartitionEpoch > latest.PartitionEpoch {
			latest = &t.Partitions[p.number]
		}
	}
	return slices.Contains(latest.Replicas, n.id)
}

// follow copies a partition from its leader.
func (n *node) follow(p *part) {
	leader := p.state.Leader
	if leader == n.id {
		leader = 0
	}
	if p.following == leader {
		return
	}
	n.unfollow(p)
	p.following = leader
	if leader != 0 {
		id := n.w.logID(p.number)
		n.link(leader).fetcher.Add(id, followed{Replica: p.replica, id: id})
	}
}

func (n *node) unfollow(p *part) {
	if p.following != 0 {
		n.links[p.following].fetcher.Remove(n.w.logID(p.number))
		p.following = 0
	}
}

// discard deletes a replica that is assigned elsewhere. Closing it waits for
// its log to be on disk, and for its snapshots: both are done first, or, where a
// snapshot waits for the watermark, beside it.
func (n *node) discard(p *part) {
	if p.replica != nil {
		n.w.note("discard", n.id, int64(p.number))
		for again := true; again; again = n.store.Running() > 0 || n.store.StartCycle() {
			n.store.EndCycle()
		}
		kept := n.background[:0]
		for _, s := range n.background {
			switch {
			case s.part != p:
				kept = append(kept, s)
			case p.committed():
				s.take()
			default:
				go s.take() // until the replica is closed, and without a trace
			}
		}
		n.background = kept
		if err := p.replica.Close(context.Background()); err != nil {
			n.w.say(n.id, "partition %d does not close in order: %v", p.number, err)
		}
		p.replica, p.log, p.stream = nil, nil, nil
	}
	if _, ok := n.store.Log(n.w.logID(p.number)); !ok {
		return
	}
	if err := n.store.Delete(context.Background(), n.w.logID(p.number)); err != nil {
		n.castAgain(p, err)
	}
}

// castAgain tries a role later for which there is no space now.
func (n *node) castAgain(p *part, err error) {
	switch {
	case n.disk.dead:
	case !vfs.IsFull(err):
		n.w.fail("%v: partition %d: %w", n, p.number, err)
	default:
		n.castLater(p)
	}
}

func (n *node) castLater(p *part) {
	n.after(time.Second, func() { n.cast(p) })
}

// committed tells whether the watermark has passed all of a replica's log.
func (p *part) committed() bool {
	o := p.replica.Offsets()
	return o.HighWatermark >= o.LogEnd
}

// followed is a replica as its fetcher sees it.
type followed struct {
	*replica.Replica
	id plog.ID
}

// Position implements replication.Followed.
func (f followed) Position() (replication.Position, bool) {
	p, ok := f.Replica.Position()
	return replication.Position{
		ID: f.id, LeaderEpoch: p.LeaderEpoch, Offset: p.Offset, Flushed: p.Flushed, LastEpoch: p.LastEpoch,
	}, ok
}

func (n *node) openReplica(p *part) (err error) {
	id, incarnation := n.w.logID(p.number), p.state.Incarnation
	if log, ok := n.store.Log(id); ok {
		incarnation = log.Incarnation() // the metadata's counts for all replicas together
	}
	if p.log, err = n.store.Create(id, n.w.logConfig(p.number), incarnation); err != nil {
		return err
	}
	p.replica, err = replica.OpenPlog(context.Background(), n.store, p.log, replica.Options{
		Topic: "t", ID: id, Node: n.id,
		Now: func() time.Time { return time.UnixMilli(n.wall()) }, Monotonic: func() time.Duration { return n.w.now },
		Config: partition.Config{
			MaxMessageBytes: 40 << 10, Compression: record.CodecNone, MinISR: n.w.profile.minISR,
			Compact: n.w.policies[p.number] == compacts,
		},
		Limits:     partition.Limits{FollowerLag: 2 * time.Second},
		OnProposal: func(*partition.Proposal) { n.after(0, func() { n.alter(p) }) },
		Evictions:  func() partition.Evictions { return n.evictions(p) },
		Go:         func(fn func()) { n.background = append(n.background, snapshot{p, fn}) },
		Arrivals:   n.arrivals(),
		After: func(d time.Duration, fn func()) (stop func()) {
			n.after(d, fn)
			return func() {}
		},
		// Snapshots every few kilobytes; their timer never.
		SnapshotBytes: 4 << 10, SnapshotInterval: 1 << 62, Mutation: n.w.o.Mutation.Partition,
	})
	return err
}

// arrivals makes every partition count as busy in half of the runs.
func (n *node) arrivals() *replica.Arrivals {
	if n.w.o.Seed%2 == 0 {
		return nil
	}
	return new(replica.Arrivals)
}

// snapshot is one that a replica wants saved.
type snapshot struct {
	part *part
	take func()
}

// alter asks the controller for the ISR that a replica wants, again and again
// until the metadata tells, as the broker does.
func (n *node) alter(p *part) {
	r := p.replica
	if r == nil || p.altering {
		return
	}
	c := n.admissible(r)
	if c == nil {
		return
	}
	cmd := &meta.AlterPartition{
		TopicID: n.w.topic, Partition: p.number, Leader: n.id, BrokerEpoch: n.epoch,
		LeaderEpoch: c.LeaderEpoch, PartitionEpoch: c.PartitionEpoch, MinISR: c.MinISR,
	}
	for _, m := range c.ISR {
		cmd.ISR = append(cmd.ISR, m.Node)
		cmd.ISREpochs = append(cmd.ISREpochs, m.BrokerEpoch)
	}
	n.w.say(n.id, "asks for %+v", cmd)
	n.w.strike(n, p, cmd.ISR)
	p.altering = true
	n.propose(cmd, func(_ meta.Result, err error) {
		p.altering = false
		switch {
		case err == nil:
			r.ProposalStands(c)
			if p.replica != r || r.PendingISR() != c { // the next change has waited for this one
				n.alter(p)
			}
			return
		case err == errUnknown: // ours
			r.ProposalStands(c)
		default:
			n.w.say(n.id, "refused: %v", err)
			r.ProposalFailed(c)
		}
		if p.replica != nil && p.replica.PendingISR() != nil {
			n.after(100*time.Millisecond, func() { n.alter(p) })
		}
	})
}

// admissible is the change that a replica wants, without the nodes for which
// the controller would refuse all of it.
func (n *node) admissible(r *replica.Replica) *partition.Proposal {
	c := r.PendingISR()
	if c == nil {
		return nil
	}
	var absent []int32
	for _, m := range c.ISR {
		b, ok := n.core.Image().Broker(m.Node)
		anew := ok && m.BrokerEpoch != 0 && m.BrokerEpoch != b.Epoch
		if !ok || b.Fenced || anew {
			absent = append(absent, m.Node)
		}
		if anew && !b.Fenced {
			r.Registered(m.Node, b.Epoch)
		}
	}
	if len(absent) == 0 {
		return c
	}
	return r.Exclude(c, absent)
}

// tickReplicas has leaders look for followers that lag.
func (n *node) tickReplicas() {
	for _, p := range n.parts {
		if p.replica != nil && p.state.Leader == n.id {
			p.replica.Tick()
		}
	}
	background := n.background
	n.background = nil
	for _, s := range background {
		if !s.part.committed() { // it would wait until that is so
			n.background = append(n.background, s)
			continue
		}
		n.w.note("snapshot", n.id, int64(s.part.number))
		s.take()
	}
}

// Led implements replication.Leaders.
func (n *node) Led(id plog.ID) (replication.Led, bool) {
	if !n.started || int(id.Partition) >= len(n.parts) {
		return nil, false
	}
	p := n.parts[id.Partition]
	if p.replica == nil || p.state.Leader != n.id {
		return nil, false
	}
	return led{Replica: p.replica, n: n, part: p}, true
}

// led is a replica as its followers see it.
type led struct {
	*replica.Replica
	n    *node
	part *part
}

// Streams keeps followers' requests open, except in the runs that play an older release.
func (l led) Streams() bool { return l.n.w.o.Seed%4 != 0 }

// Throttle implements replication.Throttled, as the broker does.
func (l led) Throttle(follower int32) (*replication.Pace, int64) {
	s := &l.part.state
	if s.Throttle == 0 || l.n.w.healing || slices.Contains(s.ISR, follower) || !slices.Contains(s.Target, follower) {
		return nil, 0
	}
	if l.WaitsFor(follower) || slices.Contains(s.Former, follower) && slices.Contains(l.n.evictions(l.part).Nodes, follower) {
		return nil, 0
	}
	l.n.w.report.ThrottledFetches++
	return l.n.pace, s.Throttle
}
