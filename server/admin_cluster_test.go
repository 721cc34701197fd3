package server

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/chroniklog/chronik/raft"
	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/internal/metadata/spaces"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/replication"
	"github.com/chroniklog/chronik/server/topicconfig"
	"github.com/chroniklog/chronik/test/wait"
)

// newMembers starts node 1 of a cluster of n. The others are only registered.
func newMembers(t *testing.T, n int) (*Broker, *soleMeta) {
	t.Helper()
	b := newBroker(t, nil)
	m := b.meta.Metadata.(*soleMeta)
	voters := []NodeID{1}
	for id := 2; id <= n; id++ {
		voters = append(voters, NodeID(id))
		command(t, b, &meta.RegisterBroker{
			ID: NodeID(id), Incarnation: meta.ID{byte(id)}, Directory: meta.ID{byte(id)}, Peer: fmt.Sprint("peer:", id),
		})
	}
	m.setVoters(voters...)
	return b, m
}

func command(t *testing.T, b *Broker, c meta.Command) {
	t.Helper()
	if err := b.meta.ProposeAndAwait(t.Context(), fmt.Sprintf("%T", c), c); err != nil {
		t.Fatal(err)
	}
}

// InSync has a partition's leader report that all live replicas are in sync.
func inSync(t *testing.T, b *Broker, topic string, p int32) {
	t.Helper()
	var cmd *meta.AlterPartition
	b.meta.View(func(img *meta.Image) {
		found, _ := img.Topic(topic)
		s := found.Partitions[p]
		leader, _ := img.Broker(s.Leader)
		cmd = &meta.AlterPartition{
			TopicID: found.ID, Partition: p, Leader: s.Leader, BrokerEpoch: leader.Epoch,
			LeaderEpoch: s.LeaderEpoch, PartitionEpoch: s.PartitionEpoch,
		}
		for _, id := range s.Replicas {
			if n, _ := img.Broker(id); n.Live() {
				cmd.ISR = append(cmd.ISR, id)
			}
		}
	})
	command(t, b, cmd)
}

func assignment(t *testing.T, b *Broker, topic string) (replicas [][]NodeID) {
	t.Helper()
	list, err := b.Partitions(t.Context(), topic)
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range list {
		replicas = append(replicas, p.Replicas)
	}
	return replicas
}

// A node is drained of leadership, then of replicas, then stopped and removed.
func TestDrainAndRemove(t *testing.T) {
	b, m := newMembers(t, 4)
	mustCreate(t, b, TopicSpec{Name: "t", Assignment: [][]NodeID{{2, 3, 4}, {3, 2, 4}}})
	n, err := b.DrainNode(t.Context(), 2, false, 0)
	if err != nil || !n.Draining || n.Leaders != 0 || n.Replicas != 2 || n.Leaving != 0 {
		t.Fatalf("%+v %v", n, err)
	}
	if n, err = b.DrainNode(t.Context(), 2, true, 0); err != nil || n.Replicas != 2 || n.Leaving != 2 {
		t.Fatalf("%+v %v", n, err)
	}
	if err := b.RemoveNode(t.Context(), 2); !errors.Is(err, ErrNodeState) {
		t.Errorf("a live node: %v", err)
	}
	info, err := b.Partition(t.Context(), "t", 0)
	if err != nil || !cmp.Equal(info.Target, []NodeID{1, 3, 4}) || len(info.Replicas) != 4 {
		t.Fatalf("%+v %v", info, err)
	}
	inSync(t, b, "t", 0)
	command(t, b, &meta.FenceBroker{ID: 2})
	if err := b.RemoveNode(t.Context(), 2); !errors.Is(err, ErrNodeState) || len(m.removed) != 0 {
		t.Errorf("a node with replicas: %v, removed %v", err, m.removed)
	}
	inSync(t, b, "t", 1)
	if diff := cmp.Diff([][]NodeID{{1, 3, 4}, {3, 1, 4}}, assignment(t, b, "t")); diff != "" {
		t.Error(diff)
	}
	m.setRefusal(raft.ErrNoController)
	if err := b.RemoveNode(t.Context(), 2); !errors.Is(err, raft.ErrNoController) {
		t.Errorf("the metadata group fails: %v", err)
	}
	m.setRefusal(nil)
	if err := b.RemoveNode(t.Context(), 2); err != nil || !cmp.Equal(m.removed, []NodeID{2, 2}) {
		t.Errorf("a removal that failed half-way: %v, removed %v", err, m.removed)
	}
	m.setVoters(1, 3, 4)
	if err := b.RemoveNode(t.Context(), 2); !errors.Is(err, ErrUnknownNode) {
		t.Errorf("a removed node: %v", err)
	}
}

// A cluster shrinks below the default replication factor, and min.insync.replicas shrinks with
// it. Both recover when another node joins.
func TestDrainShrinksReplication(t *testing.T) {
	b, _ := newMembers(t, 3)
	mustCreate(t, b, TopicSpec{Name: "t", Partitions: 2})
	minISR := func() string {
		t.Helper()
		e, err := b.cache.Topic("t")
		if err != nil {
			t.Fatal(err)
		}
		configs := b.DescribeConfigs(e.Topic)
		return configs[slices.IndexFunc(configs, func(c ConfigEntry) bool { return c.Name == "min.insync.replicas" })].Value
	}
	inSync(t, b, "t", 0)
	inSync(t, b, "t", 1)
	if n := minISR(); n != "2" {
		t.Fatalf("min.insync.replicas is %s of three", n)
	}
	n, err := b.DrainNode(t.Context(), 3, true, 0)
	if err != nil || n.Replicas != 0 {
		t.Fatalf("%+v %v", n, err)
	}
	if diff := cmp.Diff([][]NodeID{{1, 2}, {2, 1}}, assignment(t, b, "t")); diff != "" {
		t.Error(diff)
	}
	if n := minISR(); n != "1" {
		t.Errorf("min.insync.replicas is %s of two", n)
	}
	command(t, b, &meta.FenceBroker{ID: 3})
	if err := b.RemoveNode(t.Context(), 3); err != nil {
		t.Error(err)
	}
	created, _ := b.Topic("t")
	command(t, b, &meta.RegisterBroker{ID: 4, Incarnation: meta.ID{4}, Directory: meta.ID{4}, Peer: "peer:4"})
	command(t, b, &meta.RaiseTopic{ID: created.ID, Assignments: [][]NodeID{{1, 2, 4}, {2, 1, 4}}})
	if n := minISR(); n != "2" {
		t.Errorf("min.insync.replicas is %s of three again", n)
	}
}

// A drain changes nothing if no node can take the replicas.
func TestDrainNeedsBrokers(t *testing.T) {
	b, _ := newMembers(t, 3)
	mustCreate(t, b, TopicSpec{Name: "t", ReplicationFactor: 3})
	if _, err := b.DrainNode(t.Context(), 3, true, 0); !errors.Is(err, ErrNotEnoughBrokers) {
		t.Errorf("%v", err)
	}
	if n, err := b.Node(3); err != nil || n.Draining || n.Leaving != 0 {
		t.Errorf("%+v %v", n, err)
	}
	if _, err := b.DrainNode(t.Context(), 9, false, 0); !errors.Is(err, ErrUnknownNode) {
		t.Errorf("%v", err)
	}
}

func TestEndDrainAndElect(t *testing.T) {
	b, _ := newMembers(t, 2)
	mustCreate(t, b, TopicSpec{Name: "t", Assignment: [][]NodeID{{2, 1}, {1, 2}}})
	mustCreate(t, b, TopicSpec{Name: "u", Assignment: [][]NodeID{{2, 1}}})
	if n, err := b.DrainNode(t.Context(), 2, false, 0); err != nil || n.Leaders != 0 {
		t.Fatalf("%+v %v", n, err)
	}
	if n, err := b.ElectPreferred(t.Context(), ""); err != nil || n != 0 {
		t.Errorf("a draining node was elected %d times: %v", n, err)
	}
	if n, err := b.EndDrain(t.Context(), 2); err != nil || n.Draining || n.Leaders != 0 {
		t.Errorf("%+v %v", n, err)
	}
	if n, err := b.ElectPreferred(t.Context(), "t"); err != nil || n != 1 {
		t.Errorf("elected %d: %v", n, err)
	}
	if n, err := b.ElectPreferred(t.Context(), ""); err != nil || n != 1 {
		t.Errorf("elected %d of the rest: %v", n, err)
	}
	if n, err := b.Node(2); err != nil || n.Leaders != 2 {
		t.Errorf("%+v %v", n, err)
	}
	if _, err := b.ElectPreferred(t.Context(), "none"); !errors.Is(err, ErrUnknownTopic) {
		t.Error(err)
	}
	if _, err := b.EndDrain(t.Context(), 9); !errors.Is(err, ErrUnknownNode) {
		t.Error(err)
	}
}

func TestReassign(t *testing.T) {
	b, _ := newMembers(t, 4)
	mustCreate(t, b, TopicSpec{
		Name: "t", Assignment: [][]NodeID{{2, 3}}, Configs: map[string]string{"min.insync.replicas": "2"},
	})
	command(t, b, &meta.FenceBroker{ID: 4})
	for _, c := range []struct {
		to   []NodeID
		want error
	}{
		{nil, ErrInvalidReplication},
		{[]NodeID{2, 2}, ErrInvalidReplication},
		{[]NodeID{2}, ErrInvalidReplication}, // fewer than min.insync.replicas
		{[]NodeID{2, 9}, ErrUnknownNode},
		{[]NodeID{2, 4}, ErrNodeState},
	} {
		if _, err := b.Reassign(t.Context(), "t", 0, c.to); !errors.Is(err, c.want) {
			t.Errorf("%v: %v, want %v", c.to, err, c.want)
		}
	}
	if _, err := b.Reassign(t.Context(), "t", 1, []NodeID{1, 2}); !errors.Is(err, ErrUnknownPartition) {
		t.Error(err)
	}
	info, err := b.Reassign(t.Context(), "t", 0, []NodeID{1, 3})
	if err != nil || !cmp.Equal(info.Target, []NodeID{1, 3}) || !cmp.Equal(info.Replicas, []NodeID{1, 3, 2}) {
		t.Fatalf("%+v %v", info, err)
	}
	for range 2 { // nothing is left to cancel the second time
		info, err = b.CancelReassign(t.Context(), "t", 0)
		if err != nil || info.Target != nil || !cmp.Equal(info.Replicas, []NodeID{2, 3}) {
			t.Fatalf("cancelled: %+v %v", info, err)
		}
	}
}

func TestMoveController(t *testing.T) {
	b, m := newMembers(t, 3)
	command(t, b, &meta.FenceBroker{ID: 3})
	m.setVoters(1, 3)
	for id, want := range map[NodeID]error{2: ErrNodeState, 3: ErrNodeState, 9: ErrUnknownNode} {
		if err := b.MoveController(t.Context(), id); !errors.Is(err, want) || m.controller != 0 {
			t.Errorf("node %d: %v", id, err)
		}
	}
	m.setVoters(1, 2)
	if err := b.MoveController(t.Context(), 2); err != nil || m.controller != 2 {
		t.Errorf("%d, %v", m.controller, err)
	}
	m.setRefusal(raft.ErrNoController)
	if err := b.MoveController(t.Context(), 2); !errors.Is(err, raft.ErrNoController) {
		t.Error(err)
	}
}

// A partition serves the same records while it is being moved.
func TestReassignKeepsRecords(t *testing.T) {
	b, _ := newMembers(t, 2)
	mustCreate(t, b, TopicSpec{Name: "t", ReplicationFactor: 1, Assignment: [][]NodeID{{1}}})
	if _, err := appendOne(t, b, "t", 0, plain("kept")); err != nil {
		t.Fatal(err)
	}
	if _, err := b.Reassign(t.Context(), "t", 0, []NodeID{1, 2}); err != nil {
		t.Fatal(err)
	}
	res, err := b.Read(t.Context(), ReadRequest{Topic: "t", MaxBytes: 1 << 20, Isolation: partition.ReadUncommitted})
	if err != nil || valuesOf(t, res.Batches, 0) != "kept" {
		t.Errorf("%v %v", res, err)
	}
}

// A request may name a node whose registration this node has not seen yet.
func TestNamedBeforeRegistered(t *testing.T) {
	t.Parallel()
	for name, use := range map[string]func(*Broker) error{
		"create": func(b *Broker) error {
			_, err := b.CreateTopic(t.Context(), TopicSpec{Name: "new", Assignment: [][]NodeID{{2}}, ValidateOnly: true})
			return err
		},
		"grow": func(b *Broker) error {
			_, err := b.AddPartitions(t.Context(), "old", Growth{Total: 2, Assignment: [][]NodeID{{2}}})
			return err
		},
		"reassign": func(b *Broker) error {
			_, err := b.Reassign(t.Context(), "old", 0, []NodeID{1, 2})
			return err
		},
		"drain": func(b *Broker) error {
			_, err := b.DrainNode(t.Context(), 2, false, 0)
			return err
		},
		"configure": func(b *Broker) error { return b.AlterNodeConfigs(t.Context(), 2, nil, true) },
		"make it the controller": func(b *Broker) error {
			if err := b.MoveController(t.Context(), 2); !errors.Is(err, ErrNodeState) { // not a voter
				return fmt.Errorf("got %w", err)
			}
			return nil
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b, m := newMembers(t, 1)
			mustCreate(t, b, TopicSpec{Name: "old"})
			m.mu.Lock()
			m.image.SetMember(meta.Member{RaftID: 2, Node: 2, Addr: "peer:2"})
			m.mu.Unlock()
			registered := make(chan struct{})
			time.AfterFunc(20*time.Millisecond, func() {
				defer close(registered)
				command(t, b, &meta.RegisterBroker{ID: 2, Incarnation: meta.ID{2}, Directory: meta.ID{2}, Peer: "peer:2"})
			})
			if err := use(b); err != nil {
				t.Error(err)
			}
			<-registered
		})
	}
}

func text(s string) *string { return &s }

// alterNode changes one config of a node, or of AllNodes.
func alterNode(b *Broker, id NodeID, name string, value *string) error {
	return b.AlterNodeConfigs(b.ctx, id, map[string]*string{name: value}, false)
}

// Node-level defaults apply to the configs that a topic does not set, but not to internal
// topics. A node's own default overrides that of all nodes.
func TestNodesSetDefaultsOfTopics(t *testing.T) {
	b := newBroker(t, nil)
	command(t, b, &meta.RegisterBroker{ID: 2, Incarnation: meta.ID{2}, Directory: meta.ID{2}, Peer: "p"})
	mustCreate(t, b, TopicSpec{Name: "t"})
	own, err := b.EnsureInternalTopic(t.Context(), TopicSpec{Name: "__consumer_offsets"})
	if err != nil {
		t.Fatal(err)
	}
	const name = "message.max.bytes"
	most := b.TopicLimits(own).MaxMessageBytes // the built-in default, or the log's limit
	if err := alterNode(b, AllNodes, name, text("1000")); !errors.Is(err, ErrInvalidConfig) {
		t.Errorf("nodes of the last release would take other records than this one: %v", err)
	}
	command(t, b, meta.AgreeOn(meta.CommandVersion()))
	for _, step := range []struct {
		node  NodeID
		value *string
		want  int
	}{
		{AllNodes, text("1000"), 1000}, {2, text("3000"), 1000}, {1, text("2000"), 2000}, {AllNodes, text("500"), 2000},
		{1, nil, 500}, {AllNodes, nil, most}, {AllNodes, nil, most},
	} {
		if err := alterNode(b, step.node, name, step.value); err != nil {
			t.Fatal(err)
		}
		e, err := b.cache.Topic("t")
		if err != nil || e.Limits.MaxMessageBytes != step.want {
			t.Errorf("%+v: %d, %v", step, e.Limits.MaxMessageBytes, err)
		}
		if n := b.TopicLimits(own).MaxMessageBytes; n != most {
			t.Errorf("%+v: %d for a topic of the broker's", step, n)
		}
		for _, c := range b.DescribeConfigs(e.Topic) {
			if c.Name == "max.message.bytes" && (c.Value != c.Default || !c.IsDefault) {
				t.Errorf("%+v", c)
			}
		}
	}
	if err := alterNode(b, 9, name, nil); !errors.Is(err, ErrUnknownNode) {
		t.Errorf("a node that there isn't: %v", err)
	}
}

// A node's own configs are not backed up, and are removed with the node.
func TestNodesConfigsGoWithIt(t *testing.T) {
	b := newBroker(t, nil)
	command(t, b, &meta.RegisterBroker{ID: 2, Incarnation: meta.ID{2}, Directory: meta.ID{2}, Peer: "p"})
	for _, id := range []NodeID{AllNodes, 1, 2} {
		if err := alterNode(b, id, topicconfig.Throttle, text("1000")); err != nil {
			t.Fatal(err)
		}
	}
	m, err := b.BackupMetadata(t.Context())
	if err != nil || !maps.Equal(m.Configs, map[string]string{topicconfig.Throttle: "1000"}) {
		t.Errorf("%v in the backup, %v", m.Configs, err)
	}
	command(t, b, &meta.FenceBroker{ID: 2})
	if err := b.RemoveNode(t.Context(), 2); err != nil {
		t.Fatal(err)
	}
	if left := []int{len(b.NodeConfigs(AllNodes)), len(b.NodeConfigs(1)), len(b.NodeConfigs(2))}; left[0] != 1 || left[1] != 1 || left[2] != 0 {
		t.Errorf("%v configs are left", left)
	}
}

// Replication to a reassignment's targets is limited by the lower of the node's and the
// reassignment's throttle. Other replication is not limited.
func TestThrottleOfNode(t *testing.T) {
	b := newBroker(t, nil)
	topic := mustCreate(t, b, TopicSpec{Name: "t"})
	command(t, b, &meta.RegisterBroker{ID: 2, Incarnation: meta.ID{2}, Directory: meta.ID{2}, Peer: "p"})
	for _, tt := range []struct {
		move int64
		node *string
		want int64
	}{{0, nil, 0}, {0, text("5000"), 5000}, {3000, text("5000"), 3000}, {7000, text("5000"), 5000}, {7000, nil, 7000}} {
		command(t, b, &meta.ReassignPartition{TopicID: topic.ID, Target: []NodeID{1, 2}, Throttle: tt.move})
		if err := alterNode(b, 1, topicconfig.Throttle, tt.node); err != nil {
			t.Fatal(err)
		}
		found, ok := b.Local().Led(domain.LogID(topic.ID, 0))
		if !ok {
			t.Fatal("the node doesn't lead")
		}
		if _, rate := found.(replication.Throttled).Throttle(2); rate != tt.want {
			t.Errorf("%+v: %d", tt, rate)
		}
		if _, rate := found.(replication.Throttled).Throttle(1); rate != 0 {
			t.Errorf("%+v: %d for one that is in sync", tt, rate)
		}
	}
}

func TestRackIsStoredOnceTheVersionIsAgreed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, func(o *Options) { o.Rack = "a" })
		command(t, b, &meta.RegisterBroker{ID: 2, Incarnation: [16]byte{3}, Directory: [16]byte{4}})
		command(t, b, meta.SetRack(1, "")) // as if the node had started in the mixed cluster
		mustCreate(t, b, TopicSpec{Name: "t", Assignment: [][]NodeID{{1}}})
		_, planned := b.PlanSpread(t.Context())
		_, started := b.StartSpread(t.Context(), SpreadOptions{})
		if b.Rack(1) != "" || !errors.Is(planned, ErrNodeState) || !errors.Is(started, ErrNodeState) {
			t.Errorf("before the agreement: rack %q; plan: %v; start: %v", b.Rack(1), planned, started)
		}

		command(t, b, meta.AgreeOn(meta.CommandVersion()))
		wait.Until(t, "the rack is stored", func() bool { return b.Rack(1) == "a" })
		command(t, b, meta.SetRack(1, "of the previous process"))
		wait.Until(t, "the rack is stored again", func() bool { return b.Rack(1) == "a" })

		command(t, b, &meta.SetEntry{Space: spaces.Spread, Key: "other", Value: []byte("{}")})
		if entries := b.KnownMetadata().Entries; len(entries) > 0 {
			t.Errorf("a backup would contain %+v", entries)
		}
	})
}

func TestSpreadRejectsInvalidOptions(t *testing.T) {
	b := newBroker(t, nil)
	for _, o := range []SpreadOptions{{Throttle: -1}, {MaxMoves: -1}, {MaxMoves: MaxSpreadMoves + 1}} {
		if _, err := b.StartSpread(t.Context(), o); !errors.Is(err, ErrInvalidReplication) {
			t.Errorf("%+v: %v", o, err)
		}
	}
}

// registeredEpoch returns this node's broker epoch in the metadata.
func registeredEpoch(b *Broker) (epoch uint64) {
	b.meta.View(func(img *meta.Image) {
		n, _ := img.Broker(b.o.Node)
		epoch = n.Epoch
	})
	return epoch
}

// The registration of a node's previous process is applied after that of the current one,
// which then registers again.
func TestLateRegistrationOfTheLastProcess(t *testing.T) {
	b := newBroker(t, nil)
	topic := mustCreate(t, b, TopicSpec{Name: "t"})
	was := b.Epoch()
	command(t, b, &meta.RegisterBroker{ID: 1, Incarnation: meta.ID{99}, Directory: b.o.Directory})
	wait.Until(t, "the process registers again", func() bool { return b.Epoch() != was && registeredEpoch(b) == b.Epoch() })
	mustCreate(t, b, TopicSpec{Name: "barrier"}) // returns once the broker has followed all earlier metadata
	if _, err := appendOne(t, b, topic.Name, 0, plain("x")); err != nil {
		t.Fatal(err)
	}
}

// lossyMeta loses the responses to the first registrations, and applies every second one.
type lossyMeta struct {
	*soleMeta
	lost int
}

func (m *lossyMeta) Propose(ctx context.Context, c meta.Command) (meta.Result, error) {
	if _, ok := c.(*meta.RegisterBroker); !ok || m.lost == 0 {
		return m.soleMeta.Propose(ctx, c)
	}
	m.lost--
	if m.lost%2 == 0 {
		if _, err := m.soleMeta.Propose(ctx, c); err != nil {
			return meta.Result{}, err
		}
	}
	return meta.Result{}, fmt.Errorf("propose: %w", raft.ErrOutcomeUnknown)
}

// A starting node retries if the controller dies while its registration is in flight.
func TestStartOutlivesAnUnknownRegistration(t *testing.T) {
	b := startBroker(t, nil, nil, func(sole *soleMeta) Metadata { return &lossyMeta{soleMeta: sole, lost: 2} })
	if registeredEpoch(b) != b.Epoch() {
		t.Errorf("registered at %d, beats with %d", registeredEpoch(b), b.Epoch())
	}
}
