package group

import (
	"bytes"
	"cmp"
	"slices"
)

// Compare orders partitions by topic id, then by number.
func (p PartitionID) Compare(o PartitionID) int {
	return cmp.Or(bytes.Compare(p.Topic[:], o.Topic[:]), cmp.Compare(p.Partition, o.Partition))
}

// reached reports whether the member has fully reached the target assignment of the given epoch.
func (m *consumerMember) reached(epoch int32) bool { return m.state == reconciled && m.epoch == epoch }

// reconcile moves a member toward its target assignment. Progress stops while the member has yet to revoke
// partitions, or while other members still hold partitions of its target.
func (g *ConsumerGroup) reconcile(now int64, m *consumerMember, e *ConsumerHeartbeat) {
	if m.reached(g.targetEpoch) {
		return
	}
	next := *m
	switch {
	case m.state != unrevoked:
		g.advance(&next, m.epoch, e)
	case !e.Said || stillReads(e.Owned, m.revoking):
		return
	default:
		g.release(m, m.revoking)
		g.advance(&next, m.epoch+1, e)
	}
	if next.state == m.state && next.epoch == m.epoch && next.prevEpoch == m.prevEpoch &&
		samePartitions(next.assigned, m.assigned) && samePartitions(next.revoking, m.revoking) {
		return
	}
	next.dirty.current, next.revokeBy = true, 0
	if next.state == unrevoked {
		next.revokeBy = now + next.rebalance.Milliseconds()
	}
	for p := range next.assigned {
		g.holders[p] = m.id
	}
	*m = next
}

// stillReads reports whether owned includes a partition that must be revoked.
func stillReads(owned []PartitionID, revoking map[PartitionID]int32) bool {
	for _, p := range owned {
		if _, ok := revoking[p]; ok {
			return true
		}
	}
	return false
}

// advance takes a member one step toward its target assignment, once it has no revocation pending. If it
// must give up more partitions, it becomes unrevoked, in the given epoch. Otherwise it moves to
// g.targetEpoch, and gets each target partition that no other member holds.
func (g *ConsumerGroup) advance(m *consumerMember, epoch int32, e *ConsumerHeartbeat) {
	keep, drop := make(map[PartitionID]int32), make(map[PartitionID]int32)
	for p, since := range m.assigned {
		if _, wanted := m.target[p]; wanted {
			keep[p] = since
		} else {
			drop[p] = since
		}
	}
	if len(drop) > 0 && (!e.Said || stillReads(e.Owned, drop)) {
		m.state, m.assigned, m.revoking = unrevoked, keep, drop
		m.setEpoch(epoch)
		return
	}
	g.release(m, drop)
	m.state = reconciled
	for p := range m.target {
		if _, has := keep[p]; has {
			continue
		}
		if _, held := g.holders[p]; held {
			m.state = unreleased
			continue
		}
		keep[p] = g.targetEpoch
	}
	m.assigned, m.revoking = keep, map[PartitionID]int32{}
	m.setEpoch(g.targetEpoch)
}

// setEpoch moves a member to an epoch. The previous epoch is kept, because the member sends it
// again if the response is lost.
func (m *consumerMember) setEpoch(epoch int32) {
	if m.epoch != epoch {
		m.prevEpoch, m.epoch = m.epoch, epoch
	}
}

// MayCommit validates an offset commit. A member may commit with its current epoch. A Kafka client may also use an
// older epoch for partitions that it has held since then (KIP-1251). Outside of a transaction, a
// client that is not a member may commit only while the group is empty.
func (g *ConsumerGroup) MayCommit(now int64, c *Claim) error {
	if c.Generation < 0 && len(g.members) == 0 || c.Transactional && c.anonymous() {
		return nil
	}
	m := g.members[c.MemberID]
	switch {
	case m == nil:
		return ErrUnknownMember
	case c.Old && m.classic == nil:
		return ErrOldRequest
	case c.Generation != m.epoch && (Hosted(m.id) || !g.heldSince(m, c)):
		return m.wrongEpoch()
	}
	if m.classic != nil && !c.Transactional { // as in a classic group
		g.keepAlive(now, m)
	}
	return nil
}

// heldSince reports whether a member has held all partitions of a claim since the claim's epoch.
func (g *ConsumerGroup) heldSince(m *consumerMember, c *Claim) bool {
	if c.Generation > m.epoch || c.Generation < 0 {
		return false
	}
	for _, tp := range c.Partitions {
		t, ok := g.topics.Topic(tp.Topic)
		since, held := m.assigned[PartitionID{Topic: t.ID, Partition: tp.Partition}]
		if !held {
			since, held = m.revoking[PartitionID{Topic: t.ID, Partition: tp.Partition}]
		}
		if !ok || !held || since > c.Generation {
			return false
		}
	}
	return true
}

// wrongEpoch returns the error that the member's protocol has for a commit or fetch in another epoch.
func (m *consumerMember) wrongEpoch() error {
	if m.classic != nil {
		return ErrIllegalGeneration
	}
	return ErrStaleEpoch
}

// MayFetch validates an offset fetch. A member must send its current epoch. A non-member (generation -1, no
// id) may always fetch.
func (g *ConsumerGroup) MayFetch(c *Claim) error {
	if c.Generation < 0 && c.MemberID == "" {
		return nil
	}
	m := g.members[c.MemberID]
	switch {
	case m == nil:
		return ErrUnknownMember
	case c.Generation != m.epoch:
		return m.wrongEpoch()
	}
	return nil
}

// MayDeleteOffsets always returns nil, because the group knows every member's subscription.
func (g *ConsumerGroup) MayDeleteOffsets() error { return nil }

// Subscribed returns ErrSubscribed if a member subscribes to the topic. A topic that a member names need not exist.
func (g *ConsumerGroup) Subscribed(topic string) error {
	for _, m := range g.members {
		if _, named := slices.BinarySearch(m.names, topic); named || g.subscribed(m).has[topic] {
			return ErrSubscribed
		}
	}
	return nil
}
