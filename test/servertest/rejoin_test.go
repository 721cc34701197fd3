//go:build unix

package servertest

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"runtime"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/test/wait"
)

// createFollowedByThird creates a topic that nodes 1 and 2 lead.
func createFollowedByThird(t testing.TB, c *Cluster, name string, partitions int) {
	t.Helper()
	wait.Until(t, "the cluster agrees on its version", func() bool { return c.Nodes[0].Broker.Upgraded() && c.Nodes[1].Broker.Upgraded() })
	spec := server.TopicSpec{Name: name, Assignment: slices.Repeat([][]server.NodeID{{1, 2, 3}, {2, 1, 3}}, partitions/2)}
	if _, err := c.Nodes[0].Broker.CreateTopic(t.Context(), spec); err != nil {
		t.Fatal(err)
	}
}

// rejoinThird restarts node 3, and returns the time and the Raft entries from its start until it is in all ISRs.
func rejoinThird(t testing.TB, c *Cluster) (time.Duration, uint64) {
	t.Helper()
	front := c.Nodes[0].Broker
	c.Stop(c.Nodes[2])
	wait.Until(t, "node 3 has left", func() bool { return front.Cluster().UnderReplicatedPartitions > 0 })
	began, index := time.Now(), front.Cluster().RaftApplied
	c.Nodes[2].start()
	wait.Until(t, "node 3 has rejoined", func() bool { return front.Cluster().UnderReplicatedPartitions == 0 })
	return time.Since(began), front.Cluster().RaftApplied - index
}

func TestRejoinSharesRaftEntries(t *testing.T) {
	parallel(t)
	const partitions = 600
	c := StartCluster(t, 3, WithLargeMetadata())
	createFollowedByThird(t, c, "t", partitions)
	if _, entries := rejoinThird(t, c); entries >= partitions {
		t.Errorf("%d entries for %d partitions", entries, partitions)
	}
}

// BenchmarkRejoin restarts a node that follows 10,000 partitions.
func BenchmarkRejoin(b *testing.B) {
	c := StartCluster(b, 3, WithLargeMetadata(), WithLongSession())
	for i := range 10 {
		createFollowedByThird(b, c, fmt.Sprint("t", i), 1000)
	}
	var seconds, entries float64
	for b.Loop() {
		took, n := rejoinThird(b, c)
		seconds, entries = seconds+took.Seconds(), entries+float64(n)
	}
	b.ReportMetric(seconds/float64(b.N), "s/rejoin")
	b.ReportMetric(entries/float64(b.N), "entries/rejoin")
}

// narrowLink limits the bytes per second that its connections receive together.
type narrowLink struct {
	rate   int
	mu     sync.Mutex
	freeAt time.Time
}

type narrowConn struct {
	net.Conn
	link *narrowLink
}

func (l *narrowLink) dial(ctx context.Context, addr string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
	if err != nil || l.rate == 0 {
		return conn, err
	}
	return narrowConn{conn, l}, nil
}

func (c narrowConn) Read(b []byte) (int, error) {
	l := c.link
	n, err := c.Conn.Read(b[:min(len(b), l.rate/1000)])
	l.mu.Lock()
	pause := max(time.Until(l.freeAt), -time.Millisecond) + time.Duration(n)*time.Second/time.Duration(l.rate) // sleeps end late
	l.freeAt = time.Now().Add(pause)
	l.mu.Unlock()
	time.Sleep(pause)
	return n, err
}

// BenchmarkCatchUp measures small writes to one topic while a node copies the backlog of another. One stall
// of the disk decides a p99, so it reports the medians of its rounds. Run it with -benchtime 7x on an idle machine.
func BenchmarkCatchUp(b *testing.B) {
	b.Run("4MBps", func(b *testing.B) { measureCatchUp(b, 4e6, 30) })
	b.Run("40MBps", func(b *testing.B) { measureCatchUp(b, 40e6, 210) })
	b.Run("loopback", func(b *testing.B) { measureCatchUp(b, 0, 450) })
}

func measureCatchUp(b *testing.B, rate, megabytes int) {
	// A sync holds a thread, so each node gets as many as it would have as a process.
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(3 * runtime.NumCPU()))
	c := StartCluster(b, 3, Unchecked(), WithLongSession())
	front, late := c.Nodes[0], c.Nodes[2]
	createFollowedByThird(b, c, "bulk", 30)
	createFollowedByThird(b, c, "orders", 2)
	for p := range 30 { // after a restart, an existing segment must be prepared for its first write
		call(b, front, fmt.Sprint("POST /v1/topics/bulk/records?partition=", p), "x").want(b, http.StatusCreated)
	}
	late.o.dial = (&narrowLink{rate: rate}).dial
	rejoinThird(b, c)
	// Writes do not wait for each other, so that one long stall is not a single sample.
	p99 := func(done func(writes int) bool) float64 {
		var took []time.Duration
		var mu sync.Mutex
		var wg sync.WaitGroup
		for i := 0; i == 0 || !done(i); i++ {
			wg.Go(func() {
				began := time.Now()
				call(b, front, fmt.Sprint("POST /v1/topics/orders/records?partition=", i%2), "x").want(b, http.StatusCreated)
				mu.Lock()
				defer mu.Unlock()
				took = append(took, time.Since(began))
			})
			time.Sleep(20 * time.Millisecond)
		}
		wg.Wait()
		slices.Sort(took)
		return took[len(took)*99/100].Seconds() * 1000
	}
	value := strings.Repeat("x", 500e3)
	var normals, durings, rates []float64
	for b.Loop() {
		syscall.Sync()
		normals = append(normals, p99(func(writes int) bool { return writes == 400 }))
		c.Stop(late)
		for i := range 2 * megabytes {
			call(b, front, fmt.Sprint("POST /v1/topics/bulk/records?partition=", i%30), value).want(b, http.StatusCreated)
		}
		syscall.Sync() // or the kernel writes the leaders' backlog during the measurement
		began := time.Now()
		late.start()
		wait.Until(b, "writes wait for node 3", func() bool {
			states, err := front.Broker.PartitionStates("orders")
			return err == nil && len(states[0].ISR)+len(states[1].ISR) > 4
		})
		durings = append(durings, p99(func(int) bool { return front.Broker.Cluster().UnderReplicatedPartitions == 0 }))
		rates = append(rates, float64(megabytes)/time.Since(began).Seconds())
	}
	median := func(s []float64) float64 { return slices.Sorted(slices.Values(s))[len(s)/2] }
	fmt.Printf("p99 in ms by round: normal %.1f, in the catch-up %.1f\n", normals, durings) // the nodes fill the benchmark's log
	b.ReportMetric(median(durings), "p99-ms")
	b.ReportMetric(median(durings)/median(normals), "p99/normal")
	b.ReportMetric(median(rates), "copied-MB/s")
}
