package endurance

import (
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/chroniklog/chronik/test/servertest"
	"github.com/chroniklog/chronik/test/wait"
)

// cluster is three nodes, in this process or in their own.
type cluster struct {
	*client
	t     testing.TB
	dirs  []string           // the data directories of the nodes in the process of node 1, which comes first
	local []*servertest.Node // the nodes, if they run in this process
	kill  func(node int)
	start func(node int) error
}

func (c *cluster) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

// repeat runs a workload, and returns how many of its operations found their table full.
func (c *cluster) repeat(w workload, round, count int) int {
	c.t.Helper()
	var rejected atomic.Int64
	began := time.Now()
	g, ctx := errgroup.WithContext(c.ctx)
	g.SetLimit(concurrency)
	if w.serial {
		g.SetLimit(1)
	}
	for i := 0; i < count && ctx.Err() == nil; i++ {
		g.Go(func() error {
			err := w.run(c.client, fmt.Sprintf("%.1s%d-%d", w.name, round, i))
			if w.fills && errors.Is(err, errFull) {
				rejected.Add(1)
				return nil
			}
			return err
		})
	}
	if err := g.Wait(); err != nil {
		c.t.Errorf("round %d, %s: %v", round, w.name, err)
	}
	c.t.Logf("round %d, %s: %d in %v, %d rejected", round, w.name, count, time.Since(began).Round(time.Millisecond), rejected.Load())
	return int(rejected.Load())
}

// failOver kills the controller, checks that the others serve clients, and returns how long the restart takes.
func (c *cluster) failOver(round int) time.Duration {
	c.t.Helper()
	victim := 2 + round%2
	c.must(c.do("POST /v1/cluster/controller", fmt.Sprintf(`{"node":%d}`, victim)))
	c.kill(victim)
	c.awaitNodes(2)
	c.must(c.doAll("PUT /v1/topics/probe", `{"replication_factor":2}`, "POST /v1/topics/probe/records", "v", "DELETE /v1/topics/probe", ""))
	for p := range eventPartitions {
		var first, retry struct{ Offset int64 }
		write, key := fmt.Sprint("POST /v1/topics/events/records?partition=", p), fmt.Sprint("probe-", round, "-", p)
		c.must(errors.Join(c.decode(&first, write, key, "Idempotency-Key", key), c.decode(&retry, write, key, "Idempotency-Key", key)))
		if first != retry {
			c.t.Fatalf("round %d: a retry was stored at %d, after %d", round, retry.Offset, first.Offset)
		}
	}
	c.useEstablishedNames()

	began := time.Now()
	c.must(c.start(victim))
	took := time.Since(began)
	c.awaitNodes(3)
	c.must(c.do("POST /v1/cluster/elections", "{}"))
	return took
}

// useEstablishedNames must work even if the tables are full.
func (c *cluster) useEstablishedNames() {
	c.t.Helper()
	for _, w := range workloads() {
		if w.fills {
			c.must(w.run(c.client, "established"))
		}
	}
}

func (c *cluster) awaitNodes(want int) {
	c.t.Helper()
	wait.UntilState(c.t, fmt.Sprint(want, " nodes serve all partitions"), func() (bool, any) {
		var s struct {
			Nodes           []struct{ Alive bool }
			Offline         int `json:"offline_partitions"`
			UnderReplicated int `json:"under_replicated_partitions"`
		}
		if err := c.decode(&s, "GET /v1/cluster", ""); err != nil {
			return false, err
		}
		alive := 0
		for _, n := range s.Nodes {
			if n.Alive {
				alive++
			}
		}
		return alive == want && s.Offline == 0 && (want < len(s.Nodes) || s.UnderReplicated == 0), s
	})
}
