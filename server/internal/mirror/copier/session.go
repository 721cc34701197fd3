package copier

import (
	"errors"
	"fmt"
	"math"
	"sync"
	"time"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chroniklog/chronik/server/internal/base/retry"
	"github.com/chroniklog/chronik/server/internal/base/wake"
	"github.com/chroniklog/chronik/server/internal/metadata/mirrors"
	"github.com/chroniklog/chronik/server/internal/mirror/convert"
	"github.com/chroniklog/chronik/server/internal/mirror/source"
	"github.com/chroniklog/chronik/server/internal/spec/mirrorspec"
	"github.com/chroniklog/chronik/server/replica"
)

const (
	fetchWait = 500 * time.Millisecond
	// congestionTime is how long fetches stay small after the local disk or a follower could not keep up.
	congestionTime = time.Minute
	// maxUncommitted is how far a session may be ahead of its followers. commitWait is how long it then waits for one partition.
	maxUncommitted = 24 << 20
	commitWait     = time.Second
	// producerStep is how much the highest producer id must grow to be stored. A promotion skips twice as many.
	producerStep = 1 << 31
	// maxProducer excludes the producer ids of restored transactions, which no cluster has issued.
	maxProducer = 1 << 61
)

// session fetches the partitions that one source broker leads, in an incremental fetch session (KIP-227).
type session struct {
	*Copier
	broker int32
	wakeUp chan struct{}

	incomingMu sync.Mutex
	incoming   []*part

	active    map[source.Partition]*part
	names     map[uuid.UUID]string
	id, epoch int32                          // of the broker's session; epoch 0 asks for a new one
	changed   map[source.Partition]*part     // since the last request
	forgotten map[source.Partition]uuid.UUID // likewise
	swept     time.Time
	byName    bool // a topic has no id

	window      source.Window
	congestedAt time.Time

	uncommitted      []appended
	uncommittedBytes int
}

type appended struct {
	part    *part
	pending *replica.Pending
	bytes   int
}

func newSession(c *Copier, broker int32) *session {
	return &session{
		Copier: c, broker: broker, wakeUp: make(chan struct{}, 1), active: map[source.Partition]*part{}, names: map[uuid.UUID]string{},
		changed: map[source.Partition]*part{}, forgotten: map[source.Partition]uuid.UUID{},
	}
}

func (s *session) add(parts []*part) {
	s.incomingMu.Lock()
	defer s.incomingMu.Unlock()
	s.incoming = append(s.incoming, parts...)
	wake.Signal(s.wakeUp)
}

func (s *session) run() {
	for s.ctx.Err() == nil {
		s.admit()
		if len(s.active) == 0 {
			s.epoch = 0
			clear(s.names)
			wake.Wait(s.ctx, s.wakeUp)
			continue
		}
		wait, err := s.fetch()
		if wait > 0 {
			retry.Sleep(s.ctx, wait)
		}
		if err != nil {
			s.window = source.Window{}
			for _, p := range s.active {
				s.drop(p, err)
			}
		}
	}
}

func (s *session) admit() {
	s.incomingMu.Lock()
	parts := s.incoming
	s.incoming = nil
	s.incomingMu.Unlock()
	if len(parts) == 0 {
		return
	}
	for _, p := range s.prepare(s.broker, parts) {
		if p.ended() { // its successor may already be active
			continue
		}
		if _, replaces := s.active[p.Partition]; replaces || s.isForgotten(p) {
			s.epoch = 0 // the topic's id may differ, and the broker would not repeat an unchanged high watermark
		}
		s.active[p.Partition], s.changed[p.Partition], s.names[p.topicID] = p, p, p.Topic
	}
	byName := false
	for _, p := range s.active {
		byName = byName || p.topicID == uuid.Nil
	}
	if byName != s.byName { // A broker's session cannot mix names and ids.
		s.byName, s.epoch = byName, 0
	}
}

func (s *session) isForgotten(p *part) bool {
	_, yes := s.forgotten[p.Partition]
	return yes
}

func (s *session) remove(p *part) {
	delete(s.active, p.Partition)
	delete(s.changed, p.Partition)
	s.forgotten[p.Partition] = p.topicID
}

func (s *session) drop(p *part, err error) {
	if errors.Is(err, errAppend) || errors.Is(err, errUncommitted) {
		s.congestedAt = time.Now()
	}
	p.fetchErr = err
	s.remove(p)
	s.release(p, err)
}

// reserve returns the size of the next fetch, and what it has taken of the node's memory. It never waits for another source.
func (s *session) reserve() (size int, reserved int64) {
	size = s.o.Throttle.Limit(s.window.Size())
	if time.Since(s.congestedAt) > congestionTime {
		for extra := size - source.NearFetch; extra >= source.NearFetch/4; extra /= 2 {
			if s.o.Memory.TryAcquire(int64(extra)) {
				return source.NearFetch + extra, int64(extra)
			}
		}
	}
	return min(size, source.NearFetch), 0
}

func (s *session) request(size int) *kmsg.FetchRequest {
	req := source.NewFetch(int32(size), s.o.Erasures())
	req.MaxWaitMillis, req.SessionID, req.SessionEpoch = int32(fetchWait.Milliseconds()), s.id, s.epoch
	listed := s.changed
	if s.epoch == 0 {
		listed = s.active
		clear(s.forgotten)
	}
	for topic, partitions := range source.ByTopic(listed) { // the random order keeps a broker without sessions fair
		t := kmsg.FetchRequestTopic{Topic: topic, TopicID: listed[partitions[0]].topicID}
		for _, name := range partitions {
			p := listed[name]
			offset, limit := p.next, int32(source.MaxFetch)
			if p.tail != nil {
				offset, limit = p.tail.from, p.tail.fetchBytes(p.next)
			}
			t.Partitions = append(t.Partitions, source.NewFetchPartition(p.Number, p.leader.Epoch, offset, limit))
		}
		req.Topics = append(req.Topics, t)
	}
	for name, id := range s.forgotten {
		req.ForgottenTopics = append(req.ForgottenTopics, kmsg.FetchRequestForgottenTopic{Topic: name.Topic, TopicID: id, Partitions: []int32{name.Number}})
	}
	clear(s.changed)
	clear(s.forgotten)
	return req
}

// fetch copies one response, and returns how long to wait before the next.
func (s *session) fetch() (wait time.Duration, _ error) {
	size, reserved := s.reserve()
	defer s.o.Memory.Release(reserved)
	send := s.o.Client.Fetch
	if s.byName {
		send = s.o.Client.FetchByName
	}
	req, began := s.request(size), time.Now()
	resp, err := send(s.ctx, s.broker, req)
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	switch {
	case err != nil:
		if s.id, s.epoch = 0, 0; req.SessionID != 0 && (errors.Is(err, kerr.FetchSessionIDNotFound) || errors.Is(err, kerr.InvalidFetchSessionEpoch)) {
			return 0, nil
		}
		return 0, err
	case resp.SessionID == 0:
		s.id, s.epoch = 0, 0
	default:
		s.id, s.epoch = resp.SessionID, s.epoch%math.MaxInt32+1
	}
	now := time.Now()
	results, received := s.convert(resp)
	s.window.Observe(received, now.Sub(began))
	if received == 0 && resp.ThrottleMillis == 0 {
		s.settleEmptyTails()
	}
	s.awaitFollowers()
	s.store(now, results)
	if now.Sub(s.swept) >= fetchWait/2 {
		s.sweep(now)
	}
	wait = s.o.Throttle.Charge(received)
	if received > 0 && len(s.changed) == 0 { // the broker sends the start of a batch that it cannot complete
		wait = max(wait, minBackoff)
	}
	return wait, nil
}

// result is what a response has for a partition.
type result struct {
	*part
	convert.Output
	bad        error // the batch at Output.Next is unusable
	start, end int64 // of the source's log
}

func (s *session) convert(resp *kmsg.FetchResponse) (results []result, received int) {
	seen := map[*part]bool{}
	for _, t := range resp.Topics {
		if t.Topic == "" {
			t.Topic = s.names[t.TopicID]
		}
		for _, fetched := range t.Partitions {
			received += len(fetched.RecordBatches)
			p := s.active[source.Partition{Topic: t.Topic, Number: fetched.Partition}]
			if p == nil || seen[p] {
				continue
			}
			seen[p] = true
			r := result{part: p, Output: convert.Output{Next: p.next}, start: fetched.LogStartOffset, end: fetched.HighWatermark}
			if s.o.Mutation.KeepsAborted {
				fetched.AbortedTransactions = nil
			}
			in := convert.Input{
				Batches: fetched.RecordBatches, Aborted: fetched.AbortedTransactions, From: p.next, Epoch: p.epoch, MaxBatch: s.o.MaxBatch, Chronik: p.Chronik,
				Producers: p.Standby,
			}
			switch err := kerr.ErrorForCode(fetched.ErrorCode); {
			case err == nil && p.tail != nil:
				s.followTrim(p, r.start)              // the broker does not repeat an unchanged log start
				if s.confirmTail(p, in); r.end >= 0 { // the broker does not repeat it
					p.stats.observe(time.Now(), r.end, min(p.next, r.end))
				}
				continue
			case errors.Is(err, kerr.CorruptMessage) && p.tail == nil:
				r.bad = fmt.Errorf("the source cannot read offset %d: %w", p.next, err)
			case errors.Is(err, kerr.UnsupportedVersion) && p.Chronik:
				s.drop(p, errors.New("the topic has erased, closed or expiring keys; upgrade all nodes of this cluster to copy it"))
				continue
			case err != nil:
				s.drop(p, fmt.Errorf("fetch offset %d from the source: %w", p.next, err))
				continue
			default:
				r.Output, r.bad = convert.Convert(in)
			}
			if r.Gaps && r.start > p.next { // the gap may be from a deletion, and not from compaction
				s.drop(p, fmt.Errorf("the source has deleted offset %d", p.next))
				continue
			}
			results = append(results, r)
		}
	}
	return results, received
}

func (s *session) followTrim(p *part, start int64) {
	if p.FollowsTrims() {
		s.trimTo(p, min(start, p.next))
	}
}

func (s *session) confirmTail(p *part, fetched convert.Input) {
	if len(fetched.Batches) == 0 { // other partitions may have filled the response
		return
	}
	if rest, expected := p.tail.confirm(fetched, p.next); expected {
		p.setTail(rest)
		s.changed[p.Partition] = p
	} else {
		s.compareTail(p)
	}
}

// settleEmptyTails follows a response without any batch. Kafka before 3.9 can compact the end of a log away.
func (s *session) settleEmptyTails() {
	for _, p := range s.active {
		if p.tail != nil && (p.Compacted || p.current.Compacted) {
			p.setTail(nil)
			s.changed[p.Partition] = p
		} else if p.tail != nil {
			s.compareTail(p)
		}
	}
}

func (s *session) compareTail(p *part) {
	s.remove(p)
	s.compare(p, p.tail.from, anyOverlap)
}

// store appends the results, after it has stored what the next leader must know about them.
func (s *session) store(now time.Time, results []result) {
	failure := s.storeMetadata(now, results)
	stops := map[*part]mirrors.Stop{}
	for _, r := range results {
		p, size := r.part, r.Size()
		if s.active[p.Partition] != p {
			continue
		}
		err := failure
		if err == nil && size > 0 {
			var pending *replica.Pending
			if pending, err = p.append(r.Batches); pending != nil {
				s.uncommitted, s.uncommittedBytes = append(s.uncommitted, appended{p, pending, size}), s.uncommittedBytes+size
			}
		}
		if err != nil {
			s.drop(p, err)
			continue
		}
		if size > 0 {
			p.next, s.changed[p.Partition] = r.Next, p
			s.o.Copied(float64(size))
		}
		s.followTrim(p, r.start)
		if r.end >= 0 {
			p.stats.observe(now, r.end, p.next)
		}
		if r.bad != nil {
			s.remove(p)
			stops[p] = mirrors.Stop{Reason: mirrorspec.BadBatch, Detail: fmt.Sprintf("%.300s; repair it or delete it at the source, "+
				"then run chronik mirror resume %s", r.bad, s.o.Mirror)}
		} else {
			p.backoff, p.fetchErr = 0, nil
			p.stats.fail(nil)
		}
	}
	s.stop(stops)
}

func (s *session) storeMetadata(now time.Time, results []result) error {
	var progress map[mirrors.ProgressKey]mirrors.Progress
	var unverified map[*part]func(*mirrors.Partition)
	for _, r := range results {
		p := r.part
		if s.active[p.Partition] != p {
			continue
		}
		newLeader := len(r.Batches) > 0 && p.leader.Epoch > p.progress.Leader
		if len(r.Epochs) > 0 || newLeader || r.Producer >= p.progress.Producer+producerStep && r.Producer < maxProducer {
			if p.progress.AddEpochs(r.Epochs...); len(r.Epochs) > 0 {
				p.epoch = r.Epochs[len(r.Epochs)-1].Epoch
			}
			if r.Producer < maxProducer {
				p.progress.Producer = max(p.progress.Producer, r.Producer)
			}
			p.progress.Leader = max(p.progress.Leader, p.leader.Epoch)
			progress = set(progress, p.key(), p.progress)
		}
		if r.Gaps && p.mayMissTombstone(now) && r.Next > s.unverifiedTo(p) {
			unverified = set(unverified, p, func(state *mirrors.Partition) { state.UnverifiedTo = max(r.end, r.Next) })
		}
	}
	if err := s.changeStates(unverified); err != nil {
		return err
	}
	return s.saveProgress(progress)
}

func (s *session) unverifiedTo(p *part) int64 {
	if m := s.o.Catalog.Load().Mirrors[s.o.Mirror]; m != nil {
		return m.Partitions[p.Partition].UnverifiedTo
	}
	return 0
}

func set[K comparable, V any](m map[K]V, key K, value V) map[K]V {
	if m == nil {
		m = map[K]V{}
	}
	m[key] = value
	return m
}

// sweep visits every partition. An incremental response omits those whose high watermark has not changed.
func (s *session) sweep(now time.Time) {
	s.swept = now
	var progress map[mirrors.ProgressKey]mirrors.Progress
	for _, p := range s.active {
		if p.ended() {
			s.remove(p)
			continue
		}
		if p.fetchErr != nil && p.tail == nil && s.changed[p.Partition] == nil { // The last fetch was from the end of the log.
			p.fetchErr = nil
			p.stats.fail(nil)
		}
		end, _ := p.stats.SourceEnd()
		caughtUpAt := p.stats.observe(now, end, p.next)
		if caughtUpAt.After(p.progress.CaughtUpAt) {
			p.progress.CaughtUpAt = caughtUpAt
		}
		if p.outdatesCompleteAt(caughtUpAt) {
			p.progress.CompleteAt = caughtUpAt
			progress = set(progress, p.key(), p.progress)
		}
		if p.Compacted && p.progress.CaughtUpAt.Sub(p.savedCaughtUpAt) > max(p.DeleteRetention/4, time.Minute) {
			progress, p.savedCaughtUpAt = set(progress, p.key(), p.progress), p.progress.CaughtUpAt
		}
	}
	_ = s.saveProgress(progress) // The older times remain true.
}

// awaitFollowers keeps the copy from outrunning replication, which would shrink the in-sync replicas.
func (s *session) awaitFollowers() {
	var timeout <-chan time.Time
	for late := false; len(s.uncommitted) > 0; {
		a := s.uncommitted[0]
		select {
		case <-a.pending.Done():
		default:
			if s.uncommittedBytes <= maxUncommitted {
				return
			}
			if timeout == nil {
				timeout = time.After(commitWait)
			}
			if !late {
				select {
				case <-a.pending.Done():
				case <-timeout:
					late = true
				}
			}
			if late && s.active[a.part.Partition] == a.part {
				s.drop(a.part, errUncommitted)
			}
		}
		s.uncommitted[0] = appended{}
		s.uncommitted, s.uncommittedBytes = s.uncommitted[1:], s.uncommittedBytes-a.bytes
	}
}
