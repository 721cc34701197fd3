package compat

import (
	"fmt"
	"math"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chroniklog/chronik/test/wait"
)

type ackBatch = kmsg.ShareAcknowledgeRequestTopicPartitionAcknowledgementBatch

// acked builds an acknowledgement batch. The types are 0 gap, 1 accept, 2 release, 3 reject and 4 renew.
func acked(first, last int64, types ...int8) ackBatch {
	return ackBatch{FirstOffset: first, LastOffset: last, AcknowledgeTypes: types}
}

// shareFetchTopic is read by one share group per request version.
const shareFetchTopic = "o-sharefetch"

func shareFetchGroup(v int16) *string { return new(fmt.Sprintf("o-sharefetch-%d", v)) }

// shareFetchOf builds a request for partition 0 that waits briefly.
func shareFetchOf(s *side, v int16, member string, epoch int32, acks ...ackBatch) *kmsg.ShareFetchRequest {
	req := kmsg.NewPtrShareFetchRequest()
	req.Version, req.GroupID, req.MemberID, req.ShareSessionEpoch = v, shareFetchGroup(v), &member, epoch
	req.MaxWaitMillis, req.MinBytes, req.MaxBytes, req.MaxRecords, req.BatchSize = 50, 1, 1<<20, 500, 500
	var p kmsg.ShareFetchRequestTopicPartition
	for _, b := range acks {
		p.AcknowledgementBatches = append(p.AcknowledgementBatches, kmsg.ShareFetchRequestTopicPartitionAcknowledgementBatch(b))
	}
	req.Topics = []kmsg.ShareFetchRequestTopic{{TopicID: s.topicID(shareFetchTopic), Partitions: []kmsg.ShareFetchRequestTopicPartition{p}}}
	return req
}

func shareAcknowledgeOf(s *side, v int16, member string, epoch int32, acks ...ackBatch) *kmsg.ShareAcknowledgeRequest {
	req := kmsg.NewPtrShareAcknowledgeRequest()
	req.Version, req.GroupID, req.MemberID, req.ShareSessionEpoch = v, shareFetchGroup(v), &member, epoch
	req.Topics = []kmsg.ShareAcknowledgeRequestTopic{{
		TopicID: s.topicID(shareFetchTopic), Partitions: []kmsg.ShareAcknowledgeRequestTopicPartition{{AcknowledgementBatches: acks}},
	}}
	return req
}

// startShareGroup creates a share group that reads shareFetchTopic from its start, and returns when it can be fetched.
func (s *side) startShareGroup(t *testing.T, v int16) {
	t.Helper()
	alter := kmsg.NewPtrIncrementalAlterConfigsRequest()
	alter.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: *shareFetchGroup(v),
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "share.auto.offset.reset", Value: new("earliest")}},
	}}
	if resp, err := s.ask(alter); err != nil || resp.(*kmsg.IncrementalAlterConfigsResponse).Resources[0].ErrorCode != 0 {
		t.Fatalf("%s: configure the share group: %+v %v", s.name, resp, err)
	}
	beat := kmsg.NewPtrShareGroupHeartbeatRequest()
	beat.Version, beat.GroupID, beat.MemberID, beat.SubscribedTopicNames = 1, *shareFetchGroup(v), "starter", []string{shareFetchTopic}
	wait.UntilState(t, s.name+" assigns the partition", func() (bool, any) {
		answer, err := s.ask(beat)
		if err != nil {
			t.Fatal(err)
		}
		resp := answer.(*kmsg.ShareGroupHeartbeatResponse)
		if resp.ErrorCode == 0 {
			beat.MemberEpoch = resp.MemberEpoch
		}
		return resp.Assignment != nil && len(resp.Assignment.TopicPartitions) > 0, resp
	})
	if _, err := s.ask(shareFetchOf(s, v, beat.MemberID, 0)); err != nil { // opens a session
		t.Fatal(err)
	}
}

// shareRecords compares share sessions, and how records are acquired and acknowledged.
func (o *oracle) shareRecords() {
	for _, s := range o.sides() {
		s.create(shareFetchTopic, 1)
		s.startShareGroup(o.t, 1)
		s.startShareGroup(o.t, 2)
	}
	o.shareSessionErrors()

	var epoch int32 // of the member's next request
	fetch := func(what string, change func(*kmsg.ShareFetchRequest), acks ...ackBatch) {
		o.each(what, func(s *side, v int16) kmsg.Request {
			req := shareFetchOf(s, v, "m", epoch, acks...)
			change(req)
			return req
		})
		epoch++
	}
	acknowledge := func(what string, renew bool, acks ...ackBatch) {
		o.each(what, func(s *side, v int16) kmsg.Request {
			req := shareAcknowledgeOf(s, v, "m", epoch, acks...)
			req.IsRenewAck = renew
			return req
		})
		epoch++
	}
	produce := func(batches int) {
		for _, s := range o.sides() {
			for range batches {
				s.writeBatch(shareFetchTopic, "a", "b", "c")
			}
		}
	}
	briefly := func(*kmsg.ShareFetchRequest) {}
	upTo := func(records int32) func(*kmsg.ShareFetchRequest) {
		return func(req *kmsg.ShareFetchRequest) { req.MaxRecords, req.MaxWaitMillis = records, 3000 }
	}

	fetch("opening", briefly)
	fetch("nothing new", briefly)
	produce(4)
	fetch("no records wanted", func(req *kmsg.ShareFetchRequest) { req.MaxRecords = 0 })
	fetch("whole batch", upTo(1))
	fetch("one byte", func(req *kmsg.ShareFetchRequest) { req.MaxBytes, req.MaxWaitMillis = 1, 3000 })
	fetch("small BatchSize", func(req *kmsg.ShareFetchRequest) { req.BatchSize, req.MaxWaitMillis = 2, 3000 })
	acknowledge("no batches", false)
	acknowledge("each type", false, acked(0, 2, 1, 2, 3), acked(3, 3, 0))
	fetch("released record", upTo(500), acked(4, 5, 1))
	acknowledge("renew", true, acked(1, 1, 4))
	acknowledge("renew without the flag", false, acked(1, 1, 4))
	acknowledge("accepted before", false, acked(4, 4, 1))
	acknowledge("partly held", false, acked(5, 6, 1))
	acknowledge("past the end", false, acked(9, math.MaxInt64, 1))
	acknowledge("reversed", false, acked(7, 6, 1))
	acknowledge("descending", false, acked(8, 8, 1), acked(6, 6, 1))
	acknowledge("no type", false, acked(6, 6))
	acknowledge("too few types", false, acked(6, 8, 1, 1))
	acknowledge("unknown type", false, acked(6, 6, 5))
	fetch("invalid acknowledgement", briefly, acked(7, 6, 1))
	fetch("renew", func(req *kmsg.ShareFetchRequest) {
		req.IsRenewAck, req.MaxWaitMillis, req.MinBytes, req.MaxBytes, req.MaxRecords = true, 0, 0, 0, 0
	}, acked(1, 1, 4))
	fetch("forgetting", func(req *kmsg.ShareFetchRequest) {
		req.ForgottenTopicsData = []kmsg.ShareFetchRequestForgottenTopicsData{{TopicID: req.Topics[0].TopicID, Partitions: []int32{0}}}
	}, acked(1, 1, 1))
	fetch("adding again", briefly)
	epoch = -1
	fetch("closing", briefly, acked(6, 8, 1))
	fetch("after a close", upTo(500))
	acknowledge("all", false, acked(9, 11, 1))
	produce(1)
	fetch("record limit", func(req *kmsg.ShareFetchRequest) {
		req.ShareAcquireMode, req.MaxRecords, req.MaxWaitMillis = 1, 2, 3000
	})
	epoch = -1
	acknowledge("closing", false, acked(12, 13, 1))
}

func (o *oracle) shareSessionErrors() {
	for _, c := range []struct {
		what, member string
		epoch        int32
	}{
		{"no session", "stranger", 1},
		{"no session to close", "stranger", -1},
		{"wrong epoch", "starter", 7},
		{"negative epoch", "starter", -2},
		{"acknowledging at epoch 0", "stranger", 0},
		{"no member id", "", 1},
		{"long member id", "0123456789012345678901234567890123456", 1},
	} {
		o.each(c.what, func(s *side, v int16) kmsg.Request { return shareFetchOf(s, v, c.member, c.epoch, acked(0, 0, 1)) })
		o.each(c.what, func(s *side, v int16) kmsg.Request {
			return shareAcknowledgeOf(s, v, c.member, c.epoch, acked(0, 0, 1))
		})
	}
	for what, change := range map[string]func(*kmsg.ShareFetchRequest){
		"no group":          func(req *kmsg.ShareFetchRequest) { req.GroupID = nil },
		"no partitions":     func(req *kmsg.ShareFetchRequest) { req.Topics = nil },
		"unknown topic":     func(req *kmsg.ShareFetchRequest) { req.Topics[0].TopicID = [16]byte{1, 2, 3} },
		"unknown partition": func(req *kmsg.ShareFetchRequest) { req.Topics[0].Partitions[0].Partition = 9 },
		"renew and fetch":   func(req *kmsg.ShareFetchRequest) { req.IsRenewAck = true },
	} {
		o.each(what, func(s *side, v int16) kmsg.Request {
			req := shareFetchOf(s, v, what, 0)
			change(req)
			return req
		})
	}
}
