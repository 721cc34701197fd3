package metalog

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chroniklog/chronik/raft"
	"github.com/chroniklog/chronik/server/internal/domain"
)

// runnerRig is the metadata of node 1, and records what a runner does on it.
type runnerRig struct {
	Metadata
	t       *testing.T
	log     *Log
	close   context.CancelFunc
	catchUp chan error // each catch-up waits for its result
	result  chan error // so does each run

	mu      sync.Mutex
	status  raft.Status
	reads   int // of status
	changed chan struct{}
	events  []string
}

func (r *runnerRig) Status() raft.Status {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.reads++
	return r.status
}

func (r *runnerRig) Changed() <-chan struct{} {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.changed
}

func (r *runnerRig) Quorum(context.Context) (raft.Quorum, error) { return raft.Quorum{}, nil }
func (r *runnerRig) Await(context.Context, uint64) error         { return <-r.catchUp }

func (r *runnerRig) elect(leader domain.NodeID, term uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.status = raft.Status{Leader: leader, Term: term}
	close(r.changed)
	r.changed = make(chan struct{})
}

func (r *runnerRig) note(format string, args ...any) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.events = append(r.events, fmt.Sprintf(format, args...))
}

// expect compares the events since its last call. No time passes.
func (r *runnerRig) expect(want ...string) {
	r.t.Helper()
	synctest.Wait()
	r.mu.Lock()
	defer r.mu.Unlock()
	if !slices.Equal(r.events, want) {
		r.t.Errorf("events %q, want %q", r.events, want)
	}
	r.events = nil
}

// lead makes the node the controller, and expects a run.
func (r *runnerRig) lead(term uint64) {
	r.t.Helper()
	r.elect(1, term)
	r.catchUp <- nil
	r.expect(fmt.Sprint("run ", term))
}

func withRunner(t *testing.T, test func(*runnerRig)) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		r := &runnerRig{
			t: t, log: New(&domain.Options{Node: 1}), close: cancel,
			catchUp: make(chan error, 1), result: make(chan error), changed: make(chan struct{}),
		}
		r.log.Open(r)
		go func() {
			r.log.RunAsController(ctx, func(ctx context.Context, term uint64) error {
				r.note("run %d", term)
				defer context.AfterFunc(ctx, func() { r.note("cancel %d", term) })()
				return <-r.result
			}, func(err error) { r.note("failed: %v", err) })
			r.note("closed")
		}()
		r.expect()
		test(r)
		cancel()
		close(r.catchUp)
		close(r.result)
	})
}

func TestRunEndsWithItsTerm(t *testing.T) {
	withRunner(t, func(r *runnerRig) {
		r.lead(1)
		r.elect(1, 1) // a wakeup without a change
		r.expect()
		r.elect(0, 1)
		r.expect("cancel 1")
		r.result <- context.Canceled
		r.expect()
		r.lead(2)
	})
}

func TestRegainedLeadershipWaitsForTheEarlierRun(t *testing.T) {
	withRunner(t, func(r *runnerRig) {
		r.lead(1)
		r.elect(1, 3) // the runner never sees term 2
		r.catchUp <- nil
		time.Sleep(time.Hour)
		r.expect("cancel 1")
		r.result <- nil
		r.expect("run 3")
	})
}

func TestRunnerRetriesAfterAPause(t *testing.T) {
	withRunner(t, func(r *runnerRig) {
		r.elect(1, 1)
		for _, step := range []chan error{r.catchUp, r.result} {
			step <- errors.New("broken")
			r.catchUp <- nil
			r.expect("failed: broken")
			time.Sleep(rerunDelay)
			r.expect("run 1")
		}
	})
}

func TestRunWaitsForTheCache(t *testing.T) {
	withRunner(t, func(r *runnerRig) {
		r.log.Applied(7, nil)
		r.elect(1, 1)
		r.catchUp <- nil
		r.expect()
		r.log.Advance(7)
		r.expect("run 1")
	})
}

func TestControllerReplacedWhileCatchingUpRunsNothing(t *testing.T) {
	withRunner(t, func(r *runnerRig) {
		r.elect(1, 1)
		r.expect()
		r.elect(2, 2)
		r.catchUp <- nil
		r.expect()
	})
}

func TestClosingWaitsForTheRun(t *testing.T) {
	withRunner(t, func(r *runnerRig) {
		r.lead(1)
		r.close()
		r.expect("cancel 1")
		r.result <- context.Canceled
		r.expect("closed")
	})
}

func TestRunnerDoesNotPoll(t *testing.T) {
	withRunner(t, func(r *runnerRig) {
		r.catchUp <- nil
		for term, leader := range []domain.NodeID{2, 1} {
			r.elect(leader, uint64(term+1))
			synctest.Wait()
			before := r.reads
			time.Sleep(time.Hour)
			if r.reads != before {
				r.t.Errorf("%d reads of the status while node %d leads", r.reads-before, leader)
			}
		}
	})
}

func TestReleasedMetadataNeedsNoChangedMethod(t *testing.T) {
	withRunner(t, func(r *runnerRig) {
		l := New(&domain.Options{Node: 2})
		l.Open(struct{ Metadata }{r})
		ctx, cancel := context.WithTimeout(r.t.Context(), time.Minute)
		defer cancel()
		r.catchUp <- nil
		time.AfterFunc(time.Millisecond, func() { r.elect(2, 5) })
		l.RunAsController(ctx, func(_ context.Context, term uint64) error {
			r.note("run %d", term)
			cancel()
			return nil
		}, nil)
		r.expect("run 5")
	})
}
