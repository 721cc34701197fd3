package compat

import (
	"github.com/twmb/franz-go/pkg/kmsg"
)

// migration moves a group with a cooperative classic member to the consumer protocol and back.
func (o *oracle) migration() {
	b := beats{o: o, group: "cm"}
	b.classicJoin("first")
	b.classicJoin("first again")
	b.classicSync("assigns", nil)
	b.send("bad upgrade", "m1", func(s *side, req *kmsg.ConsumerGroupHeartbeatRequest) {
		joins(s, req)
		req.ServerAssignor = kmsg.StringPtr("nonsense")
	})
	b.describe("not upgraded")
	b.send("upgrades", "m1", joins)
	b.describe("upgraded")
	b.classicCommit("upgraded", 0)
	b.classicHeartbeat("must rejoin", 0)
	b.classicSync("must rejoin", nil)
	b.classicJoin("owns both", 0, 1)
	b.classicSync("must revoke", nil)
	b.classicHeartbeat("must revoke", 0)
	b.send("waits for the classic member", "m1", nil)
	b.describe("classic member revokes")
	b.classicJoin("has revoked", 0)
	b.classicSync("has revoked", nil)
	b.send("gets the classic member's partition", "m1", nil)
	b.describe("mixed")
	for _, skew := range []int32{-1, 0, 1} {
		b.classicHeartbeat("mixed", skew)
		b.classicCommit("mixed", skew)
	}
	for _, change := range []func(*kmsg.JoinGroupRequest){
		func(req *kmsg.JoinGroupRequest) { req.ProtocolType = "connect" },
		func(req *kmsg.JoinGroupRequest) { req.Protocols[0].Name = "roundrobin" },
	} {
		b.classic("does not fit", func(_ *side, group string) kmsg.Request {
			req := joinGroup(group, "")
			change(req)
			return req
		})
	}
	b.send("downgrades", "m1", epoch(-1))
	b.describe("downgraded")
	b.classicCommit("downgraded", 0)
	b.classicHeartbeat("downgraded", 0)
	b.classicJoin("downgraded", 0)
	b.classicSync("assigns with user data", []byte("custom"))
	b.send("into a group with a custom assignor", "m2", joins)
	b.describe("custom assignor")

	b = beats{o: o, group: "cm-connect"}
	for range 2 {
		b.classic("as a worker", func(s *side, group string) kmsg.Request {
			req := joinGroup(group, s.member(group).id)
			req.ProtocolType = "connect"
			return req
		})
	}
	b.send("into a group of workers", "m1", joins)
}

// classic sends a request of the classic protocol to both groups: in version 3 to one, and in version 5 or
// the closest below it to the other. It notes the results of joins.
func (b *beats) classic(what string, build func(s *side, group string) kmsg.Request) {
	b.o.t.Helper()
	for i, version := range []int16{3, 5} {
		group := b.name(int16(i))
		b.o.each("migration: "+what, func(s *side, v int16) kmsg.Request {
			if req := build(s, group); v == min(version, req.MaxVersion()) {
				return req
			}
			return nil
		}, func(s *side, _ int16, resp kmsg.Response) {
			if r, joined := resp.(*kmsg.JoinGroupResponse); joined && r.MemberID != "" {
				s.noted["member "+group] = member{id: r.MemberID, generation: r.Generation}
			}
		})
	}
}

func (b *beats) classicJoin(what string, owned ...int32) {
	b.classic(what, func(s *side, group string) kmsg.Request {
		req := joinGroup(group, s.member(group).id)
		sub := kmsg.ConsumerMemberMetadata{Version: 3, Topics: []string{"o-a"}, Generation: -1, Rack: kmsg.StringPtr("r")}
		sub.OwnedPartitions = []kmsg.ConsumerMemberMetadataOwnedPartition{{Topic: "o-a", Partitions: owned}}
		req.Protocols[0].Metadata = sub.AppendTo(nil)
		return req
	})
}

// classicSync assigns both partitions to the member, which counts only in a classic group.
func (b *beats) classicSync(what string, userData []byte) {
	b.classic(what, func(s *side, group string) kmsg.Request {
		req, m := kmsg.NewPtrSyncGroupRequest(), s.member(group)
		req.Group, req.MemberID, req.Generation = group, m.id, m.generation
		req.ProtocolType, req.Protocol = kmsg.StringPtr("consumer"), kmsg.StringPtr("range")
		all := kmsg.ConsumerMemberAssignment{UserData: userData}
		all.Topics = []kmsg.ConsumerMemberAssignmentTopic{{Topic: "o-a", Partitions: []int32{0, 1}}}
		req.GroupAssignment = []kmsg.SyncGroupRequestGroupAssignment{{MemberID: m.id, MemberAssignment: all.AppendTo(nil)}}
		return req
	})
}

// classicHeartbeat adds skew to the member's generation, as does classicCommit.
func (b *beats) classicHeartbeat(what string, skew int32) {
	b.classic(what, func(s *side, group string) kmsg.Request {
		req := kmsg.NewPtrHeartbeatRequest()
		req.Group, req.MemberID, req.Generation = group, s.member(group).id, s.member(group).generation+skew
		return req
	})
}

func (b *beats) classicCommit(what string, skew int32) {
	b.classic(what, func(s *side, group string) kmsg.Request {
		req := commitTo(s, 0, group, 5, 0)
		req.MemberID, req.Generation = s.member(group).id, s.member(group).generation+skew
		return req
	})
}
