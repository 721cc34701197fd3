package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chroniklog/chronik/test/wait"
)

const maxResultBytes = 256 << 10

// testQueue creates a queue and its topic on the package's node.
func testQueue(t *testing.T, o AppOptions, spec QueueSpec) (*QueueHandle, *TopicHandle) {
	t.Helper()
	topic := testTopic(t, o, TopicSpec{Partitions: 1})
	q := topic.app.Queue(topic.name)
	spec.Topics = []string{topic.name}
	check(t, errorOf(q.Ensure(t.Context(), spec)))
	return q, topic
}

func enqueue(t *testing.T, q *QueueHandle, topic *TopicHandle, m Message) *JobHandle {
	t.Helper()
	job, err := q.Enqueue(t.Context(), topic, m)
	check(t, err)
	return job
}

// workOnce runs a worker until its first job has ended.
func workOnce(t *testing.T, q *QueueHandle, o WorkOptions, handle func(context.Context, *Delivery) error) {
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	if err := q.Work(ctx, o, func(ctx context.Context, job *Delivery) error {
		stop()
		return handle(ctx, job)
	}); err != nil {
		t.Error(err)
	}
}

type panicsAsJSON struct{}

func (panicsAsJSON) MarshalJSON() ([]byte, error) { panic("boom") }

func TestResults(t *testing.T) {
	html := strings.Repeat("<", maxResultBytes-2)
	for name, tc := range map[string]struct {
		value         any
		want, problem string
	}{
		"object":        {value: map[string]int64{"n": 1<<63 - 1}, want: `{"n":9223372036854775807}`},
		"nil":           {want: "null"},
		"raw":           {value: json.RawMessage("[ 1.50 ]"), want: "[1.50]"},
		"at the limit":  {value: html, want: `"` + html + `"`},
		"too large":     {value: html + "<", problem: "262145 bytes"},
		"beyond a body": {value: strings.Repeat("x", 11<<20), problem: "the limit is 262144"},
		"no JSON":       {value: func() {}, problem: "cannot encode"},
		"error":         {value: errors.New("no paper"), problem: "no paper"},
		"panic":         {value: panicsAsJSON{}, problem: "boom"},
		"not UTF-8":     {value: json.RawMessage("\"\xff\""), problem: "JSON"},
		"deep":          {value: json.RawMessage(strings.Repeat("[", 9999) + strings.Repeat("]", 9999)), problem: "too deeply"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			reports := make(chan error, 10)
			q, topic := testQueue(t, AppOptions{OnError: func(err error) { reports <- err }}, QueueSpec{ResultTTLMs: 600_000})
			job := enqueue(t, q, topic, Message{Value: 1})
			var worker sync.WaitGroup
			worker.Go(func() {
				workOnce(t, q, WorkOptions{OnResult: func(JobResult) {}}, func(_ context.Context, job *Delivery) error {
					job.SetResult(tc.value)
					return nil
				})
			})
			var got json.RawMessage
			err := job.Result(t.Context(), &got)
			worker.Wait()
			if tc.problem == "" {
				if err != nil || strings.ReplaceAll(string(got), `\u003c`, "<") != tc.want || len(reports) > 0 {
					t.Errorf("%.100s, %v, %d reports", got, err, len(reports))
				}
				return
			}
			ended, ok := errors.AsType[*JobError](err)
			if !ok || ended.Job.State != "accepted" || len(reports) != 1 {
				t.Fatalf("%v, %d reports", err, len(reports))
			}
			for _, err := range []error{err, <-reports} {
				if !errors.Is(err, ErrNoResult) || !strings.Contains(err.Error(), tc.problem) {
					t.Error(err)
				}
			}
		})
	}
}

func TestJobsWithoutAResult(t *testing.T) {
	ctx := t.Context()
	q, topic := testQueue(t, AppOptions{}, QueueSpec{LatestPerKey: true})
	expect := func(job *JobHandle, want error, text string) {
		t.Helper()
		if err := job.Result(ctx, nil); !errors.Is(err, want) || !strings.Contains(err.Error(), text) {
			t.Errorf("got %v, want %v with %q", err, want, text)
		}
	}
	job := enqueue(t, q, topic.With(TopicOptions{Acks: "none"}), Message{Value: 1})
	workOnce(t, q, WorkOptions{}, func(_ context.Context, job *Delivery) error {
		job.SetResult(1)
		return nil
	})
	expect(job, ErrNoResult, "keeps no results (set its result_ttl_ms), or the worker sent none")

	job = enqueue(t, q, topic.With(TopicOptions{Acks: "none"}), Message{Value: 1})
	workOnce(t, q, WorkOptions{}, func(context.Context, *Delivery) error { return RejectJob(errors.New("no such user")) })
	expect(job, ErrJobDead, "no such user")

	job = enqueue(t, q, topic, Message{Key: "k", Value: 1})
	later := enqueue(t, q, topic, Message{Key: "k", Value: 2, Delay: time.Hour})
	check(t, errorOf(q.app.client.Receive(ctx, q.name, Receive{})))
	expect(job, ErrJobSkipped, "later")
	check(t, errorOf(q.app.client.CancelJob(ctx, q.name, later.ID)))
	expect(later, ErrJobCanceled, "")

	if err := q.Job(JobID{topic.name, 0, 99}).Result(ctx, nil); !IsStatus(err, http.StatusNotFound) {
		t.Errorf("a job that does not exist: %v", err)
	}
}

func TestWaitOutlastsOutagesAndEarlyResponses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began, requests := time.Now(), 0
		app := mockApp(t, AppOptions{RetryFor: 10 * time.Second, OnError: func(error) {}}, func(r *http.Request) (*http.Response, error) {
			if !strings.Contains(r.URL.Path, "/jobs/") { // The others are checks of the nodes.
				return respond(http.StatusOK, `{}`)
			}
			requests++
			switch since := time.Since(began); {
			case since < 2*time.Second: // The node shuts down.
			case since < time.Minute:
				return respond(http.StatusConflict, `{"title":"open","code":"in_transaction","retryable":true}`)
			case since > 10*time.Minute && since < 15*time.Minute: // This outage is longer than RetryFor.
				return nil, io.ErrUnexpectedEOF
			case since > time.Hour:
				return respond(http.StatusOK, `{"state":"accepted","result":7}`)
			case r.URL.Query().Has("wait"): // Every long poll fails just before its end.
				select {
				case <-time.After(jobWait - time.Second):
				case <-r.Context().Done():
				}
				return nil, io.ErrUnexpectedEOF
			}
			return respond(http.StatusOK, `{"state":"locked"}`)
		})
		defer app.Close()
		job, result := app.Queue("q").Job(JobID{Topic: "t"}), 0
		ctx, cancel := context.WithTimeout(t.Context(), 90*time.Second)
		defer cancel()
		if err := job.Result(ctx, &result); !errors.Is(err, context.DeadlineExceeded) || time.Since(began) != 90*time.Second {
			t.Errorf("after %v: %v", time.Since(began), err)
		}
		if err := job.Result(t.Context(), &result); err != nil || result != 7 || requests > 1300 {
			t.Errorf("%d, %v after %d requests", result, err, requests)
		}
	})
}

func TestSignedJobURL(t *testing.T) {
	q, topic := testQueue(t, AppOptions{}, QueueSpec{})
	writeValues(t, topic, 0)
	signed, err := enqueue(t, q, topic, Message{Value: 1}).Sign(t.Context(), time.Minute)
	check(t, err)
	var job Job
	check(t, q.app.client.Call(t.Context(), http.MethodGet, signed.Path+"&wait=1ms", nil, &job))
	if job.Offset != 1 || job.State != "waiting" || time.Until(signed.ExpiresAt) > 2*time.Minute {
		t.Errorf("%+v at %+v", job, signed)
	}
}

func TestRunningJobShowsItsWorkerAndProgress(t *testing.T) {
	host, _ := os.Hostname()
	for name, want := range map[string]string{"": fmt.Sprint(host, ":", os.Getpid()), "größe-1": "größe-1"} {
		q, topic := testQueue(t, AppOptions{}, QueueSpec{LockMs: time.Hour.Milliseconds()})
		id := enqueue(t, q, topic, Message{Value: 1}).ID
		checked := make(chan struct{})
		var worker sync.WaitGroup
		t.Cleanup(worker.Wait)
		worker.Go(func() {
			workOnce(t, q, WorkOptions{Name: name}, func(_ context.Context, job *Delivery) error {
				err := job.SetProgress(50)
				select {
				case <-checked:
				case <-t.Context().Done():
				}
				return err
			})
		})
		wait.UntilState(t, "the progress", func() (bool, any) {
			j, err := q.app.client.Job(t.Context(), q.name, id)
			return err == nil && j.Progress != nil && string(*j.Progress) == "50" && j.Worker == want, j
		})
		activity, err := q.app.client.QueueActivity(t.Context(), q.name)
		if err != nil || !slices.Equal(activity.Workers, []QueueWorker{{want, 1}}) || len(activity.History) != 60 {
			t.Errorf("%+v, %v", activity, err)
		}
		close(checked)
	}
}

// ackScript runs a worker with a lock of 30 seconds on the records, and stops it after a minute. It returns the
// acknowledgments with their times, the reports, and when Work has returned. status may fail an acknowledgment.
func ackScript(
	t *testing.T, o WorkOptions, records []QueueRecord, status func(body string, at time.Duration) int, handle func(context.Context, *Delivery) error,
) (acks string, reports []error, took time.Duration) {
	synctest.Test(t, func(t *testing.T) {
		var mu sync.Mutex
		began := time.Now()
		report := func(err error) {
			mu.Lock()
			defer mu.Unlock()
			reports = append(reports, err)
		}
		app := mockApp(t, AppOptions{OnError: report}, func(r *http.Request) (*http.Response, error) {
			switch {
			case strings.HasSuffix(r.URL.Path, "/receive") && len(records) > 0:
				text, _ := json.Marshal(Received{Records: records[:1]})
				records = records[1:]
				return respond(http.StatusOK, string(text))
			case strings.HasSuffix(r.URL.Path, "/receive"):
				<-r.Context().Done()
				return respond(http.StatusOK, `{}`)
			case !strings.HasSuffix(r.URL.Path, "/ack"):
				return respond(http.StatusOK, `{}`)
			}
			text, _ := io.ReadAll(r.Body)
			body := strings.NewReplacer(`,"lock_ms":30000`, "", `"receipt":`, "", `"`, "").Replace(string(text))
			if code := status(body, time.Since(began)); code != http.StatusOK {
				return respond(code, "")
			}
			mu.Lock()
			defer mu.Unlock()
			acks += fmt.Sprintln(time.Since(began).Truncate(progressDelay), body)
			if strings.Contains(body, "result_error") {
				return respond(http.StatusOK, `{"results":[{"status":"result_rejected","result_error":"as sent"}]}`)
			}
			return respond(http.StatusOK, `{"results":[{"status":"ok"}]}`)
		})
		defer app.Close()
		ctx, stop := context.WithTimeout(t.Context(), time.Minute)
		defer stop()
		o.Lock = 30 * time.Second
		check(t, app.Queue("q").Work(ctx, o, handle))
		took = time.Since(began)
	})
	return acks, reports, took
}

func rejecting(field string, status int) func(string, time.Duration) int {
	return func(body string, _ time.Duration) int {
		if strings.Contains(body, field) {
			return status
		}
		return http.StatusOK
	}
}

func TestProgressIsCoalescedAndRepeated(t *testing.T) {
	handle := func(_ context.Context, job *Delivery) error {
		for n := range 10 {
			check(t, job.SetProgress(n))
			time.Sleep(40 * time.Millisecond)
		}
		for _, invalid := range []any{strings.Repeat("x", maxProgressBytes-1), func() {}} {
			if err := job.SetProgress(invalid); !errors.Is(err, ErrArgument) {
				t.Errorf("%T: %v", invalid, err)
			}
		}
		job.SetResult("not sent")
		time.Sleep(15 * time.Second)
		return nil
	}
	records := []QueueRecord{{Receipt: "a"}}
	got, reports, _ := ackScript(t, WorkOptions{}, records, rejecting("result", http.StatusBadRequest), handle)
	want := "250ms {renew:[{a,progress:6}]}\n500ms {renew:[{a,progress:9}]}\n10.5s {renew:[{a,progress:9}]}\n15.25s {accept:[a]}\n"
	if got != want || len(reports) > 0 {
		t.Errorf("%s%v", got, reports)
	}

	got, reports, _ = ackScript(t, WorkOptions{}, records, rejecting("progress", http.StatusBadRequest), handle)
	if got != "250ms {renew:[{a}]}\n10.25s {renew:[{a}]}\n15.25s {accept:[a]}\n" || len(reports) != 1 {
		t.Errorf("at a node that rejects progress:\n%s%v", got, reports)
	}
}

func TestJobIsAcceptedIfAProxyRejectsItsResult(t *testing.T) {
	records, proxy := []QueueRecord{{Receipt: "a", MaxResultBytes: 100}}, rejecting("result:", http.StatusRequestEntityTooLarge)
	got, reports, _ := ackScript(t, WorkOptions{}, records, proxy, func(_ context.Context, job *Delivery) error {
		job.SetResult(1)
		return nil
	})
	if !strings.HasPrefix(got, "0s {accept_results:[{a,result_error:") || len(reports) != 1 || !errors.Is(reports[0], ErrNoResult) {
		t.Errorf("%s%v", got, reports)
	}
}

func TestShutdownTimeout(t *testing.T) {
	records := []QueueRecord{{Receipt: "finishes"}, {Receipt: "obeys"}, {Receipt: "hangs"}}
	for i := range records {
		records[i].Key = &records[i].Receipt
	}
	acceptsLate := func(body string, at time.Duration) int {
		if strings.Contains(body, "accept") && at < 66*time.Second {
			return http.StatusServiceUnavailable
		}
		return http.StatusOK
	}
	handle := func(ctx context.Context, job *Delivery) error {
		switch string(job.Key) {
		case "finishes":
			time.Sleep(62 * time.Second)
		case "obeys":
			<-ctx.Done()
			if cause := context.Cause(ctx); !errors.Is(cause, ErrShutdown) || !errors.Is(cause, ErrAborted) {
				t.Error(cause)
			}
		default:
			time.Sleep(66 * time.Second)
		}
		return nil
	}
	got, _, took := ackScript(t, WorkOptions{Concurrency: 3, ShutdownTimeout: 5 * time.Second}, records, acceptsLate, handle)
	_, got, _ = strings.Cut(got, "1m5s ")
	if !strings.HasPrefix(got, "{postpone:[{obeys,delay_ms:0}]}\n1m5.5s {postpone:[{hangs,delay_ms:0}]}\n") ||
		!strings.HasSuffix(got, " {accept:[finishes]}\n") || took > 68*time.Second {
		t.Errorf("after %v:\n%s", took, got)
	}
}

func TestShutdownEndsDuringAnOutage(t *testing.T) {
	o, records := WorkOptions{Concurrency: 2, ShutdownTimeout: 5 * time.Second}, []QueueRecord{{Receipt: "a"}, {Receipt: "b", Delivery: 2}}
	outage := func(body string, _ time.Duration) int {
		if strings.Contains(body, "renew") {
			return http.StatusOK
		}
		return http.StatusServiceUnavailable
	}
	_, reports, took := ackScript(t, o, records, outage, func(ctx context.Context, job *Delivery) error {
		if job.Attempt == 2 {
			<-ctx.Done()
		}
		return nil
	})
	reports = slices.DeleteFunc(reports, func(err error) bool { return !errors.Is(err, ErrShutdown) })
	if len(reports) != 2 || took != 68*time.Second {
		t.Errorf("after %v: %v", took, reports)
	}
}

func TestHandlerWithoutAResultSendsNull(t *testing.T) {
	records := []QueueRecord{{Receipt: "a", MaxResultBytes: 100}}
	ok := func(string, time.Duration) int { return http.StatusOK }
	got, _, _ := ackScript(t, WorkOptions{}, records, ok, func(context.Context, *Delivery) error { return nil })
	if got != "0s {accept_results:[{a,result:null}]}\n" {
		t.Error(got)
	}
}

func TestInvalidWorkOptions(t *testing.T) {
	for _, o := range []WorkOptions{{ShutdownTimeout: 30}, {ShutdownTimeout: -time.Second}, {Name: "a\nb"}} {
		if err := mockApp(t, AppOptions{}, nil).Queue("q").Work(t.Context(), o, nil); !errors.Is(err, ErrArgument) {
			t.Errorf("%+v: %v", o, err)
		}
	}
}

func TestAckSplitsResultsByBytes(t *testing.T) {
	const jobs = 50 // Their results exceed a node's limit for one request.
	q, topic := testQueue(t, AppOptions{}, QueueSpec{ResultTTLMs: 600_000})
	check(t, errorOf(topic.WriteBatch(t.Context(), Batch{Messages: slices.Repeat([]Message{{Value: 1}}, jobs)})))
	got, err := q.app.client.Receive(t.Context(), q.name, Receive{Limit: jobs, WaitMs: 30_000})
	check(t, err)
	acks, value := Acks{Accept: []string{got.Records[0].Receipt}}, strings.Repeat("x", 250_000)
	for i := 1; i < jobs-1; i++ {
		acks.AcceptResult(&got.Records[i], value)
	}
	acks.AcceptResult(&got.Records[jobs-1], value+value)
	results, err := q.app.client.Ack(t.Context(), q.name, acks)
	if err != nil || len(results) != jobs {
		t.Fatalf("%d results, %v", len(results), err)
	}
	for i, r := range results {
		if r.Receipt != got.Records[i].Receipt || (r.Status == AckOK) != (i < jobs-1) || (r.Status == AckResultRejected) != (r.ResultError != "") {
			t.Errorf("%d: %+v", i, r)
		}
	}
	var stored string
	if err := q.Job(JobID{topic.name, 0, jobs - 2}).Result(t.Context(), &stored); err != nil || stored != value {
		t.Errorf("%d bytes, %v", len(stored), err)
	}
}

func TestAckReportsTheResultsThatItCouldNotSend(t *testing.T) {
	requests := 0
	app := mockApp(t, AppOptions{}, func(r *http.Request) (*http.Response, error) {
		if strings.HasSuffix(r.URL.Path, "/ack") {
			requests++
		}
		if requests > 1 {
			return respond(http.StatusForbidden, `{"title":"denied","code":"forbidden"}`)
		}
		return respond(http.StatusOK, `{"results":[{"receipt":"a","status":"ok"}]}`)
	})
	defer app.Close()
	large := json.RawMessage(strings.Repeat("1", ackBytes/2))
	results, err := app.client.Ack(t.Context(), "q", Acks{AcceptResults: []Acceptance{{"a", large, ""}, {"b", large, ""}, {"c", large, ""}}})
	if err != nil || len(results) != 3 || results[0].Status != AckOK || results[2].Receipt != "c" || results[2].Error.Code != "forbidden" {
		t.Errorf("%+v, %v", results, err)
	}
}
