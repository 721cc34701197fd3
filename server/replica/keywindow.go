package replica

import (
	"context"
	"slices"
	"time"

	"github.com/chroniklog/chronik/server/partition"
)

const (
	// maxWindows is how many lists of a partition's keys may be at different places
	// without reading the log for one another. Each window holds up to Limits.Keys.
	maxWindows = 2
	// windowsKept is how long they are kept after the last question; twice as long at
	// most.
	windowsKept = time.Minute
)

// keyWindows are those of the lists that are being made, guarded by the replica's lock.
type keyWindows struct {
	list  []*partition.KeyWindow // the last read first
	used  bool                   // since the timer was set
	timer *time.Timer            // nil: there is none
}

// known is what the windows have of a key; nil: nothing.
func (k *keyWindows) known(h partition.KeyHash, from int64) (newest *partition.KnownKey) {
	for _, w := range k.list {
		if known := w.FindFrom(h, from); known != nil && (newest == nil || known.Below > newest.Below) {
			newest, k.used = known, true
		}
	}
	return newest
}

// take takes the window out that has a key; nil: none has.
func (k *keyWindows) take(h partition.KeyHash, from int64) *partition.KeyWindow {
	i := slices.IndexFunc(k.list, func(w *partition.KeyWindow) bool { return w.FindFrom(h, from) != nil })
	if i < 0 {
		return nil
	}
	w := k.list[i]
	k.list = slices.Delete(k.list, i, i+1)
	return w
}

func (k *keyWindows) forget() {
	if k.timer != nil {
		k.timer.Stop()
	}
	*k = keyWindows{}
}

// KeysFrom is Key for many that were all written at or after an offset: somebody reads
// the log from there, and wants to know what is the latest. Beyond Limits.Keys they are
// found by one read of the log, which remembers those that follow. For a key
// without a committed write at or after from, the result is only some offset below from.
func (r *Replica) KeysFrom(ctx context.Context, from int64, keys [][]byte) ([]partition.KeyState, error) {
	hashes := make([]partition.KeyHash, len(keys))
	for i, key := range keys {
		hashes[i] = partition.HashKey(key)
	}
	known := func(h partition.KeyHash) *partition.KnownKey { return r.keys.windows.known(h, from) }
	return r.lookUp(ctx, hashes, known, func(missing []partition.KeyHash) error {
		if err := r.readWindow(ctx, from, missing); err != nil {
			return r.wrap("look up keys", err)
		}
		return nil
	})
}

// readWindow brings the window of a missing key up to date, or else makes one that begins
// with all of them. Nobody else sees it meanwhile.
func (r *Replica) readWindow(ctx context.Context, from int64, missing []partition.KeyHash) error {
	r.mu.Lock()
	if !r.st.IndexesKeys() { // dropped since the build; the caller tries again
		r.mu.Unlock()
		return nil
	}
	epoch := r.st.LeaderEpoch()
	w := r.keys.windows.take(missing[0], from)
	if w == nil {
		w = r.st.NewKeyWindow(missing)
	}
	from, limit := r.st.PrepareKeyWindow(w, from)
	if limit > r.log.EndOffset() {
		r.seal()
	}
	r.mu.Unlock()
	if err := r.scanKeys(ctx, from, limit, w); err != nil {
		return err
	}
	w.Read(limit)
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.down != nil || !r.keys.ready || r.st.LeaderEpoch() != epoch { // the log may have got another end
		return nil
	}
	k := &r.keys.windows
	k.list = slices.Insert(k.list, 0, w)
	k.list = k.list[:min(len(k.list), maxWindows)]
	if k.timer == nil {
		k.timer = time.AfterFunc(windowsKept, r.windowsDue)
	}
	return nil
}

// windowsDue forgets the windows if nobody has asked for them since the last time.
func (r *Replica) windowsDue() {
	r.mu.Lock()
	defer r.mu.Unlock()
	k := &r.keys.windows
	if !k.used || k.timer == nil {
		k.forget()
		return
	}
	k.used = false
	k.timer.Reset(windowsKept)
}
