package read

import (
	"bytes"
	"context"
	"math"

	"github.com/chroniklog/chronik/storage/record"
)

const (
	// minFetchBytes is the smallest fetch of a forwardIterator.
	minFetchBytes = 1 << 10
	// A read with a record limit fetches expectedRecordBytes for each of a partition's share of
	// those records, but at least limitedFetchBytes.
	expectedRecordBytes = 1 << 10
	limitedFetchBytes   = 8 << 10
	// Ranking one record with the time index costs about as much as scanning lookupBytes.
	lookupBytes = 128 << 10
	// minDenseRecords is the lowest number of a key's records for which a scan replaces lookups.
	minDenseRecords = 8
)

// forwardIterator moves toward the end of a partition.
type forwardIterator struct {
	forwardBuffer
	m          *merge
	ps         *partitionState
	fetchBytes int
	highest    int64 // the rank
	// unranked means that highest does not cover the records before the position yet. A
	// timePosition without offsets needs the same ranks on every page, wherever that begins.
	unranked bool
	rankedTo int64          // in a read by key, highest covers the records of the read before this offset
	skipped  *record.Header // of the next batch, if the search has ruled it out

	keyGap      int64 // the average distance in offsets between a key's records that began the last scan
	offsetBytes int64 // the bytes for each offset in the last fetch of a scan
}

// forwardBuffer is the data that a forwardIterator holds.
type forwardBuffer struct {
	open    bool // records belongs to the current batch
	records heldRecords
	rest    []byte // the batches after that
	fetched int    // bytes of the fetch that rest is a part of
	sparse  bool   // denseEnd has rejected that fetch
}

func (b *forwardBuffer) size() int { return b.records.size() + b.fetched }

func (b *forwardBuffer) trim(share int) {
	b.records.keep(share, math.MaxInt)
	size, room := 0, share-b.records.size()
	for rest := b.rest; len(rest) > 0 && !b.records.partial; {
		batch, _, err := cutBatch(&rest)
		if err != nil || size+len(batch) > room {
			break
		}
		size += len(batch)
	}
	if b.rest, b.fetched = bytes.Clone(b.rest[:size]), size; size == 0 {
		b.rest = nil
	}
}

// newForwardIterator continues with the buffer of an earlier page, unless that is nil.
func newForwardIterator(m *merge, ps *partitionState, fetchBytes int, parked mergeBuffer) *forwardIterator {
	r := m.r
	if records := r.opts.MaxRecords / int64(len(r.parts)); records < FetchBytes/expectedRecordBytes && !r.opts.Searches() {
		fetchBytes = min(fetchBytes, max(int(records)*expectedRecordBytes, limitedFetchBytes))
	}
	it := &forwardIterator{m: m, ps: ps, fetchBytes: fetchBytes, highest: record.NoTimestamp}
	it.unranked = r.wide != nil && len(r.wide.tail.sums) > 0
	if r.opts.startsAtTail() {
		it.rankedTo = ps.next
	}
	if r.timePos != nil && r.timePos.partition == ps.partition {
		it.highest = r.timePos.time
	}
	if b, ok := parked.(*forwardBuffer); ok {
		it.forwardBuffer, ps.autoReset = *b, ps.autoReset && b.size() == 0 // the buffer replaces the first fetch
		for !it.records.empty() && it.records.offset() < ps.next {
			it.records.first++
		}
	}
	return it
}

func (it *forwardIterator) rank() int64         { return it.highest }
func (it *forwardIterator) buffer() mergeBuffer { return &it.forwardBuffer }

func (it *forwardIterator) detach() mergeBuffer {
	b := it.forwardBuffer
	it.forwardBuffer, it.skipped = forwardBuffer{}, nil
	return &b
}

func (it *forwardIterator) peek() *heldRecords {
	if it.skipped != nil {
		return nil
	}
	return &it.records
}

func (it *forwardIterator) find(ctx context.Context) (findResult, error) {
	from := it.ps.next
	found, err := it.seek(ctx)
	if !found || err != nil {
		return atEnd, err
	}
	if _, byKey := it.m.r.indexedKey(); byKey && len(it.m.heap) > 1 { // the last partition needs no ranks
		return it.rankOmitted(ctx, from)
	}
	if it.unranked {
		it.highest, err = it.m.r.highestBefore(ctx, it.ps, 0, it.ps.next, it.highest)
		it.unranked = false
	}
	return ready, err
}

// rankOmitted raises the rank to that of the records that the key index has omitted, so that a key's
// records have the same order as in a read of all records. from is the position before the last seek.
func (it *forwardIterator) rankOmitted(ctx context.Context, from int64) (result findResult, err error) {
	m, ps := it.m, it.ps
	var end, fetched int64
	if it.skipped != nil {
		end, fetched = it.skipped.NextOffset(), int64(it.skipped.Count)
	} else {
		end, fetched = it.records.offset()+1, 1
	}
	if end <= ps.scanTo { // a scan omits nothing
		it.rankedTo = max(it.rankedTo, end)
		return ready, nil
	}
	// The time index ranks from the log start, which gives the same result on every page. Records before a
	// tail must not count, so that read ranks from its position, and its cursor stays before the omitted records.
	var since int64
	if m.r.opts.startsAtTail() {
		back := max(ps.next-max(from, ps.offsets.LogStart), 0)
		since, ps.next, m.r.search.offsets = it.rankedTo, ps.next-back, m.r.search.offsets-back
	}
	if end-it.rankedTo > fetched {
		if it.highest > m.ranks[m.heap[0]] { // the other partitions may end first, which saves the lookup
			return bounded, nil
		}
		if it.highest, err = m.r.highestBefore(ctx, ps, since, end, it.highest); err != nil {
			return atEnd, err
		}
		if scanTo, dense := it.denseEnd(); dense {
			it.rankedTo, ps.scanTo, it.forwardBuffer = end, scanTo, forwardBuffer{}
			m.r.ahead.drop(ps)
			return bounded, nil
		}
	}
	it.rankedTo = end
	return ready, nil
}

// denseEnd returns the end of the key's buffered records, if scanning up to there costs less than a lookup for each
// record. Until a scan has measured the omitted records, it assumes that they have the size of the key's records.
func (it *forwardIterator) denseEnd() (end int64, dense bool) {
	if it.sparse || it.skipped != nil {
		return 0, false
	}
	count, size, end := int64(it.records.h.Count), int64(it.records.h.Size()), it.records.h.NextOffset()
	for rest := it.rest; len(rest) > 0; {
		batch, h, err := cutBatch(&rest)
		if err != nil {
			break
		}
		if hasData(&h) {
			count, size, end = count+int64(h.Count), size+int64(len(batch)), h.NextOffset()
		}
	}
	it.keyGap = (end - it.records.offset()) / count
	it.sparse = count < minDenseRecords || it.keyGap*max(size/count, it.offsetBytes) > lookupBytes
	return end, !it.sparse
}

func (it *forwardIterator) seek(ctx context.Context) (found bool, err error) {
	for ps := it.ps; !ps.done(); {
		switch {
		case it.skipped != nil:
			return true, nil
		case !it.records.empty() && it.records.offset() >= ps.end:
			ps.next = ps.end
		case !it.records.empty():
			it.highest = max(it.highest, it.records.rank())
			return true, nil
		case it.records.partial:
			it.forwardBuffer = forwardBuffer{}
		case it.open:
			it.leave(&it.records.h)
		case len(it.rest) > 0:
			if err := it.enter(); err != nil {
				return false, unreadable(err)
			}
		default:
			size := it.fetchSize()
			it.m.r.readAheadOf(ctx, ps, ps.next, size, it.m.planMerge)
			it.rest, err = it.m.r.fetch(ctx, ps, size)
			it.fetched, it.sparse = len(it.rest), false
			if err != nil || it.fetched == 0 {
				return false, err
			}
			it.measureScan()
		}
	}
	return false, nil
}

// measureScan ends a scan after the current fetch if the omitted records are too large for it.
func (it *forwardIterator) measureScan() {
	if ps := it.ps; ps.next < ps.scanTo {
		end := endOf(it.rest)
		it.offsetBytes = int64(it.fetched) / max(end-ps.next, 1)
		if it.keyGap*it.offsetBytes > lookupBytes {
			ps.scanTo = min(ps.scanTo, end)
		}
	}
}

func (it *forwardIterator) fetchSize() int {
	return min(it.fetchBytes, max(it.m.share(), minFetchBytes))
}

// nextFetch assumes that the merge passes as many records again, evenly from all partitions. A fetch at the
// end of the log costs no bytes, so it needs no such evidence.
func (it *forwardIterator) nextFetch() (offset int64, maxBytes int, ok bool) {
	ps := it.ps
	switch {
	case it.records.partial:
		return 0, 0, false
	case len(it.rest) > 0:
		offset = endOf(it.rest)
	case it.open:
		offset = it.records.h.NextOffset()
	default:
		return ps.next, it.fetchSize(), true
	}
	r, expected := it.m.r, int64(it.m.passed)
	if r.search == nil {
		expected = min(expected, r.recordsLeft)
	}
	return offset, it.fetchSize(), offset < ps.end && (offset-ps.next <= expected/int64(len(it.m.heap)) || offset == r.visibleEnd(ps))
}

// enter opens the next batch.
func (it *forwardIterator) enter() error {
	ps, rest := it.ps, it.rest
	batch, h, err := cutBatch(&rest)
	switch {
	case err != nil:
		return err
	case h.NextOffset() <= ps.next:
	case !hasData(&h):
		it.leave(&h)
	// Only a whole batch is skipped: its highest timestamp may be outside of a part.
	case it.m.r.search != nil && h.BaseOffset >= ps.next && ps.filter.Skip(ps.partition, batch, &h):
		skipped := h
		it.skipped, it.highest = &skipped, max(it.highest, h.MaxTimestamp)
		return nil // it stays in rest, because the next page may have another filter
	default:
		if err := it.records.loadForward(&it.m.decoder, batch, ps, it.m.maxRecords()); err != nil {
			return err
		}
		it.open = true
	}
	if it.rest = rest; len(batch) == it.fetched {
		it.rest, it.fetched = nil, 0
	}
	return nil
}

// leave moves past a batch.
func (it *forwardIterator) leave(h *record.Header) {
	ps, from := it.ps, it.ps.next
	ps.next = min(max(ps.next, h.NextOffset()), ps.end)
	it.m.r.search.countBytes(h, from, ps.next)
	it.open, it.skipped = false, nil
	it.records.clear()
}

func (it *forwardIterator) advance() {
	ps, from := it.ps, it.ps.next
	if it.skipped != nil {
		it.m.r.search.countSkipped(it.skipped, ps.next, ps.end)
		it.leave(it.skipped)
		return
	}
	ps.next = it.records.offset() + 1
	it.records.first++
	it.m.r.search.countBytes(&it.records.h, from, ps.next)
}
