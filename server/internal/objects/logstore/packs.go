package logstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/chroniklog/chronik/server/internal/objects/logobject"
	"github.com/chroniklog/chronik/server/internal/objects/objstore"
	"github.com/chroniklog/chronik/server/internal/objects/pack"
)

const (
	indexBytes                = 32 << 20
	sectionBytes, memberBytes = 112, 64 // in memory
	parallelIndexes           = 128
	maxBlock                  = 1 << 20
	// maxMoves limits how often a read follows an object that the controller moves.
	maxMoves = 8
)

// Indexes keeps the indexes of packs for several views. It is safe for concurrent use.
type Indexes struct {
	cache *cache[objstore.Object, index]
}

// NewIndexes returns an empty cache.
func NewIndexes() *Indexes { return &Indexes{newCache[objstore.Object, index](indexBytes)} }

// Expire forgets the indexes that were read before a time, because they may have been damaged since.
func (x *Indexes) Expire(before time.Time) { x.cache.expire(before) }

// Add takes the index of a pack that was just written from its parts.
func (x *Indexes) Add(ctx context.Context, name pack.Name, parts [][]byte) {
	key := objstore.Object{Key: name.String()}
	for _, part := range parts {
		key.Size += int64(len(part))
	}
	_, _ = x.cache.get(ctx, key, time.Time{}, func() (index, int, error) { return parseIndex(name, parts[0]) }) // a reader repeats a failure
}

func indexKey(p pack.Info) objstore.Object {
	return objstore.Object{Key: p.Key, Size: p.Size, Archived: p.Archived}
}

func parseIndex(name pack.Name, data []byte) (_ index, bytes int, _ error) {
	x, err := pack.ParseIndex(name, data)
	return index{Index: x}, len(x)*sectionBytes + int(name.Members)*memberBytes, err
}

type index struct {
	pack.Index
	unreadable error
	retryAt    time.Time // a failure that took long is not repeated for every listing
}

type packList struct {
	packs  []pack.Info // the newest first
	ended  time.Time
	window uint32 // of a block with several partitions
}

func (v *View) listPacks(ctx context.Context, since time.Time) (*packList, error) {
	return v.packs.get(ctx, struct{}{}, since, func() (*packList, int, error) {
		l := &packList{}
		err := objstore.Walk(ctx, v.store, pack.Root, "", func(o objstore.Object) error {
			if name, ok := pack.ParseName(o.Key); ok {
				l.packs = append(l.packs, pack.Info{Name: name, Key: o.Key, Size: o.Size, Archived: o.Archived})
			}
			return nil
		})
		slices.SortStableFunc(l.packs, func(a, b pack.Info) int { return cmp.Compare(b.Time, a.Time) })
		// Each pack that covers a partition keeps a block in memory for the next one.
		l.ended, l.window = time.Now(), uint32(min(blockBytes/(3*len(pack.Deepest(l.packs))+1), maxBlock))
		return l, 0, err
	})
}

// Packs lists the packs.
func (v *View) Packs(ctx context.Context) ([]pack.Info, error) {
	l, err := v.listPacks(ctx, time.Time{})
	if err != nil {
		return nil, err
	}
	return slices.Clone(l.packs), nil
}

// loadIndex blames an error on the pack only if it repeats while another object is readable.
func (v *View) loadIndex(ctx context.Context, p pack.Info) (x index, bytes int, err error) {
	began := time.Now()
	for range 2 {
		x, bytes, err = v.readIndex(ctx, p)
		if err == nil {
			return x, bytes, nil
		} else if _, failure := v.readRange(ctx, logobject.FormatKey, 0, 1); failure != nil {
			return x, 0, err
		}
	}
	x = index{unreadable: err}
	if errors.Is(err, objstore.ErrUnavailable) {
		x.retryAt = time.Now().Add(5 * time.Since(began))
	}
	return x, 0, nil
}

func (v *View) readIndex(ctx context.Context, p pack.Info) (index, int, error) {
	size := int64(p.IndexBytes)
	for _, position := range []int64{0, p.Size - size} {
		if p.Size < size {
			break
		}
		data, err := v.readRange(ctx, p.Key, position, size)
		if objstore.Lost(err) {
			return index{unreadable: err}, 0, nil
		} else if err != nil {
			return index{}, 0, err
		}
		if x, bytes, err := parseIndex(p.Name, data); err == nil {
			return x, bytes, nil
		}
	}
	return index{unreadable: fmt.Errorf("%s: %w", p.Key, pack.ErrIndex)}, 0, nil
}

func (v *View) readIndexes(ctx context.Context, l *packList, packs []pack.Info) ([]index, error) {
	indexes := make([]index, len(packs))
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(parallelIndexes)
	for i, p := range packs {
		g.Go(func() (err error) {
			key := indexKey(p)
			load := func() (index, int, error) { return v.loadIndex(ctx, p) }
			indexes[i], err = v.indexes.cache.get(ctx, key, time.Time{}, load)
			if indexes[i].unreadable != nil && time.Now().After(indexes[i].retryAt) { // it may have been brought back
				indexes[i], err = v.indexes.cache.get(ctx, key, l.ended, load)
			}
			return err
		})
	}
	return indexes, g.Wait()
}

// EachPack calls visit with every pack. The index of an unreadable one is nil.
func (v *View) EachPack(ctx context.Context, visit func(pack.Info, pack.Index)) error {
	l, err := v.listPacks(ctx, time.Time{})
	if err != nil {
		return err
	}
	for packs := range slices.Chunk(l.packs, parallelIndexes/4) {
		indexes, err := v.readIndexes(ctx, l, packs)
		if err != nil {
			return err
		}
		for i, p := range packs {
			visit(p, indexes[i].Index)
		}
	}
	return nil
}

// Packed is what the packs have of one partition.
type Packed struct {
	Objects []Object
	// Unreadable is the error of a pack that may have more.
	Unreadable error
	listed     time.Time
}

// Inaccessible reports whether Packed.Unreadable says nothing about the pack's content, so that a gap proves no loss.
func Inaccessible(unreadable error) bool {
	return unreadable != nil && !objstore.Lost(unreadable) && !errors.Is(unreadable, pack.ErrIndex)
}

// Packed sees the packs that were written before since, which may be zero.
func (v *View) Packed(ctx context.Context, dir string, since time.Time) (Packed, error) {
	return v.packed(ctx, dir, since, false)
}

func (v *View) packed(ctx context.Context, dir string, since time.Time, onlyKnown bool) (found Packed, _ error) {
	for moves := 0; ; moves++ {
		l, err := v.listPacks(ctx, since)
		if err != nil {
			return found, err
		}
		var packs []pack.Info
		for _, p := range l.packs {
			if p.Covers(dir) && (!onlyKnown || v.indexes.cache.has(indexKey(p))) {
				packs = append(packs, p)
			}
		}
		indexes, err := v.readIndexes(ctx, l, packs)
		if err != nil {
			return found, err
		}
		if moves < maxMoves && slices.ContainsFunc(indexes, func(x index) bool { return errors.Is(x.unreadable, fs.ErrNotExist) }) {
			since = l.ended
			continue
		}
		for i, x := range indexes {
			if found.Unreadable == nil || Inaccessible(x.unreadable) {
				found.Unreadable = x.unreadable
			}
			if section, ok := x.Find(dir); ok {
				found.Objects = v.appendMembers(found.Objects, packs[i], x.Index, section, l.window)
			}
		}
		slices.SortStableFunc(found.Objects, func(a, b Object) int { return cmp.Or(a.Key.Compare(b.Key), cmp.Compare(b.Size, a.Size)) })
		found.listed = l.ended
		return found, nil
	}
}

// block is a range of a pack. Blocks do not overlap, so no byte is downloaded twice.
type block struct {
	pack     string
	from, to uint32
}

// appendMembers shortens the members of a truncated pack, whose keys still link their neighbors.
func (v *View) appendMembers(objects []Object, p pack.Info, x pack.Index, section int, window uint32) []Object {
	from, to, shared := v.sharedBlock(x, section, window)
	members := x[section].Members
	for i, m := range members {
		if !shared && m.End() > to {
			from, to = m.Position, m.End()
			for j := i + 1; j < len(members) && members[j].End()-from <= maxBlock; j++ {
				to = members[j].End()
			}
		}
		objects = append(objects, Object{
			Key: m.Key, Size: max(min(int64(m.End()), p.Size)-int64(m.Position), 0), Archived: p.Archived,
			Pack: p.Key, Position: int64(m.Position), from: from, to: uint32(min(int64(to), p.Size)),
		})
	}
	return objects
}

// sharedBlock returns the adjacent small sections that begin in the same window as one, if that is small too.
func (v *View) sharedBlock(x pack.Index, section int, window uint32) (from, to uint32, ok bool) {
	start, _ := x[section].Range()
	topic := logobject.TopicDir(x[section].Dir)
	joins := func(i int) bool {
		from, to := x[i].Range()
		return to-from < window/4 && from/window == start/window && (v.scope == Everything || logobject.TopicDir(x[i].Dir) == topic)
	}
	if v.scope < Topics || !joins(section) {
		return 0, 0, false
	}
	first, last := section, section
	for first > 0 && joins(first-1) {
		first--
	}
	for last+1 < len(x) && joins(last+1) {
		last++
	}
	from, _ = x[first].Range()
	_, to = x[last].Range()
	return from, to, true
}
