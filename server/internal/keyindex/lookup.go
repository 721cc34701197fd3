package keyindex

import (
	"bytes"
	"context"
	"errors"
	"math"

	"github.com/chroniklog/chronik/storage/record"
)

// maxKeptBytes limits the buffers that a pooled lookup keeps for a result.
const maxKeptBytes = 16 << 10

var (
	// errGap means that a gap has neither a file nor a tail.
	errGap = errors.New("the offsets are not indexed")
	// errDropped means that a run is gone.
	errDropped = errors.New("the key index has changed")
)

// lookup is the state of one call of Read or Last.
type lookup struct {
	x           *Index
	bounds      Bounds
	truncations uint64
	hideAborted bool
	drops       int // of unreadable files

	hits    []hit
	builder *record.Builder
	out     []byte // the result of a Read
	fetcher
}

func (x *Index) newLookup(hideAborted bool) *lookup {
	l, ok := x.set.lookups.Get().(*lookup)
	if !ok {
		l = new(lookup)
	}
	l.x, l.truncations, l.bounds, l.hideAborted, l.drops = x, x.log.Revision().Truncations, x.log.Bounds(), hideAborted, 0
	return l
}

// end returns the error of the whole lookup.
func (l *lookup) end(err error) error {
	x := l.x
	if x.log.Revision().Truncations != l.truncations {
		err = errTruncated
	}
	l.x, l.fetcher = nil, fetcher{}
	if l.out = l.out[:0]; cap(l.out) > maxKeptBytes {
		l.builder, l.out = nil, nil
	}
	x.set.lookups.Put(l)
	return err
}

// runAt returns the run or the gap that has an offset. A gap is either local or in tiered storage.
func (l *lookup) runAt(offset int64) run {
	r := l.x.list().at(offset)
	switch b := l.bounds; {
	case r.file != nil:
	case offset < b.LocalStart:
		r.span = r.within(span{b.Start, b.LocalStart})
	default:
		r.from = max(r.from, b.LocalStart)
	}
	return r
}

// find is like file.find for any run. s must be within it.
func (l *lookup) find(ctx context.Context, r run, hash uint32, s span, newest bool) (more bool, err error) {
	if r.file != nil {
		more, err = r.file.find(l, hash, s, newest)
		if err == nil {
			return more, nil
		}
		l.x.dropUnreadable(r.file, err)
		l.drops++
		return false, errDropped
	}
	if r.to != math.MaxInt64 {
		return false, errGap
	}
	more, ok, err := l.x.findInTail(ctx, l, r.span, hash, s, newest)
	if !ok && err == nil {
		err = errGap
	}
	return more, err
}

// fill indexes the first part of a gap, and reports whether the gap has become smaller. That costs little more
// than a scan, and concurrent lookups share the work.
func (l *lookup) fill(ctx context.Context, gap run) bool {
	const maxDrops = 8 // a disk that damages every file must not cause an endless loop
	gap.to = min(gap.to, l.bounds.Durable)
	return gap.len() > 0 && l.drops < maxDrops && l.x.build(ctx, gap) == nil
}

// hasKey reports whether the fetched record has a key.
func (l *lookup) hasKey(key []byte) bool {
	return !l.header.Control() && l.record.Key != nil && (bytes.Equal(l.record.Key, key) || l.x.set.o.TrustHashes)
}
