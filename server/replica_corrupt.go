package server

import (
	"context"
	"fmt"
	"time"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/storage/plog"
)

// roleRequestTimeout limits one metadata request during a role change, because the role
// changes of other partitions wait for it.
const roleRequestTimeout = 2 * time.Second

// Corrupt is the store's callback for a log whose synced data is unreadable. It does not
// block. If the partition has other replicas, this one leaves the ISR and is replicated again
// from the leader. reconcileLogs reports the logs that were already corrupt when the store was
// opened.
func (b *Broker) Corrupt(id plog.ID, _ error) {
	if e, p, err := b.local.partition(id); err == nil && b.replicatedHere(p.state.Load()) && !p.corrupt.Swap(true) {
		b.roles.add(e, p)
	}
}

// replaceCorrupt replaces a corrupt replica with an empty one. It moves the log aside only
// after this node has left the ISR, so the last in-sync replica is never touched. done is
// false if the partition stays as it is: permanently, or until the next attempt if there is an
// error.
func (b *Broker) replaceCorrupt(e *topicEntry, p *partitionEntry) (done bool, err error) {
	if s := p.state.Load(); s.Lost && b.inSync(s) && p.replica.Load() == nil && p.reportedLost {
		return false, nil // leaving again would only trigger another role change
	}
	id := logID(e.topic.ID, p.number)
	b.peers.Unfollow(id)
	p.following = nil
	if err := b.closeReplica(p); err != nil {
		// The final snapshot of an unreadable log may fail too, which does no harm.
		b.o.Logger.Warn("a corrupt replica did not close in order", "topic", e.topic.Name,
			"partition", p.number, "error", err)
	}
	ctx, cancel := context.WithTimeout(b.ctx, roleRequestTimeout)
	defer cancel()
	res, err := b.propose(ctx, &meta.LeaveISR{
		TopicID: e.topic.ID, Partition: p.number, Broker: b.o.Node, BrokerEpoch: b.Epoch(),
	})
	if err == nil {
		err = b.cache.awaitIndex(ctx, res.Index)
	}
	if err != nil {
		return false, fmt.Errorf("leave the in-sync replicas: %w", err)
	}
	s := p.state.Load()
	if p.reportedLost = b.inSync(s); p.reportedLost {
		b.o.Logger.Error("the last in-sync copy is corrupt: the partition is offline; restore it from a backup",
			"topic", e.topic.Name, "partition", p.number)
		return false, nil
	}
	incarnation := s.Incarnation
	if log, ok := b.store.Log(id); ok {
		incarnation = max(incarnation, log.Incarnation()+1)
	}
	if _, err := b.store.Create(id, logConfig(&e.values), incarnation); err != nil {
		return false, err
	}
	p.corrupt.Store(false)
	b.o.Logger.Warn("a corrupt replica is copied anew", "topic", e.topic.Name, "partition", p.number,
		"leader", s.Leader)
	return true, nil
}
