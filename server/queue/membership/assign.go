package membership

// sharedPairs is how many pairs of a member and a partition a topic may have before its members get only
// some of its partitions. Each pair costs a waiting fetch at the partition's leader.
const sharedPairs = 1024

// Topic is a topic as it exists now.
type Topic struct {
	Name       string
	ID         [16]byte
	Partitions int32
}

// Share is a member's part of a topic: consecutive partitions, which continue at 0 after the last one.
type Share struct {
	Topic        Topic
	first, count int32
}

// Partitions lists the partitions in ascending order.
func (s Share) Partitions() []int32 {
	list := make([]int32, 0, s.count)
	wrapped := max(s.first+s.count-s.Topic.Partitions, 0)
	for p := range wrapped {
		list = append(list, p)
	}
	for p := range s.count - wrapped {
		list = append(list, s.first+p)
	}
	return list
}

// shareOf returns the share of the subscriber with the given rank. Every subscriber gets a partition, and
// every partition a subscriber. Shares overlap as far as sharedPairs allows, so that a slow or dead member
// leaves no partition unattended.
func shareOf(t Topic, rank, subscribers int) Share {
	partitions := int(t.Partitions)
	count := max(sharedPairs/subscribers, (partitions+subscribers-1)/subscribers)
	if count >= partitions {
		return Share{Topic: t, count: t.Partitions}
	}
	return Share{Topic: t, first: int32(rank * partitions / subscribers), count: int32(count)}
}
