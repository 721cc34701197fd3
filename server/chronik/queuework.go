package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"sync"
	"syscall"
)

const maxConcurrency = 1000

// QueueWorkCmd processes the records of a queue with a command.
type QueueWorkCmd struct {
	Remote          `embed:""`
	Name            string       `arg:"" name:"queue" help:"Name of the queue."`
	Command         []string     `arg:"" name:"command" help:"Program and its arguments, after --."`
	Topics          []string     `name:"topic" short:"t" placeholder:"TOPIC" help:"Create the queue on this topic if the queue does not exist. Repeatable."`
	Concurrency     count        `name:"concurrency" short:"c" default:"1" placeholder:"N" help:"Number of commands to run at the same time, up to 1000."`
	Lock            milliseconds `name:"lock" placeholder:"DURATION" help:"How long a record stays locked after this worker fails. Default: the queue's setting."`
	Timeout         milliseconds `name:"timeout" placeholder:"DURATION" help:"Time limit of each command. The lower of this and the queue's limit applies."`
	ShutdownTimeout milliseconds `name:"shutdown-timeout" placeholder:"DURATION" help:"How long running commands may continue after Ctrl-C or SIGTERM. Default: no limit."`
	WorkerName      nonEmpty     `name:"worker-name" placeholder:"NAME" help:"Name that the queue and its jobs show for this worker. Default: HOSTNAME:PID."`
	Traceback       bool         `name:"traceback" help:"Store the end of a failed command's stderr with its job. Commands then write their stderr to a pipe."`
	Decode          bool         `name:"decode" help:"Pass Avro, Protobuf and JSON Schema records to the command as JSON."`
	ExitWhenEmpty   bool         `name:"exit-when-empty" help:"Exit when the queue has no waiting, locked or delayed records."`
	Quiet           bool         `name:"quiet" short:"q" help:"Print only errors to stderr."`
	Retry           `embed:""`
}

// Help shows examples.
func (QueueWorkCmd) Help() string {
	return `Runs the command once for each record, without a shell, with the record's value on stdin. The
lock is renewed while the command runs. Exit code 0 accepts the record. Any other releases it,
so that it is retried after the queue's backoff or, at the delivery limit, is dead. A record
can be delivered more than once. With --traceback, "chronik queue job" shows the last 4 KiB of a
failed command's stderr.

If the queue has a --result-ttl, the command's stdout is also the job's result: as it is if it
is JSON, null if it is empty, and otherwise a string. If it exceeds 256 KiB, is not UTF-8, or is
kept open by a child process, the job is accepted without a result.

The command's environment has CHRONIK_JOB_QUEUE, CHRONIK_JOB_TOPIC, CHRONIK_JOB_PARTITION,
CHRONIK_JOB_OFFSET, CHRONIK_JOB_TIMESTAMP, CHRONIK_JOB_DELIVERY, CHRONIK_JOB_HEADERS (JSON),
CHRONIK_JOB_KEY and CHRONIK_JOB_KEY_ENCODING (utf8 or base64).

With --decode, a value or key that has a schema is passed as JSON, and CHRONIK_JOB_SCHEMA_ID is
the value's schema id. If a value cannot be decoded, the delivery fails without a command.

If the lock is lost, the command and its child processes get SIGTERM, and SIGKILL 5s later.
At the time limit, SIGKILL follows after 0.3s, so that the command never overlaps its retry.

After Ctrl-C or SIGTERM, the worker waits for the running commands. A second signal stops
them and releases their records without counting the delivery. So does --shutdown-timeout,
which stops them as the time limit does. The worker then exits within 3s, and names the records
whose outcomes it could not send. If the command cannot be started, the worker exits with 1.

Examples:

    chronik queue work workers --topic jobs -- ./resize.sh --width 800
    chronik queue work workers --concurrency 8 --shutdown-timeout 25s -- python3 job.py
    chronik queue work workers --exit-when-empty -- cat`
}

// Run processes records until it is interrupted or fails.
func (c QueueWorkCmd) Run(ctx context.Context, streams Streams) error {
	if c.Concurrency > maxConcurrency {
		return usagef("--concurrency %d: the maximum is %d; start more workers instead", c.Concurrency, maxConcurrency)
	}
	if _, err := exec.LookPath(c.Command[0]); err != nil {
		return fmt.Errorf("%w\nno shell is used: pass the program and each argument separately, or use -- sh -c 'SCRIPT'", err)
	}
	api, err := c.client(ctx, streams)
	if err != nil {
		return err
	}
	defer api.Close()

	abort, stopJobs := context.WithCancel(context.WithoutCancel(ctx))
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	defer signal.Stop(signals)
	// Copying a command's output to a closed pipe must not kill the worker before it has acknowledged its jobs.
	brokenPipes := make(chan os.Signal, 1)
	signal.Notify(brokenPipes, syscall.SIGPIPE)
	defer signal.Stop(brokenPipes)
	w := &worker{cmd: c, api: api, streams: streams, patience: c.patience(api, streams.Err, c.Quiet)}
	var watcher sync.WaitGroup
	watcher.Go(func() {
		defer stopJobs()
		for _, message := range []string{"waiting for running commands; signal again to stop them", "stopping running commands"} {
			select {
			case <-signals: // the first one also cancels ctx
				if w.running.Load() > 0 {
					w.logf("%s", message)
				}
			case <-abort.Done():
				return
			}
		}
	})
	err = w.run(ctx, abort)
	stopJobs()
	watcher.Wait()
	if err != nil {
		return err
	}
	return w.summary()
}
