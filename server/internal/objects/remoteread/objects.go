package remoteread

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"sort"
	"strings"

	"github.com/google/uuid"

	"github.com/chroniklog/chronik/server/internal/objects/logobject"
	"github.com/chroniklog/chronik/server/internal/objects/remotelog"
	"github.com/chroniklog/chronik/server/internal/objects/storestatus"
	"github.com/chroniklog/chronik/storage/plog"
)

// This file downloads and verifies the three things that a read needs: the listing of a span,
// the footer of an object, and a chunk of its batches.

const (
	firstPageKeys   = 32
	pageKeys        = 1000
	maxAlternatives = 8
	objectBytes     = 96 // in memory
	// footerGuess covers the footer of a full object, unless it has many aborted transactions.
	footerGuess = 16 << 10
)

// object is an object of a partition.
type object struct {
	log  plog.ID
	key  logobject.Key
	size int64
}

func directory(id plog.ID) string { return logobject.Dir(uuid.UUID(id.Topic).String(), id.Partition) }

func (o object) name() string { return directory(o.log) + o.key.String() }

// damaged returns the error for offsets from first to next-1. A restore point needs whole objects, so a trim
// must reach end.
func damaged(first, next, end int64, where, why string) error {
	return damageError(fmt.Sprintf("offsets %d to %d cannot be read from %s: %s; restore the object, copy the intact records with chronik topic "+
		"restore --as NAME --allow-gaps, or give up these and all earlier records with a trim to offset %d",
		first, next-1, where, why, end))
}

type damageError string

func (e damageError) Error() string { return string(e) }

func (damageError) Is(target error) bool {
	return target == plog.ErrCorrupt || target == storestatus.ErrDamaged
}

func (r *Reader) damagedObject(o object, first, next int64, why string) error {
	return damaged(first, next, o.key.Next, r.o.Store.String()+"/"+o.name(), why)
}

type spanKey struct {
	log   plog.ID
	first int64
	link  logobject.Link
}

// listSpan returns the usable objects of a span, in the order of their ends.
func (r *Reader) listSpan(ctx context.Context, span spanKey, rng remotelog.Range) (objects []object, _ error) {
	var keys []logobject.Key
	dir, sizes := directory(span.log), map[logobject.Key]int64{}
	after, last := fmt.Sprintf("%s%019d~", dir, span.first), fmt.Sprintf("%s%019d~", dir, span.link.Next)
	for limit := firstPageKeys; after < last; limit = pageKeys {
		page, err := r.o.Store.List(ctx, dir, after, limit)
		if err != nil {
			return nil, err
		}
		for _, o := range page {
			if o.Key <= after {
				return nil, errors.New("the listing is not sorted: test the store with chronik storage check")
			}
			if k, ok := logobject.ParseKey(strings.TrimPrefix(o.Key, dir)); ok && o.Key < last {
				keys, sizes[k] = append(keys, k), o.Size
			}
			after = o.Key
		}
		if len(page) < limit {
			break
		}
	}
	complete := logobject.NewListing(keys).First(span.link)
	if complete > span.first {
		if err := r.o.Check(ctx); err != nil {
			return nil, err
		}
	}
	chain := map[logobject.Link]bool{span.link: true}
	for _, k := range slices.Backward(keys) {
		if chain[k.Link] {
			chain[logobject.Link{Next: k.First, Sum: k.ParentSum}] = true
		}
		// The chain does not lead past a missing object. Before that, equal epochs at an offset prove equal records.
		if chain[k.Link] || k.Next <= complete && k.Epoch == rng.EpochAt(k.Next-1) {
			objects = append(objects, object{span.log, k, sizes[k]})
		}
	}
	slices.Reverse(objects)
	return objects, nil
}

// objectsAt returns objects of a listed span that have an offset. There are several after a retry or a repair.
func (r *Reader) objectsAt(objects []object, span spanKey, offset int64) (found []object, _ error) {
	next := span.link.Next
	for i, o := range objects[sort.Search(len(objects), func(i int) bool { return objects[i].key.Next > offset }):] {
		if len(found) > 0 && i >= maxAlternatives {
			break
		} else if o.key.First <= offset {
			found = append(found, o)
		}
		next = min(next, o.key.First)
	}
	if len(found) == 0 {
		return nil, damaged(offset, next, next, r.o.Store.String()+"/"+directory(span.log), "their object is missing")
	}
	return found, nil
}

// fetch fills buf with the bytes of an object from a position on.
func (r *Reader) fetch(ctx context.Context, o object, position int64, buf []byte) error {
	body, err := r.o.Store.GetRange(ctx, o.name(), position, int64(len(buf)))
	if errors.Is(err, fs.ErrNotExist) {
		return cmp.Or(r.o.Check(ctx), r.damagedObject(o, o.key.First, o.key.Next, "the object is missing"))
	} else if err != nil {
		return err
	}
	defer body.Close()
	_, err = io.ReadFull(body, buf)
	return err
}

func (r *Reader) readFooter(ctx context.Context, o object) (*logobject.Footer, error) {
	invalid := func() error {
		return r.damagedObject(o, o.key.First, o.key.Next, "the object is truncated, or its footer is damaged")
	}
	if o.size < logobject.TrailerBytes {
		return nil, invalid()
	}
	end := make([]byte, min(o.size, footerGuess))
	if err := r.fetch(ctx, o, o.size-int64(len(end)), end); err != nil {
		return nil, err
	}
	t, err := logobject.ParseTrailer(end)
	size := t.FooterBytes()
	if err != nil || int64(t.BatchBytes)+size != o.size {
		return nil, invalid()
	}
	if size > int64(len(end)) {
		end = make([]byte, size)
		if err := r.fetch(ctx, o, int64(t.BatchBytes), end); err != nil {
			return nil, err
		}
	}
	f, err := logobject.ParseFooter(end[int64(len(end))-size:])
	if err != nil || !f.Describes(o.key) {
		return nil, invalid()
	}
	return f, nil
}

// chunkKey selects the blocks from first to end-1 of an object. A block begins at an index entry.
type chunkKey struct {
	object
	first, end int
}

// chunkAround returns the blocks that begin in the same aligned range of the given size as one block.
func chunkAround(o object, f *logobject.Footer, block int, size uint32) chunkKey {
	n := f.Index[block].Position / size
	return chunkKey{
		o, sort.Search(block, func(i int) bool { return f.Index[i].Position/size >= n }),
		sort.Search(len(f.Index), func(i int) bool { return f.Index[i].Position/size > n }),
	}
}

// chunk has the batches of some blocks.
type chunk struct {
	data    []byte
	damaged []int // blocks, in order
}

func (r *Reader) readChunk(ctx context.Context, k chunkKey, f *logobject.Footer) (c chunk, err error) {
	base := f.Index[k.first].Position
	c.data = r.buffers.get(int(f.Boundary(k.key, k.end).Position - base))
	if err := r.fetch(ctx, k.object, int64(base), c.data); err != nil {
		r.buffers.put(c.data)
		return chunk{}, err
	}
	for i := k.first; i < k.end; i++ {
		from, to := f.Index[i], f.Boundary(k.key, i+1)
		if logobject.Sum(from.Sum, c.data[from.Position-base:to.Position-base]) != to.Sum {
			c.damaged = append(c.damaged, i)
		}
	}
	return c, nil
}
