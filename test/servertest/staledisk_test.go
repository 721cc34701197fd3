package servertest

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/config"
	"github.com/chroniklog/chronik/server/controller"
	"github.com/chroniklog/chronik/server/forward"
	"github.com/chroniklog/chronik/server/node"
	"github.com/chroniklog/chronik/storage/plog"
	"github.com/chroniklog/chronik/storage/vfs"
	"github.com/chroniklog/chronik/test/long"
	"github.com/chroniklog/chronik/test/wait"
)

// diskCluster has disks that tests can replace, and one partition of the topic "t".
type diskCluster struct {
	*Cluster
	t     *testing.T
	acked []string
}

func diskTuning(assumeCleanShutdown bool) Option {
	return WithTuning(node.Tuning{
		Broker: server.Tuning{
			LogCheckGrace: 200 * time.Millisecond, SnapshotInterval: 20 * time.Millisecond, AssumeCleanShutdown: assumeCleanShutdown,
		},
		Controller: func(r *controller.Rules) { r.CareMs = 50 },
	})
}

// undetectedStaleDisk lets a stale leader serve after the grace period, as it does if the
// metadata of the running nodes is from the time of its snapshot.
func undetectedStaleDisk() Option { return diskTuning(true) }

// fenceSilentNodes gives a diskCluster the production session, for tests that cut off or pause a node.
func fenceSilentNodes(o *options) { o.sessionMs = 0 }

func startDiskCluster(t *testing.T, size int, replicas []server.NodeID, configs map[string]string, opts ...Option) *diskCluster {
	t.Helper()
	c := &diskCluster{t: t, Cluster: StartCluster(t, size, append([]Option{
		WithNetwork(new(Network)),
		PerNode(func(int32) []Option { return []Option{WithFS(vfs.NewMem())} }),
		WithConfig(func(cfg *config.Config) { cfg.RetentionCheckInterval = 100 * time.Millisecond }),
		diskTuning(false),
		func(o *options) { o.sessionMs = longSessionMs },
	}, opts...)...)}
	t.Cleanup(func() {
		c.Crash(0, slices.DeleteFunc(slices.Clone(c.Nodes), func(n *Node) bool { return !n.Running() })...)
	})
	for _, n := range c.Nodes {
		wait.Until(t, "the cluster agrees on its version", n.Broker.Upgraded)
	}
	if replicas != nil {
		c.createTopic(replicas, configs)
	}
	return c
}

func (c *diskCluster) createTopic(replicas []server.NodeID, configs map[string]string) {
	c.t.Helper()
	spec := server.TopicSpec{Name: "t", Assignment: [][]server.NodeID{replicas}, Configs: configs}
	if _, err := c.Nodes[0].Broker.CreateTopic(c.t.Context(), spec); err != nil {
		c.t.Fatal(err)
	}
}

func (c *diskCluster) write(n *Node, count int) {
	c.t.Helper()
	for range count {
		value := fmt.Sprint(len(c.acked))
		produce(c.t, n, "t", value)
		c.acked = append(c.acked, value)
	}
}

// snapshot copies the logs of a running node. Its metadata log stays current.
func (c *diskCluster) snapshot(n *Node) (restore func()) {
	disk := n.Disk().CrashKeepingAll()
	return func() { n.o.fs = disk }
}

func (c *diskCluster) start(nodes ...*Node) {
	c.t.Helper()
	var g errgroup.Group
	for _, n := range nodes {
		g.Go(n.tryStart)
	}
	if err := g.Wait(); err != nil {
		c.t.Fatal(err)
	}
}

func (c *diskCluster) await(n *Node, what string, cond func(server.PartitionInfo) bool) {
	c.t.Helper()
	wait.Until(c.t, what, func() bool {
		p, err := n.Broker.PartitionState("t", 0)
		return err == nil && cond(p)
	})
}

func (c *diskCluster) awaitISR(n *Node, isr ...server.NodeID) {
	c.t.Helper()
	c.await(n, fmt.Sprint("the ISR is ", isr), func(p server.PartitionInfo) bool {
		_, err := n.Broker.Offsets(c.t.Context(), "t", 0)
		return err == nil && slices.Equal(p.ISR, isr)
	})
}

func (c *diskCluster) wantAcknowledged(n *Node) {
	c.t.Helper()
	// A leader that was just elected serves only what it knows to be committed, but reports no offsets yet.
	var page readPage
	wait.Until(c.t, "a page reaches the end of the log", func() bool {
		o, err := n.Broker.Offsets(c.t.Context(), "t", 0)
		page = read(c.t, n, "t", 0, "from=earliest")
		return err == nil && page.HighWatermark >= o.HighWatermark
	})
	if got, want := page.values(), strings.Join(c.acked, " "); got != want {
		c.t.Fatalf("the partition has %q, want %q", got, want)
	}
}

func TestStaleLeaderTruncatesNoOtherReplica(t *testing.T) {
	parallel(t)
	for _, damage := range []string{"snapshot", "missing logs"} {
		t.Run(damage, func(t *testing.T) {
			parallel(t)
			c := startDiskCluster(t, 3, []server.NodeID{1, 2, 3}, nil)
			stale := c.Nodes[0]
			c.write(stale, 2)
			restore := c.snapshot(stale)
			c.write(stale, 3)
			c.Crash(1, c.Nodes...)
			if damage == "snapshot" {
				restore()
			} else {
				stale.RemoveLogs()
			}
			c.start(c.Nodes...)
			c.awaitISR(stale, 1, 2, 3)
			c.wantAcknowledged(stale)
			c.await(stale, "node 1 leads again", func(p server.PartitionInfo) bool { return p.Leader == 1 })
			c.wantAcknowledged(stale)
		})
	}
}

func TestStaleFollowerIsElectedAndTruncatesNoOtherReplica(t *testing.T) {
	parallel(t)
	c := startDiskCluster(t, 3, []server.NodeID{1, 2, 3}, nil)
	stale, intact := c.Nodes[1], c.Nodes[2]
	restore := c.snapshot(stale)
	c.write(stale, 3)
	c.Crash(1, c.Nodes...)
	restore()
	c.start(stale, intact)
	c.awaitISR(stale, 2, 3)
	c.wantAcknowledged(stale)
}

// The stale leader has stopped waiting for the other replica, but has appended nothing.
func TestLateReplicaReplacesAStaleLeader(t *testing.T) {
	parallel(t)
	c := startDiskCluster(t, 3, []server.NodeID{1, 2}, nil, undetectedStaleDisk())
	stale := c.Nodes[0]
	c.write(stale, 2)
	restore := c.snapshot(stale)
	c.write(stale, 3)
	c.Crash(1, c.Nodes...)
	restore()
	c.start(stale, c.Nodes[2])
	c.awaitISR(stale, 1)
	c.start(c.Nodes[1])
	c.awaitISR(stale, 1, 2)
	c.wantAcknowledged(stale)
}

// The late replica's fetches reach the stale leader, but the leader can't ask for its log.
func TestLateReplicaKeepsItsLogUntilItIsCompared(t *testing.T) {
	parallel(t)
	c := startDiskCluster(t, 3, []server.NodeID{1, 2}, nil, undetectedStaleDisk(), fenceSilentNodes)
	stale, late := c.Nodes[0], c.Nodes[1]
	c.write(stale, 2)
	restore := c.snapshot(stale)
	c.write(stale, 3)
	c.Crash(1, c.Nodes...)
	restore()
	c.start(stale, c.Nodes[2])
	c.awaitISR(stale, 1)
	before, _ := stale.Broker.PartitionState("t", 0)
	stale.o.network.CutOneWay(stale, late)
	keepController := func() { _ = stale.Broker.MoveController(t.Context(), 3) } // node 1 could not reach node 2
	keepController()
	c.start(late)
	c.await(stale, "node 2 has challenged node 1", func(p server.PartitionInfo) bool {
		keepController()
		return p.LeaderEpoch > before.LeaderEpoch
	})
	c.awaitISR(stale, 1)
	during, _ := stale.Broker.PartitionState("t", 0)
	dials := stale.o.network.RejectedDials() // ten more outlast a second challenge
	wait.Until(t, "node 1 keeps asking for the log", func() bool { return stale.o.network.RejectedDials() >= dials+10 })
	if p, err := stale.Broker.PartitionState("t", 0); err != nil || p.LeaderEpoch != during.LeaderEpoch || len(p.ISR) != 1 {
		t.Errorf("node 1 did not keep serving alone in epoch %d: %+v, %v", during.LeaderEpoch, p, err)
	}
	stale.o.network.Mend()
	c.awaitISR(stale, 1, 2)
	c.wantAcknowledged(stale)
}

// The stale leader uses the offsets below the trim again.
func TestStoredTrimKeepsLaterRecords(t *testing.T) {
	parallel(t)
	c := startDiskCluster(t, 3, []server.NodeID{1, 2}, map[string]string{"min.insync.replicas": "2"}, undetectedStaleDisk())
	stale, other := c.Nodes[0], c.Nodes[1]
	c.write(stale, 1)
	restore := c.snapshot(stale)
	c.write(stale, 5)
	c.Stop(other)
	call(t, stale, "DELETE /v1/topics/t/partitions/0/records?before=5", "").want(t, http.StatusNoContent)
	call(t, stale, "PATCH /v1/topics/t", `{"configs":{"min.insync.replicas":"1"}}`, "Content-Type: application/merge-patch+json").
		want(t, http.StatusOK)
	c.write(stale, 1) // ends the eligibility of node 2
	c.Crash(1, stale)
	restore()
	c.start(stale)
	c.awaitISR(stale, 1)
	c.acked = nil
	c.write(stale, 2)
	c.start(other)
	c.awaitISR(stale, 1, 2)
	c.wantAcknowledged(stale)
}

// Node 1 takes over because it has one more record, which was never committed.
func TestLateReplicaRepeatsATrimBeforeItServes(t *testing.T) {
	parallel(t)
	// Otherwise the uncommitted record would have to arrive before node 1 loses its lease.
	c := startDiskCluster(t, 3, []server.NodeID{1, 2, 3}, nil, WithMutation(server.Mutation{AcknowledgesWithoutLease: true}))
	late, other := c.Nodes[0], c.Nodes[1]
	c.write(late, 3)
	c.Crash(1, c.Nodes[1:]...)
	produce(t, late, "t?acks=leader", "uncommitted")
	c.Crash(1, late)
	c.start(c.Nodes[1:]...)
	c.awaitISR(other, 2, 3)
	call(t, other, "DELETE /v1/topics/t/partitions/0/records?before=2", "").want(t, http.StatusNoContent)
	c.start(late)
	topic, _ := other.Broker.Topic("t")
	wait.Until(t, "node 1 serves", func() bool {
		o, err := late.Broker.Local().Offsets(t.Context(), plog.ID{Topic: topic.ID})
		if err == nil && o.LogStart != 2 {
			t.Fatalf("the log starts at %d, want 2", o.LogStart)
		}
		return err == nil
	})
}

// The follower's snapshot has a trim of offsets that an unclean election has used again.
func TestTrimOfAStaleFollowerKeepsLaterRecords(t *testing.T) {
	parallel(t)
	c := startDiskCluster(t, 3, []server.NodeID{1, 2}, nil)
	stale, leader := c.Nodes[0], c.Nodes[1]
	c.Stop(leader)
	c.write(stale, 3)
	call(t, stale, "DELETE /v1/topics/t/partitions/0/records?before=2", "").want(t, http.StatusNoContent)
	restore := c.snapshot(stale)
	c.Crash(1, stale)
	c.start(leader)
	c.await(leader, "the partition is offline", func(p server.PartitionInfo) bool { return p.Leader == 0 })
	if err := leader.Broker.ElectUnclean(t.Context(), "t", 0, 2); err != nil {
		t.Fatal(err)
	}
	c.acked = nil
	c.write(leader, 4)
	c.start(stale)
	c.awaitISR(leader, 1, 2)
	c.Crash(1, c.Nodes...)
	restore()
	c.start(c.Nodes...)
	c.awaitISR(leader, 1, 2)
	c.wantAcknowledged(leader)
}

// Node 2 was offline during a trim of everything, so its log has no leader epoch.
func TestEmptyLogAboveAnUncleanLeadersStartIsCopiedAgain(t *testing.T) {
	parallel(t)
	c := startDiskCluster(t, 5, []server.NodeID{3, 2, 1}, map[string]string{"min.insync.replicas": "1"})
	unclean, empty, first, other := c.Nodes[0], c.Nodes[1], c.Nodes[2], c.Nodes[3]
	c.Stop(unclean)
	c.Stop(empty)
	c.write(first, 3)
	call(t, first, "DELETE /v1/topics/t/partitions/0/records?before=3", "").want(t, http.StatusNoContent)
	c.start(empty)
	c.awaitISR(other, 3, 2)
	c.Stop(empty)
	c.Stop(first)
	c.start(unclean)
	c.await(unclean, "the partition is offline", func(p server.PartitionInfo) bool { return p.Leader == 0 })
	if err := unclean.Broker.ElectUnclean(t.Context(), "t", 0, 1); err != nil {
		t.Fatal(err)
	}
	c.acked = nil
	c.write(unclean, 5)
	c.start(empty)
	c.awaitISR(other, 2, 1)
	c.Stop(unclean)
	c.awaitISR(empty, 2)
	c.wantAcknowledged(empty)
}

//test:quick
//test:race
func TestStaleLeaderRepeatsATrim(t *testing.T) {
	parallel(t)
	c := startDiskCluster(t, 3, []server.NodeID{1, 2, 3}, nil)
	stale := c.Nodes[0]
	c.write(stale, 3)
	restore := c.snapshot(stale)
	call(t, stale, "DELETE /v1/topics/t/partitions/0/records?before=2", "").want(t, http.StatusNoContent)
	c.Crash(1, c.Nodes...)
	restore()
	c.start(c.Nodes...)
	wait.Until(t, "the records are deleted again", func() bool {
		o, err := stale.Broker.Offsets(t.Context(), "t", 0)
		return err == nil && o.LogStart == 2
	})
}

func TestAnyMajorityServesAfterAPlannedStop(t *testing.T) {
	parallel(t)
	c := startDiskCluster(t, 3, []server.NodeID{1, 2, 3}, nil)
	c.write(c.Nodes[0], 3)
	for _, n := range slices.Backward(c.Nodes) {
		c.Stop(n)
	}
	c.start(c.Nodes[1:]...)
	c.awaitISR(c.Nodes[1], 2, 3)
	c.write(c.Nodes[1], 1)
	c.wantAcknowledged(c.Nodes[2])
}

// With min.insync.replicas=3, a replica that stops stays eligible.
func startWithEligibleReplica(t *testing.T) *diskCluster {
	t.Helper()
	c := startDiskCluster(t, 3, []server.NodeID{1, 2, 3}, map[string]string{"min.insync.replicas": "3"})
	c.write(c.Nodes[0], 3)
	c.Stop(c.Nodes[2])
	c.await(c.Nodes[0], "node 3 is eligible", func(p server.PartitionInfo) bool { return slices.Equal(p.Eligible, []server.NodeID{3}) })
	return c
}

func TestEligibilityEndsBeforeARecordIsCommitted(t *testing.T) {
	parallel(t)
	c := startWithEligibleReplica(t)
	n := c.Nodes[0]
	call(t, n, "PATCH /v1/topics/t", `{"configs":{"min.insync.replicas":"2"}}`, "Content-Type: application/merge-patch+json").
		want(t, http.StatusOK)
	c.write(n, 1)
	if p, err := n.Broker.PartitionState("t", 0); err != nil || len(p.Eligible) > 0 {
		t.Errorf("eligible replicas: %v, %v", p.Eligible, err)
	}
}

func TestEligibleReplicaRepeatsATrimThatItMissed(t *testing.T) {
	parallel(t)
	c := startDiskCluster(t, 3, []server.NodeID{1, 2}, map[string]string{"min.insync.replicas": "2"})
	leader, eligible := c.Nodes[0], c.Nodes[1]
	c.write(leader, 3)
	c.Stop(eligible)
	call(t, leader, "DELETE /v1/topics/t/partitions/0/records?before=2", "").want(t, http.StatusNoContent)
	c.acked = c.acked[2:]
	c.Crash(1, leader)
	leader.RemoveDataDir()
	c.start(leader, eligible)
	c.awaitISR(eligible, 1, 2)
	c.wantAcknowledged(eligible)
	c.await(leader, "node 1 leads again", func(p server.PartitionInfo) bool { return p.Leader == 1 })
	c.wantAcknowledged(leader)
}

// closeConnectionsAt is like a proxy in front of a node that is down.
func closeConnectionsAt(t *testing.T, addr string) (release func()) {
	t.Helper()
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	var wg sync.WaitGroup
	wg.Go(func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			_ = conn.Close()
		}
	})
	release = func() {
		_ = l.Close()
		wg.Wait()
	}
	t.Cleanup(release)
	return release
}

// Node 3 has copied the stale log and leads, because it is preferred. The late replica's
// address refuses no connection, so it is still in the ISR when node 3 has caught up.
func TestLateReplicaReplacesTheSuccessorOfAStaleLeader(t *testing.T) {
	long.Only(t)
	parallel(t)
	c := startDiskCluster(t, 3, []server.NodeID{3, 1, 2}, nil, undetectedStaleDisk())
	stale, late, lagging := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	c.write(stale, 1)
	restore := c.snapshot(stale)
	c.Stop(lagging)
	c.write(stale, 2)
	c.Crash(1, stale, late)
	restore()
	release := closeConnectionsAt(t, late.o.cfg.Peer)
	c.start(stale, lagging)
	c.await(stale, "node 3 leads", func(p server.PartitionInfo) bool { return p.Leader == 3 && len(p.ISR) == 2 })
	release()
	c.start(late)
	c.awaitISR(stale, 3, 1, 2)
	c.wantAcknowledged(stale)
}

// The follower stayed in the ISR across a power failure, and is now the only replica left.
func TestRestartedFollowerServesReadsAlone(t *testing.T) {
	parallel(t)
	const grace = time.Minute // so that LogsCompared waits for the comparison itself
	var skipped atomic.Int64
	c := startDiskCluster(t, 3, []server.NodeID{1, 2}, map[string]string{"min.insync.replicas": "2"},
		WithTuning(node.Tuning{Broker: server.Tuning{LogCheckGrace: grace}}),
		WithClock(func() time.Time { return time.Now().Add(time.Duration(skipped.Load())) }))
	follower := c.Nodes[1]
	c.Crash(1, c.Nodes...)
	c.start(c.Nodes...)
	c.awaitISR(follower, 1, 2)
	c.write(follower, 2)
	wait.Until(t, "the follower knows the watermark", func() bool {
		topic, _ := follower.Broker.Topic("t")
		return follower.Broker.Local().DescribeLogs([]forward.LogQuery{{ID: plog.ID{Topic: topic.ID}}})[0].Committed == 2
	})
	wait.Until(t, "the follower has compared its log", follower.Broker.LogsCompared)
	skipped.Store(int64(grace))
	c.Stop(c.Nodes[0])
	c.awaitISR(follower, 2)
	c.wantAcknowledged(follower)
}

// An eligible replica may have been elected, so the controller has to confirm the leader.
func TestLinearizableReadBesideAnEligibleReplica(t *testing.T) {
	parallel(t)
	c := startWithEligibleReplica(t)
	leader := c.Nodes[0]
	if o, err := leader.Broker.Confirmed(t.Context(), "t", 0); err != nil || o.HighWatermark != 3 {
		t.Errorf("with a controller: %+v, %v", o, err)
	}
	c.Stop(c.Nodes[1])
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	if o, err := leader.Broker.Confirmed(ctx, "t", 0); !server.LeaderMoved(err) && !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("without one: %+v, %v", o, err)
	}
}

func TestReplicaThatMissedAnExpiredTombstoneKeepsTheKeyDeleted(t *testing.T) {
	parallel(t)
	c := startDiskCluster(t, 3, []server.NodeID{1, 2, 3}, map[string]string{
		"cleanup.policy": "compact", "delete.retention.ms": "0", "max.compaction.lag.ms": "1", "min.cleanable.dirty.ratio": "0",
	})
	away, other := c.Nodes[0], c.Nodes[1]
	call(t, away, "PUT /v1/topics/t/keys/erased", "personal data").want(t, http.StatusCreated)
	c.Stop(away)
	call(t, other, "DELETE /v1/topics/t/keys/erased", "").want(t, http.StatusNoContent)
	call(t, other, "PUT /v1/topics/t/keys/kept", "value").want(t, http.StatusCreated)
	wait.Until(t, "the tombstone is removed", func() bool { return len(read(t, other, "t", 0, "from=earliest").Records) == 1 })
	c.start(away)
	c.await(away, "node 1 leads again", func(p server.PartitionInfo) bool { return p.Leader == 1 })
	call(t, away, "GET /v1/topics/t/keys/erased", "").want(t, http.StatusNotFound)
	call(t, away, "GET /v1/topics/t/keys/kept", "").want(t, http.StatusOK)
}

// The follower leaves the rest of its disk to the metadata, so it learns of deletions.
func TestFullFollowerStopsCopyingAndRecovers(t *testing.T) {
	parallel(t)
	c := startDiskCluster(t, 3, []server.NodeID{1, 2, 3}, nil)
	leader, full := c.Nodes[0], c.Nodes[2]
	c.write(leader, 1)
	full.Disk().SetCapacity(full.Disk().Used() + 70<<20)
	wait.Until(t, "node 3 is drained", func() bool {
		n, err := leader.Broker.Node(3)
		return err == nil && n.Draining
	})
	before, _ := full.Broker.Partition(t.Context(), "t", 0)
	c.write(leader, 3)
	c.awaitISR(leader, 1, 2)
	if after, err := full.Broker.Partition(t.Context(), "t", 0); err != nil || after.Bytes != before.Bytes {
		t.Errorf("the full node's log grew from %d to %d bytes: %v", before.Bytes, after.Bytes, err)
	}
	call(t, leader, "DELETE /v1/topics/t/partitions/0/records?before=3", "").want(t, http.StatusNoContent)
	wait.Until(t, "the full node follows the trim", func() bool {
		p, err := full.Broker.Partition(t.Context(), "t", 0)
		return err == nil && p.Bytes == 0
	})
	full.Disk().SetCapacity(0)
	c.awaitISR(leader, 1, 2, 3)
}

func TestRetentionOfAnUnusedPartitionAfterARestart(t *testing.T) {
	parallel(t)
	for _, header := range []string{"Idempotency-Key: once", "X-Plain: yes"} {
		log := new(logBuffer)
		n := Start(t, WithLog(log), WithConfig(func(cfg *config.Config) {
			cfg.LogLevel, cfg.RetentionCheckInterval = "info", 20*time.Millisecond
		}))
		produce(t, n, "t", "old", header)
		n.Kill()
		n.Restart()
		call(t, n, "PATCH /v1/topics/t", `{"configs":{"retention.ms":"1"}}`, "Content-Type: application/merge-patch+json").want(t, http.StatusOK)
		wait.Until(t, "retention runs without a read", func() bool { return strings.Contains(log.String(), "msg=retention") })
	}
}
