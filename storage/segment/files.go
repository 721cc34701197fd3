package segment

import (
	"container/list"
	"errors"
	"maps"
	"sync"
	"sync/atomic"

	"github.com/chroniklog/chronik/storage/vfs"
)

// Files opens files and keeps a bounded number of them open, those that were
// used last. Files in use count, but are never closed: more than the bound may
// be open while more are in use.
type Files struct {
	fs   vfs.FS
	max  int
	lazy bool        // what is dirty is closed as it is
	fail func(error) // of a sync that failed outside any call

	pages [cachedPages]atomic.Pointer[cachedPage]

	// These fields belong to mapped.go.
	recent    [recentFiles]atomic.Pointer[Handle] // by the number of a segment
	mapped    atomic.Int64                        // the cost of all windows
	maxMapped int64

	mu   sync.Mutex
	open map[string]*Handle
	idle list.List // of *Handle without users, least recently used first
	// left are the files that were closed dirty, by the number of the SyncAll
	// that will have seen them: the kernel may have forgotten by now that it
	// could not write them, and only syncAll would hear of it.
	left    map[string]uint64
	rounds  uint64 // of SyncAll that have begun
	running uint64 // the one under way; 0: none

	all     sync.Mutex // orders SyncAll; guards what follows
	syncAll func() error
	failed  error
}

// NewFiles keeps at most max files open (at least 1). What is dirty is synced
// before it is closed to make room, and fail is told if that fails: the kernel
// reports a write-back error to who has the file open. lazy leaves that out,
// for who syncs by a vfs.Tree, which hears of those errors too; see SyncAllBy.
func NewFiles(fs vfs.FS, max int, lazy bool, fail func(error)) *Files {
	return &Files{fs: fs, max: max, lazy: lazy, fail: fail, open: map[string]*Handle{}, left: map[string]uint64{}, maxMapped: mappedLimit(fs)}
}

// SyncAllBy tells how to sync all files at once; it is for lazy Files, before
// their first use.
func (c *Files) SyncAllBy(sync func() error) { c.syncAll = sync }

// SyncAll makes durable what was written to any file, whether it is open or not.
func (c *Files) SyncAll() error {
	c.all.Lock()
	defer c.all.Unlock()
	return c.syncRound()
}

// syncRound is SyncAll under all.
func (c *Files) syncRound() error {
	if c.failed != nil { // told once; nothing can be vouched for since
		return c.failed
	}
	c.mu.Lock()
	c.rounds++
	round := c.rounds
	c.running = round
	for _, h := range c.open {
		if h.dirty.Swap(false) { // before: what is written meanwhile is dirty again
			h.round = round
		}
	}
	c.mu.Unlock()
	c.failed = c.syncAll()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.running = 0
	if c.failed != nil {
		return c.failed
	}
	maps.DeleteFunc(c.left, func(_ string, last uint64) bool { return last < round })
	return nil
}

// settle makes sure of what was written to a file before it was closed dirty.
func (c *Files) settle(name string) error {
	if !c.isLeft(name) {
		return nil
	}
	c.all.Lock()
	defer c.all.Unlock()
	if !c.isLeft(name) { // somebody else's round was late enough
		return nil
	}
	return c.syncRound()
}

func (c *Files) isLeft(name string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	_, ok := c.left[name]
	return ok && c.syncAll != nil
}

// Handle is an open file in use. Release it.
type Handle struct {
	files *Files
	name  string
	once  sync.Once
	f     vfs.File
	err   error
	dirty atomic.Bool // written since the last Sync

	windows *windows // a pointer keeps Handle comparable

	// Guarded by Files.mu.
	users  int
	at     *list.Element // in idle, when there are no users
	forgot bool          // close it when it has no users
	round  uint64        // the SyncAll that found it dirty last
}

// Get opens an existing file, or finds it open.
func (c *Files) Get(name string) (*Handle, error) {
	return c.get(name, c.fs.Open)
}

// Create makes a file; fs.ErrExist if there is one.
func (c *Files) Create(name string) (*Handle, error) {
	return c.get(name, c.fs.Create)
}

func (c *Files) get(name string, open func(string) (vfs.File, error)) (*Handle, error) {
	c.mu.Lock()
	h := c.open[name]
	if h == nil {
		h = &Handle{files: c, name: name, windows: new(windows)}
		c.open[name] = h
	}
	if h.at != nil {
		c.idle.Remove(h.at)
		h.at = nil
	}
	h.users++
	shut := c.surplus()
	c.mu.Unlock()
	closeAll(shut)

	h.once.Do(func() { h.f, h.err = open(name) })
	if h.err != nil {
		c.mu.Lock()
		if c.open[name] == h {
			delete(c.open, name)
		}
		c.mu.Unlock()
		return nil, h.err
	}
	return h, nil
}

// Release ends the use of the file.
func (h *Handle) Release() {
	c := h.files
	c.mu.Lock()
	h.users--
	var shut []*Handle
	if h.users == 0 {
		if h.forgot {
			shut = append(shut, h)
		} else {
			h.at = c.idle.PushBack(h)
		}
	}
	shut = append(shut, c.surplus()...)
	c.mu.Unlock()
	closeAll(shut)
}

// surplus takes the idle files out that are too many. Under mu.
func (c *Files) surplus() (shut []*Handle) {
	for len(c.open) > c.max && c.idle.Len() > 0 {
		old := c.idle.Remove(c.idle.Front()).(*Handle)
		old.at = nil
		delete(c.open, old.name)
		switch {
		case !c.lazy:
		case old.dirty.Load():
			c.left[old.name] = c.rounds
		case c.running > 0 && old.round == c.running:
			c.left[old.name] = c.rounds - 1
		}
		shut = append(shut, old)
	}
	return shut
}

func closeAll(shut []*Handle) {
	for _, h := range shut {
		h.close()
	}
}

// close closes a file that nobody can get any more.
func (h *Handle) close() {
	var err error
	if h.dirty.Load() && !h.forgot && !h.files.lazy {
		err = vfs.SyncFailed(h.name, h.f.Sync())
	}
	if err = errors.Join(err, h.closeFile()); err != nil {
		h.files.fail(err)
	}
}

// Forget closes the file once nobody uses it: it is about to be removed, and
// what was not synced doesn't matter.
func (c *Files) Forget(name string) {
	c.mu.Lock()
	delete(c.left, name)
	h := c.open[name]
	if h == nil {
		c.mu.Unlock()
		return
	}
	delete(c.open, name)
	h.forgot = true
	idle := h.at != nil
	if idle {
		c.idle.Remove(h.at)
		h.at = nil
	}
	c.mu.Unlock()
	if idle {
		h.close()
	} else {
		h.withoutWindows(nil) // Another file may get the name while this Handle is still in use.
	}
}

// Open is the number of files that are open.
func (c *Files) Open() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.open)
}

// busy tells whether half of the files that may be open are in use.
func (c *Files) busy() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return 2*(len(c.open)-c.idle.Len()) >= c.max
}

// Close closes the files that nobody uses, without syncing them; the others
// are closed when they are released.
func (c *Files) Close() error {
	c.mu.Lock()
	var idle []*Handle
	for name, h := range c.open {
		delete(c.open, name)
		h.forgot = true
		if h.at != nil {
			c.idle.Remove(h.at)
			h.at = nil
			idle = append(idle, h)
		}
	}
	c.mu.Unlock()
	var errs []error
	for _, h := range idle {
		errs = append(errs, h.closeFile())
	}
	return errors.Join(errs...)
}

// ReadAt reads from the file.
func (h *Handle) ReadAt(b []byte, at int64) (int, error) { return h.f.ReadAt(b, at) }

// WriteAt writes to the file.
func (h *Handle) WriteAt(b []byte, at int64) (int, error) {
	h.dirty.Store(true)
	defer h.dirty.Store(true) // a concurrent Sync may clear it, and miss this write
	return h.f.WriteAt(b, at)
}

// Truncate sets the file's size.
func (h *Handle) Truncate(size int64) error {
	h.dirty.Store(true)
	return h.f.Truncate(size)
}

// Preallocate reserves disk space up to size.
func (h *Handle) Preallocate(size int64) error { return h.f.Preallocate(size) }

// Size is the file's size.
func (h *Handle) Size() (int64, error) { return h.f.Size() }

// Sync makes what was written durable, also what was written before the file was
// closed for a while. A vfs.SyncError.
func (h *Handle) Sync() error {
	if err := h.files.settle(h.name); err != nil {
		return err
	}
	h.dirty.Store(false) // before: what is written meanwhile is dirty again
	err := vfs.SyncFailed(h.name, h.f.Sync())
	if err != nil {
		h.dirty.Store(true)
	}
	return err
}
