package logstore

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"strings"
	"time"

	"github.com/chroniklog/chronik/server/internal/objects/logobject"
	"github.com/chroniklog/chronik/server/internal/objects/objstore"
	"github.com/chroniklog/chronik/server/internal/objects/pack"
)

// Log is an immutable listing of one partition.
type Log struct {
	Dir string
	// Copies has every stored copy, in the order of Combine.
	Copies []Object
	// Keys has each object once, and Sizes the size of the copy that is read.
	Keys       []logobject.Key
	Sizes      map[logobject.Key]int64
	Unreadable error // as in Packed

	view   *View
	listed time.Time
}

// List sees the objects of a logobject.Dir that were written before since, which may be zero.
func (v *View) List(ctx context.Context, dir string, since time.Time) (*Log, error) {
	return v.list(ctx, dir, since, false)
}

// ListOwn is List for a leader, which wrote most packs of its chain. It omits other packs if the chain is whole without them.
func (v *View) ListOwn(ctx context.Context, dir string, chain logobject.Ref, since time.Time) (*Log, error) {
	if !chain.Empty() {
		if l, err := v.list(ctx, dir, since, true); err != nil || l.Whole().Check(chain) == nil {
			return l, err
		}
	}
	return v.List(ctx, dir, since)
}

func (v *View) list(ctx context.Context, dir string, since time.Time, onlyKnown bool) (*Log, error) {
	packed, err := v.packed(ctx, dir, since, onlyKnown) // first, because records move only out of packs
	if err != nil {
		return nil, err
	}
	separate, err := v.listSeparate(ctx, dir, packed.listed)
	return v.Join(dir, separate, packed), err
}

// Join is List for a caller that has listed the separate objects.
func (v *View) Join(dir string, separate []Object, packed Packed) *Log {
	l := &Log{Dir: dir, Copies: Combine(separate, packed.Objects), view: v, Unreadable: packed.Unreadable, listed: packed.listed}
	l.Sizes = make(map[logobject.Key]int64, len(l.Copies))
	for i, o := range l.Copies {
		if i == 0 || l.Copies[i-1].Key != o.Key {
			l.Keys, l.Sizes[o.Key] = append(l.Keys, o.Key), o.Size
		}
	}
	return l
}

// ListChain is List, but it confirms a gap in a chain with another listing, and fails if an inaccessible pack may fill it.
func (v *View) ListChain(ctx context.Context, dir string, ref logobject.Ref, since time.Time) (*Log, error) {
	l, err := v.List(ctx, dir, since)
	if err == nil && l.Whole().Check(ref) != nil {
		l, err = v.List(ctx, dir, time.Now())
	}
	if err == nil && Inaccessible(l.Unreadable) && l.Whole().Check(ref) != nil {
		return nil, l.Unreadable
	}
	return l, err
}

// Whole omits the truncated objects.
func (l *Log) Whole() *logobject.Listing {
	return logobject.NewListing(logobject.DropTruncated(l.Keys, l.Sizes))
}

// InPacks reports whether any object is in a pack.
func (l *Log) InPacks() bool {
	return slices.ContainsFunc(l.Copies, func(o Object) bool { return o.Pack != "" })
}

// Where ends the error about a missing object.
func (l *Log) Where() string { return Where(l.Dir, l.Unreadable) }

// Where is Log.Where for the error Packed.Unreadable.
func Where(dir string, unreadable error) string {
	if unreadable != nil {
		return fmt.Sprintf("%s (a pack that may have it is unreadable: %v)", dir, unreadable)
	}
	return dir + " or " + pack.Root
}

// CopiesOf returns the copies of an object. The first is the one that is read.
func (l *Log) CopiesOf(k logobject.Key) []Object {
	first, _ := slices.BinarySearchFunc(l.Copies, k, func(o Object, k logobject.Key) int { return o.Key.Compare(k) })
	end := first
	for end < len(l.Copies) && l.Copies[end].Key == k {
		end++
	}
	return l.Copies[first:end]
}

// Object returns the copy that is read. One that is not listed is taken to be separate.
func (l *Log) Object(k logobject.Key) Object {
	if copies := l.CopiesOf(k); len(copies) > 0 {
		return copies[0]
	}
	return Object{Key: k}
}

// Location names an object in errors.
func (l *Log) Location(k logobject.Key) string { return l.Object(k).Location(l.Dir) }

// Open reads an object. The error matches fs.ErrNotExist if it was deleted or merged.
func (l *Log) Open(ctx context.Context, k logobject.Key) (io.ReadCloser, error) {
	if l.Object(k).Pack == "" {
		return l.view.store.GetRange(ctx, l.Dir+k.String(), 0, -1)
	}
	content, err := l.Read(ctx, k)
	return io.NopCloser(bytes.NewReader(content)), err
}

// Read is Open into memory.
func (l *Log) Read(ctx context.Context, k logobject.Key) ([]byte, error) {
	return l.read(ctx, k, l.view.scope >= Topics)
}

// Reread is Read without the blocks in memory, which may have been damaged in transit.
func (l *Log) Reread(ctx context.Context, k logobject.Key) ([]byte, error) {
	return l.read(ctx, k, false)
}

func (l *Log) read(ctx context.Context, k logobject.Key, inBlocks bool) ([]byte, error) {
	v := l.view
	for moves := 0; ; moves++ {
		content, err := v.read(ctx, l.Dir, l.Object(k), inBlocks)
		if !errors.Is(err, fs.ErrNotExist) || l.Object(k).Pack == "" || moves == maxMoves {
			return content, err
		}
		packed, listErr := v.Packed(ctx, l.Dir, l.listed)
		if listErr != nil {
			return nil, listErr
		}
		l = v.Join(l.Dir, nil, packed)
		if len(l.CopiesOf(k)) == 0 {
			return nil, err
		}
	}
}

func (v *View) read(ctx context.Context, dir string, o Object, inBlocks bool) ([]byte, error) {
	switch {
	case o.Size == 0:
		return []byte{}, nil
	case o.Pack == "":
		return v.readRange(ctx, dir+o.Key.String(), 0, o.Size)
	case !inBlocks:
		return v.readRange(ctx, o.Pack, o.Position, o.Size)
	}
	data, err := v.blocks.get(ctx, block{o.Pack, o.from, o.to}, time.Time{}, func() ([]byte, int, error) {
		data, err := v.readRange(ctx, o.Pack, int64(o.from), int64(o.to-o.from))
		return data, len(data), err
	})
	if err != nil {
		return nil, err
	}
	return bytes.Clone(data[o.Position-int64(o.from):][:o.Size]), nil // a slice would keep the whole block
}

// ReadRange reads a part of an object by the name that it has, or would have, as a separate object.
func (l *Log) ReadRange(ctx context.Context, name string, offset, length int64) ([]byte, error) {
	k, _ := logobject.ParseKey(strings.TrimPrefix(name, l.Dir))
	if l.Object(k).Pack == "" {
		return l.view.readRange(ctx, name, offset, length)
	}
	content, err := l.Read(ctx, k)
	if err != nil {
		return nil, err
	}
	return objstore.ReadBody(io.NopCloser(io.NewSectionReader(bytes.NewReader(content), offset, length)), length)
}
