package coordinator_test

import (
	"strings"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/coordinator"
	"github.com/chroniklog/chronik/server/group"
	"github.com/chroniklog/chronik/test/servertest"
)

func createTopic(t *testing.T, n *servertest.Node, name string, partitions int32) {
	t.Helper()
	if _, err := n.Broker.CreateTopic(t.Context(), server.TopicSpec{Name: name, Partitions: partitions}); err != nil {
		t.Fatal(err)
	}
}

// mirrorOffset mirrors one offset of partition 0 of topic "t".
func mirrorOffset(t *testing.T, n *servertest.Node, c *coordinator.Coordinator, id string, since time.Time, offset int64) (skipped string) {
	t.Helper()
	f := coordinator.Front{Coordinator: c, Cluster: n.Broker}
	res := f.Mirror(t.Context(), map[string]int64{"t": since.UnixMilli()}, []coordinator.MirroredGroup{{
		Group: id, Offsets: []coordinator.Committed{{TopicPartition: group.TopicPartition{Topic: "t"}, Commit: group.Commit{Offset: offset, LeaderEpoch: 9}}},
	}})
	if res[0].Failed != "" {
		t.Fatal(res[0].Failed)
	}
	return res[0].Skipped
}

func TestMirrorSkipsGroupsInUse(t *testing.T) {
	t.Parallel()
	var ck clocks
	n := servertest.Start(t, servertest.Unchecked(), servertest.WithClock(ck.now))
	createTopic(t, n, "t", 2)
	createTopic(t, n, "local", 1)
	open := func() *coordinator.Coordinator {
		return start(t, n, coordinator.Options{Now: ck.now, Monotonic: ck.monotonic, IsQueue: func(name string) bool { return name == "queue" }})
	}
	c := open()
	commit := func(id, topic string, p int32) {
		t.Helper()
		offsets := map[group.TopicPartition]group.Commit{{Topic: topic, Partition: p}: {Offset: 1}}
		if err := c.Commit(t.Context(), coordinator.Committer{Group: id, Generation: -1}, offsets); err != nil {
			t.Fatal(err)
		}
	}
	commit("before", "t", 0)
	commit("before", "t", 1)
	ck.pass(time.Millisecond)
	since := ck.now()
	mirrorOffset(t, n, c, "after", since, 1)
	commit("after", "t", 0)
	commit("other partition", "t", 1)
	commit("other topic", "local", 0)
	joinClassic(t, c, "member", time.Minute)

	for _, offset := range []int64{7, 5} { // the second round moves backward, after a replay
		for _, tc := range []struct {
			group, skipped string
			offsets        int
		}{
			{"new", "", 1}, {"before", "", 2}, {"other topic", "", 2},
			{"after", "has committed", 1}, {"other partition", "has committed", 1}, {"member", "has members", 0},
			{"queue", "a queue", 0}, {"\xff", "not a valid", 0}, {strings.Repeat("n", 1<<15), "not a valid", 0},
		} {
			skipped := mirrorOffset(t, n, c, tc.group, since, offset)
			all, err := c.Offsets(t.Context(), tc.group)
			got := all[group.TopicPartition{Topic: "t"}]
			if copied := got.Offset == offset && got.LeaderEpoch == -1; err != nil || got.Mirrored || len(all) != tc.offsets ||
				copied != (tc.skipped == "") || (skipped == "") != copied || !strings.Contains(skipped, tc.skipped) {
				t.Errorf("group %.20q: skipped %q, offsets %+v, error %v", tc.group, skipped, all, err)
			}
		}
		c.Close()
		c = open()
	}

	before, _ := n.Broker.LedLogs().Offsets(coordinator.Topic, 0)
	mirrorOffset(t, n, c, "before", since, 5)
	if after, err := n.Broker.LedLogs().Offsets(coordinator.Topic, 0); err != nil || after.HighWatermark != before.HighWatermark {
		t.Errorf("unchanged offsets moved the log from %+v to %+v: %v", before, after, err)
	}

	ck.pass(30 * 24 * time.Hour)
	c.Expire()
	for id, want := range map[string]int{"new": 1, "other topic": 1, "after": 0} {
		if all, err := c.Offsets(t.Context(), id); err != nil || len(all) != want {
			t.Errorf("after the retention, group %q has %+v, want %d offsets: %v", id, all, want, err)
		}
	}
}

func TestMirrorAndOpenTransaction(t *testing.T) {
	t.Parallel()
	f := newMarkerFixture(t)
	createTopic(t, f.n, "t", 1)
	past, future := time.Now().Add(-time.Hour), time.Now().Add(time.Hour)
	f.commitIn(0, 1, 3)
	if mirrorOffset(t, f.n, f.c, "g", past, 8) == "" {
		t.Error("a pending commit did not block the mirror")
	}
	f.mark(0, 1, false)
	f.wantDecided(0)
	if skipped := mirrorOffset(t, f.n, f.c, "g", past, 8); skipped != "" {
		t.Errorf("after the abort: %s", skipped)
	}
	f.commitIn(0, 2, 4)
	if skipped := mirrorOffset(t, f.n, f.c, "g", future, 8); skipped != "" {
		t.Errorf("with a pending commit from before the mirror: %s", skipped)
	}
	f.mark(0, 2, true)
	f.wantDecided(8)
}

// A group's offsets may exceed the size of one record batch.
func TestMirrorLargeGroup(t *testing.T) {
	t.Parallel()
	n := servertest.Start(t, servertest.Unchecked())
	createTopic(t, n, "t", 1)
	g := coordinator.MirroredGroup{Group: "g"}
	for p := range int32(600) {
		g.Offsets = append(g.Offsets, coordinator.Committed{
			TopicPartition: group.TopicPartition{Topic: "t", Partition: p},
			Commit:         group.Commit{Offset: 1, Metadata: strings.Repeat("m", group.MaxOffsetMetadata)},
		})
	}
	f := coordinator.Front{Coordinator: start(t, n, coordinator.Options{}), Cluster: n.Broker}
	res := f.Mirror(t.Context(), map[string]int64{"t": 0}, []coordinator.MirroredGroup{g})
	if all, err := f.Coordinator.Offsets(t.Context(), "g"); err != nil || res[0] != (coordinator.MirrorResult{}) || len(all) != len(g.Offsets) {
		t.Errorf("stored %d offsets: %+v, %v", len(all), res, err)
	}
}
