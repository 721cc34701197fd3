package queue

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync/atomic"
	"time"
	"unicode/utf8"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/queue/internal/delivery"
	"github.com/chroniklog/chronik/storage/plog"
	"github.com/chroniklog/chronik/storage/record"
)

// deadCacheBytes limits the reads that one request for dead jobs keeps.
const deadCacheBytes = 16 << 20

// deadReader reads the records of dead jobs for one request, on any node and without locking their partitions.
type deadReader struct {
	cluster Cluster
	queue   *Queue
	cache   batchCache
	last    map[logName]readRange
}

// readRange is the offsets that a read has covered.
type readRange struct{ first, end int64 }

func newDeadReader(cluster Cluster, q *Queue) *deadReader {
	return &deadReader{cluster: cluster, queue: q, cache: batchCache{nodeBytes: new(atomic.Int64)}, last: map[logName]readRange{}}
}

// load adds the record to a job. It reads the dead letter only if the log or the delivery state lacks something.
func (r *deadReader) load(ctx context.Context, job *DeadJob, topicID server.TopicID, state *delivery.Job) error {
	rec, found, err := r.record(ctx, logName{job.Topic, job.Partition}, topicID, job.Offset)
	if err != nil {
		return fmt.Errorf("read %s: %w", job.JobID, err)
	}
	reason := job.LastError
	if truncated := len(reason) > delivery.MaxStoredReason-utf8.UTFMax; !found || reason == "" || truncated || job.Deliveries < 0 {
		letter, hasLetter, err := r.letter(ctx, job.JobID, state)
		if err != nil {
			return fmt.Errorf("read the dead letter of %s: %w", job.JobID, err)
		}
		if hasLetter {
			if reason = job.completeFrom(&letter); !found {
				rec, found = restoreLetter(letter, job.Offset, state.HasKey)
			}
		}
	}
	if found {
		job.Record = &rec
	}
	job.DeadHeaders = append(originHeaders(r.queue.Name, job.JobID), record.HeaderKV{Key: DeadReasonHeader, Value: []byte(reason)})
	if job.Deliveries >= 0 {
		job.DeadHeaders = append(job.DeadHeaders, record.HeaderKV{Key: DeadDeliveriesHeader, Value: []byte(strconv.Itoa(job.Deliveries))})
	}
	return nil
}

// completeFrom adds what the delivery state has forgotten about a dead job, and returns the whole reason.
func (j *Job) completeFrom(letter *record.Record) (reason string) {
	for _, h := range letter.Headers {
		switch h.Key {
		case DeadReasonHeader:
			reason = deadHeaders.Text(letter.Headers, h.Value)
		case DeadDeliveriesHeader:
			if n, err := strconv.Atoi(string(h.Value)); err == nil {
				j.Deliveries = n
			}
		}
	}
	if j.LastError == "" {
		j.LastError, j.LastErrorAt = delivery.StoredReason(reason), time.UnixMilli(letter.Timestamp).UTC()
	}
	return reason
}

func tracebackOf(letter *record.Record) string {
	for _, h := range letter.Headers {
		if h.Key == DeadTracebackHeader {
			return deadHeaders.Text(letter.Headers, h.Value)
		}
	}
	return ""
}

func (r *deadReader) letter(ctx context.Context, id JobID, state *delivery.Job) (letter record.Record, found bool, err error) {
	topic := r.queue.Settings.DeadLetterTopic
	if topic == "" || !state.Letter.Exists() {
		return letter, false, nil
	}
	letter, found, err = r.record(ctx, logName{topic, state.Letter.Partition}, server.TopicID{}, state.Letter.Offset)
	return letter, found && isLetterOf(&letter, r.queue, id), err
}

// record returns false for a record that is deleted or damaged. The zero topicID allows any topic.
func (r *deadReader) record(ctx context.Context, log logName, topicID server.TopicID, offset int64) (rec record.Record, found bool, err error) {
	c := r.cache.find(log, offset)
	// The list goes backward. If it continues just below the last read, its next records are probably there too.
	if last, ok := r.last[log]; c == nil && ok {
		if from := max(last.first-(last.end-last.first)*7/8, 0); from < offset && offset < last.first {
			_, _ = r.read(ctx, log, topicID, from, examineReadBytes) // the read below reports what concerns this record
			c = r.cache.find(log, offset)
		}
	}
	if c == nil {
		if c, err = r.read(ctx, log, topicID, offset, lookupReadBytes); errors.Is(err, plog.ErrCorrupt) {
			c, err = r.read(ctx, log, topicID, offset, 1) // the damage may be in a later batch
		}
	}
	gone := []error{server.ErrOffsetTrimmed, server.ErrOffsetBeyondEnd, plog.ErrCorrupt}
	if letterLogGone(err) || slices.ContainsFunc(gone, func(e error) bool { return errors.Is(err, e) }) {
		return rec, false, nil
	} else if c == nil {
		return rec, false, err
	}
	b := &c.from(offset)[0]
	if r.cache.index(b) != nil {
		return rec, false, nil
	}
	at, found := b.find(offset)
	if !found {
		return rec, false, nil
	}
	rec, err = r.cache.decode(b, at.encoded)
	return rec, err == nil, nil
}

// read returns nil if the log has nothing from an offset on.
func (r *deadReader) read(ctx context.Context, log logName, topicID server.TopicID, offset int64, maxBytes int) (*chunk, error) {
	res, err := r.cluster.Read(ctx, server.ReadRequest{
		Topic: log.topic, Partition: log.index, Offset: offset, MaxBytes: maxBytes, Isolation: partition.ReadUncommitted,
	})
	if err != nil || topicID != (server.TopicID{}) && res.TopicID != topicID {
		return nil, err
	}
	c, err := newChunk(log, offset, res.Batches)
	if err != nil || c.end <= offset {
		return nil, err
	}
	r.cache.add(c, func(*chunk) bool { return true })
	for len(r.cache.chunks) > 1 && r.cache.nodeBytes.Load() > deadCacheBytes {
		r.cache.keep(len(r.cache.chunks) - 1)
	}
	r.last[log] = readRange{c.first, c.end}
	return c, nil
}
