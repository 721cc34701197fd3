package read

import (
	"context"
	"math"

	"github.com/chroniklog/chronik/storage/record"
)

const (
	// mergeFetchBytes is the size of one fetch from every partition together.
	mergeFetchBytes = 8 << 20
	// mergeSteps limits the records and fetches of one round.
	mergeSteps = 2000
	// smallMerge is the highest record limit of a merge that starts small, see merge.small.
	smallMerge = 100
)

// merge is a k-way merge of a Reader's partitions by timestamp. It keeps the order within each
// partition, so it sorts by rank: the highest timestamp in the partition up to the record.
//
// The log returns only whole batches, so a merge buffers the rest of a batch for every partition.
// If those exceed its allowance from the MergePool, each partition keeps an equal share and fetches
// its batch again after that. The cost is then proportional to the excess.
type merge struct {
	r     *Reader
	iters []iterator // by index in r.parts
	ranks []int64    // of each iterator's next record, or a bound that sorts before it
	found []bool     // the iterator is ready, and its rank is exact
	heap  []int32    // the partitions that may have more, the next one first

	decoder record.Reader // shared by the iterators
	rec     record.Record

	buffered, reported, allowance int // bytes; reported is what the pool knows of buffered
	trimNext                      int // index of the iterator to trim first
	// small is set while the read may be no more than one short page. It then buffers little,
	// although that costs a second fetch if the read continues.
	small  bool
	passed int // records
}

// iterator moves through one partition, record by record.
type iterator interface {
	// find prepares the next record, or the next batch if the search has ruled that out.
	find(ctx context.Context) (findResult, error)
	// peek returns the records whose first one is ready, or nil for a batch.
	peek() *heldRecords
	// advance moves the partition past what is ready.
	advance()
	// rank is that of the last find.
	rank() int64
	// nextFetch returns the fetch that a find will soon need, if it is known.
	nextFetch() (offset int64, maxBytes int, ok bool)
	buffer() mergeBuffer
	// detach removes the buffer from the iterator.
	detach() mergeBuffer
}

type findResult uint8

const (
	atEnd   findResult = iota
	bounded            // the rank is only a bound; the next find determines it
	ready
)

// mergeBuffer is the data that an iterator holds. It refers to no Reader, so it can outlive a page.
type mergeBuffer interface {
	size() int // bytes
	// trim keeps at most about share bytes of what is needed first.
	trim(share int)
}

func newMerge(r *Reader) *merge {
	n := len(r.parts)
	m := &merge{r: r, iters: make([]iterator, n), ranks: make([]int64, n), found: make([]bool, n), heap: make([]int32, n)}
	m.small = r.opts.MaxRecords <= smallMerge && r.resumed == nil
	fetchBytes := min(max(mergeFetchBytes/n, 16<<10), FetchBytes)
	for i := range r.parts {
		ps := &r.parts[i]
		if r.opts.Order == NewestFirst {
			m.heap[i], m.ranks[i] = int32(n-1-i), math.MaxInt64
			m.iters[i] = newReverseIterator(m, ps, fetchBytes, r.resumed.bufferOf(i, ps))
		} else {
			m.heap[i], m.ranks[i] = int32(i), math.MinInt64
			m.iters[i] = newForwardIterator(m, ps, fetchBytes, r.resumed.bufferOf(i, ps))
		}
		m.buffered += m.iters[i].buffer().size()
	}
	r.resumed = nil
	m.report()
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
	// The buffers may last for many rounds without a fetch, which would check this.
	if err := m.r.authorizeAll(); err != nil {
		return 0, false, err
	}
	n, progressed, err = m.steps(ctx, to)
	switch {
	case m.r.Full(): // before the client has the cursor, and can send the next request
		m.close()
	case len(m.heap) > 0:
		m.fit(m.heap[0])
	default:
		m.report()
	}
	return n, progressed, err
}

func (m *merge) steps(ctx context.Context, to Sink) (n int, progressed bool, err error) {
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
		it, ps, wanted := m.iters[i], &m.r.parts[i], false
		if records := it.peek(); records != nil {
			if err := records.decodeFirst(&m.decoder, &m.rec); err != nil {
				return n, true, unreadable(err)
			}
			wanted = m.r.search == nil || m.r.matches(ps, &m.rec)
		}
		m.buffered -= it.buffer().size()
		it.advance()
		m.buffered += it.buffer().size()
		m.found[i] = false
		if m.passed++; m.passed > smallMerge {
			m.small = false
		}
		if m.r.timePos != nil {
			m.r.timePos.advance(m.r.opts.Order, m.ranks[i], ps)
		}
		if !wanted {
			if m.r.search.roundIsOver() {
				break
			}
			continue
		}
		if n++; !m.r.deliver(to, ps, &m.rec) {
			break
		}
	}
	return n, true, nil
}

// find finds the next record of partition i, the top of the heap, and restores the heap.
func (m *merge) find(ctx context.Context, i int32) error {
	it, ps := m.iters[i], &m.r.parts[i]
	before := it.buffer().size()
	result, err := it.find(ctx)
	switch {
	case err != nil:
	case result == atEnd:
		ps.exhausted = m.r.paged || m.r.opts.Order == NewestFirst || m.r.timePos != nil
		it.detach()
		last := len(m.heap) - 1
		m.heap[0], m.heap = m.heap[last], m.heap[:last]
		m.siftDown()
	default:
		m.ranks[i], m.found[i], ps.exhausted = it.rank(), result == ready, false
		m.siftDown()
	}
	if err == nil && result == ready {
		if records := it.peek(); records != nil {
			m.r.countDecoder(&records.h, records.decoded)
		}
	}
	grown := it.buffer().size() - before
	if m.buffered += grown; grown > 0 && (m.buffered > m.allowance || m.buffered > m.reported+FetchBytes) {
		m.fit(i)
	}
	return err
}

// share is the number of bytes that each partition may keep in any case. The rest of the allowance
// goes to the batches that were fetched last, so a few busy partitions among many are not trimmed.
func (m *merge) share() int { return m.allowance / 8 * 7 / max(len(m.heap), 1) }

// maxRecords is how many records of a batch are worth keeping.
func (m *merge) maxRecords() int {
	if m.small {
		return smallMerge
	}
	return math.MaxInt
}

// fit trims the buffers in turn, except that of one partition, until they are within the allowance.
func (m *merge) fit(except int32) {
	if m.report(); m.buffered <= m.allowance {
		return
	}
	for left, share := len(m.iters), m.share(); left > 0 && m.buffered > m.allowance; left-- {
		i := m.trimNext
		m.trimNext = (i + 1) % len(m.iters)
		if b := m.iters[i].buffer(); i != int(except) && b.size() > share {
			m.buffered -= b.size()
			b.trim(share)
			m.buffered += b.size()
			m.found[i] = false
		}
	}
	m.report()
}

// report tells the pool what the merge holds, and updates the allowance.
func (m *merge) report() {
	m.allowance = m.r.engine.Merges.update(m.reported, m.buffered)
	m.reported = m.buffered
	if m.buffered > 0 {
		m.r.opts.Memory.Hold(m.r.heldBytes())
	}
	if m.small || m.r.opts.Memory.Full() {
		m.allowance = minMergeBytes
	}
}

// release empties the buffers of a merge that continues. m may be nil.
func (m *merge) release() {
	if m == nil {
		return
	}
	m.decoder, m.rec, m.buffered = record.Reader{}, record.Record{}, 0
	for i, it := range m.iters {
		if b := it.buffer(); b.size() > 0 {
			b.trim(0)
			m.buffered += b.size()
			m.found[i] = false
		}
	}
	m.report()
}

// close gives up the buffers, and parks them if the client is likely to request another page.
// m may be nil.
func (m *merge) close() {
	if m == nil || m.passed == 0 && m.reported == 0 {
		return
	}
	var parked *parkedMerge
	if (m.r.paged || m.r.Full()) && m.r.Remaining() > 0 {
		parked = m.park()
	}
	for _, it := range m.iters {
		it.detach()
	}
	clear(m.found)
	m.buffered, m.passed = 0, 0
	if m.report(); parked != nil {
		m.r.engine.Merges.park(parked)
	}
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
