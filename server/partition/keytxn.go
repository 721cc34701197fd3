package partition

import (
	"maps"
	"slices"

	"github.com/chroniklog/chronik/storage/record"
)

// keyTxn holds the key writes of a transaction that is not visible to readers yet, because it is
// open or its commit marker is above the high watermark.
type keyTxn struct {
	producer int64
	first    int64 // offset of its first record
	marker   int64 // offset of its commit marker, or NoOffset while it is open
	// The writes map holds all of the transaction's writes from offset floor on; earlier ones are only in
	// the log. If there are earlier ones, the transaction is called partial. That happens if it began
	// before the key index was activated, or if its writes were dropped to save memory.
	floor  int64
	writes map[KeyHash]KeyState
}

func (t *keyTxn) partial() bool { return t.floor > t.first }

// keyTxns holds the key index's transactions that are not visible yet.
type keyTxns struct {
	open      map[int64]*keyTxn // by producer id
	committed []*keyTxn         // sorted by marker offset
	writes    int               // total number of writes in open and committed
}

func (ts *keyTxns) all(yield func(*keyTxn) bool) {
	for _, t := range ts.open {
		if !yield(t) {
			return
		}
	}
	for _, t := range ts.committed {
		if !yield(t) {
			return
		}
	}
}

// begin adds an open transaction that began at offset first. Only its writes at or above offset floor are tracked.
func (ts *keyTxns) begin(producer, first, floor int64) {
	if ts.open == nil {
		ts.open = make(map[int64]*keyTxn)
	}
	ts.open[producer] = &keyTxn{producer: producer, first: first, marker: NoOffset, floor: floor}
}

// put records a write unless the transaction has a later one of that key.
func (ts *keyTxns) put(t *keyTxn, h KeyHash, k KeyState) {
	if t.writes == nil {
		t.writes = make(map[KeyHash]KeyState)
	}
	old, ok := t.writes[h]
	if !ok {
		ts.writes++
	}
	if !ok || old.Offset < k.Offset {
		t.writes[h] = k
	}
}

// shrink drops the writes of the largest transactions until at most limit writes remain. end must
// be above the offset of every tracked write.
func (ts *keyTxns) shrink(limit int, end int64) {
	for ts.writes > limit {
		var largest *keyTxn
		for t := range ts.all {
			if largest == nil || len(t.writes) > len(largest.writes) || len(t.writes) == len(largest.writes) && t.first < largest.first {
				largest = t
			}
		}
		ts.writes -= len(largest.writes)
		largest.writes, largest.floor = nil, end
	}
}

// decide commits or aborts a producer's open transaction. marker is the offset of its marker.
func (x *keyIndex) decide(producer, marker int64, commit bool) {
	t := x.txns.open[producer]
	if t == nil {
		return
	}
	delete(x.txns.open, producer)
	x.markerEnd = marker + 1
	if commit {
		t.marker = marker
		x.txns.committed = append(x.txns.committed, t)
	} else {
		x.txns.writes -= len(t.writes)
	}
}

// settleTxn makes the writes of a transaction visible, once its commit marker is below the high
// watermark. A write of the same key at a higher offset wins, as it does in compaction.
func (x *keyIndex) settleTxn(t *keyTxn) {
	x.txns.writes -= len(t.writes)
	if t.partial() { // the index lacks some of the transaction's keys, so any entry in x.settled may be outdated
		x.settled, x.order = make(map[KeyHash]settledKey), nil
		x.floor, x.minKnown, x.needsScan = t.marker+1, t.marker+1, true
		return
	}
	for h, k := range t.writes {
		if old, ok := x.settled[h]; !ok || old.Offset < k.Offset {
			x.put(h, k, t.marker)
		}
	}
	x.shrink()
}

// keyView records which batches were visible to readers at one moment: those below the high watermark and
// not in an undecided transaction. It is a copy, so a log scan can use it without a lock. The view does not
// track aborted batches, so the scan must skip them itself.
type keyView struct {
	below  int64              // high watermark at which the view was taken
	hidden map[int64][]keyTxn // transactions that are not visible, by producer id; without their writes
}

func (x *keyIndex) view() keyView {
	v := keyView{below: x.below, hidden: make(map[int64][]keyTxn)}
	for t := range x.txns.all {
		c := *t
		c.writes = nil
		v.hidden[t.producer] = append(v.hidden[t.producer], c)
	}
	return v
}

// hiddenTxn returns the batch's transaction if it is not visible in this view, and otherwise nil.
func (v *keyView) hiddenTxn(h *record.Header) *keyTxn {
	if !h.Transactional() {
		return nil
	}
	list := v.hidden[h.ProducerID]
	i := slices.IndexFunc(list, func(t keyTxn) bool {
		return t.first <= h.BaseOffset && (t.marker == NoOffset || h.BaseOffset < t.marker)
	})
	if i < 0 {
		return nil
	}
	return &list[i]
}

// stable returns the offset below which every batch is visible in this view, like a last stable offset.
func (v *keyView) stable() int64 {
	stable := v.below
	for list := range maps.Values(v.hidden) {
		for i := range list {
			stable = min(stable, list[i].first)
		}
	}
	return stable
}

// txnWrites holds the writes of one key that a KeySearch found in transactions that were not visible yet.
type txnWrites struct {
	from, below int64              // the range of the log that was read
	last        map[int64]KeyState // each transaction's last write, keyed by its first offset
}

// KeySearch searches the log for the writes of one key that are missing from the index.
//
// Deprecated: No node uses the in-memory key index. Use [State.CheckLastRecord].
type KeySearch struct {
	view  keyView
	known KnownKey
}

// NewKeySearch starts a search for a key. Set condition if the search is for a conditional write,
// which also depends on the writes of open transactions.
//
// Deprecated: No node uses the in-memory key index. Use [State.CheckLastRecord].
func (s *State) NewKeySearch(h KeyHash, condition bool) *KeySearch {
	x := &s.keys
	k := &KeySearch{view: x.view()}
	open := &txnWrites{below: x.below, last: make(map[int64]KeyState)}
	k.known = KnownKey{Below: x.below, Offset: NoOffset, txns: open}
	if _, ok := s.LookupSettled(h, nil); ok { // the index has the visible write; search only for transactional ones
		k.known.Below, open.from = NoOffset, s.end
	}
	for t := range x.txns.all {
		if condition && t.partial() {
			open.from, open.below = min(open.from, t.first), max(open.below, t.floor)
		}
	}
	return k
}

// Range returns the offsets that the caller must read: from is inclusive, below is exclusive.
func (k *KeySearch) Range() (from, below int64) { return k.known.txns.from, k.known.txns.below }

// Add records the key's next write in log order. Its batch must not be aborted.
func (k *KeySearch) Add(h *record.Header, w KeyState) {
	if t := k.view.hiddenTxn(h); t != nil {
		k.known.txns.last[t.first] = w
	} else if w.Offset < k.known.Below {
		k.known.Offset, k.known.Live = w.Offset, w.Live
	}
}

// Known returns the search result, to be passed to LookupSettled or CheckRecord.
func (k *KeySearch) Known() *KnownKey { return &k.known }

// lastWrite returns the transaction's last write of a key, with Offset NoOffset if there is none.
// ok is false if the log must be searched.
func (t *keyTxn) lastWrite(h KeyHash, known *KnownKey) (k KeyState, ok bool) {
	if k, ok := t.writes[h]; ok {
		return k, true
	}
	if t.partial() {
		if known == nil || known.txns == nil || known.txns.from > t.first || known.txns.below < t.floor {
			return k, false
		}
		if k, ok := known.txns.last[t.first]; ok {
			return k, true
		}
	}
	return KeyState{Offset: NoOffset}, true
}
