package api

import (
	"slices"

	"github.com/chroniklog/chronik/server"
)

// A tail is counted from the end that a partition had when the first page was read. If
// later pages counted again, writes would move the start past unread records. A cursor
// with an offset per partition needs nothing more to read forward. The two other
// cases are here.

// keepFloors keeps the start of a read that runs from the newest record back to a tail.
func (f *feed) keepFloors(p *readParams, at *cursor) {
	if f.floors = f.order == orderNewest && p.tail >= 0; !f.floors || at == nil || at.extra == nil {
		return
	}
	for i := range f.spans {
		sp, first := &f.spans[i], 0
		for _, place := range at.places {
			index := 0
			if at.whole {
				index = int(sp.partition)
			}
			if place.topic == sp.topic.ID && index < len(place.next) {
				sp.next = max(place.next[index]-int64(at.extra[first+index]), sp.offsets.LogStart)
			}
			first += len(place.next)
		}
	}
}

// floorNumbers returns how many offsets each span has left. The spans are in the order
// of the cursor's offsets, because a read towards the start gains no partitions.
func (f *feed) floorNumbers() []uint64 {
	left := make([]uint64, len(f.spans))
	for i := range f.spans {
		left[i] = uint64(max(f.spans[i].next-f.spans[i].floor, 0))
	}
	return left
}

// floorsFit reports whether the cursor's extra numbers are those of floorNumbers.
func (c *cursor) floorsFit() bool {
	spans := 0
	for _, place := range c.places {
		spans += len(place.next)
	}
	return c.order == orderNewest && len(c.extra) == spans && slices.Max(c.extra) <= uint64(server.MaxOffset)+1
}

// maxTailSums limits the numbers of a wideTail, and so the size of a cursor.
const maxTailSums = 512

// wideTail is the start of a read with a mark. Up to maxTailSums partitions it is exact.
// Beyond that, partitions share a number, and each starts earlier by as much as the
// others in its group have grown: the read misses nothing, but under writes it may
// return older records than were requested.
type wideTail struct {
	length int64    // offsets per partition
	sums   []uint64 // of the ends at the first page; partition p is in sums[p%len(sums)]
}

// restoreTail moves the spans to the start of the recorded tail.
func (f *feed) restoreTail() {
	tail := &f.wide.tail
	now := f.sumEnds(len(tail.sums))
	for i := range f.wide.partitions {
		sp, group := &f.spans[i], i%len(now)
		grown := max(int64(now[group]-tail.sums[group]), 0)
		sp.next = max(max(f.visible(&sp.offsets)-grown, 0)-tail.length, sp.offsets.LogStart)
	}
}

// sumEnds adds up, in the given number of groups, the visible ends of the partitions
// that existed at the first page.
func (f *feed) sumEnds(groups int) []uint64 {
	sums := make([]uint64, groups)
	for i := range f.wide.partitions {
		sums[i%groups] += uint64(f.visible(&f.spans[i].offsets))
	}
	return sums
}
