package schedule

import (
	"container/heap"
	"context"
	"errors"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/chroniklog/chronik/server/internal/base/wake"
	"github.com/chroniklog/chronik/server/internal/metadata/spaces"
	"github.com/chroniklog/chronik/server/internal/spec/schedulespec"
	"github.com/chroniklog/chronik/server/internal/spec/timetable"
)

const (
	// poll is how often the controller checks whether the clock has jumped.
	poll = 250 * time.Millisecond
	// maxPerTopic limits the attempts in flight for one topic. There is no lower limit than maxSchedules for
	// all topics together, because unavailable topics would use it up.
	maxPerTopic = 256
	// The wait after a failure doubles from minBackoff to maxBackoff. It does not depend on the wall clock.
	minBackoff = 100 * time.Millisecond
	maxBackoff = 15 * time.Second
)

// schedulerFailed ignores the error with which a restore or a fence stops the scheduler.
func (s *Service) schedulerFailed(err error) {
	if s.mayRun() {
		s.warnings.Do(func() { s.o.Logger.Warn("running schedules failed; retrying", "error", err) })
	}
}

func (s *Service) mayRun() bool {
	return !s.meta.RestoreInProgress() && s.meta.ReadOnly().Reason() == ""
}

// scheduler decides when to start attempts. Only its loop uses its fields, except for inbox and restored.
type scheduler struct {
	*Service
	writer   *stateWriter
	group    *errgroup.Group
	inbox    inbox
	restored *restoredLogs

	slots    map[string]*slot
	sleeping wakeHeap
	retrying map[*slot]time.Time
	topics   map[string]*topicLine
	failing  int
}

// slot is the scheduler's view of one schedule. It is sleeping, retrying, or busy.
type slot struct {
	name, id, topic string
	wakeAt          int64
	index           int  // in sleeping; -1 if it is not there
	busy            bool // an attempt is in flight, or waits in a topicLine
	changed         bool // while it was busy
	failing         bool
	backoff         time.Duration
}

// topicLine limits the attempts for one topic.
type topicLine struct {
	running int
	waiting []*slot
}

// inbox collects what other goroutines report to the loop. They never block on it.
type inbox struct {
	mu       sync.Mutex
	changed  map[string]bool // names; empty: all
	finished map[*slot]error
	signal   chan struct{}
}

func (in *inbox) add(note func()) {
	in.mu.Lock()
	note()
	in.mu.Unlock()
	wake.Signal(in.signal)
}

func (in *inbox) take() (changed map[string]bool, finished map[*slot]error) {
	in.mu.Lock()
	defer in.mu.Unlock()
	changed, finished = in.changed, in.finished
	in.changed, in.finished = map[string]bool{}, map[*slot]error{}
	return changed, finished
}

// runScheduler returns when the term ends, a restore begins or ends, or a change of state has failed.
func (s *Service) runScheduler(ctx context.Context, _ uint64) error {
	if !s.mayRun() {
		return s.meta.AwaitCondition(ctx, s.mayRun)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	group, ctx := errgroup.WithContext(ctx)
	sc := &scheduler{
		Service: s, writer: newStateWriter(s.meta), group: group,
		restored: &restoredLogs{partitions: map[restoredPartition]*restoredLog{}},
		inbox:    inbox{changed: map[string]bool{"": true}, finished: map[*slot]error{}, signal: make(chan struct{}, 1)},
		slots:    map[string]*slot{}, retrying: map[*slot]time.Time{}, topics: map[string]*topicLine{},
	}
	s.meta.Watch(spaces.Schedules, func(name string) { sc.inbox.add(func() { sc.inbox.changed[name] = true }) })
	defer s.meta.Watch(spaces.Schedules, nil)
	group.Go(func() error { return sc.writer.run(ctx) })
	sc.loop(ctx)
	cancel()
	s.metrics.schedules.Set(0)
	s.metrics.failing.Set(0)
	return group.Wait()
}

func (sc *scheduler) loop(ctx context.Context) {
	timer := time.NewTimer(poll)
	defer timer.Stop()
	for ctx.Err() == nil && sc.mayRun() {
		var clockMoved <-chan struct{}
		if sc.o.ClockMoved != nil {
			clockMoved = sc.o.ClockMoved()
		}
		changed, finished := sc.inbox.take()
		for sl, err := range finished {
			sc.finish(ctx, sl, err)
		}
		if changed[""] {
			sc.reloadAll(ctx)
		} else {
			for name := range changed {
				sc.reload(ctx, name)
			}
		}
		timer.Reset(sc.startDue(ctx))
		sc.metrics.schedules.Set(float64(len(sc.slots)))
		sc.metrics.failing.Set(float64(sc.failing))
		select {
		case <-timer.C:
		case <-sc.inbox.signal:
		case <-clockMoved:
		case <-ctx.Done():
		}
	}
}

// reloadAll also deletes the state of schedules that were deleted while no scheduler ran.
func (sc *scheduler) reloadAll(ctx context.Context) {
	states := sc.meta.Entries(spaces.ScheduleState) // first, so that each one's definition is older
	for name := range sc.slots {
		sc.reload(ctx, name)
	}
	used := map[string]bool{}
	for _, e := range sc.meta.Entries(spaces.Schedules) {
		d, err := decode(e)
		if err != nil {
			states = nil // any of them may be its state
		} else {
			used[d.ID] = true
		}
		sc.reload(ctx, e.Key)
	}
	for _, e := range states {
		if len(e.Key) == timetable.IDLength && !used[e.Key] {
			sc.deleteState(ctx, e.Key)
		}
	}
}

func (sc *scheduler) deleteState(ctx context.Context, id string) {
	sc.group.Go(func() error {
		_ = sc.writer.store(ctx, id, nil) // the writer reports a failure
		return nil
	})
}

// reload reads a schedule from the metadata, and sets its wake-up time. It ends the wait after a failure.
func (sc *scheduler) reload(ctx context.Context, name string) {
	sl := sc.slots[name]
	if sl == nil {
		sl = &slot{name: name, index: -1}
		sc.slots[name] = sl
	}
	if sl.changed = sl.busy; sl.busy {
		return
	}
	delete(sc.retrying, sl)
	if sl.index >= 0 {
		heap.Remove(&sc.sleeping, sl.index)
	}
	d, err := sc.lookup(name)
	deleted := errors.Is(err, schedulespec.ErrUnknown)
	if sl.id != "" && (deleted || err == nil && d.ID != sl.id) {
		sc.deleteState(ctx, sl.id)
	}
	sc.setFailing(sl, false)
	if deleted {
		delete(sc.slots, name)
		return
	}
	sl.wakeAt = 0 // if it cannot be read, an attempt reports that
	if err == nil {
		sl.id, sl.topic = d.ID, d.Topic
		if table, state, err := sc.timetableOf(d); err == nil {
			sl.wakeAt = table.WakeAt(state)
			sc.setFailing(sl, state.FailureOf(&d.Definition) != nil)
		}
	}
	heap.Push(&sc.sleeping, sl)
}

func (sc *scheduler) setFailing(sl *slot, failing bool) {
	if failing && !sl.failing {
		sc.failing++
	} else if !failing && sl.failing {
		sc.failing--
	}
	sl.failing = failing
}

// startDue starts the attempts whose time has come, and returns how long to sleep.
func (sc *scheduler) startDue(ctx context.Context) time.Duration {
	now, sleep := sc.now(), poll
	for len(sc.sleeping) > 0 && sc.sleeping[0].wakeAt <= now {
		sc.enqueue(ctx, heap.Pop(&sc.sleeping).(*slot))
	}
	if len(sc.sleeping) > 0 {
		sleep = time.Duration(min(sc.sleeping[0].wakeAt-now, poll.Milliseconds())) * time.Millisecond
	}
	elapsed := time.Now()
	for sl, at := range sc.retrying {
		if !at.After(elapsed) {
			delete(sc.retrying, sl)
			sc.enqueue(ctx, sl)
		}
	}
	return sleep
}

func (sc *scheduler) enqueue(ctx context.Context, sl *slot) {
	line := sc.topics[sl.topic]
	if line == nil {
		line = &topicLine{}
		sc.topics[sl.topic] = line
	}
	sl.busy, line.waiting = true, append(line.waiting, sl)
	sc.startWaiting(ctx, sl.topic)
}

func (sc *scheduler) startWaiting(ctx context.Context, topic string) {
	line := sc.topics[topic]
	for ; len(line.waiting) > 0 && line.running < maxPerTopic; line.waiting = line.waiting[1:] {
		sl := line.waiting[0]
		line.running++
		sc.group.Go(func() error {
			err := sc.attempt(ctx, sc.writer, sc.restored, sl.name)
			sc.inbox.add(func() { sc.inbox.finished[sl] = err })
			return nil
		})
	}
	if line.running == 0 {
		delete(sc.topics, topic)
	}
}

// finish handles the end of an attempt.
func (sc *scheduler) finish(ctx context.Context, sl *slot, err error) {
	sl.busy = false
	sc.topics[sl.topic].running--
	sc.startWaiting(ctx, sl.topic)
	if err != nil && ctx.Err() == nil {
		sc.metrics.failures.Inc()
		sc.warnings.Do(func() {
			sc.o.Logger.Warn("a schedule cannot write its record; retrying", "schedule", sl.name, "error", err)
		})
	}
	if err == nil || sl.changed {
		sl.backoff = 0
		sc.reload(ctx, sl.name)
		return
	}
	sc.setFailing(sl, true)
	sl.backoff = min(max(2*sl.backoff, minBackoff), maxBackoff)
	sc.retrying[sl] = time.Now().Add(sl.backoff)
}

// wakeHeap implements heap.Interface, with the earliest wake-up first.
type wakeHeap []*slot

func (h wakeHeap) Len() int           { return len(h) }
func (h wakeHeap) Less(i, j int) bool { return h[i].wakeAt < h[j].wakeAt }

func (h wakeHeap) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].index, h[j].index = i, j
}

func (h *wakeHeap) Push(x any) {
	sl := x.(*slot)
	sl.index, *h = len(*h), append(*h, sl)
}

func (h *wakeHeap) Pop() any {
	last := len(*h) - 1
	sl := (*h)[last]
	sl.index, (*h)[last], *h = -1, nil, (*h)[:last]
	return sl
}
