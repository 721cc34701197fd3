package keyindex

import (
	"context"
	"math"
	"math/bits"
	"slices"
	"sync"
	"sync/atomic"
)

const (
	// tailEntryBytes is the memory of an entry in a tail, with unused capacity.
	tailEntryBytes = 32
	// tailRuns limits a tail, as a multiple of the records that are worth a file.
	tailRuns = 4
	// tailIdleRounds is how many rounds of the background work a tail outlasts its last lookup.
	tailIdleRounds = 60
)

// tail indexes the records after the last file. Lookups extend it, so a follower normally has none.
type tail struct {
	mu sync.Mutex // held while the log is read
	collection
	truncations uint64
	// heads and previous chain the entries of each bucket, the newest first. They hold indexes plus one.
	heads, previous []int32

	roundsLeft atomic.Int32 // 0 if there is no tail
}

// findInTail is like file.find for the last gap. ok is false if the gap is too large for a tail.
func (x *Index) findInTail(ctx context.Context, l *lookup, gap span, hash uint32, s span, newest bool) (more, ok bool, err error) {
	if s.to-gap.from > tailRuns*x.set.runRecords() {
		return false, false, nil
	}
	t := &x.tail
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.roundsLeft.Swap(tailIdleRounds) == 0 {
		x.set.tails.Add(1)
	}
	if t.truncations != l.truncations || gap.from < t.from || gap.from > t.to {
		t.clear(gap.from)
		t.truncations = l.truncations
	}
	t.dropBelow(gap.from)
	if s.to > t.to {
		if x.log.SizeBetween(t.to, s.to) > smallGapBytes {
			return false, false, nil
		}
		if err := x.collect(ctx, &t.collection, s.to, math.MaxInt, math.MaxInt); err != nil {
			t.clear(gap.from)
			return false, false, err
		}
	}
	t.link()
	l.hits = l.hits[:0]
	for i := t.heads[int(hash)&(len(t.heads)-1)]; i > 0 && !more; i = t.previous[i-1] {
		e := t.entries[i-1]
		if offset := t.from + e.delta(); offset < s.from {
			break
		} else if e.hash() == hash && offset < s.to {
			l.hits, more = append(l.hits, hit{offset, e.position}), newest
		}
	}
	slices.Reverse(l.hits)
	return more, true, nil
}

func (t *tail) clear(from int64) {
	t.collection, t.heads, t.previous = collection{span: span{from, from}}, nil, nil
}

// dropBelow removes the entries that a file has taken over.
func (t *tail) dropBelow(from int64) {
	if from <= t.from {
		return
	}
	old := t.collection
	t.clear(from)
	t.to = max(old.to, from)
	for _, e := range old.entries {
		if delta := old.from + e.delta() - from; delta >= 0 {
			t.entries = append(t.entries, entry{orderOf(e.hash(), delta), e.position})
		}
	}
}

// link adds the new entries to their chains.
func (t *tail) link() {
	if len(t.entries) >= len(t.heads) {
		t.heads, t.previous = make([]int32, 1<<bits.Len(uint(len(t.entries)))), t.previous[:0]
	}
	for _, e := range t.entries[len(t.previous):] {
		head := &t.heads[int(e.hash())&(len(t.heads)-1)]
		t.previous = append(t.previous, *head)
		*head = int32(len(t.previous))
	}
}

// age frees what lookups no longer need, and reports whether there still is a tail. The files end at filesEnd.
func (t *tail) age(filesEnd int64) bool {
	if t.roundsLeft.Load() == 0 {
		return false
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.dropBelow(filesEnd)
	if t.roundsLeft.Add(-1) > 0 {
		return true
	}
	t.clear(0)
	return false
}
