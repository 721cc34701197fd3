package copier

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/google/uuid"

	"github.com/chroniklog/chronik/server/internal/base/retry"
	"github.com/chroniklog/chronik/server/internal/metadata/mirrors"
	"github.com/chroniklog/chronik/server/internal/mirror/source"
	"github.com/chroniklog/chronik/server/internal/spec/mirrorspec"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/replica"
)

// Assignment is a partition that this node leads. If any field changes, its copy is prepared again.
type Assignment struct {
	source.Partition
	Link   uuid.UUID
	Source mirrorspec.Identity
	mirrors.Traits
	WasCompacted bool          // locally
	Added        bool          // to the source's topic after the copy began, so that its records count from offset 0
	Retention    time.Duration // locally; negative for none
	Replica      *replica.Replica
	Epoch        int32 // the local leader epoch
}

// part is the copy of an Assignment. The goroutine that it belongs to may use the fields without a lock.
type part struct {
	Assignment
	stats  *Stats
	ctx    context.Context
	cancel context.CancelFunc
	trimTo atomic.Int64
	// appending is held during an append, so that none follows end.
	appending sync.Mutex

	backoff    time.Duration
	fetchErr   error // stays visible until a fetch succeeds
	tail       *tail // nil once the source has confirmed it
	connected  bool  // to the source, without a failure there since it confirmed the tail
	leader     source.Leader
	topicID    uuid.UUID
	staleSince time.Time // since when the source's leader has had an older epoch than the log
	verifiedIn *int32    // the source's leader epoch in which the log was last found equal

	// current are the source's traits as of the last preparation. The catalog's may be older, as after a pause.
	current         mirrors.Traits
	progress        mirrors.Progress
	savedCaughtUpAt time.Time
	next            int64 // the end of the local log
	epoch           int32 // the source's leader epoch there
}

func (p *part) key() mirrors.ProgressKey {
	return mirrors.ProgressKey{Link: p.Link, Partition: p.Number}
}

// mayMissTombstone reports whether the source can have removed a tombstone since the log last had all of its records.
func (p *part) mayMissTombstone(now time.Time) bool {
	expired := func(t mirrors.Traits) bool { return t.Compacted && now.Sub(p.progress.CaughtUpAt) > t.DeleteRetention }
	return p.next > p.progress.Start && (expired(p.Traits) || expired(p.current))
}

// setTail records what the source has yet to confirm. After that, the log is known to be a prefix of the source's.
func (p *part) setTail(rest *tail) {
	if p.tail, p.connected = rest, rest == nil; p.connected {
		p.stats.checked(new(p.leader.Epoch))
	}
}

func (p *part) end() {
	p.appending.Lock()
	defer p.appending.Unlock()
	p.cancel()
}

func (p *part) ended() bool { return p.ctx.Err() != nil }

// backlogTimeout is how long an append waits for the disk, before the partition makes way for others.
const backlogTimeout = time.Second

var errAppend = errors.New("append to the local log")

// append stages batches. It returns the Pending of the last one that it has staged, even after an error.
func (p *part) append(batches [][]byte) (last *replica.Pending, err error) {
	try := func() (again bool) {
		p.appending.Lock()
		defer p.appending.Unlock()
		for err = p.ctx.Err(); err == nil && len(batches) > 0; {
			var pending *replica.Pending
			if pending, err = p.Replica.BeginMirror(p.Epoch, batches[0]); err == nil {
				last, batches = pending, batches[1:]
			}
		}
		return errors.Is(err, partition.ErrThrottled)
	}
	if try() {
		retry.Loop(p.ctx, backlogTimeout, func(ctx context.Context) bool { return retry.Sleep(ctx, 2*time.Millisecond) }, try)
	}
	if err != nil {
		err = fmt.Errorf("%w: %w", errAppend, err)
	}
	return last, err
}

// freshFor is how long a response confirms the source's high watermark.
const freshFor = 3 * time.Second

// Stats is what the leader of a partition knows of its source. It outlives a pause. It is safe for concurrent use.
type Stats struct {
	mu        sync.Mutex
	sourceEnd int64
	seenAt    time.Time
	// The log has all that the source had at caughtUpAt. When it reaches goal, that holds for goalAt.
	caughtUpAt time.Time
	goal       int64
	goalAt     time.Time
	since      time.Time
	err        string
	checkedIn  *int32
}

// NewStats returns the Stats of a partition whose source has not responded to this leader yet.
func NewStats(stored mirrors.SourceEnd, localEnd int64) *Stats {
	s := &Stats{sourceEnd: stored.Offset, seenAt: stored.SeenAt, since: time.Now()}
	if stored.Offset > localEnd {
		s.since = stored.BehindSince
	}
	return s
}

// observe records that the source's high watermark was sourceEnd at a time, and that the log ends at next.
func (s *Stats) observe(at time.Time, sourceEnd, next int64) (caughtUpAt time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.sourceEnd, s.seenAt = sourceEnd, at
	if next >= s.goal {
		s.caughtUpAt, s.goal, s.goalAt = s.goalAt, sourceEnd, at
	}
	if next >= sourceEnd {
		s.caughtUpAt = at
	}
	return s.caughtUpAt
}

func (s *Stats) lastCaughtUp() time.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.caughtUpAt
}

// fail records an error, or clears it.
func (s *Stats) fail(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.err = ""; err != nil {
		s.err = fmt.Sprintf("%.400s", err)
	}
}

func (s *Stats) lastError() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.err
}

func (s *Stats) checked(sourceEpoch *int32) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.checkedIn = sourceEpoch
}

// CheckedIn returns the source's leader epoch in which the log is known to be a prefix of the source's, or nil.
func (s *Stats) CheckedIn() *int32 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.checkedIn
}

// SourceEnd returns the source's last known high watermark, or -1.
func (s *Stats) SourceEnd() (end int64, seenAt time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.sourceEnd, s.seenAt
}

// Lag returns how old the oldest missing record can be, and the failure that is being retried.
func (s *Stats) Lag() (_ time.Duration, failure string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.caughtUpAt.IsZero() {
		return time.Since(s.since), s.err
	} else if age := time.Since(s.caughtUpAt); age > freshFor || s.caughtUpAt != s.seenAt {
		return age, s.err
	}
	return 0, s.err
}
