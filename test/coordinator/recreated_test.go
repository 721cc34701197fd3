package coordinator_test

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/coordinator"
	"github.com/chroniklog/chronik/server/group"
	"github.com/chroniklog/chronik/test/servertest"
	"github.com/chroniklog/chronik/test/wait"
)

// missCounter counts the lookups of deleted topics.
type missCounter struct {
	*server.Broker
	misses atomic.Int64
}

func (m *missCounter) TopicByID(id server.TopicID) (server.Topic, error) {
	topic, err := m.Broker.TopicByID(id)
	if err != nil {
		m.misses.Add(1)
	}
	return topic, err
}

// A group remembers a deleted topic through the pruning of offsets and a change of coordinator, with either protocol.
func TestHostedGroupStartsARecreatedTopicAtZero(t *testing.T) {
	t.Parallel()
	n := servertest.Start(t, servertest.Unchecked(), servertest.NoSync())
	ctx := within(t, 60*time.Second)
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	var passed atomic.Int64
	topics := &missCounter{Broker: n.Broker}
	options := coordinator.Options{Topics: topics, Monotonic: func() time.Duration { return time.Duration(passed.Load()) }}
	options.StoresMixedGroups = func() bool { return true }
	options.Group.ConsumerSession = 24 * time.Hour
	c := start(t, n, options)
	seat := func(id string, partitions int) (s coordinator.Seat) {
		wait.Until(t, "the member has all partitions", func() bool {
			var err error
			s, err = c.Attend(ctx, coordinator.Attendance{
				Group: id, Attend: group.Attend{MemberID: hosted(1), Session: 30 * time.Minute, Topics: []string{"t"}},
			})
			must(err)
			passed.Add(int64(time.Second))
			return len(s.Assigned) == partitions
		})
		return s
	}
	old, err := n.Broker.CreateTopic(ctx, server.TopicSpec{Name: "t", Partitions: 1})
	must(err)
	offsets := map[group.TopicPartition]group.Commit{{Topic: "t"}: {Offset: 40, LeaderEpoch: -1}}
	for _, id := range []string{"mixed", "empty consumer"} {
		_, err = c.ConsumerHeartbeat(ctx, id, consumerJoin("k", "other"))
		must(err)
	}
	_, err = c.Leave(ctx, "empty consumer", group.Leave{MemberID: "k"})
	must(err)
	must(c.Commit(ctx, coordinator.Committer{Group: "empty consumer", Generation: -1}, offsets))
	for _, id := range []string{"active", "mixed"} {
		must(c.Commit(ctx, coordinator.Committer{Group: id, MemberID: hosted(1), Generation: seat(id, 1).Generation}, offsets))
	}
	must(c.Commit(ctx, coordinator.Committer{Group: "empty", Generation: -1}, offsets))
	must(n.Broker.DeleteTopic(ctx, "t"))
	wait.Until(t, "the offsets of the groups are checked", func() bool {
		passed.Add(int64(time.Second))
		return topics.misses.Load() >= 8 // once to find a group, and once to prune it
	})
	c.Close()
	c = start(t, n, options)

	created, err := n.Broker.CreateTopic(ctx, server.TopicSpec{Name: "t", Partitions: 3})
	must(err)
	for id, want := range map[string]int64{"active": 0, "mixed": 0, "empty": 0, "empty consumer": 0, "new": -1} {
		for _, a := range seat(id, 3).Assigned {
			if a.Offset != want || a.TopicID == old.ID || want == 0 && a.TopicID != created.ID {
				t.Errorf("group %s: %+v, want offset %d of the new topic", id, a, want)
			}
		}
	}
}
