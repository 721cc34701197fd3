package endurance

import (
	"context"
	"runtime"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/config"
	"github.com/chroniklog/chronik/server/node"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/security"
	"github.com/chroniklog/chronik/test/loopback"
	"github.com/chroniklog/chronik/test/servertest"
)

// TestScaledLimits runs weeks in seconds: the limits are small, and everything expires between rounds.
func TestScaledLimits(t *testing.T) {
	var skipped atomic.Int64
	c, nodes := startScaled(t, func() time.Duration { return time.Duration(skipped.Load()) })
	c.must(createResources(c.client))
	c.must(passRequestWindow(t.Context(), nodes[0]))
	u := usage{}
	for round := range 9 {
		c.useEstablishedNames()
		for _, w := range workloads() {
			rejected := c.repeat(w, round, w.scaled)
			if w.fills && (rejected == 0 || rejected > w.scaled*7/8) {
				t.Fatalf("round %d, %s: %d of %d were rejected, want about half", round, w.name, rejected, w.scaled)
			}
		}
		took := c.failOver(round)

		// Listing loads all coordinators, which expire nothing in their first hour.
		c.must(c.doAll("GET /v1/groups", "", "GET /v1/transactions", ""))
		skipped.Add(int64(8 * 24 * time.Hour))
		for _, n := range nodes {
			n.Node().Groups().Coordinator.Expire()
			n.Node().ServedTransactions().Coordinator.Expire()
			c.must(n.Node().Maintain(t.Context()))
		}
		c.close() // the client shares the nodes' heap
		c.client = newClient(t, nodes[0].URL, nodes[0].Kafka)
		runtime.GC()
		runtime.GC() // the second one empties the pools
		c.measure(u, took)
	}
	delete(u, restart) // it depends on the machine's load, so only the long form checks it
	c.checkLevel(u, map[string]int{heap: 6, goroutines: 30, openFiles: 30, files: 50, tables: 4})
	c.checkPeerConnections()
}

func startScaled(t *testing.T, skipped func() time.Duration) (*cluster, []*servertest.Node) {
	c, began := &cluster{t: t, dirs: make([]string, 3)}, time.Now()
	tuning := node.Tuning{
		TransactionRequests: scaledWindow, AdminRequests: 5, Tokens: 8, IdempotencyBytes: 8 << 10, QueueMemoryBytes: 256 << 10,
		Monotonic: func() time.Duration { return time.Since(began) + skipped() },
	}
	tuning.Broker.Partition = partition.Limits{Producers: scaledWindow, IdempotencyKeys: scaledWindow, UploadBytes: 64 << 10, Keys: scaledWindow}
	tuning.Broker.SnapshotBytes = 256              // every log has both of its snapshots after a few rounds
	kafkaAddrs, err := loopback.New().Addresses(3) // they must survive restarts
	c.must(err)
	nodes := servertest.StartCluster(t, 3,
		servertest.WithSecret(t), servertest.WithEnforced(), servertest.WithTuning(tuning), servertest.WithCompaction(2000, 1000),
		servertest.WithClock(func() time.Time { return time.Now().Add(skipped()) }),
		servertest.WithConfig(func(cfg *config.Config) {
			cfg.ClientStateBytes, cfg.TailCacheBytes, cfg.MaxOpenFiles, cfg.LogLevel = 64<<10, 1<<20, 32, "error"
			cfg.Kafka = kafkaAddrs[cfg.NodeID-1]
			c.dirs[cfg.NodeID-1] = cfg.DataDir
		})).Nodes
	_, err = nodes[0].Node().Security().CreateUser(t.Context(), &auth.Identity{Principal: auth.RootPrincipal},
		security.UserSpec{Name: adminUser, Password: adminPassword, Roles: []string{auth.AdminRole}})
	c.must(err)
	c.client = newClient(t, nodes[0].URL, nodes[0].Kafka)
	c.local = nodes
	c.kill = func(id int) { nodes[id-1].Kill() }
	c.start = func(id int) error { return nodes[id-1].Start(t.Context()) }
	return c, nodes
}

// passRequestWindow fills the metadata's window of requests twice, with commands that cause no event.
// The window's size is part of the stored format and cannot be scaled, so this bypasses HTTP to be quick.
func passRequestWindow(ctx context.Context, n *servertest.Node) error {
	const writers = 256
	metadata, _, _ := n.Broker.Internals()
	g, ctx := errgroup.WithContext(ctx)
	for range writers {
		g.Go(func() error {
			for range 2 * meta.DedupWindow / writers {
				if _, err := metadata.Propose(ctx, &meta.AllocateProducerIDs{Count: 1}); err != nil {
					return err
				}
			}
			return nil
		})
	}
	return g.Wait()
}
