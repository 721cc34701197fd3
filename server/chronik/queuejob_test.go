package main

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server/client"
)

// jsonLines runs a command with --output json, and decodes each line.
func jsonLines[T any](t *testing.T, args ...string) (items []T) {
	t.Helper()
	for line := range strings.Lines(must(t, "", append(args, "-o", "json")...)) {
		var item T
		if err := json.Unmarshal([]byte(line), &item); err != nil {
			t.Fatalf("%q: %v", line, err)
		}
		items = append(items, item)
	}
	return items
}

// shows checks that a command succeeds, and that its stdout has texts, whatever the width of its columns.
func shows(t *testing.T, command string, texts ...string) {
	t.Helper()
	out := must(t, "", strings.Fields(command)...)
	for _, text := range texts {
		if !strings.Contains(strings.Join(strings.Fields(out), " "), text) {
			t.Errorf("%s does not show %q:\n%s", command, text, out)
		}
	}
}

// withHandler points commands at a server that stands in for a node.
func withHandler(t *testing.T, handler http.HandlerFunc) {
	t.Helper()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/v1/cluster" {
			_, _ = io.WriteString(w, `{"cluster_id":"c"}`)
			return
		}
		handler(w, r)
	}))
	t.Cleanup(server.Close)
	t.Setenv("CHRONIK_SERVER", server.URL)
}

// withDeadJobs starts a node whose queue q has rejected each of the lines, in the topic jobs.
func withDeadJobs(t *testing.T, lines string) {
	t.Helper()
	api, err := client.New(withNode(t))
	if err != nil {
		t.Fatal(err)
	}
	defer api.Close()
	must(t, lines, "produce", "jobs")
	must(t, "", "queue", "create", "q", "-t", "jobs")
	for range strings.Lines(lines) {
		got, err := api.Receive(t.Context(), "q", client.Receive{WaitMs: time.Minute.Milliseconds()})
		if err != nil || len(got.Records) != 1 {
			t.Fatalf("%+v, %v", got, err)
		}
		reject := client.Reject{Receipt: got.Records[0].Receipt, Reason: "no such user"}
		if results, err := api.Ack(t.Context(), "q", client.Acks{Reject: []client.Reject{reject}}); err != nil || results[0].Status != client.AckOK {
			t.Fatalf("%+v, %v", results, err)
		}
	}
}

func TestJobCommands(t *testing.T) {
	withDeadJobs(t, "first\n")
	must(t, "second\nthird\n", "produce", "jobs", "--delay", "1h")
	shows(t, "queue job q jobs/0/0", "job jobs/0/0 state dead deliveries 1 last error no such user last error at 2")
	shows(t, "queue job q jobs/0/1", "state delayed", "due at 2")
	refused(t, "99", "queue", "job", "q", "jobs/0/99")

	expectCommand(t, exitOK, "queue deliver-now q jobs/0/1", "job jobs/0/1 is waiting")
	expectCommand(t, exitOK, "queue cancel q jobs/0/1", "job jobs/0/1 is canceled")
	refused(t, "job_state", "queue", "deliver-now", "q", "jobs/0/1")
	if j := jsonLines[client.Job](t, "queue", "resend", "q", "jobs/0/1")[0]; j.State != "waiting" || j.Redrives != 1 || j.Offset != 1 {
		t.Errorf("resent: %+v", j)
	}

	expectCommand(t, exitOK, "queue purge q", "2 job(s) canceled")
	shows(t, "queue job q jobs/0/2", "state canceled")
	shows(t, "queue job q jobs/0/0", "state dead")
	shows(t, "queue purge q --include-dead -o json", `{"purged":1}`)
}

func TestDeadLetterCommands(t *testing.T) {
	withDeadJobs(t, "{\"n\":0}\n{\"n\":1}\n{\"n\":2}\n{\"n\":3}\n\xff\n")
	expectDead := func(flags string, want ...int64) {
		t.Helper()
		var got []int64
		for _, j := range jsonLines[client.Job](t, strings.Fields("queue dead-letters q "+flags)...) {
			got = append(got, j.Offset)
		}
		if !slices.Equal(got, want) {
			t.Errorf("dead letters %s: %v, want %v", flags, got, want)
		}
	}
	expectDead("", 4, 3, 2, 1, 0)
	expectDead("--limit 2", 4, 3)
	expectDead("--where json.n<2", 1, 0)
	shows(t, "queue dead-letters q", "JOB DELIVERIES FAILED-AT ERROR KEY VALUE jobs/0/4 1 2", `no such user - "\xff"`, `no such user - {"n":3}`)
	shows(t, "queue dead-letters q --decode -o json", `"json":{"n":3}`)
	expectCommand(t, exitOK, "queue dead-letters q --where json.n<2", "1 record(s) could not be evaluated")

	refused(t, "99", "queue", "redrive", "q", "--job", "jobs/0/0", "--job", "jobs/0/99")
	refused(t, "nosuch", "queue", "redrive", "q", "--where", "nosuch == 1")
	expectCommand(t, exitOK, "queue redrive q --where json.typo>1", "could not be evaluated and were skipped; first error: ")
	expectCommand(t, exitOK, "queue redrive q --job jobs/0/0 --job jobs/0/4", "2 record(s) redriven")
	shows(t, "queue redrive q --where json.n>1 -o json", `{"redriven":2}`)
	expectDead("", 1)
}

func TestListAndChangeJobs(t *testing.T) {
	withDeadJobs(t, "first\n")
	must(t, strings.Repeat("\x1b[2J\n", tableJobs+2), "produce", "jobs", "--delay", "1h")
	expectCommand(t, exitOK, "queue jobs q", "JOB STATE DELIVERIES DUE-AT WORKER STARTED-AT ERROR KEY VALUE jobs/0/1 delayed", "only the first 100 jobs")
	shows(t, "queue jobs q --state dead", "jobs/0/0 dead 1 - - - no such user - first")
	expectCount := func(flags string, want int) {
		t.Helper()
		if got := jsonLines[client.Job](t, strings.Fields("queue jobs q "+flags)...); len(got) != want {
			t.Errorf("queue jobs %s: %d jobs, want %d", flags, len(got), want)
		}
	}
	expectCount("", tableJobs+2)
	expectCount("--state delayed --where offset>5 --limit 3", 3)

	expectCommand(t, exitOK, "queue deliver-now q --job jobs/0/1 --job jobs/0/2", "2 job(s) made due")
	expectCommand(t, exitOK, "queue deliver-now q --where offset<5", "2 job(s) made due")
	expectCount("--state waiting", 4)
	shows(t, "queue cancel q --state delayed --where offset<10 -o json", `{"changed":5}`)
	expectCommand(t, exitOK, "queue cancel q --all", "97 job(s) canceled")
	expectCount("", 0)
	expectCommand(t, exitOK, "queue cancel q --state dead", "1 job(s) canceled")
}

func TestJobShowsItsWorkerProgressAndResult(t *testing.T) {
	address := withNode(t)
	api, err := client.New(address)
	if err != nil {
		t.Fatal(err)
	}
	defer api.Close()
	must(t, "a\nb\n", "produce", "jobs")
	must(t, "", strings.Fields("queue create q -t jobs --result-ttl 1h --lock 1h")...)
	got, err := api.Receive(t.Context(), "q", client.Receive{WaitMs: time.Minute.Milliseconds(), Worker: "w\u009b2J"})
	if err != nil || len(got.Records) != 1 {
		t.Fatalf("%+v, %v", got, err)
	}
	ack := func(acks client.Acks) {
		t.Helper()
		if results, err := api.Ack(t.Context(), "q", acks); err != nil || results[0].Status != client.AckOK {
			t.Fatalf("%+v, %v", results, err)
		}
	}
	ack(client.Acks{Renew: []client.Renew{{Receipt: got.Records[0].Receipt, Progress: new(json.RawMessage("\"\u009b1\""))}}})
	const worker = `"w\u009b2J"`
	shows(t, "queue job q jobs/0/0", "worker "+worker+" started at 2", `progress "\u009b1"`)
	shows(t, "queue jobs q --state locked", worker+" 2")
	shows(t, "queue describe q", "WORKER LOCKED "+worker+" 1")
	shows(t, "queue describe q -o json", `"workers":[{"name":`+worker+`,"locked":1}]`)
	expectCommand(t, exitFailed, "queue job q jobs/0/0 --wait 10ms", "state locked", "has not ended after 10ms")
	refused(t, "the job is still locked", "queue", "job", "q", "jobs/0/0", "--result")

	var acks client.Acks
	acks.AcceptResult(&got.Records[0], []string{"\x1b\u009b"})
	ack(acks)
	const result = `["\u001b\u009b"]`
	shows(t, "queue job q jobs/0/0 --wait 1m", "state accepted", "result "+result)
	if got := must(t, "", "queue", "job", "q", "jobs/0/0", "--result"); got != result+"\n" {
		t.Errorf("the result is %q", got)
	}
	signed := strings.TrimSpace(must(t, "", "queue", "sign", "q", "jobs/0/0"))
	if got := (curl{method: "GET", url: strings.Replace(signed, "http://"+address, "localhost:8080", 1) + "&wait=30"}).text(t, address, false); !strings.Contains(got, `"result":[`) {
		t.Errorf("%s returns %s", signed, got)
	}
	must(t, "", "queue", "cancel", "q", "jobs/0/1")
	refused(t, "the job was canceled", "queue", "job", "q", "jobs/0/1", "--wait", "1m", "--result")
}

func TestDescribeWorksWithoutTheWorkers(t *testing.T) {
	for status, warns := range map[int]bool{http.StatusNotFound: false, http.StatusForbidden: false, http.StatusBadGateway: true} {
		withHandler(t, func(w http.ResponseWriter, r *http.Request) {
			if strings.HasSuffix(r.URL.Path, "/activity") {
				w.WriteHeader(status)
			}
			_, _ = io.WriteString(w, `{"name":"q"}`)
		})
		if got := chronik(t, "", "queue", "describe", "q"); got.code != exitOK || got.out == "" || (got.err != "") != warns {
			t.Errorf("after status %d: %+v", status, got)
		}
	}
}

func TestJobUsageErrors(t *testing.T) {
	withHandler(t, func(_ http.ResponseWriter, r *http.Request) { t.Errorf("%s was sent", r.URL) })
	for command, want := range map[string]string{
		"queue job q 17":                               `"17": use TOPIC/PARTITION/OFFSET`,
		"queue cancel q /0/1":                          "use TOPIC/PARTITION/OFFSET",
		"queue resend q t/x/1":                         `"x" is not a partition`,
		"queue resend q t/2147483648/1":                "is not a partition",
		"queue deliver-now q t/0/-1":                   `"-1" is not an offset`,
		"queue attempts q ''":                          "use TOPIC/PARTITION/OFFSET",
		"queue attempts q --failed --succeeded":        "can't be used together",
		"queue redrive q --job ''":                     "use TOPIC/PARTITION/OFFSET",
		"queue redrive q --job=":                       "--job",
		"queue redrive q --where ' '":                  "--where: must not be empty",
		"queue redrive q --where=":                     "--where",
		"queue redrive q --job t/0/1 --where true":     "can't be used together",
		"queue cancel q":                               "name a job",
		"queue cancel q t/0/1 --all":                   "cannot be combined",
		"queue cancel q --all --where true":            "can't be used together",
		"queue cancel q --all --job t/0/1":             "can't be used together",
		"queue cancel q --job t/0/1 --state delayed":   "can't be used together",
		"queue cancel q --where true --state ''":       "--state",
		"queue cancel q --state delayed --where ''":    "--where: must not be empty",
		"queue cancel q '' --all":                      "use TOPIC/PARTITION/OFFSET",
		"queue deliver-now q --state dead":             "--state must be one of",
		"queue jobs q --state accepted":                "--state must be one of",
		"queue alter q --priority high":                "use none or topics",
		"queue dead-letters q --limit 0":               "must be at least 1",
		"queue alter q --where ''":                     "--where: must not be empty",
		"queue alter q --pause --push-url ''":          "--push-url: must not be empty",
		"queue alter q --pause --from ''":              "--from: must not be empty",
		"queue alter q --pause --ordering ''":          "--ordering: must not be empty",
		"queue alter q --pause --dead-letter-topic ''": "--dead-letter-topic: must not be empty",
		"queue alter q --push-authorization-file ''":   "must not be empty",
		"queue alter q --where true --no-where":        "can't be used together",
		"queue create q -t t --rate-limit 0/s":         `"0/s": use a positive number`,
		"queue create q -t t --push-header 'A: b'":     "require --push-url",
		"queue alter q --push-header 'A hunter2:x'":    "push header 1 is not of the form",
		"queue alter q --json --push-header A:hunter2": "use --output json",

		"queue alter q --push-header a:hunter2 --no-push-header A": `"A" is named twice`,
		"queue alter q --push-secret-file - --push-header-file -":  "cannot both read stdin",
		"queue alter q --push-secret-file - --rotate-push-secret":  "can't be used together",
		"schedule create s -t t":                                   "--cron",
		"schedule create s -t t --cron @daily --value a --file -":  "can't be used together",
		"schedule create s -t t --cron @daily --timezone ''":       "--timezone: must not be empty",
		"schedule create s -t t --cron @daily --missed some":       "--missed",
		"schedule create s -t t --cron @daily -H content-type":     "use NAME=VALUE",
		"schedule alter s":                       "nothing to change",
		"schedule alter s -k k --replace-record": "requires --value or --file",
		"schedule run s --idempotency-key ''":    "must not be empty",
		"schedule run s --retry-for 25h":         "the maximum is 24h",
	} {
		args, err := splitWords(command)
		if err != nil {
			t.Fatal(err)
		}
		if got := chronik(t, "hunter2\n", args...); got.code != exitUsage || !strings.Contains(got.err, want) || strings.Contains(got.err, "hunter2") {
			t.Errorf("%s: %+v", command, got)
		}
	}
}

func TestRateLimitFlag(t *testing.T) {
	for text, want := range map[string]rateLimit{
		"100/1m": {100, 60_000}, "10/s": {10, 1000}, "10": {10, 1000}, " 5 / H ": {5, 3_600_000}, "1/1m30s": {1, 90_000}, "2/d": {2, 86_400_000},
		"10/min": {10, 60_000}, "10/Hour": {10, 3_600_000}, "3/10 seconds": {3, 10_000}, "1/day": {1, 86_400_000}, "1/1500ms": {1, 1500},
		"10/month": {}, "": {}, "10/": {}, "/s": {}, "-1/s": {}, "1.5/s": {}, "10/60": {}, "10/0s": {}, "10/-1s": {}, "4294967297/s": {},
	} {
		var got rateLimit
		if err := got.UnmarshalText([]byte(text)); got != want || (err == nil) != (want != rateLimit{}) {
			t.Errorf("%q: %+v, %v", text, got, err)
		}
	}
}

func TestCommandsThatAreNotIdempotentAreSentOnce(t *testing.T) {
	var requests atomic.Int32
	withHandler(t, func(w http.ResponseWriter, r *http.Request) {
		requests.Add(1)
		if strings.Contains(r.URL.Path, "/lost/") {
			panic(http.ErrAbortHandler)
		}
		http.Error(w, `{"title":"No leader","code":"no_leader","retryable":true,"outcome":"not_applied"}`, http.StatusServiceUnavailable)
	})
	for command, warns := range map[string]bool{
		"queue resend lost t/0/1": true, "queue resend q t/0/1": false, "queue test lost": false, "queue test q": false, "queue purge lost": false,
	} {
		got := chronik(t, "", strings.Fields(command)...)
		if n := requests.Swap(0); n != 1 || got.code != exitFailed || strings.Contains(got.err, "chronik queue job lost t/0/1") != warns {
			t.Errorf("%s: %d requests, %+v", command, n, got)
		}
	}
}

func TestIncompleteRedriveFails(t *testing.T) {
	var requests atomic.Int32
	withHandler(t, func(w http.ResponseWriter, _ *http.Request) {
		if requests.Add(1) > 1 {
			panic(http.ErrAbortHandler)
		}
		_, _ = io.WriteString(w, `{"redriven":7,"next_page_token":"a"}`)
	})
	refused(t, "incomplete after 7 record(s)", "queue", "redrive", "q", "--where", "true", "-o", "json")
}
