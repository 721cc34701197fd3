package replica

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"log/slog"
	"maps"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/chroniklog/chronik/server/internal/base/keyfile"
	"github.com/chroniklog/chronik/storage/vfs"
)

const (
	// spillBytes is the memory at which a partition spills even if the node has room, and its appends wait at
	// maxRecentBytes. That keeps each spill short, and a snapshot small enough to send to a follower.
	spillBytes     = 2 << 20
	maxRecentBytes = 3 << 20
	// parallelLoads limits the snapshots that are being loaded, each of which is in memory as a whole.
	parallelLoads = 2

	expiryInterval  = time.Minute
	spillRetryDelay = time.Second
)

// Budget keeps the idempotency state of a node's replicas within one amount of memory, by spilling entries to files.
// The files' filters may use half of it, and recent entries what those leave of seven eighths. The rest is for
// snapshots and replays, although a larger snapshot may run alone.
//
// The files are only an extension of memory. Snapshots still hold every entry, so the files need no syncs, and no
// restart, follower, backup or older release depends on them.
type Budget struct {
	fs     vfs.FS
	dir    string
	limit  int64
	logger *slog.Logger
	seed   maphash.Seed // is random, so that clients cannot choose keys that collide

	recentBytes, filterBytes, diskBytes atomic.Int64

	// Producer states cannot spill, so they have a limit of their own.
	producerBytes atomic.Int64
	producerLimit int64

	lastFile atomic.Uint64
	replays  atomic.Int64 // the states that are being derived, except for those that wait in beginLoad
	loads    chan struct{}
	encoding *semaphore.Weighted // the bytes of the snapshots that are being encoded or saved
	wake     chan struct{}

	// passMu serializes the changes to the files of open replicas. It is locked before any replica.
	passMu  sync.Mutex
	failing bool // the last pass could not write a file

	mu       sync.Mutex // guards the fields below; it is locked after any replica
	replicas map[*Replica]struct{}
	unused   []*spillFile // wait for removal
}

// NewBudget returns a budget of limit bytes that owns dir. It removes what an earlier process has left there.
func NewBudget(fsys vfs.FS, dir string, limit int64, logger *slog.Logger) (*Budget, error) {
	if err := fsys.RemoveAll(dir); err != nil {
		return nil, fmt.Errorf("remove old idempotency files: %w", err)
	}
	b := &Budget{
		fs: fsys, dir: dir, limit: limit, logger: logger, seed: maphash.MakeSeed(), producerLimit: math.MaxInt64,
		loads: make(chan struct{}, parallelLoads), wake: make(chan struct{}, 1), replicas: map[*Replica]struct{}{},
	}
	b.encoding = semaphore.NewWeighted(b.workLimit())
	return b, nil
}

// Usage returns the bytes of idempotency state in memory and on disk.
func (b *Budget) Usage() (memory, disk int64) {
	return b.recentBytes.Load() + b.filterBytes.Load(), b.diskBytes.Load()
}

// SnapshotsWithin returns how many snapshots of any of the replicas fit in the given memory together, up to most.
func (b *Budget) SnapshotsWithin(memory int64, most int) int {
	var sizes []int64
	for _, r := range b.list() {
		r.mu.Lock()
		sizes = append(sizes, r.window.files.size())
		r.mu.Unlock()
	}
	slices.Sort(sizes)
	slices.Reverse(sizes)
	for i, size := range sizes {
		memory -= size
		if memory < 0 {
			return min(i, most)
		}
	}
	return most
}

func (b *Budget) workLimit() int64   { return b.limit/8 + 1 }
func (b *Budget) filterLimit() int64 { return b.limit / 2 }

func (b *Budget) recentLimit() int64 {
	return b.limit - b.workLimit() - min(b.filterBytes.Load(), b.filterLimit())
}

// replayLimit is the memory at which a state that is being derived spills. The minimum prevents tiny files.
func (b *Budget) replayLimit() int64 {
	return min(max(b.workLimit()/b.replays.Load(), 32<<10), b.limit, spillBytes)
}

func (b *Budget) hash(key string) uint64 { return maphash.String(b.seed, key) }

// Run spills before appends have to wait for it, and removes expired entries, until ctx is done.
func (b *Budget) Run(ctx context.Context) {
	expiry := time.NewTicker(expiryInterval)
	defer expiry.Stop()
	wake := b.wake
	var retry <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return
		case <-expiry.C:
			b.expire()
		case <-retry:
			wake = b.wake
		case <-wake:
			if b.pass(func() bool { return true }) != nil {
				wake, retry = nil, time.After(spillRetryDelay)
			}
		}
	}
}

func (b *Budget) requestPass() {
	select {
	case b.wake <- struct{}{}:
	default:
	}
}

// account updates what the budget counts for r, which is nothing once r can no longer spill. The caller holds mu.
func (r *Replica) account() {
	r.accountProducers()
	b, before, bytes := r.opts.Budget, r.recentBytes.Load(), r.st.IdempotencyBytes()
	if r.down != nil {
		bytes = 0
	}
	if b == nil || bytes == before {
		return
	}
	r.recentBytes.Store(bytes)
	total := b.recentBytes.Add(bytes - before)
	if bytes > before && (bytes > spillBytes || total > b.recentLimit()/8*7) {
		b.requestPass()
	}
}

// makeRoom returns once r may add entries. The caller holds no lock.
func (b *Budget) makeRoom(r *Replica) error {
	full := func() bool { return r.recentBytes.Load() > maxRecentBytes || b.recentBytes.Load() > b.recentLimit() }
	if b == nil || !full() && b.filterBytes.Load() <= b.filterLimit() {
		return nil
	}
	err := b.pass(full)
	if err != nil && full() {
		return unavailable(err)
	}
	return nil
}

// pass brings the memory below its limits. It spills only if that is still due once earlier passes have ended.
func (b *Budget) pass(due func() bool) (err error) {
	b.passMu.Lock()
	defer b.passMu.Unlock()
	if due() {
		err = b.spillLargest()
		if err != nil && !b.failing {
			b.logger.Error("idempotency state cannot be moved to disk", "dir", b.dir, "error", err)
		}
		b.failing = err != nil
	}
	b.removeUnused()
	if b.filterBytes.Load() > b.filterLimit() {
		b.shrinkFilters()
	}
	return err
}

func (b *Budget) spillLargest() (failure error) {
	type candidate struct {
		r     *Replica
		bytes int64
	}
	// The amount is fixed first, so that a pass ends even if appends keep up with it.
	excess := b.recentBytes.Load() - b.recentLimit()/4*3
	var list []candidate
	for _, r := range b.list() {
		if bytes := r.recentBytes.Load(); bytes > spillBytes || bytes > 0 && excess > 0 {
			list = append(list, candidate{r, bytes})
		}
	}
	slices.SortFunc(list, func(x, y candidate) int { return cmp.Compare(y.bytes, x.bytes) })
	for _, c := range list {
		if excess <= 0 && c.bytes <= spillBytes {
			break
		}
		switch err := c.r.spill(); {
		case err == nil:
			excess -= c.bytes
		case errors.Is(err, errNotRebuilt): // other partitions can still spill
			failure = err
		default:
			return err
		}
	}
	return failure
}

// shrinkFilters halves the most precise filters first, which adds the fewest reads for the memory that it frees.
func (b *Budget) shrinkFilters() {
	replicas := b.list()
	for halvings := uint8(1); halvings <= keyfile.MaxHalvings; halvings++ {
		for _, r := range replicas {
			if b.filterBytes.Load() <= b.filterLimit()/16*15 {
				return
			}
			r.mu.Lock()
			files := r.window.files.retain()
			r.mu.Unlock()
			for f := range files.all {
				b.filterBytes.Add(-f.ShrinkFilter(halvings))
			}
			b.release(files)
		}
	}
}

func (b *Budget) expire() {
	b.passMu.Lock()
	defer b.passMu.Unlock()
	for _, r := range b.list() {
		r.expire()
	}
	b.removeUnused()
}

func (b *Budget) list() []*Replica {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Collect(maps.Keys(b.replicas))
}

func (b *Budget) join(r *Replica) {
	if b == nil {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.replicas[r] = struct{}{}
}

func (b *Budget) leave(r *Replica) {
	b.mu.Lock()
	delete(b.replicas, r)
	b.mu.Unlock()
	b.removeUnused()
}

// release undoes fileSet.retain. It does no I/O, so the caller may hold a replica's lock.
func (b *Budget) release(files fileSet) {
	for f := range files.all {
		if f.users.Add(-1) == 0 {
			b.filterBytes.Add(-f.FilterBytes())
			b.mu.Lock()
			b.unused = append(b.unused, f)
			b.mu.Unlock()
		}
	}
}

func (b *Budget) removeUnused() {
	b.mu.Lock()
	files := b.unused
	b.unused = nil
	b.mu.Unlock()
	var err error
	for _, f := range files {
		b.diskBytes.Add(-f.Size())
		err = cmp.Or(err, f.Remove())
	}
	if err != nil {
		b.logger.Warn("unused idempotency files stay until the next start", "dir", b.dir, "error", err)
	}
}

// beginLoad waits for a turn to load a snapshot.
func (b *Budget) beginLoad() (done func()) {
	if b == nil {
		return func() {}
	}
	b.loads <- struct{}{}
	return func() { <-b.loads }
}
