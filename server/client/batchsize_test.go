package client

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"
)

// Against a byte quota, batches shrink until the writer stays close to the rate at all times.
func TestBatchesFollowAQuota(t *testing.T) {
	t.Parallel()
	for _, rate := range []float64{5e3, 1e5, 1e7} {
		var size batchSize
		var now, sent, level float64 // seconds, and bytes
		for now < 30 {
			n, wait := size.limit(), max(level-rate, 0)/rate
			now, level, sent = now+wait, min(level, rate)+float64(n), sent+float64(n)
			size.observe(n, wait > 0)
			if now > 15 && sent > 1.1*rate*now {
				t.Fatalf("at %v bytes per second, %v are written after %.1f s", rate, sent, now)
			}
		}
	}
	var size batchSize
	for range 10 {
		size.observe(size.limit(), false)
	}
	if size.limit() != batchBytes {
		t.Errorf("without a quota, batches have %d bytes", size.limit())
	}
}

// After a quota's rejection the request is retried when the node says, and nothing else is
// sent in between: that would use up the quota again.
func TestQuotaIsWaitedFor(t *testing.T) {
	t.Parallel()
	const rejections = 3
	var greetings, writes atomic.Int32
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Path == "/v1/cluster":
			greetings.Add(1)
			_, _ = io.WriteString(w, `{"cluster_id":"c"}`)
		case writes.Add(1) <= rejections:
			w.Header().Set("Retry-After", "1")
			w.WriteHeader(http.StatusTooManyRequests)
			_, _ = io.WriteString(w, `{"code":"quota_exceeded","title":"quota","retryable":true,"retry_after_ms":5}`)
		}
	}))
	defer node.Close()
	api, err := New(node.URL)
	if err != nil {
		t.Fatal(err)
	}
	defer api.Close()
	p := &Retrier{Client: api, For: time.Hour, Discover: true}
	err = p.Do(t.Context(), func(ctx context.Context) error {
		p.learned = time.Time{} // the list of nodes is due
		err := api.Call(ctx, http.MethodPost, "/v1/topics/t/records", nil, nil)
		if wait := asked(err); err != nil && wait != 5*time.Millisecond {
			t.Errorf("waits for %v", wait)
		}
		return err
	})
	if err != nil || greetings.Load() != 1 || writes.Load() != rejections+1 {
		t.Errorf("%d writes and %d other requests: %v", writes.Load(), greetings.Load(), err)
	}
}
