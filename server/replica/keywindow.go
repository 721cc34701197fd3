package replica

import (
	"context"
	"slices"
	"time"

	"github.com/chroniklog/chronik/server/partition"
)

const (
	// maxWindows is how many key caches (partition.KeyWindow) a replica keeps. That many clients can list keys at
	// different offsets without evicting each other's cache. Each cache holds up to Limits.Keys keys.
	maxWindows = 2
	// windowTTL is how often a timer checks the key caches. It frees them if no lookup has used them since its last check.
	windowTTL = time.Minute
)

// keyWindows caches the last writes of keys that KeysFrom found by scanning the log. The replica's lock guards it.
type keyWindows struct {
	list  []*partition.KeyWindow // most recently updated first
	used  bool                   // a lookup has found a key in list since timer was last set
	timer *time.Timer            // runs expireWindows; nil if not set
}

// known returns a key's last write according to the most up-to-date cached scan that covers it, or nil if none does.
func (k *keyWindows) known(h partition.KeyHash, from int64) (newest *partition.KnownKey) {
	for _, w := range k.list {
		if known := w.FindFrom(h, from); known != nil && (newest == nil || known.Below > newest.Below) {
			newest, k.used = known, true
		}
	}
	return newest
}

// take removes and returns a cached scan that covers the key, or returns nil if none does.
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

// KeysFrom is like Key for many keys. It serves a client that reads the log from offset from, and wants only each
// key's latest record. Keys that are not in the key index cost one log scan, which also caches the keys that come
// next in the log. A key without a committed write at or after from gets an arbitrary offset below from.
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

// readWindow scans the log for missing keys, and caches the result. It updates the cache that covers the first missing
// key, or else creates one. The scan needs no lock, because that cache is taken out of r.keys.windows meanwhile.
func (r *Replica) readWindow(ctx context.Context, from int64, missing []partition.KeyHash) error {
	r.mu.Lock()
	if !r.st.IndexesKeys() { // the key index was dropped meanwhile; the caller tries again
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

// expireWindows frees the cached key scans, unless a lookup has used one since the timer was last set.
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
