package model

import (
	"fmt"
	"net/http"
	"time"
)

const (
	// timedPath is a third queue of the jobs, with one worker. It has no backoff, so only a postponement delays a delivered job.
	timedPath       = "/v1/queues/timed"
	timedTimeout    = time.Second
	timedAge        = 4 * time.Second
	timedDeliveries = 2
)

func (r *run) createTimedQueue() {
	settings := toJSON(object{
		"topics": []string{jobs}, "dead_letter_topic": nil, "backoff_ms": []int{}, "lock_ms": 500, "max_deliveries": timedDeliveries,
		"timeout_ms": timedTimeout.Milliseconds(), "max_age_ms": timedAge.Milliseconds(),
	})
	r.await("the timed queue is created", func() error { return r.cluster.send(r.ctx, 1, "PUT "+timedPath, settings, jsonType).err() })
}

type timedDelivery struct {
	delivery
	Partition, Offset, Timestamp int64
	Alone                        bool
}

// workWithLimits receives one job, and checks its age. Faults make requests fail.
func (w *worker) workWithLimits() {
	var page struct{ Records []timedDelivery }
	sent := w.clock.now()
	_ = w.cluster.send(w.ctx, w.anyNode(), "POST "+timedPath+"/receive", `{"isolate":true}`, jsonType).decode(&page)
	for _, d := range page.Records {
		if age := min(sent.Sub(time.UnixMilli(d.Timestamp)), sent.Sub(w.jobs.dueOf(unpadded(d.Value)))); age > timedAge {
			w.violate("limit ignored: %d/%d was delivered at the age of %v", d.Partition, d.Offset, age)
		}
		// The worker releases nothing, so each failure is an expired lock.
		if d.Alone != (d.Delivery == timedDeliveries) {
			w.violate("not isolated: delivery %d of %d/%d has alone=%t", d.Delivery, d.Partition, d.Offset, d.Alone)
		}
		w.acknowledgeWithLimits(d)
	}
}

// acknowledgeWithLimits postpones a job, rejects it or hangs, and checks the job's state.
func (w *worker) acknowledgeWithLimits(d timedDelivery) {
	action := pick(w.rng, "postpone", "reject", "renew")
	ack := map[string]object{"postpone": {"delay_ms": 500}, "reject": {"traceback": d.Receipt}, "renew": {"start": true, "lock_ms": 3600_000}}[action]
	ack["receipt"] = d.Receipt
	var job struct {
		State       string
		Deliveries  int
		LockedUntil time.Time `json:"locked_until"`
		Traceback   string    `json:"last_traceback"`
	}
	path := fmt.Sprintf("%s/jobs/%s/%d/%d", timedPath, jobs, d.Partition, d.Offset)
	if w.cluster.send(w.ctx, w.anyNode(), "POST "+timedPath+"/ack", toJSON(object{action: []object{ack}}), jsonType).status != http.StatusOK ||
		w.cluster.send(w.ctx, w.anyNode(), "GET "+path, "").decode(&job) != nil {
		return
	}
	switch {
	case action == "postpone" && job.State == "delayed" && job.Deliveries >= d.Delivery:
		w.violate("postponement counted: after delivery %d, %s is %+v", d.Delivery, path, job)
	case action == "reject" && job.Traceback != d.Receipt:
		w.violate("traceback lost: %s is %+v", path, job)
	case job.LockedUntil.Sub(w.clock.now()) > timedTimeout+time.Second:
		w.violate("limit ignored: %s is %+v", path, job)
	}
}

// dueOf returns the zero time for a job without a delay.
func (m *jobModel) dueOf(value string) (due time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if j := m.jobs[value]; j != nil {
		due = j.due
	}
	return due
}
