package coordinator_test

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/coordinator"
	"github.com/chroniklog/chronik/server/group"
	"github.com/chroniklog/chronik/storage/vfs"
	"github.com/chroniklog/chronik/test/servertest"
	"github.com/chroniklog/chronik/test/wait"
)

// consumerJoin is what a member of the consumer protocol says first.
func consumerJoin(id string, topics ...string) group.ConsumerHeartbeat {
	return group.ConsumerHeartbeat{
		MemberID: id, Rebalance: time.Minute, Names: topics, Owned: []group.PartitionID{}, Said: true,
	}
}

// The offsets of a deleted topic go, in groups of either protocol, with members
// and without; those of a topic of the same name that came after it stay, and
// so do those of topics that nobody knows. The next coordinator finds the same.
func TestOffsetsOfDeletedTopics(t *testing.T) {
	n := servertest.Start(t, servertest.Unchecked())
	ctx := within(t, 60*time.Second)
	c := start(t, n, coordinator.Options{})
	create := func(names ...string) {
		t.Helper()
		for _, name := range names {
			if _, err := n.Broker.CreateTopic(ctx, server.TopicSpec{Name: name, Partitions: 2}); err != nil {
				t.Fatal(err)
			}
		}
	}
	create("gone", "again", "kept")
	joinClassic(t, c, "classic", 20*time.Second)
	r, err := c.ConsumerHeartbeat(ctx, "consumer", consumerJoin("m", "gone", "again", "kept"))
	if err != nil {
		t.Fatal(err)
	}
	whose := []coordinator.Committer{
		{Group: "empty", Generation: -1},
		{Group: "classic", MemberID: "m", Generation: 1},
		{Group: "consumer", MemberID: "m", Generation: r.Generation},
	}
	commit := func(who coordinator.Committer, topics ...string) {
		t.Helper()
		offsets := make(map[group.TopicPartition]group.Commit)
		for _, name := range topics {
			offsets[group.TopicPartition{Topic: name, Partition: 1}] = group.Commit{Offset: 3}
		}
		if err := c.Commit(ctx, who, offsets); err != nil {
			t.Fatalf("%s: %v", who.Group, err)
		}
	}
	for _, who := range whose {
		commit(who, "gone", "again", "kept", "never")
	}
	for _, name := range []string{"gone", "again"} {
		if err := n.Broker.DeleteTopic(ctx, name); err != nil {
			t.Fatal(err)
		}
	}
	create("again")
	for _, who := range whose {
		awaitOffsets(ctx, t, c, who.Group, "kept", "never")
	}
	commit(whose[0], "again")
	c.Close()
	c = start(t, n, coordinator.Options{})
	awaitOffsets(ctx, t, c, "empty", "again", "kept", "never")
	awaitOffsets(ctx, t, c, "classic", "kept", "never")
	awaitOffsets(ctx, t, c, "consumer", "kept", "never")
}

// awaitOffsets waits until the group has offsets of these topics alone.
func awaitOffsets(ctx context.Context, t *testing.T, c *coordinator.Coordinator, id string, topics ...string) {
	t.Helper()
	wait.Until(t, fmt.Sprintf("%s has offsets of %v only", id, topics), func() bool {
		all, err := c.Offsets(ctx, id)
		if err != nil {
			t.Fatalf("%s: %v", id, err)
		}
		return len(all) == len(topics) && !slices.ContainsFunc(topics, func(name string) bool {
			_, has := all[group.TopicPartition{Topic: name, Partition: 1}]
			return !has
		})
	})
}

// watched tells of each look for a topic by its id.
type watched struct {
	*server.Broker
	looked chan server.TopicID
}

func (w watched) TopicByID(id server.TopicID) (server.Topic, error) {
	select {
	case w.looked <- id:
	default:
	}
	return w.Broker.TopicByID(id)
}

// A topic was deleted and made anew, and the group commits its first offset of
// the new one just when that of the old one is forgotten: the new one stays.
func TestCommitWhileAnOldOffsetIsForgotten(t *testing.T) {
	disk := vfs.NewFault(vfs.OS())
	n := servertest.Start(t, servertest.Unchecked(), servertest.WithFS(disk))
	ctx := within(t, 60*time.Second)
	var passed atomic.Int64
	topics := watched{n.Broker, make(chan server.TopicID, 1000)}
	options := coordinator.Options{Topics: topics, Monotonic: func() time.Duration { return time.Duration(passed.Load()) }}
	c := start(t, n, options)
	create := func() server.TopicID {
		t.Helper()
		topic, err := n.Broker.CreateTopic(ctx, server.TopicSpec{Name: "t", Partitions: 1})
		if err != nil {
			t.Fatal(err)
		}
		return topic.ID
	}
	tp := group.TopicPartition{Topic: "t"}
	commit := func(offset int64) error {
		return c.Commit(ctx, coordinator.Committer{Group: "g", Generation: -1},
			map[group.TopicPartition]group.Commit{tp: {Offset: offset}})
	}
	// searched passes time and waits until a search for old offsets has come to
	// the topic.
	searched := func(id server.TopicID) {
		t.Helper()
		for len(topics.looked) > 0 {
			<-topics.looked
		}
		passed.Add(int64(2 * time.Second))
		for {
			select {
			case got := <-topics.looked:
				if got == id {
					return
				}
			case <-ctx.Done():
				t.Fatal("nobody looks for offsets of deleted topics")
			}
		}
	}
	old := create()
	if err := commit(40); err != nil {
		t.Fatal(err)
	}
	if _, err := n.Broker.CreateTopic(ctx, server.TopicSpec{Name: "other", Partitions: 1}); err != nil {
		t.Fatal(err)
	}
	searched(old) // the next search is a second of this clock away
	if err := n.Broker.DeleteTopic(ctx, "t"); err != nil {
		t.Fatal(err)
	}
	create()
	held := disk.Add(vfs.Rule{Op: vfs.OpSync, Block: true})
	committed := make(chan error, 1)
	go func() { committed <- commit(3) }()
	select {
	case <-held.Entered():
	case <-ctx.Done():
		t.Fatal("the commit is not written")
	}
	searched(old)
	held.Remove()
	if err := <-committed; err != nil {
		t.Fatal(err)
	}
	c.Close()
	c = start(t, n, options)
	if all, err := c.Offsets(ctx, "g"); err != nil || all[tp].Offset != 3 {
		t.Errorf("the group has committed %+v, %v; want 3", all, err)
	}
}
