package hosted

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/forward"
	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/internal/metadata/metalog"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/replica"
)

const (
	// isrTick is how often leaders check for lagging followers.
	isrTick = time.Second
	// fullTick replaces isrTick while a node's disk is full.
	fullTick = 200 * time.Millisecond
)

// isrLoop proposes the leaders' ISR changes, and has them check for lagging followers, until Close.
func (h *Replicas) isrLoop() {
	t := time.NewTicker(isrTick)
	defer t.Stop()
	for {
		select {
		case <-h.isr.wake:
			h.proposeISR(h.isr.take())
		case <-t.C:
			full := h.fullNodes()
			h.tickLeaders(full)
			if len(full) > 0 {
				t.Reset(fullTick)
			} else {
				t.Reset(isrTick)
			}
		case <-h.ctx.Done():
			return
		}
	}
}

// fullNodes are the nodes that the controller has drained because their disks are full.
func (h *Replicas) fullNodes() (full []domain.NodeID) {
	h.meta.View(func(img *meta.Image) {
		for _, n := range img.Brokers() {
			if _, valid := img.Full(&n); valid {
				full = append(full, n.ID)
			}
		}
	})
	return full
}

// tickLeaders has each replicated partition that this node leads check for lagging followers.
func (h *Replicas) tickLeaders(full []domain.NodeID) {
	for _, e := range h.cache.All() {
		for _, n := range e.Led {
			p := e.Partitions[n]
			if r := p.Replica(); r != nil && h.replicatedHere(p.State()) {
				r.SetFullNodes(full)
				r.Tick()
			}
		}
	}
}

// isrChange is a leader's pending ISR change.
type isrChange struct {
	entry    *TopicEntry
	part     *PartitionEntry
	replica  *replica.Replica
	proposal *partition.Proposal
	cmd      *meta.AlterPartition
	shrinks  bool
}

// proposeISR proposes the leaders' pending ISR changes together, and retries each until its outcome is known.
// Until then, acknowledgments also wait for the replicas that the change would add.
func (h *Replicas) proposeISR(parts map[*PartitionEntry]*TopicEntry) {
	var changes []*isrChange
	var cmds []meta.PartitionCommand
	for p, e := range parts {
		if c := h.pendingChange(e, p); c != nil {
			changes, cmds = append(changes, c), append(cmds, c.cmd)
		}
	}
	errs := h.meta.ProposeEach(h.ctx, cmds, func(ctx context.Context, cmd meta.Command) (meta.Result, error) {
		h.Yield(ctx, cmd)
		return h.meta.Propose(ctx, cmd)
	})
	for i, c := range changes {
		h.settleChange(c, errs[i])
	}
}

// pendingChange returns nil if a partition has no ISR change to propose.
func (h *Replicas) pendingChange(e *TopicEntry, p *PartitionEntry) *isrChange {
	r := p.Replica()
	if r == nil {
		return nil
	}
	proposal := h.admissibleProposal(r, p)
	if proposal == nil {
		return nil
	}
	cmd := &meta.AlterPartition{
		TopicID: e.Topic.ID, Partition: p.Number, Leader: h.o.Node, BrokerEpoch: h.nodes.Epoch(),
		LeaderEpoch: proposal.LeaderEpoch, PartitionEpoch: proposal.PartitionEpoch, MinISR: proposal.MinISR,
	}
	for _, m := range proposal.ISR {
		cmd.ISR = append(cmd.ISR, m.Node)
		cmd.ISREpochs = append(cmd.ISREpochs, m.BrokerEpoch)
	}
	isr := p.State().ISR // read before it changes
	if slices.ContainsFunc(cmd.ISR, func(id domain.NodeID) bool { return !slices.Contains(isr, id) }) {
		// Fetches do not report a log start, so a joining replica may have missed a trim. It repeats the trim if it is
		// elected. The start is read while the proposal is pending, so any later trim waits for that replica.
		own := h.DescribeLog(p, forward.LogQuery{ID: r.ID()})
		_, start := r.Remote()
		cmd.Trim = TrimOf(start, own.LastEpoch, p.State())
	}
	return &isrChange{entry: e, part: p, replica: r, proposal: proposal, cmd: cmd, shrinks: len(cmd.ISR) < len(isr)}
}

// settleChange reports the outcome of an ISR change to its replica.
func (h *Replicas) settleChange(c *isrChange, err error) {
	e, p, r, proposal, cmd := c.entry, c.part, c.replica, c.proposal, c.cmd
	switch {
	case err == nil:
		r.ProposalStands(proposal) // until the cache reflects it
		if c.shrinks {
			h.o.Metrics.ISRShrunk.Inc()
		} else {
			h.o.Metrics.ISRGrown.Inc()
		}
		h.o.Logger.Info("in-sync replicas changed", "topic", e.Topic.Name, "partition", p.Number,
			"isr", cmd.ISR, "epoch", cmd.LeaderEpoch)
		return
	case errors.Is(err, domain.ErrOutcomeUnknown):
		r.ProposalStands(proposal)
	default:
		h.o.Logger.Debug("change of in-sync replicas refused", "topic", e.Topic.Name,
			"partition", p.Number, "isr", cmd.ISR, "error", err)
		r.ProposalFailed(proposal)
	}
	if r.PendingISR() != nil {
		h.requeueAfter(metalog.ProposalRetryDelay, &h.isr, e, p)
	}
}

// admissibleProposal returns a leader's pending ISR change, or nil if there is nothing to
// propose. It leaves out fenced replicas and those with a stale broker epoch, for which the
// controller would reject the whole change. It adds no replica while an unconfirmed leader has
// not seen the log of every ISR member.
func (h *Replicas) admissibleProposal(r *replica.Replica, of *PartitionEntry) *partition.Proposal {
	p := r.PendingISR()
	if p == nil {
		return nil
	}
	var absent []domain.NodeID
	restarted := map[domain.NodeID]uint64{} // the broker epochs of live nodes that have registered again
	h.meta.View(func(img *meta.Image) {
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
	if of.check.awaitsMember(h.o.Node, of.State()) {
		absent = of.State().Replicas
	}
	if len(absent) == 0 {
		return p
	}
	return r.Exclude(p, absent)
}
