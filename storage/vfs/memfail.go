package vfs

import (
	"io/fs"
	"maps"
	"slices"
)

// What Linux does when it can't write a page back: the page counts as clean.
// The error is told once to everybody who has the file open, at the next sync,
// and to every Tree; then syncs write nothing and succeed. Readers see the bytes
// for as long as the page stays in the cache, and the disk may never have them.

// pageBytes is the unit of the page cache.
const pageBytes = 4096

// stale is the numbers of the pages that are clean though the disk may not have
// them.
type stale map[int64]struct{}

// LoseWrites makes the writing back of everything that was not synced fail, for
// the files that match glob as in Rule, as it may at any time. A file that
// nobody has open forgets the error.
func (m *Mem) LoseWrites(glob string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.root.eachNamed("", func(name string, n *memNode) {
		if matches(glob, name) {
			m.lose(n)
		}
	})
}

// DropCaches makes readers see what the disk has: the pages that could not be
// written back are as they were before.
func (m *Mem) DropCaches() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.root.each(func(n *memNode) { n.drop(0, int64(len(n.data))) })
}

// eachNamed calls do for every file below n, with its path.
func (n *memNode) eachNamed(name string, do func(string, *memNode)) {
	if n.dir == nil {
		do(name, n)
		return
	}
	for base, child := range n.dir.entries {
		child.eachNamed(name+"/"+base, do)
	}
}

// lose gives up what was written to a file since its last sync.
func (m *Mem) lose(n *memNode) {
	if len(n.writes) == 0 {
		return
	}
	if n.stale == nil {
		n.stale = stale{}
	}
	for _, op := range n.writes {
		if op.data == nil { // the size is metadata, which is written otherwise
			n.synced = op.apply(n.synced)
			continue
		}
		end := min(op.off+int64(len(op.data)), int64(len(n.data)))
		for page := op.off / pageBytes; page*pageBytes < end; page++ {
			n.stale[page] = struct{}{}
		}
	}
	n.writes = nil
	n.errors++
	m.errors++
}

// touch makes the pages of [from,to) dirty: each will be written as a whole.
func (n *memNode) touch(from, to int64) {
	if len(n.stale) == 0 {
		return
	}
	for page := from / pageBytes; page*pageBytes < to; page++ {
		if _, ok := n.stale[page]; ok {
			delete(n.stale, page)
			n.writes = append(n.writes, n.page(page))
		}
	}
}

// page is the write of a whole page.
func (n *memNode) page(page int64) memOp {
	off := page * pageBytes
	return memOp{off: off, data: slices.Clone(n.data[off:min(off+pageBytes, int64(len(n.data)))])}
}

// shorten prepares for a truncation: the page that is cut is dirty, those
// behind it are gone.
func (n *memNode) shorten(size int64) {
	if len(n.stale) == 0 || size >= int64(len(n.data)) {
		return
	}
	if size%pageBytes > 0 {
		n.touch(size, size+1)
	}
	maps.DeleteFunc(n.stale, func(page int64, _ struct{}) bool { return page*pageBytes >= size })
}

// given is the writes that were given up, as a crash may find them.
func (n *memNode) given() []memOp {
	ops := make([]memOp, 0, len(n.stale))
	for _, page := range slices.Sorted(maps.Keys(n.stale)) {
		ops = append(ops, n.page(page))
	}
	return ops
}

// drop forgets the clean pages of [from,to).
func (n *memNode) drop(from, to int64) {
	for page := range n.stale {
		off := page * pageBytes
		if off >= to || off+pageBytes <= from {
			continue
		}
		b := n.data[off:min(off+pageBytes, int64(len(n.data)))]
		clear(b)
		if off < int64(len(n.synced)) {
			copy(b, n.synced[off:])
		}
		delete(n.stale, page)
	}
}

func (f *memFile) failSync() {
	f.m.mu.Lock()
	defer f.m.mu.Unlock()
	if f.closed {
		return
	}
	f.m.lose(f.node)
	f.errors = f.node.errors
}

// DropCache implements CacheDropper.
func (f *memFile) DropCache(off, n int64) error {
	f.m.mu.Lock()
	defer f.m.mu.Unlock()
	if f.closed {
		return f.fail("fadvise", fs.ErrClosed)
	}
	f.node.drop(off, off+n)
	return nil
}

func (t *memTree) failSync() {
	t.m.mu.Lock()
	defer t.m.mu.Unlock()
	t.root.each(t.m.lose)
	t.errors = t.m.errors
}
