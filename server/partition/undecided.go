package partition

import (
	"slices"
	"sort"
)

// pendingTxn is a transaction that holds back the last stable offset, or did so until recently.
//
// State.undecided lists them by first offset, in two parts. The first part holds ended transactions, with markers
// in ascending order. Each is removed once the high watermark passes its marker. The second part starts at the
// oldest open transaction. A transaction that ends while in the second part is marked as shadowed (see below).
//
// The functions below return how many entries they visited, so that tests can check that the amortized
// work per transaction is logarithmic.
type pendingTxn struct {
	producer int64
	first    int64 // offset of its first record
	marker   int64 // offset of its marker; NoOffset while it is open, or the constant shadowed
	since    int64 // when it began, in Unix milliseconds; an upper bound if the clock was uncertain
}

// shadowed is the pendingTxn.marker of a transaction that ended while an older one was still open. The
// older one holds back the last stable offset for longer, so the shadowed entry may be removed.
const shadowed = NoOffset - 1

// addPending appends a transaction that has begun. It removes the shadowed entries before
// the array grows, so one long transaction does not make the list grow without bound.
func addPending(list []pendingTxn, x pendingTxn) (_ []pendingTxn, visited int) {
	if len(list) == cap(list) {
		visited = len(list)
		list = slices.DeleteFunc(list, func(x pendingTxn) bool { return x.marker == shadowed })
		list = slices.Grow(list, len(list))
	}
	return append(list, x), visited
}

// endPending records the marker of the open transaction that began at first.
func endPending(list []pendingTxn, first, marker int64) (visited int) {
	oldest, visited := oldestOpen(list)
	i := sort.Search(len(list), func(i int) bool { visited++; return list[i].first >= first })
	list[i].marker = shadowed
	for ; oldest < len(list) && list[oldest].marker == shadowed; oldest++ {
		list[oldest].marker = marker
		visited++
	}
	return visited
}

// oldestOpen returns the index of the oldest open transaction, or len(list) if none is open.
func oldestOpen(list []pendingTxn) (index, visited int) {
	index = sort.Search(len(list), func(i int) bool { visited++; return list[i].marker < 0 })
	return index, visited
}
