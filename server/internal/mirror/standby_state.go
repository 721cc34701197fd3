package mirror

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/google/uuid"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/internal/base/retry"
	"github.com/chroniklog/chronik/server/internal/broker/hosted"
	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/internal/metadata/format"
	"github.com/chroniklog/chronik/server/internal/metadata/mirrors"
	"github.com/chroniklog/chronik/server/internal/metadata/readonly"
	"github.com/chroniklog/chronik/server/internal/metadata/spaces"
	"github.com/chroniklog/chronik/server/internal/mirror/feed"
	"github.com/chroniklog/chronik/server/internal/mirror/source"
	"github.com/chroniklog/chronik/server/internal/spec/mirrorspec"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/queue/staterecord"
	"github.com/chroniklog/chronik/server/transactions"
	"github.com/chroniklog/chronik/storage/record"
)

const (
	// stateBatchBytes is half the size limit of the internal topics. Smaller changes of a partition are atomic.
	stateBatchBytes = 8 << 20
	// stateTimeout limits a request to another node.
	stateTimeout = 30 * time.Second
	// checkpointPatience is the number of rounds after which a waiting checkpoint counts as a failure.
	checkpointPatience = 5
)

// checkpoint is the source's state at one time, with the ends that the logs must reach before it is stored.
type checkpoint struct {
	at     time.Time
	began  time.Time // by the monotonic clock
	ends   feed.Ends
	logs   []feed.Changes
	spaces map[string]map[string][]byte
	// before are the ends of the local internal logs before the source was read, or -1. Writes require
	// them, so a delayed write or a replaced controller cannot overwrite newer state.
	before map[source.Partition]int64
	// decided is set if logs have the decisions of package txncut. stable has the floors for them, if those were due.
	decided bool
	stable  feed.Ends
	// copied is the result of prepareCut. A checkpoint without it cannot make a first cut.
	copied feed.Ends
	// committed are the partitions to which the newly decided transactions have written. It is nil until they are known.
	committed map[source.Partition]bool
	// anywhere is set if those transactions may have written to any partition, because the source cannot tell.
	anywhere bool
}

// outcome says whether the standby has the records and transactions that the source had at a time.
type outcome struct {
	at  time.Time
	err error
}

func (s *standby) beginCheckpoint(ctx context.Context, req *feed.Request) *checkpoint {
	c := &checkpoint{at: s.now(), began: time.Now(), before: map[source.Partition]int64{}, spaces: map[string]map[string][]byte{}}
	for _, p := range slices.Concat(feed.Offsets(ctx, s.o.Broker, feed.Logs(s.replicas.Cache()))...) {
		name := source.Partition{Topic: p.Topic, Number: p.Partition}
		c.before[name] = -1
		if p.Known {
			c.before[name] = p.Offsets.LogEnd
		}
		if p.Known && p.Offsets.LogEnd < s.written[name] { // an unclean election has lost copied state
			delete(s.positions, name)
		}
	}
	req.Decisions = s.meta.Allows(format.StandbyCuts)
	if m, err := s.mirror(); err == nil && !m.Standby.Adopting && req.Decisions && !s.noCutDue && !s.hasCut() {
		c.copied, _ = s.prepareCut(ctx) // After a failure, the next checkpoint tries again.
	}
	req.Stable = s.nextFloors == nil || time.Since(s.floorsAt) > s.o.Interval
	req.Logs = new(slices.AppendSeq([]feed.Position{}, maps.Values(s.positions)))
	return c
}

// fill completes a checkpoint, which may be nil.
func (s *standby) fill(c *checkpoint, res *feed.Response) *checkpoint {
	if c == nil {
		return nil
	}
	c.ends, c.logs, c.decided, c.stable = maps.Clone(res.Ends), res.Logs, res.Decisions, res.Stable
	c.anywhere = !c.decided
	for name := range s.staleSpaces {
		if spaces.Of(name).Standby == spaces.AfterRecords {
			c.spaces[name] = s.spaces[name]
		}
	}
	for name := range c.before { // after an adoption, this cluster may have a log that the source lacks
		_, copied := s.positions[name]
		if !copied && !slices.ContainsFunc(res.Logs, func(l feed.Changes) bool { return l.Topic == name.Topic }) {
			c.logs = append(c.logs, feed.Changes{Position: feed.Position{Topic: name.Topic, Partition: name.Number}, All: true})
		}
	}
	return c
}

// copyState stores the waiting checkpoint if its records arrive within a round.
func (s *standby) copyState(ctx context.Context) error {
	c := s.waiting
	current := map[uuid.UUID]bool{}
	for _, t := range s.sourceTopics {
		current[t.ID] = true
	}
	maps.DeleteFunc(c.ends, func(id uuid.UUID, _ []int64) bool { return !current[id] })
	leftOut, err := s.awaitRecords(ctx, c)
	if _, behind := errors.AsType[behindError](err); !behind {
		s.waiting = nil
	} else if s.now().Sub(c.at) < checkpointPatience*s.roundInterval() {
		return err
	}
	return s.sync(ctx, mirrorspec.SyncState, func(ctx context.Context) (synced, error) {
		if err == nil {
			err = s.storeTransactions(ctx, c)
		}
		if s.waiting == nil {
			s.ended.Store(&outcome{c.began, cmp.Or(err, unreadTransactions(c.logs))})
		}
		if err == nil {
			err = s.storeCheckpoint(ctx, c)
		}
		if err == nil {
			s.storedAt, s.noCutDue = c.at, !c.decided
		} else if s.isFirstCopy() { // It may take any time, so compaction and tiering cannot wait for it.
			err = cmp.Or(s.abandonCut(ctx), err)
		}
		warnings := warningsOf("jobs and group offsets are copied without waiting for these partitions, so a failover may lose what was written there", leftOut)
		return synced{at: c.at, count: len(s.spaces[spaces.Queues]) + len(s.spaces[spaces.Schedules]), warnings: warnings}, err
	})
}

// isFirstCopy reports whether the logs may still lack a whole backlog, as in a new or rewound standby.
func (s *standby) isFirstCopy() bool { return s.storedAt.IsZero() && !s.hasCut() }

// unreadTransactions holds group offsets back while a partition of the transaction log accepts commits that are not
// copied. A promotion would set those transactions aside, and their groups would skip the input.
func unreadTransactions(logs []feed.Changes) error {
	for _, l := range logs {
		if l.Topic == transactions.Topic && l.Error != "" && l.Error != server.ErrNoLeader.Error() {
			return fmt.Errorf("read %s/%d at the source: %s", l.Topic, l.Partition, l.Error)
		}
	}
	return nil
}

// behindError lists partitions that lack records.
type behindError []string

func (e behindError) Error() string { return "waiting for the records of " + listed(e) }

// awaitRecords waits for a round until the local logs have reached a checkpoint's ends. It names the partitions that it leaves out.
func (s *standby) awaitRecords(ctx context.Context, c *checkpoint) (leftOut []string, err error) {
	if s.o.Mutation.StateAhead {
		return nil, nil
	} else if err := s.findCommitted(ctx, c); err != nil {
		return nil, err
	}
	deadline := time.Now().Add(s.roundInterval())
	for pause := 5 * time.Millisecond; ; pause = min(2*pause, 100*time.Millisecond) {
		leftOut, err = s.checkRecords(ctx, c)
		if _, behind := errors.AsType[behindError](err); !behind || time.Now().After(deadline) || !retry.Sleep(ctx, pause) {
			return leftOut, err
		}
	}
}

// findCommitted ignores the transactions that were included before, which a new controller reads again.
func (s *standby) findCommitted(ctx context.Context, c *checkpoint) error {
	if c.committed != nil {
		return nil
	}
	committed := map[source.Partition]bool{}
	for _, l := range c.logs {
		var included int64
		if l.All && (len(l.Commits) > 0 || l.Compacted > 0) && c.before[source.Partition{Topic: l.Topic, Number: l.Partition}] > 0 {
			stored, err := s.decisions(ctx, l.Partition)
			if err != nil {
				return err
			}
			for _, d := range stored {
				included = max(included, d.Number)
			}
		}
		c.anywhere = c.anywhere || l.Compacted > included
		for topic, numbers := range l.Commits {
			for p, number := range numbers {
				if number > included {
					committed[source.Partition{Topic: topic, Number: p}] = true
				}
			}
		}
	}
	c.committed = committed
	return nil
}

func (s *standby) checkRecords(ctx context.Context, c *checkpoint) (leftOut []string, _ error) {
	m, err := s.mirror()
	if err != nil {
		return nil, err
	}
	stalled := max(15*s.roundInterval(), 5*time.Second) // It outlasts an election.
	limit := waitLimits{stalled: stalled, slow: 4 * stalled}
	if s.isFirstCopy() || s.noCutDue {
		limit.slow = math.MaxInt64
	}
	var awaited, skipped []shortfall
	s.laggards, awaited, skipped = s.laggards.split(time.Now(), s.shortfalls(ctx, m, c), limit)
	var behind behindError
	for _, p := range awaited {
		if p.fault != "" {
			return nil, fmt.Errorf("%s %s", p.Partition, p.fault)
		}
		behind = append(behind, p.String())
	}
	if len(behind) > 0 {
		return nil, behind
	}
	for _, p := range skipped {
		leftOut = append(leftOut, p.String()+" "+cmp.Or(p.fault, "is behind"))
	}
	return leftOut, nil
}

// shortfalls lists the partitions that have not reached a checkpoint, in order. It removes the other topics from its ends.
func (s *standby) shortfalls(ctx context.Context, m *mirrors.Mirror, c *checkpoint) (list []shortfall) {
	const offline = "has no leader at the source"
	var topics []*hosted.TopicEntry
	for id := range c.ends {
		if e := s.replicas.Cache().TopicByID(server.TopicID(id)); e != nil {
			topics = append(topics, e)
		}
	}
	local := map[uuid.UUID][]server.PartitionOffsets{}
	for i, partitions := range feed.Offsets(ctx, s.o.Broker, topics) {
		local[uuid.UUID(topics[i].Topic.ID)] = partitions
	}
	for name, t := range s.sourceTopics {
		before := len(list)
		for number, end := range c.ends[t.ID] {
			p := shortfall{Partition: source.Partition{Topic: name, Number: int32(number)}, have: -1, want: end}
			if here := local[t.ID]; number < len(here) && (here[number].Known || end == 0) {
				p.have = here[number].Offsets.HighWatermark
			}
			if stop := m.Partitions[p.Partition].Stop; end < 0 {
				p.fault = offline
			} else if stop.Reason != "" {
				p.fault = "has stopped (" + stop.Reason + ")"
			}
			p.required = m.Promotion.Running() || c.committed[p.Partition] || c.anywhere && end >= 0 && (p.fault == "" || !c.decided)
			if p.fault != "" || p.have < end {
				list = append(list, p)
			}
		}
		if len(list) == before {
			delete(c.ends, t.ID)
		}
	}
	for _, l := range c.logs { // Its last transactions may have committed group offsets.
		if l.Topic == transactions.Topic && l.Error == server.ErrNoLeader.Error() {
			list = append(list, shortfall{Partition: source.Partition{Topic: l.Topic, Number: l.Partition}, want: -1, fault: offline})
		}
	}
	slices.SortFunc(list, func(a, b shortfall) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Number, b.Number))
	})
	return list
}

// awaitCheckpoint follows a read of group offsets, so that those do not get ahead of what their consumers wrote.
func (s *standby) awaitCheckpoint(ctx context.Context) error {
	for since := time.Now(); !s.o.Mutation.StateAhead; {
		m, err := s.mirror()
		err = cmp.Or(err, ctx.Err())
		if err != nil {
			return err
		}
		switch o := s.ended.Load(); {
		case o != nil && o.at.After(since):
			return o.err
		case !m.Promotion.Running():
			retry.Sleep(ctx, s.roundInterval()/10)
		case s.cluster.Fence.Stage >= readonly.Fenced: // The standby has caught up with a read-only source.
			return nil
		default: // During a promotion, no other goroutine runs rounds.
			_, _ = s.round(ctx, nil) // The outcome has the error.
		}
	}
	return nil
}

// storeTransactions precedes all other state, which may refer to the records of the transactions. It continues without
// the partitions that the source cannot read, because storeCheckpoint reports those.
func (s *standby) storeTransactions(ctx context.Context, c *checkpoint) error {
	if s.o.Mutation.NoState {
		return nil
	}
	if !c.decided {
		if err := s.forgetCut(ctx); err != nil {
			return err
		}
	}
	deciding := func(l feed.Changes) bool {
		return l.Topic == transactions.Topic && l.Error == "" && (len(l.Commits) > 0 || (l.All || l.Compacted > 0) && len(l.Records) > 0)
	}
	if err := s.storeLogs(ctx, c, slices.DeleteFunc(slices.Clone(c.logs), func(l feed.Changes) bool { return !deciding(l) })); err != nil {
		return err
	}
	c.logs = slices.DeleteFunc(c.logs, deciding)
	if !c.decided || c.stable == nil && s.hasCut() || slices.ContainsFunc(c.logs, func(l feed.Changes) bool { return l.Topic == transactions.Topic && l.Error != "" }) {
		return nil
	}
	if !s.hasCut() && c.copied == nil {
		return nil
	}
	// The floors trail by an interval, so that the marker of a committing transaction is not below them.
	floors := s.nextFloors
	if floors == nil {
		floors = firstFloors(c.stable, c.copied)
	}
	s.nextFloors, s.floorsAt = c.stable, c.began
	return s.saveFloors(ctx, floors)
}

func (s *standby) storeCheckpoint(ctx context.Context, c *checkpoint) error {
	if s.o.Mutation.NoState {
		return nil
	}
	for name, entries := range c.spaces {
		if err := s.copySpace(ctx, spaceCopy{name, entries}); err != nil {
			return err
		}
		if maps.EqualFunc(entries, s.spaces[name], bytes.Equal) {
			delete(s.staleSpaces, name)
		}
	}
	return s.storeLogs(ctx, c, c.logs)
}

// storeLogs stores each partition that it can, and returns the first error.
func (s *standby) storeLogs(ctx context.Context, c *checkpoint, logs []feed.Changes) error {
	for _, l := range logs {
		if l.Spec.Name == "" {
			continue
		} else if t, err := s.o.Broker.EnsureInternalTopic(ctx, l.Spec); err != nil {
			return err
		} else if t.Partitions != l.Spec.Partitions {
			return fmt.Errorf("%s has %d partitions here, and %d at the source", t.Name, t.Partitions, l.Spec.Partitions)
		}
	}
	var mu sync.Mutex
	return forEach(len(logs), func(i int) error {
		l := &logs[i]
		name := source.Partition{Topic: l.Topic, Number: l.Partition}
		if l.Error != "" {
			return fmt.Errorf("read %s at the source: %s", name, l.Error)
		}
		end, err := s.storeChanges(ctx, name, l, c.before[name])
		if err != nil {
			return fmt.Errorf("store the source's %s: %w", name, err)
		}
		mu.Lock()
		defer mu.Unlock()
		if l.Erased != s.positions[name].Erased { // The marker makes this copy drop the replaced records too.
			marker, err := s.o.Broker.EraseDigests(ctx, l.Topic, l.Partition, make([]record.KeyDigest, 1), true)
			if err != nil {
				return fmt.Errorf("purge %s: %w", name, err)
			}
			s.stateMarkers[name] = marker
		}
		s.positions[name], s.written[name] = l.Position, end
		return nil
	})
}

// storeChanges appends to a log that must have a certain end, and returns its new end.
func (s *standby) storeChanges(ctx context.Context, name source.Partition, l *feed.Changes, end int64) (int64, error) {
	records := l.Records
	if end < 0 {
		return 0, server.ErrNoLeader
	} else if l.All {
		local, err := feed.ReadChanges(ctx, s.o.Broker, feed.Position{Topic: l.Topic, Partition: l.Partition}, 0)
		if err != nil || local.Next != end {
			return 0, cmp.Or(err, partition.ErrOffsetConflict)
		}
		records = difference(local.Records, records)
	}
	w := s.newStateWriter(name, end)
	for _, headers := range []bool{false, true} {
		for _, r := range records {
			if staterecord.IsHeader(r.Key) == headers {
				w.Append(w.now, r.Key, r.Value, r.Headers)
				if err := w.flush(ctx, stateBatchBytes); err != nil {
					return 0, err
				}
			}
		}
	}
	err := w.flush(ctx, 0)
	return w.end, err
}

// difference returns the records that turn one set of keys into another.
func difference(here, there []feed.Record) (changes []feed.Record) {
	values := make(map[string][]byte, len(here))
	for _, r := range here {
		values[string(r.Key)] = r.Value
	}
	for _, r := range there {
		if !bytes.Equal(values[string(r.Key)], r.Value) {
			changes = append(changes, r)
		}
		delete(values, string(r.Key))
	}
	for key := range values {
		changes = append(changes, feed.Record{Key: []byte(key)})
	}
	return changes
}

// stateWriter appends to a partition of an internal topic, as long as nothing else does.
type stateWriter struct {
	*record.Builder
	s        *Service
	name     source.Partition
	end, now int64
}

func (s *Service) newStateWriter(name source.Partition, end int64) *stateWriter {
	w := &stateWriter{Builder: record.NewBuilder(record.CodecNone), s: s, name: name, end: end, now: s.now().UnixMilli()}
	w.Reset(0, 0)
	return w
}

// flush writes the records if they have at least so many bytes.
func (w *stateWriter) flush(ctx context.Context, size int) error {
	if w.Count() == 0 || w.Len() < size {
		return nil
	}
	req := logRequest{Partition: w.name, Op: opAppend, Offset: w.end}
	w.end += int64(w.Count())
	req.Batch = w.Build(nil)
	w.Reset(0, 0)
	_, err := w.s.callLeader(ctx, req)
	return err
}

// rebaseQueues limits the delivery state of some topics to the records below ends, whose leader epochs are at most epoch.
func (s *standby) rebaseQueues(ctx context.Context, ends map[server.TopicID][]int64, epoch int32) error {
	e, _ := s.replicas.Cache().Topic(staterecord.Topic)
	if e == nil {
		return nil
	}
	return forEach(len(e.Partitions), func(p int) error {
		w, states := s.newStateWriter(source.Partition{Topic: staterecord.Topic, Number: int32(p)}, 0), staterecord.Table{}
		var reader record.Reader
		err := feed.Scan(ctx, s.o.Broker, server.ReadRequest{Topic: staterecord.Topic, Partition: int32(p)}, math.MaxInt64, func(batch []byte, h record.Header) error {
			w.end = h.NextOffset()
			if _, err := reader.Reset(batch, 0); err != nil || h.Control() {
				return err
			}
			return states.Replay(&reader)
		})
		if err != nil {
			return fmt.Errorf("read %s: %w", w.name, err)
		}
		for key, state := range states {
			if ends[key.Topic] == nil {
				continue
			}
			if err := state.Rebase(w.Builder, w.now, key, domain.Takeover{Ends: ends[key.Topic]}.End(key.Partition), epoch); err != nil {
				// One queue, which reports the same error, must not block a failover.
				s.o.Logger.Error("the copied state of a queue is unreadable", "topic_id", uuid.UUID(key.Topic), "partition", key.Partition, "error", err)
			}
			if err := w.flush(ctx, stateBatchBytes); err != nil {
				return err
			}
		}
		return w.flush(ctx, 0)
	})
}
