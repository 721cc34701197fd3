package logobject

import (
	"bytes"
	"cmp"
	"errors"
	"slices"
	"sort"

	"github.com/chroniklog/chronik/storage/record"
)

// ErrUnmergeable means that an object is damaged, or does not list all of its aborted transactions.
var ErrUnmergeable = errors.New("the object cannot be merged")

// Merge returns one object with the batches of consecutive ones, without those that end at or below start. It has the Link of the last
// one, so every chain through that link stays whole. After ErrUnmergeable, the key is that of the cause.
func Merge(dir string, keys []Key, contents [][]byte, start int64) (Key, []byte, error) {
	return merge(dir, keys, contents, start, new(record.Erasures))
}

func merge(dir string, keys []Key, contents [][]byte, start int64, erased *record.Erasures) (Key, []byte, error) {
	footers := make([]*Footer, len(keys))
	for i, k := range keys {
		runs, whole := Salvage(contents[i], dir, k)
		if !whole || runs[0].Footer == nil || runs[0].Footer.Stable < k.Next && len(keys) > 1 {
			return k, nil, ErrUnmergeable
		}
		footers[i] = runs[0].Footer
	}
	// Bytes only says that the chain has begun. The result takes its totals from the last key.
	parent := Key{Link: keys[0].parent(), MaxTimestamp: min(footers[0].Index[0].MaxTimestamp, keys[0].MaxTimestamp), Bytes: 1}
	parent, batches := skipBelow(parent, contents[0][:footers[0].BatchBytes], start)
	b, horizon := NewBuilder(footers[0].TopicID, footers[0].Partition, parent, parent.Next), Horizon{}
	rewritten := false
	for i, f := range footers {
		if i > 0 {
			batches = contents[i][:f.BatchBytes]
		}
		parts, changed, err := Filter(batches, erased)
		for _, part := range parts {
			err = cmp.Or(err, b.Add(part))
		}
		rewritten = rewritten || changed || keys[i].Rewritten()
		linked := b.key.Link == keys[i].Link && (i == 0 || keys[i].Bytes-keys[i-1].Bytes <= int64(len(batches)))
		if rewritten { // Salvage has checked the batches against the names
			linked = b.key.Next == keys[i].Next && (i == 0 || keys[i].parent() == keys[i-1].Link)
		}
		if err != nil || !linked || b.Size() == 0 {
			return keys[i], nil, ErrUnmergeable
		}
		for _, a := range f.Aborted {
			if a.MarkerOffset >= parent.Next {
				b.AddAborted(a)
			}
		}
		if f.Horizon.Offset > horizon.Offset {
			horizon = f.Horizon
		}
	}
	own, parts := b.Finish(footers[len(keys)-1].Stable, horizon)
	merged := keys[len(keys)-1]
	merged.First, merged.ParentSum = parent.Next, parent.Sum
	if rewritten {
		merged.Own = Content{uint32(b.Size()), own.Sum}
	}
	return merged, bytes.Join(parts, nil), nil
}

func skipBelow(at Key, batches []byte, start int64) (_ Key, rest []byte) {
	for {
		batch, rest, err := record.Split(batches)
		h, _ := record.ParseHeader(batch)
		if err != nil || h.NextOffset() > start { // Builder.Add reports an invalid batch
			return at, batches
		}
		at.Link, at.MaxTimestamp, batches = Link{h.NextOffset(), Sum(at.Sum, batch)}, max(at.MaxTimestamp, h.MaxTimestamp), rest
	}
}

// Stretch is a sequence of objects that refs need only together.
type Stretch struct {
	Keys  []Key
	Start int64 // the lowest of those refs
}

// Stretches divides the objects of refs at every link where one of them ends or chains part, and at the given offsets. It omits
// all objects before a gap, because a restore or repair must choose among them.
func (l *Listing) Stretches(refs []Ref, cuts map[int64]bool) (stretches []Stretch) {
	starts, uses, floor := map[Link]int64{}, map[Link]int{}, int64(0)
	need := func(link Link, start int64, times int) {
		if link.Next > start {
			if known, ok := starts[link]; !ok || start < known {
				starts[link] = start
			}
			uses[link] += times
		}
	}
	for _, r := range refs {
		need(r.Head, r.Start, 2)
		if first := l.First(r.Head); first > r.Start {
			floor = max(floor, first)
		}
	}
	continued := map[Link]int{} // by the stretch with this index
	for i, k := range slices.Backward(l.keys) {
		start, needed := starts[k.Link]
		if !needed || l.longest[k.Link].index != i || k.First < floor {
			continue
		}
		n := continued[k.Link]
		if uses[k.Link] > 1 || cuts[k.Next] {
			n, stretches = len(stretches), append(stretches, Stretch{Start: start})
		}
		stretches[n].Keys, continued[k.parent()] = append(stretches[n].Keys, k), n
		need(k.parent(), start, 1)
	}
	for _, s := range stretches {
		slices.Reverse(s.Keys)
	}
	slices.Reverse(stretches)
	return stretches
}

// Within returns the objects whose batches are all in some consecutive ones, including those.
func (l *Listing) Within(keys []Key) (within []Key) {
	chain := map[Link]bool{}
	for _, k := range keys {
		chain[k.Link] = true
	}
	for _, k := range slices.Backward(l.keys[l.endingBelow(keys[0].First+1):l.endingBelow(keys[len(keys)-1].Next+1)]) {
		if chain[k.Link] && k.First >= keys[0].First {
			within, chain[k.parent()] = append(within, k), true
		}
	}
	return within
}

// Inside returns a test for the offsets that lie within an object of r, so that no part of r ends there.
func (l *Listing) Inside(r Ref) func(offset int64) bool {
	parts := slices.Collect(l.Parts(r))
	return func(offset int64) bool {
		i := sort.Search(len(parts), func(i int) bool { return parts[i].First < offset })
		return i < len(parts) && !parts[i].Missing && offset < parts[i].Next
	}
}
