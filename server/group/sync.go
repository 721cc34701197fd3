package group

import "fmt"

// onSync handles a SyncGroup request. Unless the group is already stable, the reply waits until the
// leader's assignment has been received and stored.
func (g *Group) onSync(now int64, e *Sync) {
	m, err := g.find(e.MemberID, e.Instance)
	switch {
	case err != nil:
	case g.state == Empty:
		err = ErrUnknownMember
	case e.Generation != g.generationOf(m):
		err = ErrIllegalGeneration
	case m.formerEpoch != 0: // the member was not told the group's protocol
		err = ErrRebalance
	case e.ProtocolType != "" && e.ProtocolType != g.protocolType, e.Protocol != "" && e.Protocol != g.protocol:
		err = ErrInconsistentProtocol
	case g.state == Preparing:
		err = ErrRebalance
	case g.ledByHosted() && !m.hosted(): // Share gives no partitions to a member whose subscription it cannot decode
		if _, invalid := ParseSubscription(m.metadata(g.protocol)); invalid != nil {
			err = fmt.Errorf("%w: %v", ErrInconsistentProtocol, invalid)
		}
	}
	if err != nil {
		g.reply(Reply{Token: e.Token, Err: err})
		return
	}
	m.keepAlive(now)
	m.syncDeadline = 0
	if g.state == Stable {
		g.replySync(e.Token, m)
		return
	}
	if m.sync != 0 { // the member's earlier SyncGroup request must have lost its connection
		g.reply(Reply{Token: m.sync, Err: ErrRebalance})
	}
	m.sync = e.Token
	if m.id != g.leader || g.storing != 0 {
		return
	}
	g.pendingAssignment = make(map[string][]byte, len(g.members))
	for id := range g.members {
		g.pendingAssignment[id] = append([]byte{}, e.Assignments[id]...)
	}
	md := g.metadata()
	for i := range md.Members {
		md.Members[i].Assignment = g.pendingAssignment[md.Members[i].ID]
	}
	g.storing = g.store(md)
}

func (g *Group) store(md *Metadata) (seq uint64) {
	g.lastSeq++
	g.out = append(g.out, Store{Seq: g.lastSeq, Metadata: md, Records: tombstones(g.obsolete)})
	return g.lastSeq
}

// onStored handles the result of writing the group's metadata to the log. It sends the stored assignment to
// the members that wait in SyncGroup, or starts a rebalance if the write failed.
func (g *Group) onStored(now int64, e *Stored) {
	if e.Err == nil {
		g.obsolete = nil
	}
	if r, waits := g.deferred[e.Seq]; waits {
		delete(g.deferred, e.Seq)
		g.idStored(now, e)
		if e.Err != nil {
			r = Reply{Token: r.Token, Err: e.Err, MemberID: r.MemberID, Generation: -1}
		}
		g.reply(r)
		return
	}
	if g.storing != e.Seq {
		return // the write was for a generation that has ended, or for an empty group
	}
	next := g.pendingAssignment
	g.storing, g.pendingAssignment = 0, nil
	if e.Err != nil {
		for _, id := range g.order {
			if m := g.members[id]; m.sync != 0 {
				g.reply(Reply{Token: m.sync, Err: e.Err})
				m.sync = 0
			}
		}
		g.rebalance(now)
		return
	}
	g.enter(now, Stable)
	for _, id := range g.order {
		m := g.members[id]
		m.assign(next[id])
		if m.sync != 0 {
			m.keepAlive(now)
			g.replySync(m.sync, m)
			m.sync = 0
		}
	}
}

// idStored handles the result of writing a restarted static member's new member id to the log. If the write
// failed for an HTTP consumer, the group rebalances, so that the id is written again with the next generation.
func (g *Group) idStored(now int64, e *Stored) {
	for _, id := range g.order {
		m := g.members[id]
		if m.idStoreSeq != e.Seq {
			continue
		}
		m.idStoreSeq = 0
		if e.Err != nil && m.hosted() {
			g.rebalance(now)
		}
		return
	}
}

func (g *Group) replySync(t Token, m *member) {
	g.reply(Reply{
		Token: t, MemberID: m.id, Assignment: m.assignment, ProtocolType: g.protocolType, Protocol: g.protocol,
	})
}
