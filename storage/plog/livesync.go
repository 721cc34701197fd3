package plog

import (
	"cmp"
	"sync/atomic"
	"time"
)

const (
	// liveFor is how long a store counts as serving live writes after the last one.
	liveFor = 2 * time.Second
	// lightBacklog is the bytes of a catch-up that hardly prolong a commit cycle.
	lightBacklog = 256 << 10
)

// liveSync estimates how long a commit cycle takes without a catch-up. Only the committer changes it.
type liveSync struct {
	typical atomic.Int64  // a duration
	until   atomic.Int64  // on Options.Monotonic
	journal time.Duration // of the last write to the journal
}

// observe records a commit cycle with these parts.
func (e *liveSync) observe(now, took time.Duration, parts []part) {
	var backlog, live int64
	for i := range parts {
		if p := &parts[i]; p.catchingUp {
			backlog += p.bytes
		} else {
			live += p.bytes
		}
	}
	if live > 0 {
		e.until.Store(int64(now + liveFor))
	}
	maxRatio := time.Duration(4) // one stall is not typical
	if backlog > max(live, lightBacklog) {
		took, maxRatio = e.journal, 1 // or the delay that a catch-up causes would justify more of it
	}
	typical := cmp.Or(time.Duration(e.typical.Load()), max(took, 0))
	e.typical.Store(int64(typical + (min(max(took, 0), maxRatio*typical)-typical)/8))
}

// LiveSyncTime returns how long a commit cycle typically takes. It returns 0 if no log of the store has
// recently had writes other than those of a catch-up; see ExpectBacklog.
func (l *Log) LiveSyncTime() time.Duration { return l.s.liveSyncTime() }

func (s *Store) liveSyncTime() time.Duration {
	if int64(s.opts.Monotonic()) >= s.liveSync.until.Load() {
		return 0
	}
	return time.Duration(s.liveSync.typical.Load())
}
