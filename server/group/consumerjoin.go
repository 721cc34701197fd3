package group

import (
	"cmp"
	"fmt"
	"slices"
)

// onConsumerHeartbeat handles a heartbeat, which adds a member, moves it toward its target assignment, or removes it.
func (g *ConsumerGroup) onConsumerHeartbeat(now int64, e *ConsumerHeartbeat) {
	if e.Epoch == LeaveEpoch || e.Epoch == LeaveStaticEpoch {
		g.onConsumerLeave(now, e)
		return
	}
	m, err := g.admit(e)
	if err != nil {
		g.replyNow(Reply{Token: e.Token, Err: err, MemberID: e.MemberID})
		return
	}
	m = g.ensureMember(m, e)
	if m.classic != nil {
		m.classic, m.revokeBy, m.dirty.metadata = nil, 0, true
	}
	before := m.assigned
	bump := m.update(e)
	bump = g.updateView(m, e.View) || bump
	g.progress(now, m, e, bump)
	every := cmp.Or(g.configured("consumer.heartbeat.interval.ms"), g.cfg.ConsumerHeartbeat)
	r := Reply{Token: e.Token, MemberID: m.id, Generation: m.epoch, Beat: &Beat{Every: every}}
	if e.full() || !samePartitions(before, m.assigned) {
		r.Beat.Told, r.Beat.Assigned = true, partitionsOf(m.assigned)
	}
	g.reply(r)
}

// progress brings the target assignment up to date, moves a member toward it, and extends the member's session.
// bump starts a new group epoch.
func (g *ConsumerGroup) progress(now int64, m *consumerMember, e *ConsumerHeartbeat, bump bool) {
	g.refresh(bump || g.epoch == 0)
	if g.epoch > g.targetEpoch {
		g.computeTarget()
	}
	g.reconcile(now, m, e)
	g.keepAlive(now, m)
}

// admit validates a heartbeat that does not leave the group, and returns the result of findMember.
func (g *ConsumerGroup) admit(e *ConsumerHeartbeat) (*consumerMember, error) {
	if e.Assignor != nil && *e.Assignor != "" && !slices.Contains(ServerAssignors(), *e.Assignor) {
		return nil, fmt.Errorf("%w: %q; the supported assignors are %q", ErrUnsupportedAssignor, *e.Assignor, ServerAssignors())
	}
	m, err := g.findMember(e)
	if err != nil {
		return nil, err
	}
	return m, g.checkHeartbeat(m, e)
}

// checkInstance checks that the member holds the static instance id of its request, if there is one.
func (g *ConsumerGroup) checkInstance(id, instance string) error {
	owner, known := g.static[instance]
	switch {
	case instance == "":
		return nil
	case !known:
		return fmt.Errorf("%w: no member has the instance id %q", ErrUnknownMember, instance)
	case owner != id:
		return fmt.Errorf("%w: instance id %q belongs to member %s", ErrFencedInstance, instance, owner)
	}
	return nil
}

// findMember returns the member that a heartbeat refers to, or nil for a new member. For a
// restarted static member, it returns the entry to replace.
func (g *ConsumerGroup) findMember(e *ConsumerHeartbeat) (*consumerMember, error) {
	m := g.members[e.MemberID]
	owner := g.members[g.static[e.Instance]]
	if err := g.checkInstance(e.MemberID, e.Instance); err != nil && e.Epoch != 0 {
		return nil, err
	}
	switch {
	case m != nil && m.classic != nil && (e.Epoch != 0 || Hosted(m.id)):
		return nil, ErrUnknownMember
	case owner != nil && owner != m && owner.epoch != LeaveStaticEpoch && (owner.classic == nil || m != nil):
		// A classic member does not leave before it restarts, so a new member can replace it at any time.
		return nil, fmt.Errorf("%w: instance id %q belongs to member %s", ErrUnreleasedInstance, e.Instance, owner.id)
	case m == nil && e.Epoch != 0:
		return nil, ErrUnknownMember
	case m == nil && owner != nil:
		return owner, nil
	case m == nil && len(g.members) >= g.cfg.MaxMembers:
		return nil, ErrFull
	case m != nil && owner == nil && e.Instance != "" && m.instance != e.Instance:
		return nil, fmt.Errorf("%w: member %s has a different instance id", ErrFencedInstance, m.id)
	}
	return m, nil
}

// checkHeartbeat validates a heartbeat's regex and epoch. A member that missed a response still sends its
// previous epoch. That epoch is accepted if the member owns no partition outside its current assignment.
func (g *ConsumerGroup) checkHeartbeat(m *consumerMember, e *ConsumerHeartbeat) error {
	if e.Regex != nil && *e.Regex != "" {
		if _, err := g.regex(*e.Regex); err != nil {
			return err
		}
	}
	switch {
	case e.Epoch == 0 || e.Epoch == m.epoch:
		return nil
	case e.Epoch > m.epoch:
		return fmt.Errorf("%w: got epoch %d, but the member's epoch is %d", ErrFencedEpoch, e.Epoch, m.epoch)
	case e.Epoch == m.prevEpoch && e.Said && !slices.ContainsFunc(e.Owned, m.lacks):
		return nil
	}
	return fmt.Errorf("%w: got epoch %d, but the member's epoch is %d", ErrFencedEpoch, e.Epoch, m.epoch)
}

func (m *consumerMember) lacks(p PartitionID) bool {
	_, has := m.assigned[p]
	return !has
}

// ensureMember returns the member for a heartbeat. It creates one if m is nil, and transfers m to
// the new member id if a static member has restarted.
func (g *ConsumerGroup) ensureMember(m *consumerMember, e *ConsumerHeartbeat) *consumerMember {
	switch {
	case m == nil:
		m = &consumerMember{
			id: e.MemberID, instance: e.Instance, assigned: map[PartitionID]int32{}, revoking: map[PartitionID]int32{},
			target: map[PartitionID]struct{}{},
		}
	case m.id == e.MemberID && (e.Epoch != 0 || m.epoch != LeaveStaticEpoch):
		return m
	default:
		// A restarted static member keeps the assignment of its previous process.
		next := *m
		g.unregister(m)
		g.release(m, m.revoking)
		next.revoking = map[PartitionID]int32{}
		next.id, next.state, next.epoch, next.prevEpoch, next.revokeBy = e.MemberID, reconciled, 0, 0, 0
		m = &next
		for p := range m.assigned {
			g.holders[p] = m.id
		}
	}
	g.register(m)
	return m
}

// register adds a member to the group's maps and schedules the write of its records.
func (g *ConsumerGroup) register(m *consumerMember) {
	delete(g.removed, m.id)
	m.dirty = dirtyMember{metadata: true, target: true, current: true}
	g.members[m.id] = m
	if m.instance != "" {
		g.static[m.instance] = m.id
	}
}

// update copies the fields of a heartbeat to the member. It reports whether the subscription or the
// assignor changed, which requires a new group epoch.
func (m *consumerMember) update(e *ConsumerHeartbeat) (bump bool) {
	next := *m
	if e.Epoch == 0 || e.Rack != "" {
		next.rack = e.Rack
	}
	next.clientID, next.host = e.ClientID, e.Host
	if e.Rebalance >= 0 {
		next.rebalance = e.Rebalance
	}
	if e.Names != nil {
		next.names = slices.Compact(slices.Sorted(slices.Values(e.Names)))
	}
	if e.Regex != nil {
		next.regex = *e.Regex
	}
	if e.Assignor != nil {
		next.assignor = *e.Assignor
	}
	bump = !slices.Equal(m.names, next.names) || m.regex != next.regex || m.assignor != next.assignor
	if bump {
		next.cachedKey = ""
	}
	if bump || m.rack != next.rack || m.rebalance != next.rebalance || m.clientID != next.clientID || m.host != next.host {
		next.dirty.metadata = true
	}
	*m = next
	return bump
}

// onConsumerLeave handles a member's request to leave. A static member that sends LeaveStaticEpoch
// keeps its assignment until its session expires.
func (g *ConsumerGroup) onConsumerLeave(now int64, e *ConsumerHeartbeat) {
	m := g.members[e.MemberID]
	err := g.checkInstance(e.MemberID, e.Instance)
	if err == nil && (m == nil || m.classic != nil) {
		err = ErrUnknownMember
	}
	if err != nil {
		g.replyNow(Reply{Token: e.Token, Err: err, MemberID: e.MemberID})
		return
	}
	if e.Epoch == LeaveStaticEpoch && m.instance != "" {
		g.release(m, m.revoking)
		m.epoch, m.revoking, m.revokeBy = LeaveStaticEpoch, map[PartitionID]int32{}, 0
		m.dirty.current = true
	} else {
		g.remove(now, m)
	}
	g.reply(Reply{Token: e.Token, MemberID: e.MemberID, Generation: e.Epoch, Beat: &Beat{}})
}

// onRemove handles LeaveGroup, by which a classic member leaves or an administrator removes any member.
func (g *ConsumerGroup) onRemove(now int64, e *Leave) {
	id := cmp.Or(e.MemberID, g.static[e.Instance])
	m := g.members[id]
	var err error
	switch {
	case m == nil:
		err = ErrUnknownMember
	case e.Instance != "" && g.static[e.Instance] != id:
		err = ErrFencedInstance
	}
	if err != nil {
		g.replyNow(Reply{Token: e.Token, Err: err, MemberID: id})
		return
	}
	g.remove(now, m)
	g.reply(Reply{Token: e.Token, MemberID: id})
}

// remove deletes a member, releases its partitions and bumps the group epoch, so that the partitions are reassigned.
func (g *ConsumerGroup) remove(now int64, m *consumerMember) {
	g.unregister(m)
	g.release(m, m.assigned)
	g.release(m, m.revoking)
	g.refresh(true)
	if len(g.members) == 0 {
		g.changed = now
	}
}

// unregister deletes a member from the group's maps and schedules tombstones for its records.
func (g *ConsumerGroup) unregister(m *consumerMember) {
	delete(g.members, m.id)
	if g.static[m.instance] == m.id {
		delete(g.static, m.instance)
	}
	g.removed[m.id] = 0
}

func (g *ConsumerGroup) release(m *consumerMember, parts map[PartitionID]int32) {
	for p := range parts {
		if g.holders[p] == m.id {
			delete(g.holders, p)
		}
	}
}
