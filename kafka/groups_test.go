package kafka_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chroniklog/chronik/kafka"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/coordinator"
	"github.com/chroniklog/chronik/server/group"
	"github.com/chroniklog/chronik/test/wait"
)

//test:quick
//test:race
func TestGroupSharesPartitions(t *testing.T) {
	t.Parallel()
	b := start(t, kafka.Limits{})
	b.sharePartitions(t, func(i int) *kgo.Client {
		return b.client(t, kgo.ConsumerGroup("g"), kgo.ConsumeTopics("t"), kgo.ClientID(fmt.Sprint("m", i)),
			kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.DisableAutoCommit(), kgo.BlockRebalanceOnPoll(),
			kgo.HeartbeatInterval(100*time.Millisecond))
	})
}

// sharePartitions checks that three members of a group together read each record of topic t once.
// Records are produced during the rebalances, until every member has received some.
func (b *broker) sharePartitions(t *testing.T, newMember func(i int) *kgo.Client) {
	const members, partitions = 3, 6
	b.topic(t, "t", partitions, nil)
	p := b.client(t, kgo.DefaultProduceTopic("t"), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
	ctx := within(t, 60*time.Second)
	var mu sync.Mutex
	seen, active := make(map[string]int), make(map[int]bool)
	var wg sync.WaitGroup
	defer wg.Wait()
	done, finish := context.WithCancel(ctx)
	defer finish()
	for i := range members {
		c := newMember(i)
		wg.Go(func() {
			for done.Err() == nil {
				fetches := c.PollFetches(done)
				mu.Lock()
				fetches.EachRecord(func(r *kgo.Record) {
					seen[string(r.Value)]++
					active[i] = true
				})
				mu.Unlock()
				if err := c.CommitUncommittedOffsets(done); err != nil && done.Err() == nil {
					t.Errorf("commit: %v", err)
				}
				c.AllowRebalance()
			}
		})
	}
	records := 0
	wait.Until(t, "every member has received records", func() bool {
		round := make([]*kgo.Record, partitions)
		for i := range round {
			round[i] = kgo.StringRecord(fmt.Sprint(records))
			records++
		}
		if err := p.ProduceSync(ctx, round...).FirstErr(); err != nil {
			t.Fatal(err)
		}
		mu.Lock()
		defer mu.Unlock()
		return len(active) == members
	})
	wait.Until(t, "every record has been read", func() bool {
		mu.Lock()
		defer mu.Unlock()
		return len(seen) == records
	})
	finish()
	wg.Wait()
	for v, n := range seen {
		if n != 1 {
			t.Errorf("record %s was read %d times", v, n)
		}
	}
}

func TestOffsetsOfGroups(t *testing.T) {
	t.Parallel()
	b := start(t, kafka.Limits{})
	b.topic(t, "t", 2, nil)
	ctx, adm := within(t, 30*time.Second), b.admin(t)
	commit := make(kadm.Offsets)
	commit.Add(kadm.Offset{Topic: "t", Partition: 0, At: 5, LeaderEpoch: 1, Metadata: "note"})
	commit.AddOffset("t", 1, 7, -1)
	commit.AddOffset("nowhere", 0, 7, -1)
	done, err := adm.CommitOffsets(ctx, "g", commit)
	if err != nil || done["t"][0].Err != nil || !errors.Is(done["nowhere"][0].Err, kerr.UnknownTopicOrPartition) {
		t.Fatalf("%+v %v", done, err)
	}
	check := func() {
		t.Helper()
		got, err := adm.FetchOffsets(ctx, "g")
		o, _ := got.Lookup("t", 0)
		if err != nil || o.At != 5 || o.LeaderEpoch != 1 || o.Metadata != "note" {
			t.Errorf("%+v %v", got, err)
		}
		if o, _ = got.Lookup("t", 1); o.At != 7 {
			t.Errorf("%+v", got)
		}
	}
	check()
	list, err := adm.ListGroups(ctx)
	if err != nil || len(list) != 1 || list["g"].State != "Empty" {
		t.Errorf("%+v %v", list, err)
	}
	gone, err := adm.DeleteOffsets(ctx, "g", kadm.TopicsSet{"t": {0: {}}})
	if err != nil || gone.Error() != nil {
		t.Errorf("%+v %v", gone, err)
	}
	if got, err := adm.FetchOffsets(ctx, "g"); err != nil || len(got["t"]) != 1 {
		t.Errorf("%+v %v", got, err)
	}
	deleted, err := adm.DeleteGroups(ctx, "g", "none")
	if err != nil || deleted["g"].Err != nil || !errors.Is(deleted["none"].Err, kerr.GroupIDNotFound) {
		t.Errorf("%+v %v", deleted, err)
	}
	if got, err := adm.FetchOffsets(ctx, "g"); err != nil || len(got) != 0 {
		t.Errorf("after deletion: %+v %v", got, err)
	}
}

// A topic that was deleted and re-created has no committed offsets, in any form of OffsetFetch request.
func TestOffsetsOfATopicMadeAnew(t *testing.T) {
	t.Parallel()
	b := start(t, kafka.Limits{})
	old := b.topic(t, "t", 1, nil)
	ctx := within(t, 30*time.Second)
	if _, err := b.groups.Find(ctx, "g"); err != nil {
		t.Fatal(err)
	}
	tp := group.TopicPartition{Topic: "t"}
	commit := func(offset int64) {
		t.Helper()
		if err := b.groups.Commit(ctx, coordinator.Committer{Group: "g", Generation: -1},
			map[group.TopicPartition]group.Commit{tp: {Offset: offset, LeaderEpoch: -1}}); err != nil {
			t.Fatal(err)
		}
	}
	// fetched returns the committed offset according to each form of OffsetFetch request. -1 means no offset.
	fetched := func(id server.TopicID) (list []int64) {
		r := b.raw(t)
		for _, version := range []int16{5, 8, 10} {
			for _, every := range []bool{false, true} {
				req := kmsg.NewPtrOffsetFetchRequest()
				req.Version, req.Group, req.Groups = version, "g", []kmsg.OffsetFetchRequestGroup{kmsg.NewOffsetFetchRequestGroup()}
				req.Groups[0].Group = "g"
				if !every {
					req.Topics = []kmsg.OffsetFetchRequestTopic{{Topic: "t", Partitions: []int32{0}}}
					req.Groups[0].Topics = []kmsg.OffsetFetchRequestGroupTopic{{Topic: "t", TopicID: id, Partitions: []int32{0}}}
				}
				resp, at := r.ask(req).(*kmsg.OffsetFetchResponse), int64(-1)
				for _, t := range resp.Topics {
					at = t.Partitions[0].Offset
				}
				for _, g := range resp.Groups {
					for _, t := range g.Topics {
						at = t.Partitions[0].Offset
					}
				}
				list = append(list, at)
			}
		}
		return list
	}
	commit(40)
	if got, want := fetched(old.ID), []int64{40, 40, 40, 40, 40, 40}; !slices.Equal(got, want) {
		t.Errorf("offsets %v, want %v", got, want)
	}
	if err := b.Broker.DeleteTopic(ctx, "t"); err != nil {
		t.Fatal(err)
	}
	anew := b.topic(t, "t", 1, nil)
	if got, want := fetched(anew.ID), []int64{-1, -1, -1, -1, -1, -1}; !slices.Equal(got, want) {
		t.Errorf("offsets of the new topic: %v, want %v", got, want)
	}
	commit(2)
	if got, want := fetched(anew.ID), []int64{2, 2, 2, 2, 2, 2}; !slices.Equal(got, want) {
		t.Errorf("after a commit: %v, want %v", got, want)
	}
}

// Group requests with an unknown member id or invalid fields get Kafka's error codes.
func TestBadMembers(t *testing.T) {
	t.Parallel()
	b := start(t, kafka.Limits{})
	b.topic(t, "t", 1, nil)
	r := b.raw(t)
	for v := int16(0); v <= 6; v++ {
		req := kmsg.NewPtrFindCoordinatorRequest()
		req.Version, req.CoordinatorKey, req.CoordinatorKeys = v, "g", []string{"g"}
		resp := r.ask(req).(*kmsg.FindCoordinatorResponse)
		if v >= 4 {
			resp.NodeID, resp.ErrorCode = resp.Coordinators[0].NodeID, resp.Coordinators[0].ErrorCode
		}
		if wantCode(t, resp.ErrorCode, nil); resp.NodeID != 1 {
			t.Errorf("version %d: coordinator %d", v, resp.NodeID)
		}
	}
	for v := int16(0); v <= 9; v++ {
		join := kmsg.NewPtrJoinGroupRequest()
		join.Version, join.Group, join.ProtocolType, join.SessionTimeoutMillis = v, "g", "consumer", 10_000
		join.RebalanceTimeoutMillis, join.MemberID = 10_000, "stranger"
		proto := kmsg.NewJoinGroupRequestProtocol()
		proto.Name = "range"
		join.Protocols = append(join.Protocols, proto)
		wantCode(t, r.ask(join).(*kmsg.JoinGroupResponse).ErrorCode, kerr.UnknownMemberID)
		join.MemberID, join.SessionTimeoutMillis = "", 0
		wantCode(t, r.ask(join).(*kmsg.JoinGroupResponse).ErrorCode, kerr.InvalidSessionTimeout)
		join.Group = ""
		wantCode(t, r.ask(join).(*kmsg.JoinGroupResponse).ErrorCode, kerr.InvalidGroupID)
		if v >= 4 {
			join.Group, join.SessionTimeoutMillis = "g", 10_000
			first := r.ask(join).(*kmsg.JoinGroupResponse)
			if wantCode(t, first.ErrorCode, kerr.MemberIDRequired); first.MemberID == "" {
				t.Error("no member id was given")
			}
		}
	}
	beat := kmsg.NewPtrHeartbeatRequest()
	beat.Version, beat.Group, beat.MemberID, beat.Generation = 4, "g", "stranger", 1
	wantCode(t, r.ask(beat).(*kmsg.HeartbeatResponse).ErrorCode, kerr.UnknownMemberID)
	for v := int16(2); v <= 9; v++ {
		commit := kmsg.NewPtrOffsetCommitRequest()
		commit.Version, commit.Group, commit.Generation, commit.MemberID = v, "g2", 3, "stranger"
		topic := kmsg.NewOffsetCommitRequestTopic()
		topic.Topic = "t"
		topic.Partitions = append(topic.Partitions, kmsg.NewOffsetCommitRequestTopicPartition())
		commit.Topics = append(commit.Topics, topic)
		code := r.ask(commit).(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode
		wantCode(t, code, kerr.IllegalGeneration)
	}
	wantCode(t, produced(r.ask(produceTo(9, coordinator.Topic, 0, batch(0, "x")))).ErrorCode, kerr.InvalidTopicException)
}

// A restarted static member keeps its assignment without a rebalance, and its old member id is fenced. From
// JoinGroup version 9, a returning group leader is told that it still leads and must skip the assignment (KIP-814).
func TestStaticMemberComesBack(t *testing.T) {
	t.Parallel()
	b := start(t, kafka.Limits{})
	if _, err := b.groups.Find(within(t, 30*time.Second), "g"); err != nil {
		t.Fatal(err)
	}
	r := b.raw(t)
	join := func(v int16, instance, said string) *kmsg.JoinGroupResponse {
		req := kmsg.NewPtrJoinGroupRequest()
		req.Version, req.Group, req.ProtocolType, req.InstanceID = v, "g", "consumer", &instance
		req.SessionTimeoutMillis, req.RebalanceTimeoutMillis = 60_000, 60_000
		p := kmsg.NewJoinGroupRequestProtocol()
		p.Name, p.Metadata = "range", []byte(said)
		req.Protocols = append(req.Protocols, p)
		resp := r.ask(req).(*kmsg.JoinGroupResponse)
		wantCode(t, resp.ErrorCode, nil)
		return resp
	}
	sync := func(instance, id string, gen int32, shares map[string]string) *kmsg.SyncGroupResponse {
		req := kmsg.NewPtrSyncGroupRequest()
		req.Version, req.Group, req.InstanceID, req.MemberID, req.Generation = 5, "g", &instance, id, gen
		protocol, kind := "range", "consumer"
		req.Protocol, req.ProtocolType = &protocol, &kind
		for id, share := range shares {
			req.GroupAssignment = append(req.GroupAssignment,
				kmsg.SyncGroupRequestGroupAssignment{MemberID: id, MemberAssignment: []byte(share)})
		}
		return r.ask(req).(*kmsg.SyncGroupResponse)
	}
	first := join(9, "i", "a")
	got := sync("i", first.MemberID, first.Generation, map[string]string{first.MemberID: "share"})
	wantCode(t, got.ErrorCode, nil)
	old := first.MemberID
	for v := int16(5); v <= 9; v++ {
		again := join(v, "i", fmt.Sprint("other ", v))
		if again.Generation != first.Generation || again.MemberID == old {
			t.Errorf("version %d: generation %d, member %s after %s", v, again.Generation, again.MemberID, old)
		}
		leads := again.LeaderID == again.MemberID
		if leads != (v == 9) || again.SkipAssignment != leads || len(again.Members) == 1 != leads {
			t.Errorf("version %d: leads %v, skips %v, members %v", v, leads, again.SkipAssignment, again.Members)
		}
		if got := sync("i", again.MemberID, again.Generation, nil); string(got.MemberAssignment) != "share" {
			t.Errorf("version %d: error %d, assignment %q", v, got.ErrorCode, got.MemberAssignment)
		}
		wantCode(t, sync("i", old, again.Generation, nil).ErrorCode, kerr.FencedInstanceID)
		old = again.MemberID
	}
}
