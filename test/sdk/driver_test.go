package sdk

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/chroniklog/chronik/test/wait"
)

const (
	pythonDir     = "../../api/sdk/python"
	typescriptDir = "../../api/sdk/typescript"
)

// command is a line of a driver's input.
type command struct {
	Op        string   `json:"op"`
	Topic     string   `json:"topic"`
	Group     string   `json:"group,omitempty"`
	Records   []record `json:"records,omitempty"`
	Key       string   `json:"key,omitempty"`
	PauseMs   int      `json:"pause_ms"` // how long a handler runs after it has printed its record
	SessionMs int      `json:"session_ms,omitempty"`
}

// record has at most one header, named headerName.
type record struct {
	Partition int32  `json:"partition"`
	Offset    int64  `json:"offset"`
	Key       []byte `json:"key"`
	Value     []byte `json:"value"`
	Header    []byte `json:"header"`
}

const (
	headerName = "h"
	// concurrency is the number of jobs that a worker runs at once.
	concurrency = 64
	// pollLimit keeps pages short, because a rebalance waits until each member has handled its page.
	pollLimit = 50
)

func (r record) String() string {
	return fmt.Sprintf("%d/%d %.40q=%.40q", r.Partition, r.Offset, r.Key, r.Value)
}

// event is a line of a driver's output.
type event struct {
	Record *record  `json:"record,omitempty"`
	Done   bool     `json:"done,omitempty"`
	Error  *failure `json:"error,omitempty"`
}

type failure struct {
	Status    int    `json:"status"`
	Retryable bool   `json:"retryable"`
	Message   string `json:"message"`
}

// driver says how to start the program for one client.
type driver struct {
	name string
	argv []string
	env  []string
}

// drivers builds the clients that CHRONIK_SDK_CLIENTS selects.
func drivers(t *testing.T) (selected []driver) {
	t.Helper()
	names := "python,asyncio,typescript,go"
	if only := os.Getenv("CHRONIK_SDK_CLIENTS"); only != "" {
		names = only
	}
	for name := range strings.SplitSeq(names, ",") {
		var d driver
		switch name {
		case "python":
			d = python(t, "driver.py")
		case "asyncio":
			d = python(t, "async_driver.py")
		case "typescript":
			d = typescript(t, "driver.mjs")
		case "go":
			d = driver{argv: []string{absolute(t, os.Args[0])}, env: []string{goDriverVariable + "=1"}}
		default:
			t.Fatalf("CHRONIK_SDK_CLIENTS has %q: use python, asyncio, typescript or go", name)
		}
		d.name = name
		selected = append(selected, d)
	}
	return selected
}

func python(t testing.TB, script string) driver {
	t.Helper()
	cache, err := os.UserCacheDir()
	check(t, err)
	return driver{
		argv: []string{output(t, pythonDir+"/run", "python"), absolute(t, pythonDir+"/scenarios/"+script)},
		env: []string{
			"PYTHONPATH=" + absolute(t, pythonDir+"/src"),
			// Without cached bytecode, each of the many processes spends most of its time compiling.
			"PYTHONDONTWRITEBYTECODE=", "PYTHONPYCACHEPREFIX=" + filepath.Join(cache, "chronik/sdk-python/pycache"),
		},
	}
}

// typescript copies the script next to the built package, because Node resolves imports from a script's real path.
func typescript(t testing.TB, script string) driver {
	t.Helper()
	dir := t.TempDir()
	copyFile(t, typescriptDir+"/scenarios/"+script, dir)
	built := output(t, typescriptDir+"/run", "build")
	check(t, os.CopyFS(filepath.Join(dir, "node_modules/chronik"), os.DirFS(filepath.Join(built, "node_modules/chronik"))))
	return driver{argv: []string{"node", filepath.Join(dir, script)}}
}

func (d driver) command(ctx context.Context, env []string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, d.argv[0], slices.Concat(d.argv[1:], args)...)
	cmd.Env = slices.Concat(os.Environ(), []string{"CHRONIK_USER=", "CHRONIK_PASSWORD=", "no_proxy=*"}, d.env, env)
	return cmd
}

// process is a running driver. The end of its test kills it.
type process struct {
	t     *testing.T
	name  string
	cmd   *exec.Cmd
	stdin io.WriteCloser
	done  chan struct{} // receives a value for each finished command
	ended chan struct{}

	mu      sync.Mutex
	records []record
	failure *failure
	stderr  []byte // the end of it
}

func (d driver) start(t *testing.T, role string, env []string) *process {
	t.Helper()
	p := &process{t: t, name: d.name + " " + role, cmd: d.command(t.Context(), env), done: make(chan struct{}, 1), ended: make(chan struct{})}
	p.cmd.Stderr = p
	stdout, err := p.cmd.StdoutPipe()
	check(t, err)
	p.stdin, err = p.cmd.StdinPipe()
	check(t, err)
	check(t, p.cmd.Start())
	go func() {
		defer close(p.ended)
		p.readEvents(stdout)
		_ = p.cmd.Wait() // stop checks the exit code
	}()
	t.Cleanup(func() {
		if <-p.ended; t.Failed() && (p.failure != nil || len(p.stderr) > 0) {
			t.Logf("%v\n%s", p, p.stderr)
		}
	})
	return p
}

func (p *process) readEvents(stdout io.Reader) {
	lines := bufio.NewScanner(stdout)
	lines.Buffer(nil, 4<<20)
	for lines.Scan() {
		var e event
		if err := json.Unmarshal(lines.Bytes(), &e); err != nil {
			e.Error = &failure{Message: fmt.Sprintf("invalid output %.200q: %v", lines.Bytes(), err)}
		}
		p.mu.Lock()
		if e.Record != nil {
			p.records = append(p.records, *e.Record)
		}
		if e.Error != nil {
			p.failure = e.Error
		}
		p.mu.Unlock()
		if e.Done {
			p.done <- struct{}{}
		}
	}
}

// Write keeps the end of the standard error output.
func (p *process) Write(text []byte) (int, error) {
	const kept = 4 << 10
	p.mu.Lock()
	defer p.mu.Unlock()
	p.stderr = append(p.stderr, text...)
	p.stderr = p.stderr[max(0, len(p.stderr)-kept):]
	return len(text), nil
}

func (p *process) String() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return fmt.Sprintf("%s: %d records, error %+v", p.name, len(p.records), p.failure)
}

// printed returns the records so far.
func (p *process) printed() []record {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clip(p.records)
}

func (p *process) hasEnded() bool {
	select {
	case <-p.ended:
		return true
	default:
		return false
	}
}

// begin sends a command without waiting for it.
func (p *process) begin(c command) *process {
	_ = json.NewEncoder(p.stdin).Encode(c) // fails only if the driver has exited, which the next wait reports
	return p
}

// try runs a command, and reports whether it succeeded. Any goroutine may call it.
func (p *process) try(c command) bool {
	select {
	case <-p.begin(c).done:
		return true
	case <-p.ended:
		return false
	}
}

// run runs a command that must succeed.
func (p *process) run(c command) {
	p.t.Helper()
	p.begin(c).await("finishes "+c.Op, func() bool { return len(p.done) > 0 })
	<-p.done
}

// await waits for a condition, which must come true while the driver runs.
func (p *process) await(what string, cond func() bool) {
	p.t.Helper()
	wait.UntilState(p.t, p.name+" "+what, func() (bool, any) {
		if p.hasEnded() {
			p.t.Fatalf("exited while the test waited until it %s: %v", what, p)
		}
		return cond(), p
	})
}

func (p *process) awaitRecords(count int) {
	p.t.Helper()
	p.await(fmt.Sprintf("has %d records", count), func() bool { return len(p.printed()) >= count })
}

// awaitExit waits for 30 seconds, which is less than a client retries a request.
func (p *process) awaitExit() {
	p.t.Helper()
	wait.UntilState(p.t, p.name+" exits", func() (bool, any) { return p.hasEnded(), p })
}

// stop ends a consumer or a worker gracefully.
func (p *process) stop() {
	p.t.Helper()
	check(p.t, p.cmd.Process.Signal(syscall.SIGTERM))
	_ = p.stdin.Close() // already closed if the driver has exited
	if p.awaitExit(); !p.cmd.ProcessState.Success() {
		p.t.Fatalf("%v after SIGTERM: %v", p.cmd.ProcessState, p)
	}
}

func (p *process) kill() {
	p.t.Helper()
	check(p.t, p.cmd.Process.Kill())
	p.awaitExit()
}

// output returns what a program prints.
func output(t testing.TB, program string, args ...string) string {
	t.Helper()
	return outputOf(t, exec.CommandContext(t.Context(), program, args...))
}

func outputOf(t testing.TB, cmd *exec.Cmd) string {
	t.Helper()
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%v: %v\n%s%s", cmd, err, out, &stderr)
	}
	return strings.TrimSpace(string(out))
}

func copyFile(t testing.TB, file, dir string) {
	t.Helper()
	text, err := os.ReadFile(file)
	check(t, err)
	check(t, os.WriteFile(filepath.Join(dir, filepath.Base(file)), text, 0o600))
}

func absolute(t testing.TB, path string) string {
	t.Helper()
	path, err := filepath.Abs(path)
	check(t, err)
	return path
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
