package metalog

import (
	"context"
	"sync"
	"time"

	"github.com/chroniklog/chronik/server/internal/base/wake"
)

// progress is how far the node's cache of topics has followed the metadata log.
type progress struct {
	mu      sync.RWMutex
	index   uint64        // the cache reflects the log up to this index
	changed chan struct{} // closed and replaced by each change
}

// Advance wakes the waiters after a change of the cache, which now reflects the log at least up to index.
func (l *Log) Advance(index uint64) {
	p := &l.progress
	p.mu.Lock()
	defer p.mu.Unlock()
	p.index = max(p.index, index)
	close(p.changed)
	p.changed = make(chan struct{})
}

// Changed returns a channel that is closed after the next change of the metadata.
func (l *Log) Changed() <-chan struct{} {
	l.progress.mu.RLock()
	defer l.progress.mu.RUnlock()
	return l.progress.changed
}

// awaitCache waits for the events at index, or later ones.
func (l *Log) awaitCache(ctx context.Context, index uint64) error {
	return l.AwaitCondition(ctx, func() bool {
		l.progress.mu.RLock()
		defer l.progress.mu.RUnlock()
		return l.progress.index >= index
	})
}

// AwaitIndex waits until the cache reflects the entry at index. That entry may have changed nothing, and then has no event.
func (l *Log) AwaitIndex(ctx context.Context, index uint64) error {
	if err := l.Await(ctx, index); err != nil {
		return err
	}
	return l.awaitCache(ctx, min(index, l.applied.Load()))
}

// AppliedIndex is the index of the last change that this node has applied.
func (l *Log) AppliedIndex() uint64 { return l.applied.Load() }

// AwaitApplied waits until the cache reflects every change that this node has applied.
func (l *Log) AwaitApplied(ctx context.Context) error { return l.awaitCache(ctx, l.applied.Load()) }

// AwaitLoaded is AwaitApplied, but also waits while a starting node has not filled its cache. Such a node may have
// applied no change, because it has loaded its metadata from disk. Its registration is its first change.
func (l *Log) AwaitLoaded(ctx context.Context) error {
	return l.awaitCache(ctx, max(l.applied.Load(), 1))
}

// AwaitCondition waits until cond holds or ctx is done. It calls cond after every change.
func (l *Log) AwaitCondition(ctx context.Context, cond func() bool) error {
	for {
		changed := l.Changed()
		if cond() {
			return nil
		}
		if !wake.Wait(ctx, changed) {
			return context.Cause(ctx)
		}
	}
}

// FailoverPause is the longest wait between two attempts. A metadata change ends it early, but
// a known leader can also become ready without one.
const FailoverPause = 50 * time.Millisecond

// AwaitChange waits until the cache changes, for at most FailoverPause. It returns false if ctx is done.
func (l *Log) AwaitChange(ctx context.Context) bool {
	select {
	case <-l.Changed():
	case <-time.After(FailoverPause):
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}
