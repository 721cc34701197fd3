package group

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
)

// A group with members changes its state machine in both directions. The new machine's first log write also deletes
// the records of the old one, so the log always holds exactly one of them. Members keep their generation and
// their partitions until they rejoin.

// maxConversionBytes limits the members' records, which a conversion must fit into one record batch of 16 MiB.
const maxConversionBytes = 12 << 20

// Upgrade returns a ConsumerGroup with the group's members, for a member that joins with the heartbeat e. The caller
// must perform the effects, replace g, and pass e to the new group's Step, which stores the change and responds to
// the joins that wait in g. It must still report the results of g's own log writes to g, and send the replies.
//
// After an error, g is unchanged. As in Kafka, the error is ErrUnknownGroup if the members cannot be converted.
func (g *Group) Upgrade(now int64, e *ConsumerHeartbeat, topics Catalog) (*ConsumerGroup, []Effect, error) {
	next, err := g.asConsumerGroup(now, topics)
	if err != nil {
		return nil, nil, fmt.Errorf("%w: classic group %q cannot switch to the consumer protocol: %v; stop its members first",
			ErrUnknownGroup, g.id, err)
	}
	if _, err := next.admit(e); err != nil {
		return nil, nil, err
	}
	g.out = g.out[:0]
	for _, id := range g.order {
		m := g.members[id]
		if m.join != 0 && !m.hosted() { // several clients treat ErrRebalance as a failure of JoinGroup
			next.inherited = append(next.inherited, Join{
				Token: m.join, MemberID: id, Instance: m.instance, ClientID: m.clientID, Host: m.host,
				Session: m.session, Rebalance: m.rebalance, ProtocolType: g.protocolType, Protocols: m.protocols,
			})
		}
		if m.sync != 0 {
			g.reply(Reply{Token: m.sync, Err: ErrRebalance})
		}
		m.join, m.sync = 0, 0
	}
	return next, g.out, nil
}

func (g *Group) asConsumerGroup(now int64, topics Catalog) (*ConsumerGroup, error) {
	if len(g.members) > 0 && g.protocolType != consumerProtocol {
		return nil, fmt.Errorf("its protocol type is %q, not %q", g.protocolType, consumerProtocol)
	}
	next := NewConsumerGroup(g.id, g.cfg, topics)
	next.epoch, next.targetEpoch, next.changed = g.generation, g.generation, g.changed
	next.obsolete, next.dirty = g.Keys(), dirtyGroup{epoch: true, target: true}
	owned := make(map[string][]TopicPartition)
	for _, id := range g.order {
		m := g.members[id]
		sub, assigned, err := m.decode(g.protocol)
		if err != nil {
			return nil, fmt.Errorf("member %s: %w", id, err)
		}
		c := m.asConsumer(&sub, g.generationOf(m))
		if m.join != 0 || m.sync != 0 { // it could not send heartbeats while it waited
			next.keepAlive(now, c)
		}
		next.register(c)
		next.hold(c, assigned)
		for p := range c.assigned {
			c.target[p] = struct{}{}
		}
		owned[id] = sub.Owned
	}
	size := 0
	for _, id := range next.ids() {
		c := next.members[id]
		// During a rebalance, a cooperative member still reads partitions that are not in its assignment.
		next.hold(c, owned[id])
		size += 3*(len(g.id)+len(id)) + len(c.metadataValue()) + len(c.targetValue()) + len(c.currentValue())
	}
	if size > maxConversionBytes {
		return nil, fmt.Errorf("its members take %d bytes, and the limit is %d", size, maxConversionBytes)
	}
	return next, nil
}

// decode returns a member's subscription and assignment. It fails for a custom assignor, whose
// user data the coordinator could not provide.
func (m *member) decode(protocol string) (sub classicSubscription, assigned []TopicPartition, err error) {
	if !m.supports(protocol) { // it joined after the protocol was selected
		protocol = m.protocols[0].Name
	}
	sub, err = parseClassicSubscription(m.metadata(protocol))
	if err != nil {
		return sub, nil, err
	}
	// With cooperative-sticky, librdkafka only echoes the subscription's user data.
	if m.hasUserData && protocol != cooperativeAssignor || m.protocols[0].Name == streamsAssignor {
		return sub, nil, fmt.Errorf("its assignment needs user data of the custom assignor %q", protocol)
	}
	assigned, err = ParseAssignment(m.assignment)
	return sub, assigned, err
}

// asConsumer returns the member as one of a ConsumerGroup, without partitions.
func (m *member) asConsumer(sub *classicSubscription, epoch int32) *consumerMember {
	return &consumerMember{
		id: m.id, instance: m.instance, rack: sub.rack, clientID: m.clientID, host: m.host, rebalance: m.rebalance,
		names:   slices.Compact(slices.Sorted(slices.Values(sub.Topics))),
		classic: &classicMetadata{session: m.session, protocols: m.protocols},
		epoch:   epoch, prevEpoch: epoch, expires: m.expires,
		assigned: map[PartitionID]int32{}, revoking: map[PartitionID]int32{}, target: map[PartitionID]struct{}{},
	}
}

// hold assigns to a converted member those of the partitions that no other member holds.
func (g *ConsumerGroup) hold(m *consumerMember, list []TopicPartition) {
	if g.cfg.UpgradeForgetsOwners {
		return
	}
	for _, p := range g.withTopicIDs(list) {
		if _, held := g.holders[p]; !held {
			g.holders[p], m.assigned[p] = m.id, m.epoch
		}
	}
}

// Downgrade returns a classic Group with the group's members once all of them use the classic protocol, and nil
// otherwise. The caller must replace g and perform the effects. It must still report the results of g's own
// log writes to g, and send the replies that this releases.
//
// The new group rebalances, because no member knows that it is the leader.
func (g *ConsumerGroup) Downgrade(now int64) (*Group, []Effect) {
	if len(g.members) == 0 || g.upgrading() {
		return nil, nil
	}
	for _, m := range g.members {
		if m.classic == nil {
			return nil, nil
		}
	}
	next := New(g.id, g.cfg)
	next.generation, next.protocolType, next.order = g.targetEpoch, consumerProtocol, g.ids()
	next.obsolete = slices.DeleteFunc(g.Keys(), func(key []byte) bool { return bytes.Equal(key, groupKey(g.id)) })
	for id, m := range g.members {
		next.members[id] = &member{
			id: id, instance: m.instance, clientID: m.clientID, host: m.host, session: m.classic.session, rebalance: m.rebalance,
			protocols: m.classic.protocols, assignment: assignmentFor(m.classic.protocols[0].Metadata, g.withTopicNames(m.held())),
			expires: m.expires, formerEpoch: m.epoch,
		}
	}
	maps.Copy(next.static, g.static)
	next.leader = next.order[0]
	next.protocol = next.selectProtocol()
	next.enter(now, Stable)
	md := next.metadata()
	md.Leader = "" // makes Restore rebalance too
	next.store(md)
	next.rebalance(now)
	return next, next.out
}

// upgrading reports whether the write of an upgrade is in flight. Later writes wait for it, because they
// hold only changes, which would be incomplete if it failed.
func (g *ConsumerGroup) upgrading() bool { return len(g.obsolete) > 0 && g.storedSeq < g.lastSeq }

func tombstones(keys [][]byte) (list []LogRecord) {
	for _, key := range keys {
		list = append(list, LogRecord{Key: key})
	}
	return list
}

// rejectConsumerHeartbeat rejects a consumer protocol heartbeat that was sent to a classic group without an Upgrade.
// The sender may be the member whose removal caused a Downgrade. It rejoins after ErrUnknownMember, whereas Kafka's
// ErrUnknownGroup is fatal.
func (g *Group) rejectConsumerHeartbeat(e *ConsumerHeartbeat) {
	err := fmt.Errorf("%w: %q does not use the consumer protocol", ErrUnknownMember, g.id)
	if e.Epoch == 0 {
		err = fmt.Errorf("%w: the members use the classic protocol", ErrInconsistentProtocol)
	}
	g.reply(Reply{Token: e.Token, Err: err, MemberID: e.MemberID})
}
