package partition

import (
	"crypto/sha256"

	"github.com/chroniklog/chronik/storage/record"
)

// KeyHash stands for a record key: 16 bytes of its SHA-256, so that no two
// keys are taken for one another, even by a client that tries.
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

// HashKeys appends the keys of a batch's records, in order, to dst. r is a
// reader to reuse.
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
	Offset int64 // NoOffset: there is none
	Live   bool  // the value is not null
}

// keyWrite is a KeyState with its key, as queued.
type keyWrite struct {
	hash KeyHash
	KeyState
}

// settledKey is a write that readers see.
type settledKey struct {
	KeyState
	at int64 // offset that made it visible: its own, or that of its commit marker
}

// keyRef names an entry of the settled layer.
type keyRef struct {
	hash KeyHash
	at   int64
}

// KnownKey is what a look-up in the log found: the last write of a key that
// readers see when the high watermark is Below. Offset is NoOffset when there is none.
type KnownKey struct {
	Below  int64
	Offset int64
	Live   bool

	txns *txnWrites // nil: not searched
}

// keyIndex holds the last write of keys. A key's value is its write with the highest
// offset among those that readers see: plain writes below the high watermark, and writes
// of transactions whose commit marker is below it. The last stable offset plays no part,
// so an open transaction does not affect the keys that it did not write.
//
// There are three layers: settled, which readers see; staged, the plain writes above the
// high watermark; and txns. Each holds about max keys at most. settled has every write that
// became visible at or above floor, or a later write of its key; the rest is in the log only.
type keyIndex struct {
	active    bool
	needsScan bool // the log below floor has not been read into settled
	max       int
	floor     int64
	below     int64 // settled is up to date with this high watermark
	since     int64 // a KnownKey from before this offset may lack a commit that settled lacks too
	decided   int64 // offset after the last marker
	settled   map[KeyHash]settledKey
	order     []keyRef // of settled, by at; entries that settled supersedes are stale
	staged    map[KeyHash]KeyState
	pending   []keyWrite // of staged, by offset
	txns      keyTxns
}

func newKeyIndex(limit int) keyIndex { return keyIndex{max: limit} }

// stage remembers a write that is not settled, of a producer's transaction or
// record.NoProducerID.
func (x *keyIndex) stage(h KeyHash, k KeyState, producer int64) {
	if producer != record.NoProducerID {
		x.txns.put(x.txns.open[producer], h, k)
		x.txns.shrink(x.max, k.Offset+1)
		return
	}
	x.staged[h] = k
	x.pending = append(x.pending, keyWrite{h, k})
}

// settle moves what the high watermark has passed to the settled layer, in log order.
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

// add puts a write, later than any before it, in the settled layer.
func (x *keyIndex) add(h KeyHash, k KeyState) {
	x.put(h, k, k.Offset)
	x.shrink()
}

func (x *keyIndex) put(h KeyHash, k KeyState, at int64) {
	x.settled[h] = settledKey{k, at}
	x.order = append(x.order, keyRef{h, at})
}

// shrink evicts the keys that became visible first. The keys of a transaction go together,
// so the result does not depend on the order in which they were added.
func (x *keyIndex) shrink() {
	for len(x.settled) > x.max || len(x.order) > 0 && x.order[0].at < x.floor {
		ref := x.order[0]
		x.order = x.order[1:]
		if x.holds(ref) {
			delete(x.settled, ref.hash)
			x.floor = ref.at + 1
		}
	}
	if len(x.order) > 2*x.max+16 {
		x.compactOrder()
	}
}

func (x *keyIndex) holds(ref keyRef) bool {
	k, ok := x.settled[ref.hash]
	return ok && k.at == ref.at
}

// compactOrder drops the stale entries.
func (x *keyIndex) compactOrder() {
	live := make([]keyRef, 0, 2*len(x.settled)+17)
	for _, ref := range x.order {
		if x.holds(ref) {
			live = append(live, ref)
		}
	}
	x.order = live
}

// IndexesKeys tells whether the index of keys is in use, so that StageBatch
// needs the keys of each batch.
func (s *State) IndexesKeys() bool { return s.keys.active }

// ActivateKeys begins to index keys: those written from now on, at or above
// the offset it returns. The executor then reads the log below that offset
// into a KeyScan and hands it to MergeKeys.
func (s *State) ActivateKeys() (from int64) {
	if x := &s.keys; !x.active {
		x.active, x.needsScan = true, true
		x.floor, x.below, x.since = s.end, s.end, s.end
		x.settled = make(map[KeyHash]settledKey)
		x.staged = make(map[KeyHash]KeyState)
		for _, t := range s.OpenTransactions(len(s.undecided)) {
			x.txns.begin(t.ProducerID, t.First, s.end)
		}
	}
	return s.keys.floor
}

// KeysNeedScan reports whether the index waits for a KeyScan: after ActivateKeys, and
// after the commit of a transaction whose keys it did not hold. Results are correct
// without one, but most of them take a search of the log.
func (s *State) KeysNeedScan() bool { return s.keys.needsScan }

// KeyScan collects the last writes of keys from a read of the log.
type KeyScan struct {
	x    keyIndex
	view keyView
	txns map[int64]*keyTxn // the partial transactions that the scan can complete, by first offset
}

// NewKeyScan begins a scan at the log's start.
func (s *State) NewKeyScan() *KeyScan {
	k := &KeyScan{x: newKeyIndex(s.limits.Keys), view: s.keys.view(), txns: make(map[int64]*keyTxn)}
	k.x.settled = make(map[KeyHash]settledKey)
	for t := range s.keys.txns.all {
		if t.partial() && t.floor <= s.keys.floor {
			k.txns[t.first] = &keyTxn{first: t.first, floor: t.first}
			k.x.txns.committed = append(k.x.txns.committed, k.txns[t.first]) // counts against the limit
		}
	}
	return k
}

// Add takes the keys of the next batch that readers see, of those below the offset limit.
func (k *KeyScan) Add(base, limit int64, keys []BatchKey) {
	for i := range keys {
		if o := base + int64(keys[i].Delta); o < limit {
			k.x.add(keys[i].Hash, KeyState{Offset: o, Live: keys[i].Live})
		}
	}
}

// AddBatch is Add for any batch that was not aborted.
func (k *KeyScan) AddBatch(h *record.Header, limit int64, keys []BatchKey) {
	hidden := k.view.hides(h)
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

// MergeKeys puts what a scan of the log below the index's first floor found
// under what was written since. The settled keys are ignored if the index was
// dropped meanwhile, or has had to forget newer keys already.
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
	if x.since > from { // a partial transaction committed during the scan
		return
	}
	if x.needsScan = false; x.floor != from {
		return
	}
	for h, found := range k.x.settled {
		if newer, ok := x.settled[h]; !ok {
			x.settled[h] = found
		} else if newer.Offset < found.Offset { // a commit of an older write
			x.settled[h] = settledKey{found.KeyState, newer.at}
		}
	}
	x.order = append(k.x.order, x.order...)
	x.floor = k.x.floor
	x.shrink()
	x.compactOrder()
}

// KeyFloor is the offset below which keys may have been written last that the
// index does not hold.
func (s *State) KeyFloor() int64 { return s.keys.floor }

// LookupSettled is the last write of a key that readers may see; offset is
// NoOffset if there is none. ok is false when only the log can tell: run a
// KeySearch and come again.
func (s *State) LookupSettled(h KeyHash, known *KnownKey) (k KeyState, ok bool) {
	x := &s.keys
	e, held := x.settled[h]
	if !held {
		e = settledKey{KeyState{Offset: NoOffset}, NoOffset}
	}
	switch {
	case e.Offset >= x.floor || x.floor <= s.logStart: // nothing later was evicted
	case known == nil || known.Below < max(x.floor, x.since):
		return KeyState{}, false
	case e.at < known.Below || e.Offset < known.Offset:
		e.KeyState = KeyState{Offset: known.Offset, Live: known.Live}
	}
	return s.visible(e.KeyState), true
}

// lookup finds the last write of a key that was staged and not aborted; open reports
// that its transaction has not ended. ok is false when only the log can tell.
func (s *State) lookup(h KeyHash, known *KnownKey) (k KeyState, open, ok bool) {
	if k, ok = s.keys.staged[h]; !ok {
		if k, ok = s.LookupSettled(h, known); !ok {
			return k, false, false
		}
	}
	unknown := NoOffset // a transaction may have written the key below this offset
	for t := range s.keys.txns.all {
		if w, found := t.lastWrite(h, known); !found {
			unknown = max(unknown, t.floor)
		} else if s.visible(w).Offset > k.Offset {
			k, open = w, t.marker == NoOffset
		}
	}
	return s.visible(k), open, unknown <= k.Offset+1
}

// visible forgets a write that was trimmed.
func (s *State) visible(k KeyState) KeyState {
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
		return refuse(ErrKeyInTransaction, k.Offset+1)
	}
	current, cites := NoOffset, s.end
	if k.Live {
		current, cites = k.Offset, max(k.Offset+1, s.keys.decided)
	}
	if c.IfKeyAbsent && current != NoOffset || c.IfKeyOffset >= 0 && c.IfKeyOffset != current {
		return refuse(&KeyPreconditionError{Current: current}, cites)
	}
	return Verdict{}
}
