package server

import (
	"errors"
	"maps"
	"testing"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/topicconfig"
)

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
		e, err := b.cache.topic("t")
		if err != nil || e.limits.MaxMessageBytes != step.want {
			t.Errorf("%+v: %d, %v", step, e.limits.MaxMessageBytes, err)
		}
		if n := b.TopicLimits(own).MaxMessageBytes; n != most {
			t.Errorf("%+v: %d for a topic of the broker's", step, n)
		}
		for _, c := range b.DescribeConfigs(e.topic) {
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
		found, ok := b.Local().Led(logID(topic.ID, 0))
		if !ok {
			t.Fatal("the node doesn't lead")
		}
		if _, rate := found.(leaderReplica).Throttle(2); rate != tt.want {
			t.Errorf("%+v: %d", tt, rate)
		}
		if _, rate := found.(leaderReplica).Throttle(1); rate != 0 {
			t.Errorf("%+v: %d for one that is in sync", tt, rate)
		}
	}
}
