// Package chaos tests real processes of the real binary from the outside, while fault injectors (nemeses) kill and
// pause the processes, cut them off from the network and damage their files. A checker then compares the responses that
// clients received with the final logs:
//
//   - every acknowledged record is present exactly once, at its offset, unchanged;
//   - offsets are dense, and the replicas' logs are identical byte for byte;
//   - an unacknowledged record is present at most once, and never in part;
//   - a write with an Idempotency-Key that is retried until it is acknowledged is
//     present exactly once, however many nodes were killed;
//   - everything that a reader saw is in the final log;
//   - a record reported as not applied is absent.
//
// # Clients
//
// A Crowd runs every kind of client, each on its own topic:
//
//   - Load writes in three ways and reads partitions.
//   - Tail reads a whole topic with several leaders, by cursor or as an event
//     stream, and must see no gap and no duplicate.
//   - Linear appends with and without expect_offset, queries the end of the log, and
//     reads. Porcupine then checks that the history is linearizable. Its states are
//     hashes of the whole log, as in S2's checker, so they are cheap to compare. A
//     failing history is visualized in the test's artifacts. A plain read may return
//     an old prefix of the log, which the API allows.
//   - Kafka runs idempotent producers and a group. Every record must eventually be
//     acknowledged, no committed record may be read again, and the group must resume
//     within a session timeout.
//
// # Nemeses
//
// Nemeses lists the faults. Links are cut in a Network of proxies between the nodes.
// A full disk needs root, to mount a small file system for one node, and failing syncs
// need strace. If either is unavailable, the test log says so. Unsynced writes are
// never lost here, because SIGKILL leaves them in the page cache. storage/vfs,
// storage/plog and test/servertest cover that case with an in-memory disk.
//
// # Running the tests
//
// "go test" runs a short version, and "make chaos" runs the long one for at least CHAOS_TIME.
// State is wiped between clusters. The seed is logged, and CHRONIK_CHAOS_SEED repeats
// its fault schedule. CHAOS_ONLY selects nemeses, CHAOS_KEEP names a place to keep the
// data directories, and CHRONIK_CHAOS sets how long TestKill kills a single node.
// TestMutants checks that the scenarios detect a disabled safeguard.
package chaos

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/chroniklog/chronik/test/internal/proc"
)

// Build compiles the chronik binary into dir and returns its name.
func Build(dir string) (string, error) {
	bin := filepath.Join(dir, "chronik")
	out, err := exec.Command("go", "build", "-buildvcs=false", "-ldflags=-w", "-o", bin, "github.com/chroniklog/chronik/server/chronik").CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("go build: %w\n%s", err, out)
	}
	return bin, nil
}

// SharedBinary builds chronik once for all tests of a package.
type SharedBinary struct {
	once      sync.Once
	dir, path string
	err       error
}

// Path builds the binary on the first call.
func (b *SharedBinary) Path() (string, error) {
	b.once.Do(func() {
		b.dir, b.err = os.MkdirTemp("", "chronik-binary-")
		if b.err == nil {
			b.path, b.err = Build(b.dir)
		}
	})
	return b.path, b.err
}

// Remove deletes the binary. Call it after the last test.
func (b *SharedBinary) Remove() {
	_ = os.RemoveAll(b.dir) // it is a temporary directory
}

// Process is one running node.
type Process struct {
	URL     string        // of its HTTP listener
	Startup time.Duration // from exec to ready

	run *proc.Process
	log logTail
}

// Serve starts a node on the data directory and returns when it is ready.
// Ports that args do not name are the kernel's choice.
func Serve(ctx context.Context, bin, dir string, args ...string) (*Process, error) {
	begin := time.Now()
	p, ready, err := launch(bin, dir, args...)
	if err != nil {
		return nil, err
	}
	select {
	case p.URL = <-ready:
		p.Startup = time.Since(begin)
		return p, nil
	case <-p.Done():
		return nil, fmt.Errorf("node ended before it was ready: %w\n%s", p.run.Err, p.Log())
	case <-ctx.Done():
		p.Kill()
		return nil, fmt.Errorf("node was not ready in time: %w\n%s", ctx.Err(), p.Log())
	}
}

// launch is Serve that does not wait: ready gets the address of the HTTP listener.
func launch(bin, dir string, args ...string) (p *Process, ready <-chan string, err error) {
	given := args
	args = []string{"serve", "--data-dir", dir, "--log-format", "json"}
	for _, flag := range []string{"--http", "--kafka", "--peer"} {
		if !slices.Contains(given, flag) {
			args = append(args, flag, "127.0.0.1:0")
		}
	}
	args = append(args, given...)
	p, cmd := &Process{log: logTail{ready: make(chan string, 1)}}, exec.Command(bin, args...)
	// Eviction is off unless args has --evict-unhealthy-nodes, because repeated faults lead to probations of minutes.
	// Older releases ignore the variable, but would reject a flag.
	cmd.Env, cmd.Stderr = append(cmd.Environ(), "CHRONIK_EVICT_UNHEALTHY_NODES=false"), &p.log
	p.run, err = proc.Start(cmd, "")
	return p, p.log.ready, err
}

// Kill is SIGKILL; it returns when the process is gone.
func (p *Process) Kill() { p.run.Kill() }

// Stop is SIGTERM; the error tells of an exit code other than 0, or that the
// process had to be killed when ctx ended.
func (p *Process) Stop(ctx context.Context) error {
	err := p.run.Stop(ctx)
	if err != nil && ctx.Err() != nil {
		return fmt.Errorf("%w\n%s", err, p.Log())
	}
	return err
}

// Done is closed when the process has ended.
func (p *Process) Done() <-chan struct{} { return p.run.Done }

// PID is the process id.
func (p *Process) PID() int { return p.run.PID() }

// PID is the process id of a running node.
func (m *Member) PID() int { return m.proc.PID() }

// ExitCode is the process's, after Done; -1 when a signal ended it.
func (p *Process) ExitCode() int { return p.run.Cmd.ProcessState.ExitCode() }

// Log returns the last lines of the node's log.
func (p *Process) Log() string { return p.log.String() }

// Logged returns the lines of the node's log, as far as they are kept, that
// have the message and each of the attributes, written as in JSON.
func (p *Process) Logged(msg string, attributes ...string) (lines []string) {
	p.log.mu.Lock()
	defer p.log.mu.Unlock()
	attributes = append([]string{fmt.Sprintf(`"msg":%q`, msg)}, attributes...)
	for _, line := range p.log.lines {
		if !slices.ContainsFunc(attributes, func(a string) bool { return !strings.Contains(line, a) }) {
			lines = append(lines, line)
		}
	}
	return lines
}

// Signal sends SIGSTOP, SIGCONT and the like.
func (p *Process) Signal(s syscall.Signal) error { return p.run.Cmd.Process.Signal(s) }

const (
	keptLines  = 20000 // of a process's log
	shownLines = 60    // where a test tells of a failure
)

// logTail keeps the last lines of a log.
type logTail struct {
	ready   chan string // gets the HTTP address in the line "ready"
	pending []byte      // an incomplete line

	mu    sync.Mutex
	lines []string
}

func (l *logTail) Write(text []byte) (int, error) {
	for part := range bytes.Lines(text) {
		if l.pending = append(l.pending, part...); bytes.HasSuffix(part, []byte("\n")) {
			l.add(l.pending[:len(l.pending)-1])
			l.pending = l.pending[:0]
		}
	}
	return len(text), nil
}

func (l *logTail) add(line []byte) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.lines) == keptLines {
		l.lines = append(l.lines[:0], l.lines[1:]...)
	}
	l.lines = append(l.lines, string(line))
	var entry struct{ Msg, HTTP string }
	if json.Unmarshal(line, &entry) == nil && entry.Msg == "ready" && len(l.ready) == 0 {
		l.ready <- entry.HTTP
	}
}

// String joins the lines.
func (l *logTail) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Join(l.lines[max(0, len(l.lines)-shownLines):], "\n")
}
