package model

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chroniklog/chronik/server"
	apiclient "github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/config"
	"github.com/chroniklog/chronik/server/node"
	"github.com/chroniklog/chronik/storage/vfs"
	"github.com/chroniklog/chronik/test/servertest"
)

const (
	mirrorName = "standby"
	mirrorPath = "/v1/mirrors/" + mirrorName
	// localWriter begins the keys and values that clients write to the standby.
	localWriter = "local"
)

func mirroredTopics() []string { return []string{events, expiring, table, input, feed, resized} }

// mirrorPlan is what happens to the standby.
type mirrorPlan struct {
	late    bool     // the mirror is created after trims and compaction have begun
	steps   []string // names in standbyFaults; they run during the source's faults
	forced  bool     // the promotion follows the steps at once, under load. Otherwise it is planned, and ends the run
	rewrite string   // how the source loses copied records before a planned promotion, if it does
	kills   []string // the phases of the promotion in which the controller crashes
	// sourceCrash crashes a node of the source during a planned promotion.
	sourceCrash bool

	// whole makes it a standby of the whole cluster. Either kind of promotion then ends the run, under new load,
	// and kills has the phases that get any fault.
	whole     bool
	adopt     bool // it is the former source
	throttled bool // records lag far behind the source's state before a forced promotion
}

func newMirrorPlan(p plan) mirrorPlan {
	if fixed := mutations()[p.mutation].mirrorPlan; fixed != nil {
		return *fixed
	}
	rng := p.random("mirror")
	if slices.Contains(split(p.operations), "standby") {
		return newFailoverPlan(rng)
	}
	m := mirrorPlan{late: rng.IntN(3) == 0, forced: rng.IntN(3) == 0}
	for range 2 + rng.IntN(3) {
		m.steps = append(m.steps, pick(rng, slices.Sorted(maps.Keys(standbyFaults()))...))
	}
	m.kills = slices.DeleteFunc(promotionPhases(), func(string) bool { return rng.IntN(2) == 0 })
	if !m.forced {
		m.rewrite, m.sourceCrash = pick(rng, "", "", uncleanElection, newTopic), rng.IntN(3) == 0
	}
	if p.steps == 1 { // the short seed of TestSeed
		m = mirrorPlan{steps: []string{"crash"}}
	}
	return m
}

// standby is a cluster that mirrors another. The methods that its goroutines call report violations, but never end the test.
type standby struct {
	*cluster
	source *cluster
	plan   mirrorPlan
	rng    *rand.Rand
	// local has the writes of clients to the standby.
	local *history

	operator    sync.WaitGroup // creates the mirror and injects the faults. After it, the test's goroutine does
	clients     sync.WaitGroup
	stopClients context.CancelFunc
	promoting   atomic.Bool // set before the first request for the promotion
	promotion   apiclient.MirrorPromotion
	aside       logs // what a forced promotion has removed from the logs

	mu sync.Mutex
	// connected is canceled while the standby is cut off from the source.
	connected  context.Context
	disconnect context.CancelFunc
	copied     map[partitionID]int64 // the highest end that a status has shown
	firstStart map[partitionID]int64 // the source did not start above this when the copy began
	stateAt    time.Time             // the latest real time up to which the state was reported as copied
}

func newStandby(r *run, name string, p mirrorPlan) *standby {
	s := &standby{
		plan: p, rng: r.plan.random(name + " faults"), local: newHistory(&r.clock, false),
		copied: map[partitionID]int64{}, firstStart: map[partitionID]int64{},
	}
	s.connected, s.disconnect = context.WithCancel(r.ctx)
	return s
}

func (s *standby) options(r *run) servertest.Option {
	return all(
		servertest.WithConfig(func(c *config.Config) { c.MirrorAllow = []string{"127.0.0.0/8"} }),
		r.smallLimits(func(t *node.Tuning) {
			t.MirrorInterval, t.DialMirror = 200*time.Millisecond, s.dialSource
			if s.plan.whole { // A round takes a tenth of the interval.
				t.MirrorInterval, t.FenceLease = time.Second, fenceLease
			}
			if mutate := mutations()[r.plan.mutation].mirror; mutate != nil {
				mutate(t)
			}
		}))
}

func startStandby(r *run) *standby {
	s := newStandby(r, "standby", r.plan.mirror)
	s.source = r.cluster
	s.cluster = startCluster(r, "standby", s.options(r))
	s.topics = append(mirroredTopics(), groupOffsets)
	r.await("the standby has "+groupOffsets, func() error {
		_, err := s.node(1).Broker.EnsureInternalTopic(r.ctx, server.TopicSpec{
			Name: groupOffsets, Partitions: 2, ReplicationFactor: 3, Configs: map[string]string{"cleanup.policy": "compact"},
		})
		return err
	})
	s.startClients()
	s.operator.Go(s.operate)
	return s
}

func (s *standby) startClients() {
	var ctx context.Context
	ctx, s.stopClients = context.WithCancel(s.ctx)
	s.clients.Go(func() { s.watch(ctx) })
	for i := range 3 {
		s.clients.Go(func() { s.keepWriting(ctx, s.r.newWorker(localWriter, i)) })
	}
}

func (s *standby) close() {
	s.r.cancel()
	s.operator.Wait()
	s.clients.Wait()
}

// dialSource connects through the source's network, so that its crashes and pauses affect the mirror.
func (s *standby) dialSource(ctx context.Context, addr netip.AddrPort) (net.Conn, error) {
	s.mu.Lock()
	connected := s.connected
	s.mu.Unlock()
	if connected.Err() != nil {
		return nil, errors.New("the standby is cut off from the source")
	}
	conn, err := s.source.network.DialContext(ctx, "tcp", addr.String())
	if err == nil {
		context.AfterFunc(connected, func() { _ = conn.Close() })
	}
	return conn, err
}

func (s *standby) operate() {
	if s.plan.late {
		s.idle(1000, 2000)
	}
	s.configure(0)
	topics := len(mirroredTopics())
	if s.r.uses("keys") {
		topics++ // leases
	}
	s.awaitStatus("the standby has all topics", func(m *apiclient.Mirror) error {
		if m.TopicCount < topics || slices.ContainsFunc(m.Topics, func(t apiclient.MirrorTopic) bool { return len(t.Partitions) == 0 }) {
			return fmt.Errorf("%+v", m)
		}
		return nil
	})
	for _, name := range s.plan.steps {
		if s.idle(200, 600) {
			s.r.note("standby: fault %s", name)
			standbyFaults()[name](s)
		}
	}
	if s.plan.forced && !s.plan.whole && s.idle(0, 600) {
		s.forcePromotion()
	}
}

// idle reports whether the run continues after some milliseconds.
func (s *standby) idle(least, most int) bool { return sleep(s.ctx, millis(s.rng, least, most)) }

func (s *standby) anyNode() int32 { return shuffled(s.rng)[0] }

// change repeats a request until it succeeds.
func (s *standby) change(request string, body object) {
	s.r.eventually("the standby accepts "+request, func() error { return s.send(s.ctx, s.anyNode(), request, toJSON(body), jsonType).err() })
}

func (s *standby) configure(throttle int) {
	settings := object{"source": s.source.kafkaAddrs, "replication_factor": 3, "throttle": throttle}
	if s.plan.whole {
		settings["standby"], settings["adopt"] = true, s.plan.adopt
	} else {
		settings["topics"] = append(mirroredTopics(), rewritten, leases)
	}
	s.change("PUT "+mirrorPath, settings)
}

// standbyFaults leave all nodes running.
func standbyFaults() map[string]func(*standby) {
	return map[string]func(*standby){
		"crash":     func(s *standby) { s.crash(s.anyNode()) },
		"crash-all": func(s *standby) { s.crash(1, 2, 3) },
		"pause": func(s *standby) {
			defer s.node(s.anyNode()).Pause()()
			s.idle(300, 1800)
		},
		"isolate": func(s *standby) { // the node still reaches the source, and keeps copying as a deposed leader
			s.network.CutOff(s.node(s.anyNode()))
			defer s.network.Mend()
			s.idle(500, 2000)
		},
		"cut-source": func(s *standby) {
			defer s.cutSource()()
			s.idle(300, 1200)
		},
		"gap": (*standby).causeGap,
	}
}

// crash kills nodes or cuts their power, often with unsynced writes, and starts them again.
func (s *standby) crash(ids ...int32) {
	for _, id := range ids {
		if s.rng.IntN(2) == 0 {
			defer s.node(id).StallSyncs()()
		}
	}
	if s.idle(10, 200) {
		s.kill(ids...)
		s.idle(0, 700)
		s.startNodes(ids...)
	}
}

func (s *standby) kill(ids ...int32) {
	seed, unsynced := s.rng.Uint64(), pick(s.rng, "kept", "lost", "torn")
	s.r.note("  crash %s %v; unsynced writes are %s", s.label, ids, unsynced)
	s.CrashLeaving(func(i int, disk *vfs.Mem) *vfs.Mem { return afterCrash(disk, unsynced, seed+uint64(i)) }, s.nodes(ids)...)
}

func (s *standby) cutSource() (mend func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.disconnect()
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.connected, s.disconnect = context.WithCancel(s.ctx)
	}
}

// causeGap has the source delete records before they are copied.
func (s *standby) causeGap() {
	w, p := s.r.newWorker(fmt.Sprint("gap", s.rng.Uint32(), "-"), 0), partitionID{events, 1}
	write := func() error { _, res := w.appendTo(p); return res.err() }
	s.r.eventually(p.String()+" accepts a write", write)
	s.awaitStatus("the copy of "+p.String()+" has begun", func(m *apiclient.Mirror) error {
		if at := partitionsOf(m)[p]; at.LocalEnd <= 0 {
			return fmt.Errorf("%+v", at)
		}
		return nil
	})
	defer s.cutSource()()
	s.r.eventually(p.String()+" accepts a write", write)
	s.r.eventually(p.String()+" is trimmed", func() error { return w.trim(s.ctx, p, 1) })
}

func partitionsOf(m *apiclient.Mirror) map[partitionID]apiclient.MirrorPartition {
	partitions := map[partitionID]apiclient.MirrorPartition{}
	for _, t := range m.Topics {
		for _, p := range t.Partitions {
			partitions[partitionID{t.Name, p.Partition}] = p
		}
	}
	return partitions
}

func (s *standby) awaitStatus(what string, check func(*apiclient.Mirror) error) (m *apiclient.Mirror) {
	m = &apiclient.Mirror{}
	s.r.eventually(what, func() error {
		*m = apiclient.Mirror{}
		if err := s.get(s.anyNode(), mirrorPath, m); err != nil {
			return err
		}
		return check(m)
	})
	return m
}

// watch requires a reason for every stop, and resumes after a gap as an operator would.
func (s *standby) watch(ctx context.Context) {
	for rng := s.r.plan.random("standby watch"); sleep(ctx, 100*time.Millisecond); {
		var m apiclient.Mirror
		node := shuffled(rng)[0]
		if s.send(ctx, node, "GET "+mirrorPath, "").decode(&m) != nil {
			continue
		}
		if gaps := s.checkStatus(&m); len(gaps) > 0 {
			res := s.send(ctx, node, "POST "+mirrorPath+"/resume", toJSON(object{"topics": gaps, "skip_gap": true}), jsonType)
			s.r.note("  standby: skip the gaps of %v: %v", gaps, res)
		}
	}
}

func (s *standby) checkStatus(m *apiclient.Mirror) (gaps []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.noteState(stateTime(m))
	for p, at := range partitionsOf(m) {
		switch {
		case p.topic == rewritten:
			continue
		case at.Reason == "gap" && !s.plan.whole && s.r.mayHaveDeleted(p, s.copied[p]+1):
			gaps = append(gaps, p.topic)
		case s.r.missedTombstone(p, at): // verifyCaughtUp copies it again
		case at.Reason != "":
			s.r.violate("stopped without a cause: %v had been copied to %d, and is %+v", p, s.copied[p], at)
		default:
			s.copied[p] = max(s.copied[p], at.LocalEnd)
		}
		if _, begun := s.firstStart[p]; !begun && at.LocalEnd > 0 {
			s.firstStart[p] = min(s.r.history.trimmedTo(p), at.LocalEnd)
		}
	}
	return gaps
}

// mayHaveDeleted reports whether the source was allowed to delete the records below an offset.
func (r *run) mayHaveDeleted(p partitionID, before int64) bool {
	if p.topic == jobs {
		return before <= r.jobs.trimmedTo(p.partition)
	}
	return before <= r.history.trimmedTo(p) || p.topic == expiring && r.clock.jumped(time.Time{}, time.Now())
}

// keepWriting is a client that has switched to the standby too early. Each uses another way to write.
func (s *standby) keepWriting(ctx context.Context, w *worker) {
	cl := s.kafka(kgo.DisableIdempotentWrite(), kgo.RecordRetries(0), kgo.UnknownTopicRetries(0))
	defer cl.Close()
	for sleep(ctx, millis(w.rng, 5, 60)) {
		e := w.recordFor(pick(w.rng, partitionID{events, w.rng.Int32N(w.eventPartitions.Load())}, partitionID{feed, w.rng.Int32N(feedPartitions)}))
		switch w.index {
		case 0:
			_ = s.write(w, e, appendRequest(e, "")) // it is rejected until the promotion
		case 1:
			e = tableRecord(e.value, e.value)
			_ = s.write(w, e, &request{line: "PUT " + keyPath(e.key), body: e.value})
		default:
			wr := s.local.begin(&write{operation: w.name, effects: []effect{e}})
			record, err := cl.ProduceSync(ctx, &kgo.Record{Topic: e.topic, Partition: e.partition, Value: []byte(e.value), Timestamp: w.clock.now()}).First()
			if err != nil {
				s.record(wr, attempt{outcome: unknown, text: err.Error()})
			} else {
				s.record(wr, attempt{outcome: acknowledged, text: "produced", offsets: []int64{record.Offset}})
			}
		}
	}
}

func (s *standby) write(w *worker, e effect, req *request) error {
	wr := s.local.begin(&write{operation: w.name, effects: []effect{e}})
	res := s.send(s.ctx, w.anyNode(), req.line, req.body)
	s.record(wr, attemptOf(res))
	return res.err()
}

func (s *standby) record(wr *write, a attempt) {
	if err := s.local.record(wr, a); err != nil {
		s.r.violate("standby: wrong offset: %v", err)
	}
	if a.outcome == acknowledged && !s.promoting.Load() {
		s.r.violate("two writers: the standby accepts a write before the promotion: %v", wr)
	}
}

func isLocal(r copiedRecord) bool { return strings.HasPrefix(r.Value, localWriter) }
