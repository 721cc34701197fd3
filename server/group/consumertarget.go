package group

import (
	"cmp"
	"maps"
	"slices"
	"strings"
)

// The assignors that a ConsumerGroup supports, under Kafka's names.
const (
	uniformAssignor = "uniform"
	// The other one is rangeAssignor, which is declared in assign.go.
)

// ServerAssignors returns the assignors that members may request. The first is the default.
func ServerAssignors() []string { return []string{uniformAssignor, rangeAssignor} }

// assignor returns the assignor that most members request. The default wins a tie.
func (g *ConsumerGroup) assignor() string {
	votes := make(map[string]int)
	for _, m := range g.members {
		if m.assignor != "" {
			votes[m.assignor]++
		}
	}
	best := uniformAssignor
	for _, name := range ServerAssignors() {
		if votes[name] > votes[best] {
			best = name
		}
	}
	return best
}

// computeTarget computes the target assignment for the current group epoch. Members keep the
// partitions of their previous target as far as the assignor allows.
func (g *ConsumerGroup) computeTarget() {
	topics := make(map[string]CatalogTopic)
	sets := make(map[*topicSet]struct{})
	list := make([]*assignee, 0, len(g.members))
	all := make([]assignee, len(g.members))
	for id, m := range g.members {
		if m.instance != "" { // sort by instance id, which survives a restart of the member
			id = m.instance
		}
		set, s := g.subscribed(m), &all[len(list)]
		if _, known := sets[set]; !known {
			sets[set] = struct{}{}
			maps.Copy(topics, set.topics)
		}
		*s = assignee{id: id, sub: Subscription{Topics: set.names}, topics: set.has, member: m}
		if len(m.target) > 0 {
			for _, p := range partitionsOf(m.target) {
				if name, ok := set.byID[p.Topic]; ok {
					s.sub.Owned = append(s.sub.Owned, TopicPartition{Topic: name, Partition: p.Partition})
				}
			}
		}
		list = append(list, s)
	}
	slices.SortFunc(list, func(a, b *assignee) int {
		return cmp.Or(strings.Compare(a.id, b.id), strings.Compare(a.member.id, b.member.id))
	})
	counts := make(map[string]int32, len(topics))
	for name, t := range topics {
		counts[name] = t.Partitions
	}
	switch {
	case g.assignor() == rangeAssignor:
		assignRange(list, counts)
	case allSameTopics(sets):
		assignUniform(list, counts)
	default:
		assignSticky(list, counts)
	}
	for _, s := range list {
		if len(s.assigned) == 0 && len(s.member.target) == 0 {
			continue
		}
		target := make(map[PartitionID]struct{}, len(s.assigned))
		for _, tp := range s.assigned {
			target[PartitionID{Topic: topics[tp.Topic].ID, Partition: tp.Partition}] = struct{}{}
		}
		if !maps.Equal(s.member.target, target) {
			s.member.target, s.member.dirty.target = target, true
		}
	}
	g.targetEpoch = g.epoch
	g.dirty.target = true
}

// allSameTopics reports whether all sets contain the same topics.
func allSameTopics(sets map[*topicSet]struct{}) bool {
	var first *topicSet
	for w := range sets {
		if first == nil {
			first = w
		}
		if !slices.Equal(w.names, first.names) {
			return false
		}
	}
	return true
}

// assignUniform assigns partitions to members that all subscribe to the same topics. The members'
// partition counts differ by at most one, and as few partitions as possible change owner.
func assignUniform(list []*assignee, topics map[string]int32) {
	if len(list) == 0 {
		return
	}
	total := 0
	for _, n := range topics {
		total += int(n)
	}
	base, extra := total/len(list), total%len(list) // each member gets base partitions, and extra of them one more
	taken := make(map[TopicPartition]bool, total)
	quota := make(map[*assignee]int, len(list))
	for _, s := range list {
		quota[s] = base
		for _, tp := range s.sub.Owned {
			if tp.Partition >= topics[tp.Topic] || taken[tp] {
				continue
			}
			if len(s.assigned) == quota[s] {
				if extra == 0 || quota[s] > base {
					break
				}
				quota[s], extra = base+1, extra-1
			}
			s.assigned = append(s.assigned, tp)
			taken[tp] = true
		}
	}
	for _, s := range list {
		if extra > 0 && quota[s] == base {
			quota[s], extra = base+1, extra-1
		}
	}
	at := 0
	eachPartition(topics, func(tp TopicPartition) {
		if taken[tp] {
			return
		}
		for len(list[at%len(list)].assigned) >= quota[list[at%len(list)]] {
			at++
		}
		s := list[at%len(list)]
		s.assigned = append(s.assigned, tp)
		at++
	})
}

// partitionsOf returns the keys of set, sorted by topic id and partition number.
func partitionsOf[V any](set map[PartitionID]V) []PartitionID {
	return slices.SortedFunc(maps.Keys(set), PartitionID.Compare)
}
