package server

import (
	"errors"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/replica"
)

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
