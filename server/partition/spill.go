package partition

import (
	"cmp"
	"math"
	"slices"

	"github.com/chroniklog/chronik/storage/binread"
)

// A caller that must limit its memory can spill the idempotency state: it takes the entries out of the State, and
// keeps them elsewhere. It must then supply those of a key before each check of that key (see Query), supply all
// of them for a snapshot (see EncodeWith), and discard those that have left the window.

// SpillKind is a kind of spilled entry.
type SpillKind uint8

const (
	// SpilledKeys are the Idempotency-Keys of single records. Their rank is the offset.
	SpilledKeys SpillKind = iota
	// SpilledBatches are the manifests of uploads. Their rank is the last line.
	SpilledBatches
	// SpilledEvictions tell which lines of an upload have left the window. They are needed while a batch of it has not.
	SpilledEvictions
	// SpillKinds is the number of kinds.
	SpillKinds
)

// These estimate the bytes that the indexes use for an element, including the unused capacity of their tables.
const (
	keyOverhead    = 176
	uploadOverhead = 256
	ownerOverhead  = 320
)

// IdempotencyBytes estimates the memory that a spill would free.
func (s *State) IdempotencyBytes() int64 {
	x := &s.idem
	return int64((x.peak+len(x.byUpload))*keyOverhead + x.keyBytes + len(x.byKey.others)*ownerOverhead +
		x.uploads.bytes + len(x.uploads.byKey)*uploadOverhead)
}

// SpillSummary describes some spilled entries of one kind. The zero value describes none.
type SpillSummary struct {
	Count int
	// Weight is what they count toward Spill.Limit.
	Weight int
	// Oldest and Newest are the range of their times of acceptance, in Unix milliseconds.
	Oldest, Newest int64

	lastLine, widest int64 // the highest line and the widest range of lines of any batch
	owned, lineKeys  bool  // whether any has an owner, or is a LineKey
}

// Add extends the summary to the entries of other.
func (m *SpillSummary) Add(other SpillSummary) {
	if m.Count == 0 {
		*m = other
		return
	}
	m.Count, m.Weight = m.Count+other.Count, m.Weight+other.Weight
	m.Oldest, m.Newest = min(m.Oldest, other.Oldest), max(m.Newest, other.Newest)
	m.lastLine, m.widest = max(m.lastLine, other.lastLine), max(m.widest, other.widest)
	m.owned, m.lineKeys = m.owned || other.owned, m.lineKeys || other.lineKeys
}

// Spilled describes all spilled entries of a partition, by kind.
type Spilled [SpillKinds]SpillSummary

func (sp *Spilled) any() bool { return sp[SpilledKeys].Count+sp[SpilledBatches].Count > 0 }

// SetSpilled records which entries the caller holds. Whatever clears the derived state also clears this record.
func (s *State) SetSpilled(sp Spilled) { s.idem.spilled = sp }

// ExpireIdempotency removes the entries in memory that have expired at now. The caller can discard the spilled
// entries that were accepted at or before the returned time.
func (s *State) ExpireIdempotency(now int64) (horizon int64) {
	s.idem.expire(now)
	return now - s.idem.ttl
}

// AdoptIdempotency is like Adopt for the idempotency state alone.
func (s *State) AdoptIdempotency(from *State) { s.idem = from.idem }

// Spill is a copy of the idempotency entries in memory. It can be used without the partition's lock.
type Spill struct {
	// Limit is the weight of the newest entries of each kind that make up the window.
	Limit [SpillKinds]int

	keys    []idemEntry
	tail    uint64 // the entry number after keys
	uploads uploadSnapshot
}

// BeginSpill copies the entries in memory. They stay in use until EndSpill.
func (s *State) BeginSpill() *Spill {
	x := &s.idem
	sp := &Spill{
		Limit: [...]int{SpilledKeys: x.max, SpilledBatches: s.limits.UploadBytes, SpilledEvictions: math.MaxInt},
		keys:  make([]idemEntry, 0, x.tail-x.head), tail: x.tail, uploads: x.uploads.snapshot(),
	}
	for n := x.head; n != x.tail; n++ {
		sp.keys = append(sp.keys, *x.slot(n))
	}
	return sp
}

// EndSpill removes the entries of sp from memory. The derived state must not have been cleared, replaced or spilled
// since BeginSpill. It builds new tables, because Go's maps never shrink.
func (s *State) EndSpill(sp *Spill) {
	old := s.idem
	s.idem = idempotency{max: old.max, ttl: old.ttl, spilled: old.spilled, uploads: uploadIndex{evictedAt: old.uploads.evictedAt}}
	for n := max(old.head, sp.tail); n != old.tail; n++ {
		s.idem.put(*old.slot(n))
	}
	newer := old.uploads.queue
	if n := len(sp.uploads.batches); n > 0 {
		newer = newer[slices.Index(newer, sp.uploads.batches[n-1])+1:]
	}
	for _, b := range newer {
		s.idem.uploads.put(b, math.MaxInt)
	}
	for k, u := range s.idem.uploads.byKey {
		u.evicted = old.uploads.byKey[k].evicted
	}
}

// Len returns the number of entries of a kind.
func (sp *Spill) Len(kind SpillKind) int {
	return [...]int{len(sp.keys), len(sp.uploads.batches), len(sp.uploads.evicted)}[kind]
}

// Encode calls add, which must not retain value, for each entry of a kind. A LineKey is also added under the key of
// its upload.
func (sp *Spill) Encode(kind SpillKind, add func(key string, rank int64, value []byte)) (sum SpillSummary) {
	var b []byte
	switch kind {
	case SpilledKeys:
		for i := range sp.keys {
			e := &sp.keys[i]
			b = e.append(b[:0], snapshotVersion)
			add(e.key, e.offset, b)
			upload, isLine := uploadOf(e.key)
			if isLine {
				add(upload, uploadRank, b)
			}
			sum.Add(SpillSummary{Count: 1, Weight: 1, Oldest: e.at, Newest: e.at, owned: !e.owner.Unknown(), lineKeys: isLine})
		}
	case SpilledBatches:
		for _, u := range sp.uploads.batches {
			b = u.append(b[:0])
			add(string(u.key), u.last, b)
			sum.Add(SpillSummary{
				Count: 1, Weight: u.size(), Oldest: u.at, Newest: u.at, lastLine: u.last, widest: u.last - u.first, owned: u.owner.isUser(),
			})
		}
	case SpilledEvictions:
		for k, e := range sp.uploads.evicted {
			b = e.append(b[:0], k, snapshotVersion)
			add(k.Key, 0, b)
			sum.Add(SpillSummary{Count: 1, Oldest: e.at, Newest: e.at, owned: k.Owner.isUser()})
		}
	}
	return sum
}

// uploadRank is the rank of a LineKey under the key of its upload. No offset equals it.
const uploadRank = -1

// AddEviction merges a spilled eviction, or a spilled batch that leaves the window, into the evictions of sp.
func (sp *Spill) AddEviction(kind SpillKind, value []byte) error {
	d := decoder{binread.New(value)}
	if kind == SpilledEvictions {
		k, e := d.eviction(snapshotVersion)
		sp.uploads.evicted[k] = e.with(sp.uploads.evicted[k])
	} else if b := d.uploadBatch(); b != nil {
		k := b.scopedKey()
		sp.uploads.evicted[k] = eviction{below: b.last + 1, at: b.at}.with(sp.uploads.evicted[k])
	}
	return d.End(ErrSnapshot)
}

// SpillSource supplies spilled entries in groups, oldest group first. The order within a group is arbitrary.
type SpillSource interface {
	Groups(kind SpillKind) int
	// Read calls visit for each entry of a group. visit does not retain value.
	Read(kind SpillKind, group int, visit func(rank int64, value []byte) error) error
}

// appendSpilled appends the spilled entries of a kind to a snapshot, in log order.
func appendSpilled(b []byte, source SpillSource, kind SpillKind, version byte) ([]byte, error) {
	type extent struct {
		offset   int64
		from, to int
	}
	var encoded []byte
	var extents []extent
	visit := func(rank int64, value []byte) error {
		d, x := decoder{binread.New(value)}, extent{offset: rank, from: len(encoded)}
		switch {
		case rank == uploadRank:
			return nil
		case kind == SpilledKeys:
			e := d.idemEntry(snapshotVersion)
			encoded = e.append(encoded, version)
		case kind == SpilledBatches:
			d.Bytes() // the manifest precedes the offset
			encoded, x.offset = append(encoded, value...), d.offset()
		default:
			k, e := d.eviction(snapshotVersion)
			encoded = e.append(encoded, k, version)
		}
		x.to = len(encoded)
		extents = append(extents, x)
		return d.Err(ErrSnapshot)
	}
	for group := 0; source != nil && group < source.Groups(kind); group++ {
		encoded, extents = encoded[:0], extents[:0]
		if err := source.Read(kind, group, visit); err != nil {
			return nil, err
		}
		slices.SortFunc(extents, func(x, y extent) int { return cmp.Compare(x.offset, y.offset) })
		for _, x := range extents {
			b = append(b, encoded[x.from:x.to]...)
		}
	}
	return b, nil
}
