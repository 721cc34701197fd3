package queue

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"
	"unicode/utf8"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/queue/internal/delivery"
	"github.com/chroniklog/chronik/server/queue/internal/result"
	"github.com/chroniklog/chronik/storage/record"
)

const errNoResult = "the job has no stored result: it has expired or was deleted, or the job was accepted " +
	"by a Kafka consumer or before the queue kept results"

// resultLookup is what the search for a job's result needs from its partition.
type resultLookup struct {
	queue     *Queue
	offset    int64
	redrives  int    // a result of an earlier run does not apply
	timestamp *int64 // of the job's record; nil if that is gone
	markers   markerSets
}

// lookupFor returns nil unless a job may have a result. A result can outlast its record, and the state's memory of the accept.
func (p *ledPartition) lookupFor(j *foundJob, failure error) *resultLookup {
	gone := errors.Is(failure, server.ErrOffsetTrimmed) || errors.Is(failure, ErrUnknownJob)
	if p.queue.Settings.ResultTTL == 0 || failure != nil && !gone || j.State != delivery.Accepted && j.State != delivery.Done {
		return nil
	}
	lookup := &resultLookup{queue: p.queue, offset: j.Offset, redrives: j.Redrives, markers: p.erasure.markers}
	if j.record.batch != nil {
		lookup.timestamp = new(millis(j.summary.Timestamp))
	}
	return lookup
}

// addResult completes a response, or replaces the failure to find the job's record. It does not need p.mu.
func (p *ledPartition) addResult(ctx context.Context, lookup *resultLookup, response *jobResponse, failure error) error {
	r, found, err := p.findResult(ctx, lookup)
	switch {
	case err != nil:
		return p.unavailable("read a result of", err)
	case !found && response.Job.State == delivery.Accepted:
		response.ResultError = errNoResult
	case found && r.Value != "" && !fitsResponse(r.Value):
		response.ResultError = "the stored result is not valid JSON, or is nested too deeply"
	case found:
		response.Job.State, response.Result, response.ResultError = delivery.Accepted, r.Value, r.Error
		return nil
	}
	return failure
}

// fitsResponse checks a value that any client may have written. The response adds a level to its depth.
func fitsResponse(value string) bool {
	nested := []byte("[" + value + "]")
	return utf8.Valid(nested) && json.Valid(nested) && json.Valid(nested[1:len(nested)-1])
}

func (p *ledPartition) findResult(ctx context.Context, lookup *resultLookup) (best result.Result, found bool, _ error) {
	cluster, broker := p.l.o.Cluster, p.l.catalog.broker
	t, err := cluster.Topic(ResultTopic(p.id.Queue))
	if err != nil { // This node may not know the topic yet.
		if _, err := p.l.catalog.Latest(ctx, p.id.Queue); err != nil {
			return best, false, err
		}
		t, err = cluster.Topic(ResultTopic(p.id.Queue))
	}
	if err != nil || !hasResults(t) || broker == nil {
		return best, false, nil
	}
	offsets, err := broker.Confirmed(ctx, t.Name, 0) // A leader that is new or was replaced may lack the result.
	if err != nil {
		return best, false, err
	}
	key := strconv.AppendInt(result.KeyPrefix(p.topic, p.id.Index), lookup.offset, 10)
	req := server.ReadRequest{
		Topic: t.Name, Offset: offsets.LogStart, MaxBytes: letterGroupBytes, AtLeast: offsets.HighWatermark, ByKey: true, Key: string(key),
		Isolation: partition.ReadUncommitted,
	}
	if cluster.TopicLimits(t).Erases {
		stream, err := broker.KeyStream(ctx, t.Name, 0, key, 0)
		if err != nil {
			return best, false, err
		}
		req.Offset = max(req.Offset, stream.Start)
	}
	var written int64
	err = scanLog(ctx, cluster, req, offsets.HighWatermark, func(rec *record.Record) bool {
		if !bytes.Equal(rec.Key, key) {
			return true
		}
		r, ok := result.Decode(rec)
		if ok && r.Source == p.results.source && int(r.Order.Redrives) >= lookup.redrives && (lookup.timestamp == nil || r.Timestamp == *lookup.timestamp) {
			written = max(written, rec.Timestamp)
			if !found || r.Order.Compare(best.Order) > 0 {
				best, found = r, true
			}
		}
		return true
	}, nil)
	expired := p.l.o.Now().Sub(time.UnixMilli(written)) > lookup.queue.Settings.ResultTTL
	return best, found && !expired && !lookup.markers.coversResult(&best, lookup.offset), err
}

// coversResult also applies to a result whose key is unknown, because any marker may be for that key.
func (m markerSets) coversResult(r *result.Result, offset int64) bool {
	return r.HasKey && slices.ContainsFunc(m, func(s markerSet) bool {
		keys := s.Keys()
		i, found := slices.BinarySearchFunc(keys, r.Key, func(k record.ErasedKey, d record.KeyDigest) int { return bytes.Compare(k.Digest[:], d[:]) })
		return found && offset < keys[i].Offset || r.Key == record.KeyDigest{} && offset < s.end
	})
}

// eraseResults erases the results of erased records. It searches the topic, because the state does not know finished jobs.
func (p *ledPartition) eraseResults(markers markerSets) error {
	if err := p.enter(); err != nil {
		return err
	}
	writing := p.results.writing // Later attempts omit the jobs that the sweep has canceled.
	p.leave()
	ctx, cancel := context.WithTimeout(p.ctx, stateTimeout)
	defer cancel()
	if err := p.awaitResults(ctx, writing); err != nil {
		return err
	}
	t, err := p.l.o.Cluster.Topic(ResultTopic(p.id.Queue))
	if err != nil || !hasResults(t) {
		return nil
	}
	prefix, keys := result.KeyPrefix(p.topic, p.id.Index), map[record.KeyDigest]bool{}
	req := server.ReadRequest{Topic: t.Name, MaxBytes: letterGroupBytes, Isolation: partition.ReadUncommitted}
	err = scanLog(p.ctx, p.l.o.Cluster, req, -1, func(rec *record.Record) bool {
		if offset, ok := result.OffsetOf(rec.Key, prefix); ok {
			if r, ok := result.Decode(rec); ok && markers.coversResult(&r, offset) {
				keys[record.DigestOf(rec.Key)] = true
			}
		}
		return true
	}, func(erased record.KeyDigest) { delete(keys, erased) })
	if err == nil {
		err = p.eraseKeys(t.Name, 0, slices.Collect(maps.Keys(keys)))
	}
	if err != nil {
		return fmt.Errorf("erase results in %s: %w", t.Name, err)
	}
	return nil
}
