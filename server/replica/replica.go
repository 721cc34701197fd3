package replica

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/chroniklog/chronik/server/internal/keyindex"
	"github.com/chroniklog/chronik/server/internal/objects/remotelog"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/plog"
)

// Replica is one partition on this node. It is safe for concurrent use.
type Replica struct {
	opts   Options // read-only after Open
	log    fullLog
	store  fullStore
	began  time.Time       // the result of opts.Now when the replica was opened
	ctx    context.Context // canceled by Close; used where the caller passes no context
	cancel context.CancelFunc
	wg     sync.WaitGroup // counts the running snapshots and log truncations or resets

	rebuildMu     sync.Mutex   // serializes rebuildWindow; it is locked before mu
	saveMu        sync.Mutex   // is held while a copy of the state is saved; it is locked before mu
	recentBytes   atomic.Int64 // the memory of st that opts.Budget counts; it changes under mu
	producerBytes int64        // the same for its producer states; mu guards it

	keysMu   sync.Mutex                     // serializes changes of keys; it is locked before mu
	keys     atomic.Pointer[keyindex.Index] // nil until its first use
	expiring atomic.Bool                    // opts.OnExpiring has succeeded

	mu          sync.Mutex // guards the fields below; never held during I/O
	st          *partition.State
	window      *window
	down        error // why the replica was closed or has failed; nil until then
	pack        pack
	gates       gates
	traced      traced
	dirty       bool  // MarkDirty has asked the store for a commit cycle, which has not called Seal yet
	unannounced bool  // replication (watchers) has not been notified of the last appended batch
	staged      int64 // bytes appended to the log and not yet synced
	rate        rate
	yieldUntil  int64 // when the pause of appends that Yield began ends, in monotonic milliseconds (elapsedMs)
	snap        snapshots
	recent      recentBatches
	remote      remotelog.Range       // see remote.go
	copies      map[int32]partialCopy // followers that are catching up, by node; see resync.go
	// inheritedPurge is log.PurgedOffset at the start of this leader epoch. Tombstones below it may be gone.
	inheritedPurge int64
	// stateEpoch is the leader epoch in which this replica last installed a leader's snapshot (TakeState). If
	// it never did, it is the first epoch passed to Apply, and negative before that.
	stateEpoch int32
	// unconfirmedState is set if the state is of records that no leader could compare with its own; see emptyLog.
	unconfirmedState bool

	// uncommittedAcks has the records above the high watermark that this process has acknowledged, in order.
	uncommittedAcks []offsetRange

	reported  leaderOffsets         // the offsets that the leader last reported, for follower reads
	repairing bool                  // a follower's log is being truncated or reset
	deferred  *partition.Leadership // metadata that arrived while repairing was set, to be applied afterward
	cut       *partition.EpochEnd   // see CutAtEpoch

	subs     listeners // notified of changes that consumers can see
	watchers listeners // also notified of appends, for replication
}

// Open loads the log's last snapshot, replays the batches after it, and becomes the log's owner. The
// replica is neither leader nor follower until Apply is called.
//
// Deprecated: Use [OpenPlog]. Open also accepts a log or store that lacks some methods of *plog.Log or *plog.Store, and
// silently uses fallbacks for them. Without PurgedOffset, for example, a leader cannot detect that compaction
// has removed a tombstone before a follower copied it.
func Open(ctx context.Context, opts Options) (*Replica, error) {
	return open(ctx, adaptStore(opts.Store, opts.Now), adaptLog(opts.Log), opts)
}

// OpenPlog is Open for a log and its store, which replace opts.Log and opts.Store. The compiler
// checks that they have every method that the replica uses.
func OpenPlog(ctx context.Context, store *plog.Store, log *plog.Log, opts Options) (*Replica, error) {
	return open(ctx, store, log, opts)
}

func open(ctx context.Context, store fullStore, log fullLog, opts Options) (*Replica, error) {
	opts.Log, opts.Store = nil, nil // the replica must use only r.log and r.store
	opts.setDefaults()
	r := &Replica{
		opts:  opts,
		log:   log,
		store: store,
		began: opts.Now(),

		window:     new(window),
		stateEpoch: -1,
	}
	d, err := r.derive(ctx)
	if err != nil {
		return nil, r.wrap("open", err)
	}
	r.st, r.snap.saved, r.snap.bytesSince = d.st, d.saved, d.bytesSince
	r.setFiles(d.files)
	r.st.Mutate(opts.Mutation)
	r.st.SetLogStart(r.log.StartOffset())
	r.st.Flushed(r.log.FlushedOffset())
	r.ctx, r.cancel = context.WithCancel(context.Background())
	r.log.Bind(r)
	opts.Budget.join(r)
	_ = opts.Budget.makeRoom(r) // a failure is logged, and must not prevent reads and trims
	return r, nil
}

// Close shuts the replica down, but leaves its log open. It rejects new appends, and waits until the accepted
// ones are synced. It saves a snapshot if that spares the next Open a long replay. Appends that still wait for
// other replicas then fail. If ctx is done first, Close stops waiting and returns ctx's error.
func (r *Replica) Close(ctx context.Context) error {
	defer r.closeWindow()
	defer r.closeKeyIndex()
	r.mu.Lock()
	if r.down != nil {
		r.mu.Unlock()
		r.cancel()
		r.wg.Wait()
		return nil
	}
	r.down = partition.ErrClosed
	r.snap.stopTimer()
	r.seal()
	var synced <-chan struct{} = closedChan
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
		err = r.finalSnapshot(ctx)
	case <-ctx.Done():
		err = context.Cause(ctx)
	}
	r.cancel()
	r.wg.Wait()
	r.mu.Lock()
	woken := r.gates.fail(partition.ErrClosed, r.opts.Now())
	r.mu.Unlock()
	woken.wake()
	r.notifyAll()
	if err != nil {
		return r.wrap("close", err)
	}
	return nil
}

// SetConfig applies a changed topic configuration.
func (r *Replica) SetConfig(cfg partition.Config) {
	r.mu.Lock()
	if r.pack.count() > 0 {
		r.seal() // the open batch was started under the old configuration
	}
	advanced := r.st.SetConfig(cfg)
	r.proposeIfBlocked()
	woken := r.afterAdvance(advanced)
	r.mu.Unlock()
	woken.wake()
	if advanced {
		r.notifyAll()
	}
}

// Config returns the current topic configuration.
func (r *Replica) Config() partition.Config {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.st.Config()
}

func (r *Replica) wrap(op string, err error) error {
	return fmt.Errorf("%s %s/%d: %w", op, r.opts.Topic, r.opts.ID.Partition, err)
}
