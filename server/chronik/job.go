package main

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/chroniklog/chronik/server/client"
)

const (
	jobVariablePrefix = "CHRONIK_JOB_"
	// maxJobVariable keeps a large key or header from exceeding the system's limit, which would stop every worker.
	maxJobVariable = 30 << 10
	// stopGrace is the time between SIGTERM and SIGKILL.
	stopGrace = 5 * time.Second
	// timeoutGrace replaces it at the time limit and at the shutdown timeout, because the command must be gone before its
	// record is delivered again.
	timeoutGrace = 300 * time.Millisecond
)

// job is the process that "queue work" runs for one record.
type job struct {
	worker  *worker
	record  *client.QueueRecord
	process *exec.Cmd
	stderr  *stderrTail   // nil if the command writes directly to the worker's stderr
	stdout  *stdoutResult // nil if the queue keeps no results
	// stoppedAt and cause are written by exec's call of Cancel, and read after Wait.
	stoppedAt time.Time
	cause     error
}

// start starts the command with the record's value on stdin. The end of ctx stops it and its children.
func (w *worker) start(ctx context.Context, r *client.QueueRecord) (client.Task, error) {
	p := exec.CommandContext(ctx, w.cmd.Command[0], w.cmd.Command[1:]...)
	j := &job{worker: w, record: r, process: p}
	if r.SchemaError != "" { // the command expects JSON
		return j, nil
	}
	decoded, err := r.Record()
	if err != nil {
		return nil, err
	}
	p.Stdin, p.Stdout, p.Stderr = bytes.NewReader(decoded.Value), w.streams.Out, w.streams.Err
	// If the worker is killed while it writes to a pipe, the command takes a part of the value for all of it.
	if f := unlinkedFile(decoded.Value); f != nil {
		defer f.Close()
		p.Stdin = f
	}
	if w.cmd.Traceback {
		j.stderr = &stderrTail{out: w.streams.Err}
		to, ended, err := w.pipeTo(j.stderr)
		if err != nil {
			return nil, err
		}
		defer to.Close()
		p.Stderr, j.stderr.ended = to, ended
	}
	if r.MaxResultBytes > 0 {
		j.stdout = &stdoutResult{out: w.streams.Out, limit: r.MaxResultBytes, failed: w.stopFor}
		to, ended, err := w.pipeTo(j.stdout)
		if err != nil {
			return nil, err
		}
		defer to.Close()
		p.Stdout, j.stdout.ended = to, ended
	}
	p.Env = jobEnvironment(os.Environ(), w.cmd.Name, r, decoded.Key)
	p.SysProcAttr, p.WaitDelay = ownProcessGroup(), stopGrace
	p.Cancel = func() error {
		j.stoppedAt, j.cause = time.Now(), context.Cause(ctx)
		err := terminateGroup(p.Process)
		if errors.Is(j.cause, client.ErrJobTimeout) || errors.Is(j.cause, client.ErrShutdown) {
			killGroup(p.Process, j.stoppedAt.Add(timeoutGrace))
		}
		return err
	}
	w.running.Add(1)
	if err := p.Start(); err != nil {
		w.running.Add(-1)
		return nil, fmt.Errorf("cannot start the command: %w", err)
	}
	w.processes.Add(1)
	return j, nil
}

// Wait returns nil if the command exited with 0. A command that was stopped fails whatever its exit code, because it
// may have exited before it was done.
func (j *job) Wait() error {
	if reason := j.record.SchemaError; reason != "" {
		return fmt.Errorf("cannot decode the value: %.200s", printable(reason))
	}
	defer j.worker.processes.Done()
	defer j.worker.running.Add(-1)
	if j.stderr != nil {
		defer j.stderr.await()
	}
	err := j.process.Wait()
	if j.cause != nil {
		killGroup(j.process.Process, j.stoppedAt.Add(stopGrace))
		return j.cause
	}
	if errors.Is(err, exec.ErrWaitDelay) { // it succeeded, and left a child that holds stdin open
		err = nil
	}
	if err == nil && j.stdout != nil {
		j.stdout.await()
	}
	return err
}

// Result implements client.ResultTask.
func (j *job) Result() (json.RawMessage, error) { return j.stdout.result() }

// Traceback returns the end of the command's stderr.
func (j *job) Traceback() string {
	if j.stderr == nil {
		return ""
	}
	return j.stderr.String()
}

// jobEnvironment replaces the job variables of inherited with those of a record.
func jobEnvironment(inherited []string, queue string, r *client.QueueRecord, key []byte) []string {
	env := slices.DeleteFunc(inherited, func(v string) bool { return strings.HasPrefix(v, jobVariablePrefix) })
	set := func(name, value string) { env = append(env, jobVariablePrefix+name+"="+value) }
	set("QUEUE", queue)
	set("TOPIC", r.Topic)
	set("PARTITION", strconv.Itoa(int(r.Partition)))
	set("OFFSET", strconv.FormatInt(r.Offset, 10))
	set("TIMESTAMP", strconv.FormatInt(r.Timestamp, 10))
	set("DELIVERY", strconv.Itoa(r.Delivery))
	if r.SchemaID != 0 {
		set("SCHEMA_ID", strconv.Itoa(int(r.SchemaID)))
	}

	text, encoding := string(key), "utf8"
	if !utf8.Valid(key) || bytes.IndexByte(key, 0) >= 0 { // a variable cannot contain NUL
		text, encoding = base64.StdEncoding.EncodeToString(key), "base64"
	}
	switch {
	case len(text) > maxJobVariable:
		set("KEY_ENCODING", "omitted")
	case key != nil:
		set("KEY", text)
		set("KEY_ENCODING", encoding)
	}
	if headers, err := json.Marshal(append([]client.GroupHeader{}, r.Headers...)); err == nil && len(headers) <= maxJobVariable {
		set("HEADERS", string(headers))
	}
	return env
}
