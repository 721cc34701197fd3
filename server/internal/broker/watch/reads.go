package watch

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/chroniklog/chronik/server/internal/base/wake"
	"github.com/chroniklog/chronik/server/internal/broker/dispatch"
	"github.com/chroniklog/chronik/server/internal/domain"
)

const (
	// maxSharedReads limits the reads that are kept for one partition.
	maxSharedReads = 64
	// maxSharedBytes limits their batches on the whole node.
	maxSharedBytes = 32 << 20
)

// sharedReads are the recent reads of a watched partition, oldest first.
type sharedReads struct {
	readers atomic.Int32 // the watch's listeners
	// dispatchers count as one listener each, but their subscribers read too.
	dispatchers dispatch.Set

	needsInterval wake.Broadcast // see Watch.Rest

	mu      sync.Mutex // not the watch's: readers start while it still notifies others
	list    []*sharedRead
	changes uint64 // notifications so far
	checked uint64 // changes when the latest successful read began
}

// sharedRead is a read whose result other readers may use.
type sharedRead struct {
	req     domain.ReadRequest
	changes uint64        // of sharedReads, when the read began
	done    chan struct{} // closed after res, err and canceled are set
	res     domain.ReadResult
	err     error
	// canceled means that err concerns only the caller that started the read.
	canceled bool
	bytes    int64 // counted against maxSharedBytes
}

// readOrigin says which caller's read has produced a result.
type readOrigin uint8

const (
	OwnRead      readOrigin = iota
	currentRead             // another caller's, since the last change
	OutdatedRead            // another caller's, before the last change
)

// Read returns the result of another caller's read, or else calls fetch. total counts the bytes
// that all watches keep.
func (s *sharedReads) Read(
	ctx context.Context, req domain.ReadRequest, total *atomic.Int64, fetch func(context.Context, domain.ReadRequest) (domain.ReadResult, error),
) (res domain.ReadResult, from readOrigin, err error) {
	key := req
	key.Known = nil // each reader has its own
	for {
		r, from := s.join(key, total)
		if from == OwnRead {
			res, err = fetch(ctx, req)
			if r != nil {
				s.finish(r, res, err, ctx.Err() != nil, total)
			}
			return res, OwnRead, err
		}
		if !r.wait(ctx) {
			return domain.ReadResult{}, OwnRead, fmt.Errorf("read %s/%d: %w", req.Topic, req.Partition, context.Cause(ctx))
		}
		switch got := r.res.Offsets; {
		case r.canceled:
		case r.err == nil && req.Known != nil && (got.HighWatermark < req.Known.HighWatermark || got.LogStart < req.Known.LogStart):
			res, err = fetch(ctx, req) // the offsets that a reader reports must not decrease
			return res, OwnRead, err
		default:
			return r.res, from, r.err
		}
	}
}

// wait returns false if ctx ends first.
func (r *sharedRead) wait(ctx context.Context) bool {
	select {
	case <-r.done: // the usual case, which takes no lock
		return true
	default:
	}
	return wake.Wait(ctx, r.done)
}

// join finds a read to share, or adds one that the caller must finish. It returns nil to a sole reader.
//
// A read is valid until the next change. After that only its batches are, and only once a newer
// read has shown that they were not trimmed or truncated. Readers that lag behind use those.
func (s *sharedReads) join(req domain.ReadRequest, total *atomic.Int64) (*sharedRead, readOrigin) {
	if s.readers.Load() < 2 && s.dispatchers.Subscribers() < 2 {
		return nil, OwnRead
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, r := range slices.Backward(s.list) {
		switch {
		case r.req != req:
		case r.changes == s.changes:
			return r, currentRead
		case r.bytes > 0 && s.checked == s.changes:
			return r, OutdatedRead
		}
	}
	if len(s.list) == maxSharedReads {
		oldest := s.list[0]
		s.drop(total, func(r *sharedRead) bool { return r == oldest })
	}
	r := &sharedRead{req: req, changes: s.changes, done: make(chan struct{})}
	s.list = append(s.list, r)
	s.needsInterval.Wake()
	return r, OwnRead
}

// finish passes the result to the waiting readers, and keeps it for later ones if it fits.
func (s *sharedReads) finish(r *sharedRead, res domain.ReadResult, err error, canceled bool, total *atomic.Int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	defer close(r.done)
	r.res, r.err, r.canceled = res, err, err != nil && canceled
	// A result that a later change has overtaken was not checked against the newer offsets.
	keep := err == nil && r.changes >= s.checked && slices.Contains(s.list, r)
	if keep {
		r.bytes, s.checked = int64(len(res.Batches)), r.changes
		keep = total.Add(r.bytes) <= maxSharedBytes || r.bytes == 0
		s.drop(total, func(old *sharedRead) bool {
			return old.changes < r.changes &&
				(old.bytes == 0 || old.req.Offset < res.Offsets.LogStart || old.res.Offsets.LeaderEpoch != res.Offsets.LeaderEpoch)
		})
	}
	if !keep {
		s.drop(total, func(old *sharedRead) bool { return old == r })
	}
}

// noteChange must precede the notification of the readers.
func (s *sharedReads) noteChange() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.changes++
}

func (s *sharedReads) clear(total *atomic.Int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.drop(total, func(*sharedRead) bool { return true })
}

func (s *sharedReads) drop(total *atomic.Int64, obsolete func(*sharedRead) bool) {
	s.list = slices.DeleteFunc(s.list, func(r *sharedRead) bool {
		if !obsolete(r) {
			return false
		}
		total.Add(-r.bytes)
		return true
	})
}
