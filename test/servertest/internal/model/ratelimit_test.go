package model

import (
	"fmt"
	"sync/atomic"
	"time"
)

const (
	limitedJobs       = "limited" // the topic, and the queue with a rate limit that reads it
	limitedPath       = "/v1/queues/" + limitedJobs
	limitedPartitions = 3
	limitedRate       = 10 // deliveries per second
	// limitedSeconds is the period. It lets a second of allowance accumulate, which never adds to the total.
	limitedSeconds = 10
	// limitedElections is how many limiters can start, each with one permit, at the beginning and after each fault.
	limitedElections = 4
	// limitedOverlap is what a hung controller may grant in the half second between its successor's election and its own timeout.
	limitedOverlap = limitedRate / 2
)

// rateModel counts the deliveries that workers have seen. The limit is an upper bound on real
// time, so a slow machine cannot exceed it.
type rateModel struct {
	began      time.Time
	deliveries atomic.Int64
}

// createLimitedQueue gives each partition records that are never accepted, so the backlog lasts.
func (r *run) createLimitedQueue() {
	for p := range limitedPartitions {
		r.await("the limited queue has a backlog", func() error {
			body := toJSON(object{"records": []object{{"value": "a"}, {"value": "b"}, {"value": "c"}, {"value": "d"}}})
			return r.cluster.send(r.ctx, 1, fmt.Sprintf("POST /v1/topics/%s/batches?partition=%d", limitedJobs, p), body, jsonType).err()
		})
	}
	settings := toJSON(object{
		"topics": []string{limitedJobs}, "dead_letter_topic": nil,
		"rate_limit": object{"deliveries": limitedRate * limitedSeconds, "period_ms": 1000 * limitedSeconds},
		"lock_ms":    100, "max_deliveries": 1000, "backoff_ms": []int{},
	})
	r.await("the limited queue is created", func() error { return r.cluster.send(r.ctx, 1, "PUT "+limitedPath, settings, jsonType).err() })
	r.rate.began = time.Now()
}

// limitedReceives ask one node for more than the limit allows.
func limitedReceives(w *worker) {
	for w.next(100) {
		_, _ = w.receiveLimited(int32(w.index + 1)) // faults make requests fail
	}
}

func (r *run) receiveLimited(node int32) (int, error) {
	var page struct{ Records []delivery }
	err := r.cluster.send(r.ctx, node, "POST "+limitedPath+"/receive", `{"limit":8,"wait_ms":200}`, jsonType).decode(&page)
	total, elapsed := r.rate.deliveries.Add(int64(len(page.Records))), time.Since(r.rate.began)
	most := int64(elapsed.Seconds()*limitedRate) + limitedElections*int64(1+len(r.plan.schedule))
	for _, fault := range r.plan.schedule {
		if fault == "controller" {
			most += limitedOverlap
		}
	}
	if total > most {
		r.violate("rate limit exceeded: %d deliveries in %v, want at most %d", total, elapsed, most)
	}
	return len(page.Records), err
}

// verifyRateLimit checks that the limiter has recovered from the faults.
func (r *run) verifyRateLimit() {
	if !r.uses("rate-limit") {
		return
	}
	r.note("the limited queue has delivered %d records in %v", r.rate.deliveries.Load(), time.Since(r.rate.began))
	r.await("the limited queue delivers", func() error {
		if n, err := r.receiveLimited(1); n == 0 {
			return fmt.Errorf("no record: %v", err)
		}
		return nil
	})
}
