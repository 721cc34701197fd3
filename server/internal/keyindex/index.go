package keyindex

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"path"
	"slices"
	"sort"
	"sync"
	"sync/atomic"

	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/record"
)

var errTruncated = fmt.Errorf("%w: the log was truncated during a key lookup", partition.ErrOffsetNotAvailable)

// Index is the key index of one log. It is safe for concurrent use.
type Index struct {
	set *Set
	log Log
	dir string

	mu      sync.Mutex // serializes changes of current and of the directory
	current atomic.Pointer[runList]
	closed  atomic.Bool

	tail          tail
	local, remote builder
	merges        backoff
	backlog       atomic.Int64 // offsets that await a file
}

// run is the part of a file that is in use. A run without a file is a gap.
type run struct {
	span
	file *file
}

// runList is immutable. Its runs are sorted and do not overlap.
type runList struct {
	runs        []run
	truncations uint64 // of the log, when the runs were compared with it
}

// at returns the run or the gap that has an offset. The last gap has no end.
func (l *runList) at(offset int64) run {
	i := sort.Search(len(l.runs), func(i int) bool { return l.runs[i].to > offset })
	gap := span{0, math.MaxInt64}
	if i < len(l.runs) {
		if l.runs[i].from <= offset {
			return l.runs[i]
		}
		gap.to = l.runs[i].from
	}
	if i > 0 {
		gap.from = l.runs[i-1].to
	}
	return run{span: gap}
}

// with returns the runs after f has taken over its offsets. A file inside a wider run is not used.
func with(runs []run, f *file) (next []run) {
	added := run{span{f.From, f.To}, f}
	for _, r := range runs {
		switch {
		case r.from < added.from && r.to > added.to:
			return runs
		case r.from < added.from:
			r.to = min(r.to, added.from)
		default:
			r.from = max(r.from, added.to)
		}
		if r.len() > 0 {
			next = append(next, r)
		}
	}
	return slices.Insert(next, sort.Search(len(next), func(i int) bool { return next[i].from > added.from }), added)
}

// Verify drops the files that do not match the log. Call it after a truncation or a reset, before further appends.
func (x *Index) Verify() { x.list() }

// list returns the runs. It loads them on first use, and verifies them after a truncation.
func (x *Index) list() *runList {
	if l := x.current.Load(); l != nil && l.truncations == x.log.Revision().Truncations {
		return l
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	truncations := x.log.Revision().Truncations
	switch l := x.current.Load(); {
	case l == nil:
		x.load(truncations)
	case l.truncations != truncations:
		x.replace(slices.DeleteFunc(slices.Clone(l.runs), func(r run) bool { return !x.matches(r.file) }), truncations)
	}
	return x.current.Load()
}

// load reads the directory. The caller holds mu.
func (x *Index) load(truncations uint64) {
	var files []*file
	for _, info := range x.set.readDir(x.dir) {
		name := path.Join(x.dir, info.Name)
		if f, err := x.set.open(name, info.Size); err == nil && x.matches(f) {
			files = append(files, f)
		} else {
			x.set.remove(name)
		}
	}
	// A crash may have left the sources of a merge, so the widest file is added last.
	slices.SortFunc(files, func(a, b *file) int { return cmp.Compare(a.To-a.From, b.To-b.From) })
	var runs []run
	for _, f := range files {
		runs = with(runs, f)
	}
	x.replace(runs, truncations, files...)
}

// matches reports whether the log has the records that a file was built from.
func (x *Index) matches(f *file) bool {
	b := x.log.Bounds()
	if f.To > b.End || f.To <= b.Retained {
		return false
	}
	o, err := x.originOf(span{f.From, f.To})
	return err == nil && (o == f.Origin || f.To <= b.LocalStart && o.Epoch == f.Origin.Epoch)
}

func (x *Index) originOf(s span) (origin, error) {
	o := origin{Epoch: x.log.EpochAt(s.to - 1), Compaction: x.log.CompactionStamp(s.from, s.to)}
	if s.to <= x.log.Bounds().LocalStart {
		return o, nil
	}
	batches, err := x.read(context.Background(), s.to-1, 0, false)
	if err != nil {
		return o, err
	}
	h, err := record.ParseHeader(batches)
	if err == nil && h.BaseOffset < s.to && h.Count > 0 { // what stands for a removed batch changes as the log grows
		o.LastBatch = checksum(0, batches[:record.HeaderLen])
	}
	return o, err
}

// replace publishes runs, and removes the former and the added files that they do not use. The caller holds mu.
func (x *Index) replace(runs []run, truncations uint64, added ...*file) {
	used := make(map[*file]bool, len(runs))
	for _, r := range runs {
		used[r.file] = true
		x.set.bytes.Add(r.file.size)
	}
	if old := x.current.Swap(&runList{runs, truncations}); old != nil {
		for _, r := range old.runs {
			added = append(added, r.file)
			x.set.bytes.Add(-r.file.size)
		}
	}
	for _, f := range added {
		if !used[f] {
			x.set.remove(f.name)
		}
	}
}

// install adds a new file, unless the log was truncated since its records were read.
func (x *Index) install(f *file, truncations uint64) error {
	x.mu.Lock()
	defer x.mu.Unlock()
	l := x.current.Load()
	if x.closed.Load() || l.truncations != truncations || x.log.Revision().Truncations != truncations {
		x.set.remove(f.name)
		return errTruncated
	}
	x.replace(with(l.runs, f), truncations, f)
	return nil
}

// drop removes runs, and reports whether there were any.
func (x *Index) drop(unwanted func(run) bool) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	l := x.current.Load()
	if l == nil || !slices.ContainsFunc(l.runs, unwanted) {
		return false
	}
	x.replace(slices.DeleteFunc(slices.Clone(l.runs), unwanted), l.truncations)
	return true
}

// dropUnreadable turns a file into a gap. The file may also have been replaced since the reader found it.
func (x *Index) dropUnreadable(f *file, cause error) {
	if x.drop(func(r run) bool { return r.file == f }) {
		x.set.o.Logger.Warn("a key index file is unreadable and is rebuilt", "file", f.name, "error", cause)
	}
}

// SkipPermanent returns the first offset, from the given one on, whose record may have an expiry time.
func (x *Index) SkipPermanent(offset int64) int64 {
	l := x.list()
	for r := l.at(offset); r.file != nil && r.file.Contents&hasExpiries == 0; r = l.at(offset) {
		offset = r.to
	}
	return offset
}

// Close keeps the files. Lookups that are still running scan the log.
func (x *Index) Close() {
	x.mu.Lock()
	x.closed.Store(true)
	if l := x.current.Swap(new(runList)); l != nil {
		for _, r := range l.runs {
			x.set.files.Forget(r.file.name)
			x.set.bytes.Add(-r.file.size)
		}
	}
	x.mu.Unlock()
	x.set.indexes.CompareAndDelete(x.dir, x)
}
