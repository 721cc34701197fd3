package plog

import (
	"context"
	"slices"
	"time"

	"github.com/chroniklog/chronik/storage/segment"
)

// Snapshotter is an Owner that passes no offset above its last state snapshot to SetCommitted.
type Snapshotter interface {
	// RequestSnapshot starts a snapshot if that would raise the offset, and returns a channel that is closed once
	// one is saved. Otherwise it returns nil. It must not block.
	RequestSnapshot() <-chan struct{}
}

// snapshotWait limits how long a retention pass waits for all snapshots. A slower one serves the next pass.
const snapshotWait = time.Second

// requestSnapshots has the owners save the snapshots that retention or compaction is waiting for.
func (s *Store) requestSnapshots(ctx context.Context) {
	now, latest := s.clock.earliest(), s.clock.latest()
	var requested []<-chan struct{}
	for _, l := range s.allLogs() {
		if owner := l.snapshotter(); owner != nil && (l.compactionHeld() || l.retentionHeld(now, latest)) {
			requested = append(requested, owner.RequestSnapshot())
		}
	}
	awaitSnapshots(ctx, requested...)
}

// awaitSnapshots waits for results of RequestSnapshot, up to snapshotWait.
func awaitSnapshots(ctx context.Context, requested ...<-chan struct{}) {
	ctx, cancel := context.WithTimeout(ctx, snapshotWait)
	defer cancel()
	for _, saved := range requested {
		if saved == nil {
			continue
		}
		select {
		case <-saved:
		case <-ctx.Done():
		}
	}
}

// snapshotter returns the log's owner if it may be holding records back.
func (l *Log) snapshotter() (owner Snapshotter) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.claimed && l.unusable == nil && l.hw.Load() < l.end.Load() {
		owner, _ = l.owner.(Snapshotter)
	}
	return owner
}

// retentionHeld reports whether retention might remove more if all records were committed.
func (l *Log) retentionHeld(now, latest int64) bool {
	allowed, _ := l.retainTo(now, latest, &l.hw)
	wanted, more := l.retainTo(now, latest, &l.end)
	return more || wanted > allowed
}

// compactionHeld reports whether a sealed segment of a compacted log is not committed.
func (l *Log) compactionHeld() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.cfg.Compact && slices.ContainsFunc(l.segs, func(seg *segment.Segment) bool { return seg.Sealed && seg.End.Next > l.hw.Load() })
}
