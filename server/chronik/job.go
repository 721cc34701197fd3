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
)

var errAborted = errors.New("the worker was stopped")

// job is the process that "queue work" runs for one record.
type job struct {
	record   *client.QueueRecord
	process  *exec.Cmd
	startErr error
	// stop ends the process and its children. wait then returns the cause.
	stop context.CancelCauseFunc
	// stoppedAt and cause are written by exec's call of Cancel, and read after Wait.
	stoppedAt time.Time
	cause     error
}

// startJob starts a command with the record's value on stdin. abort stops it.
func startJob(abort context.Context, command []string, queue string, r *client.QueueRecord, streams Streams) *job {
	ctx, stop := context.WithCancelCause(abort)
	p := exec.CommandContext(ctx, command[0], command[1:]...)
	j := &job{record: r, process: p, stop: stop}
	if r.SchemaError != "" { // the command expects JSON
		return j
	}
	decoded, err := r.Record()
	if err != nil {
		j.startErr = fmt.Errorf("%s: %w", j, err)
		return j
	}
	p.Stdin, p.Stdout, p.Stderr = bytes.NewReader(decoded.Value), streams.Out, streams.Err
	// If the worker is killed while it writes to a pipe, the command takes a part of the value for all of it.
	if f := unlinkedFile(decoded.Value); f != nil {
		defer f.Close()
		p.Stdin = f
	}
	p.Env = jobEnvironment(os.Environ(), queue, r, decoded.Key)
	p.SysProcAttr, p.WaitDelay = ownProcessGroup(), stopGrace
	p.Cancel = func() error {
		if j.stoppedAt, j.cause = time.Now(), context.Cause(ctx); errors.Is(j.cause, context.Canceled) && abort.Err() != nil {
			j.cause = errAborted
		}
		return terminateGroup(p.Process)
	}
	if err := p.Start(); err != nil {
		j.startErr = fmt.Errorf("cannot start the command: %w", err)
	}
	return j
}

// wait returns nil if the command exited with 0. A command that was stopped fails whatever its exit code, because it
// may have exited before it was done.
func (j *job) wait() error {
	defer j.stop(nil)
	if j.startErr != nil {
		return j.startErr
	}
	if reason := j.record.SchemaError; reason != "" {
		return fmt.Errorf("cannot decode the value: %.200s", printable(reason))
	}
	err := j.process.Wait()
	if j.cause != nil {
		killGroup(j.process.Process, j.stoppedAt.Add(stopGrace))
		return j.cause
	}
	if errors.Is(err, exec.ErrWaitDelay) { // it succeeded, and left a child that holds stdin open
		return nil
	}
	return err
}

func (j *job) String() string {
	return fmt.Sprintf("%s/%d offset %d", j.record.Topic, j.record.Partition, j.record.Offset)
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
