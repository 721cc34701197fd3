package read

import (
	"bytes"
	"context"
	"errors"
	"io"
	"slices"

	"github.com/chroniklog/chronik/storage/record"
)

const (
	// firstWindow and maxWindow are the first and the largest size of a window, in offsets.
	firstWindow = 64
	maxWindow   = 1 << 20
	// The key index passes over any number of offsets at once, so a nearly empty window grows faster and further.
	keyWindowGrowth, maxKeyWindow = 8, 1 << 32
	// maxHeldBatches limits the headers that one window fetches. It is more than fit into FetchBytes.
	maxHeldBatches = 8192
)

// nextWindow selects and ranks the batches to iterate over next. It divides the step offsets before
// the position into runs of windowBytes, and takes the last run. Only batches that are not held are fetched.
func (it *reverseIterator) nextWindow(ctx context.Context) error {
	ps := it.ps
	start := max(ps.floor, ps.next-it.step)
	if it.begin = min(it.begin, ps.next); it.large && len(it.batches) == 0 { // the next one is probably a window by itself too
		if err := it.extend(ctx, ps.next-1); err != nil {
			return err
		}
	}
	if len(it.batches) == 0 || it.current().h.Size() <= it.windowBytes {
		if err := it.extend(ctx, start); err != nil {
			return err
		}
	}
	ps.floor = max(ps.floor, ps.offsets.LogStart)
	it.windowBegin, it.window = max(start, it.begin), 0
	size := 0
	for i := range it.batches {
		switch h := &it.batches[i].h; {
		case h.NextOffset() <= start:
		case it.window > 0 && size+h.Size() > it.windowBytes:
			it.windowBegin, it.window, size = it.batches[i-1].h.NextOffset(), 1, h.Size()
		default:
			it.windowBegin, it.window, size = min(it.windowBegin, h.BaseOffset), it.window+1, size+h.Size()
		}
	}
	it.step = max(ps.next-it.windowBegin, 1)
	// Without a timePosition, ranks depend on the windows, so those must not depend on free memory.
	if size < it.windowBytes/2 && (it.m.r.timePos == nil || size <= it.m.share()/4) {
		if _, byKey := it.m.r.indexedKey(); byKey && size < it.windowBytes/(2*keyWindowGrowth) {
			it.step = min(keyWindowGrowth*it.step, maxKeyWindow)
		} else {
			it.step = max(min(2*it.step, maxWindow), it.step)
		}
	}
	err := it.rankWindow(ctx)
	it.hasWindow = err == nil
	return err
}

// nextFetch knows only the first window.
func (it *reverseIterator) nextFetch() (offset int64, maxBytes int, ok bool) {
	return max(it.ps.floor, it.ps.next-it.step), it.windowBytes, !it.hasWindow && len(it.batches) == 0 && it.bytesPerOffset == 0
}

// extend fetches the batches from an offset up to those that are held. It keeps the bytes of the
// last ones, as far as they fit the partition's share.
func (it *reverseIterator) extend(ctx context.Context, from int64) error {
	if from >= it.begin {
		return nil
	}
	var older []heldBatch
	size, kept, room := 0, 0, max(it.m.share(), it.windowBytes)
	begin, err := it.fetchRange(ctx, from, it.begin, func(stored []byte, h *record.Header) (err error) {
		if len(older) == maxHeldBatches {
			for ; kept < maxHeldBatches/2; kept++ {
				size -= len(older[kept].stored)
			}
			from = older[maxHeldBatches/2-1].h.NextOffset()
			older, kept = slices.Delete(older, 0, maxHeldBatches/2), kept-maxHeldBatches/2
		}
		b := heldBatch{h: *h, stored: stored, highest: h.MaxTimestamp, live: hasData(h)}
		if b.live && h.BaseOffset < it.ps.offsets.LogStart {
			b.highest, b.live, err = it.highestUntrimmed(stored)
		}
		for size += len(stored); size > room && kept < len(older); kept++ {
			size, older[kept].stored = size-len(older[kept].stored), nil
		}
		older = append(older, b)
		return err
	})
	if err != nil {
		return err
	}
	if it.begin = min(it.begin, max(begin, from)); len(older) > 0 {
		it.begin = min(it.begin, older[0].h.BaseOffset)
	}
	it.batches, it.stored = append(older, it.batches...), it.stored+size
	return nil
}

// refetch restores the bytes of the current batch, and of as many before it as fit the partition's
// share. If compaction or a trim has changed the batch, the iterator starts again at its position.
func (it *reverseIterator) refetch(ctx context.Context) error {
	i := len(it.batches) - 1
	for room := it.m.share() - it.batches[i].h.Size(); i > 0 && it.batches[i-1].stored == nil; i-- {
		if room -= it.batches[i-1].h.Size(); room < 0 {
			break
		}
	}
	from, to := max(it.batches[i].h.BaseOffset, it.ps.floor), min(it.current().h.NextOffset(), it.ps.next)
	_, err := it.fetchRange(ctx, from, to, func(stored []byte, h *record.Header) error {
		for ; i < len(it.batches) && it.batches[i].h.BaseOffset <= h.BaseOffset; i++ {
			if it.batches[i].h == *h {
				it.setStored(&it.batches[i], stored)
			}
		}
		return nil
	})
	switch {
	case err != nil || it.current().stored != nil:
	case it.current().h.NextOffset() <= it.ps.floor:
		it.leave()
	default:
		it.detach()
	}
	return err
}

// fetchRange visits the batches between two offsets; visit may keep their bytes. begin is from, or
// the log start offset if a trim has passed that.
func (it *reverseIterator) fetchRange(ctx context.Context, from, to int64, visit func([]byte, *record.Header) error) (
	begin int64, err error,
) {
	ps := it.ps
	for begin = from; from < to; {
		size := it.windowBytes
		// A fetch has no end offset, so only its size keeps it from reading past the range.
		if _, byKey := it.m.r.indexedKey(); it.bytesPerOffset > 0 && !byKey {
			size = 1 + int(min(it.bytesPerOffset*float64(to-from)*9/8, float64(size)))
		}
		probe := partitionState{topicState: ps.topicState, partition: ps.partition, next: from, end: to, autoReset: true}
		probe.offsets, probe.minWatermark, probe.trustedEpoch = ps.offsets, ps.minWatermark, ps.trustedEpoch
		if it.m.r.readAheadOf(ctx, &probe, from, size, it.m.planMerge) && it.m.r.timePos != nil {
			it.m.r.prefetchRanks(ctx)
		}
		chunk, err := it.m.r.fetch(ctx, &probe, size)
		if err != nil {
			return 0, err
		}
		ps.offsets, ps.trustedEpoch, ps.floor = probe.offsets, probe.trustedEpoch, max(ps.floor, probe.offsets.LogStart)
		if probe.next > from {
			begin = probe.next
		}
		if from, err = it.visitChunk(chunk, to, visit); err != nil {
			return 0, unreadable(err)
		}
	}
	return begin, nil
}

// visitChunk visits the batches of one fetch that begin before an offset. It returns where the next fetch starts.
func (it *reverseIterator) visitChunk(chunk []byte, before int64, visit func([]byte, *record.Header) error) (next int64, err error) {
	next = before
	size, offsets := 0, int64(0)
	for rest := chunk; ; {
		batch, h, err := cutBatch(&rest)
		switch {
		case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
			return next, nil
		case err != nil:
			return 0, err
		case h.BaseOffset >= before:
			return before, nil
		case len(batch) < len(chunk): // it must not keep the others in memory
			batch = bytes.Clone(batch)
		}
		size, offsets, next = size+len(batch), offsets+h.NextOffset()-h.BaseOffset, h.NextOffset()
		it.bytesPerOffset, it.large = float64(size)/float64(offsets), len(batch) > it.windowBytes
		if err := visit(batch, &h); err != nil {
			return 0, err
		}
	}
}

// highestUntrimmed returns the highest timestamp of a batch's records that are not trimmed; ok is false if all are.
func (it *reverseIterator) highestUntrimmed(batch []byte) (highest int64, ok bool, err error) {
	decoder := &it.m.decoder
	if _, err := decoder.Reset(batch, it.ps.limits.MaxDecompressed); err != nil {
		return 0, false, err
	}
	highest = record.NoTimestamp
	for rec := (record.Record{}); decoder.Next(&rec); {
		if rec.Offset >= it.ps.offsets.LogStart {
			highest, ok = max(highest, rec.Timestamp), true
		}
	}
	return highest, ok, decoder.Err()
}

// rankWindow finds the highest timestamp before each batch of the window. Records before the
// window count only with a timePosition, which needs the same ranks on every page.
func (it *reverseIterator) rankWindow(ctx context.Context) (err error) {
	highest, known := int64(record.NoTimestamp), it.m.r.timePos == nil
	for i := len(it.batches) - it.window; i < len(it.batches); i++ {
		b := &it.batches[i]
		if b.before, b.loose = highest, false; !b.live {
			continue
		}
		if !known {
			if b.before, err = it.m.r.highestBefore(ctx, it.ps, 0, b.h.BaseOffset, b.highest); err != nil {
				return err
			}
			b.loose, known = b.before == b.highest, true
		}
		highest = max(b.before, b.highest)
	}
	return nil
}
