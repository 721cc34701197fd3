// Package remotelog describes the part of a tiered partition that is in the object store. It is pure.
//
// A partition's leader stores its Range in the metadata after it has verified the objects. Replicas delete
// local records only below the end of that Range, and the controller deletes no object that it needs. A Range
// has a bounded size and is enough to apply retention, so that needs no request to the store.
package remotelog

import (
	"errors"
	"math"
	"slices"
	"sort"

	"github.com/chroniklog/chronik/server/internal/objects/logobject"
)

const (
	// maxSpans determines the precision of retention, and the number of objects that a reader lists.
	maxSpans  = 64
	maxEpochs = 32
)

// ErrDownloading means that a reader stopped waiting for a download, which continues.
var ErrDownloading = errors.New("the records are being downloaded")

// Range is a chain of objects from the offset Start on. It is immutable, and its zero value is empty.
// All of its offsets were below the last stable offset when they were uploaded.
type Range struct {
	Start int64
	// Origin is where the first span began before any trim.
	Origin logobject.Link
	Spans  []Span
	// Epochs are the newest leader epochs of the records.
	Epochs []logobject.EpochStart
	// LastEpoch is that of the last batch, or -1 if compaction has left gaps in the last object. Replicas may
	// disagree on the epoch of a gap.
	LastEpoch int32
	// ChainBytes and ChainMaxTimestamp are those of the last object's key.
	ChainBytes, ChainMaxTimestamp int64
	// LeaderEpoch is that of the leader that stored the Range.
	LeaderEpoch int32
}

// Span is a run of objects. It begins where the previous one ends.
type Span struct {
	logobject.Link
	Bytes        int64
	MaxTimestamp int64
	// Time, in Unix milliseconds, is when retention.ms begins to count. It never decreases within a Range.
	Time int64
}

// Empty reports whether r has no offsets.
func (r Range) Empty() bool { return len(r.Spans) == 0 }

func (r Range) last() Span {
	if r.Empty() {
		return Span{Link: logobject.Link{Next: r.Start}}
	}
	return r.Spans[len(r.Spans)-1]
}

// End returns the offset after the last record.
func (r Range) End() int64 { return r.last().Next }

// Time returns when retention.ms begins to count for the last record.
func (r Range) Time() int64 { return r.last().Time }

// Ref selects the objects of r.
func (r Range) Ref() logobject.Ref { return logobject.Ref{Head: r.last().Link, Start: r.Start} }

// Head returns the parts of the last object's key that the next object needs.
func (r Range) Head() logobject.Key {
	return logobject.Key{Link: r.last().Link, MaxTimestamp: r.ChainMaxTimestamp, Bytes: r.ChainBytes}
}

// Parent is Head for the object before span i. Its MaxTimestamp is an upper limit.
func (r Range) Parent(i int) logobject.Key {
	k := logobject.Key{Link: r.Origin, MaxTimestamp: r.ChainMaxTimestamp, Bytes: r.ChainBytes - Range{Spans: r.Spans[i:]}.Bytes()}
	if i > 0 {
		k.Link = r.Spans[i-1].Link
	}
	return k
}

// Bytes returns the size of the batches. It is an estimate after a trim within a span.
func (r Range) Bytes() (n int64) {
	for _, s := range r.Spans {
		n += s.Bytes
	}
	return n
}

// LogStart returns the first readable offset of a replica whose disk has the records from localStart on. If those
// do not adjoin r, retention or a trim has deleted records that were never uploaded, and so all before them.
func (r Range) LogStart(localStart int64) int64 {
	if localStart > r.End() {
		return localStart
	}
	return r.Start
}

// SpanAt returns the span that has an offset of r, and its first offset.
func (r Range) SpanAt(offset int64) (s Span, first int64) {
	i := r.search(offset)
	if i == 0 {
		return r.Spans[0], r.Start
	}
	return r.Spans[i], r.Spans[i-1].Next
}

func (r Range) search(offset int64) int {
	return sort.Search(len(r.Spans), func(i int) bool { return r.Spans[i].Next > offset })
}

// EpochAt returns the leader epoch of a record, or -1 if that is unknown.
func (r Range) EpochAt(offset int64) int32 {
	i := sort.Search(len(r.Epochs), func(i int) bool { return r.Epochs[i].Offset > offset })
	if i == 0 || offset >= r.End() {
		return -1
	}
	return r.Epochs[i-1].Epoch
}

// EpochEnd returns the largest epoch that is at most the given one, and where it ends. For an epoch before
// the known ones, the end is an upper limit. ok is false unless a later epoch begins in r.
func (r Range) EpochEnd(epoch int32) (found int32, end int64, ok bool) {
	switch i := sort.Search(len(r.Epochs), func(i int) bool { return r.Epochs[i].Epoch > epoch }); i {
	case len(r.Epochs):
		return 0, 0, false
	case 0:
		return epoch, max(r.Epochs[0].Offset, r.Start), true
	default:
		return r.Epochs[i-1].Epoch, r.Epochs[i].Offset, true
	}
}

// Object is an uploaded object. MaxTimestamp and Time are as in Span.
type Object struct {
	Key                       logobject.Key
	Epochs                    []logobject.EpochStart
	Sparse                    bool
	Bytes, MaxTimestamp, Time int64
}

// Append adds the object that follows r. localStart is the first offset on the leader's disk.
func (r Range) Append(o Object, localStart int64) Range {
	if r.Empty() {
		r.Origin = logobject.Link{Next: o.Key.First, Sum: o.Key.ParentSum}
	}
	r.Spans = append(slices.Clone(r.Spans), Span{o.Key.Link, o.Bytes, o.MaxTimestamp, max(o.Time, r.Time())})
	if r.LastEpoch, r.ChainBytes, r.ChainMaxTimestamp = o.Key.Epoch, o.Key.Bytes, o.Key.MaxTimestamp; o.Sparse {
		r.LastEpoch = -1
	}
	for _, e := range o.Epochs {
		if n := len(r.Epochs); n == 0 || r.Epochs[n-1].Epoch < e.Epoch {
			r.Epochs = append(r.Epochs[max(n+1-maxEpochs, 0):n:n], e)
		}
	}
	if len(r.Spans) <= maxSpans {
		return r
	}
	// Local spans are merged only with each other. They stay short, so a lookup of a recent time needs no download.
	local := r.search(localStart)
	i := local + closestPair(r.Spans[local:])
	if local > maxSpans/2 {
		i = closestPair(r.Spans[:local])
	}
	r.Spans = joinNext(r.Spans, i)
	return r
}

func joinNext(spans []Span, i int) []Span {
	a, b := spans[i], &spans[i+1]
	b.Bytes, b.MaxTimestamp = a.Bytes+b.Bytes, max(a.MaxTimestamp, b.MaxTimestamp)
	return slices.Delete(spans, i, i+1)
}

// JoinSpans joins each span whose end is selected with the next one.
func (r Range) JoinSpans(selected func(end int64) bool) Range {
	r.Spans = slices.Clone(r.Spans)
	for i := len(r.Spans) - 2; i >= 0; i-- {
		if selected(r.Spans[i].Next) {
			r.Spans = joinNext(r.Spans, i)
		}
	}
	return r
}

// closestPair returns the first of the two adjacent spans that have the smallest share of the time and bytes.
func closestPair(spans []Span) (best int) {
	if len(spans) < 2 {
		return 0
	}
	bytes, duration := float64(Range{Spans: spans}.Bytes()+1), float64(spans[len(spans)-1].Time-spans[0].Time+1)
	least := math.Inf(1)
	for i := range len(spans) - 1 {
		share := float64(spans[i].Bytes+spans[i+1].Bytes)/bytes + float64(spans[i+1].Time-spans[max(i-1, 0)].Time)/duration
		if share < least {
			best, least = i, share
		}
	}
	return best
}

// Trim removes the offsets below start, which may be beyond the end.
func (r Range) Trim(start int64) Range {
	switch {
	case start <= r.Start:
		return r
	case start >= r.End():
		return Range{Start: start, LeaderEpoch: r.LeaderEpoch}
	}
	s, first := r.SpanAt(start)
	i := r.search(start)
	r.Start, r.Origin, r.Spans = start, r.Parent(i).Link, slices.Clone(r.Spans[i:])
	r.Spans[0].Bytes = int64(math.Ceil(float64(s.Bytes) * float64(s.Next-start) / float64(s.Next-first)))
	for len(r.Epochs) > 1 && r.Epochs[1].Offset <= start {
		r.Epochs = r.Epochs[1:]
	}
	return r
}

// RetainedSince starts retention.ms over for all records, at a time in Unix milliseconds.
func (r Range) RetainedSince(now int64) Range {
	r.Spans = slices.Clone(r.Spans)
	for i := range r.Spans {
		r.Spans[i].Time = now
	}
	return r
}

// RetainedFrom returns the offset below which the records are older than cutoff, or not needed to keep
// maxBytes. A maxBytes of 0 or less is no limit. laterBytes is the size of the log after r.
func (r Range) RetainedFrom(cutoff, maxBytes, laterBytes int64) int64 {
	start, size := r.Start, r.Bytes()+laterBytes
	for _, s := range r.Spans {
		if size -= s.Bytes; s.Time >= cutoff && (maxBytes <= 0 || size < maxBytes) {
			break
		}
		start = s.Next
	}
	return start
}
