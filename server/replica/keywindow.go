package replica

import (
	"context"
	"slices"
	"time"

	"github.com/chroniklog/chronik/server/partition"
)

const (
	// maxWindows is how many clients can list keys at different offsets of a partition without evicting
	// each other's windows. Each window holds up to Limits.Keys keys.
	maxWindows = 2
	// windowTTL is how long the windows are kept after their last use, at least; at most twice as long.
	windowTTL = time.Minute
)

// keyWindows caches the scan results of KeysFrom. The replica's lock guards it.
type keyWindows struct {
	list  []*partition.KeyWindow // most recently updated first
	used  bool                   // a lookup has used a window since the timer was set
	timer *time.Timer            // runs expireWindows; nil if not set
}

// known returns the most recent information that any window has about a key, or nil.
func (k *keyWindows) known(h partition.KeyHash, from int64) (newest *partition.KnownKey) {
	for _, w := range k.list {
		if known := w.FindFrom(h, from); known != nil && (newest == nil || known.Below > newest.Below) {
			newest, k.used = known, true
		}
	}
	return newest
}

// take removes and returns a window that contains the key, or returns nil.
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

// KeysFrom is Key for many keys that were written at or after from. It serves a client that reads the log
// from there and wants only each key's latest record. Keys that do not fit in the index are found by one
// scan, which also caches the keys that follow them. For a key without a committed write at or after from,
// the result is an arbitrary offset below from.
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

// readWindow scans the log to update the window that has the first missing key, or to create one for all
// missing keys. During the scan, the window is not in the list, so it needs no lock.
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
	if r.down != nil || !r.keys.ready || r.st.LeaderEpoch() != epoch { // the log may have been truncated
		return nil
	}
	k := &r.keys.windows
	k.list = slices.Insert(k.list, 0, w)
	k.list = k.list[:min(len(k.list), maxWindows)]
	if k.timer == nil {
		k.timer = time.AfterFunc(windowTTL, r.expireWindows)
	}
	return nil
}

// expireWindows drops the windows unless they were used since the timer was set.
func (r *Replica) expireWindows() {
	r.mu.Lock()
	defer r.mu.Unlock()
	k := &r.keys.windows
	if !k.used || k.timer == nil {
		k.forget()
		return
	}
	k.used = false
	k.timer.Reset(windowTTL)
}
