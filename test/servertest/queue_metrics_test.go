package servertest

import (
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server/queue/staterecord"
	"github.com/chroniklog/chronik/test/wait"
)

// storedMetric returns the value of a chronik_queue_ series, or -1 if the node has none.
func storedMetric(t *testing.T, n *Node, series string) float64 {
	t.Helper()
	return metricValue(t, n, "chronik_queue_"+series)
}

// metricValue returns the value of a series, or -1 if the node has none.
func metricValue(t *testing.T, n *Node, series string) float64 {
	t.Helper()
	_, rest, found := strings.Cut(string(call(t, n, "GET /metrics", "").want(t, http.StatusOK).body), "\n"+series+" ")
	text, _, _ := strings.Cut(rest, "\n")
	value, err := strconv.ParseFloat(text, 64)
	if !found || err != nil {
		return -1
	}
	return value
}

func TestQueueMetricsNeedNoWorker(t *testing.T) {
	parallel(t)
	var ahead atomic.Int64
	n := Start(t, WithClock(func() time.Time { return time.Now().Add(time.Duration(ahead.Load())) }), withoutStoredLocks)
	create(t, n, `{"name":"jobs","partitions":2}`)
	for _, value := range []string{"accepted", "rejected", "retried", "locked"} {
		produce(t, n, "jobs", value)
	}
	if storedMetric(t, n, "series_left_out") != 0 {
		t.Error("a node without queues omits some")
	}
	if _, err := n.Broker.Topic(staterecord.Topic); err == nil {
		t.Error("a node without queues has created the state's topic")
	}
	call(t, n, "PUT /v1/queues/work", `{"topics":["jobs"]}`, jsonType).want(t, http.StatusCreated)
	jobs := storedReceive(t, n, 4)
	storedAck(t, n, `{"accept":[%q],"reject":[{"receipt":%q}],"release":[{"receipt":%q,"delay_ms":7200000}]}`,
		jobs["accepted"].Receipt, jobs["rejected"].Receipt, jobs["retried"].Receipt)
	expect := func(want map[string]float64) {
		t.Helper()
		for series, value := range want {
			if got := storedMetric(t, n, series); got != value {
				t.Errorf("%s is %v, want %v", series, got, value)
			}
		}
	}
	expect(map[string]float64{
		`events_total{event="delivered",queue="work"}`: 4, `events_total{event="accepted",queue="work"}`: 1,
		`events_total{event="dead_lettered",queue="work"}`: 1, `records{queue="work",state="locked"}`: 1,
		`blocked_partitions{queue="work",reason="max_locked"}`: 0,
	})

	n.Restart()
	ahead.Store(int64(time.Hour))
	wait.Until(t, "the state is loaded", func() bool { return storedMetric(t, n, `unavailable_partitions{queue="work"}`) == 0 })
	expect(map[string]float64{
		`records{queue="work",state="waiting"}`: 1, `records{queue="work",state="locked"}`: 0,
		`records{queue="work",state="delayed"}`: 1, `records{queue="work",state="dead"}`: 1,
	})
	if age := storedMetric(t, n, `oldest_record_age_seconds{queue="work"}`); age < 3599 {
		t.Errorf("the oldest record is %v s old", age)
	}

	call(t, n, "DELETE /v1/queues/work", "").want(t, http.StatusNoContent)
	expect(map[string]float64{`records{queue="work",state="dead"}`: -1})
}
