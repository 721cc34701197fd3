package model

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	apiclient "github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/test/servertest"
)

// promotionPhases are in order. In the last one, a topic has become writable.
func promotionPhases() []string { return []string{"waiting", "frozen", "committed", "opening"} }

// verifyMirror needs a source whose clients have stopped. It ends with the standby down.
func (r *run) verifyMirror() {
	s := r.standby
	if s == nil {
		return
	}
	switch {
	case s.plan.whole:
		r.failback.failBack(s, s.failOver())
	case s.plan.forced:
		s.verifyPromoted()
	default:
		s.verifyCaughtUp()
		s.verifyRewrite()
		s.planPromotion()
		s.verifyPromoted()
	}
	s.Kill(s.Nodes...)
	s.disconnect()
	s.transport.CloseIdleConnections()
	for _, n := range s.Nodes { // or the nodes would count as memory of the source
		n.Broker = nil
	}
}

// forcePromotion usually loses the source first, which keeps writing.
func (s *standby) forcePromotion() {
	if s.rng.IntN(3) > 0 {
		defer s.cutSource()()
		s.idle(0, 300)
	}
	s.promote(object{"force": true}, func() {})
}

// planPromotion begins while the standby lacks records and offsets, and the throttle keeps it from getting them at once.
func (s *standby) planPromotion() {
	r, w := s.r, s.r.newWorker("last", 0)
	s.change("POST "+mirrorPath+"/pause", object{})
	s.configure(64 << 10)
	for range 10 {
		for _, e := range []effect{w.recordFor(partitionID{events, 0}), w.recordFor(partitionID{feed, w.rng.Int32N(feedPartitions)})} {
			req := appendRequest(e, "", "Idempotency-Key: "+e.value)
			req.body = bulky(e.value)
			wr := r.history.begin(&write{operation: w.operation, effects: []effect{e}, idempotent: true, request: req})
			r.await("the source accepts a last record", func() error { return w.attempt(wr, req).err() })
		}
	}
	w.awaitLease() // It expires after the promotion.
	commit := w.begin(w.groupOffset())
	r.await("the source accepts a last offset", func() error { return w.attempt(commit, w.commitRequest()).err() })
	r.clock.jump(session) // the members of the group expire
	s.change("POST "+mirrorPath+"/resume", object{})

	var crash sync.WaitGroup
	defer crash.Wait()
	s.promote(object{"quiet_for_ms": pick(s.rng, 0, 100), "timeout_ms": retention.Milliseconds()}, func() {
		if s.plan.sourceCrash {
			crash.Go(func() {
				sleep(r.ctx, millis(w.rng, 0, 2000))
				id := w.anyNode()
				r.crash(w.rng, id)
				r.cluster.startNodes(id)
			})
		}
	})
}

func (s *standby) promote(body object, begun func()) {
	if !s.tryPromotion(body, begun) && s.ctx.Err() == nil {
		s.r.violate("no recovery: the promotion is %+v", s.promotion)
	}
}

// tryPromotion requests a promotion, calls begun, and injects faults in the phases of the plan that have had none.
func (s *standby) tryPromotion(body object, begun func()) (complete bool) {
	s.r.note("%s: promote with %v", s.label, body)
	s.promoting.Store(true)
	var request sync.WaitGroup
	defer request.Wait()
	ids := shuffled(s.rng)
	request.Go(func() { // a crash may precede the response
		s.r.eventually("the promotion has begun", func() error {
			ids = append(ids[1:], ids[0])
			err := s.send(s.ctx, ids[0], "POST "+mirrorPath+"/promote", toJSON(body), jsonType).err()
			if err != nil && strings.Contains(err.Error(), " succeeded at ") { // the response to an earlier attempt was lost
				return nil
			}
			return err
		})
	})
	begun()
	for _, phase := range s.plan.kills {
		id, reached := s.awaitPhase(phase)
		if id == 0 {
			break
		}
		s.plan.kills = s.plan.kills[1:]
		if s.plan.whole && s.rng.IntN(3) > 0 {
			s.disturb(id, "the phase "+reached)
			continue
		}
		victims := pick(s.rng, []int32{id}, []int32{id}, preferring(id))
		s.kill(victims...)
		if reached == "committed" || reached == "opening" { // the rest must not need the source
			defer s.cutSource()()
		}
		s.r.note("  %s %d was the controller, in the phase %s", s.label, id, reached)
		s.startNodes(victims...)
	}
	request.Wait()
	m := s.awaitStatus("the promotion has ended", func(m *apiclient.Mirror) error {
		if m.Promotion == nil || m.Promotion.ID <= s.promotion.ID || m.Promotion.State == "running" {
			return fmt.Errorf("%+v", m.Promotion)
		}
		return nil
	})
	if s.ctx.Err() != nil {
		return false
	}
	s.promotion = *m.Promotion
	return s.promotion.State == "complete"
}

// awaitPhase returns the controller as soon as it has reached or passed a phase, or 0 if the promotion has ended.
// The API does not show these phases, and most last only milliseconds, so this reads the nodes' metadata.
func (s *standby) awaitPhase(phase string) (controller int32, reached string) {
	ctx, cancel := context.WithTimeout(s.ctx, waitTimeout)
	defer cancel()
	for sleep(ctx, 200*time.Microsecond) {
		for i, n := range s.Nodes {
			if !n.Node().MetadataStatus().Controller() {
				continue
			}
			if reached = s.phaseAt(n); reached == "ended" {
				return 0, reached
			} else if slices.Index(switchPhases(), reached) >= slices.Index(switchPhases(), phase) {
				return int32(i + 1), reached
			}
		}
	}
	return 0, ""
}

func (s *standby) phaseAt(n *servertest.Node) string {
	var stored struct {
		Promotion struct {
			ID                int64
			State             string
			Frozen, Committed bool
		}
	}
	metadata, _, _ := n.Broker.Internals()
	entry, _ := metadata.Entry("mirrors", mirrorName)
	if err := json.Unmarshal(entry.Value, &stored); err != nil {
		s.r.violate("the controller's definition of the mirror is %q: %v", entry.Value, err)
	}
	writable := func(name string) bool {
		topic, err := n.Broker.Topic(name)
		return err == nil && topic.Configs["chronik.mirror"] == ""
	}
	switch p := stored.Promotion; {
	case p.ID <= s.promotion.ID:
		return ""
	case p.State != "running":
		return "ended"
	case p.Committed && slices.ContainsFunc(mirroredTopics(), writable):
		return "opening"
	case p.Committed:
		return "committed"
	case p.Frozen:
		return "frozen"
	case s.plan.whole:
		return switchPhases()[s.source.fenceStage()]
	}
	return "waiting"
}

// verifyPromoted checks each replica of the standby against the source, the report and the local writes.
func (s *standby) verifyPromoted() {
	r, w := s.r, s.r.newWorker(localWriter+"-probe", 0)
	r.wait(0)
	r.note("verify the promoted standby")
	ends := map[partitionID]int64{}
	for _, at := range s.promotion.Partitions {
		p := partitionID{at.Topic, at.Partition}
		if slices.Contains(mirroredTopics(), p.topic) {
			ends[p] = at.LocalEnd
		}
		if p.topic == events || p.topic == resized {
			r.await(fmt.Sprint("the standby accepts a write to ", p), func() error {
				e := w.recordFor(p)
				return s.write(w, e, appendRequest(e, ""))
			})
		}
	}
	s.stopClients()
	s.clients.Wait()

	source := r.readLogs(r.cluster.client, 1)
	s.checkReport(source)
	r.wait(0)
	status := s.awaitStatus("the standby has a status", func(*apiclient.Mirror) error { return nil })
	r.await("the standby's replicas are in sync", s.inSync)
	stale := false
	for _, leader := range shuffled(s.rng) {
		r.await(fmt.Sprintf("standby %d leads all partitions", leader), func() error { return s.lead(leader) })
		here := r.readLogs(s.client, leader)
		r.report(fmt.Sprintf("standby %d as leader", leader), s.checkWriters(here, ends))
		found, staleHere := s.compare(source, here, ends, status)
		r.report(fmt.Sprintf("standby %d as leader", leader), found)
		r.wait(0)
		stale = stale || staleHere
	}
	s.verifyGroups(ends)
	if !s.plan.throttled { // Verify obeys the throttle, which a promoted mirror keeps.
		// After a forced promotion, the source may have removed a key's value and the tombstone that was never copied.
		s.runVerify(func(p partitionID) bool {
			return s.aside.has(p) || p.topic == table && (stale || s.plan.forced && r.tombstonesMayExpire())
		})
	}
	r.note("the standby was promoted at %v; its clients had %s", ends, s.local.summary())
	s.verifyKeys()
}

// verifyKeys requires the promoted standby to index the keys that it has copied, and to expire them.
func (s *standby) verifyKeys() {
	const where = "the promoted standby"
	copied := func(w *write) bool { return w.outcome == acknowledged && !s.plan.forced }
	s.r.verifyLeases(where, s.client, copied)
	if s.r.uses("keys") {
		s.r.clock.jump(longLease)
		s.r.verifyLeases(where, s.client, copied)
	}
	s.r.verifyKeyReads(where, s.client, table, leases)
}

// checkReport compares the report of the promotion with the source. checkWriters checks its local ends.
func (s *standby) checkReport(source *logs) {
	unreported := maps.Clone(source.ranges)
	for _, at := range s.promotion.Partitions {
		p := partitionID{at.Topic, at.Partition}
		delete(unreported, p)
		switch end := source.ranges[p].End; {
		case !source.has(p) && !slices.Contains(mirroredTopics(), p.topic):
		case !s.plan.forced && (at.LocalEnd != end || at.SourceEnd != end):
			s.r.violate("lost by a planned promotion: %v ends at %d, but the report has %+v", p, end, at)
		case at.LocalEnd < 0 || at.LocalEnd > end || at.SourceEnd > end || at.Missing != max(at.SourceEnd-at.LocalEnd, 0):
			s.r.violate("false report: %v ends at %d, but the report has %+v", p, end, at)
		}
	}
	for p := range unreported {
		if !s.plan.forced || p.topic != events || p.partition < initialEventPartitions {
			s.r.violate("false report: the promotion omits %v", p)
		}
	}
}

// verifyGroups requires the source's offsets after a planned promotion. After a forced one, they must have been committed, and lie within the copy.
func (s *standby) verifyGroups(ends map[partitionID]int64) {
	writes := s.r.history.snapshot()
	groups := append(keysOf(groupOffsets, writes), "members")
	there, here := s.r.groupOffsets(s.r.cluster.client, groups), s.r.groupOffsets(s.client, groups)
	if !s.plan.forced && !maps.Equal(there, here) {
		s.r.violate("lost by a planned promotion: the groups' offsets are %v at the source, and %v at the standby", there, here)
	}
	check := newChecker(s.r.history, nil, nil)
	for at, offset := range here {
		if offset > ends[at.partitionID] {
			s.r.violate("standby: skipped: %v continues at %d, but the copy ends at %d", at, offset, ends[at.partitionID])
		} else if at.topic == input && offset > 0 { // 0 was clamped before the input was copied
			check.read(offsetValue(at.group, offset), "offset "+offsetValue(at.group, offset))
		}
	}
	s.r.report("standby", check.found)
}

type groupPartition struct {
	group string
	partitionID
}

func (g groupPartition) String() string { return g.group + " in " + g.partitionID.String() }

func (r *run) groupOffsets(c *client, groups []string) (offsets map[groupPartition]int64) {
	cl := c.kafka()
	defer cl.Close()
	r.await("the groups' offsets are read", func() error {
		ctx, cancel := context.WithTimeout(r.ctx, requestTimeout)
		defer cancel()
		offsets = map[groupPartition]int64{}
		for _, group := range groups {
			fetched, err := kadm.NewClient(cl).FetchOffsets(ctx, group)
			if err = errors.Join(err, fetched.Error()); err != nil {
				return err
			}
			fetched.Each(func(o kadm.OffsetResponse) { offsets[groupPartition{group, partitionID{o.Topic, o.Partition}}] = o.At })
		}
		return nil
	})
	return offsets
}
