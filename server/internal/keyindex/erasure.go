package keyindex

import (
	"context"
	"errors"

	"github.com/chroniklog/chronik/storage/record"
)

// An erasure marker has an entry for each of its keys, under the complement of the key's hash. So the last marker of
// a key is found as quickly as its last record.

func (s *Set) markerHash(keyHash uint32) uint32 { return ^s.shorten(keyHash) }

// collectMarker adds the entries of a control batch that is an erasure marker.
func (x *Index) collectMarker(c *collection, batch []byte, offset int64) error {
	e, _, err := record.ParseErasure(batch)
	for _, d := range e.Keys {
		c.entries = append(c.entries, entry{order: orderOf(x.set.markerHash(d.Hash()), offset-c.from)})
		c.contents |= hasErasures
	}
	return err
}

// Erasures returns the first markers between two offsets, with about maxKeys keys, and the offset after them.
func (x *Index) Erasures(ctx context.Context, from, to int64, maxKeys int) (set *record.Erasures, next int64, err error) {
	set, next = new(record.Erasures), from
	for next < to && set.Len() < maxKeys {
		if r := x.list().at(next); r.file != nil && r.file.Contents&hasErasures == 0 {
			next = min(r.to, to)
			continue
		}
		batches, err := x.read(ctx, next, scanBytes, false)
		for err == nil && len(batches) > 0 && next < to {
			var h record.Header
			h, err = record.ParseHeader(batches)
			if err != nil {
				break
			}
			e, ok, bad := record.ParseErasure(batches[:h.Size()])
			if ok && h.BaseOffset < to {
				set.Add(h.BaseOffset, &e)
			}
			next, batches, err = min(h.NextOffset(), to), batches[h.Size():], bad
		}
		if err != nil {
			return nil, from, err
		}
	}
	return set, next, nil
}

// Suspects calls visit with ranges that contain all records between two offsets that a set of markers covers.
func (x *Index) Suspects(ctx context.Context, set *record.Erasures, from, to int64, visit func(from, to int64)) (err error) {
	l := x.newLookup(false)
	for rest := (span{max(from, l.bounds.Start), to}); err == nil && rest.len() > 0; {
		part := l.runAt(rest.from)
		err = l.suspectsIn(ctx, set, part, part.within(rest), visit)
		switch {
		case errors.Is(err, errDropped), errors.Is(err, errGap) && l.fill(ctx, part):
			err = nil
			continue
		case errors.Is(err, errGap):
			visit(rest.from, min(part.to, to))
			err = nil
		}
		rest.from = part.to
	}
	return l.end(err)
}

func (l *lookup) suspectsIn(ctx context.Context, set *record.Erasures, r run, in span, visit func(from, to int64)) error {
	for _, k := range set.Keys() {
		for s := in.within(span{0, k.Offset}); s.len() > 0; {
			more, err := l.find(ctx, r, l.x.set.shorten(k.Digest.Hash()), s, false)
			if err != nil {
				return err
			}
			for _, h := range l.hits {
				visit(h.offset, h.offset+1)
				s.from = h.offset + 1
			}
			if !more {
				break
			}
		}
	}
	return context.Cause(ctx)
}

// MayHave is false only if no record or marker below an offset has ever had one of the keys. It builds no file.
func (x *Index) MayHave(ctx context.Context, keys []record.KeyDigest, to int64) (found bool) {
	l := x.newLookup(false)
	found = l.bounds.Start > 0 // files, objects and dead letters can outlast the records that are gone
	for rest := (span{l.bounds.Start, to}); !found && rest.len() > 0; {
		part := l.runAt(rest.from)
		for _, d := range keys {
			for _, hash := range []uint32{x.set.shorten(d.Hash()), x.set.markerHash(d.Hash())} {
				_, err := l.find(ctx, part, hash, part.within(rest), true)
				found = found || err != nil || len(l.hits) > 0
			}
		}
		rest.from = part.to
	}
	return l.end(nil) != nil || found
}
