package keyindex

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"path"
	"sync/atomic"
	"time"

	"github.com/chroniklog/chronik/storage/plog"
	"github.com/chroniklog/chronik/storage/vfs"
)

const (
	// runBytes of new records are worth a file, however few they are.
	runBytes = 1 << 20
	// buildBytes limits the records that one build reads, and so the work that a failure loses.
	buildBytes = 64 << 20
	// maxBackoffRounds limits the pause after repeated failures.
	maxBackoffRounds = 256
)

var (
	errNoRoom = errors.New("the key indexes have reached their limit; add disk space or memory")
	errPaused = errors.New("the key index is not being built")
)

// builder serializes the builds of the local or the remote part of a log, so that no records are read twice.
type builder struct {
	turn  chan struct{}
	slots chan struct{} // shared by all indexes, to limit the memory of builds
	backoff
}

// backoff pauses work that has failed.
type backoff struct {
	rounds atomic.Int64
	until  atomic.Pointer[time.Time]
}

func (b *backoff) paused() bool {
	until := b.until.Load()
	return until != nil && time.Now().Before(*until)
}

// note records the result of work on the offsets of s.
func (x *Index) note(ctx context.Context, b *backoff, s span, err error) {
	switch {
	case err == nil:
		b.rounds.Store(0)
	case ctx.Err() != nil, x.closed.Load(), errors.Is(err, errTruncated), errors.Is(err, errDropped), x.log.Bounds().Start > s.from:
	default:
		b.rounds.Store(min(2*b.rounds.Load()+1, maxBackoffRounds))
		b.until.Store(new(time.Now().Add(time.Duration(b.rounds.Load()) * x.set.o.Interval)))
		x.set.warn(x, err)
	}
}

// due returns the gaps and outdated runs that need a file, in the local or the remote part of the log.
func (x *Index) due(b Bounds, remote bool) (list []run) {
	s, l, revision := span{b.LocalStart, b.Durable}, x.list(), x.log.Revision()
	if remote {
		s = span{b.Start, b.LocalStart}
	}
	for s.len() > 0 {
		r := l.at(s.from)
		last := r.to == math.MaxInt64 && !remote
		r.span, s.from = r.within(s), r.to
		if r.file == nil && (!last || x.worthFile(r.span)) || r.file != nil && !remote && !revision.Compacting && x.outdated(r) {
			list = append(list, r)
		}
	}
	return list
}

func (x *Index) worthFile(s span) bool {
	records := int64(x.set.o.RunRecords)
	if x.tail.roundsLeft.Load() > 0 {
		records = x.set.runRecords()
	}
	return s.len() >= records || x.log.SizeBetween(s.from, s.to) >= runBytes
}

// outdated reports whether compaction has removed or moved records of a run since its file was built.
func (x *Index) outdated(r run) bool {
	return r.file.Origin.Compaction != x.log.CompactionStamp(r.file.From, r.file.To)
}

// build writes a file for the first part of a gap or an outdated run, unless another call has just done so.
func (x *Index) build(ctx context.Context, r run) error {
	b, remote := &x.local, r.to <= x.log.Bounds().LocalStart
	if remote {
		b = &x.remote
	}
	for _, semaphore := range []chan struct{}{b.turn, b.slots} {
		select {
		case semaphore <- struct{}{}:
			defer func() { <-semaphore }()
		case <-ctx.Done():
			return context.Cause(ctx)
		}
		switch {
		case x.set.o.FS == nil || x.closed.Load() || b.paused():
			return errPaused
		case x.list().at(r.from).file != r.file:
			return nil
		}
	}
	err := x.buildFile(ctx, r, remote)
	x.note(ctx, &b.backoff, r.span, err)
	return err
}

func (x *Index) buildFile(ctx context.Context, r run, remote bool) error {
	revision := x.log.Revision()
	r.to = min(r.to, r.from+maxSpan, x.log.Bounds().Durable)
	entries := min(r.len(), x.set.buildEntries())
	switch {
	case r.len() == 0:
		return errTruncated
	case !x.set.hasRoom(entries*entryBytes, remote, r.file != nil):
		return errNoRoom
	}
	c := collection{span: span{r.from, r.from}, entries: make([]entry, 0, entries)}
	if err := x.collect(ctx, &c, r.to, int(x.set.buildEntries()), buildBytes); err != nil {
		return err
	}
	if r.file != nil { // the run may begin below the log start, or in tiered storage
		x.narrow(r)
	}
	return x.write(c.span, c.contents, revision, func(w *fileWriter) error {
		for _, e := range sortByHash(c.entries) {
			w.add(e)
		}
		return nil
	})
}

// narrow lets the run with the file of r begin where r does.
func (x *Index) narrow(r run) {
	x.mu.Lock()
	defer x.mu.Unlock()
	l := x.current.Load()
	var runs []run
	for _, other := range l.runs {
		if other.file == r.file {
			other.from = max(other.from, r.from)
		}
		if other.len() > 0 {
			runs = append(runs, other)
		}
	}
	x.replace(runs, l.truncations)
}

// write creates and installs a file. revision is that of the log before the entries were read.
func (x *Index) write(s span, has contents, revision plog.Revision, fill func(*fileWriter) error) error {
	o, err := x.originOf(s)
	if err != nil {
		return err
	}
	if o.Compaction != 0 && x.log.Revision().Rewrites != revision.Rewrites {
		o.Compaction++ // the entries may be from before and after a compaction, so the file is outdated at once
	}
	f := &file{footer: footer{Version: fileVersion, ID: rand.Uint64(), From: s.from, To: s.to, Contents: has, Origin: o}}
	f.name = path.Join(x.dir, fmt.Sprintf("%020d-%016x.keys", f.From, f.ID))
	w := fileWriter{file: f}
	out, err := x.create(f.name)
	if err != nil {
		return err
	}
	w.out = out
	err = fill(&w)
	if err == nil { // only a complete file gets a footer
		err = w.finish()
	}
	err = errors.Join(err, out.Close())
	if err != nil {
		x.set.remove(f.name)
		return err
	}
	return x.install(f, revision.Truncations)
}

// create holds mu, so that the directory of a closed index stays removed.
func (x *Index) create(name string) (vfs.File, error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.closed.Load() {
		return nil, errPaused
	}
	if err := x.set.o.FS.MkdirAll(x.dir); err != nil {
		return nil, err
	}
	return x.set.o.FS.Create(name)
}
