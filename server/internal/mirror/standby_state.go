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
	"github.com/chroniklog/chronik/server/internal/metadata/spaces"
	"github.com/chroniklog/chronik/server/internal/mirror/feed"
	"github.com/chroniklog/chronik/server/internal/mirror/source"
	"github.com/chroniklog/chronik/server/internal/spec/mirrorspec"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/queue/staterecord"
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
	ends   feed.Ends
	logs   []feed.Changes
	spaces map[string]map[string][]byte
	// before are the ends of the local internal logs before the source was read, or -1. Writes require
	// them, so a delayed write or a replaced controller cannot overwrite newer state.
	before map[source.Partition]int64
}

func (s *standby) beginCheckpoint(ctx context.Context, req *feed.Request) *checkpoint {
	c := &checkpoint{at: s.now(), before: map[source.Partition]int64{}, spaces: map[string]map[string][]byte{}}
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
	req.Logs = new(slices.AppendSeq([]feed.Position{}, maps.Values(s.positions)))
	return c
}

// fill completes a checkpoint, which may be nil.
func (s *standby) fill(c *checkpoint, res *feed.Response) *checkpoint {
	if c == nil {
		return nil
	}
	c.ends, c.logs = maps.Clone(res.Ends), res.Logs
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
func (s *standby) copyState(ctx context.Context) (err error) {
	c := s.waiting
	current := map[uuid.UUID]bool{}
	for _, t := range s.sourceTopics {
		current[t.ID] = true
	}
	maps.DeleteFunc(c.ends, func(id uuid.UUID, _ []int64) bool { return !current[id] })
	err = s.awaitRecords(ctx, c.ends, s.roundInterval())
	if _, behind := errors.AsType[behindError](err); !behind {
		s.waiting = nil
	} else if s.now().Sub(c.at) < checkpointPatience*s.roundInterval() {
		return err
	}
	return s.sync(ctx, mirrorspec.SyncState, func(ctx context.Context) (synced, error) {
		if err == nil {
			err = s.storeCheckpoint(ctx, c)
		}
		if err == nil {
			s.storedAt = c.at
		}
		return synced{at: c.at, count: len(s.spaces[spaces.Queues]) + len(s.spaces[spaces.Schedules])}, err
	})
}

// behindError lists partitions that lack records.
type behindError []string

func (e behindError) Error() string { return "waiting for the records of " + listed(e) }

// awaitRecords waits until the local logs have reached the source's ends. It removes the topics that have from ends.
func (r *runner) awaitRecords(ctx context.Context, ends feed.Ends, timeout time.Duration) error {
	if r.o.Mutation.StateAhead {
		return nil
	}
	deadline := time.Now().Add(timeout)
	for pause := 5 * time.Millisecond; ; pause = min(2*pause, 100*time.Millisecond) {
		err := r.checkRecords(ctx, ends)
		if _, behind := errors.AsType[behindError](err); !behind || time.Now().After(deadline) || !retry.Sleep(ctx, pause) {
			return err
		}
	}
}

func (r *runner) checkRecords(ctx context.Context, ends feed.Ends) error {
	m, err := r.mirror()
	if err != nil {
		return err
	}
	var topics []*hosted.TopicEntry
	var behind behindError
	for id, offsets := range ends {
		e := r.replicas.Cache().TopicByID(server.TopicID(id))
		if e == nil || len(e.Partitions) < len(offsets) {
			behind = append(behind, "a new topic or partition")
		} else if p := slices.Index(offsets, -1); p >= 0 {
			return fmt.Errorf("%s/%d has no leader at the source", e.Topic.Name, p)
		} else {
			topics = append(topics, e)
		}
	}
	for i, partitions := range feed.Offsets(ctx, r.o.Broker, topics) {
		id, before := uuid.UUID(topics[i].Topic.ID), len(behind)
		for number, end := range ends[id] {
			p := partitions[number]
			name := source.Partition{Topic: p.Topic, Number: p.Partition}
			if stop := m.Partitions[name].Stop; stop.Reason != "" {
				return fmt.Errorf("%s has stopped (%s)", name, stop.Reason)
			} else if end > 0 && (!p.Known || p.Offsets.HighWatermark < end) {
				behind = append(behind, name.String())
			}
		}
		if len(behind) == before {
			delete(ends, id)
		}
	}
	if len(behind) == 0 {
		return nil
	}
	slices.Sort(behind)
	return slices.Compact(behind)
}

// awaitSourceRecords follows a read of group offsets, so that those do not get ahead of what their consumers wrote.
func (r *runner) awaitSourceRecords(ctx context.Context) error {
	res, err := r.ask(ctx, feed.Request{Ends: true})
	for err == nil {
		err = r.awaitRecords(ctx, res.Ends, r.o.Interval/2)
		if _, behind := errors.AsType[behindError](err); !behind || ctx.Err() != nil {
			break
		}
		var now feed.Response
		now, err = r.ask(ctx, feed.Request{Ends: true})
		if now.Ends.Below(res.Ends) {
			return errRewound
		}
		maps.DeleteFunc(res.Ends, func(id uuid.UUID, _ []int64) bool { return now.Ends[id] == nil })
	}
	return err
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
	for _, l := range c.logs {
		if l.Spec.Name == "" {
			continue
		} else if t, err := s.o.Broker.EnsureInternalTopic(ctx, l.Spec); err != nil {
			return err
		} else if t.Partitions != l.Spec.Partitions {
			return fmt.Errorf("%s has %d partitions here, and %d at the source", t.Name, t.Partitions, l.Spec.Partitions)
		}
	}
	var mu sync.Mutex
	return forEach(len(c.logs), func(i int) error {
		l := &c.logs[i]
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
			if _, err := reader.Reset(batch, 0); err != nil {
				return err
			}
			w.end = h.NextOffset()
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
