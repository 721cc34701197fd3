//go:build unix

package main

import (
	"context"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chroniklog/chronik/test/wait"
)

// backgroundWorker is "chronik queue work" in this process.
type backgroundWorker struct {
	out, err  lockedBuffer
	interrupt context.CancelFunc
	done      chan struct{}
	code      int
}

func startWorker(t *testing.T, flags, script string, args ...string) *backgroundWorker {
	ctx, interrupt := context.WithCancel(t.Context())
	w := &backgroundWorker{interrupt: interrupt, done: make(chan struct{})}
	line := append(append(strings.Fields("queue work "+flags), "--", "sh", "-c", script, "job"), args...)
	go func() {
		defer close(w.done)
		w.code = runRecycling(ctx, line, Streams{Out: &w.out, Err: &w.err})
	}()
	t.Cleanup(func() { <-w.done })
	return w
}

func (w *backgroundWorker) expectExit(t *testing.T, code int, message string) {
	t.Helper()
	if <-w.done; w.code != code || !strings.Contains(w.err.String(), message) {
		t.Errorf("exit code %d, want %d with %q:\n%s", w.code, code, message, &w.err)
	}
}

// awaitGate is a script that runs until the file $1 exists, or its directory is removed.
const awaitGate = `while [ ! -e "$1" ] && [ -d "${1%/*}" ]; do sleep 0.02; done; `

func newGate(t *testing.T) (path string, open func()) {
	path = filepath.Join(t.TempDir(), "gate")
	return path, func() {
		if err := os.WriteFile(path, nil, 0o600); err != nil {
			t.Error(err)
		}
	}
}

func TestQueueWork(t *testing.T) {
	withNode(t)

	t.Run("passes the record and the arguments unchanged", func(t *testing.T) {
		must(t, "k$(id):\xff\x00v\n", "produce", "a", "-K", ":", "-H", "h=x\x00")
		w := startWorker(t, "qa --topic a --exit-when-empty", `cat; printf '|%s' "$@" "$CHRONIK_JOB_QUEUE" "$CHRONIK_JOB_TOPIC" `+
			`"$CHRONIK_JOB_PARTITION" "$CHRONIK_JOB_OFFSET" "$CHRONIK_JOB_DELIVERY" "$CHRONIK_JOB_KEY" "$CHRONIK_JOB_HEADERS"`,
			"--help", "a,b $c")
		w.expectExit(t, exitOK, "1 accepted, 0 released")
		const want = "\xff\x00v|--help|a,b $c|qa|a|0|0|1|k$(id)|" + `[{"name":"h","value":"x\u0000","encoding":"utf8"}]`
		if got := w.out.String(); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	})

	t.Run("retries a failing command that ignores stdin", func(t *testing.T) {
		must(t, strings.Repeat(strings.Repeat("x", 200<<10)+"\n", 3), "produce", "b")
		must(t, "", strings.Fields("queue create qb -t b --max-deliveries 2 --backoff 50ms")...)
		w := startWorker(t, "qb -c 2 --exit-when-empty", `[ "$CHRONIK_JOB_OFFSET" != 1 ] || exit 3`)
		w.expectExit(t, exitOK, "2 accepted, 2 released")
		dead := must(t, "", "consume", "qb.dead", "-o", "json")
		if strings.Count(dead, "\n") != 1 || !strings.Contains(dead, "exit status 3") {
			t.Errorf("dead letters: %.100s", dead)
		}
	})

	t.Run("runs commands concurrently and finishes them when interrupted", func(t *testing.T) {
		must(t, "1\n2\n3\n4\n", "produce", "c")
		gate, open := newGate(t)
		defer open()
		w := startWorker(t, "qc -t c -c 3", "cat; "+awaitGate, gate)
		wait.Until(t, "three commands run", func() bool { return len(w.out.String()) == 3 })
		w.interrupt()
		open()
		w.expectExit(t, exitOK, "3 accepted")
		if q := describeQueue(t, "qc"); q.Waiting != 1 || q.Locked != 0 {
			t.Errorf("%+v", q.QueueCounts)
		}
	})

	t.Run("stops a command and its child when the lock is lost", func(t *testing.T) {
		must(t, "1\n", "produce", "d")
		gate, open := newGate(t)
		defer open()
		const script = `trap 'wait; exit 0' TERM; (trap 'echo stopped; exit' TERM; echo started; ` + awaitGate + `) & wait`
		w := startWorker(t, "qd -t d --lock 1500ms", script, gate)
		w.out.awaitText(t, "started")
		must(t, "", "queue", "delete", "qd")
		w.expectExit(t, exitFailed, "the command was stopped because the lock was lost")
		if !strings.Contains(w.out.String(), "stopped") || !strings.Contains(w.err.String(), "unknown_queue") {
			t.Errorf("stdout %q, stderr %q", &w.out, &w.err)
		}
	})

	t.Run("ends after one delivery if the command cannot be started", func(t *testing.T) {
		must(t, "1\n2\n3\n", "produce", "e")
		must(t, "", strings.Fields("queue create qe -t e --max-deliveries 1")...)
		broken := filepath.Join(t.TempDir(), "broken")
		if err := os.WriteFile(broken, []byte("#!/no/such/interpreter\n"), 0o700); err != nil {
			t.Fatal(err)
		}
		for _, tc := range []struct {
			command, says string
			waiting       int64
		}{{"no such program", "no shell is used", 3}, {broken, "cannot start the command", 2}} {
			got := chronik(t, "", "queue", "work", "qe", "-c", "3", "--", tc.command)
			if q := describeQueue(t, "qe"); got.code != exitFailed || !strings.Contains(got.err, tc.says) || q.Waiting != tc.waiting {
				t.Errorf("%s: %+v, %+v", tc.command, got, q.QueueCounts)
			}
		}
		must(t, "", strings.Fields("queue alter qe --max-deliveries 2 --backoff 1h")...)
		chronik(t, "", "queue", "work", "qe", "--", broken)
		if q := describeQueue(t, "qe"); q.Delayed != 1 {
			t.Errorf("a restarted worker would get the record again at once: %+v", q.QueueCounts)
		}
	})

	t.Run("ends when its output is closed", func(t *testing.T) {
		must(t, "1\n2\n3\n", "produce", "h")
		must(t, "", strings.Fields("queue create qh -t h --backoff none")...)
		r, out, err := os.Pipe()
		if err != nil {
			t.Fatal(err)
		}
		r.Close()
		defer out.Close()
		var stderr lockedBuffer
		code := runRecycling(t.Context(), strings.Fields("queue work qh --exit-when-empty -- cat"), Streams{Out: out, Err: &stderr})
		if q := describeQueue(t, "qh"); code != exitFailed || q.Waiting != 3 {
			t.Errorf("exit code %d, %+v: %s", code, q.QueueCounts, &stderr)
		}
	})

	t.Run("leaves a command its whole input when it is killed", func(t *testing.T) {
		must(t, strings.Repeat("x", 500_000)+"\n", "produce", "i")
		out, _ := exec.CommandContext(t.Context(), installCommand(t, t.TempDir()),
			"queue", "work", "qi", "-t", "i", "--", "sh", "-c", "kill -KILL $PPID; wc -c").Output()
		if got := strings.TrimSpace(string(out)); got != "500000" {
			t.Errorf("the command read %q bytes", got)
		}
	})

	t.Run("stores the end of stderr", func(t *testing.T) {
		must(t, "1\n", "produce", "k")
		must(t, "", strings.Fields("queue create qk -t k -t added --max-deliveries 1")...)
		w := startWorker(t, "qk -t k --exit-when-empty --traceback", `{ echo first; seq 5000; printf '\033[0m\n\tlast\n'; } >&2; exit 1`)
		w.expectExit(t, exitOK, "first\n1\n")
		got := must(t, "", "queue", "job", "qk", "k/0/0")
		if !strings.HasSuffix(got, " last\n") || strings.Contains(got, "first") || strings.Contains(got, "\033") {
			t.Errorf("queue job:\n%s", got)
		}
	})

	t.Run("stops a command at the time limit", func(t *testing.T) {
		must(t, "1\n", "produce", "l")
		must(t, "", strings.Fields("queue create ql -t l --max-deliveries 1")...)
		gate, open := newGate(t)
		defer open()
		w := startWorker(t, "ql --timeout 100ms --exit-when-empty --traceback", awaitGate, gate)
		w.expectExit(t, exitOK, "delivery 1 failed: the handler exceeded its time limit of 100ms")
	})

	t.Run("does not wait for a child that keeps stderr open", func(t *testing.T) {
		must(t, "1\n", "produce", "m")
		gate, open := newGate(t)
		defer open()
		startWorker(t, "qm -t m --exit-when-empty --traceback", "("+awaitGate+") >/dev/null &", gate).expectExit(t, exitOK, "1 accepted")
	})

	t.Run("keeps stdout as the result", func(t *testing.T) {
		gate, open := newGate(t)
		defer open()
		must(t, "", strings.Fields("queue create qn -t n --result-ttl 1h --max-deliveries 1")...)
		jobs := []struct {
			script string
			code   int
			says   string
		}{
			{`echo '{ "pages": 3 }'`, exitOK, `{"pages":3}`}, {`echo done`, exitOK, `"done\n"`}, {`true`, exitOK, "null"},
			{`printf '\377'`, exitFailed, "not UTF-8"}, {`seq 100000`, exitFailed, "exceeds the limit"},
			{`echo 1; (` + awaitGate + `) 2>/dev/null &`, exitFailed, "keeps its stdout open"},
			{`echo 1; exit 3`, exitFailed, "the job is dead: exit status 3"},
		}
		for _, job := range jobs {
			must(t, job.script+"\n", "produce", "n")
		}
		w := startWorker(t, "qn --exit-when-empty", `eval "$(cat)"`, gate)
		for i, job := range jobs {
			expectCommand(t, job.code, fmt.Sprintf("queue job qn n/0/%d --wait 1m --result", i), job.says)
		}
		w.expectExit(t, exitOK, "6 accepted, 1 released")
		if out := w.out.String(); !strings.HasPrefix(out, "{ \"pages\": 3 }\ndone\n\xff1\n") || !strings.Contains(out, "\n100000\n") ||
			strings.Count(w.err.String(), "without a result") != 3 {
			t.Errorf("stdout %.100q, stderr %s", out, &w.err)
		}
	})

	t.Run("keeps the whole result and ends when its output is closed", func(t *testing.T) {
		must(t, "1\n2\n", "produce", "o")
		must(t, "", strings.Fields("queue create qo -t o --result-ttl 1h")...)
		r, out := io.Pipe()
		r.Close()
		var stderr lockedBuffer
		code := runRecycling(t.Context(), strings.Fields("queue work qo --exit-when-empty -- seq 30000"), Streams{Out: out, Err: &stderr})
		if q := describeQueue(t, "qo"); code != exitFailed || q.Waiting != 1 {
			t.Errorf("exit code %d, %+v: %s", code, q.QueueCounts, &stderr)
		}
		shows(t, "queue job qo o/0/0 --result", `\n30000\n"`)
	})

	t.Run("returns running jobs at the shutdown timeout", func(t *testing.T) {
		must(t, "1\n", "produce", "p")
		must(t, "", strings.Fields("queue create qp -t p --max-deliveries 1")...)
		gate, open := newGate(t)
		defer open()
		w := startWorker(t, "qp --shutdown-timeout 100ms --worker-name blue", "trap '' TERM; echo started; "+awaitGate, gate)
		w.out.awaitText(t, "started")
		shows(t, "queue job qp p/0/0", "worker blue")
		w.interrupt()
		w.expectExit(t, exitOK, "stopped at the shutdown timeout")
		shows(t, "queue job qp p/0/0", "state waiting deliveries 0")
	})

	t.Run("says that the queue is paused", func(t *testing.T) {
		must(t, "", strings.Fields("queue create qj -t j --paused")...)
		startWorker(t, "qj --exit-when-empty", "true").expectExit(t, exitOK, "is paused")
	})

	t.Run("explains a missing or different --topic", func(t *testing.T) {
		must(t, "", "queue", "create", "qg", "-t", "g")
		startWorker(t, "qg -t other", "true").expectExit(t, exitFailed, "reads other topics (g)")
		startWorker(t, "missing", "true").expectExit(t, exitFailed, "add --topic")
	})

	t.Run("stops commands at the second signal", func(t *testing.T) {
		must(t, "1\n", "produce", "f")
		gate, open := newGate(t)
		defer open()
		var out, stderr lockedBuffer
		p := exec.CommandContext(t.Context(), installCommand(t, t.TempDir()),
			"queue", "work", "qf", "-t", "f", "--", "sh", "-c", "echo started; "+awaitGate, "job", gate)
		p.Stdout, p.Stderr = &out, &stderr
		if err := p.Start(); err != nil {
			t.Fatal(err)
		}
		out.awaitText(t, "started")
		for _, message := range []string{"waiting for running commands", "0 accepted, 1 released"} {
			if err := p.Process.Signal(syscall.SIGTERM); err != nil {
				t.Fatal(err)
			}
			stderr.awaitText(t, message)
		}
		if err := p.Wait(); err != nil || describeQueue(t, "qf").Waiting != 1 {
			t.Errorf("%v: %s", err, &stderr)
		}
	})
}

func TestSlowReaderDoesNotCostTheResult(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, out := io.Pipe()
		ended := make(chan struct{})
		stdout := &stdoutResult{out: out, limit: 100, ended: ended}
		go func() {
			defer close(ended)
			defer out.Close()
			fmt.Fprint(stdout, "12")
			fmt.Fprint(stdout, "34")
		}()
		time.AfterFunc(time.Minute, func() { _, _ = io.Copy(io.Discard, r) })
		stdout.await()
		if got, err := stdout.result(); string(got) != "1234" {
			t.Errorf("%s, %v", got, err)
		}
	})
}

func TestWaitForAResultSurvivesARestart(t *testing.T) {
	n := withRestartableNode(t)
	must(t, "42\n", "produce", "jobs")
	must(t, "", strings.Fields("queue create q -t jobs --result-ttl 1h")...)
	waiting := make(chan struct{}, 1)
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: n.cfg.HTTP})
	proxy.ErrorLog = log.New(io.Discard, "", 0)
	front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Query().Has("wait") && len(waiting) == 0 {
			waiting <- struct{}{}
		}
		proxy.ServeHTTP(w, r)
	}))
	defer front.Close()
	done := make(chan result, 1)
	go func() {
		done <- chronik(t, "", "queue", "job", "q", "jobs/0/0", "--wait", "2m", "--result", "--server", front.URL)
	}()
	<-waiting
	n.stop(t)
	n.start(t)
	startWorker(t, "q --exit-when-empty", "cat").expectExit(t, exitOK, "1 accepted")
	if got := <-done; got.code != exitOK || got.out != "42\n" {
		t.Errorf("%+v", got)
	}
}

func TestQueueWorkSurvivesARestart(t *testing.T) {
	n := withRestartableNode(t)
	must(t, "before\n", "produce", "jobs")
	gate, open := newGate(t)
	defer open()
	w := startWorker(t, "q -t jobs", "cat; "+awaitGate, gate)
	w.out.awaitText(t, "before")
	n.stop(t)
	open()
	n.start(t)
	must(t, "after\n", "produce", "jobs")
	w.out.awaitText(t, "after")
	w.interrupt()
	w.expectExit(t, exitOK, "2 accepted")
	if q := describeQueue(t, "q"); q.Waiting+q.Locked+q.Delayed+q.Dead != 0 {
		t.Errorf("%+v", q.QueueCounts)
	}
}
