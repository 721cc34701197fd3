package server

import (
	"errors"
	"testing"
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
		{TopicSpec{Name: "t", Configs: map[string]string{"min.insync.replicas": "2"}}, ErrInvalidConfig},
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

func TestCheckAssignment(t *testing.T) {
	brokers := []NodeID{1, 2, 3}
	for _, bad := range [][][]NodeID{{{}}, {{1}, {1, 2}}, {{1, 1}}, {{1}, {4}}} {
		if err := checkAssignment(bad, brokers); !errors.Is(err, ErrInvalidReplication) {
			t.Errorf("%v: %v", bad, err)
		}
	}
	if err := checkAssignment([][]NodeID{{1, 2}, {3, 1}}, brokers); err != nil {
		t.Error(err)
	}
}
