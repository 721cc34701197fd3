package servertest

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/config"
	"github.com/chroniklog/chronik/server/controller"
	"github.com/chroniklog/chronik/server/node"
	"github.com/chroniklog/chronik/storage/vfs"
	"github.com/chroniklog/chronik/test/wait"
)

// laggingFS is a file system of several nodes, one of whose syncs take longer.
type laggingFS struct {
	vfs.FS
	delay time.Duration
	slow  atomic.Pointer[Node]
}

func (l *laggingFS) Create(name string) (vfs.File, error) { return l.wrap(l.FS.Create, name) }
func (l *laggingFS) Open(name string) (vfs.File, error)   { return l.wrap(l.FS.Open, name) }

func (l *laggingFS) wrap(open func(string) (vfs.File, error), name string) (vfs.File, error) {
	f, err := open(name)
	if err != nil {
		return nil, err
	}
	return laggingFile{f, l, name}, nil
}

type laggingFile struct {
	vfs.File
	fs   *laggingFS
	name string
}

func (f laggingFile) Sync() error {
	if n := f.fs.slow.Load(); n != nil && strings.HasPrefix(f.name, n.o.cfg.DataDir) {
		time.Sleep(f.fs.delay)
	}
	return f.File.Sync()
}

func clusterSeenBy(t testing.TB, n *Node) (s client.Cluster) {
	call(t, n, "GET /v1/cluster", "").want(t, http.StatusOK).decode(t, &s)
	return s
}

func TestSlowControllerIsEvictedUntilItIsNeeded(t *testing.T) {
	parallel(t)
	disks := &laggingFS{FS: QuickFS(), delay: 200 * time.Millisecond}
	c := StartCluster(t, 3, WithFS(disks))
	create(t, c.Nodes[0], `{"name":"t","partitions":3,"replication_factor":3}`)
	create(t, c.Nodes[0], `{"name":"moved","partitions":1,"replication_factor":3}`)
	slow := clusterSeenBy(t, c.Nodes[0]).Controller
	front, other := c.Nodes[slow%3], c.Nodes[(slow+1)%3]
	hasRoles := func(inSync, leads int) func() bool {
		return func() bool {
			follows := slices.DeleteFunc(partitions(t, front, "t"), func(p partitionView) bool { return !slices.Contains(p.ISR, slow) })
			return len(follows) == inSync && clusterSeenBy(t, front).Nodes[slow-1].Leaders == leads
		}
	}
	disks.slow.Store(c.Nodes[slow-1])
	wait.Until(t, "the slow node is evicted", hasRoles(0, 0))
	if s := clusterSeenBy(t, front); s.Controller == slow || s.Nodes[slow-1].Health != "slow_disk" || s.Nodes[slow-1].HealthReason == "" {
		t.Errorf("node %d is slow: %+v", slow, s)
	}
	series := fmt.Sprintf(`chronik_node_health{node_id="%d",state="slow_disk"} 1`, slow)
	if !strings.Contains(string(call(t, front, "GET /metrics", "").body), series) {
		t.Errorf("no metric %s", series)
	}

	// The move needs the evicted replica, which the throttle would keep from catching up.
	move := fmt.Sprintf(`{"replicas":[%d,%d],"throttle_bytes_per_second":1024}`, partitions(t, front, "moved")[0].Leader, slow)
	produce(t, front, "moved", "x")
	call(t, front, "PUT /v1/topics/moved/partitions/0/replicas", move, "Content-Type: application/json").want(t, http.StatusAccepted)
	wait.Until(t, "the move completes under writes", func() bool {
		produce(t, front, "moved", strings.Repeat("x", 20<<10))
		return len(partitions(t, front, "moved")[0].Replicas) == 2
	})
	call(t, front, "DELETE /v1/topics/moved", "").want(t, http.StatusNoContent)

	// A drain returns once the node can be stopped, and moves the controller while the fast nodes have a quorum.
	drained := clusterSeenBy(t, front).Controller
	drain := fmt.Sprintf(" /v1/cluster/nodes/%d/drain", drained)
	call(t, front, "POST"+drain, "{}", "Content-Type: application/json").want(t, http.StatusAccepted)
	if !hasRoles(3, 0)() {
		t.Errorf("after the drain: %+v", partitions(t, front, "t"))
	}
	wait.Until(t, "the controller moves", func() bool { return !slices.Contains([]int32{0, drained}, clusterSeenBy(t, front).Controller) })
	call(t, front, "DELETE"+drain, "").want(t, http.StatusOK)
	wait.Until(t, "it is evicted again", hasRoles(0, 0))

	produce(t, front, "t", "x") // the slow node needs a sync before it can rejoin
	var stopped atomic.Bool
	var stopping sync.WaitGroup
	defer stopping.Wait()
	stopping.Go(func() { c.Stop(other); stopped.Store(true) })
	wait.Until(t, "the node stops", func() bool {
		for _, p := range partitions(t, front, "t") {
			if len(p.ISR) < 2 {
				t.Fatalf("below the minimum during a shutdown: %+v", p)
			}
		}
		return stopped.Load()
	})
	wait.Until(t, "it replaces the stopped node", hasRoles(3, 0))
	call(t, front, "POST /v1/topics/t/records", "x").want(t, http.StatusCreated)
	disks.slow.Store(nil)
	wait.Until(t, "it leads again", hasRoles(3, 1))
}

// BenchmarkSlowDisk measures the time from a disk becoming slow until the median write to every partition takes at
// most twice as long as before. Run it with -benchtime 1x.
func BenchmarkSlowDisk(b *testing.B) {
	for _, delay := range []time.Duration{500 * time.Millisecond, 2 * time.Second} {
		for offset, role := range []string{"controller", "other"} {
			b.Run(fmt.Sprintf("%v/%s", delay, role), func(b *testing.B) {
				disks := &laggingFS{FS: vfs.OS(), delay: delay}
				c := StartCluster(b, 3, WithFS(disks), WithMetadataFS(disks), Unchecked(), WithLog(io.Discard))
				create(b, c.Nodes[0], `{"name":"t","partitions":3,"replication_factor":3}`)
				slow := (int(clusterSeenBy(b, c.Nodes[0]).Controller) - 1 + offset) % 3
				front := c.Nodes[(slow+1)%3]
				normal := worstMedianWrite(b, front, 5*time.Second)
				began := time.Now()
				disks.slow.Store(c.Nodes[slow])
				defer disks.slow.Store(nil)
				for worstMedianWrite(b, front, 250*time.Millisecond) > 2*normal {
					if time.Since(began) > time.Minute {
						b.Fatal("writes stay slow")
					}
				}
				b.ReportMetric(time.Since(began).Seconds(), "s-until-normal")
			})
		}
	}
}

// worstMedianWrite writes to three partitions for a period, and returns the highest of their median latencies.
func worstMedianWrite(b *testing.B, n *Node, period time.Duration) time.Duration {
	var writers sync.WaitGroup
	medians := make([]time.Duration, 3)
	for p := range medians {
		writers.Go(func() {
			var took []time.Duration
			for end := time.Now().Add(period); len(took) == 0 || time.Now().Before(end); {
				began := time.Now()
				if status := call(b, n, fmt.Sprintf("POST /v1/topics/t/records?partition=%d", p), "x").StatusCode; status != http.StatusCreated {
					b.Errorf("a write failed with %d", status)
				}
				took = append(took, time.Since(began))
			}
			slices.Sort(took)
			medians[p] = took[len(took)/2]
		})
	}
	writers.Wait()
	return slices.Max(medians)
}

// BenchmarkEvictionsUnderLoad saturates three equal nodes for CHRONIK_LOAD_TIME, and counts how often one becomes
// unhealthy. One node receives all requests. Run it with -benchtime 1x.
func BenchmarkEvictionsUnderLoad(b *testing.B) {
	period, err := time.ParseDuration(cmp.Or(os.Getenv("CHRONIK_LOAD_TIME"), "1m"))
	if err != nil {
		b.Fatal(err)
	}
	c := StartCluster(b, 3, Unchecked(),
		WithTuning(node.Tuning{Controller: func(r *controller.Rules) { *r = controller.DefaultRules() }}),
		WithConfig(func(cfg *config.Config) { cfg.RetentionCheckInterval = time.Second }))
	front := c.Nodes[0]
	create(b, front, `{"name":"t","partitions":6,"replication_factor":3,"configs":{"retention.bytes":"16777216","segment.bytes":"16777216"}}`)
	ctx, cancel := context.WithTimeout(b.Context(), period)
	defer cancel()
	var writers sync.WaitGroup
	var written atomic.Int64
	for i := range 192 {
		writers.Go(func() {
			route, body := fmt.Sprintf("POST /v1/topics/t/records?partition=%d", i%6), strings.Repeat("x", 128<<(i%13))
			for ctx.Err() == nil {
				if call(b, front, route, body).StatusCode == http.StatusCreated {
					written.Add(int64(len(body)))
				}
			}
		})
	}
	evictions, unhealthy := 0, map[int32]bool{}
	for ; ctx.Err() == nil; time.Sleep(time.Second) { // an eviction lasts much longer
		for _, n := range clusterSeenBy(b, front).Nodes {
			if n.Health != "healthy" && !unhealthy[n.ID] {
				evictions++
			}
			unhealthy[n.ID] = n.Health != "healthy"
		}
	}
	writers.Wait()
	b.ReportMetric(float64(evictions), "evictions")
	b.ReportMetric(float64(written.Load())/(1<<20)/period.Seconds(), "MiB/s")
}
