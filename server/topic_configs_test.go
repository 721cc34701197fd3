package server

import (
	"errors"
	"testing"
	"time"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/topicconfig"
	"github.com/chroniklog/chronik/storage/plog"
)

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

// A topic's 0 is a value, where the log's is "not set".
func TestLogConfigOfZeros(t *testing.T) {
	for _, tt := range []struct {
		name, value string
		good        func(plog.Config) bool
	}{
		{"retention.ms", "0", func(c plog.Config) bool { return c.Retention == time.Millisecond }},
		{"retention.ms", "-1", func(c plog.Config) bool { return c.Retention < 0 }},
		{"retention.bytes", "0", func(c plog.Config) bool { return c.Retention == time.Millisecond }},
		{"retention.bytes", "-1", func(c plog.Config) bool { return c.Retention == 7*24*time.Hour && c.RetentionBytes < 0 }},
		{"min.cleanable.dirty.ratio", "0", func(c plog.Config) bool { return c.MinDirtyRatio > 0 && c.MinDirtyRatio < 1e-9 }},
		{"min.cleanable.dirty.ratio", "1", func(c plog.Config) bool { return c.MinDirtyRatio > 1 }},
		{"max.compaction.lag.ms", "1", func(c plog.Config) bool { return c.MaxCompactionLag == time.Millisecond }},
	} {
		v, err := topicconfig.Parse(map[string]string{tt.name: tt.value}, 1)
		if c := logConfig(&v); err != nil || !tt.good(c) {
			t.Errorf("%s=%s: %+v, %v", tt.name, tt.value, c, err)
		}
	}
}

func TestMinISRFollowsEachPartition(t *testing.T) {
	one, two, three := []NodeID{1}, []NodeID{1, 2}, []NodeID{1, 2, 3}
	for name, c := range map[string]struct {
		config string
		flag   int16
		state  meta.Partition
		want   int
	}{
		"one replica":         {state: meta.Partition{Replicas: one}, want: 1},
		"two replicas":        {state: meta.Partition{Replicas: two}, want: 1},
		"three replicas":      {state: meta.Partition{Replicas: three}, want: 2},
		"growing":             {state: meta.Partition{Replicas: three, Target: three, Former: two}, want: 1},
		"moving two replicas": {state: meta.Partition{Replicas: three, Target: []NodeID{1, 3}, Former: two}, want: 1},
		"moving three":        {state: meta.Partition{Replicas: []NodeID{1, 2, 4, 3}, Target: []NodeID{1, 2, 4}, Former: three}, want: 2},
		"flag":                {flag: 3, state: meta.Partition{Replicas: three}, want: 3},
		"flag above replicas": {flag: 3, state: meta.Partition{Replicas: two}, want: 2},
		"set":                 {config: "2", flag: 1, state: meta.Partition{Replicas: two}, want: 2},
		"set, growing":        {config: "2", state: meta.Partition{Replicas: three, Target: three, Former: one}, want: 2},
		"set above replicas":  {config: "2", state: meta.Partition{Replicas: one}, want: 1},
	} {
		b, e := &Broker{o: Options{MinInsync: c.flag}}, new(topicEntry)
		if c.config != "" {
			e.topic.Configs = map[string]string{"min.insync.replicas": c.config}
		}
		e.values, _ = topicconfig.Parse(e.topic.Configs, 3)
		if got := b.minISR(e, &c.state); got != c.want {
			t.Errorf("%s: %d, want %d", name, got, c.want)
		}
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
	if added, err := b.placeMore(topic, Growth{Total: 4}); err != nil || len(added[0]) != 3 {
		t.Errorf("an added partition gets %v, %v; want three replicas", added, err)
	}
	if _, err := b.placeMore(topic, Growth{Total: 4, Assignment: [][]NodeID{{2, 3}}}); err != nil {
		t.Errorf("an assignment with as many replicas as partition 0: %v", err)
	}
	command(t, b, &meta.ReassignPartition{TopicID: topic.ID, Partition: 1, Target: all[:1]})
	if topic, _ = b.Topic("t"); topic.ReplicationFactor != 2 {
		t.Errorf("the replication factor is %d, want 2", topic.ReplicationFactor)
	}
}
