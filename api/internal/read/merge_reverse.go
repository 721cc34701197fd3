package read

import (
	"context"
	"errors"
	"io"
	"slices"

	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/record"
)

const (
	// firstWindow and maxWindow are the first and the largest size of a reverseWindow, in offsets.
	firstWindow = 64
	maxWindow   = 1 << 20
)

// reverseIterator moves toward the start of a partition. A log can only be read forward,
// so it fetches a window that ends at its position, and iterates over that backward.
type reverseIterator struct {
	iteratorState
	step int64 // size of the next window, in offsets
	at   *reverseWindow
}

// reverseWindow is the data that a reverseIterator buffers.
type reverseWindow struct {
	begin   int64
	batches []storedBatch // those before the current one, in log order
	reader  record.Reader // of the current batch, like the fields below
	h       record.Header
	skip    bool // the search has ruled it out
	records []record.Record
	ranks   []int64 // by record
}

type storedBatch struct {
	batch  []byte
	h      record.Header
	before int64 // the highest timestamp before the batch
}

func (it *reverseIterator) drop() { it.at, it.buffered = nil, 0 }

func (it *reverseIterator) peek() *record.Record {
	if it.at.skip {
		return nil
	}
	return &it.at.records[len(it.at.records)-1]
}

func (it *reverseIterator) find(ctx context.Context) (bool, error) {
	for ps := it.ps; !ps.done(); {
		switch at := it.at; {
		case at == nil:
			if err := it.load(ctx); err != nil {
				return false, err
			}
		case at.skip:
			return true, nil
		case len(at.records) > 0:
			it.rank = at.ranks[len(at.records)-1]
			return true, nil
		case len(at.batches) > 0:
			last := len(at.batches) - 1
			b := at.batches[last]
			at.batches = at.batches[:last]
			if err := it.open(&b); err != nil {
				return false, unreadable(err)
			}
		default:
			ps.next = min(ps.next, at.begin)
			it.drop()
		}
	}
	return false, nil
}

// load fetches the window before the position. If that takes more than one fetch, the window starts later.
func (it *reverseIterator) load(ctx context.Context) error {
	ps := it.ps
	for start := max(ps.floor, ps.next-it.step); ; {
		probe := partitionState{topicState: ps.topicState, partition: ps.partition, next: start, end: ps.next, autoReset: true}
		probe.minWatermark, probe.trustedEpoch = ps.minWatermark, ps.trustedEpoch
		chunk, err := it.r.fetch(ctx, &probe, it.fetchBytes)
		if err != nil {
			return err
		}
		ps.offsets, ps.trustedEpoch, ps.floor = probe.offsets, probe.trustedEpoch, max(ps.floor, probe.offsets.LogStart)
		at := &reverseWindow{begin: probe.next}
		end, err := at.split(chunk, ps.next)
		if err != nil {
			return unreadable(err)
		}
		if len(at.batches) > 0 && end < ps.next {
			start = end
			continue
		}
		if len(at.batches) > 0 {
			at.begin = min(at.begin, at.batches[0].h.BaseOffset)
		}
		if it.step = max(ps.next-at.begin, 1); len(chunk) < it.fetchBytes/2 {
			it.step = min(2*it.step, maxWindow)
		}
		it.at, it.buffered = at, len(chunk)
		return it.rankBatches(ctx)
	}
}

// split keeps the batches that begin before an offset. It returns the end of the last one,
// or that offset if more batches follow.
func (at *reverseWindow) split(chunk []byte, before int64) (end int64, err error) {
	for {
		batch, h, err := cutBatch(&chunk)
		if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
			return end, nil
		}
		if err != nil {
			return end, err
		}
		if h.BaseOffset >= before {
			return before, nil
		}
		at.batches = append(at.batches, storedBatch{batch: batch, h: h})
		end = h.NextOffset()
	}
}

// rankBatches finds the highest timestamp before each batch. Records before the window count
// only with a timePosition, which needs the same ranks on every page.
func (it *reverseIterator) rankBatches(ctx context.Context) error {
	highest, known := int64(record.NoTimestamp), false
	for i := range it.at.batches {
		b := &it.at.batches[i]
		if b.before = highest; !hasData(&b.h) {
			continue
		}
		if known || it.r.timePos == nil && b.h.BaseOffset >= it.ps.offsets.LogStart {
			highest, known = max(highest, b.h.MaxTimestamp), true
			continue
		}
		first, newest, ok, err := it.times(b.batch)
		if err != nil {
			return unreadable(err)
		}
		if ok && it.r.timePos != nil {
			if b.before, err = it.r.highestBefore(ctx, it.ps, b.h.BaseOffset, first); err != nil {
				return err
			}
		}
		highest, known = max(b.before, newest), ok
	}
	return nil
}

// times returns the first and the highest timestamp of a batch's records that are not
// trimmed; ok is false if all are.
func (it *reverseIterator) times(batch []byte) (first, highest int64, ok bool, err error) {
	reader := &it.at.reader
	if _, err := reader.Reset(batch, it.ps.limits.MaxDecompressed); err != nil {
		return 0, 0, false, err
	}
	highest = record.NoTimestamp
	for rec := (record.Record{}); reader.Next(&rec); {
		if rec.Offset < it.ps.offsets.LogStart {
			continue
		}
		if highest = max(highest, rec.Timestamp); !ok {
			first, ok = rec.Timestamp, true
		}
	}
	return first, highest, ok, reader.Err()
}

// open makes b the current batch.
func (it *reverseIterator) open(b *storedBatch) error {
	at, ps := it.at, it.ps
	at.h = b.h
	if !hasData(&b.h) {
		it.leave()
		return nil
	}
	// Only a whole batch is skipped: its highest timestamp may be outside of a part.
	whole := b.h.BaseOffset >= ps.offsets.LogStart && b.h.NextOffset() <= ps.next
	if it.r.search != nil && whole && ps.filter.Skip(ps.partition, b.batch, &b.h) {
		at.skip, it.rank = true, max(b.before, b.h.MaxTimestamp)
		return nil
	}
	if _, err := at.reader.Reset(b.batch, it.ps.limits.MaxDecompressed); err != nil {
		return err
	}
	highest := b.before
	at.records, at.ranks = at.records[:0], at.ranks[:0]
	for rec := (record.Record{}); at.reader.Next(&rec) && rec.Offset < ps.next; {
		if rec.Offset >= ps.offsets.LogStart {
			highest = max(highest, rec.Timestamp)
		}
		if rec.Offset < ps.floor {
			continue
		}
		partition.HideIdempotency(&b.h, &rec)
		kept := rec
		kept.Headers = slices.Clone(rec.Headers)
		at.records, at.ranks = append(at.records, kept), append(at.ranks, highest)
	}
	if err := at.reader.Err(); err != nil {
		return err
	}
	if len(at.records) == 0 {
		it.leave()
	}
	return nil
}

// leave moves past the current batch.
func (it *reverseIterator) leave() {
	from := it.ps.next
	it.at.skip = false
	it.ps.next = max(min(from, it.at.h.BaseOffset), it.ps.floor)
	it.r.search.countBytes(&it.at.h, it.ps.next, from)
}

func (it *reverseIterator) advance() {
	at, ps := it.at, it.ps
	if at.skip {
		it.r.search.countSkipped(&at.h, ps.floor, ps.next)
		it.leave()
		return
	}
	last := len(at.records) - 1
	from := ps.next
	ps.next = at.records[last].Offset
	at.records = at.records[:last]
	if last == 0 { // the offsets before a batch's first record are empty
		ps.next = max(min(ps.next, at.h.BaseOffset), ps.floor)
	}
	it.r.search.countBytes(&at.h, ps.next, from)
}
