package group

import (
	"bytes"
	"maps"
	"slices"
)

// takeChanges returns the log records for all changes since the last write, and clears the dirty flags.
func (g *ConsumerGroup) takeChanges() (list []LogRecord) {
	list = tombstones(g.obsolete)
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
			m.currentSeq = g.lastSeq + 1
		}
		m.dirty = dirtyMember{}
	}
	g.dirty = dirtyGroup{}
	return list
}

// Keys returns the keys of all records that the log may hold for the group.
func (g *ConsumerGroup) Keys() [][]byte {
	list := [][]byte{consumerKey(keyConsumerGroup, g.id), consumerKey(keyConsumerTarget, g.id)}
	for _, id := range slices.Concat(g.ids(), slices.Sorted(maps.Keys(g.removed))) { // tombstones may be unwritten
		for _, kind := range []uint16{keyConsumerCurrent, keyConsumerTargetMember, keyConsumerMember} {
			list = append(list, consumerKey(kind, g.id, id))
		}
	}
	list = append(list, g.obsolete...)
	slices.SortFunc(list, bytes.Compare)
	return slices.CompactFunc(list, bytes.Equal)
}

// Keys returns the keys of all records that the log may hold for the group.
func (g *Group) Keys() [][]byte { return append([][]byte{groupKey(g.id)}, g.obsolete...) }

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
	// Classic is set for a member that uses the classic protocol or HTTP.
	Classic bool `json:",omitempty"`
}

// Describe returns the group's current metadata.
func (g *ConsumerGroup) Describe() *Metadata {
	md := &Metadata{
		Group: g.id, State: g.State(), Generation: g.epoch, ProtocolType: consumerProtocol, Protocol: g.assignor(),
		Changed: g.changed, Consumer: &ConsumerDetails{AssignmentEpoch: g.targetEpoch},
	}
	for _, id := range g.ids() {
		m := g.members[id]
		assigned := m.held()
		sub := Subscription{Topics: g.subscribed(m).names}
		md.Members = append(md.Members, Member{
			ID: m.id, Instance: m.instance, ClientID: m.clientID, Host: m.host, Session: g.session(m),
			Rebalance: m.rebalance, Subscription: sub.Append(nil), Assignment: AppendAssignment(nil, g.withTopicNames(assigned)),
			Consumer: &ConsumerMemberDetails{
				Epoch: m.epoch, Rack: m.rack, Names: m.names, Regex: m.regex,
				Assigned: assigned, Target: partitionsOf(m.target), Classic: m.classic != nil,
			},
		})
	}
	return md
}

// held returns the partitions that the member may be reading, sorted: its assignment and those that it must revoke.
func (m *consumerMember) held() []PartitionID {
	list := slices.AppendSeq(slices.Collect(maps.Keys(m.assigned)), maps.Keys(m.revoking))
	slices.SortFunc(list, PartitionID.Compare)
	return list
}

// withTopicNames converts topic ids to names, and omits the partitions of deleted topics.
func (g *ConsumerGroup) withTopicNames(parts []PartitionID) (list []TopicPartition) {
	var t CatalogTopic
	var exists bool
	for i, p := range parts {
		if i == 0 || p.Topic != parts[i-1].Topic {
			t, exists = g.topics.TopicByID(p.Topic)
		}
		if exists {
			list = append(list, TopicPartition{Topic: t.Name, Partition: p.Partition})
		}
	}
	return list
}

// withTopicIDs converts topic names to ids, and omits the partitions that do not exist.
func (g *ConsumerGroup) withTopicIDs(list []TopicPartition) (parts []PartitionID) {
	var t CatalogTopic
	var exists bool
	for i, tp := range list {
		if i == 0 || tp.Topic != list[i-1].Topic {
			t, exists = g.topics.Topic(tp.Topic)
		}
		if exists && tp.Partition >= 0 && tp.Partition < t.Partitions {
			parts = append(parts, PartitionID{Topic: t.ID, Partition: tp.Partition})
		}
	}
	return parts
}
