package server

import (
	"errors"
	"time"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/replica"
)

const (
	// isrTick is how often leaders check for lagging followers.
	isrTick = time.Second
	// fullTick replaces it while a node's disk is full.
	fullTick = 200 * time.Millisecond
	// proposalRetryDelay is the wait before a proposal is retried.
	proposalRetryDelay = 100 * time.Millisecond
)

// isrLoop sends the leaders' ISR changes to the controller, and has them check for lagging
// followers, until Close.
func (b *Broker) isrLoop() {
	t := time.NewTicker(isrTick)
	defer t.Stop()
	for {
		select {
		case <-b.isr.wake:
			b.isr.process(b.proposeISR)
		case <-t.C:
			full := b.fullNodes()
			b.tickLeaders(full)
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

// tickLeaders has each replicated partition that this node leads check for lagging followers.
func (b *Broker) tickLeaders(full []NodeID) {
	for _, e := range b.cache.all() {
		for _, n := range e.led {
			p := e.partitions[n]
			if r := p.replica.Load(); r != nil && b.replicatedHere(p.state.Load()) {
				r.SetFullNodes(full)
				r.Tick()
			}
		}
	}
}

// proposeISR proposes a leader's pending ISR change, and retries until the outcome is known.
// Until then, acknowledgments also wait for the replicas that the change would add.
func (b *Broker) proposeISR(e *topicEntry, p *partitionEntry) {
	r := p.replica.Load()
	if r == nil {
		return
	}
	proposal := b.admissibleProposal(r, p)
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
		r.ProposalStands(proposal) // until the cache reflects it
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
	if r.PendingISR() != nil {
		b.requeueAfter(proposalRetryDelay, &b.isr, e, p)
	}
}

// admissibleProposal returns a leader's pending ISR change, or nil if there is nothing to
// propose. It leaves out fenced replicas and those with a stale broker epoch, for which the
// controller would reject the whole change. It adds no replica while an unconfirmed leader has
// not seen the log of every ISR member.
func (b *Broker) admissibleProposal(r *replica.Replica, of *partitionEntry) *partition.Proposal {
	p := r.PendingISR()
	if p == nil {
		return nil
	}
	var absent []NodeID
	restarted := map[NodeID]uint64{} // the broker epochs of live nodes that have registered again
	b.meta.View(func(img *meta.Image) {
		for _, m := range p.ISR {
			n, ok := img.Broker(m.Node)
			registered := ok && m.BrokerEpoch != 0 && m.BrokerEpoch != n.Epoch
			if !ok || n.Fenced || registered {
				absent = append(absent, m.Node)
			}
			if registered && !n.Fenced {
				restarted[m.Node] = n.Epoch
			}
		}
	})
	for id, epoch := range restarted {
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
