package partition

import "github.com/chroniklog/chronik/storage/record"

// KeyWindow holds the last writes of keys that follow one another in the log, also of
// those that the index has forgotten. Who lists keys asks for the next ones next.
type KeyWindow struct {
	max   int
	below int64 // the log was read up to here
	last  map[KeyHash]KeyState

	from int64   // the first read began here
	view keyView // of the last read
}

// NewKeyWindow begins one for keys that are wanted, and as many as have room of those
// that Add finds behind them.
func (s *State) NewKeyWindow(wanted []KeyHash) *KeyWindow {
	w := &KeyWindow{max: s.limits.Keys, last: make(map[KeyHash]KeyState, 2*len(wanted))}
	for _, h := range wanted {
		w.last[h] = KeyState{Offset: NoOffset}
	}
	return w
}

// PrepareKeyWindow returns the part of the log whose batches AddBatch needs to bring a
// window up to date. A new window starts at from. One that was read before continues at
// the first transaction that it did not see, because that may have committed since.
func (s *State) PrepareKeyWindow(w *KeyWindow, from int64) (start, below int64) {
	if w.view.hidden == nil {
		w.from = from
	} else {
		from = w.view.stable()
	}
	w.view = s.keys.view()
	return from, w.view.below
}

// AddBatch is Add for any batch that was not aborted.
func (w *KeyWindow) AddBatch(h *record.Header, limit int64, keys []BatchKey) {
	if w.view.hides(h) == nil {
		w.Add(h.BaseOffset, limit, keys)
	}
}

// FindFrom is Find for a reader of the log from an offset on. A window that found no write
// of the key says nothing about the log before its start.
func (w *KeyWindow) FindFrom(h KeyHash, from int64) *KnownKey {
	known := w.Find(h)
	if known != nil && known.Offset == NoOffset && from < w.from {
		return nil
	}
	return known
}

// Add takes the keys of the next batch that readers see, of those below the offset limit.
func (w *KeyWindow) Add(base, limit int64, keys []BatchKey) {
	for i := range keys {
		o := base + int64(keys[i].Delta)
		if _, known := w.last[keys[i].Hash]; o < limit && (known || len(w.last) < w.max) {
			w.last[keys[i].Hash] = KeyState{Offset: o, Live: keys[i].Live}
		}
	}
}

// Read tells that Add has had all keys below an offset.
func (w *KeyWindow) Read(below int64) { w.below = below }

// Below is what Read was told last.
func (w *KeyWindow) Below() int64 { return w.below }

// Find is what LookupSettled has to know of a key; nil if the window hasn't got it.
func (w *KeyWindow) Find(h KeyHash) *KnownKey {
	k, ok := w.last[h]
	if !ok {
		return nil
	}
	return &KnownKey{Below: w.below, Offset: k.Offset, Live: k.Live}
}
