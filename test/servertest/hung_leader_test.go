package servertest

import (
	"context"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/test/wait"
)

// A leader that hangs closes no connection. Requests and watches must follow the failover anyway.
func TestRequestsLeaveAHungLeader(t *testing.T) {
	parallel(t)
	c := startDiskCluster(t, 4, []server.NodeID{4, 2, 3}, nil, fenceSilentNodes)
	noReplica, follower, leader := c.Nodes[0], c.Nodes[1], c.Nodes[3]
	var changes atomic.Int64
	unwatch, err := noReplica.Broker.Watch("t", 0, func() { changes.Add(1) })
	if err != nil {
		t.Fatal(err)
	}
	defer unwatch()
	c.write(noReplica, 1) // both nodes connect to the leader
	c.write(follower, 1)

	defer leader.Pause()()
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	var requests sync.WaitGroup
	for _, n := range []*Node{noReplica, follower} {
		requests.Go(func() {
			res, err := n.Broker.Read(ctx, server.ReadRequest{Topic: "t", Nearest: true})
			if err != nil || len(res.Batches) == 0 {
				t.Errorf("read: %d bytes, %v", len(res.Batches), err)
			}
		})
		requests.Go(func() {
			if n.Broker.ListOffsets(ctx, []server.PartitionOffsets{{Topic: "t"}}, false); ctx.Err() != nil {
				t.Error("ListOffsets waited for the hung leader")
			}
		})
	}
	produce(t, noReplica, "t", "retried", "Idempotency-Key: k")
	requests.Wait()
	call(t, noReplica, "GET /v1/topics/t/partitions/0/records/3", "").want(t, http.StatusNotFound)

	for range 3 { // one notification may be for the change of leader
		before := changes.Load()
		c.write(follower, 1)
		wait.Until(t, "the watch reports a write at the new leader", func() bool { return changes.Load() > before })
	}
}
