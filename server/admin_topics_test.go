package server

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/internal/broker/topicadmin"
	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/test/wait"
)

func TestCreateTopicRefuses(t *testing.T) {
	b := newBroker(t, func(o *Options) { o.MaxPartitions = 50 })
	mustCreate(t, b, TopicSpec{Name: "taken"})
	tests := []struct {
		spec TopicSpec
		want error
	}{
		{TopicSpec{Name: "taken"}, ErrTopicExists},
		{TopicSpec{Name: "a b"}, ErrInvalidTopic},
		{TopicSpec{Name: "__transaction_state"}, ErrReservedTopic},
		{TopicSpec{Name: "t", Partitions: -1}, ErrInvalidPartitions},
		{TopicSpec{Name: "t", Partitions: 50}, ErrInvalidPartitions},
		{TopicSpec{Name: "t", Partitions: 10_001}, ErrInvalidPartitions},
		{TopicSpec{Name: "t", ReplicationFactor: 2}, ErrNotEnoughBrokers},
		{TopicSpec{Name: "t", ReplicationFactor: -1}, ErrInvalidReplication},
		{TopicSpec{Name: "t", Assignment: [][]NodeID{{2}}}, ErrInvalidReplication},
		{TopicSpec{Name: "t", Partitions: 2, Assignment: [][]NodeID{{1}}}, ErrInvalidPartitions},
		{TopicSpec{Name: "t", Configs: map[string]string{"retention": "1"}}, ErrInvalidConfig},
		{TopicSpec{Name: "t", Configs: map[string]string{"min.insync.replicas": "0"}}, ErrInvalidConfig},
	}
	for _, tt := range tests {
		for _, validate := range []bool{true, false} {
			tt.spec.ValidateOnly = validate
			if _, err := b.CreateTopic(t.Context(), tt.spec); !errors.Is(err, tt.want) {
				t.Errorf("%+v: %v, want %v", tt.spec, err, tt.want)
			}
		}
	}
	spec := TopicSpec{Name: "t", Partitions: 3, ValidateOnly: true}
	topic, err := b.CreateTopic(t.Context(), spec)
	if err != nil || topic.Partitions != 3 || topic.ReplicationFactor != 1 {
		t.Errorf("validate only: %+v %v", topic, err)
	}
	if _, err := b.Topic("t"); !errors.Is(err, ErrUnknownTopic) {
		t.Errorf("validating made a topic: %v", err)
	}
}

func TestTopicLife(t *testing.T) {
	b := newBroker(t, nil)
	topic, created, err := b.EnsureTopic(t.Context(), TopicSpec{Name: "t", Configs: map[string]string{"retention.ms": "5"}})
	if err != nil || !created {
		t.Fatal(created, err)
	}
	again, created, err := b.EnsureTopic(t.Context(), TopicSpec{Name: "t", Partitions: 9})
	if err != nil || created || again.ID != topic.ID || again.Partitions != 1 {
		t.Errorf("ensured again: %+v %v %v", again, created, err)
	}
	value := "LogAppendTime"
	topic, err = b.AlterConfigs(t.Context(), "t", map[string]*string{"retention.ms": nil, "message.timestamp.type": &value})
	if err != nil || len(topic.Configs) != 1 || !b.TopicLimits(topic).LogAppendTime {
		t.Errorf("altered: %+v %v", topic, err)
	}
	for name, v := range map[string]*string{"retention": nil, "segment.bytes": &value} {
		if _, err := b.AlterConfigs(t.Context(), "t", map[string]*string{name: v}); !errors.Is(err, ErrInvalidConfig) {
			t.Errorf("alter %s: %v", name, err)
		}
	}
	if topic, err = b.AddPartitions(t.Context(), "t", Growth{Total: 4}); err != nil || topic.Partitions != 4 {
		t.Errorf("grown: %+v %v", topic, err)
	}
	if _, err := b.AddPartitions(t.Context(), "t", Growth{Total: 3}); !errors.Is(err, ErrInvalidPartitions) {
		t.Errorf("shrunk: %v", err)
	}
	parts, err := b.Partitions(t.Context(), "t")
	if err != nil || len(parts) != 4 || parts[3].Leader != 1 || !parts[3].OffsetsKnown {
		t.Errorf("partitions: %+v %v", parts, err)
	}
	if err := b.DeleteTopic(t.Context(), "t"); err != nil {
		t.Fatal(err)
	}
	if err := b.DeleteTopic(t.Context(), "t"); !errors.Is(err, ErrUnknownTopic) {
		t.Errorf("deleted twice: %v", err)
	}
	if _, err := b.TopicByID(topic.ID); !errors.Is(err, ErrUnknownTopic) {
		t.Errorf("after deletion: %v", err)
	}
}

// The keys of a compacted topic would move away from their last values.
func TestGrowCompacted(t *testing.T) {
	b := newBroker(t, nil)
	mustCreate(t, b, TopicSpec{Name: "c", Configs: map[string]string{"cleanup.policy": "compact"}})
	if _, err := b.AddPartitions(t.Context(), "c", Growth{Total: 2}); !errors.Is(err, ErrInvalidPartitions) {
		t.Errorf("not forced: %v", err)
	}
	if topic, err := b.AddPartitions(t.Context(), "c", Growth{Total: 2, Force: true}); err != nil || topic.Partitions != 2 {
		t.Errorf("forced: %+v %v", topic, err)
	}
}

func TestCheckTopicName(t *testing.T) {
	b, long := newBroker(t, nil), strings.Repeat("a", MaxTopicName)
	good := []string{"t", "A.b_c-9", long, "...", "_x", "__x", "__debezium-heartbeat.inventory", "__consumer_offsets2"}
	bad := []string{"", ".", "..", long + "a", "a b", "a/b", "ä", "a\x00"}
	for _, name := range good {
		if err := b.topics.CheckNewName(t.Context(), name); err != nil {
			t.Errorf("%q: %v", name, err)
		}
	}
	for _, name := range bad {
		if err := b.topics.CheckNewName(t.Context(), name); !errors.Is(err, ErrInvalidTopic) {
			t.Errorf("%q: %v", name, err)
		}
	}
	if err := CheckTopicName("café"); !strings.Contains(err.Error(), "contains 'é'") {
		t.Error(err)
	}
	for _, name := range []string{"__consumer_offsets", "__transaction_state", "__share_group_state", "__cluster_metadata"} {
		if err := b.topics.CheckNewName(t.Context(), name); !errors.Is(err, ErrReservedTopic) || !ReservedTopic(name) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// The audit topic's name is reserved only with Options.Audited, and a topic that a client
// created earlier stays the client's.
func TestAuditTopicOfAClient(t *testing.T) {
	b := newBroker(t, nil)
	ctx := t.Context()
	if _, err := b.CreateTopic(ctx, TopicSpec{Name: AuditTopic, Partitions: 1}); err != nil {
		t.Fatal(err)
	}
	b.o.Audited = true
	if err := b.AppendInternal(ctx, AuditTopic, []byte("event")); !errors.Is(err, ErrTopicExists) {
		t.Errorf("an event among a client's records: %v", err)
	}
	if err := b.DeleteTopic(ctx, AuditTopic); err != nil {
		t.Errorf("the client can't delete it: %v", err)
	}
	if _, err := b.CreateTopic(ctx, TopicSpec{Name: AuditTopic, Partitions: 1}); !errors.Is(err, ErrReservedTopic) {
		t.Errorf("a client's topic where there is an audit log: %v", err)
	}
	if _, err := b.EnsureInternalTopic(ctx, TopicSpec{Name: AuditTopic, Partitions: 1}); err != nil {
		t.Error(err)
	}
	if err := b.AppendInternal(ctx, AuditTopic, []byte("event")); err != nil {
		t.Error(err)
	}
}

func TestClientsCannotDeleteACoordinatorsRecords(t *testing.T) {
	const name = "__transaction_state"
	b, ctx := newBroker(t, nil), t.Context()
	topic, err := b.EnsureInternalTopic(ctx, TopicSpec{Name: name, Configs: map[string]string{"cleanup.policy": "compact"}})
	if err != nil {
		t.Fatal(err)
	}
	errs := map[string]error{}
	_, errs["trim"] = b.Trim(ctx, name, 0, 0)
	_, errs["DeleteRecords"] = b.LedLogs().Trim(ctx, name, 0, 0)
	_, errs["forwarded trim"] = b.Local().Trim(ctx, domain.LogID(topic.ID, 0), 0)
	_, errs["fence"] = b.SetFence(ctx, name, 0, "token", nil)
	_, errs["forwarded fence"] = b.Local().SetFence(ctx, domain.LogID(topic.ID, 0), "token", nil)
	for what, err := range errs {
		if !errors.Is(err, ErrReservedTopic) {
			t.Errorf("%s: %v, want ErrReservedTopic", what, err)
		}
	}
	deletes, both, compact, size := "delete", "compact,delete", "compact", "1048576"
	for i, policy := range []*string{&deletes, &both, nil} {
		if _, err := b.AlterConfigs(ctx, name, map[string]*string{"cleanup.policy": policy}); !errors.Is(err, ErrInvalidConfig) {
			t.Errorf("policy %d: %v, want ErrInvalidConfig", i, err)
		}
	}
	if _, err := b.AlterConfigs(ctx, name, map[string]*string{"cleanup.policy": &compact, "segment.bytes": &size}); err != nil {
		t.Errorf("a harmless change: %v", err)
	}
}

// The broker creates an internal topic once. Clients cannot write to it, grow it or delete it.
func TestInternalTopic(t *testing.T) {
	b := newBroker(t, nil)
	ctx := t.Context()
	spec := TopicSpec{Name: "__share_group_state", Partitions: 2, Configs: map[string]string{"cleanup.policy": "compact"}}
	first, err := b.EnsureInternalTopic(ctx, spec)
	if err != nil || !first.Internal {
		t.Fatal(first, err)
	}
	again, err := b.EnsureInternalTopic(ctx, spec)
	if err != nil || again.ID != first.ID {
		t.Errorf("%+v %v", again, err)
	}
	if _, err := b.EnsureInternalTopic(ctx, TopicSpec{Name: "__clients"}); !errors.Is(err, ErrInvalidTopic) {
		t.Errorf("a name that is no internal one: %v", err)
	}
	_, err = b.BeginRecord(ctx, "__share_group_state", 0, partition.RecordAppend{Key: []byte("k"), Cond: partition.NoConditions})
	if !errors.Is(err, ErrReservedTopic) {
		t.Errorf("a client's record: %v", err)
	}
	if _, err = b.AddPartitions(ctx, "__share_group_state", Growth{Total: 9, Force: true}); !errors.Is(err, ErrReservedTopic) {
		t.Errorf("more partitions: %v", err)
	}
	if err := b.DeleteTopic(ctx, "__share_group_state"); !errors.Is(err, ErrReservedTopic) {
		t.Errorf("deletion: %v", err)
	}
}

// A single node grows to three. Its topics keep accepting writes while the new replicas catch
// up, which may take hours. After that, writes need two replicas.
func TestTopicsTakeRecordsWhileTheyAreRaised(t *testing.T) {
	b := newBroker(t, nil)
	topic := mustCreate(t, b, TopicSpec{Name: "t"})
	if _, err := appendOne(t, b, "t", 0, plain("before")); err != nil {
		t.Fatal(err)
	}
	state := func() meta.Partition { return decided(b, topic.ID, 0) }
	for id := NodeID(2); id <= 3; id++ { // node 3 joins while node 2 is catching up
		command(t, b, &meta.RegisterBroker{ID: id, Incarnation: meta.ID{byte(id)}, Directory: meta.ID{byte(id)}, Peer: "p"})
		var to [][]NodeID
		b.meta.View(func(img *meta.Image) {
			found, _ := img.TopicByID(topic.ID)
			to = meta.Raise(img, found, 3)
		})
		command(t, b, &meta.RaiseTopic{ID: topic.ID, Assignments: to})
		if _, err := appendOne(t, b, "t", 0, plain("while they copy")); err != nil {
			t.Fatalf("%+v: %v", state(), err)
		}
	}
	alter := func(isr ...NodeID) {
		p := state()
		command(t, b, &meta.AlterPartition{
			TopicID: topic.ID, Leader: 1, LeaderEpoch: p.LeaderEpoch, PartitionEpoch: p.PartitionEpoch, ISR: isr,
		})
	}
	alter(1, 2, 3)
	if p := state(); len(p.Target) > 0 || len(p.Replicas) != 3 {
		t.Fatalf("%+v", p)
	}
	alter(1)
	if _, err := appendOne(t, b, "t", 0, plain("alone")); !errors.Is(err, partition.ErrNotEnoughReplicas) {
		t.Fatalf("a record on one of three replicas: %v", err)
	}
}

func TestPartitionsWithDifferentReplicaCounts(t *testing.T) {
	b := newBroker(t, nil)
	all := []NodeID{1, 2, 3}
	for _, id := range all[1:] {
		command(t, b, &meta.RegisterBroker{ID: id, Incarnation: meta.ID{byte(id)}, Directory: meta.ID{byte(id)}, Peer: "p"})
	}
	topic := mustCreate(t, b, TopicSpec{Name: "t", Assignment: [][]NodeID{all, all, all}})
	for p := range int32(3) { // opens the replicas, so that they have to be reconfigured
		if _, err := b.Offsets(t.Context(), "t", p); err != nil {
			t.Fatal(err)
		}
	}
	command(t, b, &meta.ReassignPartition{TopicID: topic.ID, Partition: 0, Target: all[:2]})
	command(t, b, &meta.ReassignPartition{TopicID: topic.ID, Partition: 2, Target: all[:1]})
	for _, id := range all[1:] {
		command(t, b, &meta.FenceBroker{ID: id})
	}
	for p, want := range []error{nil, partition.ErrNotEnoughReplicas, nil} {
		if _, err := appendOne(t, b, "t", int32(p), plain("alone")); !errors.Is(err, want) {
			t.Errorf("partition %d: %v, want %v", p, err, want)
		}
	}

	if got := b.KnownMetadata().Topics[0].Replication; got != 3 {
		t.Errorf("a backup has the replication factor %d, want 3", got)
	}
	topic, _ = b.Topic("t")
	if added, err := b.topics.PlaceMore(topic, Growth{Total: 4}); err != nil || len(added[0]) != 3 {
		t.Errorf("an added partition gets %v, %v; want three replicas", added, err)
	}
	if _, err := b.topics.PlaceMore(topic, Growth{Total: 4, Assignment: [][]NodeID{{2, 3}}}); err != nil {
		t.Errorf("an assignment with as many replicas as partition 0: %v", err)
	}
	command(t, b, &meta.ReassignPartition{TopicID: topic.ID, Partition: 1, Target: all[:1]})
	if topic, _ = b.Topic("t"); topic.ReplicationFactor != 2 {
		t.Errorf("the replication factor is %d, want 2", topic.ReplicationFactor)
	}
}

func TestCompactionIsRemembered(t *testing.T) {
	b, ctx := newBroker(t, nil), t.Context()
	for name, tt := range map[string]struct {
		policies []string // the first is set at creation
		want     bool
	}{
		"never":          {[]string{"delete", "delete"}, false},
		"formerly":       {[]string{"compact,delete", "delete"}, true},
		"there-and-back": {[]string{"delete", "compact", "delete"}, true},
	} {
		topic := mustCreate(t, b, TopicSpec{Name: name, Configs: map[string]string{"cleanup.policy": tt.policies[0]}})
		e := b.cache.TopicByID(topic.ID)
		replica, err := b.replicas.Open(e, e.Partitions[0])
		if err != nil {
			t.Fatal(err)
		}
		for _, policy := range tt.policies[1:] {
			if _, err := b.AlterConfigs(ctx, name, map[string]*string{"cleanup.policy": &policy}); err != nil {
				t.Fatal(err)
			}
		}
		if l := b.TopicLimits(topic); l.Compacted || l.EverCompacted() != tt.want {
			t.Errorf("%s: the limits are %+v", name, l)
		}
		wait.UntilState(t, name+": the replica's config", func() (bool, any) {
			c := replica.Config()
			return !c.Compact && c.EverCompacted() == tt.want, c
		})
		if err := b.DeleteTopic(ctx, name); err != nil || b.topicMeta.WasCompacted(topic.ID) {
			t.Errorf("%s: the mark outlives the topic, or the deletion failed: %v", name, err)
		}
	}
}

// A topic that a concurrent request has just created must not count against the limit twice.
func TestConcurrentCreationAtThePartitionLimit(t *testing.T) {
	b := newBroker(t, func(o *Options) { o.MaxPartitions = 1 })
	racing := topicadmin.New(&b.o, b.meta, b.cache, b.topicMeta, interruptedNodes{b.nodes, func() {
		mustCreate(t, b, TopicSpec{Name: "t", Partitions: 1})
	}}, b.replicas)
	topic, created, err := racing.EnsureTopic(t.Context(), TopicSpec{Name: "t", Partitions: 1})
	if err != nil || created || topic.Name != "t" {
		t.Errorf("got %+v, created %t, %v", topic, created, err)
	}
}

// interruptedNodes calls a function just before replicas are placed.
type interruptedNodes struct {
	topicadmin.Nodes
	interrupt func()
}

func (n interruptedNodes) AwaitRacks(context.Context) { n.interrupt() }
