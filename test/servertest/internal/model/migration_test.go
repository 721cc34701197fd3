package model

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chroniklog/chronik/server/group"
)

// migratingGroup has classic members, an HTTP member, and a member of the consumer protocol that comes and goes.
const migratingGroup = "migrating"

// ownerModel orders the commits in migratingGroup. A member that commits a partition both before and after another
// member does, without a group request in between, has shared the partition with it.
type ownerModel struct {
	mu    sync.Mutex
	clock int
	// sent has, for each partition and worker, when the last successful commit was sent.
	sent [feedPartitions]map[string]int
}

func (m *ownerModel) tick() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.clock++
	return m.clock
}

func (m *ownerModel) committed(worker string, partitions []int32, sent int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, p := range partitions {
		if m.sent[p] == nil {
			m.sent[p] = map[string]int{}
		}
		m.sent[p][worker] = sent
	}
}

// rival describes a successful commit in one of the partitions that was sent after the given time, or returns "".
func (m *ownerModel) rival(worker string, partitions []int32, after int) string {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, p := range partitions {
		for other, sent := range m.sent[p] {
			if other != worker && sent > after {
				return fmt.Sprintf("%s has committed %s/%d", other, feed, p)
			}
		}
	}
	return ""
}

// kafkaMember sends the requests of a consumer itself, so that the model knows when it owns a partition.
type kafkaMember struct {
	*worker
	client     *kgo.Client
	id         string
	generation int32
	topicID    [16]byte
	owned      []int32
}

func migratingMembers(w *worker) {
	if w.index == 0 {
		pollMigratingGroup(w)
		return
	}
	m := &kafkaMember{worker: w, client: w.cluster.kafka()}
	defer m.client.Close()
	for w.index > 1 && w.next(80) {
		m.take(m.joinClassic)
	}
	for w.next(600) {
		// The order of the ids decides whose partitions the member gets.
		m.id, m.generation, m.owned = pick(w.rng, "a-", "i-", "i-")+w.newValue(), 0, nil
		for range 1 + w.rng.IntN(4) {
			m.take(m.heartbeat)
		}
		m.generation, m.owned = group.LeaveEpoch, nil
		m.take(m.heartbeat)
	}
}

func pollMigratingGroup(w *worker) {
	body := toJSON(object{"topics": []string{feed}, "member": w.newMember("").id, "limit": 1, "session_ms": session.Milliseconds()})
	for w.next(200) {
		res := w.cluster.send(w.active, w.anyNode(), "POST /v1/groups/"+migratingGroup+"/poll", body, jsonType)
		if res.problem.Code == "inconsistent_protocol" {
			w.violate("member rejected: %s: %v", res.request, res)
		}
	}
}

// take gets an assignment with request, and commits its partitions several times.
func (m *kafkaMember) take(request func(context.Context) error) {
	ctx, cancel := context.WithTimeout(m.active, 2*session)
	defer cancel()
	err := request(ctx)
	if errors.Is(err, kerr.InconsistentGroupProtocol) {
		m.violate("member rejected: %s gets %v", m.name, err)
	}
	since := 0
	for n := 2 + m.rng.IntN(6); err == nil && n > 0 && m.next(60); n-- {
		if len(m.owned) == 0 {
			continue
		}
		var rival string
		if since > 0 {
			rival = m.owners.rival(m.name, m.owned, since)
		}
		sent := m.owners.tick()
		if m.commit(ctx) != nil {
			return
		}
		if rival != "" {
			m.violate("two owners: %s between two commits of %s in generation %d", rival, m.name, m.generation)
		}
		m.owners.committed(m.name, m.owned, sent)
		if since == 0 {
			since = m.owners.tick()
		}
	}
}

func (m *kafkaMember) commit(ctx context.Context) error {
	req, topic := kmsg.NewPtrOffsetCommitRequest(), kmsg.NewOffsetCommitRequestTopic()
	req.Group, req.MemberID, req.Generation, topic.Topic = migratingGroup, m.id, m.generation, feed
	for _, p := range m.owned {
		topic.Partitions = append(topic.Partitions, kmsg.OffsetCommitRequestTopicPartition{Partition: p, LeaderEpoch: -1})
	}
	if m.topicID == ([16]byte{}) {
		lookup := &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: &topic.Topic}}}
		resp, err := lookup.RequestWith(ctx, m.client)
		if err != nil {
			return err
		}
		m.topicID = resp.Topics[0].TopicID
	}
	topic.TopicID = m.topicID
	req.Topics = append(req.Topics, topic)
	resp, err := req.RequestWith(ctx, m.client)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
}

// joinClassic revokes all partitions, joins and syncs.
func (m *kafkaMember) joinClassic(ctx context.Context) error {
	m.owned = nil
	join := kmsg.NewPtrJoinGroupRequest()
	join.Group, join.MemberID, join.ProtocolType = migratingGroup, m.id, "consumer"
	join.SessionTimeoutMillis, join.RebalanceTimeoutMillis = int32(session.Milliseconds()), int32(session.Milliseconds())
	join.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: (&group.Subscription{Topics: []string{feed}}).Append(nil)}}
	joined, err := join.RequestWith(ctx, m.client)
	if err != nil {
		return err
	}
	m.id, m.generation = joined.MemberID, joined.Generation
	if joined.ErrorCode == kerr.UnknownMemberID.Code {
		m.id = ""
	}
	if err := kerr.ErrorForCode(joined.ErrorCode); err != nil {
		return err
	}
	var members []group.Joined
	for _, other := range joined.Members {
		members = append(members, group.Joined{MemberID: other.MemberID, Metadata: other.ProtocolMetadata})
	}
	req := kmsg.NewPtrSyncGroupRequest()
	req.Group, req.MemberID, req.Generation = migratingGroup, m.id, m.generation
	req.ProtocolType, req.Protocol = joined.ProtocolType, joined.Protocol
	for id, assignment := range group.Share("range", members, func(string) int32 { return feedPartitions }) {
		req.GroupAssignment = append(req.GroupAssignment, kmsg.SyncGroupRequestGroupAssignment{MemberID: id, MemberAssignment: assignment})
	}
	synced, err := req.RequestWith(ctx, m.client)
	if err != nil {
		return err
	}
	assigned, err := group.ParseAssignment(synced.MemberAssignment)
	for _, tp := range assigned {
		m.owned = append(m.owned, tp.Partition)
	}
	return cmp.Or(kerr.ErrorForCode(synced.ErrorCode), err)
}

func (m *kafkaMember) heartbeat(ctx context.Context) error {
	req := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	req.Group, req.MemberID, req.MemberEpoch = migratingGroup, m.id, m.generation
	req.RebalanceTimeoutMillis, req.SubscribedTopicNames = int32(session.Milliseconds()), []string{feed}
	req.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	if len(m.owned) > 0 {
		req.Topics = append(req.Topics, kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: m.topicID, Partitions: m.owned})
	}
	resp, err := req.RequestWith(ctx, m.client)
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	m.generation, m.owned = 0, nil
	if err != nil || resp.Assignment == nil {
		return err
	}
	m.generation = resp.MemberEpoch
	for _, topic := range resp.Assignment.Topics {
		m.topicID, m.owned = topic.TopicID, topic.Partitions
	}
	return nil
}
