package server

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/forward"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/replica"
)

const (
	// rolesParallel is how many replicas take up a role at once: opening one
	// reads its log's tail.
	rolesParallel = 16
	// isrTick is how often leaders look for followers that lag.
	isrTick = time.Second
	// fullTick replaces it while a node's disk is full.
	fullTick = 200 * time.Millisecond
	// castPause is the wait before a role that could not be taken is tried
	// again.
	castPause = time.Second
	// proposalPause is the wait before a proposal is repeated.
	proposalPause = 100 * time.Millisecond
)

// partQueue holds partitions that need a look, each at most once: what is to be
// done is seen then, so that nothing old is done.
type partQueue struct {
	mu     sync.Mutex
	queued map[*part]*entry
	wake   chan struct{}
}

func newPartQueue() partQueue {
	return partQueue{queued: map[*part]*entry{}, wake: make(chan struct{}, 1)}
}

// add never blocks: replicas call it under their lock.
func (q *partQueue) add(e *entry, p *part) {
	q.mu.Lock()
	q.queued[p] = e
	q.mu.Unlock()
	select {
	case q.wake <- struct{}{}:
	default:
	}
}

func (q *partQueue) empty() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.queued) == 0
}

func (q *partQueue) take() map[*part]*entry {
	q.mu.Lock()
	defer q.mu.Unlock()
	queued := q.queued
	q.queued = map[*part]*entry{}
	return queued
}

// casting gives partitions their roles in replication until Close. Rounds
// follow each other, so that one partition's changes are never concurrent.
func (b *Broker) casting() {
	for {
		select {
		case <-b.roles.wake:
			var g errgroup.Group
			g.SetLimit(rolesParallel)
			for p, e := range b.roles.take() {
				g.Go(func() error {
					if err := b.cast(e, p); err != nil && b.ctx.Err() == nil {
						b.o.Logger.Warn("a replica can't take its role yet", "topic", e.topic.Name,
							"partition", p.number, "error", err)
						b.castAgain(e, p)
					}
					return nil
				})
			}
			_ = g.Wait()
		case <-b.ctx.Done():
			return
		}
	}
}

// castAgain has a partition cast once more in a while: no event may come that
// would.
func (b *Broker) castAgain(e *entry, p *part) {
	b.wg.Go(func() {
		if sleepFor(b.ctx, castPause) && b.dir.id(e.topic.ID) != nil {
			b.roles.add(e, p)
		}
	})
}

// cast follows the leader that the metadata names, or nobody, and removes a
// replica that is assigned elsewhere.
func (b *Broker) cast(e *entry, p *part) error {
	s, id := p.state.Load(), logID(e.topic.ID, p.number)
	if b.peers == nil {
		return nil
	}
	if !b.assigned(s) {
		b.peers.Unfollow(id)
		p.following = nil
		if again, err := b.assignedAgain(e, p); again || err != nil {
			return err // what the metadata have and this node does not show yet has it cast once more
		}
		return b.discard(e, p)
	}
	if p.corrupt.Load() {
		if done, err := b.replace(e, p); !done {
			return err
		}
		s = p.state.Load()
	}
	if !b.holds(s) && p.following == nil {
		return nil // the only replica: opened when it is first used
	}
	r, err := b.replicaOf(e, p)
	if err != nil {
		return err
	}
	if s.Leader == b.o.Node || s.Leader == 0 {
		b.peers.Unfollow(id)
		p.following = nil
		return nil
	}
	if f := p.following; f != nil && f.leader == s.Leader && f.replica == r {
		return nil
	}
	p.following = &following{leader: s.Leader, replica: r}
	b.peers.Follow(id, s.Leader, followed{
		Replica: r, id: id, topic: e.topic.Name, traces: b.replicates, metrics: b.o.Metrics,
		committed: func(hw int64) { b.noteCommitted(e, p, hw) },
	})
	p.mu.Lock()
	gone := p.gone
	p.mu.Unlock()
	if gone { // deleted meanwhile, by somebody who may have ended the following before it began
		b.peers.Unfollow(id)
	}
	return nil
}

// following is whom a partition is copied from, and into what.
type following struct {
	leader  NodeID
	replica *replica.Replica
}

// discard closes and deletes a replica that this node is not assigned any
// more, and does not follow.
func (b *Broker) discard(e *entry, p *part) error {
	p.discarding.Store(true) // nobody opens the log that goes
	defer p.discarding.Store(false)
	if err := b.retire(p); err != nil {
		return err
	}
	id := logID(e.topic.ID, p.number)
	if _, ok := b.store.Log(id); !ok {
		return nil
	}
	b.o.Logger.Info("removing a replica that is assigned elsewhere", "topic", e.topic.Name, "partition", p.number)
	return b.store.Delete(b.ctx, id)
}

// assignedAgain tells whether the newest metadata assign a partition to this
// node, which shows that they don't: then the leader may have heard enough of
// the log since to count on it.
func (b *Broker) assignedAgain(e *entry, p *part) (again bool, err error) {
	if _, ok := b.store.Log(logID(e.topic.ID, p.number)); !ok || b.o.Mutation.OldAssignment {
		return false, nil
	}
	ctx, cancel := context.WithTimeout(b.ctx, leaveTime)
	defer cancel()
	if err := b.awaitCommitted(ctx); err != nil {
		return false, fmt.Errorf("see whether the replica is assigned again: %w", err)
	}
	b.meta.View(func(img *meta.Image) {
		if t, ok := img.TopicByID(e.topic.ID); ok && int(p.number) < len(t.Partitions) {
			again = b.assigned(&t.Partitions[p.number])
		}
	})
	return again, nil
}

// proposing carries replicas' proposals to the controller until Close.
func (b *Broker) proposing() {
	t := time.NewTicker(isrTick)
	defer t.Stop()
	for {
		select {
		case <-b.isr.wake:
			var g errgroup.Group
			g.SetLimit(rolesParallel)
			for p, e := range b.isr.take() {
				g.Go(func() error { b.proposeISR(e, p); return nil })
			}
			_ = g.Wait()
		case <-t.C:
			full := b.fullNodes()
			b.tickLed(full)
			if len(full) > 0 {
				t.Reset(fullTick)
			} else {
				t.Reset(isrTick)
			}
		case <-b.ctx.Done():
			return
		}
	}
}

// fullNodes are the nodes that the controller has drained because their disks are full.
func (b *Broker) fullNodes() (full []NodeID) {
	b.meta.View(func(img *meta.Image) {
		for _, n := range img.Brokers() {
			if _, valid := img.Full(&n); valid {
				full = append(full, n.ID)
			}
		}
	})
	return full
}

// tickLed has every leader of more than one replica look for laggards.
func (b *Broker) tickLed(full []NodeID) {
	for _, e := range b.dir.all() {
		for _, n := range e.led {
			p := e.parts[n]
			if r := p.replica.Load(); r != nil && b.holds(p.state.Load()) {
				r.SetFullNodes(full)
				r.Tick()
			}
		}
	}
}

// proposeISR asks the controller for the change of the ISR that a replica wants.
// It is repeated until the outcome is known: what it would add counts until
// then, and no acknowledgement waits for less.
func (b *Broker) proposeISR(e *entry, p *part) {
	r := p.replica.Load()
	if r == nil {
		return
	}
	proposal := b.admissible(r, p)
	if proposal == nil {
		return
	}
	cmd := &meta.AlterPartition{
		TopicID: e.topic.ID, Partition: p.number, Leader: b.o.Node, BrokerEpoch: b.Epoch(),
		LeaderEpoch: proposal.LeaderEpoch, PartitionEpoch: proposal.PartitionEpoch, MinISR: proposal.MinISR,
	}
	for _, m := range proposal.ISR {
		cmd.ISR = append(cmd.ISR, m.Node)
		cmd.ISREpochs = append(cmd.ISREpochs, m.BrokerEpoch)
	}
	isr := p.state.Load().ISR // read before it changes
	b.Yield(b.ctx, cmd)
	_, err := b.propose(b.ctx, cmd)
	switch {
	case err == nil:
		r.ProposalStands(proposal) // until the metadata shows it here
		b.countISR(len(isr), len(cmd.ISR))
		b.o.Logger.Info("in-sync replicas changed", "topic", e.topic.Name, "partition", p.number,
			"isr", cmd.ISR, "epoch", cmd.LeaderEpoch)
		return
	case errors.Is(err, ErrOutcomeUnknown):
		r.ProposalStands(proposal)
	default:
		b.o.Logger.Debug("change of in-sync replicas refused", "topic", e.topic.Name,
			"partition", p.number, "isr", cmd.ISR, "error", err)
		r.ProposalFailed(proposal)
	}
	if r.PendingISR() == nil {
		return
	}
	b.wg.Go(func() {
		if sleepFor(b.ctx, proposalPause) && b.dir.id(e.topic.ID) != nil {
			b.isr.add(e, p)
		}
	})
}

// admissible is the change that a replica wants, without the replicas that the
// controller would refuse, and all else with them: those taken for dead, and
// incarnations that are no longer registered. It adds none while the leader has yet to see
// a member's log. Nil if nothing is to be asked for.
func (b *Broker) admissible(r *replica.Replica, of *part) *partition.Proposal {
	p := r.PendingISR()
	if p == nil {
		return nil
	}
	var absent []NodeID
	anew := map[NodeID]uint64{} // live ones, and their broker epochs
	b.meta.View(func(img *meta.Image) {
		for _, m := range p.ISR {
			n, ok := img.Broker(m.Node)
			registered := ok && m.BrokerEpoch != 0 && m.BrokerEpoch != n.Epoch
			if !ok || n.Fenced || registered {
				absent = append(absent, m.Node)
			}
			if registered && !n.Fenced {
				anew[m.Node] = n.Epoch
			}
		}
	})
	for id, epoch := range anew {
		r.Registered(id, epoch)
	}
	if of.check.awaitsMember(b.o.Node, of.state.Load()) {
		absent = of.state.Load().Replicas
	}
	if len(absent) == 0 {
		return p
	}
	return r.Exclude(p, absent)
}

func sleepFor(ctx context.Context, d time.Duration) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-ctx.Done():
		return false
	}
}

// awaitEverywhere returns when every live node shows the metadata up to index:
// a topic that was created is there wherever it is asked for. Nodes that are
// taken for dead meanwhile are not waited for.
func (b *Broker) awaitEverywhere(ctx context.Context, index uint64) error {
	if b.peers == nil {
		return nil
	}
	g, ctx := errgroup.WithContext(ctx)
	for _, id := range b.registered() {
		if id == b.o.Node {
			continue
		}
		g.Go(func() error {
			for !b.fenced(id) {
				try, cancel := context.WithTimeout(ctx, time.Second)
				err := b.peers.Leader(id).Visible(try, index)
				cancel()
				if err == nil {
					return nil
				}
				if !sleepFor(ctx, failoverPause) {
					return fmt.Errorf("%w: node %d has not applied the change yet: %w", ErrOutcomeUnknown, id, err)
				}
			}
			return nil
		})
	}
	return g.Wait()
}

// trimFollowers returns when no electable replica would serve records below start:
// one of them may lead next, and what was deleted would be back.
func (b *Broker) trimFollowers(ctx context.Context, e *entry, p *part, start int64) error {
	if err := b.trimISR(ctx, e, p, start); err != nil {
		return err
	}
	return b.recordTrim(ctx, e, p, start)
}

func (b *Broker) trimISR(ctx context.Context, e *entry, p *part, start int64) error {
	g, ctx := errgroup.WithContext(ctx)
	for _, id := range p.state.Load().ISR {
		if id == b.o.Node {
			continue
		}
		g.Go(func() error {
			for slices.Contains(p.state.Load().ISR, id) && b.dir.id(e.topic.ID) != nil { // deleted: nothing comes back
				try, cancel := context.WithTimeout(ctx, time.Second)
				err := b.peers.Leader(id).Trimmed(try, logID(e.topic.ID, p.number), start)
				cancel()
				if err == nil || errors.Is(err, forward.ErrMalformed) { // an older node learns of it as it follows
					return nil
				}
				if !sleepFor(ctx, failoverPause) {
					return fmt.Errorf("%w: node %d still has the records: %w", ErrOutcomeUnknown, id, err)
				}
			}
			return nil
		})
	}
	return g.Wait()
}

// Epoch is this process's broker epoch, 0 before it registered.
func (b *Broker) Epoch() uint64 { return b.epoch.Load() }
