package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func decodeBody[T any](t *testing.T, r *http.Request) (body T) {
	if r.Body != nil {
		if err := json.NewDecoder(r.Body).Decode(&body); err != nil {
			t.Error(err)
		}
	}
	return body
}

func TestJobOutcomes(t *testing.T) {
	for name, tc := range map[string]struct {
		handle            func() error
		state             string
		deliveries        int
		reason, traceback string
	}{
		"nil":                       {func() error { return nil }, "accepted", 1, "", ""},
		"error":                     {func() error { return errors.New(strings.Repeat("é", 1<<20)) }, "delayed", 1, "éé", ""},
		"panic":                     {func() error { panic("boom") }, "delayed", 1, "panic: boom", "worker_test.go"},
		"release":                   {func() error { return ReleaseJob(io.EOF, 0) }, "waiting", 1, "EOF", ""},
		"reject":                    {func() error { return fmt.Errorf("parse: %w", RejectJob(io.EOF)) }, "dead", 1, "parse: EOF", ""},
		"postpone":                  {func() error { return Postpone(time.Minute) }, "delayed", 0, "", ""},
		"postpone without a unit":   {func() error { return Postpone(30) }, "delayed", 1, "has no unit", ""},
		"postpone beyond the limit": {func() error { return Postpone(1000 * time.Hour) }, "delayed", 1, "delay was rejected", ""},
		"postpone beyond retention": {func() error { return Postpone(100 * time.Hour) }, "delayed", 1, "delay was rejected", ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			topic := testTopic(t, AppOptions{OnError: func(error) {}}, TopicSpec{Configs: map[string]string{"retention.ms": "86400000"}})
			q := topic.app.Queue(topic.name)
			check(t, errorOf(q.Ensure(t.Context(), QueueSpec{Topics: []string{topic.name}, BackoffMs: []int64{600_000}})))
			writeValues(t, topic, "job")
			ctx, stop := context.WithCancel(t.Context())
			defer stop()
			check(t, q.Work(ctx, WorkOptions{}, func(context.Context, *Delivery) error {
				stop()
				return tc.handle()
			}))
			j, err := topic.app.client.Job(t.Context(), q.name, JobID{Topic: topic.name})
			check(t, err)
			if j.State != tc.state || j.Deliveries != nil && *j.Deliveries != tc.deliveries ||
				!strings.Contains(j.LastError, tc.reason) || !strings.Contains(j.LastTraceback, tc.traceback) {
				t.Errorf("%+v", j)
			}
		})
	}
}

// mockQueue delivers its records once, and notes what happens to them. A record's receipt is also its key.
type mockQueue struct {
	records []QueueRecord
	oldFor  time.Duration // how long it rejects the fields that 0.4.0 lacks

	began           time.Time
	mu              sync.Mutex
	events, reports []string
	released        []Release
}

func (q *mockQueue) note(event string) {
	q.events = append(q.events, fmt.Sprint(time.Since(q.began), " ", event))
}

func (q *mockQueue) serve(r *Receive) (*http.Response, error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	starts := len(r.Renew) > 0 && r.Renew[0].Start
	switch isNew := r.Isolate || starts || len(r.Postpone) > 0 || len(r.Release) > 0 && r.Release[0].Traceback != ""; {
	case isNew && time.Since(q.began) < q.oldFor:
		return respond(http.StatusBadRequest, `{"title":"unknown","code":"unknown_field"}`)
	case r.Limit > 0 && len(q.records) == 0:
		return nil, io.EOF
	case r.Limit > 0:
		page := q.records[:min(r.Limit, len(q.records))]
		q.records = q.records[len(page):]
		for i := range page {
			page[i].Key = &page[i].Receipt
		}
		text, _ := json.Marshal(Received{Records: page})
		return respond(http.StatusOK, string(text))
	case starts && r.Renew[0].Receipt == "expired":
		return respond(http.StatusOK, `{"results":[{"status":"expired"}]}`)
	case starts:
		q.note("start " + r.Renew[0].Receipt)
	case len(r.Accept) > 0:
		q.note("accept " + r.Accept[0])
	case len(r.Postpone) > 0:
		q.note(fmt.Sprint("postpone ", r.Postpone[0].Receipt, " ", r.Postpone[0].DelayMs))
	case len(r.Release) > 0:
		q.note("release " + r.Release[0].Receipt)
		q.released = append(q.released, r.Release[0])
	}
	return respond(http.StatusOK, `{"results":[{"status":"ok"}]}`)
}

// work runs a worker for ten minutes. A job sleeps for the duration in its key, ignoring its context, and then returns result.
func (q *mockQueue) work(t *testing.T, o WorkOptions, result error) (err error) {
	synctest.Test(t, func(t *testing.T) {
		q.began, o.Lock = time.Now(), time.Minute
		report := func(err error) {
			q.mu.Lock()
			defer q.mu.Unlock()
			q.reports = append(q.reports, err.Error())
		}
		app := mockApp(t, AppOptions{OnError: report}, func(r *http.Request) (*http.Response, error) {
			resp, err := q.serve(new(decodeBody[Receive](t, r)))
			if err != nil {
				time.Sleep(receiveWait)
				return respond(http.StatusOK, `{}`)
			}
			return resp, nil
		})
		ctx, stop := context.WithTimeout(t.Context(), 10*time.Minute)
		defer stop()
		err = app.Queue("q").Work(ctx, o, func(_ context.Context, job *Delivery) error {
			d, _ := time.ParseDuration(string(job.Key))
			select {
			case <-time.After(d):
			case <-t.Context().Done():
			}
			return result
		})
	})
	return err
}

func (q *mockQueue) expect(t *testing.T, reports int, events string) {
	t.Helper()
	if got := strings.Join(q.events, ", "); got != events || len(q.reports) != reports {
		t.Errorf("got  %s\nwant %s\nreports: %q", got, events, q.reports)
	}
}

func TestTimeLimitFreesTheSlot(t *testing.T) {
	q := mockQueue{records: []QueueRecord{{Receipt: "99h", TimeoutMs: 9000}, {Receipt: "4s", TimeoutMs: 2000}, {Receipt: "1s"}}}
	check(t, q.work(t, WorkOptions{Timeout: 5 * time.Second}, nil))
	q.expect(t, 2, "5.5s release 99h, 8s release 4s, 9s accept 1s")
	if r := q.released[0]; r.Reason != "the handler exceeded its time limit of 5s" || !strings.Contains(r.Traceback, "worker_test.go") {
		t.Errorf("%+v", r)
	}
}

func TestOnlyHungHandlersEndTheWorker(t *testing.T) {
	for duration, want := range map[string]error{"99h": ErrHungHandlers, "2s": nil} {
		q := mockQueue{records: slices.Repeat([]QueueRecord{{Receipt: duration, TimeoutMs: 1000}}, maxHung+1)}
		if err := q.work(t, WorkOptions{Concurrency: 200}, nil); !errors.Is(err, want) {
			t.Errorf("handlers of %s: %v", duration, err)
		}
	}
}

func TestSuspectsRunAlone(t *testing.T) {
	alone := func(receipt string) QueueRecord { return QueueRecord{Receipt: receipt, Alone: true} }
	q := &mockQueue{records: []QueueRecord{{Receipt: "5s"}, alone("1s"), alone("expired"), alone("2s"), {Receipt: "3s"}}}
	check(t, q.work(t, WorkOptions{Concurrency: 4}, nil))
	q.expect(t, 0, "5s accept 5s, 5s start 1s, 6s accept 1s, 6s start 2s, 8s accept 2s, 11s accept 3s")

	q = &mockQueue{records: []QueueRecord{{Receipt: "11m"}, alone("a"), alone("b"), alone("c"), alone("d")}}
	check(t, q.work(t, WorkOptions{Concurrency: 2}, nil))
	q.expect(t, 3, "1m0s postpone a 240000, 3m0s postpone b 480000, 7m0s postpone c 960000, 10m0s postpone d 0, 11m0s accept 11m")

	q = &mockQueue{oldFor: time.Hour, records: []QueueRecord{alone("1s"), {Receipt: "2s"}}}
	check(t, q.work(t, WorkOptions{}, nil))
	q.expect(t, 2, "2s accept 2s")
}

func TestWorkerAdaptsToOldNodes(t *testing.T) {
	q := mockQueue{oldFor: 30 * time.Second, records: []QueueRecord{{Receipt: "1s"}, {Receipt: "1h", TimeoutMs: 1000}, {Receipt: "1m"}}}
	check(t, q.work(t, WorkOptions{}, Postpone(time.Second)))
	q.expect(t, 2, "1s release 1s, 2.5s release 1h, 1m2.5s postpone 1m 1000")
	if delay := q.released[0].DelayMs; delay == nil || *delay != 1000 {
		t.Errorf("the release has lost its delay: %+v", q.released[0])
	}
}
