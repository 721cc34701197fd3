package servertest

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"runtime"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server/config"
	"github.com/chroniklog/chronik/server/node"
)

// BenchmarkDelayedJobs has b.N delayed jobs with distinct keys, on a node with the budget of 512 MiB.
// Run it with -benchtime 10000000x.
func BenchmarkDelayedJobs(b *testing.B) {
	const spread = 86_400_000 // ms
	for _, c := range []struct {
		name, ordering string
		partitions     int
		delay          func(i, n int) int
	}{
		{"increasing", "none", 1, func(i, n int) int { return i * spread / n }},
		{"random", "none", 1, func(int, int) int { return rand.IntN(spread) }},
		{"ordered", "key", 1, func(i, n int) int { return i * spread / n }},
		{"partitions", "none", 1000, func(int, int) int { return 0 }},
	} {
		b.Run(c.name, func(b *testing.B) {
			const perWrite, immediate = 1000, 100
			if b.N < perWrite*c.partitions {
				return
			}
			var ahead atomic.Int64
			n := Start(b, append(withParking(&ahead), WithTuning(node.Tuning{QueueMemoryBytes: config.QueueMemory(512 << 20)}))...)
			create(b, n, fmt.Sprintf(`{"name":"jobs","partitions":%d}`, c.partitions))
			for first := 0; first < b.N; first += perWrite {
				var body []byte
				for i := first; i < first+perWrite; i++ {
					body = fmt.Appendf(body, `{"key":"%d","value":"x","delay":"%dms"}`+"\n", i, 3_600_000+c.delay(i, b.N))
				}
				route := fmt.Sprint("/v1/topics/jobs/batches?partition=", first/perWrite%c.partitions)
				postUnchecked(b, n, route, "application/x-ndjson", body, new(struct{}))
			}
			keys := 0
			pass := func(count, partitions int) (seconds float64) {
				for i := range count {
					keys++
					produce(b, n, fmt.Sprintf("jobs?partition=%d&key=now%d", i%partitions, keys), "x")
				}
				return timeJobs(b, n, count)
			}
			before := liveHeapMiB()
			call(b, n, "PUT /v1/queues/work", `{"topics":["jobs"],"ordering":"`+c.ordering+`"}`, jsonType).want(b, http.StatusCreated)
			b.ReportMetric(pass(c.partitions, c.partitions), "s/first-read")
			b.ReportMetric(liveHeapMiB()-before, "heap-MiB")
			b.ReportMetric(immediate/pass(immediate, 1), "immediate/s")
			n.Restart()
			b.ReportMetric(pass(1, 1), "s/after-restart")
			ahead.Store(int64(time.Hour + 2*time.Minute))
			b.ReportMetric(float64(b.N/1000)/timeJobs(b, n, b.N/1000), "first-due/s")
			ahead.Store(int64(26 * time.Hour))
			b.ReportMetric(float64(b.N/50)/timeJobs(b, n, b.N/50), "overdue/s")
		})
	}
}

// timeJobs receives and accepts at least count jobs.
func timeJobs(b *testing.B, n *Node, count int) (seconds float64) {
	began := time.Now()
	for count > 0 {
		var page struct{ Records []storedJob }
		postUnchecked(b, n, "/v1/queues/work/receive", "application/json", []byte(`{"limit":100,"wait_ms":20000}`), &page)
		if len(page.Records) == 0 {
			b.Fatalf("%d jobs were not delivered", count)
		}
		var receipts []string
		for _, job := range page.Records {
			receipts = append(receipts, job.Receipt)
		}
		body, _ := json.Marshal(map[string]any{"accept": receipts})
		postUnchecked(b, n, "/v1/queues/work/ack", "application/json", body, new(struct{}))
		count -= len(receipts)
	}
	return time.Since(began).Seconds()
}

// postUnchecked omits the validation of call, which takes longer than the request.
func postUnchecked(b *testing.B, n *Node, route, contentType string, body []byte, result any) {
	response, err := http.Post(n.URL+route, contentType, bytes.NewReader(body))
	if err != nil {
		b.Fatal(err)
	}
	defer response.Body.Close()
	if err := json.NewDecoder(response.Body).Decode(result); err != nil || response.StatusCode != http.StatusOK {
		b.Fatalf("%s: %s, %v", route, response.Status, err)
	}
	_, _ = io.Copy(io.Discard, response.Body) // an upload ends with its response
}

func liveHeapMiB() float64 {
	var stats runtime.MemStats
	runtime.GC()
	runtime.GC() // empties the pools
	runtime.ReadMemStats(&stats)
	return float64(stats.HeapAlloc) / (1 << 20)
}
