package server

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/chroniklog/chronik/server/internal/broker/hosted"
	"github.com/chroniklog/chronik/server/internal/domain"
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
	// retryWait is how long a producer has to retry after a permanent error, as when it
	// splits a batch. One that continues with the next sequence instead waits this long.
	retryWait = 5 * time.Second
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
	seq partition.ProducerSeq
	at  time.Time
	// givenUp, if not zero, is when the producer is no longer expected to retry it.
	givenUp time.Time
	// held is the earliest append that was rejected behind it, or nil, and heldAt the last
	// time that it was. Its producer may have dropped it as well.
	held   *partition.ProducerSeq
	heldAt time.Time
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

// get finds a rejection that has not expired. One that was given up is replaced by the
// append that was held back behind it.
func (r *rejections) get(now time.Time, key sequenceKey) (rejection, bool) {
	x, ok := r.recent[key]
	if !ok {
		x, ok = r.older[key]
	}
	if !x.givenUp.IsZero() && !now.Before(x.givenUp) {
		if x.held == nil || now.Sub(x.heldAt) >= retryWait {
			return rejection{}, false
		}
		x = rejection{seq: *x.held, at: x.heldAt, givenUp: x.heldAt.Add(retryWait)}
	}
	return x, ok && now.Sub(x.at) < rejectionTTL
}

func (r *rejections) put(key sequenceKey, x rejection) {
	if r.recent == nil {
		r.recent = map[sequenceKey]rejection{}
	}
	r.recent[key] = x
	r.used.Store(true)
}

// note remembers an append that was rejected retriably.
func (r *rejections) note(now time.Time, key sequenceKey, seq partition.ProducerSeq) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.rotate(now)
	first, ok := r.get(now, key)
	switch {
	case ok && seq.Epoch < first.seq.Epoch:
		return
	case ok && seq.Follows(&first.seq):
		if first.held == nil || !seq.Follows(first.held) {
			first.held, first.heldAt = &seq, now
		}
	case ok && seq == first.seq:
		first.at, first.givenUp = now, time.Time{}
	default:
		first = rejection{seq: seq, at: now}
	}
	r.put(key, first)
}

// giveUp stops waiting for the retry of an append at the given time.
func (r *rejections) giveUp(now time.Time, keys [2]sequenceKey, seq partition.ProducerSeq, at time.Time) {
	if !r.used.Load() {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.rotate(now)
	for _, key := range keys {
		if x, ok := r.get(now, key); ok && x.seq == seq {
			x.givenUp = at
			r.put(key, x)
		}
	}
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
		if x, ok := r.get(now, key); ok && (first == nil || x.seq.Epoch > first.Epoch || first.Follows(&x.seq)) {
			found := x.seq // allocated only on a hit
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
		partition.ErrReadOnly,
		ErrShuttingDown, ErrUnavailable, ErrUnknownTopic, ErrUnknownPartition, record.ErrCRC, plog.ErrCorrupt,
		context.Canceled, context.DeadlineExceeded,
	)
}

// noteRejected remembers a rejected append of count records until its producer retries it.
// log.Topic is zero if only the topic's name is known.
func (b *Broker) noteRejected(log plog.ID, topic string, seq partition.ProducerSeq, count int32, cause error) {
	if seq.ID < 0 || seq.Seq < 0 {
		return
	}
	r, now, keys := &b.admission.rejected, b.o.Now(), sequenceKeys(log, topic, seq.ID)
	key := keys[0]
	if log.Topic == (TopicID{}) {
		key = keys[1]
	}
	switch gap, isGap := errors.AsType[*partition.SequenceGapError](cause); {
	case isGap:
		if gap.Retriable {
			r.note(now, key, seq)
		}
	case clientRetries(cause):
		r.note(now, key, seq)
	case seq.Seq == 0 && count > 1 && (errors.Is(cause, ErrTooLarge) || errors.Is(cause, record.ErrTooLarge)):
		// The Java producer splits it, and sends the parts with the same sequences.
		r.note(now, key, seq)
		r.giveUp(now, keys, seq, now.Add(retryWait))
	default:
		r.giveUp(now, keys, seq, now)
	}
}

// appendBatch passes a batch to its replica, with the rejected append that it must not skip.
func (b *Broker) appendBatch(e *hosted.TopicEntry, rep *replica.Replica, r partition.BatchAppend) (*replica.Pending, error) {
	seq := batchSequence(&r.Header)
	if seq.ID >= 0 {
		r.Rejected = b.admission.rejected.find(b.o.Now, rep.ID(), e.Topic.Name, seq.ID)
	}
	pending, err := rep.BeginBatch(r)
	if r.Rejected != nil && rejectionOf(pending, err) == nil {
		b.admission.rejected.forget(rep.ID(), e.Topic.Name, seq.ID)
	}
	return pending, err
}

// NoteRejected reports a batch that the caller rejected, so that the producer's next
// batches cannot be accepted in its place. id is zero if only the topic's name is known.
func (l *LedLogs) NoteRejected(topic string, id TopicID, p int32, h *record.Header, cause error) {
	if id != (TopicID{}) || CheckTopicName(topic) == nil {
		l.b.noteRejected(domain.LogID(id, p), strings.Clone(topic), batchSequence(h), h.Count, cause)
	}
}
