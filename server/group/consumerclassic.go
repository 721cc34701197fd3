package group

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// classicMetadata holds what only a classic member of a ConsumerGroup has. It is replaced, never modified.
type classicMetadata struct {
	session   time.Duration
	protocols []Protocol // never empty
}

// Mixed reports whether the group has a member that uses the classic protocol or HTTP.
func (g *ConsumerGroup) Mixed() bool {
	for _, m := range g.members {
		if m.classic != nil {
			return true
		}
	}
	return false
}

// onClassicJoin handles JoinGroup, which moves a classic member toward its target assignment as a heartbeat moves
// other members. The reply does not wait for other members, and names no leader. Its generation is the member's epoch.
func (g *ConsumerGroup) onClassicJoin(now int64, e *Join) {
	m, sub, err := g.checkClassicJoin(e)
	switch {
	case err != nil:
		g.replyNow(Reply{Token: e.Token, Err: err, MemberID: e.MemberID, Generation: -1})
		return
	case e.MemberID == "" && e.Instance == "" && e.RequireKnown:
		g.replyNow(Reply{Token: e.Token, Err: ErrMemberIDRequired, MemberID: e.NewID, Generation: -1})
		return
	case e.MemberID == "": // a new process reads nothing yet
		sub.Owned = nil
	}
	m = g.joinClassic(now, m, e, &sub)
	m.revokeBy = m.classicDeadline(now)
	g.reply(Reply{
		Token: e.Token, MemberID: m.id, Generation: m.epoch, ProtocolType: consumerProtocol, Protocol: e.Protocols[0].Name,
	})
}

// checkClassicJoin validates a join. It returns the member that rejoins or is replaced, or nil for a new one.
// As in Kafka, the group keeps no list of issued ids, so a dynamic member may join with an unknown id.
func (g *ConsumerGroup) checkClassicJoin(e *Join) (m *consumerMember, sub classicSubscription, err error) {
	m = g.members[e.MemberID]
	switch {
	case !g.cfg.allowsSession(e.Session, false):
		err = ErrInvalidSession
	case Hosted(e.MemberID), e.MemberID != "" && len(g.members) == 0: // without an id, it converts the empty group
		err = ErrUnknownMember
	case e.Instance != "" && e.MemberID == "":
		m = g.members[g.static[e.Instance]]
	case e.Instance != "":
		err = g.checkInstance(e.MemberID, e.Instance)
	}
	if err == nil {
		err = g.checkClassicMember(m, e)
	}
	if err != nil {
		return nil, sub, err
	}
	sub, err = parseClassicSubscription(e.Protocols[0].Metadata)
	if err != nil {
		return nil, sub, fmt.Errorf("%w: %v", ErrInconsistentProtocol, err)
	}
	return m, sub, nil
}

// checkClassicMember checks that the group has room for a classic member that takes the place of m, which may be
// nil. All classic members must support a common assignor, which the group needs after a Downgrade.
func (g *ConsumerGroup) checkClassicMember(m *consumerMember, e *Join) error {
	common := func(p Protocol) bool {
		for _, other := range g.members {
			if other != m && other.classic != nil && !hasProtocol(other.classic.protocols, p.Name) {
				return false
			}
		}
		return true
	}
	switch {
	case m == nil && len(g.members) >= g.cfg.MaxMembers:
		return ErrFull
	case e.ProtocolType != consumerProtocol || !slices.ContainsFunc(e.Protocols, common):
		return ErrInconsistentProtocol
	case e.Protocols[0].Name == streamsAssignor:
		return fmt.Errorf("%w: Kafka Streams must run its own assignor", ErrInconsistentProtocol)
	}
	return g.checkClassicBytes(m, e)
}

// streamsAssignor is the assignor of Kafka Streams, whose members fail on an assignment without its user data.
const streamsAssignor = "stream"

// checkClassicBytes rejects a join that would make the classic members too large for the write of a Downgrade.
func (g *ConsumerGroup) checkClassicBytes(m *consumerMember, e *Join) error {
	size := g.classicBytes(cmp.Or(e.MemberID, e.NewID), e.Instance, e.ClientID, e.Protocols)
	if m != nil && m.classic != nil && size <= g.classicBytes(m.id, m.instance, m.clientID, m.classic.protocols) {
		return nil
	}
	for _, other := range g.members {
		if other != m && other.classic != nil {
			size += g.classicBytes(other.id, other.instance, other.clientID, other.classic.protocols)
		}
	}
	if size > maxConversionBytes {
		return fmt.Errorf("%w: its classic members would take %d bytes, and the limit is %d", ErrFull, size, maxConversionBytes)
	}
	return nil
}

// classicBytes estimates the size of a classic member's three records, without its partitions.
func (g *ConsumerGroup) classicBytes(id, instance, clientID string, protocols []Protocol) int {
	const fixedFields = 128
	size := fixedFields + 3*(len(g.id)+len(id)) + len(instance) + len(clientID)
	size += len(protocols[0].Metadata) // its topics are also stored as a list
	for _, p := range protocols {
		size += len(p.Name) + len(p.Metadata)
	}
	return size
}

// joinClassic applies a valid join to m, which is nil for a new member. The member releases the partitions
// that it must revoke and that sub does not list as owned.
func (g *ConsumerGroup) joinClassic(now int64, m *consumerMember, e *Join, sub *classicSubscription) *consumerMember {
	none := ""
	beat := ConsumerHeartbeat{
		MemberID: cmp.Or(e.MemberID, e.NewID), Instance: e.Instance, Rack: sub.rack, ClientID: e.ClientID, Host: e.Host,
		Rebalance: max(e.Rebalance, 0), Names: append([]string{}, sub.Topics...), Regex: &none, Assignor: &none,
		Owned: g.withTopicIDs(sub.Owned), Said: true,
	}
	m = g.ensureMember(m, &beat)
	if m.classic == nil || m.classic.session != e.Session || !sameProtocols(m.classic.protocols, e.Protocols) {
		m.classic, m.dirty.metadata = &classicMetadata{session: e.Session, protocols: e.Protocols}, true
	}
	g.progress(now, m, &beat, m.update(&beat))
	return m
}

// classicDeadline returns when a classic member must have sent the JoinGroup or SyncGroup that is due now.
func (m *consumerMember) classicDeadline(now int64) int64 {
	return now + max(m.rebalance, m.classic.session).Milliseconds()
}

// findClassic returns the classic member that a request names, if the request has its current epoch.
func (g *ConsumerGroup) findClassic(id, instance string, generation int32) (*consumerMember, error) {
	if err := g.checkInstance(id, instance); err != nil {
		return nil, err
	}
	m := g.members[id]
	switch {
	case m == nil || m.classic == nil:
		return nil, ErrUnknownMember
	case generation != m.epoch:
		return nil, ErrIllegalGeneration
	}
	return m, nil
}

// onClassicSync returns a classic member's current assignment.
func (g *ConsumerGroup) onClassicSync(now int64, e *Sync) {
	m, err := g.findClassic(e.MemberID, e.Instance, e.Generation)
	switch {
	case err != nil:
	case e.ProtocolType != "" && e.ProtocolType != consumerProtocol, e.Protocol != "" && !hasProtocol(m.classic.protocols, e.Protocol):
		err = ErrInconsistentProtocol
	case e.Protocol != "" && e.Protocol != m.classic.protocols[0].Name: // the member joined before an Upgrade
		err = m.requireRejoin(now)
	case m.epoch < g.epoch && m.state != unrevoked: // an unrevoked member needs the reply to learn what it must revoke
		err = m.requireRejoin(now)
	}
	if err != nil {
		g.replyNow(Reply{Token: e.Token, Err: err})
		return
	}
	g.keepAlive(now, m)
	m.revokeBy = 0
	g.reply(g.assignmentReply(e.Token, m))
}

func (g *ConsumerGroup) assignmentReply(t Token, m *consumerMember) Reply {
	p := m.classic.protocols[0]
	return Reply{
		Token: t, MemberID: m.id, Generation: m.epoch, ProtocolType: consumerProtocol, Protocol: p.Name,
		Assignment: assignmentFor(p.Metadata, g.withTopicNames(partitionsOf(m.assigned))),
	}
}

// onClassicHeartbeat extends a classic member's session, and replies with ErrRebalance if a join would change its
// epoch or assignment.
func (g *ConsumerGroup) onClassicHeartbeat(now int64, e *Heartbeat) {
	m, err := g.findClassic(e.MemberID, e.Instance, e.Generation)
	if err == nil {
		g.keepAlive(now, m)
		g.refresh(false)
		if m.epoch < g.epoch || m.state == unrevoked || m.state == unreleased && !g.awaitsRelease(m) {
			err = m.requireRejoin(now)
		}
	}
	g.replyNow(Reply{Token: e.Token, Err: err, MemberID: e.MemberID})
}

// requireRejoin starts the member's deadline for its next join, unless one is running, and returns ErrRebalance.
func (m *consumerMember) requireRejoin(now int64) error {
	m.revokeBy = cmp.Or(m.revokeBy, m.classicDeadline(now))
	return ErrRebalance
}

// awaitsRelease reports whether another member still holds a partition of the member's target assignment.
func (g *ConsumerGroup) awaitsRelease(m *consumerMember) bool {
	for p := range m.target {
		if holder, held := g.holders[p]; held && holder != m.id {
			return true
		}
	}
	return false
}

// onAttend handles an HTTP consumer's poll as the join and sync of a classic member that has revoked all its
// partitions. The reply is immediate: ErrRebalance until the member's assignment is stored, and while other members
// hold all of it, because an empty assignment would tell the client that there is nothing to read.
func (g *ConsumerGroup) onAttend(now int64, e *Attend) {
	m := g.members[e.MemberID]
	if m != nil && m.classic == nil {
		g.replyNow(Reply{Token: e.Token, Err: ErrUnknownMember, MemberID: e.MemberID, Generation: -1})
		return
	}
	var instance string
	if m != nil {
		instance = m.instance
	}
	if m != nil && e.Renew {
		e.Topics, e.Session = m.names, m.classic.session
	}
	join, owner := e.join(), g.static[e.Instance]
	err := e.check(&g.cfg, m != nil, instance, owner)
	if err == nil && m == nil {
		m = g.members[owner]
		err = g.checkClassicMember(m, &join)
	} else if err == nil {
		err = g.checkClassicBytes(m, &join)
	}
	if err != nil {
		g.replyNow(Reply{Token: e.Token, Err: err, MemberID: e.MemberID, Generation: -1})
		return
	}
	if m != nil { // these can differ with each poll, and are not worth a log write
		m.clientID, m.host = e.ClientID, e.Host
	}
	m = g.joinClassic(now, m, &join, &classicSubscription{Subscription: Subscription{Topics: e.Topics}})
	m.revokeBy = 0
	if m.dirty.current || m.currentSeq > g.storedSeq || m.state == unreleased && len(m.assigned) == 0 {
		g.replyNow(Reply{Token: e.Token, Err: ErrRebalance, MemberID: m.id, Generation: -1})
		return
	}
	g.replyNow(g.assignmentReply(e.Token, m))
}
