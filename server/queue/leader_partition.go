package queue

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/internal/base/wake"
	"github.com/chroniklog/chronik/server/internal/metadata/format"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/queue/internal/delivery"
	"github.com/chroniklog/chronik/server/queue/internal/statelog"
	"github.com/chroniklog/chronik/server/queue/staterecord"
	"github.com/chroniklog/chronik/server/shard"
	"github.com/chroniklog/chronik/server/telemetry"
	"github.com/chroniklog/chronik/server/topicconfig"
)

// Limits of each queue and partition.
const (
	// MaxDelayed limits the records in memory that are delayed or wait for their key. Further ones are
	// left in the log until they are due.
	MaxDelayed = 100_000
	// MaxDead limits the dead records that can be redriven. Beyond it, the oldest are forgotten.
	MaxDead = 1_000_000
	// maxHeld is how many records whose dead letter has failed do not count as locked.
	maxHeld = 10_000
)

// stateTimeout limits loading and writing a state. It allows for a failover of the state's log.
const stateTimeout = 15 * time.Second

// errSuperseded ends a ledPartition whose leadership has changed.
var errSuperseded = fmt.Errorf("%w: the partition's leader or its queue has changed", server.ErrNotLeader)

// ledPartition runs the state machine of one queue and partition for one leadership. It has
// goroutines only while it loads, writes its state, writes dead letters or filters a backlog.
type ledPartition struct {
	l  *Leader
	id Partition
	leadership
	shared *ledQueue
	ctx    context.Context // ends when the partition stops
	cancel context.CancelFunc
	loaded chan struct{} // closed when loading has ended, also by an error

	wakeAt      atomic.Int64               // when the state machine has work, in Unix nanoseconds
	rests       atomic.Int64               // the sweeps that may omit the partition
	confirmed   atomic.Pointer[time.Time]  // when the last successful check of the leadership began
	pausedUntil atomic.Pointer[time.Time]  // see HandOver
	gate        atomic.Pointer[permitGate] // of its lane

	mu       sync.Mutex
	stopped  error // not nil: the state must not be used
	state    *delivery.State
	queue    *Queue
	now      int64
	open     bool // Acquire may have found a record at the last leave
	draining bool // for a planned promotion
	budget   delivery.Budget
	usage    delivery.Usage                // as last reported to the node
	traced   map[uint64]telemetry.Delivery // by lease

	logStart    int64 // as last seen
	end         int64 // of the readable log, as last seen
	written     int64 // the same end, including open transactions
	cache       batchCache
	background  bool  // see examineInBackground
	examineErr  error // why the log could not be examined; returned until examineNext
	examineNext int64
	forgetNext  int64
	removals    removalScan
	erasure     erasure
	results     pendingResults
	latest      latestScan
	waiters     map[int64]*jobWaiters // by offset

	filter   *recordFilter // nil: all records match
	scan     scanState
	scanning bool // runScan is running

	matches    *server.MatchWatch // nil: the partition examines every record
	idle       bool               // matches reports the next record that needs to be examined
	quiet      bool               // the last sweep found isQuiet, and no new record
	unwatchLog func()             // see watchLog
	retention  time.Duration      // of the topic, at the last sweep

	storesLocks bool // all nodes can load them

	session  *statelog.Session
	writing  bool
	flushed  *writeRound // of the changes that are being written
	upcoming *writeRound // of the later changes; nil if nobody waits for them

	lettering    bool
	letterDenial string        // the last one that was audited; belongs to writeLetters
	lettersEnded chan struct{} // closed when attempts to write dead letters end; nil if nobody waits
}

func newLedPartition(l *Leader, id Partition, current leadership, shared *ledQueue) *ledPartition {
	p := &ledPartition{l: l, id: id, leadership: current, shared: shared, loaded: make(chan struct{})}
	p.ctx, p.cancel = context.WithCancel(l.ctx)
	p.cache.nodeBytes, p.cache.memory = &l.cachedBytes, l.o.MemoryBytes
	p.wakeAt.Store(delivery.Never)
	p.chooseGate("")
	p.initResults()
	return p
}

func (p *ledPartition) String() string {
	return fmt.Sprintf("queue %s in %s/%d", p.id.Queue, p.topic, p.id.Index)
}

func (p *ledPartition) load() {
	defer close(p.loaded)
	if err := p.loadState(); err != nil {
		p.stop(p.unavailable("load", err))
	} else if p.enter() == nil {
		p.leave() // stores the origin of a new state
	}
}

func (p *ledPartition) loadState() error {
	ctx, cancel := context.WithTimeout(p.ctx, stateTimeout)
	defer cancel()
	key := statelog.Key{Queue: p.queueID, Topic: p.id.TopicID, Partition: p.id.Index, Generation: p.origin.Generation}
	offsets, err := p.offsets() // before the state is opened, which takes a write
	if err != nil {
		return err
	}
	session, stored, err := p.l.states.Open(ctx, key, p.epoch)
	if err != nil {
		return err
	}
	if len(stored) > 0 && stored[0].Number < 0 && !p.l.catalog.entries.Allows(format.JobOutcomes) {
		if err := p.l.catalog.Sync(ctx); err != nil { // a node that only lags must not drop the additions
			return err
		}
	}
	q, current, err := p.l.leadershipOf(p.id)
	if err != nil || current != p.leadership {
		return errSuperseded
	}
	pages := make([]delivery.Page, len(stored))
	for i, page := range stored {
		pages[i] = delivery.Page(page)
	}
	start := delivery.Session{
		Number: session.Number, Epoch: p.epoch, Seed: rand.Uint64(), Now: p.l.o.Now().UnixNano(),
		Origin: p.origin.Offset, LogEnd: offsets.LogEnd,
	}
	if start.Origin < 0 {
		start.Origin = offsets.LogStart
	}
	if epoch, ok := delivery.StoredEpoch(pages); ok {
		end, err := p.epochEnd(epoch)
		if err != nil {
			return err
		}
		start.LogEnd = min(start.LogEnd, end)
	}
	var state *delivery.State
	if p.mayLackWrites() && !delivery.Intact(pages) {
		p.l.o.Logger.Error("a part of a queue's state was lost to damage, so its jobs are delivered again", "partition", p.String())
		state = delivery.Restart(p.config(q), start, pages)
	} else {
		state, err = delivery.Load(p.config(q), start, pages)
		if err != nil {
			return err
		}
	}
	if _, erases := p.l.logs.PurgedTo(p.topic, p.id.Index); erases && len(pages) == 0 {
		if len(p.l.catalog.jobTopics(q)) == 0 { // No earlier state has left letters or results to erase.
			state.SetErased(offsets.HighWatermark)
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.erasure.swept, p.erasure.settling, p.erasure.settled = state.Erased(), state.Erased(), state.Erased()
	p.session, p.state, p.queue = session, state, q
	p.chooseGate(q.Settings.lane(p.topic))
	p.noteOffsets(offsets)
	p.adoptFilter()
	p.watchMatches()
	return nil
}

// mayLackWrites reports whether damaged records of any queue's state were set aside.
func (p *ledPartition) mayLackWrites() bool {
	topic, err := p.l.o.Cluster.Topic(staterecord.Topic)
	return err == nil && len(p.l.o.Cluster.TopicLimits(topic).Losses) > 0
}

func (p *ledPartition) config(q *Queue) delivery.Config {
	s := &q.Settings
	topic, _ := p.l.o.Cluster.TopicByID(p.id.TopicID) // the partition stops if it is gone
	return delivery.Config{
		Lock: s.Lock, MaxDeliveries: s.MaxDeliveries, MaxLocked: s.MaxLocked, MaxDelayed: MaxDelayed, MaxDead: MaxDead, MaxHeld: maxHeld,
		Backoff: s.Backoff, OrderByKey: s.OrderByKey, DeadLetters: s.DeadLetterTopic != "", Mutation: p.l.o.Mutation,
		Timeout: s.Timeout, MaxAge: s.MaxAge, Mirrored: topic.Configs[topicconfig.Mirror] != "",
		Outcomes: p.l.catalog.entries.Allows(format.JobOutcomes), Filter: s.filterID(),
		StoresLocks: p.l.catalog.entries.Allows(format.StoredLocks),
	}
}

// unavailable turns the failure of an operation into one of the errors that the Leader documents.
func (p *ledPartition) unavailable(operation string, err error) error {
	switch {
	case err == errSuperseded:
		return err
	case errors.Is(err, partition.ErrOffsetNotAvailable):
		return fmt.Errorf("%s %s: %w: %v", operation, p, shard.ErrLoading, err)
	case errors.Is(err, statelog.ErrFenced), errors.Is(err, server.ErrNotLeader), errors.Is(err, server.ErrNoLeader):
		return fmt.Errorf("%s %s: %w: %v", operation, p, server.ErrNotLeader, err)
	}
	return fmt.Errorf("%s %s: %w: %v", operation, p, shard.ErrUnavailable, err)
}

// enter locks a partition that has finished loading, and applies the current settings and time.
func (p *ledPartition) enter() error {
	p.mu.Lock()
	return p.enterLocked()
}

// enterLocked is enter for a caller that holds the mutex. It unlocks it on an error.
func (p *ledPartition) enterLocked() error {
	if err := p.stopped; err != nil {
		p.mu.Unlock()
		return err
	}
	if q, ok := p.l.catalog.Lookup(p.id.Queue); ok && q != p.queue && q.ID == p.queueID {
		if q.Settings.ReadUncommitted != p.queue.Settings.ReadUncommitted {
			p.cache.clear()
		}
		was := &p.queue.Settings
		p.queue = q
		p.state.Configure(p.config(q))
		if q.Settings.Where != was.Where {
			p.adoptFilter()
		}
		if s := &q.Settings; s.Where != was.Where || s.Paused != was.Paused || s.ReadUncommitted != was.ReadUncommitted {
			p.watchMatches()
		}
		p.chooseGate(q.Settings.lane(p.topic))
		if was.RateLimit != nil {
			p.gate.Load().open() // the limit may have been raised
		}
		p.latest = latestScan{}
		p.wakeAllWaiters()
		p.l.watchers.notify(p.id)
	}
	p.draining = p.l.catalog.availability().draining
	p.rests.Store(0)
	p.now = p.l.o.Now().UnixNano()
	p.renewBudget()
	p.allowStoredLocks()
	p.state.Advance(p.now)
	return nil
}

// allowStoredLocks applies the end of a rolling upgrade to a state that was loaded during it.
func (p *ledPartition) allowStoredLocks() {
	if !p.storesLocks && p.l.catalog.entries.Allows(format.StoredLocks) {
		p.storesLocks = true
		p.state.Configure(p.config(p.queue))
	}
}

// leave starts the work that the state machine asks for, unlocks the partition and wakes its watchers.
func (p *ledPartition) leave() {
	p.followFilter()
	p.followErasures()
	p.followResults()
	p.wakeWaiters(p.state.TakeTouched())
	if !p.writing && p.mustWrite() {
		p.writing = true
		p.l.wg.Go(p.writeState)
	}
	if !p.lettering && p.state.LettersDue() {
		p.lettering = true
		p.l.wg.Go(p.writeLetters)
	}
	p.reportUsage(p.state.Usage())
	canUnpark := p.state.CanUnpark()
	wakeAt := p.state.WakeAt()
	p.wakeAt.Store(wakeAt)
	p.l.wakeBy(wakeAt)
	events := p.state.TakeEvents()
	if events.Released+events.LocksExpired > 0 {
		p.latest.repeat()
	}
	p.shared.totals.add(events, p.now)
	p.cache.limit()
	wasOpen := p.open
	mayFindMore := p.state.Next() < p.end && !p.state.Stalled() && p.examineErr == nil && !p.scanning
	p.open = p.mayDeliver() && (p.state.Ready() > 0 || canUnpark || mayFindMore)
	opened := p.open && !wasOpen && !p.gate.Load().postpone(p.id)
	ended := p.takeTraced()
	p.mu.Unlock()
	if opened {
		p.l.watchers.notify(p.id)
	}
	for i := range ended {
		ended[i].Export(p.l.o.Tracer)
	}
}

// mustWrite lets progress over filtered records wait, or each write to a topic would cause one for each of its queues.
func (p *ledPartition) mustWrite() bool {
	return p.state.Dirty() && (p.filter == nil || p.upcoming != nil || !p.state.OnlySkipped())
}

func (p *ledPartition) mayDeliver() bool {
	return !p.queue.Settings.Paused && !p.draining && p.results.failure == nil && p.state.HasRoom()
}

func (p *ledPartition) stopIfSuperseded() bool {
	_, current, err := p.l.leadershipOf(p.id)
	if err == nil && current == p.leadership {
		return false
	}
	p.stop(errSuperseded)
	return true
}

// stop drops the state. Requests that wait for it fail with cause, and the next one loads it again.
func (p *ledPartition) stop(cause error) {
	p.cancel()
	p.mu.Lock()
	if p.stopped != nil {
		p.mu.Unlock()
		return
	}
	p.stopped = cause
	p.unwatchMatches()
	_ = p.watchLog() // only starting a watch can fail
	wasLoaded := p.state != nil
	p.reportUsage(delivery.Usage{})
	p.l.memory.partitions.Add(-1)
	p.cache.clear()
	p.flushed.end(cause)
	p.upcoming.end(cause)
	p.flushed, p.upcoming = nil, nil
	p.endLetterWait()
	p.abandonResults(cause)
	p.abandonTraced()
	p.gate.Load().forget(p.id)
	p.l.mu.Lock()
	delete(p.l.led, p.id)
	p.l.unloaded.Store(true)
	p.l.mu.Unlock()
	p.mu.Unlock()
	// After a failed load, watchers would start the next one without a pause.
	if wasLoaded || cause == errSuperseded {
		p.l.watchers.notify(p.id)
	}
}

// writeRound lets the requests whose changes are in the same write wait for it.
type writeRound struct {
	done chan struct{}
	err  error
}

// end completes a round, if there is one.
func (r *writeRound) end(err error) {
	if r != nil {
		r.err = err
		close(r.done)
	}
}

// wait returns when the changes are durable. A nil round has none.
func (r *writeRound) wait(ctx context.Context) error {
	if r == nil {
		return nil
	}
	if !wake.Wait(ctx, r.done) {
		return fmt.Errorf("store the queue's state: %w: %w", shard.ErrUnavailable, context.Cause(ctx))
	}
	return r.err
}

// currentRound returns the round that makes all changes so far durable, or nil if they are.
func (p *ledPartition) currentRound() *writeRound {
	if !p.state.Dirty() {
		return p.flushed
	}
	if p.upcoming == nil {
		p.upcoming = &writeRound{done: make(chan struct{})}
	}
	return p.upcoming
}

// writeState writes until nothing has changed. The changes made during one write share the next.
func (p *ledPartition) writeState() {
	if p.enter() != nil {
		return
	}
	for p.mustWrite() {
		round := p.currentRound()
		changed, complete := p.state.Flush(statelog.MaxWriteBytes)
		if complete {
			p.flushed, p.upcoming = round, nil
		}
		p.leave()
		if err := p.writePages(changed); err != nil {
			if p.ctx.Err() == nil {
				p.l.o.Logger.Warn("cannot store a queue's state",
					"queue", p.id.Queue, "topic", p.topic, "partition", p.id.Index, "error", err)
				p.stop(p.unavailable("store", err))
			}
			return
		}
		if p.enter() != nil {
			return
		}
		p.state.Stored()
		p.flushed.end(nil)
		p.flushed = nil
	}
	p.writing = false
	p.leave()
}

func (p *ledPartition) writePages(changed []delivery.Page) error {
	pages := make([]statelog.Page, len(changed))
	for i, page := range changed {
		pages[i] = statelog.Page(page)
	}
	ctx, cancel := context.WithTimeout(p.ctx, stateTimeout)
	defer cancel()
	return p.session.Write(ctx, pages)
}
