package partition

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/chroniklog/chronik/storage/record"
)

// keyModel drives the key index as a replica does, and compares it with the full history. A log
// scan starts and finishes in separate steps, so any other operation can happen in between.
type keyModel struct {
	t      *testing.T
	seed   uint64
	random *rand.Rand
	s      *State
	log    []modelWrite
	open   map[int64]*modelTxn
	built  int64 // reads are checked only once the high watermark has reached this offset, where the index began

	scan     *KeyScan
	scanFrom int64
	search   *KeySearch
	searched KeyHash
	window   *KeyWindow
}

type modelTxn struct {
	marker int64 // NoOffset while it is open
	commit bool
}

type modelWrite struct {
	h   record.Header
	key BatchKey
	txn *modelTxn // nil for a non-transactional write
}

func (w *modelWrite) aborted() bool { return w.txn != nil && w.txn.marker != NoOffset && !w.txn.commit }

func (w *modelWrite) state() KeyState { return KeyState{Offset: w.h.BaseOffset, Live: w.key.Live} }

func (m *keyModel) fail(format string, args ...any) {
	m.t.Helper()
	m.t.Fatalf("seed %d, log end %d: %s", m.seed, m.s.End(), fmt.Sprintf(format, args...))
}

func (m *keyModel) key() []byte { return []byte{byte(m.random.IntN(8))} }

// read calls add for each write in the offset range [from, below) that has not been aborted.
func (m *keyModel) read(from, below int64, add func(*record.Header, int64, []BatchKey)) {
	for i := range m.log {
		if w := &m.log[i]; !w.aborted() && from <= w.h.BaseOffset && w.h.BaseOffset < below {
			add(&w.h, below, []BatchKey{w.key})
		}
	}
}

// last returns the key's last write for which the filter counts returns true. It skips aborted and trimmed
// writes. If no write remains, the result has the offset NoOffset.
func (m *keyModel) last(h KeyHash, counts func(*modelWrite) bool) *modelWrite {
	for i := len(m.log) - 1; i >= 0; i-- {
		if w := &m.log[i]; w.key.Hash == h && !w.aborted() && w.h.BaseOffset >= m.s.logStart && counts(w) {
			return w
		}
	}
	return &modelWrite{h: record.Header{BaseOffset: NoOffset}}
}

func (m *keyModel) committed(h KeyHash) KeyState {
	return m.last(h, func(w *modelWrite) bool {
		return w.h.BaseOffset < m.s.hw && (w.txn == nil || w.txn.commit && w.txn.marker < m.s.hw)
	}).state()
}

func (m *keyModel) write(producer int64) {
	w := modelWrite{
		h:   record.Header{ProducerID: producer, Count: 1, BaseSequence: record.NoSequence},
		key: BatchKey{Hash: HashKey(m.key()), Live: m.random.IntN(4) > 0},
	}
	if producer != record.NoProducerID {
		if m.open[producer] == nil {
			m.open[producer] = &modelTxn{marker: NoOffset}
		}
		w.h.Attributes, w.txn = 1<<4, m.open[producer]
	}
	w.h.BaseOffset = m.s.StageBatch(1, &w.h, 1, []BatchKey{w.key})
	m.log = append(m.log, w)
}

func (m *keyModel) end(producer int64) {
	marker := record.Marker{ProducerID: producer, Commit: m.random.IntN(3) > 0}
	offset := m.s.StageMarker(1, &marker)
	if t := m.open[producer]; t != nil {
		t.marker, t.commit = offset, marker.Commit
		delete(m.open, producer)
	}
}

// build starts a log scan to fill the key index if the index needs one, or finishes the scan in progress.
func (m *keyModel) build() {
	if m.scan != nil {
		m.read(0, m.scanFrom, m.scan.AddBatch)
		m.s.MergeKeys(m.scanFrom, m.scan)
		m.scan = nil
	} else if !m.s.IndexesKeys() || m.s.KeysNeedScan() {
		m.scanFrom = m.s.ActivateKeys()
		m.scan, m.built = m.s.NewKeyScan(), m.scanFrom
	}
}

func (m *keyModel) finish(search *KeySearch, h KeyHash) *KnownKey {
	from, below := search.Range()
	m.read(from, below, func(header *record.Header, _ int64, keys []BatchKey) {
		if keys[0].Hash == h {
			search.Add(header, KeyState{Offset: header.BaseOffset, Live: keys[0].Live})
		}
	})
	return search.Known()
}

// checkRead checks a lookup against the model, and reports whether the index had a result.
func (m *keyModel) checkRead(h KeyHash, known *KnownKey) bool {
	got, ok := m.s.LookupSettled(h, known)
	if want := m.committed(h); ok && m.s.hw >= m.built && got != want {
		m.fail("read %+v, want %+v", got, want)
	}
	return ok
}

// checkCondition checks the verdicts for If-None-Match and If-Match on a key against the model. It returns
// false if the index cannot decide without a search of the log.
func (m *keyModel) checkCondition(key []byte, known *KnownKey) bool {
	w := m.last(HashKey(key), func(*modelWrite) bool { return true })
	current := NoOffset
	if w.key.Live {
		current = w.h.BaseOffset
	}
	for _, c := range []Conditions{{IfKeyOffset: NoOffset, IfKeyAbsent: true}, {IfKeyOffset: max(w.h.BaseOffset, 0)}} {
		v := m.s.checkKey(&c, key, known)
		var conflict *KeyPreconditionError
		switch {
		case v.NeedKey:
			return false
		case w.txn != nil && w.txn.marker == NoOffset:
			if !errors.Is(v.Err, ErrKeyInTransaction) {
				m.fail("%+v on a key in a transaction: %+v", c, v)
			}
		case c.IfKeyOffset == current:
			if v.Final() {
				m.fail("%+v holds: %+v", c, v)
			}
		case !errors.As(v.Err, &conflict) || conflict.Current != current:
			m.fail("%+v: %+v, want a conflict with offset %d", c, v, current)
		case w.txn != nil && max(v.Cites, m.s.hw, m.built) <= w.txn.marker:
			m.fail("the conflict cites offset %d, before the marker at %d", v.Cites, w.txn.marker)
		}
	}
	return true
}

func (m *keyModel) check() {
	key := m.key()
	h := HashKey(key)
	if !m.checkRead(h, nil) && !m.checkRead(h, m.finish(m.s.NewKeySearch(h, false), h)) {
		m.fail("a read has no result after a search")
	}
	if !m.checkCondition(key, nil) && !m.checkCondition(key, m.finish(m.s.NewKeySearch(h, true), h)) {
		m.fail("a condition has no result after a search")
	}
	if m.window != nil {
		m.checkRead(h, m.window.FindFrom(h, 0))
	}
	switch {
	case m.search == nil:
		m.search, m.searched = m.s.NewKeySearch(h, m.random.IntN(2) == 0), h
	case m.searched == h:
		known := m.finish(m.search, h)
		m.checkRead(h, known)
		m.checkCondition(key, known)
		m.search = nil
	}
	if x := &m.s.keys; len(x.settled) > x.max || x.txns.writes > x.max {
		m.fail("%d settled keys and %d in transactions, the limit is %d", len(x.settled), x.txns.writes, x.max)
	}
}

func (m *keyModel) step() {
	switch n := m.random.IntN(100); {
	case n < 20:
		m.write(record.NoProducerID)
	case n < 50:
		m.write(m.random.Int64N(3))
	case n < 60:
		m.end(m.random.Int64N(3))
	case n < 80:
		m.s.Flushed(m.s.End() - m.random.Int64N(m.s.End()-m.s.hw+1)/2)
	case n < 90:
		m.build()
	case n < 91:
		m.s.SetLogStart(m.random.Int64N(m.s.hw/2 + 1))
	case n < 93: // a restart or a failover loses the index
		m.s.keys, m.scan, m.window = newKeyIndex(m.s.limits.Keys), nil, nil
	case m.s.IndexesKeys():
		if m.window == nil || n < 95 {
			m.window = m.s.NewKeyWindow([]KeyHash{HashKey(m.key()), HashKey(m.key())})
		}
		from, below := m.s.PrepareKeyWindow(m.window, m.random.Int64N(m.s.hw+1)/2)
		m.read(from, below, m.window.AddBatch)
		m.window.Read(below)
	}
}

// Key lookups and conditional writes give the same results as the model while transactions are open,
// commit and abort. The key index is often too small for all keys, and is built at a random moment.
func TestKeysBesideTransactionsMatchTheModel(t *testing.T) {
	for seed := range uint64(180) {
		m := &keyModel{t: t, seed: seed, random: rand.New(rand.NewPCG(seed, 4)), open: map[int64]*modelTxn{}}
		m.s = leaderState(Config{MaxMessageBytes: 1 << 20, MinISR: 1, Compact: true}, Limits{Keys: 1 + int(seed%12)})
		for range 200 {
			m.step()
			for i := 0; i < 3 && m.s.IndexesKeys(); i++ {
				m.check()
			}
		}
	}
}
