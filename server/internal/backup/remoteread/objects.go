package remoteread

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"sort"
	"time"

	"github.com/google/uuid"

	"github.com/chroniklog/chronik/server/internal/objects/logobject"
	"github.com/chroniklog/chronik/server/internal/objects/logstore"
	"github.com/chroniklog/chronik/server/internal/objects/storestatus"
	"github.com/chroniklog/chronik/storage/plog"
)

// This file downloads and verifies the footer of an object, and a chunk of its batches.

// footerGuess covers the footer of a full object, unless it has many aborted transactions.
const footerGuess = 16 << 10

// object is a stored copy of a partition's object.
type object struct {
	log      plog.ID
	key      logobject.Key
	size     int64
	pack     string // empty for a separate object
	position int64
}

// small reports whether the object has only one block. One request then reads it with its footer.
func (o object) small() bool { return o.size <= smallChunk }

func directory(id plog.ID) string { return logobject.Dir(uuid.UUID(id.Topic).String(), id.Partition) }

func (o object) name() string { return cmp.Or(o.pack, directory(o.log)+o.key.String()) }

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

// vanishedError is for a listed object that no longer exists. It is final only if a later listing has no replacement.
type vanishedError struct {
	error
	at time.Time
}

func (e vanishedError) Unwrap() error { return e.error }

func (r *Reader) invalidFooter(o object) error {
	return r.damagedObject(o, o.key.First, o.key.Next, "the object is truncated, or its footer is damaged")
}

func (r *Reader) damagedObject(o object, first, next int64, why string) error {
	location := logstore.Object{Key: o.key, Pack: o.pack, Position: o.position}.Location(directory(o.log))
	return damaged(first, next, o.key.Next, r.o.Store.String()+"/"+location, why)
}

// fetch fills buf with the bytes of an object from a position on.
func (r *Reader) fetch(ctx context.Context, o object, position int64, buf []byte) error {
	body, err := r.o.Store.GetRange(ctx, o.name(), o.position+position, int64(len(buf)))
	if err == nil {
		_, err = io.ReadFull(body, buf)
		body.Close()
	}
	if errors.Is(err, fs.ErrNotExist) { // also from the body, if the download has resumed after the object was merged
		return cmp.Or(r.o.Check(ctx), error(vanishedError{r.damagedObject(o, o.key.First, o.key.Next, "the object is missing"), time.Now()}))
	}
	return err
}

func (r *Reader) readFooter(ctx context.Context, o object) (*logobject.Footer, error) {
	end := make([]byte, min(o.size, footerGuess))
	if err := r.fetch(ctx, o, o.size-int64(len(end)), end); err != nil {
		return nil, err
	}
	t, err := logobject.ParseTrailer(end)
	size := t.FooterBytes()
	if err != nil || int64(t.BatchBytes)+size != o.size {
		return nil, r.invalidFooter(o)
	}
	if size > int64(len(end)) {
		end = make([]byte, size)
		if err := r.fetch(ctx, o, int64(t.BatchBytes), end); err != nil {
			return nil, err
		}
	}
	f, err := logobject.ParseFooter(end[int64(len(end))-size:])
	if err != nil || !f.Describes(o.key) {
		return nil, r.invalidFooter(o)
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
	damaged []int             // blocks, in order
	footer  *logobject.Footer // of a small object
}

func (r *Reader) readChunk(ctx context.Context, k chunkKey, f *logobject.Footer) (c chunk, err error) {
	if k.small() {
		return r.readSmall(ctx, k.object)
	}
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

// readSmall returns the only chunk of a small object.
func (r *Reader) readSmall(ctx context.Context, o object) (c chunk, err error) {
	if o.size < logobject.TrailerBytes {
		return c, r.invalidFooter(o)
	}
	c.data = r.buffers.get(int(o.size))
	err = r.fetch(ctx, o, 0, c.data)
	if t, _ := logobject.ParseTrailer(c.data); err == nil {
		c.footer, _ = logobject.ParseFooter(c.data[min(int64(t.BatchBytes), o.size):])
	}
	if c.footer == nil || !c.footer.Describes(o.key) || len(c.footer.Index) != 1 {
		r.buffers.put(c.data)
		return chunk{}, cmp.Or(err, r.invalidFooter(o))
	}
	if logobject.Sum(o.key.ParentSum, c.data[:c.footer.BatchBytes]) != o.key.ContentSum() {
		c.damaged = []int{0}
	}
	return c, nil
}
