// Package coordinator_test tests the coordinator of consumer groups as part of complete, running nodes.
package coordinator_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/coordinator"
	"github.com/chroniklog/chronik/server/group"
	"github.com/chroniklog/chronik/test/servertest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// within bounds a test's waits.
func within(t *testing.T, d time.Duration) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), d)
	t.Cleanup(cancel)
	return ctx
}

// start starts a coordinator on n's logs, and creates the topic. By default it has the
// real clock, one partition and no initial rebalance delay.
func start(t *testing.T, n *servertest.Node, o coordinator.Options) *coordinator.Coordinator {
	t.Helper()
	o.Topics, o.Logs = cmp.Or[coordinator.Topics](o.Topics, n.Broker), cmp.Or[coordinator.Logs](o.Logs, n.Broker.LedLogs())
	o.Node, o.Partitions, o.Group.InitialDelay = 1, max(o.Partitions, 1), cmp.Or(o.Group.InitialDelay, -1)
	if o.Now == nil {
		o.Now = time.Now
	}
	n.Node().Groups().Coordinator.Close() // the node's own coordinator would load the same logs, and write to them
	c := coordinator.New(o)
	t.Cleanup(c.Close)
	if _, err := c.Find(t.Context(), "g"); err != nil {
		t.Fatal(err)
	}
	return c
}

// joinClassic makes "m" the only member of a new classic group, and returns the generation.
func joinClassic(t *testing.T, c *coordinator.Coordinator, id string, session time.Duration) int32 {
	t.Helper()
	r, err := c.Join(t.Context(), id, group.Join{
		NewID: "m", ProtocolType: "consumer", Session: session, Rebalance: session, Protocols: []group.Protocol{{Name: "range"}},
	})
	if err == nil {
		_, err = c.Sync(t.Context(), id, group.Sync{MemberID: "m", Generation: r.Generation})
	}
	if err != nil {
		t.Fatal(err)
	}
	return r.Generation
}

// A new coordinator, which has only the log, goes on where the last one ended:
// offsets, deletions and the generation of a group with members.
func TestCoordinatorReplays(t *testing.T) {
	n := servertest.Start(t, servertest.Unchecked())
	ctx := within(t, 60*time.Second)
	open := func() *coordinator.Coordinator { return start(t, n, coordinator.Options{Partitions: 2}) }
	c := open()
	join := group.Join{
		NewID: "m", ProtocolType: "consumer", Session: 20 * time.Second, Rebalance: 20 * time.Second,
		Protocols: []group.Protocol{{Name: "range", Metadata: []byte("s")}},
	}
	joined, err := c.Join(ctx, "g", join)
	if err != nil {
		t.Fatal(err)
	}
	sync, err := c.Sync(ctx, "g", group.Sync{
		MemberID: "m", Generation: joined.Generation, Assignments: map[string][]byte{"m": []byte("a")},
	})
	if err != nil || string(sync.Assignment) != "a" {
		t.Fatalf("%+v %v", sync, err)
	}
	tp := func(p int32) group.TopicPartition { return group.TopicPartition{Topic: "t", Partition: p} }
	for i := range int64(20) {
		who := coordinator.Committer{Group: "g", MemberID: "m", Generation: joined.Generation}
		both := map[group.TopicPartition]group.Commit{tp(0): {Offset: i}, tp(1): {Offset: 2 * i}}
		if err := c.Commit(ctx, who, both); err != nil {
			t.Fatal(err)
		}
		if err := c.Commit(ctx, coordinator.Committer{Group: "gone", Generation: -1},
			map[group.TopicPartition]group.Commit{tp(0): {Offset: i}}); err != nil {
			t.Fatal(err)
		}
	}
	if err := c.Delete(ctx, "gone"); err != nil {
		t.Fatal(err)
	}
	if err := c.Delete(ctx, "g"); !errors.Is(err, group.ErrNotEmpty) {
		t.Errorf("a group with members was deleted: %v", err)
	}
	c.Close()
	if _, err := c.Describe(ctx, "g"); !errors.Is(err, coordinator.ErrUnavailable) {
		t.Errorf("a closed coordinator: %v", err)
	}
	for _, restart := range []bool{false, true} {
		if restart {
			n.Kill()
			n.Restart()
		}
		c := open()
		offsets, err := c.Offsets(ctx, "g")
		if err != nil || offsets[tp(0)].Offset != 19 || offsets[tp(1)].Offset != 38 {
			t.Errorf("%+v %v", offsets, err)
		}
		if offsets, err := c.Offsets(ctx, "gone"); err != nil || len(offsets) != 0 {
			t.Errorf("deleted: %+v %v", offsets, err)
		}
		beat := group.Heartbeat{MemberID: "m", Generation: joined.Generation}
		if _, err := c.Heartbeat(ctx, "g", beat); err != nil {
			t.Errorf("the member is not known: %v", err)
		}
		list, err := c.List(ctx)
		if err != nil || len(list) != 1 || list[0].State != group.Stable {
			t.Errorf("%+v %v", list, err)
		}
		c.Close()
	}
}

// Pages have all groups together, and each costs about what it shows.
func TestPages(t *testing.T) {
	n := servertest.Start(t, servertest.Unchecked())
	ctx := within(t, 60*time.Second)
	c := start(t, n, coordinator.Options{Partitions: 3})
	const groups, limit = 300, 7
	var all sync.WaitGroup
	for i := range groups {
		all.Go(func() {
			id := fmt.Sprintf("g-%03d", i)
			err := c.Commit(ctx, coordinator.Committer{Group: id, Generation: -1},
				map[group.TopicPartition]group.Commit{{Topic: "t"}: {Offset: 1}})
			if err != nil {
				t.Error(err)
			}
		})
	}
	all.Wait()
	l, seen := coordinator.Listing{Prefix: "g-", Limit: limit}, 0
	for {
		page, err := c.Page(ctx, l)
		if err != nil || len(page) > limit {
			t.Fatalf("%d groups, %v", len(page), err)
		}
		for _, md := range page {
			if want := fmt.Sprintf("g-%03d", seen); md.Group != want {
				t.Fatalf("%s, want %s", md.Group, want)
			}
			seen++
			l.After = md.Group
		}
		if len(page) < limit {
			break
		}
	}
	if seen != groups {
		t.Errorf("the pages have %d groups", seen)
	}
	cost := func(l coordinator.Listing) float64 {
		return testing.AllocsPerRun(5, func() { _, _ = c.Page(ctx, l) })
	}
	if page, whole := cost(coordinator.Listing{Limit: limit}), cost(coordinator.Listing{}); page > whole/4 {
		t.Errorf("a page of %d groups has %.0f allocations, the list of %d has %.0f", limit, page, groups, whole)
	}
	text, err := c.Serve(ctx, []byte(`{"Op":"list","Listing":{"After":"g-100","Limit":2}}`))
	if err != nil || strings.Count(string(text), `"Group":`) != 2 || !strings.Contains(string(text), `"g-102"`) {
		t.Errorf("another node is told %s %v", text, err)
	}
}

// Java's hash: s[0]*31^(n-1) + … + s[n-1], over UTF-16.
func TestPartitionOf(t *testing.T) {
	for name, hash := range map[string]int32{"": 0, "abc": 96354, "group": 98629247, "😀": 1772899} {
		if got := coordinator.PartitionOf(name, 50); got != hash%50 {
			t.Errorf("%q: %d, want %d", name, got, hash%50)
		}
	}
	if p := coordinator.PartitionOf("a group with a long name", 50); p < 0 || p >= 50 {
		t.Errorf("partition %d", p)
	}
}

// Old offsets of a group without members are forgotten, for the next
// coordinator too; young ones and those of members are kept.
func TestExpiry(t *testing.T) {
	n := servertest.Start(t, servertest.Unchecked())
	ctx := within(t, 30*time.Second)
	now := time.Now().Add(-8 * 24 * time.Hour) // the log takes no times that are to come
	open := func() *coordinator.Coordinator {
		return start(t, n, coordinator.Options{Now: func() time.Time { return now }, Group: group.Config{MaxSession: 1000 * time.Hour}})
	}
	c := open()
	commit := func(id, topic string) {
		t.Helper()
		offsets := map[group.TopicPartition]group.Commit{{Topic: topic}: {Offset: 1}}
		if err := c.Commit(ctx, coordinator.Committer{Group: id, Generation: -1}, offsets); err != nil {
			t.Fatal(err)
		}
	}
	commit("old", "t")
	commit("both", "old")
	commit("member", "t")
	_, err := c.Join(ctx, "member", group.Join{
		NewID: "m", ProtocolType: "consumer", Session: 999 * time.Hour, Rebalance: 999 * time.Hour,
		Protocols: []group.Protocol{{Name: "range"}},
	})
	if err != nil {
		t.Fatal(err)
	}
	c.Expire()
	left := func(id string, want int) {
		t.Helper()
		if got, err := c.Offsets(ctx, id); err != nil || len(got) != want {
			t.Errorf("%s: %v %v, want %d", id, got, err, want)
		}
	}
	left("old", 1)
	now = now.Add(8 * 24 * time.Hour)
	commit("both", "young")
	c.Expire()
	for range 2 {
		left("old", 0)
		left("both", 1)
		left("member", 1)
		if _, err := c.Describe(ctx, "old"); !errors.Is(err, group.ErrUnknownGroup) {
			t.Errorf("the group is still there: %v", err)
		}
		c.Close()
		c = open()
	}
}

func TestFullCoordinatorRejectsOnlyNewGroups(t *testing.T) {
	n := servertest.Start(t, servertest.Unchecked())
	ctx := within(t, 30*time.Second)
	var restoring atomic.Bool
	c := start(t, n, coordinator.Options{Now: time.Now, MaxBytes: 1, IsRestoring: func(server.TopicID) bool { return restoring.Load() }})
	for _, step := range []struct {
		group     string
		restoring bool
		want      error
	}{{"first", false, nil}, {"second", false, server.ErrThrottled}, {"first", false, nil}, {"second", true, nil}} {
		restoring.Store(step.restoring)
		offsets := map[group.TopicPartition]group.Commit{{Topic: "t"}: {Offset: 1}}
		err := c.Commit(ctx, coordinator.Committer{Group: step.group, Generation: -1}, offsets)
		if !errors.Is(err, step.want) {
			t.Errorf("%+v: %v", step, err)
		}
	}
}
