package keyindex

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"math"
	"path"
	"sync"
	"sync/atomic"
	"time"

	"github.com/chroniklog/chronik/server/internal/base/retry"
	"github.com/chroniklog/chronik/storage/plog"
	"github.com/chroniklog/chronik/storage/record"
	"github.com/chroniklog/chronik/storage/segment"
	"github.com/chroniklog/chronik/storage/vfs"
)

const (
	localBuilds, remoteBuilds = 2, 1 // that may run at once
	// warnInterval limits the warnings of all indexes together.
	warnInterval = time.Minute
)

// Tuning lowers limits so that a short test exceeds them. Zero fields keep their defaults.
type Tuning struct {
	RunRecords int           // how many new records are worth a file
	Interval   time.Duration // between rounds of the background work
	HashBits   int
}

// Options configure a Set.
type Options struct {
	FS  vfs.FS // if nil, there are no files, and lookups scan what a tail cannot hold
	Dir string
	// Memory is shared equally by builds, tails, cached pages, and the lists of the files' pages. The default is 48 MiB.
	Memory    int64
	OpenFiles int
	// Room returns the free bytes of the disk above its reserve. It is required with FS.
	Room   func() int64
	Logger *slog.Logger
	Tuning
	// TrustHashes disables the comparison of keys, to verify that tests notice.
	TrustHashes bool
}

// Set holds the key indexes of a node, and their common limits.
type Set struct {
	o       Options
	files   *segment.Files
	indexes sync.Map // *Index by directory
	lookups sync.Pool
	buffers sync.Pool // of *scanBuffer
	cache   func() []cacheSlot

	localSlots, remoteSlots chan struct{}
	bytes, tails            atomic.Int64
	warned                  atomic.Int64 // Unix nanoseconds
}

// NewSet returns a Set. Until Run is called, only lookups build files.
func NewSet(o Options) *Set {
	o.Memory, o.Logger = cmp.Or(o.Memory, 48<<20), cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	o.RunRecords, o.Interval, o.HashBits = cmp.Or(o.RunRecords, 1<<16), cmp.Or(o.Interval, time.Second), cmp.Or(o.HashBits, 32)
	s := &Set{
		o: o, files: segment.NewFiles(o.FS, max(o.OpenFiles, 1), true, func(error) {}),
		localSlots: make(chan struct{}, localBuilds), remoteSlots: make(chan struct{}, remoteBuilds),
	}
	s.cache = sync.OnceValue(func() []cacheSlot { return make([]cacheSlot, min(s.share(), maxCacheBytes)/pageBytes+1) })
	return s
}

// Open returns the index of a log, without any I/O. A log may have only one open Index.
func (s *Set) Open(id plog.ID, log Log) *Index {
	x := &Index{set: s, log: log, dir: s.dirOf(id)}
	x.local.turn, x.local.slots = make(chan struct{}, 1), s.localSlots
	x.remote.turn, x.remote.slots = make(chan struct{}, 1), s.remoteSlots
	s.indexes.Store(x.dir, x)
	return x
}

func (s *Set) dirOf(id plog.ID) string {
	return path.Join(s.o.Dir, fmt.Sprintf("%x-%d", id.Topic, id.Partition))
}

// Stored reports whether a log has index files.
func (s *Set) Stored(id plog.ID) bool { return len(s.readDir(s.dirOf(id))) > 0 }

// Remove deletes the files of a log whose Index is not open.
func (s *Set) Remove(id plog.ID) { s.remove(s.dirOf(id)) }

// RemoveOthers deletes the files of all other logs. It must precede Open.
func (s *Set) RemoveOthers(ids []plog.ID) {
	unused := map[string]bool{}
	for _, info := range s.readDir(s.o.Dir) {
		unused[path.Join(s.o.Dir, info.Name)] = true
	}
	for _, id := range ids {
		delete(unused, s.dirOf(id))
	}
	for dir := range unused {
		s.remove(dir)
	}
}

// Bytes is the size of the files of the open indexes.
func (s *Set) Bytes() int64 { return s.bytes.Load() }

// Backlog is the number of offsets that await a file.
func (s *Set) Backlog() (n int64) {
	for x := range s.all {
		n += x.backlog.Load()
	}
	return n
}

func (s *Set) all(yield func(*Index) bool) {
	for _, v := range s.indexes.Range {
		if x, ok := v.(*Index); ok && !yield(x) {
			return
		}
	}
}

// Run builds, merges and removes files until ctx is done. Neither a long merge nor a slow object store
// delays the indexing of new records.
func (s *Set) Run(ctx context.Context) {
	var wg sync.WaitGroup
	wg.Go(func() { s.repeat(ctx, func(x *Index) bool { return x.buildOnce(ctx, false) }) })
	wg.Go(func() { s.repeat(ctx, func(x *Index) bool { return x.buildOnce(ctx, true) }) })
	wg.Go(func() { s.repeat(ctx, func(x *Index) bool { return x.mergeOnce(ctx) }) })
	retry.Every(ctx, s.o.Interval, s.release)
	wg.Wait()
}

// repeat gives the indexes one step each in turn, and pauses when none reports that it has more to do.
func (s *Set) repeat(ctx context.Context, step func(*Index) (more bool)) {
	retry.Every(ctx, s.o.Interval, func() {
		for more := true; more; {
			more = false
			for x := range s.all {
				more = ctx.Err() == nil && step(x) || more
			}
		}
	})
}

// buildOnce builds one file, and reports whether that has left some of the work that was due.
func (x *Index) buildOnce(ctx context.Context, remote bool) (more bool) {
	b := x.log.Bounds()
	due := x.due(b, remote)
	return len(due) > 0 && x.build(ctx, due[0]) == nil && len(x.due(b, remote)) > 0
}

// release frees idle tails and the files of deleted records, and updates the backlog.
func (s *Set) release() {
	var tails int64
	for x := range s.all {
		b := x.log.Bounds()
		if x.tail.age(x.list().at(math.MaxInt64 - 1).from) {
			tails++
		}
		// Only the files of remote records can outgrow the logs on this disk. The oldest of them make room.
		var evict *file
		if runs := x.list().runs; len(runs) > 0 && runs[0].to <= b.LocalStart && s.Bytes() > min(2*s.o.Room(), s.maxBytes()/4*3) {
			evict = runs[0].file
		}
		x.drop(func(r run) bool { return r.to <= b.Retained || r.file == evict })
		var backlog int64
		for _, r := range append(x.due(b, false), x.due(b, true)...) {
			if r.file == nil {
				backlog += r.len()
			}
		}
		x.backlog.Store(backlog)
	}
	s.tails.Store(tails)
}

// hasRoom reports whether a file may be written. Remote records get none long before their files are evicted.
func (s *Set) hasRoom(size int64, remote, replaces bool) bool {
	room, total := s.o.Room(), s.Bytes()+size
	if remote {
		return total < min(room, s.maxBytes()/2)
	}
	return size < room && (replaces || total < s.maxBytes())
}

// share is the memory for each use; see Options.Memory.
func (s *Set) share() int64 { return s.o.Memory / 4 }

// maxBytes limits the files, because each page takes 8 bytes of memory.
func (s *Set) maxBytes() int64 { return s.share() / 8 * pageBytes }

// buildEntries limits a build, which holds each entry twice while it sorts them.
func (s *Set) buildEntries() int64 {
	const sortBytes = 32
	return min(s.share()/(localBuilds+remoteBuilds)/sortBytes, 8*int64(s.o.RunRecords))
}

// runRecords is how many new records are worth a file if they are in a tail.
func (s *Set) runRecords() int64 {
	const least = 64
	return min(max(s.share()/tailRuns/tailEntryBytes/max(s.tails.Load(), 1), least), int64(s.o.RunRecords))
}

func (s *Set) hash(key []byte) uint32 { return s.shorten(record.HashKey(key)) }

func (s *Set) shorten(hash uint32) uint32 { return hash >> (32 - s.o.HashBits) }

func (s *Set) warn(x *Index, err error) {
	now, last := time.Now().UnixNano(), s.warned.Load()
	if now-last >= int64(warnInterval) && s.warned.CompareAndSwap(last, now) {
		s.o.Logger.Warn("a key index cannot be updated, so key lookups scan the log", "index", x.dir, "error", err)
	}
}

// readDir takes an unreadable directory for an empty one.
func (s *Set) readDir(dir string) (list []vfs.Info) {
	if s.o.FS != nil {
		list, _ = s.o.FS.ReadDir(dir)
	}
	return list
}

func (s *Set) open(name string, size int64) (*file, error) {
	in, err := s.files.Get(name)
	if err != nil {
		return nil, err
	}
	defer in.Release()
	return readFooter(in, name, size)
}

func (s *Set) remove(name string) {
	if s.o.FS == nil {
		return
	}
	if err := s.o.FS.RemoveAll(name); err != nil {
		s.o.Logger.Warn("a key index file was not removed; the next start tries again", "file", name, "error", err)
	}
	s.files.Forget(name)
}
