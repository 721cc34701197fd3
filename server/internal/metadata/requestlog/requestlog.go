// Package requestlog remembers administrative requests in the cluster's metadata, so that each runs at
// most once, whichever node gets its retry.
//
// A request has one entry in spaces.Requests, which is created before it runs. The value is the time
// of that, as 8 bytes of big-endian Unix milliseconds, followed by the result once there is one.
package requestlog

import (
	"cmp"
	"context"
	"encoding/binary"
	"log/slog"
	"slices"
	"time"

	"golang.org/x/time/rate"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/internal/metadata/metalog"
	"github.com/chroniklog/chronik/server/internal/metadata/spaces"
	"github.com/chroniklog/chronik/server/partition"
)

// Each new request evicts the oldest entries that exceed these limits.
const (
	maxEntries = 4096
	maxBytes   = 8 << 20
	maxAge     = partition.DefaultIdempotencyTTL
)

const (
	timeBytes       = 8
	warningInterval = time.Minute
	// maxEvictions keeps one command small.
	maxEvictions = 512
	// finishTimeout is separate from the request's timeout, which the request may have used up.
	finishTimeout = 10 * time.Second
)

// Log implements api.RequestLog.
type Log struct {
	limit    int // of entries
	metadata *metalog.Log
	now      func() time.Time
	logger   *slog.Logger

	ignored, evicted rate.Sometimes // limit the warnings
}

// New returns the log in the given metadata. limit is the number of entries, or 0 for the default.
func New(metadata *metalog.Log, now func() time.Time, logger *slog.Logger, limit int) *Log {
	return &Log{
		metadata: metadata, now: now, logger: logger, limit: cmp.Or(limit, maxEntries),
		ignored: rate.Sometimes{Interval: warningInterval}, evicted: rate.Sometimes{Interval: warningInterval},
	}
}

// Has reports whether this node knows of a request with this id.
func (l *Log) Has(id string) bool {
	e, _ := l.metadata.Entry(spaces.Requests, id)
	return !expired(e, l.now())
}

// Once calls run and stores its result, unless a request with this id has begun before. Then it returns
// when that began, and its result if it has one. If run returns nil, the request is forgotten.
// If again returns true for that time and result, the earlier request is replaced.
// While some node runs an earlier release, Once only calls run.
func (l *Log) Once(ctx context.Context, id string, again func(time.Time, []byte) bool, run func() []byte) (began time.Time, result []byte, err error) {
	if !l.metadata.AwaitAllowed(ctx, spaces.Of(spaces.Requests).Format) {
		l.ignored.Do(func() {
			l.logger.Warn("administrative requests ignore Idempotency-Key until the upgrade is finalized, so a retry runs again")
		})
		run()
		return time.Time{}, nil, nil
	}
	err = l.metadata.Update(ctx, func() error {
		now := l.now()
		e, _ := l.metadata.Entry(spaces.Requests, id)
		if !expired(e, now) && !again(timeOf(e), e.Value[timeBytes:]) {
			began, result = timeOf(e), e.Value[timeBytes:]
			return nil
		}
		own, err := l.begin(ctx, id, e.Version, now)
		if err == nil {
			l.finish(ctx, own, run())
		}
		return err
	})
	return began, result, err
}

// begin creates the entry of a request, if it still has the given version.
func (l *Log) begin(ctx context.Context, id string, version uint64, now time.Time) (meta.Entry, error) {
	entries := slices.DeleteFunc(l.metadata.Entries(spaces.Requests), func(e meta.Entry) bool { return e.Key == id })
	value := binary.BigEndian.AppendUint64(nil, uint64(now.UnixMilli()))
	res, err := l.metadata.Propose(ctx, &meta.SetEntries{
		Space: spaces.Requests, Changes: append(l.evictions(entries, now), meta.EntryChange{Key: id, Value: value}),
		While: []meta.EntryAt{{Space: spaces.Requests, Key: id, Version: version}},
	})
	return meta.Entry{Key: id, Value: value, Version: uint64(res.Value)}, err
}

// finish stores a result. If that fails, the entry stays without one, so a retry still does not run.
func (l *Log) finish(ctx context.Context, e meta.Entry, result []byte) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), finishTimeout)
	defer cancel()
	change := meta.EntryChange{Key: e.Key}
	if result != nil {
		change.Value = slices.Concat(e.Value, result)
	}
	_, _ = l.metadata.Propose(ctx, &meta.SetEntries{
		Space: spaces.Requests, Changes: []meta.EntryChange{change},
		While: []meta.EntryAt{{Space: spaces.Requests, Key: e.Key, Version: e.Version}},
	})
}

// evictions returns the deletions that make room for one more entry.
func (l *Log) evictions(entries []meta.Entry, now time.Time) (changes []meta.EntryChange) {
	slices.SortFunc(entries, func(a, b meta.Entry) int { return cmp.Compare(b.Version, a.Version) })
	size := 0
	for i, e := range entries {
		size += len(e.Value)
		if (i+1 >= l.limit || size > maxBytes || expired(e, now)) && len(changes) < maxEvictions {
			changes = append(changes, meta.EntryChange{Key: e.Key})
			if !expired(e, now) {
				l.evicted.Do(func() {
					l.logger.Warn("too many administrative requests have an Idempotency-Key; the oldest are forgotten early, so their retries run again",
						"age", now.Sub(timeOf(e)).Round(time.Second), "max_requests", l.limit, "max_bytes", maxBytes)
				})
			}
		}
	}
	return changes
}

func timeOf(e meta.Entry) time.Time { return time.UnixMilli(int64(binary.BigEndian.Uint64(e.Value))) }

// expired is also true of a missing entry.
func expired(e meta.Entry, now time.Time) bool {
	return len(e.Value) < timeBytes || now.Sub(timeOf(e)) >= maxAge
}
