// Package keyfile stores entries in immutable files that are sorted by the hash of a key. A file costs memory only
// for its Bloom filter, which can shrink, and a file descriptor only during a read.
//
// A file is a sequence of blocks and then their index. Integers are little-endian:
//
//	entry of a block:    8 bytes hash, varint rank, uvarint length, value
//	entry of the index:  8 bytes hash and 8 bytes rank of the block's last entry, 4 bytes length, 4 bytes CRC-32C
//
// The index's position and checksum stay in memory, so every byte that is read is verified against what this
// process wrote. Files hold derived data: they are not synced, and another process cannot open them.
package keyfile

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"math"
	"path"
	"slices"
	"sync/atomic"

	"github.com/chroniklog/chronik/storage/binread"
	"github.com/chroniklog/chronik/storage/vfs"
)

const (
	blockBytes      = 8 << 10
	indexEntryBytes = 24
)

// ErrUnreadable means that a file is missing or damaged, or that reading it failed.
var ErrUnreadable = errors.New("key file is unreadable")

// Entry is one value of a key. Different keys can have the same hash, so the value must identify its key.
type Entry struct {
	Hash  uint64 // must be uniformly distributed
	Rank  int64  // orders the entries of one hash
	Value []byte
}

// position is the place of an entry in the order of a file.
type position struct {
	hash uint64
	rank int64
}

func (p position) compare(q position) int {
	if p.hash != q.hash {
		return cmp.Compare(p.hash, q.hash)
	}
	return cmp.Compare(p.rank, q.rank)
}

// Builder collects the entries of a file in memory, in any order. The zero value is empty.
type Builder struct {
	entries []builtEntry
	values  []byte
}

type builtEntry struct {
	position
	from, to uint32 // the range of its value in Builder.values
}

// Grow reserves room for more entries, whose values have the given total size.
func (b *Builder) Grow(entries, bytes int) {
	b.entries, b.values = slices.Grow(b.entries, entries), slices.Grow(b.values, bytes)
}

// Add copies an entry. A file must stay below 4 GiB.
func (b *Builder) Add(e Entry) {
	from := len(b.values)
	b.values = append(b.values, e.Value...)
	b.entries = append(b.entries, builtEntry{position{e.Hash, e.Rank}, uint32(from), uint32(len(b.values))})
}

// Size estimates the bytes of the file.
func (b *Builder) Size() int64 { return int64(len(b.values) + 14*len(b.entries)) }

// Write creates the file, and its directory if that is missing. It leaves no file if it fails.
func (b *Builder) Write(fsys vfs.FS, name string) (*File, error) {
	slices.SortFunc(b.entries, func(x, y builtEntry) int { return x.compare(y.position) })
	data, filter := make([]byte, 0, b.Size()+b.Size()/128), newFilter(len(b.entries))
	var index []byte
	start := 0
	for i, e := range b.entries {
		filter.add(e.hash)
		data = binary.AppendVarint(binary.LittleEndian.AppendUint64(data, e.hash), e.rank)
		data = append(binary.AppendUvarint(data, uint64(e.to-e.from)), b.values[e.from:e.to]...)
		if block := data[start:]; len(block) >= blockBytes || i == len(b.entries)-1 {
			index = binary.LittleEndian.AppendUint64(index, e.hash)
			index = binary.LittleEndian.AppendUint64(index, uint64(e.rank))
			index = binary.LittleEndian.AppendUint32(index, uint32(len(block)))
			index = binary.LittleEndian.AppendUint32(index, checksum(block))
			start = len(data)
		}
	}
	f := &File{fs: fsys, name: name, indexAt: int64(len(data)), indexBytes: uint32(len(index)), indexSum: checksum(index)}
	f.filter.Store(filter)
	if err := create(fsys, name, append(data, index...)); err != nil {
		return nil, err
	}
	return f, nil
}

func create(fsys vfs.FS, name string, data []byte) error {
	out, err := fsys.Create(name)
	if errors.Is(err, fs.ErrNotExist) {
		if err := fsys.MkdirAll(path.Dir(name)); err != nil {
			return err
		}
		out, err = fsys.Create(name)
	}
	if err != nil {
		return err
	}
	_, err = out.WriteAt(data, 0)
	if err := errors.Join(err, out.Close()); err != nil {
		return errors.Join(err, fsys.Remove(name))
	}
	return nil
}

func checksum(b []byte) uint32 { return crc32.Checksum(b, crc32.MakeTable(crc32.Castagnoli)) }

// File is a written file. It is safe for concurrent use.
type File struct {
	fs                   vfs.FS
	name                 string
	indexAt              int64
	indexBytes, indexSum uint32
	filter               atomic.Pointer[filter] // nil once it has shrunk to nothing
}

// Size returns the bytes of the file.
func (f *File) Size() int64 { return f.indexAt + int64(f.indexBytes) }

// Remove deletes the file, if it still exists.
func (f *File) Remove() error {
	if err := f.fs.Remove(f.name); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// Find calls visit, in order and until it returns false, for the entries of a hash whose rank is between low and
// high inclusive. visit must not retain the value. Errors wrap ErrUnreadable.
func (f *File) Find(hash uint64, low, high int64, visit func(Entry) bool) error {
	return f.read(position{hash, low}, position{hash, high}, visit)
}

// Scan is like Find for all entries.
func (f *File) Scan(visit func(Entry) bool) error {
	return f.read(position{0, math.MinInt64}, position{math.MaxUint64, math.MaxInt64}, visit)
}

func (f *File) read(low, high position, visit func(Entry) bool) error {
	in, err := f.fs.OpenRead(f.name)
	if err == nil {
		err = errors.Join(f.readBlocks(in, low, high, visit), in.Close())
	}
	if err != nil {
		return fmt.Errorf("%w: %s: %w", ErrUnreadable, f.name, err)
	}
	return nil
}

func (f *File) readBlocks(in vfs.File, low, high position, visit func(Entry) bool) error {
	index := make([]byte, f.indexBytes)
	if err := readVerified(in, index, f.indexAt, f.indexSum); err != nil {
		return err
	}
	var block []byte
	var end int64
	for e := range slices.Chunk(index, indexEntryBytes) {
		last := position{binary.LittleEndian.Uint64(e), int64(binary.LittleEndian.Uint64(e[8:]))}
		start, size := end, int(binary.LittleEndian.Uint32(e[16:]))
		end += int64(size)
		if last.compare(low) < 0 {
			continue
		}
		block = slices.Grow(block[:0], size)[:size]
		if err := readVerified(in, block, start, binary.LittleEndian.Uint32(e[20:])); err != nil {
			return err
		}
		if more, err := visitBlock(block, low, high, visit); !more {
			return err
		}
	}
	return nil
}

func readVerified(in vfs.File, b []byte, at int64, sum uint32) error {
	if n, err := in.ReadAt(b, at); n < len(b) {
		return err
	}
	if checksum(b) != sum {
		return fmt.Errorf("bad checksum at byte %d", at)
	}
	return nil
}

// visitBlock visits the entries from low to high, and reports whether the next block may have more.
func visitBlock(block []byte, low, high position, visit func(Entry) bool) (more bool, err error) {
	for r := binread.New(block); r.Len() > 0; {
		hash, rank, value := r.Take(8), r.Varint(), r.Bytes()
		if r.Failed() {
			return false, r.Err(ErrUnreadable)
		}
		p := position{binary.LittleEndian.Uint64(hash), rank}
		if p.compare(high) > 0 || p.compare(low) >= 0 && !visit(Entry{p.hash, rank, value}) {
			return false, nil
		}
	}
	return true, nil
}
