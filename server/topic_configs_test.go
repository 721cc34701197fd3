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
