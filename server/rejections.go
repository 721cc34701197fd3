package server

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/replica"
	"github.com/chroniklog/chronik/server/txn"
	"github.com/chroniklog/chronik/storage/plog"
	"github.com/chroniklog/chronik/storage/record"
)

// A partition accepts any sequence from a producer that it does not know, because the
// producer's state may have expired. If the producer's first append is rejected, one
// that was pipelined behind it would therefore be accepted in its place. So a node
// remembers the earliest append that it rejected retriably, whether or not it led the
// partition then, and the partition rejects what follows that append.

const (
	// rejectionTTL outlasts any request that is in flight, and is far shorter than the
	// time after which a partition forgets an idle producer.
	rejectionTTL = 5 * time.Minute
	// splitTTL is how long a producer has to split a first batch that was too large. Those
	// that don't split batches continue with the next sequence, and wait this long.
	splitTTL = 5 * time.Second
	// maxRejections bounds each of the two generations of rejections.
	maxRejections = 1 << 15
)

// sequenceKey is a producer in a partition. A topic whose id this node did not know
// yet has a name instead.
type sequenceKey struct {
	log      plog.ID
	topic    string
	producer int64
}

// sequenceKeys are both keys under which a rejection may have been noted.
func sequenceKeys(log plog.ID, topic string, producer int64) [2]sequenceKey {
	return [2]sequenceKey{{log: log, producer: producer}, {log: plog.ID{Partition: log.Partition}, topic: topic, producer: producer}}
}

type rejection struct {
	seq     partition.ProducerSeq
	expires time.Time
}

// rejections holds the earliest rejected append of each producer and partition. The
// zero value is ready for use.
type rejections struct {
	used atomic.Bool // false while both generations are empty, so that appends take no lock

	mu            sync.Mutex
	recent, older map[sequenceKey]rejection
	rotated       time.Time
}

// rotate drops the older generation when it has expired or the recent one is full.
func (r *rejections) rotate(now time.Time) {
	if len(r.recent) >= maxRejections || now.Sub(r.rotated) >= rejectionTTL {
		r.recent, r.older, r.rotated = nil, r.recent, now
	}
}

func (r *rejections) get(now time.Time, key sequenceKey) (partition.ProducerSeq, bool) {
	x, ok := r.recent[key]
	if !ok {
		x, ok = r.older[key]
	}
	return x.seq, ok && now.Before(x.expires)
}

func (r *rejections) note(now time.Time, key sequenceKey, seq partition.ProducerSeq, ttl time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.rotate(now)
	if first, ok := r.get(now, key); ok && (seq.Epoch < first.Epoch || seq.Follows(&first)) {
		return
	}
	if r.recent == nil {
		r.recent = map[sequenceKey]rejection{}
	}
	r.recent[key] = rejection{seq, now.Add(ttl)}
	r.used.Store(true)
}

// find returns the producer's earliest rejected append, or nil.
func (r *rejections) find(clock func() time.Time, log plog.ID, topic string, producer int64) (first *partition.ProducerSeq) {
	if !r.used.Load() {
		return nil
	}
	now := clock()
	r.mu.Lock()
	defer r.mu.Unlock()
	r.rotate(now)
	r.used.Store(len(r.recent)+len(r.older) > 0)
	for _, key := range sequenceKeys(log, topic, producer) {
		if seq, ok := r.get(now, key); ok && (first == nil || seq.Epoch > first.Epoch || first.Follows(&seq)) {
			found := seq // allocated only on a hit
			first = &found
		}
	}
	return first
}

func (r *rejections) forget(log plog.ID, topic string, producer int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, key := range sequenceKeys(log, topic, producer) {
		delete(r.recent, key)
		delete(r.older, key)
	}
}

func batchSequence(h *record.Header) partition.ProducerSeq {
	return partition.ProducerSeq{ID: h.ProducerID, Epoch: h.ProducerEpoch, Seq: h.BaseSequence}
}

// clientRetries reports whether a producer sends a rejected append again. After other
// errors, some continue with the next sequence.
func clientRetries(cause error) bool {
	matches := func(errs ...error) bool {
		return slices.ContainsFunc(errs, func(err error) bool { return errors.Is(cause, err) })
	}
	if errors.Is(cause, ErrNotAdmitted) {
		return !matches(txn.ErrFenced, txn.ErrInvalidEpoch, txn.ErrUnknownProducer, txn.ErrInvalidState, txn.ErrAbortable, txn.ErrUnknownID)
	}
	return LeaderMoved(cause) || matches(
		partition.ErrNotEnoughReplicas, partition.ErrThrottled, partition.ErrDiskFull, partition.ErrClosed, partition.ErrUnconfirmed,
		ErrShuttingDown, ErrUnavailable, ErrUnknownTopic, ErrUnknownPartition, record.ErrCRC, plog.ErrCorrupt,
		context.Canceled, context.DeadlineExceeded,
	)
}

// noteRejected remembers a rejected append that its producer will retry.
func (b *Broker) noteRejected(key sequenceKey, seq partition.ProducerSeq, cause error) {
	if seq.ID < 0 || seq.Seq < 0 || !clientRetries(cause) {
		return
	}
	key.producer = seq.ID
	b.lobby.rejected.note(b.o.Now(), key, seq, rejectionTTL)
}

// noteRejectedBatch also remembers a first batch that is too large: the Java producer
// splits it and sends the parts with the same sequences.
func (b *Broker) noteRejectedBatch(key sequenceKey, h *record.Header, cause error) {
	tooLarge := errors.Is(cause, ErrTooLarge) || errors.Is(cause, record.ErrTooLarge)
	if tooLarge && h.ProducerID >= 0 && h.BaseSequence == 0 && h.Count > 1 {
		key.producer = h.ProducerID
		b.lobby.rejected.note(b.o.Now(), key, batchSequence(h), splitTTL)
		return
	}
	b.noteRejected(key, batchSequence(h), cause)
}

// appendBatch passes a batch to its replica, with the rejected append that it must not skip.
func (b *Broker) appendBatch(e *entry, rep *replica.Replica, r partition.BatchAppend) (*replica.Pending, error) {
	seq := batchSequence(&r.Header)
	if seq.ID >= 0 {
		r.Rejected = b.lobby.rejected.find(b.o.Now, rep.ID(), e.topic.Name, seq.ID)
	}
	pending, err := rep.BeginBatch(r)
	if err == nil && r.Rejected != nil {
		b.lobby.rejected.forget(rep.ID(), e.topic.Name, seq.ID)
	}
	return pending, err
}

// NoteRejected reports a batch that the caller rejected, so that the producer's next
// batches cannot be accepted in its place. id is zero if only the topic's name is known.
func (l *LedLogs) NoteRejected(topic string, id TopicID, p int32, h *record.Header, cause error) {
	key := sequenceKey{log: logID(id, p)}
	if id == (TopicID{}) {
		if CheckTopicName(topic) != nil {
			return
		}
		key.topic = strings.Clone(topic)
	}
	l.b.noteRejectedBatch(key, h, cause)
}
