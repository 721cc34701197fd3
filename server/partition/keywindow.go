package partition

import "github.com/chroniklog/chronik/storage/record"

// KeyWindow is a cache that speeds up listing a compacted topic's keys when the key index cannot hold them
// all. A listing looks keys up in log order. The cache holds the last writes of a run of keys that are
// neighbors in the log, so one log scan serves many lookups.
//
// Deprecated: No node uses the in-memory key index. Use [State.CheckLastRecord].
type KeyWindow struct {
	max   int
	below int64 // the log has been scanned up to this offset
	last  map[KeyHash]KeyState

	from int64   // offset where the first scan started
	view keyView // visibility of transactions during the last scan
}

// NewKeyWindow returns an empty cache that tracks the wanted keys. KeyWindow.Add also tracks the other
// keys that the log scan encounters, up to Limits.Keys in total.
//
// Deprecated: No node uses the in-memory key index. Use [State.CheckLastRecord].
func (s *State) NewKeyWindow(wanted []KeyHash) *KeyWindow {
	w := &KeyWindow{max: s.limits.Keys, last: make(map[KeyHash]KeyState, 2*len(wanted))}
	for _, h := range wanted {
		w.last[h] = KeyState{Offset: NoOffset}
	}
	return w
}

// PrepareKeyWindow returns the range of offsets that the caller must scan and pass to w.AddBatch to update the
// cache w. The first scan starts at from. A later scan starts at the oldest transaction that was not visible during
// the previous scan, because it may have committed since. If there was none, it starts where that scan ended.
//
// Deprecated: No node uses the in-memory key index. Use [State.CheckLastRecord].
func (s *State) PrepareKeyWindow(w *KeyWindow, from int64) (start, below int64) {
	if w.view.hidden == nil {
		w.from = from
	} else {
		from = w.view.stable()
	}
	w.view = s.keys.view()
	return from, w.view.below
}

// AddBatch is like Add, but accepts any batch that was not aborted, and skips it if it is not visible.
func (w *KeyWindow) AddBatch(h *record.Header, limit int64, keys []BatchKey) {
	if w.view.hiddenTxn(h) == nil {
		w.Add(h.BaseOffset, limit, keys)
	}
}

// FindFrom is like Find for a caller that needs the key's writes at or above offset from. It also returns nil if
// no write was found but the scan began above from, because the write may lie in the part that was not scanned.
func (w *KeyWindow) FindFrom(h KeyHash, from int64) *KnownKey {
	known := w.Find(h)
	if known != nil && known.Offset == NoOffset && from < w.from {
		return nil
	}
	return known
}

// Add records the keys of the next visible batch, ignoring records at or above the offset limit.
func (w *KeyWindow) Add(base, limit int64, keys []BatchKey) {
	for i := range keys {
		o := base + int64(keys[i].Delta)
		if _, known := w.last[keys[i].Hash]; o < limit && (known || len(w.last) < w.max) {
			w.last[keys[i].Hash] = KeyState{Offset: o, Live: keys[i].Live}
		}
	}
}

// Read records that the log scan has passed all keys below the given offset to Add.
func (w *KeyWindow) Read(below int64) { w.below = below }

// Below returns the offset that was last passed to Read.
func (w *KeyWindow) Below() int64 { return w.below }

// Find returns a key's last write, to be passed to LookupSettled, or nil if w does not track the key.
func (w *KeyWindow) Find(h KeyHash) *KnownKey {
	k, ok := w.last[h]
	if !ok {
		return nil
	}
	return &KnownKey{Below: w.below, Offset: k.Offset, Live: k.Live}
}
