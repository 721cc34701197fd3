// Package requestlog remembers administrative requests in the cluster's metadata, so that each runs at
// most once, whichever node gets its retry.
//
// A request has one entry in metalog.RequestSpace, which is created before it runs. The value is the time
// of that, as 8 bytes of big-endian Unix milliseconds, followed by the result once there is one.
package requestlog

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"slices"
	"time"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/internal/format"
	"github.com/chroniklog/chronik/server/internal/metalog"
	"github.com/chroniklog/chronik/server/partition"
)

// Each new request evicts the oldest entries that exceed these limits.
const (
	maxEntries = 4096
	maxBytes   = 8 << 20
	maxAge     = partition.DefaultIdempotencyTTL
)

const (
	timeBytes = 8
	// maxEvictions keeps one command small.
	maxEvictions = 512
	// finishTimeout is separate from the request's timeout, which the request may have used up.
	finishTimeout = 10 * time.Second
)

// Log implements api.RequestLog.
type Log struct {
	Metadata *metalog.Log
	Now      func() time.Time
}

// Once calls run and stores its result, unless a request with this id has begun before. Then it returns
// when that began, and its result if it has one. If run returns nil, the request is forgotten.
// While some node runs an earlier release, Once only calls run.
func (l *Log) Once(ctx context.Context, id string, run func() []byte) (began time.Time, result []byte, err error) {
	if !l.Metadata.AwaitAllowed(ctx, format.RequestResults) {
		run()
		return time.Time{}, nil, nil
	}
	for {
		// This node may not have seen the end of an attempt that another node has responded to.
		if err := l.Metadata.AwaitCommitted(ctx); err != nil {
			return time.Time{}, nil, err
		}
		now := l.Now()
		e, _ := l.Metadata.Entry(metalog.RequestSpace, id)
		if !expired(e, now) {
			return timeOf(e), e.Value[timeBytes:], nil
		}
		own, err := l.begin(ctx, id, e.Version, now)
		if errors.Is(err, meta.ErrOvertaken) {
			continue
		}
		if err == nil {
			l.finish(ctx, own, run())
		}
		return time.Time{}, nil, err
	}
}

// begin creates the entry of a request, if it still has the given version.
func (l *Log) begin(ctx context.Context, id string, version uint64, now time.Time) (meta.Entry, error) {
	var entries []meta.Entry
	l.Metadata.View(func(img *meta.Image) { entries = img.Entries(metalog.RequestSpace) })
	entries = slices.DeleteFunc(entries, func(e meta.Entry) bool { return e.Key == id })
	value := binary.BigEndian.AppendUint64(nil, uint64(now.UnixMilli()))
	res, err := l.Metadata.Propose(ctx, &meta.SetEntries{
		Space: metalog.RequestSpace, Changes: append(evictions(entries, now), meta.EntryChange{Key: id, Value: value}),
		While: []meta.EntryAt{{Space: metalog.RequestSpace, Key: id, Version: version}},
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
	_, _ = l.Metadata.Propose(ctx, &meta.SetEntries{
		Space: metalog.RequestSpace, Changes: []meta.EntryChange{change},
		While: []meta.EntryAt{{Space: metalog.RequestSpace, Key: e.Key, Version: e.Version}},
	})
}

// evictions returns the deletions that make room for one more entry.
func evictions(entries []meta.Entry, now time.Time) (changes []meta.EntryChange) {
	slices.SortFunc(entries, func(a, b meta.Entry) int { return cmp.Compare(b.Version, a.Version) })
	size := 0
	for i, e := range entries {
		size += len(e.Value)
		if (i+1 >= maxEntries || size > maxBytes || expired(e, now)) && len(changes) < maxEvictions {
			changes = append(changes, meta.EntryChange{Key: e.Key})
		}
	}
	return changes
}

func timeOf(e meta.Entry) time.Time { return time.UnixMilli(int64(binary.BigEndian.Uint64(e.Value))) }

// expired is also true of a missing entry.
func expired(e meta.Entry, now time.Time) bool {
	return len(e.Value) < timeBytes || now.Sub(timeOf(e)) >= maxAge
}
