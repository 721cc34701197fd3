package api

import (
	"context"
	"encoding/binary"
	"hash/crc32"
	"slices"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/response"
	"github.com/chroniklog/chronik/server"
)

const (
	// maxOffsetBytes limits the offsets in a wideCursor: 512 partitions always fit, and
	// 1,024 if their offsets are below 2^28.
	maxOffsetBytes = 4096
	// offsetGrowth is added to the end of a partition to estimate the size of its offset.
	offsetGrowth = 1 << 16
	// placeGroups is the number of checksums in a wideCursor without offsets.
	placeGroups = 64
)

// wideCursor is what a cursor of version 2 adds to a mark.
//
// A mark finds a partition's place by time: at the first record that is not older. If
// that record is deleted, the place moves past its unread successors with lower
// timestamps. So a forward read carries the offsets themselves if they fit, and
// otherwise checksums that detect such a move. A read from the newest record back needs
// neither, because a later place only repeats records.
type wideCursor struct {
	partitions int      // at the first page; those added later are not read
	tail       wideTail // zero: none, or the offsets make it unnecessary
	exact      bool     // places has an offset for each partition, and not checksums
	places     []uint64 // as of the previous page
	logStarts  []int64  // by partition, before this page determined its places
}

// numbers returns the partition count, 1 for exact or 0, the number of the tail's sums,
// its length, the sums, and the places of the spans.
func (w *wideCursor) numbers(f *feed) []uint64 {
	numbers := append([]uint64{uint64(w.partitions), 0, uint64(len(w.tail.sums)), uint64(w.tail.length)}, w.tail.sums...)
	switch {
	case w.exact:
		numbers[1] = 1
		for i := range w.partitions {
			numbers = append(numbers, uint64(f.spans[i].next))
		}
	case f.order == orderTime:
		numbers = append(numbers, w.checksums(f)...)
	}
	return numbers
}

// wideCursorOf is the inverse of numbers; nil: they are invalid.
func wideCursorOf(numbers []uint64, o order) *wideCursor {
	if len(numbers) < 4 {
		return nil
	}
	partitions, exact, sums, length, rest := numbers[0], numbers[1], numbers[2], numbers[3], numbers[4:]
	if partitions <= maxMerged || partitions >= 1<<31 || exact > 1 || length > uint64(server.MaxOffset) ||
		sums > min(maxTailSums, uint64(len(rest))) {
		return nil
	}
	w := &wideCursor{partitions: int(partitions), exact: exact == 1, tail: wideTail{int64(length), rest[:sums]}, places: rest[sums:]}
	var valid bool
	switch {
	case o == orderNewest:
		valid = !w.exact && len(w.places) == 0
	case w.exact:
		valid = sums == 0 && len(w.places) == w.partitions && slices.Max(w.places) <= uint64(server.MaxOffset)+1
	default:
		valid = len(w.places) == placeGroups
	}
	if !valid {
		return nil
	}
	return w
}

// beginWide creates or restores the wideCursor, and moves the spans to what it records.
func (f *feed) beginWide(p *readParams, at *cursor) {
	tailed := p.tail >= 0 || p.from == fromLatest
	switch {
	case at != nil && at.extra != nil:
		f.wide = wideCursorOf(at.extra, at.order)
		if f.order == orderNewest && p.tail < 0 { // the URL says where such a read stops
			f.wide.tail = wideTail{}
		}
		f.restoreWide()
	case f.version1 || f.order == orderNewest && (at != nil || !tailed):
		return
	default:
		room, sums := maxOffsetBytes, maxTailSums
		if p.format == response.Value && f.order == orderTime { // the cursor is a response header, see response.ProxyHeadBytes
			room, sums = room/2, sums/2
		}
		f.wide = &wideCursor{partitions: len(f.spans), exact: f.order == orderTime && f.offsetBytes() <= room}
		if at == nil && tailed && !f.wide.exact {
			f.wide.tail = wideTail{length: max(p.tail, 0), sums: f.sumEnds(min(len(f.spans), sums))}
		}
	}
	if f.order == orderTime && !f.wide.exact {
		for i := range f.wide.partitions {
			f.wide.logStarts = append(f.wide.logStarts, f.spans[i].offsets.LogStart)
		}
	}
}

func (f *feed) restoreWide() {
	w := f.wide
	if len(w.tail.sums) > 0 {
		f.restoreTail()
	}
	for i := range f.spans {
		switch sp := &f.spans[i]; {
		case i >= w.partitions:
			sp.next = f.visible(&sp.offsets)
			sp.end = sp.next
		case w.exact:
			sp.next, sp.floating, sp.placed = int64(w.places[i]), true, true
		}
	}
}

// offsetBytes estimates the size of an offset for each span.
func (f *feed) offsetBytes() int {
	var buf [binary.MaxVarintLen64]byte
	size := 0
	for i := range f.spans {
		size += binary.PutUvarint(buf[:], uint64(min(f.spans[i].offsets.LogEnd+offsetGrowth, server.MaxOffset)))
	}
	return size
}

// checksums returns a number for each group of partitions: the CRC of their log starts
// in the upper half, and that of their places in the lower half.
func (w *wideCursor) checksums(f *feed) []uint64 {
	sums := make([]uint64, placeGroups)
	var starts, places []byte
	for group := range sums {
		starts, places = starts[:0], places[:0]
		for i := group; i < w.partitions; i += placeGroups {
			starts, places = binary.AppendVarint(starts, w.logStarts[i]), binary.AppendVarint(places, f.spans[i].next)
		}
		sums[group] = uint64(crc32.Checksum(starts, castagnoli))<<32 | uint64(crc32.Checksum(places, castagnoli))
	}
	return sums
}

// checkPlaces compares the places that the mark has given with those of the previous
// page. If they differ in a group that was trimmed, the read may skip records: that is
// an error, or with clamp is reported as missed.
func (f *feed) checkPlaces(ctx context.Context) error {
	w := f.wide
	if w == nil || w.exact || len(w.places) == 0 {
		return nil
	}
	for group, sum := range w.checksums(f) {
		if uint32(sum) == uint32(w.places[group]) {
			continue
		}
		trimmed := sum>>32 != w.places[group]>>32
		for i := group; i < w.partitions && !trimmed; i += placeGroups { // during the lookups
			if err := f.refresh(ctx, &f.spans[i]); err != nil {
				return err
			}
			trimmed = f.spans[i].offsets.LogStart != w.logStarts[i]
		}
		for i := group; i < w.partitions && trimmed; i += placeGroups {
			switch sp := &f.spans[i]; {
			case sp.offsets.LogStart == 0 || sp.next <= sp.offsets.LogStart: // no remaining record is skipped
			case f.clamp:
				f.miss(sp, sp.offsets.LogStart)
			default:
				return &problem.Error{Code: problem.CodeOffsetTrimmed, Detail: "topic " + sp.topic.Name + " was trimmed since the previous page, " +
					"and its cursor has no room for an offset per partition, so records could be skipped: " +
					"start again with format=ndjson, which has no pages, or continue with clamp=true"}
			}
		}
	}
	return nil
}
