package plog

import (
	"sort"

	"github.com/chroniklog/chronik/storage/record"
)

// batch is a record batch in memory. Its bytes are immutable.
type batch struct {
	b          []byte
	base, next int64
	maxTs      int64
	epoch      int32
	lsn        uint64 // sequence number of the batch's journal frame, or 0 if it has none (yet)
	late       int64  // arrival time (Unix milliseconds) if the batch arrived past its retention, otherwise 0
	aborts     bool   // the batch is a transaction abort marker
	sourceGaps bool   // see record.Header.SourceGaps
	empty      bool   // the batch has no records, and so no age
}

// tail holds a log's newest batches in memory, contiguously up to the log's end. It is guarded by Log.mu.
type tail struct {
	q    []batch // oldest first; entries before head are unused
	head int
}

func (t *tail) batches() []batch { return t.q[t.head:] }

func (t *tail) push(b []byte, h *record.Header) {
	t.q = append(t.q, batch{
		b: b, base: h.BaseOffset, next: h.NextOffset(), maxTs: h.MaxTimestamp, epoch: h.LeaderEpoch,
		sourceGaps: h.SourceGaps(), empty: h.Count == 0,
	})
}

// from returns the index in batches() of the first batch that ends after offset, or the
// number of batches if there is none.
func (t *tail) from(offset int64) int {
	q := t.batches()
	return sort.Search(len(q), func(i int) bool { return q[i].next > offset })
}

// holds reports whether the batch that contains offset is in the tail.
func (t *tail) holds(offset int64) bool {
	q := t.batches()
	return len(q) > 0 && q[0].base <= offset && offset < q[len(q)-1].next
}

// batchOverhead is the approximate memory use of a batch in a tail, in addition to its bytes.
const batchOverhead = 128

// cost returns the memory, in bytes, that batches of the given total size and number count against Options.TailBytes.
func cost(bytes, batches int) int64 { return int64(bytes + batches*batchOverhead) }

// dropBelow removes the batches that end at or below offset, and returns the memory freed, in bytes.
func (t *tail) dropBelow(offset int64) (freed int64) {
	n := t.head
	for ; n < len(t.q) && t.q[n].next <= offset; n++ {
		freed += cost(len(t.q[n].b), 1)
		t.q[n] = batch{}
	}
	t.head = n
	switch {
	case t.head == len(t.q):
		t.q, t.head = nil, 0 // an idle log holds no buffer
	case t.head > 64 && t.head > len(t.q)/2:
		t.q = append([]batch(nil), t.q[t.head:]...)
		t.head = 0
	}
	return freed
}

// cut removes the batches that end after offset, and returns the memory freed, in bytes.
func (t *tail) cut(offset int64) (freed int64) {
	i := t.head + t.from(offset)
	for j := i; j < len(t.q); j++ {
		freed += cost(len(t.q[j].b), 1)
		t.q[j] = batch{}
	}
	t.q = t.q[:i]
	return freed
}

// bytesFrom returns the total size of the batches that end after offset.
func (t *tail) bytesFrom(offset int64) (n int64) {
	for _, b := range t.batches()[t.from(offset):] {
		n += int64(len(b.b))
	}
	return n
}

// cachedRef is an entry in the eviction queue. It stands for the in-memory batches of one log, from
// the end of that log's previous entry up to the offset upto.
type cachedRef struct {
	log  *Log
	upto int64
	cost int64 // memory use of those batches in bytes, when the entry was created
}

type refQueue struct {
	q    []cachedRef
	head int
	cost int64 // sum of the entries' memory use, in bytes
}

func (r *refQueue) push(x cachedRef) {
	r.q = append(r.q, x)
	r.cost += x.cost
}

func (r *refQueue) empty() bool { return r.head == len(r.q) }

func (r *refQueue) first() cachedRef { return r.q[r.head] }

func (r *refQueue) pop() {
	r.cost -= r.q[r.head].cost
	r.q[r.head] = cachedRef{}
	r.head++
	switch {
	case r.head == len(r.q):
		r.q, r.head = r.q[:0], 0
		if cap(r.q) > 1<<16 {
			r.q = nil
		}
	case r.head > 1024 && r.head > len(r.q)/2:
		r.q = append([]cachedRef(nil), r.q[r.head:]...)
		r.head = 0
	}
}

// One call of evict skips minPinned queue entries whose batches are not in a segment yet, and one more for each
// bytesPerPinned that the last commit cycle wrote. So eviction keeps up with a busy log behind many quiet ones.
const (
	minPinned      = 64
	bytesPerPinned = 512
)

// evict drops the oldest in-memory batches of all logs until they fit Options.TailBytes. A batch that
// is not in a segment yet must stay, and on a quiet log that can last until the next checkpoint. Its
// entry moves to the back of the queue, so that it does not block the eviction of newer batches.
//
// evict also limits the queue itself, because trims and deletions free batches but leave their entries behind. It
// drops such entries from the front, and keeps evicting while all entries add up to over twice Options.TailBytes.
func (s *Store) evict(written int64) {
	s.evictMu.Lock()
	defer s.evictMu.Unlock()
	q := &s.cachedQueue
	maxPinned := min(minPinned+int(written/bytesPerPinned), len(q.q)-q.head)
	for pinned := 0; !q.empty() && pinned < maxPinned; {
		ref := q.first()
		full := s.tailCost.Load() > s.opts.TailBytes || q.cost > 2*s.opts.TailBytes
		used, kept := ref.evict(full)
		if used && !full {
			return
		}
		q.pop()
		if kept {
			q.push(ref)
			pinned++
		}
	}
}

// evict drops the batches of the queue entry r from memory, if forget is set and they are in a segment. used
// reports whether any of r's batches were in memory before the call, and kept whether any still are.
func (r cachedRef) evict(forget bool) (used, kept bool) {
	l := r.log
	l.mu.Lock()
	defer l.mu.Unlock()
	q := l.tail.batches()
	if used = len(q) > 0 && q[0].base < r.upto; !used || !forget {
		return used, used
	}
	// Keep batches above the flushed offset: their direct write is undone if it runs out of disk space.
	written := min(l.written(), l.flushed.Load())
	l.s.releaseTailCost(l.tail.dropBelow(min(r.upto, written)))
	return used, written < min(r.upto, l.end.Load())
}
