package model

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	apiclient "github.com/chroniklog/chronik/server/client"
)

// copiedRecord has all that a mirror must keep.
type copiedRecord struct {
	storedRecord
	rest string // the size of the value, the timestamp and the headers
}

// logs are the mirrored partitions of either cluster.
type logs struct {
	ranges  map[partitionID]offsetRange
	records map[partitionID][]copiedRecord
}

func (l *logs) has(p partitionID) bool {
	_, ok := l.ranges[p]
	return ok
}

// between returns the records from one offset up to another.
func (l *logs) between(p partitionID, from, to int64) []copiedRecord {
	return slices.DeleteFunc(slices.Clone(l.records[p]), func(r copiedRecord) bool { return r.Offset < from || r.Offset >= to })
}

func (c *client) readExactly(node int32, p partitionID) ([]copiedRecord, error) {
	type sent struct {
		storedRecord
		Timestamp, Headers json.RawMessage
	}
	return readPagesAs(c, node, p.path()+"/records?from=earliest", func(r sent) copiedRecord {
		return copiedRecord{r.unpadded(), fmt.Sprintf("%d bytes %s %s", len(r.Value), r.Timestamp, r.Headers)}
	})
}

// readLogs leaves out the records of input, which are empty.
func (r *run) readLogs(c *client, node int32) *logs { return r.readTopics(c, node, mirroredTopics()) }

func (r *run) readTopics(from *client, node int32, topics []string) *logs {
	c := *from
	c.topics = topics
	l := &logs{records: map[partitionID][]copiedRecord{}}
	r.await("the mirrored topics are read", func() (err error) {
		before, err := c.ranges(node)
		if err != nil {
			return err
		}
		for p := range before {
			if p.topic != input {
				if l.records[p], err = c.readExactly(node, p); err != nil {
					return err
				}
			}
		}
		l.ranges, err = c.ranges(node) // last, because retention may have moved a start
		return err
	})
	return l
}

func plain(records []copiedRecord) (stored []storedRecord) {
	for _, r := range records {
		stored = append(stored, r.storedRecord)
	}
	return stored
}

// tombstonesMayExpire reports whether a mirror that lagged may have missed a tombstone.
func (r *run) tombstonesMayExpire() bool {
	return r.retentionChanges.Load() > 0 || r.clock.jumped(time.Time{}, time.Now())
}

// missedTombstone reports whether a copy has stopped because of a key whose tombstone expired before it was copied.
// The mirror finds such a key whenever it compares a partition, which it can also do by itself when it reconnects.
func (r *run) missedTombstone(p partitionID, at apiclient.MirrorPartition) bool {
	offset, ok := undeletedOffset(at)
	return ok && r.history.mayHaveExpiredTombstone(p, offset, r.retentionChanges.Load() > 0)
}

// undeletedOffset returns the record that has stopped a copy, if the reason is that the source has deleted its key.
func undeletedOffset(at apiclient.MirrorPartition) (offset int64, ok bool) {
	_, err := fmt.Sscanf(at.Detail, "the key of the record at offset %d is deleted at the source", &offset)
	return offset, err == nil && at.Reason == "diverged"
}

// awaitCaughtUp returns once each partition of the standby has reached the end of an idle source, or has an expected stop.
func (s *standby) awaitCaughtUp(source *logs, expected func(partitionID, apiclient.MirrorPartition) bool) *apiclient.Mirror {
	m := s.awaitStatus("the standby has caught up", func(m *apiclient.Mirror) error {
		partitions := partitionsOf(m)
		for p, there := range source.ranges {
			if at, ok := partitions[p]; !ok || (at.LocalEnd < there.End || at.State != "mirroring") && !expected(p, at) {
				return fmt.Errorf("%v ends at %d, and its copy is %+v; %s", p, there.End, at, m.Error)
			}
		}
		return nil
	})
	s.r.wait(0)
	s.checkStatus(m)
	return m
}

// verifyCaughtUp compares the clusters. If the table has missed a tombstone, it is copied again, as an operator would.
func (s *standby) verifyCaughtUp() {
	s.r.note("verify the standby")
	source, ends := s.r.readLogs(s.r.cluster.client, 1), map[partitionID]int64{}
	status := s.awaitCaughtUp(source, func(p partitionID, at apiclient.MirrorPartition) bool {
		return at.LocalEnd >= 0 && s.r.missedTombstone(p, at) // the end is unknown while the copy has no leader
	})
	here, stopped := s.r.readLogs(s.client, s.anyNode()), false
	for p, there := range source.ranges {
		ends[p] = there.End
		if at := partitionsOf(status)[p]; s.r.missedTombstone(p, at) {
			ends[p], stopped = at.LocalEnd, true
			offset, _ := undeletedOffset(at)
			if !slices.ContainsFunc(liveRecords(plain(here.records[p])), func(r storedRecord) bool { return r.Offset == offset }) {
				s.r.violate("false report: %v has stopped, but the record is not its key's value there: %s", p, at.Detail)
			}
		}
	}
	found, stale := s.compare(source, here, ends, status)
	s.r.report("standby", found)
	s.r.wait(0)
	// Another replica of either cluster may have compacted less, so only this direction is certain.
	different := stopped || s.runVerify(func(p partitionID) bool { return p.topic == table && s.r.tombstonesMayExpire() })
	if stale && !different {
		s.r.violate("false report: verify misses that the standby has keys which the source has deleted")
	}
	if different {
		s.r.note("  the standby has missed a tombstone, and copies %s again", table)
		if s.plan.whole {
			s.resumeDiverged()
		} else {
			s.deleteTopic(s.client, table)
		}
		s.awaitCaughtUp(source, func(partitionID, apiclient.MirrorPartition) bool { return false })
		s.runVerify(func(partitionID) bool { return false })
	}
	s.r.wait(0)
}

func (s *standby) deleteTopic(c *client, topic string) {
	s.r.await(topic+" is deleted", func() error {
		if res := c.send(s.ctx, s.anyNode(), "DELETE /v1/topics/"+topic, ""); res.problem.Code != "unknown_topic" {
			return res.err()
		}
		return nil
	})
}

// compare checks the standby's records below ends. stale means that it has keys whose tombstones expired before they were copied.
func (s *standby) compare(source, here *logs, ends map[partitionID]int64, status *apiclient.Mirror) (found []violation, stale bool) {
	// The history also covers records that the source no longer has.
	check := newChecker(s.r.history, &state{ranges: here.ranges}, nil)
	acked := map[partitionID][]storedRecord{}
	for _, w := range check.writes {
		for _, e := range w.effects {
			if w.outcome == acknowledged && !w.mayRepeat && e.offset != noOffset && e.key == "" {
				acked[e.partitionID] = append(acked[e.partitionID], storedRecord{Offset: e.offset, Value: e.value})
			}
		}
	}
	for p, end := range ends {
		copied := here.between(p, 0, end)
		check.checkLog(p, plain(copied))
		if here.ranges[p].End < end {
			check.violate(nil, "not mirrored: %v ends at %d instead of %d", p, here.ranges[p].End, end)
		}
		lost := partitionsOf(status)[p].Lost
		s.checkOmissions(check, p, here.ranges[p].Start, lost)
		isLost := func(offset int64) bool {
			return slices.ContainsFunc(lost, func(l apiclient.MirrorRange) bool { return l.From <= offset && offset < l.To })
		}

		originals, copies := byOffset(source.records[p]), byOffset(copied)
		for _, r := range copied {
			switch original, kept := originals[r.Offset]; {
			case kept && original != r, !kept && p.topic != table && r.Offset >= source.ranges[p].Start:
				check.violate(nil, "wrong copy: %v has %+v, and the source %+v", p, r, original)
			case isLost(r.Offset):
				check.violate(nil, "false report: %v has %+v, but is said to have lost %v", p, r, lost)
			}
		}
		aside := byOffset(s.aside.records[p])
		required := slices.DeleteFunc(append(plain(source.records[p]), acked[p]...), func(r storedRecord) bool { return aside[r.Offset].storedRecord == r })
		if p.topic == table { // each cluster compacts on its own
			required = liveRecords(required)
			if extra := without(liveRecords(plain(copied)), required); end == source.ranges[p].End && len(aside) == 0 && len(extra) > 0 {
				if stale = true; !s.r.tombstonesMayExpire() {
					check.violate(nil, "wrong copy: the source has deleted or replaced %v of %v", extra, p)
				}
			}
		}
		for _, r := range required {
			if copies[r.Offset].storedRecord != r && r.Offset >= here.ranges[p].Start && r.Offset < end && !isLost(r.Offset) {
				check.violate(nil, "not mirrored: %v lacks %+v; it has the offsets %+v, and reports the loss of %v", p, r, here.ranges[p], lost)
			}
		}
	}
	return check.found, stale
}

// checkOmissions requires that the source had deleted what a copy omits. A plain mirror must not copy a later trim.
func (s *standby) checkOmissions(check *checker, p partitionID, start int64, lost []apiclient.MirrorRange) {
	s.mu.Lock()
	first, known := s.firstStart[p]
	s.mu.Unlock()
	if !s.r.mayHaveDeleted(p, start) || known && !s.plan.whole && p.topic != expiring && start > first {
		check.violate(nil, "not mirrored: %v starts at %d, but the source started at %d at most", p, start, first)
	}
	for _, l := range lost {
		if !s.r.mayHaveDeleted(p, l.To) {
			check.violate(nil, "not mirrored: %v has skipped %v, which the source never deleted", p, l)
		}
	}
}

func byOffset(records []copiedRecord) map[int64]copiedRecord {
	m := map[int64]copiedRecord{}
	for _, r := range records {
		m[r.Offset] = r
	}
	return m
}

// checkWriters requires that the mirror wrote below the reported ends, that clients wrote from there on, and that they lost nothing.
func (s *standby) checkWriters(here *logs, ends map[partitionID]int64) (found []violation) {
	folded := map[string]string{}
	local := &state{logs: map[partitionID][]storedRecord{}, views: map[string]map[string]string{"the log": folded}}
	violate := func(format string, args ...any) {
		found = append(found, violation{message: fmt.Sprintf(format, args...)})
	}
	for p, bounds := range here.ranges {
		end, reported := ends[p]
		if !reported {
			violate("false report: the promotion omits %v", p)
		}
		for _, r := range here.records[p] {
			if isLocal(r) != (r.Offset >= end) {
				violate("two writers: %v was promoted at %d, and has %+v", p, end, r)
			} else if isLocal(r) {
				if local.logs[p] = append(local.logs[p], r.storedRecord); p.topic == table {
					folded[r.Key] = r.Value
				}
			}
		}
		// Clients leave no gaps, except that a retry can replace a row. A promotion that sets records aside may
		// restate the partition's fence token and producers after the reported end, in offsets without records.
		written, first := local.logs[p], bounds.End
		if len(written) > 0 {
			first = written[0].Offset
		}
		if first < end || first > end && !s.aside.has(p) && (len(written) > 0 || p.topic != table) {
			violate("false report: %v was promoted at %d, but has the offsets %+v, of which clients wrote %d", p, end, bounds, len(written))
		}
	}
	return append(found, newChecker(s.local, local, func(w *write) bool { return w.outcome == acknowledged }).run()...)
}

// runVerify runs the mirror's own comparison, and reports whether it found one of the differences that are allowed.
func (s *standby) runVerify(mayDiffer func(partitionID) bool) (different bool) {
	s.r.await("the mirror is verified", func() error {
		stopped := false
		summary, err := s.api(s.anyNode()).VerifyMirror(s.ctx, mirrorName, mirroredTopics(), func(v apiclient.MirrorVerification) error {
			switch {
			case v.Result == "failed" && strings.Contains(v.Detail, "the copy ends there (diverged") && mayDiffer(partitionID{v.Topic, v.Partition}):
				stopped = true // Another replica of the source may still have the key that has stopped the copy.
			case v.Result == "failed":
				return fmt.Errorf("%+v", v)
			case v.Result != "equal" && !mayDiffer(partitionID{v.Topic, v.Partition}):
				s.r.violate("false report: the clusters are equal, but verify finds %+v", v)
			}
			return nil
		})
		if different = stopped || summary.Different > 0; err == nil && summary.Partitions < len(mirroredTopics()) {
			err = fmt.Errorf("it covers only %+v", summary)
		}
		return err
	})
	return different
}
