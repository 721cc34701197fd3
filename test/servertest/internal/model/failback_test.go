package model

import (
	"math"
	"slices"
	"strings"

	"github.com/chroniklog/chronik/test/servertest"
)

// withFailback lets the run's cluster become the standby of its standby.
func (r *run) withFailback() servertest.Option {
	if !r.uses("standby") {
		return all()
	}
	r.failback = newStandby(r, "failback", mirrorPlan{whole: true, adopt: true, kills: somePhases(r.plan.random("failback"))})
	return r.failback.options(r)
}

// failBack has the former source adopt its logs under load and faults, and switches back to it.
func (s *standby) failBack(promoted *standby, model *jobModel) {
	r := promoted.r
	s.cluster, s.source = promoted.source, promoted.cluster
	before := r.readTopics(s.client, 1, r.publicTopics())
	foreign := promoted.uncopiedTopics() // The standby has set these aside after it missed a tombstone.

	l := r.newLoad(newHistory(&r.clock, r.plan.fewIdempotencyKeys), model)
	defer l.stop()
	l.start(s.source, "transaction", operation{1, httpTransactions})
	l.start(s.source, "job", operation{1, produceJobs})
	l.start(s.source, "work", operation{2, workOnJobs})
	r.note("the former source becomes a standby")
	s.configure(0)
	for range s.rng.IntN(3) {
		r.wait(millis(s.rng, 0, pick(s.rng, 50, 400)))
		s.disturb(pick(s.rng, s.controller(), s.anyNode()), "the adoption")
	}
	notes := s.awaitState().SetAside
	s.verifyUncopied(before, promoted.forks(), without(s.uncopiedTopics(), foreign), notes)

	s.startClients()
	defer s.clients.Wait()
	defer s.stopClients()
	s.switchOver(l)
	s.stopClients()
	r.note("verify the failback")
	r.clock.jump(longDelay)
	r.awaitInSync()
	for _, leader := range shuffled(s.rng) { // No replica may have kept its tail.
		r.await("one node leads all partitions", func() error { return s.lead(leader) })
		s.verifyCopy()
	}
	s.verifyWork(model)
	r.verifyKeyReads("after the failback", s.client, table, leases)
	s.change("DELETE "+mirrorPath, nil)
}

func (s *standby) uncopiedTopics() (names []string) {
	var list struct{ Topics []struct{ Name string } }
	s.r.await("the topics are listed", func() error { return s.get(s.controller(), "/v1/topics?prefix=uncopied.", &list) })
	for _, t := range list.Topics {
		names = append(names, t.Name)
	}
	return names
}

// verifyUncopied requires that topics have exactly the committed records which the logs had from their forks on.
func (s *standby) verifyUncopied(before *logs, forks map[partitionID]int64, topics, notes []string) {
	r, aside, count := s.r, &logs{records: map[partitionID][]copiedRecord{}}, 0
	for p, records := range r.readTopics(s.client, s.anyNode(), topics).records {
		original := partitionID{strings.SplitN(p.topic, ".", 4)[3], p.partition} // The time has one dot.
		if _, repeated := aside.records[original]; repeated || !before.has(original) {
			r.violate("wrong tail: %v is unexpected among %v", p, topics)
		}
		if !slices.ContainsFunc(notes, func(note string) bool { return strings.HasSuffix(note, p.topic) }) {
			r.violate("false report: the status omits %s: %q", p.topic, notes)
		}
		aside.records[original], count = records, count+len(records)
	}
	for p, bounds := range before.ranges {
		end := int64(math.MaxInt64)
		if p.topic == ticks { // A minute may have begun since the logs were read.
			end = bounds.End
		}
		if shared := aside.between(p, 0, forks[p]); len(shared) > 0 {
			r.violate("wrong tail: %v was copied up to %d, but %v are set aside", p, forks[p], shared)
		}
		if diff := r.difference(p, before, aside, forks[p], end); diff != "" {
			r.violate("wrong tail: %v is set aside from %d on, and %s", p, forks[p], diff)
		}
	}
	r.note("  %d records are set aside in %d topics", count, len(topics))
	r.wait(0)
}
