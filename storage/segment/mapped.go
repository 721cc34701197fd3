package segment

import (
	"runtime/debug"
	"sync"
	"time"

	"github.com/chroniklog/chronik/storage/vfs"
)

// This file lets ReadPart copy from the page cache without a system call. A window is a part of a file that is mapped
// shared and read-only. It has the kernel's own pages, so it shows every write, repair and truncation as a read would.
//
// A page fault that waits for the disk blocks a processor of the Go runtime, and with it the garbage collector. So a
// window is mapped only if all of it is cached, and only for windowLife. Anything else is read by a system call.
const (
	windowBytes = 4 << 20
	windowLife  = 10 * time.Second
	// Windows may take 1/mappedShare of the runtime's memory limit, up to maxMappedBytes.
	mappedShare, maxMappedBytes = 16, 4 << 30
	// leastWindowCost limits the number of windows to a quarter of the mappings that Linux allows by default.
	leastWindowCost = 256 << 10
	// recentFiles is how many Handles readCached can find without the lock that all logs share.
	recentFiles = 1024
)

// mappedLimit returns how many bytes of windows a file system may have. Only the machine's files can be mapped.
func mappedLimit(fs vfs.FS) int64 {
	if !canMap || fs != vfs.OS() {
		return 0
	}
	return min(debug.SetMemoryLimit(-1)/mappedShare, maxMappedBytes)
}

// windows are those of one Handle. A reader never waits for mu, but makes a system call instead.
type windows struct {
	mu       sync.RWMutex
	byNumber map[int64][]byte // nil for a window that was examined, and is not mapped
}

// readCached is readFull for a few bytes of a segment's batches.
func (s *Segment) readCached(files *Files, b []byte, at int64) error {
	recent := &files.recent[s.Number%recentFiles]
	if h := recent.Load(); h != nil && h.name == s.Name && h.copyMapped(b, at) {
		return nil
	}
	h, err := files.Get(s.Name)
	if err != nil {
		return err
	}
	defer h.Release()
	recent.Store(h)
	h.examine(at/windowBytes, s.End.Pos)
	if h.copyMapped(b, at) {
		return nil
	}
	return readFull(h, b, at)
}

// copyMapped fills b from a window, if one has all of the bytes. The Handle need not be in use, or even open.
func (h *Handle) copyMapped(b []byte, at int64) bool {
	w := h.windows
	if !w.mu.TryRLock() {
		return false
	}
	window, from := w.byNumber[at/windowBytes], int(at%windowBytes)
	inside := from+len(b) <= len(window)
	copied := inside && copyUnlessFault(b, window[from:])
	w.mu.RUnlock()
	if inside && !copied { // The next access could wait for a failing disk again.
		h.withoutWindows(nil)
	}
	return copied
}

// copyUnlessFault reports false if a page is beyond the end of its file, or if the disk cannot read it.
func copyUnlessFault(dst, mapped []byte) (ok bool) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() { ok = recover() == nil }()
	copy(dst, mapped)
	return true
}

// examine maps a window if it is new, cached and within the limit. The window counts against the limit for all of
// windowLife even if it is not mapped, so that the limit also bounds the work of examining.
func (h *Handle) examine(number, end int64) {
	c, w := h.files, h.windows
	size := min(end-number*windowBytes, windowBytes)
	cost, total := max(size, leastWindowCost), c.mapped.Load()
	if total+cost > c.maxMapped || w.examined(number) || !w.mu.TryLock() {
		return
	}
	defer w.mu.Unlock()
	if _, examined := w.byNumber[number]; examined || !c.mapped.CompareAndSwap(total, total+cost) {
		return
	}
	if w.byNumber == nil {
		w.byNumber = map[int64][]byte{}
	}
	w.byNumber[number] = mapCached(h.name, number*windowBytes, int(size))
	time.AfterFunc(windowLife, func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		unmap(w.byNumber[number])
		delete(w.byNumber, number)
		c.mapped.Add(-cost)
	})
}

// examined spares the readers of other windows the write lock.
func (w *windows) examined(number int64) bool {
	if !w.mu.TryRLock() {
		return true
	}
	defer w.mu.RUnlock()
	_, ok := w.byNumber[number]
	return ok
}

// withoutWindows unmaps the file, whose windows stay examined. It then calls do, unless that is nil, before any window can be mapped again.
func (h *Handle) withoutWindows(do func()) {
	w := h.windows
	w.mu.Lock()
	defer w.mu.Unlock()
	for number, window := range w.byNumber {
		unmap(window)
		w.byNumber[number] = nil
	}
	if do != nil {
		do()
	}
}

// dropCache is vfs.DropCache, which has no effect on pages that are mapped.
func (h *Handle) dropCache(at, n int64) (err error) {
	h.withoutWindows(func() { err = vfs.DropCache(h.f, at, n) })
	return err
}

// closeFile also unmaps the file, because a window would keep a removed file on the disk.
func (h *Handle) closeFile() error {
	h.withoutWindows(nil)
	return h.f.Close()
}
