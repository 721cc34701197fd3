package servertest

import (
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chroniklog/chronik/server/backup"
	"github.com/chroniklog/chronik/server/config"
	"github.com/chroniklog/chronik/server/node"
	"github.com/chroniklog/chronik/test/s3test"
	"github.com/chroniklog/chronik/test/wait"
)

const storeLatency = 50 * time.Millisecond

// cleanupRequests returns a function that counts the requests of a whole cleanup, except for the periodic look at the claims.
func cleanupRequests(t testing.TB, s *s3test.Server) func() int64 {
	var running, last, cleanups atomic.Int64
	s.Intercept(func(w http.ResponseWriter, r *http.Request, store http.Handler) {
		prefix := r.URL.Query().Get("prefix")
		if !strings.Contains(prefix, "/claims/") {
			running.Add(1)
		}
		if strings.HasSuffix(prefix, "/point-data/") {
			last.Store(running.Swap(0))
			cleanups.Add(1)
		}
		store.ServeHTTP(w, r)
	})
	return func() int64 {
		wait.Until(t, "the expiry of the points", func() bool { return len(objectKeys(s, "/point")) == 2 })
		before := cleanups.Load()
		wait.Until(t, "a cleanup", func() bool { return cleanups.Load() >= before+3 })
		return last.Load()
	}
}

// startWithHistory returns a node that stores each record as an object, and merges none.
func startWithHistory(t testing.TB, s *s3test.Server) (n *Node, grow func(hundreds int)) {
	n = Start(t, NoSync(), Unchecked(), withStore(s.URL(""), 0, shortest), WithTuning(node.Tuning{SweepsPerMerge: 1 << 20}),
		WithConfig(func(c *config.Config) { c.ObjectStoreObjectBytes = 1 << 10 }))
	create(t, n, `{"name":"history","partitions":100}`)
	return n, func(hundreds int) {
		for range hundreds {
			writeEach(t, n, "history", 100, strings.Repeat("x", 1<<10))
		}
		createPoint(t, n)
	}
}

func TestRoutineCleanupListsOnlyWhatHasExpired(t *testing.T) {
	parallel(t)
	s := s3test.Start(t)
	n, grow := startWithHistory(t, s)
	count := cleanupRequests(t, s)
	grow(3)
	small := count()
	for range 4 {
		grow(7)
	}
	if large := count(); large > small {
		t.Errorf("%d requests instead of %d", large, small)
	}
	before := storageStatus(t, n).StoredBytes
	if err := checked(t, n).Trim(t.Context(), "history", 50, 10); err != nil {
		t.Fatal(err)
	}
	createPoint(t, n)
	wait.Until(t, "the deletion", func() bool { return len(objectKeys(s, "/logs/")) == 3090 })
	count()
	if after := storageStatus(t, n).StoredBytes; before-after > 5<<10 {
		t.Errorf("a cleanup that misses new objects has reduced the size from %d to %d", before, after)
	}
}

func BenchmarkStoreCleanup(b *testing.B) {
	for b.Loop() {
		s := s3test.Start(b)
		_, grow := startWithHistory(b, s)
		count := cleanupRequests(b, s)
		grow(20)
		small := count()
		for range 9 {
			grow(20)
		}
		b.ReportMetric(float64(small), "requests")
		b.ReportMetric(float64(count())/float64(small), "tenfold/history")
	}
}

// BenchmarkStorePoint also restores the last point.
func BenchmarkStorePoint(b *testing.B) {
	const partitions, size = 1000, 10_000
	s := s3test.Start(b)
	traffic := countTraffic(s)
	traffic.delay.Store(int64(storeLatency))
	n := StartCluster(b, 3, NoSync(), Unchecked(), WithLargeMetadata(), WithLongSession(), withStore(s.URL(""), 0, time.Hour)).Nodes[0]
	create(b, n, fmt.Sprintf(`{"name":"t","partitions":%d}`, partitions))
	point := func() {
		writeEach(b, n, "t", partitions, strings.Repeat("x", size))
		createPoint(b, n)
	}
	point()
	traffic.requests.Store(0)
	for b.Loop() {
		point()
	}
	b.ReportMetric(float64(traffic.requests.Load())/float64(b.N), "requests/point")
	traffic.downloaded.Store(0)
	target := Start(b, NoSync(), Unchecked(), WithLargeMetadata())
	if _, err := backup.Restore(b.Context(), checked(b, target), s.URL(""), backup.Options{Replication: 1}); err != nil {
		b.Fatal(err)
	}
	b.ReportMetric(float64(traffic.downloaded.Load())/float64((b.N+1)*partitions*size), "downloaded/restored")
}

// startEvicted writes a record to each partition for each point, and waits until most are only in the store.
func startEvicted(t testing.TB, s *s3test.Server, partitions, points int) *Node {
	n := Start(t, append(withLastingPoints(s), NoSync(), WithLargeMetadata(), WithConfig(func(c *config.Config) {
		c.ObjectStoreObjectBytes, c.ObjectStoreUploadInterval, c.ObjectStoreReadBytes = 64<<20, time.Hour, 256<<20
	}))...)
	create(t, n, fmt.Sprintf(`{"name":"t","partitions":%d,%s}`, partitions, evictedAtOnce))
	for range points {
		writeEach(t, n, "t", partitions, strings.Repeat("x", 10_000))
		createPoint(t, n)
	}
	for p := range partitions {
		wait.Until(t, "local retention", func() bool {
			var v tieredView
			call(t, n, fmt.Sprint("GET /v1/topics/t/partitions/", p), "").want(t, http.StatusOK).decode(t, &v)
			return v.LocalStart != nil && *v.LocalStart >= int64(points-8)
		})
	}
	return n
}

func resetToTime(t testing.TB, n *Node, fields string) {
	call(t, n, "PUT /v1/groups/g/offsets", `{"topic":"t","to":"timestamp","timestamp":1,"dry_run":true`+fields+`}`, jsonType).want(t, http.StatusOK)
}

// The store delays two listings, and holds the others until those of all partitions have arrived.
//
//test:race
func TestTieredPartitionsAreSearchedTogether(t *testing.T) {
	parallel(t)
	const partitions = 6
	s := s3test.Start(t)
	n := startEvicted(t, s, partitions, 10)
	get := func(query string) func() {
		return func() { call(t, n, "GET /v1/topics/t/records?limit=60&"+query, "").want(t, http.StatusOK) }
	}
	for _, seek := range []func(){func() { resetToTime(t, n, "") }, get("from=2001-01-01T00:00:00Z"), get("from=earliest"), get("from=earliest&order=time"), get("order=newest"), func() {
		c, err := kgo.NewClient(kgo.SeedBrokers(n.Kafka))
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		found, err := kadm.NewClient(c).ListOffsetsAfterMilli(t.Context(), 1, "t")
		if err != nil || found.Error() != nil || len(found["t"]) != partitions || found["t"][partitions-1].Offset != 0 {
			t.Error(found, err)
		}
	}} {
		n.Restart()
		var listings atomic.Int32
		s.Intercept(func(w http.ResponseWriter, r *http.Request, store http.Handler) {
			if strings.HasSuffix(r.URL.Query().Get("start-after"), "~") {
				if listings.Add(1) <= 2 {
					time.Sleep(storeLatency)
					store.ServeHTTP(w, r)
					return
				}
				wait.Until(t, "the other listings", func() bool { return listings.Load() >= partitions })
			}
			store.ServeHTTP(w, r)
		})
		seek()
		if listings.Load() < partitions {
			t.Errorf("%d listings", listings.Load())
		}
	}
}

// coldRead measures a read on a node that has just started.
func coldRead(b *testing.B, n *Node, traffic *storeTraffic, read func()) time.Duration {
	traffic.delay.Store(0)
	n.Restart()
	traffic.delay.Store(int64(storeLatency))
	call(b, n, "GET /v1/topics/t/records?from=latest", "").want(b, http.StatusOK)
	began := time.Now()
	read()
	return time.Since(began)
}

func BenchmarkStoreReplay(b *testing.B) {
	const points = 144
	for _, partitions := range []int{1, 10} {
		b.Run(fmt.Sprint("partitions=", partitions), func(b *testing.B) {
			s := s3test.Start(b)
			n, traffic := startEvicted(b, s, partitions, points), countTraffic(s)
			var took time.Duration
			for b.Loop() {
				took += coldRead(b, n, traffic, func() {
					for next := 0; next < points; {
						next += len(read(b, n, "t", 0, fmt.Sprint("offset=", next)).Records)
					}
				})
			}
			b.ReportMetric(float64(took)/float64(storeLatency)/float64(b.N), "serial-requests")
		})
	}
}

func BenchmarkStoreSeek(b *testing.B) {
	s := s3test.Start(b)
	n, traffic := startEvicted(b, s, 200, 10), countTraffic(s)
	var one, all time.Duration
	for b.Loop() {
		one += coldRead(b, n, traffic, func() { resetToTime(b, n, `,"partitions":[0]`) })
		all += coldRead(b, n, traffic, func() { resetToTime(b, n, "") })
	}
	b.ReportMetric(float64(all)/float64(one), "all/one")
}
