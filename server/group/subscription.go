package group

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// consumerProtocol is the protocol type of Kafka consumers. It is the only type whose member
// metadata, a Subscription, this package can decode.
const consumerProtocol = "consumer"

// Limits on a decoded subscription or assignment: the number of topics, and the total number of partitions.
const (
	maxTopics     = 10_000
	maxPartitions = 1_000_000
)

// Subscription is the metadata that a consumer sends when it joins: Kafka's ConsumerProtocolSubscription.
type Subscription struct {
	Topics []string
	// Owned lists the partitions that the member keeps reading during a rebalance (since version 1, KIP-429).
	Owned []TopicPartition
	// Generation is the group generation in which the member was assigned the partitions in Owned, or -1 if
	// unknown (since version 2, KIP-792).
	Generation int32
}

// ParseSubscription decodes a subscription of version 0 to 3, or the known fields of a later
// version. Errors wrap ErrCorrupt.
func ParseSubscription(b []byte) (Subscription, error) {
	s, err := parseClassicSubscription(b)
	return s.Subscription, err
}

// classicSubscription is a Subscription with the member's rack (since version 3, KIP-881).
type classicSubscription struct {
	Subscription
	rack string
}

func parseClassicSubscription(b []byte) (classicSubscription, error) {
	v := kmsg.NewConsumerMemberMetadata()
	err := v.ReadFrom(b)
	if err != nil && v.Version > 0 { // kafka-go declares version 1, but sends only the fields of version 0
		v = kmsg.NewConsumerMemberMetadata()
		err = v.ReadFrom(append([]byte{0, 0}, b[2:]...))
	}
	if err != nil {
		return classicSubscription{}, fmt.Errorf("%w: subscription: %w", ErrCorrupt, err)
	}
	if v.Version < 0 || len(v.Topics) > maxTopics {
		return classicSubscription{}, fmt.Errorf("%w: subscription of version %d to %d topics", ErrCorrupt, v.Version, len(v.Topics))
	}
	s := classicSubscription{Subscription{Topics: v.Topics, Generation: v.Generation}, orEmpty(v.Rack)}
	for i := range v.OwnedPartitions {
		o := &v.OwnedPartitions[i]
		if len(s.Owned)+len(o.Partitions) > maxPartitions {
			return classicSubscription{}, fmt.Errorf("%w: subscription with more than %d partitions", ErrCorrupt, maxPartitions)
		}
		for _, p := range o.Partitions {
			s.Owned = append(s.Owned, TopicPartition{Topic: o.Topic, Partition: p})
		}
	}
	return s, nil
}

// hostedSubscription encodes an HTTP member's subscription as version 0, because a kafka-go leader rejects later fields.
func hostedSubscription(topics []string) []byte {
	v := kmsg.NewConsumerMemberMetadata()
	v.Topics = topics
	return v.AppendTo(nil)
}

// Append encodes the subscription as version 1.
func (s *Subscription) Append(dst []byte) []byte {
	v := kmsg.NewConsumerMemberMetadata()
	v.Version, v.Topics = 1, s.Topics
	eachTopic(s.Owned, func(topic string, partitions []int32) {
		o := kmsg.NewConsumerMemberMetadataOwnedPartition()
		o.Topic, o.Partitions = topic, partitions
		v.OwnedPartitions = append(v.OwnedPartitions, o)
	})
	return v.AppendTo(dst)
}

// ParseAssignment decodes Kafka's ConsumerProtocolAssignment, version 0 to 3. Empty input means no
// partitions. Errors wrap ErrCorrupt.
func ParseAssignment(b []byte) ([]TopicPartition, error) {
	if len(b) == 0 {
		return nil, nil
	}
	v := kmsg.NewConsumerMemberAssignment()
	if err := v.ReadFrom(b); err != nil {
		return nil, fmt.Errorf("%w: assignment: %w", ErrCorrupt, err)
	}
	var list []TopicPartition
	for i := range v.Topics {
		t := &v.Topics[i]
		if v.Version < 0 || len(list)+len(t.Partitions) > maxPartitions {
			return nil, fmt.Errorf("%w: assignment of version %d, %d partitions", ErrCorrupt, v.Version, len(list))
		}
		list = slices.Grow(list, len(t.Partitions))
		for _, p := range t.Partitions {
			list = append(list, TopicPartition{Topic: t.Topic, Partition: p})
		}
	}
	return list, nil
}

// AppendAssignment encodes an assignment as version 0.
func AppendAssignment(dst []byte, list []TopicPartition) []byte {
	v := kmsg.NewConsumerMemberAssignment()
	eachTopic(list, func(topic string, partitions []int32) {
		t := kmsg.NewConsumerMemberAssignmentTopic()
		t.Topic, t.Partitions = topic, partitions
		v.Topics = append(v.Topics, t)
	})
	return v.AppendTo(dst)
}

// assignmentFor encodes an assignment in the version of a valid subscription, as Kafka does. Versions 0 to 3 have the same fields.
func assignmentFor(subscription []byte, list []TopicPartition) []byte {
	const latest = 3
	b, version := AppendAssignment(nil, list), kbin.Reader{Src: subscription}
	binary.BigEndian.PutUint16(b, min(version.Uint16(), latest))
	return b
}

// hasUserData reports whether an assignment carries data from a custom assignor.
func hasUserData(assignment []byte) bool {
	v := kmsg.NewConsumerMemberAssignment()
	return v.ReadFrom(assignment) == nil && len(v.UserData) > 0
}

// eachTopic calls visit once per topic, in name order, with the topic's sorted partitions.
func eachTopic(list []TopicPartition, visit func(topic string, partitions []int32)) {
	list = slices.Clone(list)
	slices.SortFunc(list, TopicPartition.Compare)
	for len(list) > 0 {
		topic, n := list[0].Topic, 0
		var partitions []int32
		for ; n < len(list) && list[n].Topic == topic; n++ {
			partitions = append(partitions, list[n].Partition)
		}
		visit(topic, partitions)
		list = list[n:]
	}
}

// MayDeleteOffsets returns ErrNotEmpty if the group has members that are not consumers, because it
// cannot tell which topics such members read.
func (g *Group) MayDeleteOffsets() error {
	if g.state != Empty && g.protocolType != consumerProtocol {
		return fmt.Errorf("%w: its state is %s", ErrNotEmpty, g.state)
	}
	return nil
}

// Subscribed returns ErrSubscribed if a member subscribes to the topic. A member whose metadata
// cannot be decoded counts as subscribed to all topics.
func (g *Group) Subscribed(topic string) error {
	for _, m := range g.members {
		for i := range m.protocols {
			sub, err := ParseSubscription(m.protocols[i].Metadata)
			if err != nil || slices.Contains(sub.Topics, topic) {
				return fmt.Errorf("%w: %q", ErrSubscribed, topic)
			}
		}
	}
	return nil
}
