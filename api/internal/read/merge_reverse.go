package read

import (
	"context"
	"math"

	"github.com/chroniklog/chronik/storage/record"
)

// reverseIterator moves toward the start of a partition. A log can only be read forward, so it
// fetches a window that ends at its position (merge_window.go), and iterates over that backward.
type reverseIterator struct {
	reverseBuffer
	m           *merge
	ps          *partitionState
	windowBytes int
	highest     int64 // the rank
	skip        bool  // the search has ruled out the current batch
	visited     bool  // the current batch was neither skipped nor must it be deferred again
}

// reverseBuffer is the data that a reverseIterator holds.
type reverseBuffer struct {
	batches []heldBatch // those from the offset begin to the position; the last is the current one
	begin   int64
	stored  int         // bytes in batches
	records heldRecords // of the current batch

	hasWindow   bool
	window      int   // how many of the last batches are ranked
	windowBegin int64 // offset
	step        int64 // size of the next window, in offsets
	firstStep   int64

	// Of the latest fetch, to predict the size of the next one:
	bytesPerOffset float64
	large          bool // its last batch is larger than a window
}

// heldBatch is a batch before a reverseIterator's position.
type heldBatch struct {
	h       record.Header
	stored  []byte // nil: dropped, or moved to reverseBuffer.records
	highest int64  // timestamp of the records that are not trimmed
	before  int64  // the highest timestamp before the batch
	live    bool   // it has records for readers that are not trimmed
	loose   bool   // before is only an upper bound, which does not exceed highest
}

const heldBatchBytes = 112

func (b *reverseBuffer) size() int {
	return b.records.size() + b.stored + len(b.batches)*heldBatchBytes
}

func (b *reverseBuffer) current() *heldBatch { return &b.batches[len(b.batches)-1] }

// setStored replaces the bytes of a batch.
func (b *reverseBuffer) setStored(batch *heldBatch, stored []byte) {
	b.stored += len(stored) - len(batch.stored)
	batch.stored = stored
}

// trim keeps the headers that the window and the next page's window need, because ranks depend on them.
func (b *reverseBuffer) trim(share int) {
	if b.records.size() > share {
		b.records.keep(share, math.MaxInt)
	}
	room := share - b.records.size()
	for i := len(b.batches) - 1; i >= 0; i-- {
		if room -= len(b.batches[i].stored); room < 0 || b.records.partial {
			b.setStored(&b.batches[i], nil)
		}
	}
	if drop := len(b.batches) - max(b.window, int(b.firstStep)); drop > 0 && b.batches[drop-1].stored == nil {
		for i := range drop {
			b.setStored(&b.batches[i], nil)
		}
		b.begin, b.batches = b.batches[drop-1].h.NextOffset(), append([]heldBatch(nil), b.batches[drop:]...)
	}
}

// pop removes the current batch.
func (b *reverseBuffer) pop() {
	b.setStored(b.current(), nil)
	b.batches, b.window = b.batches[:len(b.batches)-1], max(b.window-1, 0)
	b.records.clear()
}

// newReverseIterator continues with the buffer of an earlier page, unless that is nil.
func newReverseIterator(m *merge, ps *partitionState, windowBytes int, parked mergeBuffer) *reverseIterator {
	it := &reverseIterator{m: m, ps: ps, windowBytes: windowBytes}
	b, ok := parked.(*reverseBuffer)
	if !ok {
		it.firstStep = max(firstWindow*MaxPartitions/int64(max(len(m.r.parts), MaxPartitions)), 1)
		it.detach()
		return it
	}
	it.reverseBuffer = *b
	for len(it.batches) > 0 && it.current().h.BaseOffset >= ps.next {
		it.pop()
	}
	for !it.records.empty() && it.records.offset() >= ps.next {
		it.records.first++
	}
	if m.r.timePos == nil { // ranks depend on the window, so use the one that a page without the buffer would
		it.hasWindow, it.window, it.step = false, 0, it.firstStep
	}
	return it
}

func (it *reverseIterator) rank() int64         { return it.highest }
func (it *reverseIterator) buffer() mergeBuffer { return &it.reverseBuffer }

func (it *reverseIterator) detach() mergeBuffer {
	b := it.reverseBuffer
	it.reverseBuffer = reverseBuffer{begin: math.MaxInt64, step: b.firstStep, firstStep: b.firstStep}
	it.skip, it.visited = false, false
	return &b
}

func (it *reverseIterator) peek() *heldRecords {
	if it.skip {
		return nil
	}
	return &it.records
}

func (it *reverseIterator) find(ctx context.Context) (findResult, error) {
	for ps := it.ps; !ps.done(); {
		switch {
		case !it.hasWindow:
			if err := it.nextWindow(ctx); err != nil {
				return atEnd, err
			}
		case it.window == 0:
			ps.next, it.hasWindow = min(ps.next, it.windowBegin), false
		case it.skip:
			return ready, nil
		case it.hasRecord():
			it.highest = max(it.current().before, it.records.rank())
			return ready, nil
		case !it.records.empty() || !it.current().live:
			it.leave()
		default:
			if deferred, err := it.open(ctx); deferred || err != nil {
				return bounded, err
			}
		}
	}
	return atEnd, nil
}

func (it *reverseIterator) hasRecord() bool {
	return !it.records.empty() && it.records.offset() >= it.ps.floor
}

// open skips, defers or decodes the current batch. A deferred batch is ranked by its header,
// and is decoded only when the merge reaches that rank.
func (it *reverseIterator) open(ctx context.Context) (deferred bool, err error) {
	ps, b := it.ps, it.current()
	// Only a whole batch is skipped: its highest timestamp may be outside of a part.
	filter := !it.visited && it.m.r.search != nil && b.h.BaseOffset >= ps.offsets.LogStart && b.h.NextOffset() <= ps.next
	deferred = !it.visited && it.worthDeferring(b)
	if b.stored == nil && (filter || !deferred) {
		return false, it.refetch(ctx)
	}
	it.visited, it.highest = true, max(b.before, b.highest)
	if it.skip = filter && ps.filter.Skip(ps.partition, b.stored, &b.h); it.skip || deferred {
		return !it.skip, nil
	}
	oldest, err := it.records.loadReverse(&it.m.decoder, b.stored, ps, it.m.maxRecords())
	it.setStored(b, nil)
	switch {
	case err != nil:
		return false, unreadable(err)
	case it.records.empty():
		it.leave()
	case b.loose:
		before, err := it.m.r.highestBefore(ctx, ps, 0, b.h.BaseOffset, oldest)
		if err != nil {
			it.records.clear()
			return false, err
		}
		b.before, b.loose = before, false
	}
	return false, nil
}

// worthDeferring reports whether deferring a batch may save a fetch or a decompression.
func (it *reverseIterator) worthDeferring(b *heldBatch) bool {
	h, ps := &b.h, it.ps
	// The position must move past a batch without records in the range as early as without deferring.
	hasRecords := h.BaseOffset >= ps.floor && h.NextOffset() <= ps.next || h.Count == h.LastOffsetDelta+1 && h.NextOffset() > ps.floor
	// A batch that exceeds the share would probably be dropped, and fetched twice.
	return hasRecords && (b.stored == nil || h.Codec() != record.CodecNone && (it.m.small || h.Size() <= it.m.share()))
}

// leave moves past the current batch.
func (it *reverseIterator) leave() {
	ps, h, from := it.ps, &it.current().h, it.ps.next
	ps.next = max(min(from, h.BaseOffset), ps.floor)
	it.m.r.search.countBytes(h, ps.next, from)
	it.skip, it.visited = false, false
	it.pop()
}

func (it *reverseIterator) advance() {
	ps, h, from := it.ps, &it.current().h, it.ps.next
	if it.skip {
		it.m.r.search.countSkipped(h, ps.floor, ps.next)
		it.leave()
		return
	}
	ps.next = it.records.offset()
	it.m.r.search.countBytes(h, ps.next, from)
	if it.records.first++; !it.hasRecord() && !(it.records.empty() && it.records.partial) {
		it.leave() // the offsets before a batch's first record are empty
	}
}
