package servertest

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/node"
	"github.com/chroniklog/chronik/test/wait"
)

// awaitWaiting checks that a node reports the partition as offline until these nodes return.
func (c *diskCluster) awaitWaiting(n *Node, nodes ...server.NodeID) {
	c.t.Helper()
	c.await(n, "the partition waits", func(p server.PartitionInfo) bool { return slices.Equal(p.WaitingFor, nodes) })
	var p struct {
		Leader        int32
		WaitingFor    []int32 `json:"waiting_for"`
		HighWatermark *int64  `json:"high_watermark"`
	}
	r := call(c.t, n, "GET /v1/topics/t/partitions/0", "")
	if err := json.Unmarshal(r.body, &p); err != nil || p.Leader != 0 || p.HighWatermark != nil || !slices.Equal(p.WaitingFor, nodes) {
		c.t.Errorf("the partition is %s, %v", r.body, err)
	}
	if cluster, gauge := n.Broker.Cluster().OfflinePartitions, n.Broker.State().OfflinePartitions; cluster != 1 || gauge != 1 {
		c.t.Errorf("%d partitions are offline, and the metric says %d; want 1", cluster, gauge)
	}
}

// startWithStaleLeader leaves node 2, which is offline, as the only one with all records.
// Node 1 runs with a copy of its logs from an earlier clean shutdown.
func startWithStaleLeader(t *testing.T) *diskCluster {
	t.Helper()
	c := startDiskCluster(t, 3, []server.NodeID{1, 2, 3}, nil)
	stale, lagging := c.Nodes[0], c.Nodes[2]
	c.write(stale, 1)
	c.Stop(stale)
	restore := c.snapshot(stale)
	c.start(stale)
	c.awaitISR(stale, 1, 2, 3)
	c.write(stale, 1) // so node 3 is ahead of the snapshot
	c.Stop(lagging)
	c.awaitISR(stale, 1, 2)
	c.write(stale, 3)
	c.Crash(1, c.Nodes[:2]...)
	restore()
	c.start(stale, lagging)
	c.awaitWaiting(lagging, 2)
	return c
}

func TestStaleLeaderWaitsForTheOnlyCompleteReplica(t *testing.T) {
	parallel(t)
	c := startWithStaleLeader(t)
	stale, lagging := c.Nodes[0], c.Nodes[2]
	c.awaitWaiting(stale, 2)
	if _, err := stale.Broker.LedLogs().Offsets("t", 0); !errors.Is(err, server.ErrNoLeader) || !strings.Contains(err.Error(), "nodes [2]") {
		t.Errorf("the stale leader responds with %v", err)
	}
	wait.Until(t, "node 3 is ready", func() bool { return call(t, lagging, "GET /readyz", "").StatusCode == http.StatusOK })

	// A clean shutdown does not vouch for a log that was never confirmed.
	c.Stop(stale)
	c.start(stale)
	c.awaitWaiting(stale, 2)

	c.start(c.Nodes[1])
	c.awaitISR(stale, 1, 2, 3)
	c.wantAcknowledged(stale)
	if n := lagging.Broker.Cluster().OfflinePartitions; n != 0 {
		t.Errorf("%d partitions are still offline", n)
	}
}

func TestUncleanElectionEndsTheWait(t *testing.T) {
	parallel(t)
	c := startWithStaleLeader(t)
	lagging := c.Nodes[2]
	if plan, err := lagging.Broker.PlanUnclean(t.Context(), "t", 0, 0); err != nil || plan.Leader != 3 {
		t.Fatalf("the plan is %+v, %v; want the longer log of node 3", plan, err)
	}
	call(t, lagging, "POST /v1/cluster/elections", `{"topic":"t","partition":0,"unclean":true}`, "Content-Type: application/json").
		want(t, http.StatusOK)
	c.awaitISR(lagging, 1, 3)
	c.acked = c.acked[:2]
	c.write(lagging, 1)
	c.wantAcknowledged(lagging)
}

// The last in-sync replica is the only one with all records, but its disk can be older than the other.
func TestLastInSyncReplicaWaitsOnlyAfterACrash(t *testing.T) {
	parallel(t)
	c := startDiskCluster(t, 3, []server.NodeID{1, 2}, nil)
	last, other := c.Nodes[0], c.Nodes[1]
	restore := c.snapshot(last)
	c.write(last, 2)
	c.Stop(other)
	// A shutdown that runs out of time, as it does with a slow client, is clean too.
	expired, cancel := context.WithCancel(t.Context())
	cancel()
	_ = last.Broker.Close(expired)
	c.Crash(1, last)
	c.start(last)
	c.awaitISR(last, 1)
	c.Crash(1, last)
	restore()
	c.start(last)
	c.awaitWaiting(last, 2)
	c.start(other)
	c.awaitISR(last, 1, 2)
	c.wantAcknowledged(last)
}

// The leader lost a record that was never committed, and resigns. That confirms its successor.
func TestSuccessorOfARestartedLeaderNeedsNoThirdReplica(t *testing.T) {
	parallel(t)
	c := startDiskCluster(t, 3, []server.NodeID{1, 2, 3}, nil)
	c.Stop(c.Nodes[2])
	c.write(c.Nodes[0], 1)
	restore := c.snapshot(c.Nodes[0])
	c.write(c.Nodes[0], 1)
	c.Crash(1, c.Nodes[:2]...)
	restore()
	c.start(c.Nodes[:2]...)
	c.awaitISR(c.Nodes[0], 1, 2)
	c.wantAcknowledged(c.Nodes[0])
}

// The partition is idle, so only the follower's own comparison can confirm its log.
func TestFollowerThatComparedItsLogTakesOver(t *testing.T) {
	parallel(t)
	const grace = time.Minute
	var skipped atomic.Int64
	c := startDiskCluster(t, 3, []server.NodeID{1, 2}, nil, WithTuning(node.Tuning{Broker: server.Tuning{LogCheckGrace: grace}}),
		WithClock(func() time.Time { return time.Now().Add(time.Duration(skipped.Load())) }))
	follower := c.Nodes[1]
	c.write(follower, 2)
	c.Crash(1, c.Nodes...)
	c.start(c.Nodes...)
	c.awaitISR(follower, 1, 2)
	wait.Until(t, "the follower has compared its log", follower.Broker.LogsCompared)
	skipped.Store(int64(grace))
	c.Crash(1, c.Nodes[0])
	c.awaitISR(follower, 2)
	c.wantAcknowledged(follower)
}

func TestStaleLastInSyncReplicaRepeatsATrim(t *testing.T) {
	parallel(t)
	c := startDiskCluster(t, 3, []server.NodeID{1, 2}, nil)
	stale, other := c.Nodes[0], c.Nodes[1]
	c.write(stale, 3)
	restore := c.snapshot(stale)
	call(t, stale, "DELETE /v1/topics/t/partitions/0/records?before=2", "").want(t, http.StatusNoContent)
	c.Stop(other)
	c.Crash(1, stale)
	restore()
	c.start(stale, other)
	wait.Until(t, "the records are deleted again", func() bool {
		o, err := stale.Broker.Offsets(t.Context(), "t", 0)
		return err == nil && o.LogStart == 2
	})
}
