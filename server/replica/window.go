package replica

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/chroniklog/chronik/server/internal/base/keyfile"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/vfs"
)

// windowAttempts limits the repeats of an operation whose files were replaced while it did not hold the lock.
const windowAttempts = 16

var (
	errWindowChanged = errors.New("the idempotency state was replaced during the operation")
	errNotRebuilt    = errors.New("the idempotency files could not be rebuilt")
)

// window is the part of a partition's deduplication window that is on disk. The replica's lock guards it. The replica
// gets a new window whenever its state is replaced, which operations that have released the lock can detect.
type window struct {
	files fileSet
	// damage is why the files cannot be used. While it is set, no entry is added, checked or saved.
	damage error
	// retryAt is the earliest time (elapsedMs) of another rebuild after one has failed.
	retryAt int64
}

// unavailable returns the retryable error for a request that needs the files. The cause is in the node's log.
func unavailable(cause error) error {
	if vfs.IsFull(cause) {
		return partition.ErrDiskFull
	}
	return fmt.Errorf("the idempotency files are unavailable: %w", &partition.ThrottledError{RetryAfter: time.Second})
}

// setFiles takes over retained files, which must complement r.st. The caller holds mu.
func (r *Replica) setFiles(files fileSet) {
	r.opts.Budget.release(r.window.files)
	r.window.files = files
	r.st.SetSpilled(files.summary())
	r.account()
}

// replaceWindow is setFiles after the idempotency state of r.st was replaced.
func (r *Replica) replaceWindow(files fileSet) {
	r.window = &window{files: r.window.files}
	r.setFiles(files)
}

// closeWindow removes the files of a closed replica. r.st still counts them, so that retention stays behind the snapshot.
func (r *Replica) closeWindow() {
	b := r.opts.Budget
	if b == nil {
		return
	}
	r.mu.Lock()
	b.release(r.window.files)
	r.window = &window{damage: partition.ErrClosed}
	r.account()
	r.mu.Unlock()
	b.leave(r)
}

// expire frees expired entries and producers even if the partition is idle, and so takes no snapshots.
// The caller holds Budget.passMu.
func (r *Replica) expire() {
	now := r.earliest()
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.down == nil {
		r.st.ExpireProducers(now)
		r.setFiles(r.window.files.unexpired(r.st.ExpireIdempotency(now)).retain())
	}
}

// makeRoom precedes a leader's append that adds idempotency entries. On a full disk, checkLimits rejects that append.
func (r *Replica) makeRoom() error {
	if r.store.DiskFull() {
		return nil
	}
	return r.opts.Budget.makeRoom(r)
}

// spill moves the recent entries to disk. The caller holds Budget.passMu.
func (r *Replica) spill() error {
	b, now := r.opts.Budget, r.earliest()
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.down != nil {
		r.account()
		return nil
	}
	r.wg.Add(1) // holding mu with down == nil guarantees that Close is not waiting yet
	defer r.wg.Done()
	w := r.window
	if w.damage != nil {
		return r.rebuildWindow(false)
	}
	old := w.files.unexpired(r.st.ExpireIdempotency(now)).retain()
	sp := r.st.BeginSpill()
	r.mu.Unlock()
	files, err := b.extend(old, sp)
	b.release(old)
	r.mu.Lock()
	switch {
	case r.window != w:
		b.release(files)
		return nil
	case errors.Is(err, keyfile.ErrUnreadable):
		w.damage = err
		return r.rebuildWindow(false)
	case err != nil:
		return err
	}
	r.st.EndSpill(sp)
	r.setFiles(files)
	return nil
}

// recall returns the spilled entries that q selects, for State.Recall. It must precede every check or addition of
// an idempotency entry. The caller holds mu, which recall releases while it reads.
func (r *Replica) recall(now int64, q partition.Query) (found *partition.Recalled, err error) {
	b := r.opts.Budget
	if b == nil {
		return nil, nil
	}
	w, hash, searched := r.window, b.hash(q.Key()), uint64(0)
	for range windowAttempts {
		if r.window != w {
			w, found, searched = r.window, nil, 0
		}
		if w.damage != nil {
			if err := r.rebuildWindow(false); err != nil {
				return nil, cmp.Or(r.down, unavailable(err))
			}
			continue
		}
		// A spill during the previous read may have moved the key from memory to a newer file.
		var files fileSet
		files, searched = w.files.candidates(&q, hash, searched)
		if files.size() == 0 {
			return found, nil
		}
		if found == nil {
			found = r.st.NewRecalled(now, q)
		}
		files.retain()
		r.mu.Unlock()
		err := files.search(&q, hash, found)
		b.release(files)
		r.mu.Lock()
		w.damage = cmp.Or(w.damage, err)
	}
	return nil, unavailable(errWindowChanged)
}

// lookUpWindow calls read, under the lock, while the state knows the spilled entries that q selects.
func lookUpWindow[T any](r *Replica, q partition.Query, read func(now int64) T) (result T, err error) {
	now := r.earliest()
	r.mu.Lock()
	defer r.mu.Unlock()
	found, err := r.recall(now, q)
	if err != nil {
		return result, err
	}
	r.st.Recall(found)
	defer r.st.Recall(nil)
	return read(now), nil
}

// rebuildWindow replaces a damaged window by deriving it from the snapshot and the log, as a restart does. Appends
// without an Idempotency-Key continue meanwhile. The caller holds mu, which rebuildWindow releases while it works.
// ownRepair is set if the caller runs a repair that has not changed the log yet.
func (r *Replica) rebuildWindow(ownRepair bool) error {
	w := r.window
	r.mu.Unlock()
	r.rebuildMu.Lock()
	defer r.rebuildMu.Unlock()
	r.mu.Lock()
	switch {
	case r.window != w:
		return nil
	case r.down != nil, r.repairing && !ownRepair, w.retryAt != 0 && r.elapsedMs() < w.retryAt:
		return errNotRebuilt
	}
	r.wg.Add(1) // holding mu with down == nil guarantees that Close is not waiting yet
	defer r.wg.Done()
	r.seal() // the replay must see every staged key
	saved, damage := r.snap.saved, w.damage
	r.mu.Unlock()
	r.opts.Logger.Warn("rebuilding the idempotency files of a partition",
		"topic", r.opts.Topic, "partition", r.opts.ID.Partition, "error", damage)
	d, err := r.derive(r.ctx)
	r.mu.Lock()
	defer r.opts.Budget.release(d.files)
	if r.window != w || r.snap.saved != saved || r.repairing && !ownRepair {
		return nil // the log may have changed during the replay, so the caller checks the window again
	}
	// The log may lack the keys of a snapshot that has become unreadable. For a newer snapshot, see replaceLostState.
	incomplete := d.saved < saved && (d.saved < r.log.StartOffset() || r.st.Config().EverCompacted())
	if err == nil && (incomplete || d.saved > saved) {
		err = errNoState
	}
	if err != nil {
		w.retryAt = r.elapsedMs() + spillRetryDelay.Milliseconds()
		r.opts.Logger.Error("a partition rejects idempotency keys until its files are rebuilt",
			"topic", r.opts.Topic, "partition", r.opts.ID.Partition, "error", err)
		return errNotRebuilt
	}
	r.st.AdoptIdempotency(d.st)
	r.replaceWindow(d.files.retain())
	return nil
}

// stateCopy is a snapshot with its retained files.
type stateCopy struct {
	*partition.Snapshot
	window *window
	files  fileSet
}

// copyState takes a snapshot. The caller holds mu, and must release the files.
func (r *Replica) copyState() stateCopy {
	return stateCopy{r.st.Snapshot(r.earliest()), r.window, r.window.files.retain()}
}

// encodeState passes the encoded snapshot to use. After errWindowChanged, the caller can try again with a new copy.
// ownRepair is as for rebuildWindow.
func (r *Replica) encodeState(ctx context.Context, c stateCopy, ownRepair bool, use func([]byte) error) error {
	b, size := r.opts.Budget, c.files.size()
	if b == nil {
		return use(c.Encode())
	}
	if weight := min(2*size, b.workLimit()); weight > 0 { // the log copies what it saves
		if err := b.encoding.Acquire(ctx, weight); err != nil {
			return err
		}
		defer b.encoding.Release(weight)
	}
	state, err := c.EncodeWith(c.files, int(size))
	r.mu.Lock()
	c.window.damage = cmp.Or(c.window.damage, err)
	if r.window != c.window {
		err = errWindowChanged
	} else if c.window.damage != nil {
		err = cmp.Or(r.rebuildWindow(ownRepair), errWindowChanged)
	}
	r.mu.Unlock()
	if err != nil {
		return err
	}
	return use(state)
}

// withStableWindow repeats try while it returns errWindowChanged.
func withStableWindow(try func() error) (err error) {
	for range windowAttempts {
		err = try()
		if !errors.Is(err, errWindowChanged) {
			break
		}
	}
	return err
}
