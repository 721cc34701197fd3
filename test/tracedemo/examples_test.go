package main

import (
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/chroniklog/chronik/test/wait"
)

// Each application in docs/examples leaves one connected trace of a job that fails once and then succeeds.
func TestExamples(t *testing.T) {
	for _, language := range []string{"python", "typescript", "go"} {
		t.Run(language, func(t *testing.T) {
			d, script := startJaeger(t), "../examples/"+language
			for _, step := range []string{"install", "test"} {
				cmd := exec.CommandContext(t.Context(), script, step)
				cmd.Env = append(os.Environ(), "CHRONIK_BINARY="+d.binary)
				if out, err := cmd.CombinedOutput(); err != nil {
					t.Fatalf("%s: %v\n%s", cmd, err, out)
				}
			}
			web := signUp(t, d, script)
			trace := awaitJobTrace(t, d)
			checkNoPolls(t, d)
			checkTestMail(t, web)
			if language == "python" {
				showInJaegerUI(t, d, trace)
			}
		})
	}
}

// signUp runs an application with three nodes and a mail server that fails once, and sends it one request.
// It returns the address of the web process.
func signUp(t *testing.T, d *demo, script string) string {
	const address = "user@example.com"
	var attempts atomic.Int32
	mail := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if body, _ := io.ReadAll(r.Body); strings.Contains(string(body), address) && attempts.Add(1) == 1 {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	}))
	t.Cleanup(mail.Close)
	d.dir, d.hook, d.sampled = t.TempDir(), mail.Listener.Addr().String(), 1
	t.Cleanup(d.stop)
	if err := d.start(t.Context()); err != nil {
		t.Fatal(err)
	}
	_, port, _ := net.SplitHostPort(freeAddresses(t, 1)[0])
	for i, role := range []string{"web", "worker"} {
		startProcess(t, []string{
			"CHRONIK_SERVER=" + d.nodes[i].http, "PORT=" + port, "MAIL_URL=" + mail.URL,
			"OTEL_SERVICE_NAME=" + role, "OTEL_EXPORTER_OTLP_ENDPOINT=" + d.otlp, "OTEL_BSP_SCHEDULE_DELAY=100",
		}, script, role)
	}
	for _, what := range []string{"GET /v1/queues/mailers", "GET /v1/schedules/digest"} {
		wait.UntilState(t, what, func() (bool, any) {
			_, err := d.ask(t.Context(), request{node: 1, what: what})
			return err == nil, err
		})
	}
	web := "http://127.0.0.1:" + port
	awaitServer(t, web)
	resp, err := http.Post(web+"/signup", "application/json", strings.NewReader(`{"email":"`+address+`"}`))
	if err != nil || resp.Body.Close() != nil || resp.StatusCode != http.StatusAccepted {
		t.Fatalf("signing up: %v, %v", resp, err)
	}
	return web
}

// checkTestMail sends the request whose response is the result of its job.
func checkTestMail(t *testing.T, web string) {
	resp, err := http.Post(web+"/test-mail", "application/json", strings.NewReader(`{"email":"other@example.com"}`))
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	var result struct {
		SentTo   string `json:"sent_to"`
		Attempts int    `json:"attempts"`
	}
	err = json.NewDecoder(resp.Body).Decode(&result)
	if err != nil || result.SentTo != "other@example.com" || result.Attempts != 1 {
		t.Errorf("the test mail has the status %s and the result %+v: %v", resp.Status, result, err)
	}
}

func awaitJobTrace(t *testing.T, d *demo) (trace *jaegerTrace) {
	want := []string{
		"chronik: append", "chronik: commit", "chronik: deliver mails 1 released error", "chronik: deliver mails 2 accepted",
		"chronik: replicate", "chronik: replicate", "web: root server", "web: send mails",
		"worker: process mails 1 released error", "worker: process mails 2 accepted",
	}
	wait.UntilState(t, fmt.Sprintf("one trace with %q", want), func() (bool, any) {
		resp, err := http.Get(d.jaeger + "/api/traces?service=web&operation=send+mails")
		if err != nil {
			return false, err
		}
		defer resp.Body.Close()
		var found struct{ Data []jaegerTrace }
		if err := json.NewDecoder(resp.Body).Decode(&found); err != nil || len(found.Data) != 1 {
			return false, fmt.Sprint(len(found.Data), " traces: ", err)
		}
		trace = &found.Data[0]
		got := jobSteps(trace)
		return slices.Equal(got, want), fmt.Sprintf("%q\n%s", got, trace.tree())
	})
	return trace
}

// checkNoPolls looks at the node that the worker uses.
func checkNoPolls(t *testing.T, d *demo) {
	resp, err := http.Get(d.jaeger + "/api/services/chronik-2/operations")
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	body, _ := io.ReadAll(resp.Body)
	if names := string(body); !strings.Contains(names, "/v1/schedules") || strings.Contains(names, "POST /v1/queues") {
		t.Errorf("want spans of the worker's setup, but not of its polling: %s", names)
	}
}

// jobSteps lists the spans that every job has, and each span whose parent is missing as a root.
func jobSteps(trace *jaegerTrace) (steps []string) {
	trace.walk(func(depth int, s *jaegerSpan) {
		service, _, _ := strings.Cut(trace.Processes[s.Process].Service, "-")
		step := s.Operation
		switch {
		case depth == 0:
			step = "root " + tag(s.Tags, "span.kind")
		case step == "deliver mails" || step == "process mails":
			step += " " + tag(s.Tags, "chronik.delivery") + " " + tag(s.Tags, "chronik.outcome")
		case !slices.Contains([]string{"send mails", "append", "commit", "replicate"}, step):
			return
		}
		if tag(s.Tags, "error") == "true" {
			step += " error"
		}
		steps = append(steps, service+": "+step)
	})
	slices.Sort(steps)
	return steps
}
