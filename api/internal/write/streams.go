package write

import (
	"context"
	"fmt"
	"time"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/recordjson"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/partition"
)

// CloseParam is the query parameter that ends a key's stream.
const CloseParam = "close"

// EndsStreams reports whether the request closes a stream, or has a TTL for whole histories.
func (r *Request) EndsStreams() bool { return r.Close || r.TTL != 0 && !r.Limits.Compacted }

// ExpectOpen gives a request with Close the path of a conditional append, which stores its records together.
func (r *Request) ExpectOpen() {
	if r.Close && !r.ExpectsKey() {
		r.Cond.Key = partition.KeyCondition{Check: partition.KeyOpen, Offset: partition.NoOffset}
	}
}

// AllowEnd checks a request's TTL and Close against its topic. Call it again after creating the topic.
func (w *Writer) AllowEnd(ctx context.Context, r *Request) error {
	switch retention := r.Limits.Retention.Milliseconds(); {
	case r.TTL == 0 && !r.Close:
		return nil
	case r.Close && r.Limits.Compacted:
		return problem.InvalidParameter(CloseParam, "topic %s is compacted, so it keeps only the last record of a key; use a topic with cleanup.policy=delete", r.Topic.Name)
	case r.Limits.Deletes && r.Limits.Retention >= 0 && int64(r.TTL) > retention:
		return problem.InvalidParameter(recordjson.TTLName,
			"retention.ms of topic %s is %d, so the value may be deleted earlier; use a shorter ttl, or raise retention.ms", r.Topic.Name, retention)
	case w.Broker.keys == nil || w.Broker.ends == nil && r.EndsStreams():
		return server.ErrKeysNotUpgraded
	case r.EndsStreams():
		r.checkEnd = func(key []byte, named int32) error { return w.checkMovedKey(ctx, r, key, named) }
		return w.Broker.ends.AllowStreams(ctx, r.Topic.ID)
	}
	return w.Broker.keys.AllowExpiry(ctx, r.Topic.ID)
}

// CheckEnd rejects a TTL or a Close that would reach only a part of a key's stream. It follows AllowEnd.
func (r *Request) CheckEnd(key []byte, named int32) error {
	if r.checkEnd == nil || r.NewTopic() {
		return nil
	}
	return r.checkEnd(key, named)
}

// checkMovedKey looks for the other parts of a stream whose key has moved. A write goes to the named partition.
// Otherwise it joins the key's records if it has a condition, or else goes to the key's current partition.
func (w *Writer) checkMovedKey(ctx context.Context, r *Request, key []byte, named int32) error {
	joins := r.ExpectsKey() && r.Cond.Key.Check != partition.KeyOpen && named == server.AnyPartition
	if joins && !r.Close {
		return nil
	}
	placed, err := w.Broker.keys.PlaceKey(r.Topic.Name, key)
	if err != nil || len(placed.Partitions) == 1 {
		return err
	}
	current, target := placed.Partitions[len(placed.Partitions)-1], named
	if named == server.AnyPartition {
		target = current
	}
	const moved = "the topic's partitions or partitioner have changed, so the key has moved, and "
	for _, number := range placed.Partitions {
		closes := r.Close && number != current && (joins || number == target)
		leaves := r.TTL != 0 && !joins && number != target
		if !closes && !leaves {
			continue
		}
		switch s, err := w.Broker.ends.KeyStream(ctx, r.Topic.Name, number, key, server.MaxOffset); {
		case err != nil:
			return err
		case s.Last == partition.NoOffset && number != target:
		case closes && !s.Closed:
			return problem.InvalidField("key", moved+"closing it in partition %d would not stop other writes; send close without a condition or a partition", number)
		case leaves && !s.Expires:
			return problem.InvalidField("key", moved+"the ttl would not erase its records in partition %d; erase the key first, or send partition=%[1]d if it has no other records", number)
		}
	}
	return nil
}

// AddEnd applies the request's TTL and Close to a single record.
func (r *Request) AddEnd(a *partition.RecordAppend) {
	a.Stream = r.EndsStreams()
	if a.Stream {
		a.Headers = partition.StreamHeaders(a.Headers)
	}
	a.Headers = r.TTL.Stored(a.Headers, a.Key, a.Value, r.ClusterTime)
	if r.Close {
		closeStream(a)
	}
}

// closeStream makes the last record of an append close its stream.
func closeStream(a *partition.RecordAppend) {
	last := &a.Headers
	if n := len(a.Next); n > 0 {
		last = &a.Next[n-1].Headers
	}
	*last = partition.Closing(*last)
	a.BodyHash[0]++ // an append that does not close is no retry of this one
}

// HistoryWarning says what will cut the history that the request begins, or is empty.
func (r *Request) HistoryWarning() string {
	if r.Cond.Key.Check != partition.KeyLastAt || r.Cond.Key.Offset != partition.NoOffset {
		return ""
	}
	_, chosen := r.Topic.Configs["retention.ms"]
	switch {
	case r.Limits.Compacted && r.Match == nil:
		return "the topic is compacted, so it keeps only the last record of a key; to keep a history, use a topic with cleanup.policy=delete"
	case !r.Limits.Compacted && r.Limits.Retention >= 0 && !chosen && r.TTL == 0:
		return RetentionWarning(r.Topic.Name, r.Limits.Retention)
	}
	return ""
}

// RetentionWarning is for a history that begins in a topic with the default retention.
func RetentionWarning(topic string, retention time.Duration) string {
	return fmt.Sprintf("by default, the topic deletes records after %.4g days, also the beginning of a key's history; "+
		"to keep them, run: chronik topic alter %s --config retention.ms=-1", retention.Hours()/24, topic)
}
