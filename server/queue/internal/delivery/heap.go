package delivery

// item is an element of a minHeap.
type item[T any] interface{ before(T) bool }

// minHeap is a binary heap. Unlike container/heap, it does not allocate for each element.
type minHeap[T item[T]] []T

func (h *minHeap[T]) push(v T) {
	list := append(*h, v)
	for i := len(list) - 1; i > 0; {
		parent := (i - 1) / 2
		if !list[i].before(list[parent]) {
			break
		}
		list[i], list[parent] = list[parent], list[i]
		i = parent
	}
	*h = list
}

// pop removes element 0.
func (h *minHeap[T]) pop() {
	last := len(*h) - 1
	(*h)[0] = (*h)[last]
	list := (*h)[:last]
	for i, child := 0, 1; child < last; i, child = child, 2*child+1 {
		if child+1 < last && list[child+1].before(list[child]) {
			child++
		}
		if !list[child].before(list[i]) {
			break
		}
		list[i], list[child] = list[child], list[i]
	}
	*h = shrink(list)
}

// shrink frees the memory of a slice that has lost most of its elements.
func shrink[T any](list []T) []T {
	const keep = 1024 // so that a busy partition does not reallocate
	if cap(list) > keep && len(list) < cap(list)/4 {
		return append(make([]T, 0, 2*len(list)), list...)
	}
	return list
}

// offsetHeap is a heap in which ascending offsets, as a log provides them, take constant time.
type offsetHeap struct {
	ascending []int64
	others    minHeap[byOffset] // below the last of ascending
}

func (h *offsetHeap) empty() bool { return len(h.ascending) == 0 }

func (h *offsetHeap) push(offset int64) {
	if h.empty() || offset >= h.ascending[len(h.ascending)-1] {
		h.ascending = append(h.ascending, offset)
	} else {
		h.others.push(byOffset(offset))
	}
}

func (h *offsetHeap) first() int64 {
	if len(h.others) > 0 {
		return min(int64(h.others[0]), h.ascending[0])
	}
	return h.ascending[0]
}

// pop removes the first offset.
func (h *offsetHeap) pop() {
	if h.first() < h.ascending[0] {
		h.others.pop()
	} else if h.ascending = h.ascending[1:]; h.empty() {
		h.ascending = nil
	}
}

// byOffset orders ready records.
type byOffset int64

func (a byOffset) before(b byOffset) bool { return a < b }

// byDue orders delayed records.
type byDue struct{ due, offset int64 }

func (a byDue) before(b byDue) bool { return a.due < b.due }
