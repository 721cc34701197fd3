package replica

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/plog"
)

// Replica is one partition on this node. Its methods may be called from many
// goroutines.
type Replica struct {
	opts   Options // not written after Open
	log    fullLog
	store  fullStore
	began  time.Time       // by the broker's clock
	ctx    context.Context // ends with Close; for reads of the log without a caller's
	cancel context.CancelFunc
	wg     sync.WaitGroup // snapshots

	mu      sync.Mutex // guards what follows; never held over I/O
	st      *partition.State
	down    error // nil while appends are taken
	pack    pack
	gates   gates
	traced  traced
	dirty   bool  // the log knows that something is staged
	grown   bool  // followers were not told of what was appended last
	staged  int64 // bytes given to the log and not yet on disk
	rate    rate
	resumes int64 // when a leader that yields goes on, by elapsedMs
	snap    snapshots
	keys    keyBuild
	copies  map[int32]partialCopy // by follower; see resync.go
	// inherited is the log's PurgedOffset at the start of this leader epoch.
	inherited int64
	// stateEpoch is the leader epoch in which a leader's saved state was taken, or else the
	// first one that this replica has followed; negative before that.
	stateEpoch int32

	reported  leaderOffsets         // see follower_read.go
	repairing bool                  // a follower's log is being cut
	later     *partition.Leadership // what arrived meanwhile

	subs     listeners // to what readers can see
	watchers listeners // to what followers can fetch, too
}

// Open loads the derived state of a log, replays what follows the last
// snapshot, and takes the log over. The replica neither leads nor follows
// until it is told.
//
// Open uses a fallback for each method of *plog.Log or *plog.Store that opts.Log or opts.Store
// lacks, so a wrapper can disable the check for removed tombstones. Prefer OpenPlog.
func Open(ctx context.Context, opts Options) (*Replica, error) {
	return open(ctx, adaptStore(opts.Store, opts.Now), adaptLog(opts.Log), opts)
}

// OpenPlog is Open for a log and its store, which replace opts.Log and opts.Store. The compiler
// checks that they have every method that the replica uses.
func OpenPlog(ctx context.Context, store *plog.Store, log *plog.Log, opts Options) (*Replica, error) {
	return open(ctx, store, localLog{log}, opts)
}

func open(ctx context.Context, store fullStore, log fullLog, opts Options) (*Replica, error) {
	opts.Log, opts.Store = nil, nil // the replica must use only the complete interfaces
	opts.setDefaults()
	r := &Replica{
		opts:  opts,
		log:   log,
		store: store,
		began: opts.Now(),

		stateEpoch: -1,
	}
	var err error
	if r.st, r.snap.saved, r.snap.grown, err = r.derive(ctx); err != nil {
		return nil, r.wrap("open", err)
	}
	r.st.Mutate(opts.Mutation)
	r.st.SetLogStart(r.log.LogStart())
	r.st.Flushed(r.log.FlushedOffset())
	r.ctx, r.cancel = context.WithCancel(context.Background())
	r.log.Bind(r)
	return r, nil
}

// Close refuses new appends, waits until what was accepted is on disk, saves
// a snapshot where that spares the next start a long scan, and fails the
// appends that still wait for other replicas. The log stays open. When ctx
// ends first, its error is returned and the rest is done without waiting.
func (r *Replica) Close(ctx context.Context) error {
	r.mu.Lock()
	if r.down != nil {
		r.mu.Unlock()
		r.cancel()
		r.wg.Wait()
		return nil
	}
	r.down = partition.ErrClosed
	r.snap.disarm()
	r.keys.windows.forget()
	r.seal()
	var synced <-chan struct{} = opened
	if end := r.log.EndOffset(); end > r.st.FlushedEnd() {
		synced = r.gates.at(end).flushedCh()
	}
	dirty := r.dirty
	r.mu.Unlock()
	if dirty {
		r.log.MarkDirty()
	}

	var err error
	select {
	case <-synced:
		err = r.finalSnapshot()
	case <-ctx.Done():
		err = context.Cause(ctx)
	}
	r.cancel()
	r.wg.Wait()
	r.mu.Lock()
	woken := r.gates.fail(partition.ErrClosed)
	r.mu.Unlock()
	woken.open()
	r.changed()
	if err != nil {
		return r.wrap("close", err)
	}
	return nil
}

// SetConfig takes a changed topic configuration.
func (r *Replica) SetConfig(cfg partition.Config) {
	r.mu.Lock()
	if r.pack.count() > 0 {
		r.seal() // the open batch was begun under the old one
	}
	if !cfg.Compact {
		r.keys.drop()
	}
	advanced := r.st.SetConfig(cfg)
	r.unblock()
	woken := r.advanced(advanced)
	r.mu.Unlock()
	woken.open()
	if advanced {
		r.changed()
	}
}

// Config is the topic configuration in force.
func (r *Replica) Config() partition.Config {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.st.Config()
}

// wrap names the operation and the partition.
func (r *Replica) wrap(op string, err error) error {
	return fmt.Errorf("%s %s/%d: %w", op, r.opts.Topic, r.opts.ID.Partition, err)
}
