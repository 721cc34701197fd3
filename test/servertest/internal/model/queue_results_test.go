package model

import (
	"fmt"
	"maps"
	"net/http"
	"slices"
	"sync"
	"time"
)

// latestPath is a fifth queue of the jobs. It keeps results, and delivers only the latest job of a key.
const latestPath, jobResults = "/v1/queues/latest", "latest.results"

// resultModel is what the queue's one worker knows.
type resultModel struct {
	mu   sync.Mutex
	jobs map[jobPlace]*resultJob
}

type jobPlace struct{ Partition, Offset int64 }

func (p jobPlace) path() string {
	return fmt.Sprintf("%s/jobs/%s/%d/%d", latestPath, jobs, p.Partition, p.Offset)
}

type keyedJob struct {
	jobPlace
	Key, Receipt string
}

type resultJob struct {
	sent     []string // the results of all accepts
	accepted bool     // an accept was confirmed
	seen     string   // the first result that was read
}

func (r *run) createLatestQueue() {
	r.results.jobs = map[jobPlace]*resultJob{}
	settings := toJSON(object{
		"topics": []string{jobs}, "dead_letter_topic": nil, "lock_ms": 1000, "backoff_ms": []int{}, "max_deliveries": 100,
		"latest_per_key": true, "result_ttl_ms": (30 * 24 * time.Hour).Milliseconds(),
	})
	r.await("the latest queue is created", func() error { return r.cluster.send(r.ctx, 1, "PUT "+latestPath, settings, jsonType).err() })
}

// jobLog follows the topic, independently of the queue.
type jobLog struct {
	cursor string
	read   []keyedJob
}

func (l *jobLog) follow(c *client, node int32) error {
	cursor := l.cursor
	records, err := readPagesFrom(c, node, "/v1/topics/"+jobs+"/records?from=earliest", &cursor, func(j keyedJob) keyedJob { return j })
	if err == nil {
		l.cursor, l.read = cursor, append(l.read, records...)
	} else if len(l.read) > 0 { // A trim may have passed the cursor.
		l.cursor = ""
	}
	return err
}

func (l *jobLog) hasLater(j keyedJob) bool {
	return slices.ContainsFunc(l.read, func(o keyedJob) bool { return o.Partition == j.Partition && o.Key == j.Key && o.Offset > j.Offset })
}

// workOnLatest is slow, so that jobs have successors. It sends several results for some jobs. Faults make requests fail.
func workOnLatest(w *worker) {
	var log jobLog
	var late []keyedJob
	for w.next(400) {
		_ = log.follow(w.cluster.client, w.anyNode())
		var page struct{ Records []keyedJob }
		_ = w.cluster.send(w.ctx, w.anyNode(), "POST "+latestPath+"/receive", `{"limit":4}`, jsonType).decode(&page)
		for _, j := range page.Records {
			if log.hasLater(j) {
				w.violate("superseded job delivered: %s, although its key had a later job before the request", j.path())
			}
			if w.chance(0.9) {
				w.acceptWithResult(j)
			}
			if w.chance(0.4) {
				late = append(late, j)
			}
		}
		if len(late) > 3 {
			w.acceptWithResult(late[0])
			late = late[1:]
		}
		if len(log.read) > 0 {
			j := pick(w.rng, log.read...)
			skipped, _ := w.checkResult("during the faults", w.cluster.client, j.jobPlace)
			if skipped && log.follow(w.cluster.client, w.anyNode()) == nil && !log.hasLater(j) && !w.mayBeTrimmed(j.jobPlace) {
				w.violate("latest job skipped: %s has no successor", j.path())
			}
		}
	}
}

func (w *worker) mayBeTrimmed(p jobPlace) bool {
	return p.Offset < w.jobs.trimmedTo(int32(p.Partition))
}

func (w *worker) acceptWithResult(j keyedJob) {
	m, result := &w.results, w.newValue()
	m.mu.Lock()
	if m.jobs[j.jobPlace] == nil {
		m.jobs[j.jobPlace] = new(resultJob)
	}
	job := m.jobs[j.jobPlace]
	job.sent = append(job.sent, result)
	m.mu.Unlock()
	ack := toJSON(object{"accept": []object{{"receipt": j.Receipt, "result": result}}})
	if w.cluster.send(w.ctx, w.anyNode(), "POST "+latestPath+"/ack", ack, jsonType).status == http.StatusOK {
		m.mu.Lock()
		job.accepted = true
		m.mu.Unlock()
	}
	_, _ = w.checkResult("after an accept", w.cluster.client, j.jobPlace)
}

// checkResult compares a job with the model, and reports whether it was superseded. A backup may lack
// an accept, but never the result of an accept that it has.
func (w *worker) checkResult(where string, c *client, place jobPlace) (superseded bool, _ error) {
	var got struct{ State, Detail, Result string }
	response := c.send(w.ctx, 1+w.rng.Int32N(int32(len(c.httpAddrs))), "GET "+place.path(), "")
	if response.status != http.StatusGone && response.status != http.StatusNotFound {
		if err := response.decode(&got); err != nil {
			return false, err
		}
	}
	w.results.mu.Lock()
	defer w.results.mu.Unlock()
	job, original := w.results.jobs[place], c == w.run.cluster.client && !w.uses("standby")
	switch {
	case got.State == "accepted" && got.Result == "" && w.standby != nil && w.standby.plan.forced: // The results are copied separately.
	case got.State == "accepted" && (job == nil || !slices.Contains(job.sent, got.Result)):
		w.violate("result lost: %s, %s is %+v, and the worker has %+v", where, place.path(), got, job)
	case job == nil || !original:
	case job.seen != "" && got.Result != job.seen:
		w.violate("result changed: %s, %s is %+v, and the worker has %+v", where, place.path(), got, job)
	case job.accepted && got.State != "accepted" && !w.mayBeTrimmed(place):
		w.violate("result lost: %s, %s is %+v after a confirmed accept", where, place.path(), got)
	default:
		job.seen = got.Result
	}
	return got.Detail == "its key has a later job", nil
}

// verifyResults checks every job that the worker has accepted.
func (w *worker) verifyResults(where string, c *client) {
	w.results.mu.Lock()
	places := slices.Collect(maps.Keys(w.results.jobs))
	w.results.mu.Unlock()
	for _, place := range places {
		w.await("a job can be read", func() error {
			_, err := w.checkResult(where, c, place)
			return err
		})
	}
	w.note("%s: %d results were checked", where, len(places))
}
