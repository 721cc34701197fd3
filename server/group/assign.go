package group

import (
	"cmp"
	"maps"
	"slices"
	"strings"
)

// The partition assignors that the coordinator can run on behalf of HTTP consumers, under Kafka's names.
const (
	rangeAssignor       = "range"
	roundRobinAssignor  = "roundrobin"
	cooperativeAssignor = "cooperative-sticky"
	stickyAssignor      = "sticky"
)

// Assignors returns the assignors that an HTTP consumer supports, in order of preference. Every Kafka
// client supports at least one of them by default, so Kafka and HTTP consumers can share a group.
func Assignors() []string {
	return []string{rangeAssignor, roundRobinAssignor, cooperativeAssignor, stickyAssignor}
}

// Compare orders partitions by topic, then by number.
func (tp TopicPartition) Compare(o TopicPartition) int {
	return cmp.Or(strings.Compare(tp.Topic, o.Topic), cmp.Compare(tp.Partition, o.Partition))
}

// assignee is a member as the assignors see it: its subscription and the partitions assigned so far.
type assignee struct {
	id       string
	sub      Subscription
	topics   map[string]bool // sub.Topics as a set; read-only
	assigned []TopicPartition
	member   *consumerMember // set only in a ConsumerGroup
}

func newAssignee(id string, sub Subscription) *assignee {
	s := &assignee{id: id, sub: sub, topics: make(map[string]bool, len(sub.Topics))}
	for _, t := range sub.Topics {
		s.topics[t] = true
	}
	return s
}

func (s *assignee) subscribes(topic string) bool { return s.topics[topic] }

// Share runs the assignor named by protocol, and returns an encoded assignment for every member.
// Each partition goes to at most one member that subscribes to its topic. partitions returns a
// topic's partition count, or 0 if the topic does not exist. A member whose subscription cannot be
// decoded gets no partitions.
func Share(protocol string, members []Joined, partitions func(topic string) int32) map[string][]byte {
	list := make([]*assignee, 0, len(members))
	topics := make(map[string]int32)
	for i := range members {
		sub, err := ParseSubscription(members[i].Metadata)
		if err != nil {
			sub = Subscription{}
		}
		s := newAssignee(members[i].MemberID, sub)
		for _, t := range s.sub.Topics {
			topics[t] = partitions(t)
		}
		list = append(list, s)
	}
	slices.SortFunc(list, func(a, b *assignee) int { return strings.Compare(a.id, b.id) })
	switch protocol {
	case rangeAssignor:
		assignRange(list, topics)
	case roundRobinAssignor:
		assignRoundRobin(list, topics)
	default:
		owners := assignSticky(list, topics)
		if protocol == cooperativeAssignor {
			withhold(list, owners)
		}
	}
	out := make(map[string][]byte, len(list))
	for _, s := range list {
		out[s.id] = AppendAssignment(nil, s.assigned)
	}
	return out
}

// assignRange gives each member a contiguous range of the partitions of each topic.
func assignRange(list []*assignee, topics map[string]int32) {
	for _, t := range slices.Sorted(maps.Keys(topics)) {
		var want []*assignee
		for _, s := range list {
			if s.subscribes(t) {
				want = append(want, s)
			}
		}
		n, next := int(topics[t]), 0
		for i, s := range want {
			count := n / len(want)
			if i < n%len(want) {
				count++
			}
			for range count {
				s.assigned = append(s.assigned, TopicPartition{Topic: t, Partition: int32(next)})
				next++
			}
		}
	}
}

// assignRoundRobin assigns the partitions of all topics to the subscribed members in turn.
func assignRoundRobin(list []*assignee, topics map[string]int32) {
	turn := 0
	eachPartition(topics, func(tp TopicPartition) {
		for range list {
			s := list[turn%len(list)]
			turn++
			if s.subscribes(tp.Topic) {
				s.assigned = append(s.assigned, tp)
				return
			}
		}
	})
}

// assignSticky lets members keep the partitions that they own, gives each unowned partition to the
// least loaded subscriber, and then evens out the assignments. It returns the previous owners.
func assignSticky(list []*assignee, topics map[string]int32) map[TopicPartition]*assignee {
	owners := ownersOf(list, topics)
	var free []TopicPartition
	eachPartition(topics, func(tp TopicPartition) {
		if s := owners[tp]; s != nil {
			s.assigned = append(s.assigned, tp)
			return
		}
		free = append(free, tp)
	})
	for _, tp := range free {
		if s := leastLoaded(list, tp.Topic); s != nil {
			s.assigned = append(s.assigned, tp)
		}
	}
	balance(list)
	return owners
}

// balance moves partitions to less loaded members until no move makes the assignments more even.
func balance(list []*assignee) {
	for {
		moved := false
		for _, from := range list {
			for i := len(from.assigned) - 1; i >= 0; i-- {
				to := leastLoaded(list, from.assigned[i].Topic)
				if to == nil || len(to.assigned)+1 >= len(from.assigned) {
					continue
				}
				to.assigned = append(to.assigned, from.assigned[i])
				from.assigned = slices.Delete(from.assigned, i, i+1)
				moved = true
			}
		}
		if !moved {
			return
		}
	}
}

// leastLoaded returns the topic's subscriber with the fewest partitions, or nil if there is none.
func leastLoaded(list []*assignee, topic string) (best *assignee) {
	for _, s := range list {
		if s.subscribes(topic) && (best == nil || len(s.assigned) < len(best.assigned)) {
			best = s
		}
	}
	return best
}

// ownersOf returns the current owner of each partition. If two members claim a partition, the one
// with the later generation wins; if the generations are equal, neither does.
func ownersOf(list []*assignee, topics map[string]int32) map[TopicPartition]*assignee {
	owners := make(map[TopicPartition]*assignee)
	claimed := make(map[TopicPartition]int32)
	for _, s := range list {
		for _, tp := range s.sub.Owned {
			if tp.Partition < 0 || tp.Partition >= topics[tp.Topic] || !s.subscribes(tp.Topic) {
				continue
			}
			at, seen := claimed[tp]
			switch {
			case !seen || s.sub.Generation > at:
				owners[tp], claimed[tp] = s, s.sub.Generation
			case s.sub.Generation == at:
				owners[tp] = nil
			}
		}
	}
	return owners
}

// withhold removes from each new assignment the partitions that another member still owns. The old owner
// sees that they are missing from its own assignment, revokes them and rejoins. The next generation then
// gives them to the new owner (cooperative rebalancing, KIP-429).
func withhold(list []*assignee, owners map[TopicPartition]*assignee) {
	for _, s := range list {
		s.assigned = slices.DeleteFunc(s.assigned, func(tp TopicPartition) bool {
			o := owners[tp]
			return o != nil && o != s
		})
	}
}

func eachPartition(topics map[string]int32, visit func(TopicPartition)) {
	for _, t := range slices.Sorted(maps.Keys(topics)) {
		for p := range topics[t] {
			visit(TopicPartition{Topic: t, Partition: p})
		}
	}
}
