package partition

import (
	"slices"
	"sort"
)

// pending is a transaction that holds back the last stable offset, or did.
//
// A list of them is sorted by first offset and has two parts. The first part holds ended
// transactions, with markers in ascending order; they leave when the high watermark passes
// the marker. The second part starts at the oldest open transaction and holds only open
// and shadowed ones.
//
// The functions on the list return how many entries they visited, so that tests can
// bound the work: logarithmic per transaction, amortized.
type pending struct {
	producer int64
	first    int64 // offset of its first record
	marker   int64 // NoOffset while it is open, or shadowed
	since    int64 // latest that the time may have been when it began
}

// shadowed replaces the marker of a transaction that ended while an older one was open.
// The older one holds back the last stable offset for longer, so the entry is not needed.
const shadowed = NoOffset - 1

// addPending appends a transaction that has begun. It removes the shadowed entries before
// the array grows, so one long transaction does not make the list grow without bound.
func addPending(list []pending, x pending) (_ []pending, visited int) {
	if len(list) == cap(list) {
		visited = len(list)
		list = slices.DeleteFunc(list, func(x pending) bool { return x.marker == shadowed })
		list = slices.Grow(list, len(list))
	}
	return append(list, x), visited
}

// endPending records the marker of the open transaction that began at first.
func endPending(list []pending, first, marker int64) (visited int) {
	oldest, visited := oldestOpen(list)
	i := sort.Search(len(list), func(i int) bool { visited++; return list[i].first >= first })
	list[i].marker = shadowed
	for ; oldest < len(list) && list[oldest].marker == shadowed; oldest++ {
		list[oldest].marker = marker
		visited++
	}
	return visited
}

// oldestOpen is the index of the oldest open transaction, len(list) if none is open.
func oldestOpen(list []pending) (index, visited int) {
	index = sort.Search(len(list), func(i int) bool { visited++; return list[i].marker < 0 })
	return index, visited
}
