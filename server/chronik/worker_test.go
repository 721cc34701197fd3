package main

import (
	"strings"
	"testing"

	"github.com/chroniklog/chronik/server/client"
)

func TestUnconfirmedReturnIsNotALostLock(t *testing.T) {
	t.Parallel()
	var stderr strings.Builder
	w := &worker{streams: Streams{Err: &stderr}}
	w.count(client.JobResult{Err: client.ErrShutdown, LockLost: true})
	if !strings.Contains(stderr.String(), "its delivery may count") || w.released.Load() != 1 || w.lost.Load() != 0 {
		t.Errorf("%d released, %d lost: %s", w.released.Load(), w.lost.Load(), &stderr)
	}
}

func TestQuietWorkerPrintsUnconfirmedOutcomes(t *testing.T) {
	t.Parallel()
	var stderr strings.Builder
	w := &worker{cmd: QueueWorkCmd{Quiet: true}, streams: Streams{Err: &stderr}}
	w.report(client.ErrNoResult)
	w.report(client.ErrShutdown)
	if stderr.String() != "chronik: "+client.ErrShutdown.Error()+"\n" {
		t.Error(stderr.String())
	}
}
