package group

import (
	"slices"
	"time"
)

// newMemberWait replaces the session timeout of a new member while it waits for its first generation.
const newMemberWait = 5 * time.Minute

// onJoin handles a JoinGroup request from a new or an existing member.
func (g *Group) onJoin(now int64, e *Join) {
	if err := g.checkJoin(e); err != nil {
		g.rejectJoin(e, err)
		return
	}
	if e.MemberID == "" {
		g.joinNew(now, e)
		return
	}
	if _, issued := g.pending[e.MemberID]; issued && e.Instance == "" {
		delete(g.pending, e.MemberID)
		g.add(now, e, e.MemberID)
		g.rebalance(now)
		return
	}
	m, err := g.find(e.MemberID, e.Instance)
	if err != nil {
		g.rejectJoin(e, err)
		return
	}
	same := sameProtocols(m.protocols, e.Protocols)
	switch {
	case g.state == Completing && same, g.state == Stable && same && m.id != g.leader:
		// Nothing changed; the member probably lost the response. Resend it without a rebalance.
		g.update(m, e)
		m.keepAlive(now)
		g.replyJoin(e.Token, m)
	default:
		g.update(m, e)
		g.parkJoin(now, m, e.Token)
		g.rebalance(now)
	}
}

func (g *Group) rejectJoin(e *Join, err error) {
	g.reply(Reply{Token: e.Token, Err: err, MemberID: e.MemberID, Generation: -1})
}

// checkJoin validates a join's session timeout and its protocols against those of the other members.
func (g *Group) checkJoin(e *Join) error {
	switch {
	case !g.cfg.allowsSession(e.Session, e.Token == hostedToken):
		return ErrInvalidSession
	case e.ProtocolType == "" || len(e.Protocols) == 0:
		return ErrInconsistentProtocol
	case len(g.members) == 0:
		return nil
	case e.ProtocolType != g.protocolType:
		return ErrInconsistentProtocol
	}
	for _, p := range e.Protocols {
		if g.allSupport(p.Name, e.MemberID) {
			return nil
		}
	}
	return ErrInconsistentProtocol
}

// allSupport reports whether all members, other than the one with id except, support the protocol.
func (g *Group) allSupport(protocol, except string) bool {
	for id, m := range g.members {
		if id != except && !m.supports(protocol) {
			return false
		}
	}
	return true
}

// joinNew handles a join without a member id. A restarted static member replaces its old entry.
func (g *Group) joinNew(now int64, e *Join) {
	old := g.members[g.static[e.Instance]]
	switch {
	case e.Instance != "" && old != nil:
		g.replace(now, e, old)
	case len(g.members)+len(g.pending) >= g.cfg.MaxMembers:
		g.rejectJoin(e, ErrFull)
	case e.Instance == "" && e.RequireKnown:
		g.pending[e.NewID] = now + e.Session.Milliseconds()
		g.reply(Reply{Token: e.Token, Err: ErrMemberIDRequired, MemberID: e.NewID, Generation: -1})
	default:
		g.add(now, e, e.NewID)
		g.rebalance(now)
	}
}

// add creates a member, whose join then waits for the next generation.
func (g *Group) add(now int64, e *Join, id string) {
	m := &member{id: id, instance: e.Instance, isNew: true}
	g.update(m, e)
	if len(g.members) == 0 {
		g.protocolType = e.ProtocolType
	}
	if g.leader == "" {
		g.leader = id
	}
	g.members[id] = m
	g.order = append(g.order, id)
	if e.Instance != "" {
		g.static[e.Instance] = id
	}
	g.memberAdded = true
	g.parkJoin(now, m, e.Token)
}

// replace gives a static member's place in the group to its restarted process, under a new member id (KIP-345). A
// stable group rebalances only if it must switch protocols, or if the member is an HTTP consumer with different topics.
// A Kafka client's join metadata is not compared: it usually lists the owned partitions, so it differs after a restart.
func (g *Group) replace(now int64, e *Join, old *member) {
	for _, waiting := range []Token{old.join, old.sync} {
		if waiting != 0 {
			g.reply(Reply{Token: waiting, Err: ErrFencedInstance, MemberID: old.id, Generation: -1})
		}
	}
	m := *old
	m.id, m.join, m.sync = e.NewID, 0, 0
	delete(g.members, old.id)
	g.members[m.id] = &m
	g.order[slices.Index(g.order, old.id)] = m.id
	g.static[e.Instance] = m.id
	leader := g.leader
	if leader == old.id {
		g.leader = m.id
	}
	g.update(&m, e)
	if g.state != Stable || g.selectProtocol() != g.protocol || m.hosted() && !old.sameTopics(&m) {
		g.parkJoin(now, &m, e.Token)
		g.rebalance(now)
		return
	}
	m.keepAlive(now)
	r := g.joinReply(e.Token, &m)
	switch {
	case m.id != g.leader:
	case e.MaySkip:
		r.SkipAssignment, r.Members = true, g.joinedMembers()
	default:
		r.Leader = leader // name the old id as leader, so that the client does not compute an unused assignment
	}
	// Store the new id before replying, so that the next coordinator knows it after a failover.
	m.idStoreSeq = g.store(g.metadata())
	g.deferred[m.idStoreSeq] = r
}

// update copies the client details, timeouts and protocols from a join to the member.
func (g *Group) update(m *member, e *Join) {
	m.clientID, m.host, m.session, m.rebalance = e.ClientID, e.Host, e.Session, e.Rebalance
	m.protocols = e.Protocols
}

// parkJoin holds a member's JoinGroup request until the rebalance completes. If an earlier request of that
// member is still waiting, its connection must have been lost, so it fails with ErrRebalance.
func (g *Group) parkJoin(now int64, m *member, t Token) {
	if m.join != 0 {
		g.reply(Reply{Token: m.join, Err: ErrRebalance, MemberID: m.id, Generation: -1})
	}
	m.join = t
	m.keepAlive(now)
	if m.isNew {
		m.expires = now + newMemberWait.Milliseconds()
	}
}

// rebalance enters the Preparing state unless the group is already in it, and ends the join phase if possible.
func (g *Group) rebalance(now int64) {
	if g.state != Preparing {
		g.interruptSyncs(now)
		g.initial = g.state == Empty && g.cfg.InitialDelay > 0 && !g.allHosted()
		g.enter(now, Preparing)
		wait := g.longestRebalance()
		g.joinDeadline, g.delayLeft = now+wait.Milliseconds(), 0
		if g.initial {
			g.delayLeft = max(wait-g.cfg.InitialDelay, 0)
			g.joinDeadline = now + g.cfg.InitialDelay.Milliseconds()
		}
		g.memberAdded = false
	}
	g.tryComplete(now)
}

// interruptSyncs fails the waiting syncs with ErrRebalance. It restarts those members' sessions,
// because they could not send heartbeats while they waited.
func (g *Group) interruptSyncs(now int64) {
	g.storing, g.pendingAssignment = 0, nil
	for _, id := range g.order {
		m := g.members[id]
		m.syncDeadline = 0
		if m.sync != 0 {
			g.reply(Reply{Token: m.sync, Err: ErrRebalance})
			m.sync = 0
			m.keepAlive(now)
		}
	}
}

func (g *Group) longestRebalance() (d time.Duration) {
	for _, m := range g.members {
		d = max(d, m.rebalance)
	}
	return d
}

// tryComplete ends the Preparing state once all members have joined or the deadline has passed.
func (g *Group) tryComplete(now int64) {
	if g.state != Preparing {
		return
	}
	if now < g.joinDeadline {
		if g.initial && len(g.members) > 0 || len(g.pending) > 0 || !g.allJoined() {
			return
		}
	} else if g.initial && g.memberAdded && g.delayLeft > 0 {
		// Members are still arriving: extend the initial delay, up to the rebalance timeout.
		d := min(g.cfg.InitialDelay, g.delayLeft)
		g.delayLeft, g.memberAdded = g.delayLeft-d, false
		g.joinDeadline = now + d.Milliseconds()
		return
	}
	g.complete(now)
}

func (g *Group) allJoined() bool {
	for _, m := range g.members {
		if m.join == 0 {
			return false
		}
	}
	return true
}

// complete starts the next generation with the members that have rejoined. A static member that has
// not rejoined is kept until its session expires.
func (g *Group) complete(now int64) {
	for _, id := range slices.Clone(g.order) {
		if m := g.members[id]; m.join == 0 && (m.instance == "" || m.expires <= now) {
			g.remove(m)
		}
	}
	if g.electLeader(); len(g.members) > 0 && g.members[g.leader].join == 0 {
		g.joinDeadline = now + g.longestRebalance().Milliseconds() // no member has rejoined, so none can lead yet
		return
	}
	g.generation = max(g.generation+1, 1)
	if len(g.members) == 0 {
		g.protocol, g.leader = "", ""
		g.enter(now, Empty)
		g.store(g.metadata())
		return
	}
	g.protocol = g.selectProtocol()
	g.enter(now, Completing)
	for _, id := range g.order {
		m := g.members[id]
		m.assignment, m.formerEpoch = nil, 0
		m.syncDeadline = now + max(m.rebalance, m.session).Milliseconds()
		if m.join == 0 {
			continue
		}
		m.isNew = false
		m.keepAlive(now)
		if m.hosted() {
			g.syncHosted(m)
			continue
		}
		g.replyJoin(m.join, m)
		m.join = 0
	}
}

// electLeader keeps the current leader if it has rejoined, and otherwise picks the oldest member that has.
func (g *Group) electLeader() {
	if m := g.members[g.leader]; m != nil && m.join != 0 {
		return
	}
	for _, id := range g.order {
		if g.members[id].join != 0 {
			g.leader = id
			return
		}
	}
}

// selectProtocol picks the protocol by vote. Each member votes for the first of its protocols that
// all members support. The leader's order of preference breaks ties.
func (g *Group) selectProtocol() string {
	votes := make(map[string]int)
	for _, id := range g.order {
		for _, p := range g.members[id].protocols {
			if g.allSupport(p.Name, "") {
				votes[p.Name]++
				break
			}
		}
	}
	best := ""
	for _, p := range g.members[g.leader].protocols {
		if votes[p.Name] > votes[best] {
			best = p.Name
		}
	}
	for _, id := range g.order { // fallback if none of the leader's protocols got a vote
		for _, p := range g.members[id].protocols {
			if best == "" && votes[p.Name] > 0 {
				best = p.Name
			}
		}
	}
	return best
}

// replyJoin responds to a join with the current generation. While the group awaits the assignment,
// the leader also gets the member list.
func (g *Group) replyJoin(t Token, m *member) { g.reply(g.joinReply(t, m)) }

func (g *Group) joinReply(t Token, m *member) Reply {
	r := Reply{
		Token: t, MemberID: m.id, Generation: g.generation, Leader: g.leader,
		ProtocolType: g.protocolType, Protocol: g.protocol,
	}
	if m.id == g.leader && g.state == Completing {
		r.Members = g.joinedMembers()
	}
	return r
}

// joinedMembers returns the member list from which the leader computes the assignment.
func (g *Group) joinedMembers() (list []Joined) {
	for _, id := range g.order {
		m := g.members[id]
		list = append(list, Joined{MemberID: m.id, Instance: m.instance, Metadata: m.metadata(g.protocol)})
	}
	return list
}
