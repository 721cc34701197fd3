package partition

import (
	"math"

	"github.com/chroniklog/chronik/storage/binread"
)

// Query selects the spilled entries that one call of a State needs. The zero value selects none.
type Query struct {
	key         ScopedKey
	purpose     purpose
	first, last int64 // the lines of an upload
}

type purpose uint8

const (
	forKey purpose = iota + 1
	forLines
	forDescription
)

// KeyQuery is the query for CheckRecord, Remembers and RemembersFor.
func KeyQuery(key string) Query { return Query{key: ScopedKey{Key: key}, purpose: forKey} }

// BatchQuery is the query for CheckBatch.
func BatchQuery(m *Manifest) Query { return Query{m.scopedKey(), forLines, m.first, m.last} }

// LinesQuery is the query for UploadLines.
func LinesQuery(k ScopedKey, first int64) Query {
	return Query{k, forLines, first, min(first, maxLine) + LineSetSize - 1}
}

// UploadQuery is the query for DescribeUpload.
func UploadQuery(k ScopedKey) Query { return Query{key: k, purpose: forDescription} }

// Key returns the key under which the entries were spilled.
func (q *Query) Key() string { return q.key.Key }

// Ranks returns the inclusive range of ranks to search among the entries that sum describes. ok is false if there is
// none. That is the case for the next lines of a long upload, which therefore do not read its earlier batches.
func (q *Query) Ranks(kind SpillKind, sum *SpillSummary) (low, high int64, ok bool) {
	switch {
	case q.purpose == forKey:
		return 0, math.MaxInt64, kind == SpilledKeys
	case q.purpose == forLines && kind == SpilledBatches:
		return q.first, q.last + sum.widest, q.first <= sum.lastLine
	case q.purpose == forLines:
		return 0, 0, kind == SpilledEvictions
	case q.purpose == forDescription && kind == SpilledKeys:
		return uploadRank, uploadRank, sum.lineKeys
	}
	return 0, math.MaxInt64, q.purpose == forDescription && kind == SpilledBatches
}

// Recalled collects the spilled entries that a query has found. It can be filled without the partition's lock.
type Recalled struct {
	query   Query
	horizon int64
	index   idempotency
}

// NewRecalled returns an empty result of q, for a call at now.
func (s *State) NewRecalled(now int64, q Query) *Recalled {
	return &Recalled{query: q, horizon: now - s.idem.ttl, index: newIdempotency(math.MaxInt, s.idem.ttl)}
}

// Add adds an entry, unless the query does not need it, and reports whether those of higher rank are still needed.
// Older groups must be added first, and each in the order of its ranks. A group may repeat the newest entries.
func (r *Recalled) Add(kind SpillKind, value []byte) (more bool, err error) {
	d, q := decoder{binread.New(value)}, &r.query
	needed := false
	switch kind {
	case SpilledKeys:
		e := d.idemEntry(snapshotVersion)
		upload, _ := uploadOf(e.key)
		needed = q.purpose == forKey || upload == q.Key() && e.at > r.horizon && (e.owner.Unknown() || e.owner == q.key.Owner)
		if needed {
			r.index.put(e)
		}
	case SpilledBatches:
		b := d.uploadBatch()
		needed = b != nil && b.at > r.horizon && q.needs(b)
		if needed {
			r.index.uploads.put(b, math.MaxInt)
		}
	case SpilledEvictions:
		k, e := d.eviction(snapshotVersion)
		u := r.index.uploads.ensure(k)
		u.evicted = e.with(u.evicted)
	}
	return !needed || q.purpose != forDescription, d.End(ErrSnapshot)
}

func (q *Query) needs(b *uploadBatch) bool {
	own := b.scopedKey() == q.key.stored()
	if q.purpose == forDescription {
		return own
	}
	return b.first <= q.last && (own || b.owner.Unknown())
}

// Recall makes the state consult r besides the entries in memory, until it is called with nil.
func (s *State) Recall(r *Recalled) {
	s.idem.recalled = nil
	if r != nil {
		s.idem.recalled = &r.index
	}
}
