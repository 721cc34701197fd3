package model

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	apiclient "github.com/chroniklog/chronik/server/client"
)

// retriedTransactions is how many are sent again from either side of the state's time.
const retriedTransactions = 25

func (r *run) publicTopics() []string {
	return slices.DeleteFunc(slices.Clone(r.cluster.topics), func(name string) bool { return strings.HasPrefix(name, "__") })
}

// promotedEnds are the offsets at which the standby's own records begin.
func (s *standby) promotedEnds() map[partitionID]int64 {
	ends := map[partitionID]int64{}
	for _, at := range s.promotion.Partitions {
		ends[partitionID{at.Topic, at.Partition}] = at.LocalEnd
	}
	return ends
}

// readSetAside returns the records of incomplete transactions by their original partitions. A range starts where they do.
func (s *standby) readSetAside() *logs {
	var topics []string
	for _, note := range s.awaitStatus("the standby has a status", func(*apiclient.Mirror) error { return nil }).SetAside {
		if _, topic, found := strings.Cut(note, "may be incomplete are in topic "); found {
			topics = append(topics, topic)
		}
	}
	all, aside := s.r.readTopics(s.client, s.anyNode(), topics), &logs{ranges: map[partitionID]offsetRange{}, records: map[partitionID][]copiedRecord{}}
	for p, records := range all.records {
		if original := (partitionID{strings.SplitN(p.topic, ".", 4)[3], p.partition}); len(records) > 0 {
			aside.ranges[original], aside.records[original] = all.ranges[p], records
		}
	}
	return aside
}

// forks are the offsets from which the promoted logs differ from the source's.
func (s *standby) forks() map[partitionID]int64 {
	ends := s.promotedEnds()
	for p, bounds := range s.aside.ranges {
		ends[p] = bounds.Start
	}
	return ends
}

// withSetAside returns the records that the promotion has set aside to the standby's logs.
func (s *standby) withSetAside(here *logs) *logs {
	for p, records := range s.aside.records {
		here.records[p] = append(here.records[p], records...)
	}
	return here
}

// verifyWholeTransactions requires that only transactions are set aside, and that none has lost only some of its records.
func (s *standby) verifyWholeTransactions() {
	r, ends := s.r, s.promotedEnds()
	source, here := r.readLogs(s.source.client, 1), r.readLogs(s.client, 1)
	check, count := newChecker(r.history, nil, nil), 0
	isTransaction := func(w *write) bool {
		return w != nil && (strings.Contains(w.operation, "transaction") || w.request != nil && w.request.transaction)
	}
	present := map[*write]bool{}
	for p := range here.ranges {
		for _, record := range here.between(p, 0, ends[p]) {
			if record.Value != "" { // A tombstone does not identify its write.
				present[check.byValue[record.Value]] = true
			}
		}
	}
	for p, bounds := range here.ranges {
		for _, record := range without(source.between(p, bounds.Start, math.MaxInt64), here.records[p]) {
			// Compaction removes records of the table, and a transaction that may repeat has several copies.
			if w := check.byValue[record.Value]; isTransaction(w) && present[w] && !w.mayRepeat && p.topic != table {
				check.violate([]*write{w}, "partial transaction: %v lacks %+v", p, record)
			}
		}
		for _, record := range s.aside.records[p] {
			count++
			if w := check.byValue[record.Value]; w != nil && record.Value != "" && (!isTransaction(w) || present[w] && !w.mayRepeat) {
				check.violate([]*write{w}, "set aside without a cause: %v had %+v", p, record)
			}
		}
	}
	r.note("  %d records of transactions are set aside", count)
	r.report("the promoted standby", check.found)
	r.wait(0)
}

// verifyCopy compares all topics up to the promotion. After a planned one, the source must have nothing else.
func (s *standby) verifyCopy() {
	r, ends := s.r, s.promotedEnds()
	source, here := r.readTopics(s.source.client, 1, r.publicTopics()), s.withSetAside(r.readTopics(s.client, s.anyNode(), r.publicTopics()))
	s.checkReport(source)
	for p, there := range source.ranges {
		start := here.ranges[p].Start
		// Each cluster applies retention on its own. An election at the source may undo a trim that was copied, but a failback has no trims.
		early := start < there.Start && !s.plan.forced && p.topic != expiring
		late := len(source.between(p, 0, start)) > 0 && (!r.mayHaveDeleted(p, start) || s.plan.adopt && p.topic != expiring)
		if early || late {
			r.violate("not mirrored: %v starts at %d, and at %d at the source", p, start, there.Start)
		}
		if diff := r.difference(p, source, here, max(start, there.Start), ends[p]); diff != "" {
			r.violate("wrong copy: %v was promoted at %d, and %s", p, ends[p], diff)
		}
	}
	r.wait(0)
}

// difference describes how a range of a copy differs from the original, or is empty.
func (r *run) difference(p partitionID, original, copied *logs, from, to int64) string {
	only := func(l, other *logs) []copiedRecord {
		records := without(l.between(p, from, to), other.between(p, from, to))
		if p.topic == chats { // Each cluster removes erased records on its own, and a read of the partition returns them until then.
			return slices.DeleteFunc(records, func(c copiedRecord) bool { return r.chats.mayLack(c, l.records[p]) })
		}
		if p.topic != table && p.topic != leases {
			return records
		}
		// Each replica compacts on its own, so it may lack expired tombstones and replaced values.
		both, expired := slices.Concat(l.records[p], other.records[p]), p.topic == table && r.tombstonesMayExpire()
		return slices.DeleteFunc(records, func(c copiedRecord) bool {
			replaces := func(later copiedRecord) bool { return later.Key == c.Key && later.Offset > c.Offset }
			return c.Value == "" && expired || slices.ContainsFunc(both, replaces)
		})
	}
	if missing, extra := only(original, copied), only(copied, original); len(missing)+len(extra) > 0 {
		return fmt.Sprintf("only the original has %v, and only the copy %v", missing, extra)
	}
	return ""
}

// verifyCursors reads the source to its end, and continues at the standby. That must yield exactly the new records.
func (s *standby) verifyCursors() {
	r, here := s.r, s.r.readTopics(s.client, 1, []string{events, feed})
	written := map[string][]storedRecord{} // by the path of a partition or topic
	for p, end := range s.forks() {
		for _, path := range []string{p.path(), "/v1/topics/" + p.topic} {
			if here.has(p) {
				written[path] = append(written[path], plain(here.between(p, end, math.MaxInt64))...)
			}
		}
	}
	for path, want := range written {
		var got []storedRecord
		r.await("a cursor of "+path+" continues at the standby", func() error {
			cursor, read := new(string), path+"/records?from=earliest&linearizable=true"
			_, err := readPagesFrom(s.source.client, s.anyNode(), read, cursor, storedRecord.unpadded)
			if err == nil {
				got, err = readPagesFrom(s.client, s.anyNode(), read, cursor, storedRecord.unpadded)
			}
			return err
		})
		if skipped := without(want, got); len(skipped) > 0 || len(got) != len(want) {
			r.violate("wrong cursor: at the standby, one of %s skips %v, and repeats %v", path, skipped, without(got, want))
		}
	}
}

// verifyTransactionIDs retries transactions at the standby. One is a duplicate if it preceded the state, and only if its records are there.
func (s *standby) verifyTransactionIDs(since time.Time) {
	r, here, ends := s.r, s.r.readLogs(s.client, 1), s.promotedEnds()
	check := newChecker(r.history, &state{ranges: here.ranges}, nil)
	for p := range here.ranges {
		check.checkLog(p, plain(here.between(p, 0, ends[p])))
	}
	writes := r.history.matching(func(w *write) bool { return w.request != nil && w.request.transaction && w.began.After(since) })
	last, duplicates := 0, 0
	copied := func(w *write) bool { return w.outcome == acknowledged && w.ackedAt.Before(s.stateAt) }
	for i, w := range writes {
		if copied(w) {
			last = i
		}
	}
	writes = writes[max(0, last-retriedTransactions):min(len(writes), last+retriedTransactions)]
	for _, w := range writes {
		var body result
		unresolved := false // The standby may have applied an earlier retry.
		r.await("the standby accepts the retry of a transaction", func() error {
			res := s.send(r.ctx, s.anyNode(), w.request.line, w.request.body, w.request.header...)
			unresolved = unresolved || res.outcome() == unknown
			return res.decode(&body)
		})
		stored := slices.ContainsFunc(w.effects, func(e effect) bool { _, ok := check.offsets[e.value]; return ok })
		switch {
		case !body.Duplicate && (copied(w) || stored && !s.plan.forced):
			check.violate([]*write{w}, "applied twice: a retry is not recognized")
		case !body.Duplicate || unresolved:
		case slices.ContainsFunc(w.effects, func(e effect) bool { return e.offset >= ends[e.partitionID] }):
			check.violate([]*write{w}, "state ahead of the records: a retry is a duplicate, but the copy ends at %v", ends)
		default:
			duplicates++
			check.checkComplete(w)
		}
	}
	r.note("  %d of %d retried transactions were duplicates", duplicates, len(writes))
	r.report("the promoted standby", check.found)
	r.wait(0)
}

// reuseJobOffsets writes a new job at each offset that only the source has used, and one more.
func (s *standby) reuseJobOffsets(model *jobModel) {
	r, w, ends := s.r, s.r.newWorker("reuse", 0), s.promotedEnds()
	for p, there := range r.readTopics(s.source.client, 1, []string{jobs}).ranges {
		r.note("  %d offsets of %v are reused", there.End-ends[p], p)
		for range there.End - ends[p] + 1 {
			r.await("the standby accepts a job", func() error {
				j := &job{value: w.newValue(), partition: p.partition, offset: noOffset, behavior: pick(w.rng, succeeds, succeeds, isRejected)}
				model.add(j)
				res := s.send(r.ctx, w.anyNode(), "POST "+p.path()+"/records", j.value)
				model.written(j, attemptOf(res))
				return res.err()
			})
		}
	}
}

// verifyWork requires the queue and the schedules to continue at a promoted cluster.
func (s *standby) verifyWork(model *jobModel) {
	where := "after the failover"
	if s.plan.adopt {
		where = "after the failback"
	}
	s.r.verifyQueue(where, s.client, model)
	s.r.verifySchedules(where, s.client)
}
