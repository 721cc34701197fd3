package remoteread

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sort"
	"time"

	"github.com/chroniklog/chronik/server/internal/objects/logobject"
	"github.com/chroniklog/chronik/server/internal/objects/logstore"
	"github.com/chroniklog/chronik/server/internal/objects/objstore"
	"github.com/chroniklog/chronik/server/internal/objects/remotelog"
	"github.com/chroniklog/chronik/server/replica"
	"github.com/chroniklog/chronik/storage/plog"
)

// This file lists the objects of a remote range.

const (
	firstPageKeys   = 32
	pageKeys        = 1000
	maxAlternatives = 8
	objectBytes     = 112 // in memory
	// Adjacent spans share a listing up to these limits.
	sharedBytes, sharedTime = 4 << 20, 48 * time.Hour
)

// spanKey selects one span, or several small ones.
type spanKey struct {
	log   plog.ID
	first int64
	link  logobject.Link
	// erased makes readers list again after an erasure, so that they stop using the downloads of replaced objects.
	erased int64
}

func (r *Reader) spanAt(q *replica.RemoteRead, offset int64) spanKey {
	key := spanKey{log: q.ID, first: q.Range.Start}
	if r.o.Erased != nil {
		key.erased = r.o.Erased(q.ID)
	}
	var bytes, since int64
	for i, s := range q.Range.Spans {
		if i == 0 {
			since = s.Time
		} else if bytes+s.Bytes > sharedBytes || s.Time-since > sharedTime.Milliseconds() {
			if key.link.Next > offset {
				break
			}
			key.first, bytes, since = key.link.Next, 0, s.Time
		}
		key.link, bytes = s.Link, bytes+s.Bytes
	}
	return key
}

// listedSpan has the usable objects of a span, in the order of their ends.
type listedSpan struct {
	objects    []object
	unreadable error // as in logstore.Packed
}

// listSpan looks into the packs only if the separate objects leave a gap.
func (r *Reader) listSpan(ctx context.Context, span spanKey, rng remotelog.Range) (l listedSpan, _ error) {
	var packed logstore.Packed
	dir, began, end := directory(span.log), time.Now(), span.link.Next
	complete := func(separate []logstore.Object) (ok bool) {
		l.unreadable = packed.Unreadable
		l.objects, ok = usable(span, rng, logstore.Combine(separate, packed.Objects), end)
		return ok
	}
	for range 2 { // the first listing may have overlapped a merge
		separate, last, err := r.listSeparate(ctx, dir, span, rng)
		end = last
		if err != nil || complete(separate) {
			return l, err
		}
		packed, err = r.view.Packed(ctx, dir, began)
		if err != nil || complete(separate) {
			return l, err
		}
		began = time.Now()
	}
	return l, r.o.Check(ctx)
}

// listSeparate continues to the end of a later span if an object crosses the end of this one. A cluster can
// have merged that object while another one was being attached.
func (r *Reader) listSeparate(ctx context.Context, dir string, span spanKey, rng remotelog.Range) (objects []logstore.Object, end int64, _ error) {
	after, end, limit := fmt.Sprintf("%s%019d~", dir, span.first), span.link.Next, pageKeys
	if s, _ := rng.SpanAt(span.first); s.Link == span.link {
		limit = firstPageKeys
	}
	for ; ; limit = pageKeys {
		page, err := objstore.ListSorted(ctx, r.o.Store, dir, after, limit)
		for _, listed := range page {
			after = listed.Key
			parent, o, ok := logstore.ParseObject(listed)
			if !ok || parent != dir {
				continue
			} else if o.Key.Next > end && (o.Key.First >= end || o.Key.Next > rng.End()) {
				return objects, end, err
			} else if o.Key.Next > end {
				s, _ := rng.SpanAt(o.Key.Next - 1)
				end = s.Next
			}
			objects = append(objects, o)
		}
		if err != nil || len(page) < limit {
			return objects, end, err
		}
	}
}

// usable selects the objects of the range's chain among those that end at or below end.
func usable(span spanKey, rng remotelog.Range, listed []logstore.Object, end int64) (objects []object, complete bool) {
	chain, provenFrom := map[logobject.Link]bool{}, span.link.Next
	for _, s := range rng.Spans {
		chain[s.Link] = true
	}
	for _, o := range slices.Backward(listed) {
		k := o.Key
		if k.Next <= span.first || k.Next > end {
			continue
		}
		if chain[k.Link] {
			chain[logobject.Link{Next: k.First, Sum: k.ParentSum}] = true
		}
		if chain[k.Link] && k.Next >= provenFrom {
			provenFrom = min(provenFrom, k.First)
		}
		// The chain does not lead past a missing object. Before that, equal epochs at an offset prove equal records.
		if chain[k.Link] || k.Epoch == rng.EpochAt(k.Next-1) {
			objects = append(objects, object{span.log, k, o.Size, o.Pack, o.Position})
		}
	}
	slices.Reverse(objects)
	// An object of another chain is a substitute only at or before a gap.
	return slices.DeleteFunc(objects, func(o object) bool { return !chain[o.key.Link] && o.key.Next > provenFrom }), provenFrom <= span.first
}

// objectsAt returns objects of a listed span that have an offset. There are several after a retry or a repair.
func (r *Reader) objectsAt(l listedSpan, span spanKey, offset int64) (found []object, _ error) {
	objects, next := l.objects, span.link.Next
	for i, o := range objects[sort.Search(len(objects), func(i int) bool { return objects[i].key.Next > offset }):] {
		if len(found) > 0 && i >= maxAlternatives {
			break
		} else if o.key.First <= offset && o.key.Rewritten() { // it may replace a damaged object
			found = slices.Insert(found, 0, o)
		} else if o.key.First <= offset {
			found = append(found, o)
		}
		next = min(next, o.key.First)
	}
	if err := l.unreadable; len(found) == 0 && (logstore.Inaccessible(err) || errors.Is(err, objstore.ErrArchived)) {
		return nil, err
	} else if len(found) == 0 {
		return nil, damaged(offset, next, next, r.o.Store.String()+"/"+logstore.Where(directory(span.log), l.unreadable), "their object is missing")
	}
	return found, nil
}
