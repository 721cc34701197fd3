package read

import (
	"context"
	"math"

	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/record"
)

const (
	// mergeBytes is roughly how much a merge buffers. Data that does not fit is fetched again when it is needed.
	mergeBytes = 32 << 20
	// mergeSteps limits the records and fetches of one round.
	mergeSteps = 2000
)

// merge is a k-way merge of a Reader's partitions by timestamp. It keeps the order within each
// partition, so it sorts by rank: the highest timestamp in the partition up to the record.
type merge struct {
	r        *Reader
	iters    []iterator // by index in r.parts
	ranks    []int64    // of each iterator's next record; an unknown rank sorts first
	found    []bool     // find has succeeded since the last advance
	heap     []int32    // the partitions that may have more, the next one first
	buffered int        // bytes
}

// iterator moves through one partition, record by record.
type iterator interface {
	// find prepares the next record, or the next batch if the search has ruled that out. It
	// returns false at the end.
	find(ctx context.Context) (bool, error)
	// peek returns the record that was found, or nil for a batch. It is valid until the next find.
	peek() *record.Record
	// advance moves the partition past it.
	advance()
	// drop frees the buffered data, which find then fetches again.
	drop()
	state() *iteratorState
}

// iteratorState is what the iterators of both directions have in common.
type iteratorState struct {
	r          *Reader
	ps         *partitionState
	fetchBytes int
	rank       int64 // of what was found
	buffered   int   // bytes
}

func (s *iteratorState) state() *iteratorState { return s }

func newMerge(r *Reader) *merge {
	n := len(r.parts)
	m := &merge{r: r, iters: make([]iterator, n), ranks: make([]int64, n), found: make([]bool, n), heap: make([]int32, n)}
	for i := range r.parts {
		s := iteratorState{r: r, ps: &r.parts[i], fetchBytes: min(max(mergeBytes/4/n, 16<<10), FetchBytes), rank: record.NoTimestamp}
		if r.opts.Order == NewestFirst {
			m.heap[i], m.ranks[i] = int32(n-1-i), math.MaxInt64
			m.iters[i] = &reverseIterator{iteratorState: s, step: firstWindow}
			continue
		}
		if r.timePos != nil && r.timePos.partition == s.ps.partition {
			s.rank = r.timePos.time
		}
		m.heap[i], m.ranks[i] = int32(i), math.MinInt64
		m.iters[i] = &forwardIterator{iteratorState: s, unranked: r.wide != nil && len(r.wide.tail.sums) > 0}
	}
	return m
}

// restart puts all partitions of an exhausted forward merge back on the heap, for a read that waits.
func (m *merge) restart() {
	for i := range m.ranks {
		m.heap, m.ranks[i] = append(m.heap, int32(i)), math.MinInt64
	}
}

// round delivers n records, until the sink ends the round or mergeSteps is reached.
func (m *merge) round(ctx context.Context, to Sink) (n int, progressed bool, err error) {
	for range mergeSteps {
		if len(m.heap) == 0 {
			return n, n > 0, nil
		}
		i := m.heap[0]
		if !m.found[i] {
			if err := m.find(ctx, i); err != nil {
				return n, true, err
			}
			continue
		}
		ps, rec := &m.r.parts[i], m.iters[i].peek()
		wanted := rec != nil && (m.r.search == nil || m.r.matches(ps, rec))
		m.iters[i].advance()
		m.found[i] = false
		if m.r.timePos != nil {
			m.r.timePos.advance(m.r.opts.Order, m.ranks[i], ps)
		}
		if !wanted {
			continue
		}
		if n++; !m.r.deliver(to, ps, rec) {
			break
		}
	}
	return n, true, nil
}

// find finds the next record of partition i, the top of the heap, and restores the heap.
func (m *merge) find(ctx context.Context, i int32) (err error) {
	it, s := m.iters[i], m.iters[i].state()
	m.buffered -= s.buffered
	m.found[i], err = it.find(ctx)
	switch {
	case err != nil:
		m.found[i] = false
	case m.found[i]:
		m.ranks[i], s.ps.exhausted = s.rank, false
		if m.siftDown(); m.buffered+s.buffered > mergeBytes && m.heap[0] != i {
			it.drop()
			m.found[i] = false
		}
	default:
		s.ps.exhausted = m.r.paged || m.r.opts.Order == NewestFirst || m.r.timePos != nil
		it.drop()
		last := len(m.heap) - 1
		m.heap[0], m.heap = m.heap[last], m.heap[:last]
		m.siftDown()
	}
	m.buffered += s.buffered
	return err
}

// less compares the next records of two partitions. Ties are broken by partition, so that the order is repeatable.
func (m *merge) less(a, b int32) bool {
	if m.r.opts.Order == NewestFirst {
		a, b = b, a
	}
	return m.ranks[a] < m.ranks[b] || m.ranks[a] == m.ranks[b] && a < b
}

// siftDown moves the top of the heap to its place. container/heap would cost an interface call per comparison.
func (m *merge) siftDown() {
	h := m.heap
	for at, child := 0, 1; child < len(h); at, child = child, 2*child+1 {
		if child+1 < len(h) && m.less(h[child+1], h[child]) {
			child++
		}
		if !m.less(h[child], h[at]) {
			return
		}
		h[at], h[child] = h[child], h[at]
	}
}

// hasData reports whether a batch has records for readers. The timestamps of other
// batches must not affect the order.
func hasData(h *record.Header) bool { return !h.Control() && h.Count > 0 }

// forwardIterator moves toward the end of a partition.
type forwardIterator struct {
	iteratorState
	// unranked means that rank does not cover the records before the position yet. A
	// timePosition without offsets needs the same ranks on every page, wherever that begins.
	unranked bool
	at       *forwardBuffer
}

// forwardBuffer is the data that a forwardIterator buffers.
type forwardBuffer struct {
	rest   []byte // the batches after the current one
	open   bool   // there is a current batch, which the fields below describe
	skip   bool   // the search has ruled it out
	h      record.Header
	reader record.Reader
	rec    record.Record
}

func (it *forwardIterator) drop() { it.at, it.buffered = nil, 0 }

func (it *forwardIterator) peek() *record.Record {
	if it.at.skip {
		return nil
	}
	return &it.at.rec
}

func (it *forwardIterator) find(ctx context.Context) (bool, error) {
	found, err := it.seek(ctx)
	if found && err == nil && it.unranked {
		it.rank, err = it.r.highestBefore(ctx, it.ps, it.ps.next, it.rank)
		it.unranked = false
	}
	return found, err
}

func (it *forwardIterator) seek(ctx context.Context) (bool, error) {
	if it.at == nil {
		it.at = new(forwardBuffer)
	}
	at, ps := it.at, it.ps
	for !ps.done() {
		if at.open {
			if found, err := it.nextRecord(); found || err != nil || ps.done() {
				return found, unreadable(err)
			}
			it.leave()
			continue
		}
		if len(at.rest) == 0 {
			batches, err := it.r.fetch(ctx, ps, it.fetchBytes)
			if err != nil || len(batches) == 0 {
				return false, err
			}
			at.rest, it.buffered = batches, len(batches)
		}
		if skip, err := it.enter(); skip || err != nil {
			return skip, unreadable(err)
		}
	}
	return false, nil
}

// enter opens the next batch. skip is true if the search has ruled it out.
func (it *forwardIterator) enter() (skip bool, err error) {
	at := it.at
	var batch []byte
	if batch, at.h, err = cutBatch(&at.rest); err != nil || at.h.NextOffset() <= it.ps.next {
		return false, err
	}
	at.open = true
	if !hasData(&at.h) {
		it.leave()
		return false, nil
	}
	// Only a whole batch is skipped: its highest timestamp may be outside of a part.
	if it.r.search != nil && at.h.BaseOffset >= it.ps.next && it.ps.filter.Skip(it.ps.partition, batch, &at.h) {
		at.skip, it.rank = true, max(it.rank, at.h.MaxTimestamp)
		return true, nil
	}
	_, err = at.reader.Reset(batch, it.ps.limits.MaxDecompressed)
	return false, err
}

// nextRecord decodes the next record of the current batch.
func (it *forwardIterator) nextRecord() (bool, error) {
	at, ps := it.at, it.ps
	if at.skip {
		return true, nil
	}
	for at.reader.Next(&at.rec) {
		switch {
		case at.rec.Offset < ps.next:
			continue
		case at.rec.Offset >= ps.end:
			ps.next = ps.end
			return false, nil
		}
		partition.HideIdempotency(&at.h, &at.rec)
		it.rank = max(it.rank, at.rec.Timestamp)
		return true, nil
	}
	return false, at.reader.Err()
}

// leave moves past the current batch.
func (it *forwardIterator) leave() {
	at, ps := it.at, it.ps
	from := ps.next
	at.open, at.skip = false, false
	ps.next = min(max(ps.next, at.h.NextOffset()), ps.end)
	it.r.search.countBytes(&at.h, from, ps.next)
}

func (it *forwardIterator) advance() {
	at, ps := it.at, it.ps
	if at.skip {
		it.r.search.countSkipped(&at.h, ps.next, ps.end)
		it.leave()
		return
	}
	from := ps.next
	ps.next = at.rec.Offset + 1
	it.r.search.countBytes(&at.h, from, ps.next)
}
