package journal

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"path"
	"sync"
	"sync/atomic"

	"github.com/chroniklog/chronik/storage/vfs"
)

// Options makes a journal. FS, Dir and Store are required.
type Options struct {
	FS    vfs.FS
	Dir   string // exists
	Store [16]byte
	// FileBytes is the size of a file, rounded up to pages. A frame that
	// doesn't fit gets a larger file, which is removed after its use. Default
	// 64 MiB.
	FileBytes int64
	// FirstBytes is the size of a new store's first file, small so that a
	// node is ready at once. Default min(4 MiB, FileBytes).
	FirstBytes int64
	Logger     *slog.Logger
	// Random marks the lives of this Open; default crypto/rand.
	Random io.Reader
	// NoSync skips every sync: for tests that must fail then.
	NoSync bool
}

func (o *Options) setDefaults() {
	if o.FileBytes <= 0 {
		o.FileBytes = 64 << 20
	}
	o.FileBytes = (max(o.FileBytes, 4*PageBytes) + PageBytes - 1) &^ (PageBytes - 1)
	if o.FirstBytes <= 0 {
		o.FirstBytes = 4 << 20
	}
	o.FirstBytes = (min(max(o.FirstBytes, 4*PageBytes), o.FileBytes) + PageBytes - 1) &^ (PageBytes - 1)
	o.Random = cmp.Or(o.Random, rand.Reader)
	o.Logger = cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
}

// maxSpares limits the spare files that are kept. Under load, a checkpoint releases
// two or three files, and one more must be left when the next checkpoint is due.
// With fewer, each checkpoint would remove a file that Prepare then has to write again.
const maxSpares = 4

// Journal is an open journal.
type Journal struct {
	opts Options
	mark uint16 // of the lives that begin

	// Of the goroutine that calls Write.
	pos    int64  // in cur, where the next cycle starts
	torn   bool   // the last write has failed, and its retry must overwrite what it has left at pos
	fresh  []byte // first page of cur, until it is written
	buf    []byte
	header [FrameBytes]byte
	idle   []*Flight // flights that have ended, for reuse
	// unconfirmed means that the last cycle began before an earlier cycle was durable.
	unconfirmed bool
	flying      int  // flights that have not ended
	mayOverlap  bool // see AllowOverlap

	mu      sync.Mutex // guards what follows; Write's goroutine reads them without
	cur     *file      // nil until the first Write, and after EndMarkedLife
	lsn     uint64     // of the next frame
	seq     uint64     // of the next life
	cycle   uint64     // of the last Write or Begin
	live    []*file    // the chain, oldest first; the last may be cur
	spares  []*file
	next    *file  // the spare that is about to become cur
	names   uint64 // number of the next new file
	pending bool   // Prepare is making a spare
	wipeSeq uint64 // of the first life after BeginWipe
	// removeErr is set if a file with frames could not be removed. No wipe succeeds until the next Open finds the file.
	removeErr error

	bytes atomic.Int64 // of live files
}

// MaxPayload is the largest payload that fits in a file of the usual size.
func (j *Journal) MaxPayload() int { return int(j.opts.FileBytes) - 2*PageBytes - FrameBytes }

// FileBytes is the size of a file.
func (j *Journal) FileBytes() int64 { return j.opts.FileBytes }

// Live tells the files that hold frames which some log still needs, and their
// bytes.
func (j *Journal) Live() (files int, bytes int64) {
	j.mu.Lock()
	defer j.mu.Unlock()
	return len(j.live), j.bytes.Load()
}

// LiveBytes is the size of the live files.
func (j *Journal) LiveBytes() int64 { return j.bytes.Load() }

// Oldest is where recovery has to start if no log needs a frame below before.
// The file that Write goes on with stays, unless closed says that there will
// be no other Write.
func (j *Journal) Oldest(before uint64, closed bool) Start {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, f := range j.live {
		next := f.nextLSN
		if f == j.cur {
			next = j.lsn
		}
		if (f == j.cur && !closed || next > before) && !f.begun {
			return Start{Seq: f.seq, LSN: f.firstLSN, Cycle: f.firstCycle - 1}
		}
		if f == j.cur && !closed || next > before {
			return Start{Seq: f.seq, Begun: true}
		}
	}
	return Start{Seq: j.seq, LSN: j.lsn, Cycle: j.cycle}
}

// Release makes spares of the files before start. Call it only when a
// checkpoint that holds start is durable.
func (j *Journal) Release(start Start) {
	j.mu.Lock()
	var drop []*file
	for len(j.live) > 0 && j.live[0].seq < start.Seq && j.live[0] != j.cur {
		f := j.live[0]
		j.live = j.live[1:]
		j.bytes.Add(-f.bytes)
		if len(j.spares) < maxSpares && f.bytes == j.opts.FileBytes {
			j.spares = append(j.spares, f)
			continue
		}
		drop = append(drop, f)
	}
	j.mu.Unlock()
	for _, f := range drop {
		j.discard(f)
	}
}

// discard removes a file that is neither live nor a spare. That it fails only
// costs space: the next Open finds the file again.
func (j *Journal) discard(f *file) {
	err := errors.Join(f.f.Close(), j.opts.FS.Remove(f.name))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		j.opts.Logger.Warn("journal file was not removed", "file", f.name, "error", err)
		if f.used > 0 {
			j.mu.Lock()
			j.removeErr = fmt.Errorf("%s was not removed, so restart the node: %w", f.name, err)
			j.mu.Unlock()
		}
	}
}

// Prepare makes a spare if there is none, so that Write doesn't have to. It
// writes FileBytes; it gives up when ctx ends.
func (j *Journal) Prepare(ctx context.Context) error { return j.PrepareInSteps(ctx, unpaced) }

// PrepareInSteps is Prepare at the caller's pace.
func (j *Journal) PrepareInSteps(ctx context.Context, pace Pace) error {
	j.mu.Lock()
	if j.hasSpare() || j.pending {
		j.mu.Unlock()
		return nil
	}
	j.pending = true
	j.mu.Unlock()

	f, err := j.create(j.opts.FileBytes, func(f *file) error { return f.zero(ctx, j.opts.NoSync, pace) })
	j.mu.Lock()
	j.pending = false
	if err == nil {
		j.spares = append(j.spares, f)
	}
	j.mu.Unlock()
	if err != nil {
		return fmt.Errorf("prepare a journal file: %w", err)
	}
	return nil
}

// create makes a new file with a durable name. With zero it is written full of
// zeros; without, its space is only reserved, which is done at once but makes
// the syncs of its first life slow.
func (j *Journal) create(bytes int64, zero func(*file) error) (*file, error) {
	j.mu.Lock()
	name := path.Join(j.opts.Dir, fileName(j.names))
	j.names++
	j.mu.Unlock()
	h, err := j.opts.FS.Create(name)
	if err != nil {
		return nil, err
	}
	f := &file{name: name, f: h, bytes: bytes}
	if zero != nil {
		err = zero(f)
	} else if err = h.Preallocate(bytes); err == nil {
		err = h.Truncate(bytes)
	}
	if err == nil {
		err = vfs.SyncFailed(j.opts.Dir, j.opts.FS.SyncDir(j.opts.Dir))
	}
	if err != nil {
		j.discard(f)
		return nil, err
	}
	return f, nil
}

// Close closes the files. What was not synced by Write is not kept.
func (j *Journal) Close() error {
	j.mu.Lock()
	defer j.mu.Unlock()
	errs := []error{j.closeFlights()}
	for _, f := range append(j.live, j.spares...) {
		errs = append(errs, f.f.Close())
	}
	j.live, j.spares, j.cur = nil, nil, nil
	return errors.Join(errs...)
}

func fileName(n uint64) string { return fmt.Sprintf("%08d.journal", n) }
