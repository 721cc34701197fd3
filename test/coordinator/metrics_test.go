package coordinator_test

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/coordinator"
	"github.com/chroniklog/chronik/server/group"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/test/servertest"
	"github.com/chroniklog/chronik/test/wait"
)

// ends are partitions of 0 to 100, but for those of topic "lost".
type ends struct{}

func (ends) Offsets(_ context.Context, topic string, _ int32) (partition.Offsets, error) {
	if topic == "lost" {
		return partition.Offsets{}, context.DeadlineExceeded
	}
	return partition.Offsets{LogStart: 10, HighWatermark: 100}, nil
}

// The coordinator shows its groups: members, generations and what is left to
// read, up to a bound.
func TestGroupMetrics(t *testing.T) {
	n := servertest.Start(t, servertest.Unchecked())
	ctx := within(t, 60*time.Second)
	now := time.Now()
	c := start(t, n, coordinator.Options{Now: func() time.Time { return now }, Partitions: 2})
	commit := func(who coordinator.Committer, topic string, parts ...int64) {
		t.Helper()
		offsets := make(map[group.TopicPartition]group.Commit)
		for p, at := range parts {
			offsets[group.TopicPartition{Topic: topic, Partition: int32(p)}] = group.Commit{Offset: at}
		}
		if err := c.Commit(ctx, who, offsets); err != nil {
			t.Fatal(err)
		}
	}
	r, err := c.ConsumerHeartbeat(ctx, "busy", consumerJoin("m", "t"))
	if err != nil {
		t.Fatal(err)
	}
	if _, err = c.ConsumerHeartbeat(ctx, "busy", consumerJoin("n", "t")); err != nil {
		t.Fatal(err)
	}
	commit(coordinator.Committer{Group: "busy", MemberID: "m", Generation: r.Generation}, "t", 40, 4, 120)
	commit(coordinator.Committer{Group: "idle", Generation: -1}, "lost", 1)
	m := coordinator.NewCollector(c, ends{})
	want := `
# HELP chronik_group_lag Records that a consumer group has not committed yet, up to the high watermark.
# TYPE chronik_group_lag gauge
chronik_group_lag{group="busy",partition="0",topic="t"} 60
chronik_group_lag{group="busy",partition="1",topic="t"} 90
chronik_group_lag{group="busy",partition="2",topic="t"} 0
# HELP chronik_group_lag_unknown_partitions Partitions missing from a consumer group's lag, because no leader responded.
# TYPE chronik_group_lag_unknown_partitions gauge
chronik_group_lag_unknown_partitions{group="busy"} 0
chronik_group_lag_unknown_partitions{group="idle"} 1
# HELP chronik_group_members Members of a consumer group.
# TYPE chronik_group_members gauge
chronik_group_members{group="busy"} 2
chronik_group_members{group="idle"} 0
# HELP chronik_group_rebalances_total Rebalances of a consumer group since this node became its coordinator.
# TYPE chronik_group_rebalances_total counter
chronik_group_rebalances_total{group="busy"} 2
chronik_group_rebalances_total{group="idle"} 0
# HELP chronik_group_series_left_out Consumer groups and partitions that are omitted from the group metrics because of the series limit.
# TYPE chronik_group_series_left_out gauge
chronik_group_series_left_out{of="groups"} 0
chronik_group_series_left_out{of="partitions"} 0
# HELP chronik_groups Consumer groups that this node coordinates, by protocol and state.
# TYPE chronik_groups gauge
chronik_groups{protocol="classic",state="Empty"} 1
chronik_groups{protocol="consumer",state="Reconciling"} 1
`
	names := []string{
		"chronik_group_lag", "chronik_group_members", "chronik_group_rebalances_total", "chronik_group_series_left_out",
		"chronik_groups", "chronik_group_lag_unknown_partitions",
	}
	if err := testutil.CollectAndCompare(m, strings.NewReader(want), names...); err != nil {
		t.Error(err)
	}
	for i := range 1001 {
		commit(coordinator.Committer{Group: fmt.Sprintf("many-%04d", i), Generation: -1}, "t", make([]int64, 11)...)
	}
	r2 := prometheus.NewPedanticRegistry()
	r2.MustRegister(m)
	for name, want := range map[string]int{"chronik_group_members": 1000, "chronik_group_missed_offsets": 1000, "chronik_group_lag": 9999} {
		if got, err := testutil.GatherAndCount(r2, name); err != nil || got != want {
			t.Errorf("%d series of %s, want %d: %v", got, name, want, err)
		}
	}
	left := `
# HELP chronik_group_series_left_out Consumer groups and partitions that are omitted from the group metrics because of the series limit.
# TYPE chronik_group_series_left_out gauge
chronik_group_series_left_out{of="groups"} 3
chronik_group_series_left_out{of="partitions"} 982
`
	if err := testutil.CollectAndCompare(m, strings.NewReader(left), "chronik_group_series_left_out"); err != nil {
		t.Error(err)
	}
}

// A group that is deleted, and a topic that is, have no series any more.
func TestGroupMetricsVanish(t *testing.T) {
	n := servertest.Start(t, servertest.Unchecked())
	ctx := within(t, 60*time.Second)
	c := start(t, n, coordinator.Options{})
	for _, name := range []string{"kept", "gone"} {
		if _, err := n.Broker.CreateTopic(ctx, server.TopicSpec{Name: name, Partitions: 2}); err != nil {
			t.Fatal(err)
		}
	}
	for _, id := range []string{"stays", "goes"} {
		err := c.Commit(ctx, coordinator.Committer{Group: id, Generation: -1}, map[group.TopicPartition]group.Commit{
			{Topic: "kept", Partition: 1}: {Offset: 1}, {Topic: "gone", Partition: 1}: {Offset: 1},
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	m := coordinator.NewCollector(c, ends{})
	if got := testutil.CollectAndCount(m, "chronik_group_lag"); got != 8 {
		t.Fatalf("%d lags are shown, want 8", got)
	}
	if err := c.Delete(ctx, "goes"); err != nil {
		t.Fatal(err)
	}
	if err := n.Broker.DeleteTopic(ctx, "gone"); err != nil {
		t.Fatal(err)
	}
	awaitOffsets(ctx, t, c, "stays", "kept")
	want := `
# HELP chronik_group_lag Records that a consumer group has not committed yet, up to the high watermark.
# TYPE chronik_group_lag gauge
chronik_group_lag{group="stays",partition="0",topic="kept"} 90
chronik_group_lag{group="stays",partition="1",topic="kept"} 90
# HELP chronik_group_members Members of a consumer group.
# TYPE chronik_group_members gauge
chronik_group_members{group="stays"} 0
`
	if err := testutil.CollectAndCompare(m, strings.NewReader(want), "chronik_group_lag", "chronik_group_members"); err != nil {
		t.Error(err)
	}
}

// groupGauges returns the values of a metric by group.
func groupGauges(t *testing.T, m *coordinator.Collector, name string) map[string]float64 {
	t.Helper()
	registry := prometheus.NewPedanticRegistry()
	registry.MustRegister(m)
	families, err := registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	values := map[string]float64{}
	for _, f := range families {
		for _, series := range f.Metric {
			if f.GetName() == name {
				values[series.Label[0].GetValue()] = series.Gauge.GetValue()
			}
		}
	}
	return values
}

// endsAfter calls a function before it responds like ends.
type endsAfter func(topic string)

func (before endsAfter) Offsets(ctx context.Context, topic string, p int32) (partition.Offsets, error) {
	before(topic)
	return ends{}.Offsets(ctx, topic, p)
}

// All logs start at offset 10.
func TestMissedOffsetsMetric(t *testing.T) {
	n := servertest.Start(t, servertest.Unchecked())
	ctx := within(t, 60*time.Second)
	c := start(t, n, coordinator.Options{})
	commit := func(id, topic string, commits ...group.Commit) {
		offsets := map[group.TopicPartition]group.Commit{}
		for p, at := range commits {
			offsets[group.TopicPartition{Topic: topic, Partition: int32(p)}] = at
		}
		if err := c.Commit(ctx, coordinator.Committer{Group: id, Generation: -1}, offsets); err != nil {
			t.Error(err)
		}
	}
	commit("overtaken", "t", group.Commit{Offset: 4}, group.Commit{Offset: 8}, group.Commit{Offset: 50})
	commit("at the start", "t", group.Commit{Offset: 10})
	commit("before a marker", "t", group.Commit{Offset: 9}, group.Commit{Offset: 9})
	commit("no offset", "t", group.Commit{Offset: -1})
	commit("mirrored", "t", group.Commit{Offset: 4, Mirrored: true})
	commit("no leader", "lost", group.Commit{Offset: 4})
	commit("streams", "repartition", group.Commit{Offset: 4})
	for id, subscribed := range map[string]string{"stuck": "t", "moved on": "u"} {
		commit(id, "t", group.Commit{Offset: 4})
		if _, err := c.ConsumerHeartbeat(ctx, id, consumerJoin("m", subscribed)); err != nil {
			t.Fatal(err)
		}
	}
	m := coordinator.NewCollector(c, endsAfter(func(topic string) {
		if topic == "repartition" { // the application commits and trims during the scrape
			commit("streams", topic, group.Commit{Offset: 10})
		}
	}))
	want := map[string]float64{
		"overtaken": 8, "stuck": 6,
		"at the start": 0, "before a marker": 0, "no offset": 0, "mirrored": 0, "no leader": 0, "streams": 0, "moved on": 0,
	}
	if got := groupGauges(t, m, "chronik_group_missed_offsets"); !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestExpiryIsAnnouncedAndLogged(t *testing.T) {
	const day = 24 * time.Hour
	n := servertest.Start(t, servertest.Unchecked())
	ctx := within(t, 60*time.Second)
	began := time.Now().Add(-9 * day).Truncate(time.Second) // the log rejects future times
	var days atomic.Int64
	var log bytes.Buffer
	open := func() *coordinator.Coordinator {
		return start(t, n, coordinator.Options{
			Now:    func() time.Time { return began.Add(time.Duration(days.Load()) * day) },
			Group:  group.Config{MaxSession: 1000 * time.Hour},
			Logger: slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelWarn})),
		})
	}
	c := open()
	commit := func(id, topic string, at group.Commit) {
		t.Helper()
		err := c.Commit(ctx, coordinator.Committer{Group: id, Generation: -1}, map[group.TopicPartition]group.Commit{{Topic: topic}: at})
		if err != nil {
			t.Fatal(err)
		}
	}
	for _, id := range []string{"old", "both", "renewed", "member"} {
		commit(id, "t", group.Commit{Offset: 1})
	}
	commit("old", "u", group.Commit{Offset: 1})
	commit("no offset", "t", group.Commit{Offset: -1})
	commit("mirrored", "t", group.Commit{Offset: 1, Mirrored: true})
	joinClassic(t, c, "member", 999*time.Hour)
	days.Store(6)
	commit("both", "u", group.Commit{Offset: 1})
	commit("renewed", "t", group.Commit{Offset: 1})
	want := map[string]float64{"old": day.Seconds(), "both": day.Seconds(), "renewed": 7 * day.Seconds()}
	for _, when := range []string{"before", "after"} {
		got := groupGauges(t, coordinator.NewCollector(c, ends{}), "chronik_group_offsets_expiry_seconds")
		if !maps.Equal(got, want) {
			t.Errorf("%s a failover: got %v, want %v", when, got, want)
		}
		c.Close()
		c = open()
		if _, err := c.Offsets(ctx, "old"); err != nil { // this waits until the log is read
			t.Fatal(err)
		}
	}
	days.Store(8)
	c.Expire()
	c.Close()
	got := log.String()
	if strings.Count(got, "have expired") != 2 || !strings.Contains(got, "group=old offsets=2") || !strings.Contains(got, "group=both offsets=1") {
		t.Errorf("logged %s", got)
	}
}

func TestIdleGroupHasMetricsAfterAFailover(t *testing.T) {
	n := servertest.Start(t, servertest.Unchecked())
	ctx := within(t, time.Minute)
	if _, err := n.Broker.CreateTopic(ctx, server.TopicSpec{Name: "t", Partitions: 1}); err != nil {
		t.Fatal(err)
	}
	old := start(t, n, coordinator.Options{})
	err := old.Commit(ctx, coordinator.Committer{Group: "idle", Generation: -1}, map[group.TopicPartition]group.Commit{{Topic: "t"}: {Offset: 1}})
	if err != nil {
		t.Fatal(err)
	}
	old.Close()
	m := coordinator.NewCollector(start(t, n, coordinator.Options{LoadEvery: time.Millisecond}), ends{})
	wait.Until(t, "the group has its expiry metric", func() bool { return testutil.CollectAndCount(m, "chronik_group_offsets_expiry_seconds") == 1 })
}
