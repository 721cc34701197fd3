package coordinator_test

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server/coordinator"
	"github.com/chroniklog/chronik/server/group"
	"github.com/chroniklog/chronik/test/servertest"
)

func TestGroupConfigsSetTheSessionAndTheRetention(t *testing.T) {
	const day = 24 * time.Hour
	n := servertest.Start(t, servertest.Unchecked())
	ctx := within(t, 60*time.Second)
	began := time.Now().Add(-40 * day).Truncate(time.Second) // the log rejects future times
	var passed atomic.Int64
	options := coordinator.Options{Now: func() time.Time { return began.Add(time.Duration(passed.Load())) }}
	c := start(t, n, options)
	err := n.Broker.AlterGroupConfigs(ctx, "configured", false, func(configs map[string]string) error {
		configs["consumer.session.timeout.ms"], configs["offsets.retention.minutes"] = "60000", "43200"
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	epochs := map[string]int32{}
	for _, id := range []string{"configured", "default"} {
		if err := c.Commit(ctx, coordinator.Committer{Group: id, Generation: -1}, map[group.TopicPartition]group.Commit{{Topic: "t"}: {Offset: 1}}); err != nil {
			t.Fatal(err)
		}
		r, err := c.ConsumerHeartbeat(ctx, id, consumerJoin("m", "t"))
		if epochs[id] = r.Generation; err != nil {
			t.Fatal(err)
		}
	}
	passed.Store(int64(50 * time.Second))
	for id, epoch := range epochs {
		_, err := c.ConsumerHeartbeat(ctx, id, group.ConsumerHeartbeat{MemberID: "m", Epoch: epoch, Rebalance: -1})
		if (err == nil) != (id == "configured") {
			t.Errorf("%s after 50 seconds: %v", id, err)
		}
		_, _ = c.ConsumerHeartbeat(ctx, id, group.ConsumerHeartbeat{MemberID: "m", Epoch: group.LeaveEpoch, Rebalance: -1})
	}
	c.Close()
	n.Restart()
	c = start(t, n, options)
	if _, err := c.Offsets(ctx, "configured"); err != nil { // this waits until the log is read
		t.Fatal(err)
	}
	passed.Store(int64(14*day + 50*time.Second))
	c.Expire()
	got := groupGauges(t, coordinator.NewCollector(c, ends{}), "chronik_group_offsets_expiry_seconds")
	if left := time.Duration(got["configured"]) * time.Second; len(got) != 1 || left.Round(time.Hour) != 16*day {
		t.Errorf("after two weeks, the offsets expire in %v seconds", got)
	}
	passed.Store(int64(31 * day))
	c.Expire()
	if offsets, _ := c.Offsets(ctx, "configured"); len(offsets) != 0 {
		t.Errorf("after a month: %v", offsets)
	}
}
