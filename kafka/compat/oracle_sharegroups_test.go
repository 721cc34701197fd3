package compat

import (
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chroniklog/chronik/storage/record"
	"github.com/chroniklog/chronik/test/wait"
)

// shareGroups compares the members, offsets and configs of share groups. It deletes the groups that it creates.
func (o *oracle) shareGroups() {
	for _, s := range o.sides() {
		s.create("o-shared", 2)
	}
	o.each("beside share groups", func(s *side, _ int16) kmsg.Request { return s.commitShared("sg-consumers") })
	o.shareConfigs()
	o.shareHeartbeatFaults()
	o.shareMembers()
	o.shareOffsets()
	o.each("share groups", func(_ *side, v int16) kmsg.Request {
		if v != 2 {
			return nil
		}
		return &kmsg.DeleteGroupsRequest{Groups: []string{"sg", "sg-offsets", "sg-consumers", "no-such-group"}}
	})
	o.describeShareGroups("deleted", "sg")
	for _, key := range []string{"sg:AAAAAAAAAAAAAAAAAAAAAQ:0", "sg"} {
		o.each("share state of "+key, func(_ *side, v int16) kmsg.Request {
			if v < 4 {
				return nil
			}
			return findCoordinator(key, 2)
		})
	}
}

func shareBeat(group, member string, epoch int32, topics ...string) *kmsg.ShareGroupHeartbeatRequest {
	return &kmsg.ShareGroupHeartbeatRequest{Version: 1, GroupID: group, MemberID: member, MemberEpoch: epoch, SubscribedTopicNames: topics}
}

func (o *oracle) shareHeartbeatFaults() {
	emptyRack, noTopics := shareBeat("sg-bad", "m", 0, "o-shared"), shareBeat("sg-bad", "m", 0)
	emptyRack.RackID, noTopics.SubscribedTopicNames = new(""), []string{}
	for what, req := range map[string]kmsg.Request{
		"no group":        shareBeat("", "m", 0, "o-shared"),
		"blank group":     shareBeat(" ", "m", 0, "o-shared"),
		"no member":       shareBeat("sg-bad", "", 0, "o-shared"),
		"null topics":     shareBeat("sg-bad", "m", 0),
		"no topics":       noTopics,
		"empty rack":      emptyRack,
		"epoch -2":        shareBeat("sg-bad", "m", -2),
		"unknown group":   shareBeat("sg-bad", "m", 1),
		"leaves no group": shareBeat("sg-bad", "m", -1),
		"consumer group":  shareBeat("sg-consumers", "m", 0, "o-shared"),
	} {
		o.each("bad: "+what, func(*side, int16) kmsg.Request { return req })
	}
	o.describeShareGroups("unknown and other types", "no-such-group", "sg-bad", "sg-consumers", "")
}

// joinShareGroup sends heartbeats until a member of "sg" has an assignment, which Kafka computes in
// the background. It returns the member's epoch.
func (s *side) joinShareGroup(t *testing.T, member string) (epoch int32) {
	t.Helper()
	wait.Until(t, s.name+" assigns partitions to "+member, func() bool {
		answer, err := s.ask(shareBeat("sg", member, epoch, "o-shared"))
		if err != nil {
			t.Fatal(err)
		}
		resp := answer.(*kmsg.ShareGroupHeartbeatResponse)
		if resp.ErrorCode != 0 {
			t.Fatalf("%s: %v", s.name, kerr.ErrorForCode(resp.ErrorCode))
		}
		epoch = resp.MemberEpoch
		return resp.Assignment != nil && len(resp.Assignment.TopicPartitions) > 0
	})
	return epoch
}

func (o *oracle) shareMembers() {
	epochs := map[*side]int32{}
	for _, s := range o.sides() {
		epochs[s] = s.joinShareGroup(o.t, "m1")
	}
	send := func(what string, build func(epoch int32) kmsg.Request) {
		o.each(what, func(s *side, _ int16) kmsg.Request { return build(epochs[s]) })
	}
	send("nothing new", func(e int32) kmsg.Request { return shareBeat("sg", "m1", e) })
	send("everything again", func(e int32) kmsg.Request { return shareBeat("sg", "m1", e, "o-shared") })
	send("joins again", func(int32) kmsg.Request { return shareBeat("sg", "m1", 0, "o-shared") })
	send("newer epoch", func(e int32) kmsg.Request { return shareBeat("sg", "m1", e+9) })
	send("unknown member", func(e int32) kmsg.Request { return shareBeat("sg", "m9", e, "o-shared") })
	send("unknown member leaves", func(int32) kmsg.Request { return shareBeat("sg", "m9", -1) })
	o.describeShareGroups("one member", "sg")
	o.listShareGroups("with a member")
	send("with a member", func(int32) kmsg.Request { return alterShareOffsets("sg", "o-shared", 0, 0) })
	send("with a member", func(int32) kmsg.Request { return deleteShareOffsets("sg", "o-shared") })
	send("share group with a member", func(int32) kmsg.Request { return &kmsg.DeleteGroupsRequest{Groups: []string{"sg"}} })
	o.consumerAPIsOnShareGroup()
	send("leaves", func(int32) kmsg.Request { return shareBeat("sg", "m1", -1) })
	send("after leaving", func(e int32) kmsg.Request { return shareBeat("sg", "m1", e) })
	o.describeShareGroups("empty", "sg")
	o.listShareGroups("empty")
}

func (o *oracle) consumerAPIsOnShareGroup() {
	consumer := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	consumer.Group, consumer.MemberID = "sg", "m"
	full(consumer)
	for _, req := range []kmsg.Request{
		&kmsg.DescribeGroupsRequest{Groups: []string{"sg"}},
		&kmsg.ConsumerGroupDescribeRequest{Groups: []string{"sg"}},
		&kmsg.OffsetFetchRequest{Group: "sg", Topics: []kmsg.OffsetFetchRequestTopic{{Topic: "o-shared", Partitions: []int32{0}}},
			Groups: []kmsg.OffsetFetchRequestGroup{{Group: "sg", MemberEpoch: -1}}},
		&kmsg.OffsetDeleteRequest{Group: "sg"},
		joinGroup("sg", ""),
		consumer,
	} {
		o.each("in a share group", func(*side, int16) kmsg.Request { return req })
	}
	o.each("in a share group", func(s *side, _ int16) kmsg.Request { return s.commitShared("sg") })
}

func (s *side) commitShared(group string) kmsg.Request {
	return &kmsg.OffsetCommitRequest{Group: group, Generation: -1, Topics: []kmsg.OffsetCommitRequestTopic{
		{Topic: "o-shared", TopicID: s.topicID("o-shared"), Partitions: make([]kmsg.OffsetCommitRequestTopicPartition, 1)},
	}}
}

func (o *oracle) describeShareGroups(what string, groups ...string) {
	o.each(what, func(*side, int16) kmsg.Request { return &kmsg.ShareGroupDescribeRequest{GroupIDs: groups} })
}

func (o *oracle) listShareGroups(what string) {
	for _, states := range [][]string{nil, {"stable"}, {"Empty"}} {
		o.each(fmt.Sprint("share groups, ", what, states), func(_ *side, v int16) kmsg.Request {
			if v < 5 {
				return nil
			}
			return &kmsg.ListGroupsRequest{TypesFilter: []string{"Share"}, StatesFilter: states}
		})
	}
}

func alterShareOffsets(group, topic string, partition int32, offset int64) *kmsg.AlterShareGroupOffsetsRequest {
	return &kmsg.AlterShareGroupOffsetsRequest{GroupID: group, Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{
		{Topic: topic, Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{Partition: partition, StartOffset: offset}}},
	}}
}

func deleteShareOffsets(group, topic string) *kmsg.DeleteShareGroupOffsetsRequest {
	return &kmsg.DeleteShareGroupOffsetsRequest{GroupID: group, Topics: []kmsg.DeleteShareGroupOffsetsRequestTopic{{Topic: topic}}}
}

// writeBatch writes to partition 0.
func (s *side) writeBatch(topic string, list ...string) {
	s.t.Helper()
	req := produceTo(s, 9, topic, 0, values(record.CodecNone, list...))
	req.Version = 9
	if resp, err := s.ask(req); err != nil || resp.(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode != 0 {
		s.t.Fatalf("%s: write to %s: %+v %v", s.name, topic, resp, err)
	}
}

func (o *oracle) shareOffsets() {
	const group, topic = "sg-offsets", "o-reset"
	for _, s := range o.sides() {
		s.create(topic, 1)
		s.writeBatch(topic, "a", "b", "c", "d", "e")
	}
	send := func(what string, req kmsg.Request) { o.each(what, func(*side, int16) kmsg.Request { return req }) }
	describe := func(what, group string) {
		for which, topics := range map[string][]kmsg.DescribeShareGroupOffsetsRequestGroupTopic{
			"all":   nil,
			"none":  {},
			"named": {{Topic: topic, Partitions: []int32{0}}, {Topic: "no-such-topic", Partitions: []int32{0}}},
		} {
			send(what+", "+which, &kmsg.DescribeShareGroupOffsetsRequest{
				Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: group, Topics: topics}},
			})
		}
	}
	describe("unknown group", group)
	describe("consumer group", "sg-consumers")
	send("unknown group", deleteShareOffsets(group, topic))
	send("new group", alterShareOffsets(group, topic, 0, 2))
	describe("altered", group)
	send("unknown topic", alterShareOffsets(group, "no-such-topic", 0, 0))
	send("unknown partition", alterShareOffsets(group, topic, 7, 0))
	send("unknown topic", deleteShareOffsets(group, "no-such-topic"))
	send("other topic", deleteShareOffsets(group, "o-shared"))
	for _, name := range []string{"sg-consumers", ""} {
		send(fmt.Sprintf("of %q", name), alterShareOffsets(name, topic, 0, 0))
		send(fmt.Sprintf("of %q", name), deleteShareOffsets(name, topic))
	}
	send("its topic", deleteShareOffsets(group, topic))
	describe("deleted", group)
}

func (o *oracle) shareConfigs() {
	names := []string{
		"share.assignment.interval.ms", "share.auto.offset.reset", "share.delivery.count.limit", "share.heartbeat.interval.ms",
		"share.isolation.level", "share.partition.max.record.locks", "share.record.lock.duration.ms",
		"share.renew.acknowledge.enable", "share.session.timeout.ms",
	}
	describe := &kmsg.DescribeConfigsRequest{Version: 4, Resources: []kmsg.DescribeConfigsRequestResource{
		{ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: "sg", ConfigNames: names},
	}}
	change := func(name, value string, op kmsg.IncrementalAlterConfigOp, validateOnly bool) {
		o.each(fmt.Sprintf("of a group, %s %s=%s", op, name, value), func(*side, int16) kmsg.Request {
			resources := []kmsg.IncrementalAlterConfigsRequestResource{{
				ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: "sg",
				Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: name, Op: op, Value: &value}},
			}}
			return &kmsg.IncrementalAlterConfigsRequest{ValidateOnly: validateOnly, Resources: resources}
		})
	}
	o.each("of a group, defaults", func(*side, int16) kmsg.Request { return describe })
	for name, values := range map[string][]string{
		"share.assignment.interval.ms":     {"0", "15000", "15001"},
		"share.delivery.count.limit":       {"1", "2", "10", "11", " 3 ", "x", ""},
		"share.heartbeat.interval.ms":      {"4999", "5000", "15000", "15001"},
		"share.isolation.level":            {"read_committed", "x"},
		"share.partition.max.record.locks": {"99", "100", "4000", "4001"},
		"share.record.lock.duration.ms":    {"14999", "15000", "60000", "60001"},
		"share.renew.acknowledge.enable":   {"False", "no"},
		"share.session.timeout.ms":         {"44999", "45000", "60000", "60001"},
		"share.unknown":                    {"1"},
		"share.auto.offset.reset": {
			"earliest", "none", "by_duration", "by_duration:P", "by_duration:PT", "by_duration:P1DT2H3M4.5S", "by_duration:pt0s",
			"by_duration:-PT1H", "by_duration:P1M", "by_duration:1h",
		},
	} {
		for _, value := range values {
			change(name, value, kmsg.IncrementalAlterConfigOpSet, true)
		}
	}
	change("share.isolation.level", "read_committed", kmsg.IncrementalAlterConfigOpAppend, true)
	change("share.delivery.count.limit", "5", kmsg.IncrementalAlterConfigOpSet, false)
	change("share.heartbeat.interval.ms", "6000", kmsg.IncrementalAlterConfigOpSet, false)
	change("share.auto.offset.reset", "by_duration:P1D", kmsg.IncrementalAlterConfigOpSet, false)
	wait.Until(o.t, "Kafka applies the configs", func() bool {
		describe.Version = 4
		resp, err := o.kafka.ask(describe)
		return err == nil && slices.ContainsFunc(resp.(*kmsg.DescribeConfigsResponse).Resources[0].Configs,
			func(c kmsg.DescribeConfigsResponseResourceConfig) bool { return *c.Value == "by_duration:P1D" })
	})
	o.each("of a group, changed", func(*side, int16) kmsg.Request { return describe })
}
