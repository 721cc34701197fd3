package partition

import (
	"crypto/sha256"

	"github.com/chroniklog/chronik/storage/record"
)

// The index in this file, keytxn.go and keywindow.go is kept only for programs that call ActivateKeys. A node looks
// keys up on disk, and passes the results to CheckLastRecord.

// KeyHash is the first 16 bytes of a record key's SHA-256. The hash is cryptographic to prevent crafted collisions.
type KeyHash [16]byte

// HashKey hashes a record key.
func HashKey(key []byte) KeyHash {
	sum := sha256.Sum256(key)
	return KeyHash(sum[:16])
}

// BatchKey is the key of one record of a batch.
type BatchKey struct {
	Hash  KeyHash
	Delta int32 // offset − base offset
	Live  bool  // the value is not null
}

// HashKeys appends the keys of a batch's records to dst, in order. It resets and reuses r.
//
// Deprecated: No node uses the in-memory key index. Use [State.CheckLastRecord].
func HashKeys(dst []BatchKey, r *record.Reader, batch []byte, maxDecompressed int) ([]BatchKey, error) {
	h, err := r.Reset(batch, maxDecompressed)
	if err != nil {
		return dst, err
	}
	if h.Control() {
		return dst, nil
	}
	var rec record.Record
	for r.Next(&rec) {
		if rec.Key != nil {
			dst = append(dst, BatchKey{
				Hash: HashKey(rec.Key), Delta: int32(rec.Offset - h.BaseOffset), Live: rec.Value != nil,
			})
		}
	}
	return dst, r.Err()
}

// KeyState is the last write of a key.
type KeyState struct {
	Offset int64 // NoOffset if the key has no write
	Live   bool  // the value is not null
}

// keyWrite is an entry in keyIndex.pending: a non-transactional write of a key that is not committed yet.
type keyWrite struct {
	hash KeyHash
	KeyState
}

// settledKey is a key's last write that is visible to readers, because it and its transaction, if any, are committed.
type settledKey struct {
	KeyState
	at int64 // offset that made it visible: its own, or that of its commit marker
}

// keyRef is an entry in keyIndex.order, the queue that decides which key is evicted next from keyIndex.settled.
type keyRef struct {
	hash KeyHash
	at   int64
}

// KnownKey is the result of looking up a key in the log: the key's last write that is visible when
// the high watermark is at Below. Offset is NoOffset if there is no such write.
type KnownKey struct {
	Below  int64
	Offset int64
	Live   bool

	txns *txnWrites // the key's writes in transactions that were not visible yet; nil if those were not searched
}

// keyIndex holds the last write of each key in a compacted topic. A key's value is its visible write with
// the highest offset. A non-transactional write becomes visible when the high watermark passes it. A
// transactional write becomes visible when the high watermark passes its commit marker. The last stable
// offset is not used, so an open transaction does not affect keys that it did not write.
//
// The index has three parts, each limited to about max keys. Visible writes are in settled. Writes that are
// not visible yet are in txns if they are transactional, and otherwise in staged. A write that became
// visible below the offset floor may be missing from settled, and must then be looked up in the log.
type keyIndex struct {
	active    bool
	needsScan bool // the log below floor has not been read into settled
	max       int
	floor     int64
	below     int64 // the high watermark up to which writes have been moved to settled
	minKnown  int64 // a log lookup (KnownKey) made at a lower high watermark may miss a commit, so it is ignored
	markerEnd int64 // offset after the last transaction marker
	settled   map[KeyHash]settledKey
	order     []keyRef // eviction queue of settled, sorted by at; may contain superseded entries
	staged    map[KeyHash]KeyState
	pending   []keyWrite // the staged writes in offset order
	txns      keyTxns
}

func newKeyIndex(limit int) keyIndex { return keyIndex{max: limit} }

// stage records a write that is not visible yet. producer is the producer id for a transactional
// write, and record.NoProducerID otherwise.
func (x *keyIndex) stage(h KeyHash, k KeyState, producer int64) {
	if producer != record.NoProducerID {
		x.txns.put(x.txns.open[producer], h, k)
		x.txns.shrink(x.max, k.Offset+1)
		return
	}
	x.staged[h] = k
	x.pending = append(x.pending, keyWrite{h, k})
}

// settle moves the writes that high watermark hw makes visible to readers into x.settled, in log order.
func (x *keyIndex) settle(hw int64) {
	for len(x.txns.committed) > 0 && x.txns.committed[0].marker < hw {
		t := x.txns.committed[0]
		x.txns.committed[0], x.txns.committed = nil, x.txns.committed[1:]
		x.settlePlain(t.marker)
		x.settleTxn(t)
	}
	x.settlePlain(hw)
	x.below = max(x.below, hw)
}

func (x *keyIndex) settlePlain(below int64) {
	n := 0
	for ; n < len(x.pending) && x.pending[n].Offset < below; n++ {
		w := &x.pending[n]
		x.add(w.hash, w.KeyState)
		if x.staged[w.hash].Offset == w.Offset {
			delete(x.staged, w.hash)
		}
	}
	if rest := x.pending[n:]; len(rest) <= n { // reuse the array where the copy is cheap
		x.pending = append(x.pending[:0], rest...)
	} else {
		x.pending = rest
	}
}

// add inserts a write into x.settled once the high watermark has passed it, or its commit marker. If x.settled
// then has more than x.max keys, the oldest are evicted. Writes must be added in offset order.
func (x *keyIndex) add(h KeyHash, k KeyState) {
	x.put(h, k, k.Offset)
	x.shrink()
}

func (x *keyIndex) put(h KeyHash, k KeyState, at int64) {
	x.settled[h] = settledKey{k, at}
	x.order = append(x.order, keyRef{h, at})
}

// shrink enforces the size limit by evicting the keys that became visible first. All keys of a transaction
// are evicted together, so the result does not depend on the order in which they were added.
func (x *keyIndex) shrink() {
	for len(x.settled) > x.max || len(x.order) > 0 && x.order[0].at < x.floor {
		ref := x.order[0]
		x.order = x.order[1:]
		if x.isCurrent(ref) {
			delete(x.settled, ref.hash)
			x.floor = ref.at + 1
		}
	}
	if len(x.order) > 2*x.max+16 {
		x.compactOrder()
	}
}

func (x *keyIndex) isCurrent(ref keyRef) bool {
	k, ok := x.settled[ref.hash]
	return ok && k.at == ref.at
}

// compactOrder drops superseded entries from the eviction queue.
func (x *keyIndex) compactOrder() {
	live := make([]keyRef, 0, 2*len(x.settled)+17)
	for _, ref := range x.order {
		if x.isCurrent(ref) {
			live = append(live, ref)
		}
	}
	x.order = live
}

// IndexesKeys reports whether the key index is active. If so, StageBatch needs each batch's keys.
//
// Deprecated: No node uses the in-memory key index. Use [State.CheckLastRecord].
func (s *State) IndexesKeys() bool { return s.keys.active }

// ActivateKeys starts indexing the keys written at or above the returned offset. The caller then
// reads the log below that offset into a KeyScan and passes it to MergeKeys.
//
// Deprecated: No node uses the in-memory key index. Use [State.CheckLastRecord].
func (s *State) ActivateKeys() (from int64) {
	if x := &s.keys; !x.active {
		x.active, x.needsScan = true, true
		x.floor, x.below, x.minKnown = s.end, s.end, s.end
		x.settled = make(map[KeyHash]settledKey)
		x.staged = make(map[KeyHash]KeyState)
		for _, t := range s.OpenTransactions(len(s.undecided)) {
			x.txns.begin(t.ProducerID, t.First, s.end)
		}
	}
	return s.keys.floor
}

// KeysNeedScan reports whether the caller should fill the index from the log with a KeyScan. That is the
// case after ActivateKeys, and after a transaction commits whose keys were not all in memory. Lookups are
// correct without the scan, but most of them then have to search the log.
//
// Deprecated: No node uses the in-memory key index. Use [State.CheckLastRecord].
func (s *State) KeysNeedScan() bool { return s.keys.needsScan }

// KeyScan collects the last writes of keys from a read of the log.
//
// Deprecated: No node uses the in-memory key index. Use [State.CheckLastRecord].
type KeyScan struct {
	x    keyIndex
	view keyView
	txns map[int64]*keyTxn // transactions whose early writes are missing from the index, by first offset
}

// NewKeyScan returns an empty scan. The caller feeds it batches from the start of the log.
//
// Deprecated: No node uses the in-memory key index. Use [State.CheckLastRecord].
func (s *State) NewKeyScan() *KeyScan {
	k := &KeyScan{x: newKeyIndex(s.limits.Keys), view: s.keys.view(), txns: make(map[int64]*keyTxn)}
	k.x.settled = make(map[KeyHash]settledKey)
	for t := range s.keys.txns.all {
		if t.partial() && t.floor <= s.keys.floor {
			k.txns[t.first] = &keyTxn{first: t.first, floor: t.first}
			k.x.txns.committed = append(k.x.txns.committed, k.txns[t.first]) // so its writes count toward the limit
		}
	}
	return k
}

// Add records the keys of the next visible batch, ignoring records at or above the offset limit.
func (k *KeyScan) Add(base, limit int64, keys []BatchKey) {
	for i := range keys {
		if o := base + int64(keys[i].Delta); o < limit {
			k.x.add(keys[i].Hash, KeyState{Offset: o, Live: keys[i].Live})
		}
	}
}

// AddBatch is like Add, but accepts any batch that was not aborted. The writes of a transaction that is
// not visible to readers yet are collected per transaction, apart from the visible keys.
func (k *KeyScan) AddBatch(h *record.Header, limit int64, keys []BatchKey) {
	hidden := k.view.hiddenTxn(h)
	if hidden == nil {
		k.Add(h.BaseOffset, limit, keys)
		return
	}
	t := k.txns[hidden.first]
	for i := 0; i < len(keys) && t != nil && !t.partial(); i++ {
		o := h.BaseOffset + int64(keys[i].Delta)
		k.x.txns.put(t, keys[i].Hash, KeyState{Offset: o, Live: keys[i].Live})
		k.x.txns.shrink(k.x.max, o+1)
	}
}

// MergeKeys adds the result of a log scan to the key index. The scan must cover the log below from, the
// offset that ActivateKeys returned. Newer writes in the index take precedence. If the index was reset or
// has evicted keys in the meantime, the scanned values may be outdated, so they are ignored.
//
// Deprecated: No node uses the in-memory key index. Use [State.CheckLastRecord].
func (s *State) MergeKeys(from int64, k *KeyScan) {
	x := &s.keys
	if !x.active {
		return
	}
	for t := range x.txns.all {
		if found := k.txns[t.first]; found != nil && !found.partial() && t.floor <= from {
			for h, w := range found.writes {
				x.txns.put(t, h, w)
			}
			t.floor = t.first
		}
	}
	x.txns.shrink(x.max, s.end)
	if x.minKnown > from { // a transaction whose keys the index lacked has committed, so the scan is outdated
		return
	}
	if x.needsScan = false; x.floor != from {
		return
	}
	for h, found := range k.x.settled {
		if newer, ok := x.settled[h]; !ok {
			x.settled[h] = found
		} else if newer.Offset < found.Offset { // a transaction has since committed a write older than the scanned one
			x.settled[h] = settledKey{found.KeyState, newer.at}
		}
	}
	x.order = append(k.x.order, x.order...)
	x.floor = k.x.floor
	x.shrink()
	x.compactOrder()
}

// KeyFloor returns the offset from which the index is complete. A key that was last written below
// it may be missing from the index.
//
// Deprecated: No node uses the in-memory key index. Use [State.CheckLastRecord].
func (s *State) KeyFloor() int64 { return s.keys.floor }

// LookupSettled returns a key's last visible write, with Offset NoOffset if there is none. If ok is
// false, the index cannot tell: run a KeySearch and call again with its result as known.
//
// Deprecated: No node uses the in-memory key index. Use [State.CheckLastRecord].
func (s *State) LookupSettled(h KeyHash, known *KnownKey) (k KeyState, ok bool) {
	x := &s.keys
	e, found := x.settled[h]
	if !found {
		e = settledKey{KeyState{Offset: NoOffset}, NoOffset}
	}
	switch {
	case e.Offset >= x.floor || x.floor <= s.logStart: // no later write of the key can have been evicted
	case known == nil || known.Below < max(x.floor, x.minKnown):
		return KeyState{}, false
	case e.at < known.Below || e.Offset < known.Offset:
		e.KeyState = KeyState{Offset: known.Offset, Live: known.Live}
	}
	return s.unlessTrimmed(e.KeyState), true
}

// lookup returns a key's last write that was not aborted, including writes that are not visible yet.
// open reports that the write belongs to an open transaction. ok is false if the log must be searched.
func (s *State) lookup(h KeyHash, known *KnownKey) (k KeyState, open, ok bool) {
	if k, ok = s.keys.staged[h]; !ok {
		if k, ok = s.LookupSettled(h, known); !ok {
			return k, false, false
		}
	}
	unknown := NoOffset // below this offset, some transaction may have a write of the key that is not in memory
	for t := range s.keys.txns.all {
		if w, found := t.lastWrite(h, known); !found {
			unknown = max(unknown, t.floor)
		} else if s.unlessTrimmed(w).Offset > k.Offset {
			k, open = w, t.marker == NoOffset
		}
	}
	return s.unlessTrimmed(k), open, unknown <= k.Offset+1
}

// unlessTrimmed returns k, or "no write" if k is below the log start offset.
func (s *State) unlessTrimmed(k KeyState) KeyState {
	if k.Offset < s.logStart {
		return KeyState{Offset: NoOffset}
	}
	return k
}

// checkKey checks If-Match and If-None-Match on the record's key.
func (s *State) checkKey(c *Conditions, key []byte, known *KnownKey) Verdict {
	if c.IfKeyOffset < 0 && !c.IfKeyAbsent {
		return Verdict{}
	}
	if !s.keys.active {
		return Verdict{NeedKey: true}
	}
	k, open, ok := s.lookup(HashKey(key), known)
	if !ok {
		return Verdict{NeedKey: true}
	}
	if open {
		return reject(ErrKeyInTransaction, k.Offset+1)
	}
	current, cites := NoOffset, s.end
	if k.Live {
		current, cites = k.Offset, max(k.Offset+1, s.keys.markerEnd)
	}
	if c.IfKeyAbsent && current != NoOffset || c.IfKeyOffset >= 0 && c.IfKeyOffset != current {
		return reject(&KeyPreconditionError{Current: current}, cites)
	}
	return Verdict{}
}
