package group

import (
	"maps"
	"slices"
)

// takeChanges returns the log records for all changes since the last write, and clears the dirty flags.
func (g *ConsumerGroup) takeChanges() (list []LogRecord) {
	add := func(key, value []byte) { list = append(list, LogRecord{Key: key, Value: value}) }
	for _, id := range slices.Sorted(maps.Keys(g.removed)) {
		if g.removed[id] == 0 {
			add(consumerKey(keyConsumerCurrent, g.id, id), nil)
			add(consumerKey(keyConsumerTargetMember, g.id, id), nil)
			add(consumerKey(keyConsumerMember, g.id, id), nil)
		}
	}
	var ids []string
	for id, m := range g.members {
		if m.dirty != (dirtyMember{}) {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	for _, id := range ids {
		if m := g.members[id]; m.dirty.metadata {
			add(consumerKey(keyConsumerMember, g.id, id), m.metadataValue())
		}
	}
	if g.dirty.epoch {
		add(consumerKey(keyConsumerGroup, g.id), epochValue(g.epoch, g.hash))
	}
	for _, id := range ids {
		if m := g.members[id]; m.dirty.target {
			add(consumerKey(keyConsumerTargetMember, g.id, id), m.targetValue())
		}
	}
	if g.dirty.target {
		add(consumerKey(keyConsumerTarget, g.id), epochValue(g.targetEpoch, 0))
	}
	for _, id := range ids {
		m := g.members[id]
		if m.dirty.current {
			add(consumerKey(keyConsumerCurrent, g.id, id), m.currentValue())
		}
		m.dirty = dirtyMember{}
	}
	g.dirty = dirtyGroup{}
	return list
}

// Keys returns the keys of all records that the log may hold for the group, which must have no members.
func (g *ConsumerGroup) Keys() [][]byte {
	list := [][]byte{consumerKey(keyConsumerGroup, g.id), consumerKey(keyConsumerTarget, g.id)}
	for _, id := range slices.Sorted(maps.Keys(g.removed)) { // the tombstones of removed members may be unwritten
		for _, kind := range []uint16{keyConsumerCurrent, keyConsumerTargetMember, keyConsumerMember} {
			list = append(list, consumerKey(kind, g.id, id))
		}
	}
	return list
}

// Keys returns the keys of all records that the log may hold for the group.
func (g *Group) Keys() [][]byte { return [][]byte{groupKey(g.id)} }

// ConsumerDetails holds the Metadata fields that only a ConsumerGroup has.
type ConsumerDetails struct {
	// AssignmentEpoch is the group epoch for which the target assignment was computed.
	AssignmentEpoch int32
}

// ConsumerMemberDetails holds the Member fields that only a member of a ConsumerGroup has.
type ConsumerMemberDetails struct {
	Epoch            int32
	Rack             string
	Names            []string
	Regex            string
	Assigned, Target []PartitionID
}

// Describe returns the group's current metadata.
func (g *ConsumerGroup) Describe() *Metadata {
	md := &Metadata{
		Group: g.id, State: g.State(), Generation: g.epoch, ProtocolType: consumerProtocol, Protocol: g.assignor(),
		Changed: g.changed, Consumer: &ConsumerDetails{AssignmentEpoch: g.targetEpoch},
	}
	for _, id := range g.ids() {
		m := g.members[id]
		assigned := partitionsOf(m.assigned)
		sub := Subscription{Topics: g.subscribed(m).names}
		md.Members = append(md.Members, Member{
			ID: m.id, Instance: m.instance, ClientID: m.clientID, Host: m.host, Session: g.cfg.ConsumerSession,
			Rebalance: m.rebalance, Subscription: sub.Append(nil), Assignment: AppendAssignment(nil, g.withTopicNames(assigned)),
			Consumer: &ConsumerMemberDetails{
				Epoch: m.epoch, Rack: m.rack, Names: m.names, Regex: m.regex,
				Assigned: assigned, Target: partitionsOf(m.target),
			},
		})
	}
	return md
}

// withTopicNames converts topic ids to names, and omits the partitions of deleted topics.
func (g *ConsumerGroup) withTopicNames(parts []PartitionID) (list []TopicPartition) {
	for _, p := range parts {
		if t, ok := g.topics.TopicByID(p.Topic); ok {
			list = append(list, TopicPartition{Topic: t.Name, Partition: p.Partition})
		}
	}
	return list
}
