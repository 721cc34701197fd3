package logobject

import (
	"cmp"
	"fmt"
	"iter"
	"math"
	"slices"
	"sort"
)

// Ref selects the records of a chain from Start on.
type Ref struct {
	Head  Link  `json:"head"`
	Start int64 `json:"start"`
}

// Empty reports whether r needs no object.
func (r Ref) Empty() bool { return r.Head.Next <= r.Start }

// Listing has the objects of one partition.
type Listing struct {
	keys []Key
	// longest has the object that leads furthest back from each link. A retried upload may
	// have split the same batches differently, so several objects can end at one link.
	longest map[Link]reach
}

type reach struct {
	index int   // in keys
	first int64 // of the oldest object that it leads to
}

// DropTruncated returns the keys of the objects that are large enough for the batches that their names imply.
func DropTruncated(keys []Key, sizes map[Key]int64) (whole []Key) {
	chainBytes := make(map[Link]int64, len(keys))
	for _, k := range keys {
		chainBytes[k.Link] = k.Bytes
		before, known := chainBytes[k.parent()]
		if !known && k.ParentSum != 0 { // its parent has expired
			before = k.Bytes
		}
		if sizes[k] > cmp.Or(int64(k.Own.Bytes), k.Bytes-before)+TrailerBytes {
			whole = append(whole, k)
		}
	}
	return whole
}

// NewListing indexes keys, which must be in the order of their names.
func NewListing(keys []Key) *Listing {
	l := &Listing{keys: keys, longest: make(map[Link]reach, len(keys))}
	for i, k := range keys {
		if first := l.First(k.parent()); first < l.First(k.Link) || first == l.First(k.Link) && k.Rewritten() {
			l.longest[k.Link] = reach{i, first}
		}
	}
	return l
}

// First returns the offset from which the chain that ends at head is complete.
func (l *Listing) First(head Link) int64 {
	if r, ok := l.longest[head]; ok {
		return r.first
	}
	return head.Next
}

// Check returns an error that names the missing offsets unless r can be read.
func (l *Listing) Check(r Ref) error {
	to := l.First(r.Head)
	if to <= r.Start {
		return nil
	}
	from := r.Start
	for _, k := range l.keys {
		if k.Next < to {
			from = max(from, k.Next)
		}
	}
	return fmt.Errorf("the object with offsets %d to %d is missing or truncated", from, to-1)
}

// Resolve returns the objects of r in offset order, or the error of Check.
func (l *Listing) Resolve(r Ref) (chain []Key, err error) {
	if err := l.Check(r); err != nil {
		return nil, err
	}
	for at := r.Head; at.Next > r.Start; {
		k := l.keys[l.longest[at].index]
		chain, at = append(chain, k), k.parent()
	}
	slices.Reverse(chain)
	return chain, nil
}

// Part is an object of a chain, or a gap in it. The Key of a gap has only Link and First.
type Part struct {
	Key
	Missing bool
}

// Parts yields the parts of r, the newest first. Up to the first gap, they are the objects of Resolve. It then
// continues with the closest earlier object, which may belong to another chain.
func (l *Listing) Parts(r Ref) iter.Seq[Part] { return l.PartsIn(r, Identity{}) }

// PartsIn is Parts without the objects that contradict the chain's identity.
func (l *Listing) PartsIn(r Ref, id Identity) iter.Seq[Part] {
	return func(yield func(Part) bool) {
		for at, proven := r.Head, true; at.Next > r.Start; {
			part := Part{Key: Key{Link: at}, Missing: true}
			if found, ok := l.longest[at]; ok && (proven || !id.excludes(at)) {
				part = Part{Key: l.keys[found.index]}
				at, proven = part.parent(), proven || at.Next <= id.SumsTo
			} else {
				at, proven = l.before(at.Next, &id), false
				part.First = max(at.Next, r.Start)
			}
			if !yield(part) {
				return
			}
		}
	}
}

// endingBelow counts the objects that end below an offset.
func (l *Listing) endingBelow(offset int64) int {
	return sort.Search(len(l.keys), func(i int) bool { return l.keys[i].Next >= offset })
}

// before returns the end of the last object that ends below an offset and fits id, or a zero Link.
func (l *Listing) before(offset int64, id *Identity) Link {
	for _, k := range slices.Backward(l.keys[:l.endingBelow(offset)]) {
		if id.fits(k) {
			return k.Link
		}
	}
	return Link{}
}

// Substitutes returns other objects with the last batches of k, or with all of them. A retry or a repair has uploaded those.
func (l *Listing) Substitutes(k Key) (keys []Key) {
	others := slices.Clone(l.keys[l.endingBelow(k.First+1):l.endingBelow(k.Next+1)])
	others = slices.DeleteFunc(others, func(other Key) bool { return other == k })
	for part := range NewListing(others).Parts(Ref{k.Link, k.First}) {
		if part.Missing {
			break
		}
		keys = append(keys, part.Key)
	}
	return keys
}

// Unused returns the objects that no ref needs.
//
// A listing may be incomplete, and the objects before a gap would then look unused. So all objects
// between a ref's start and a gap in its chain are kept.
func (l *Listing) Unused(refs []Ref) (unused []Key) {
	needed := map[Link]int64{} // from which offset on
	need := func(link Link, start int64) {
		if known, ok := needed[link]; link.Next > start && (!ok || start < known) {
			needed[link] = start
		}
	}
	gapFrom, gapTo := int64(math.MaxInt64), int64(0)
	for _, r := range refs {
		need(r.Head, r.Start)
		if first := l.First(r.Head); first > r.Start {
			gapFrom, gapTo = min(gapFrom, r.Start), max(gapTo, first)
		}
	}
	for _, k := range slices.Backward(l.keys) {
		if start, ok := needed[k.Link]; ok {
			need(k.parent(), start)
		} else if k.Next <= gapFrom || k.Next > gapTo {
			unused = append(unused, k)
		}
	}
	return unused
}
