package model

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	apiclient "github.com/chroniklog/chronik/server/client"
)

const (
	// A promotion waits a quarter of fenceLease for open Kafka transactions, and those last up to 2 seconds.
	fenceLease = 10 * time.Second
	// spareSwitches may fail after the last fault, while the clusters recover from it.
	spareSwitches = 2
)

// switchPhases adds the stages of the source's fence to promotionPhases. A stage is its own index.
func switchPhases() []string {
	return slices.Insert(promotionPhases(), 1, "draining", "closing", "fenced", "sealed")
}

func somePhases(rng *rand.Rand) []string {
	return slices.DeleteFunc(switchPhases(), func(string) bool { return rng.IntN(4) > 0 })
}

func newFailoverPlan(rng *rand.Rand) mirrorPlan {
	m := mirrorPlan{whole: true, late: rng.IntN(3) == 0, forced: rng.IntN(2) == 0, kills: somePhases(rng)}
	m.throttled = m.forced && rng.IntN(2) == 0
	for range 1 + rng.IntN(3) {
		m.steps = append(m.steps, pick(rng, slices.Sorted(maps.Keys(standbyFaults()))...))
	}
	return m
}

// fenceStage returns the highest stage that a node has applied.
func (c *cluster) fenceStage() (stage int) {
	for _, n := range c.Nodes {
		var fence struct{ Stage int }
		metadata, _, _ := n.Broker.Internals()
		entry, _ := metadata.Entry("fence", "fence")
		_ = json.Unmarshal(entry.Value, &fence) // Without a fence, the stage is 0.
		stage = max(stage, fence.Stage)
	}
	return stage
}

// load is the clients of a source during a promotion. They never learn the new address.
type load struct {
	history *history
	jobs    *jobModel
	active  context.Context
	cancel  context.CancelFunc
	workers sync.WaitGroup
}

func (r *run) newLoad(h *history, m *jobModel) *load {
	l := &load{history: h, jobs: m}
	l.active, l.cancel = context.WithCancel(r.ctx)
	return l
}

func (l *load) start(c *cluster, name string, op operation) {
	for i := range op.workers {
		w := c.r.newWorker(c.label+"-"+name, i)
		w.active, w.cluster, w.history, w.jobs = l.active, c, l.history, l.jobs
		l.workers.Go(func() { op.run(w) })
	}
}

func (l *load) stop() {
	l.cancel()
	l.workers.Wait()
}

// startLoad runs jobs and transactions, and those of the seed's operations that can end at a read-only cluster.
func (s *standby) startLoad() *load {
	l := s.r.newLoad(s.r.history, s.r.jobs)
	for _, name := range []string{"append", "queue", "transaction"} {
		l.start(s.source, name, operations()[name])
	}
	for _, name := range []string{"idempotent", "upload", "events", "sequence", "large-rows", "kafka-produce", "kafka-transaction", "move-leader"} {
		if s.r.uses(name) {
			l.start(s.source, name, operations()[name])
		}
	}
	if s.r.uses("trim") {
		l.start(s.source, "trim", operation{1, frequentTrims})
	}
	if s.r.uses("schedule") {
		l.start(s.source, "schedule", operation{2, scheduleClients})
	}
	return l
}

// frequentTrims move a start until just before the fence.
func frequentTrims(w *worker) {
	for w.next(100) {
		_ = w.trim(w.active, partitionID{events, 0}, 0.5) // faults make requests fail
	}
}

// failOver promotes a standby that has followed the whole run. It returns the model of the queue there.
func (s *standby) failOver() *jobModel {
	r := s.r
	s.verifyCaughtUp()
	s.awaitState()
	began, l := time.Now(), s.startLoad()
	defer l.stop()
	r.wait(millis(s.rng, 500, 1200))
	if s.rng.IntN(2) == 0 && r.plan.mutation == "" {
		s.disturb(s.anyNode(), "the load")
	}
	model := r.jobs
	if s.plan.forced {
		model = s.force(l)
	} else {
		s.switchOver(l)
	}
	r.workers.Wait()
	r.clock.jump(longDelay)
	r.expireTransactions()
	s.aside = *s.readSetAside()
	s.verifyWholeTransactions()
	s.verifyPromoted()
	s.verifyCopy()
	s.verifyCursors()
	s.verifyTransactionIDs(began)
	s.reuseJobOffsets(model)
	s.verifyWork(model)
	if s.plan.forced { // The source is unchanged, and its state gets further ahead of what the failback keeps.
		r.verifyQueue("the former source", s.source.client, r.jobs)
	}
	return model
}

// force ends the load. Like a backup, the standby has all that preceded one time, and nothing that followed another.
func (s *standby) force(l *load) *jobModel {
	if s.plan.throttled {
		s.configure(16 << 10)
		s.r.wait(millis(s.rng, 1500, 2500))
	}
	s.forcePromotion()
	ended := time.Now()
	s.r.wait(millis(s.rng, 100, 500))
	l.stop()
	reported := s.reportedState()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.noteState(reported)
	s.r.note("  the state was copied up to %s", timestamp(s.stateAt))
	return l.jobs.inBackup(savedBackup{began: s.stateAt, ended: ended})
}

// switchOver repeats a planned promotion that a fault has ended, and then ends the load. Workers poll both clusters.
func (s *standby) switchOver(l *load) {
	r, w := s.r, s.r.newWorker(s.label+"-switch", 0)
	w.cluster, w.history = s.source, l.history
	l.start(s.cluster, "early", operation{1, workOnJobs})
	probe := func() error { _, res := w.appendTo(partitionID{feed, w.rng.Int32N(feedPartitions)}); return res.err() }
	for left := len(s.plan.kills) + spareSwitches; !s.tryPromotion(object{"timeout_ms": retention.Milliseconds()}, func() {}); left-- {
		r.wait(0)
		r.note("  the promotion has failed: %v", s.promotion.Blockers)
		if left == 0 {
			r.violate("no recovery: the promotion is %+v", s.promotion)
		}
		r.await("the source accepts writes after a failed promotion", probe)
	}
	r.await("the promoted cluster accepts a write", func() error {
		if s.firstWrite().IsZero() {
			return fmt.Errorf("its clients had %s", s.local.summary())
		}
		return nil
	})
	r.wait(millis(s.rng, 200, 500))
	l.stop()
	opened := s.firstWrite()
	if late := l.history.matching(func(w *write) bool { return w.outcome == acknowledged && w.began.After(opened) }); len(late) > 0 {
		r.report("the former source", []violation{{"two writers: the standby had accepted a write at " + timestamp(opened), late[:1]}})
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.noteState(r.clock.now())
}

// firstWrite returns when the standby first acknowledged a write, or the zero time.
func (s *standby) firstWrite() (first time.Time) {
	for _, w := range s.local.matching(func(w *write) bool { return w.outcome == acknowledged }) {
		if first.IsZero() || w.ackedAt.Before(first) {
			first = w.ackedAt
		}
	}
	return first
}

// disturb breaks a node of the standby, the source or the link for a while. The source must have no other faults.
func (s *standby) disturb(id int32, during string) {
	c := pick(s.rng, s.cluster, s.source)
	if c == s.source {
		id = pick(s.rng, c.controller(), s.anyNode())
	}
	kind := pick(s.rng, "crash", "crash", "crash-all", "pause", "isolate", "cut-source")
	s.r.note("  %s %d: fault %s during %s", c.label, id, kind, during)
	fenced := s.source.fenceStage() > 0
	switch kind {
	case "crash":
		c.Crash(s.rng.Uint64(), c.node(id))
		defer c.startNodes(id)
	case "crash-all":
		c.Crash(s.rng.Uint64(), c.Nodes...)
		defer c.startNodes(1, 2, 3)
	case "pause":
		defer c.node(id).Pause()()
	case "isolate":
		c.network.CutOff(c.node(id))
		defer c.network.Mend()
	default:
		defer s.cutSource()()
	}
	if s.rng.IntN(6) == 0 && fenced { // A fence expires unless it is sealed.
		sleep(s.ctx, fenceLease)
	}
	s.idle(100, 1500)
}

// controller returns node 1 during an election.
func (c *cluster) controller() int32 { return max(c.node(1).Node().MetadataStatus().Leader, 1) }

// resumeDiverged has the standby set the records of its stopped partitions aside.
func (s *standby) resumeDiverged() {
	s.runVerify(func(p partitionID) bool { return p.topic == table }) // It stops the others that differ.
	s.awaitStatus("the diverged partitions have stopped", func(m *apiclient.Mirror) error {
		if m.StoppedPartitions == 0 {
			return fmt.Errorf("%+v", m.Topics)
		}
		return nil
	})
	s.change("POST "+mirrorPath+"/resume", object{})
	s.awaitState()
}

func stateTime(m *apiclient.Mirror) time.Time {
	for _, status := range m.Sync {
		if status.Kind == "state" {
			return status.SyncedAt
		}
	}
	return time.Time{}
}

// noteState takes a time of the nodes. It is called with mu held.
func (s *standby) noteState(reported time.Time) {
	if at := s.r.clock.realTime(reported); at.After(s.stateAt) {
		s.stateAt = at
	}
}

// awaitState returns once the standby claims to have all that the source has now.
func (s *standby) awaitState() *apiclient.Mirror {
	now := s.r.clock.now()
	m := s.awaitStatus("the state is copied", func(m *apiclient.Mirror) error {
		if stateTime(m).Before(now) {
			return fmt.Errorf("%+v; %s", m.Sync, m.Error)
		}
		return nil
	})
	s.r.wait(0)
	s.checkStatus(m)
	return m
}

// reportedState returns the time from which a forced promotion says that jobs run again. It is zero if that is unknown.
func (s *standby) reportedState() time.Time {
	for _, warning := range s.promotion.Warnings {
		if text, ok := strings.CutSuffix(warning, "; later jobs run again"); ok {
			at, err := time.Parse(time.RFC3339, text[strings.LastIndex(text, " ")+1:])
			if err == nil || strings.Contains(text, "unknown") {
				return at
			}
		}
	}
	s.r.violate("false report: no warning has the time of the state: %q", s.promotion.Warnings)
	return time.Time{}
}
