package plog

import (
	"context"
	"errors"
	"fmt"
	"path"

	"github.com/chroniklog/chronik/storage/journal"
	"github.com/chroniklog/chronik/storage/segment"
	"github.com/chroniklog/chronik/storage/vfs"
)

// Open locks the data directory and recovers every log in it from the checkpoint and the
// journal. It does not read sealed segments, and never removes data that it cannot validate.
// It returns ErrCorrupt with the names of the log and the file, ErrFormat for a directory of
// another version, and vfs.ErrLocked if another process has the directory open.
func Open(ctx context.Context, opts Options) (*Store, error) {
	opts.setDefaults()
	s := &Store{
		opts: opts, logs: map[ID]*Log{}, replaced: map[*Log]struct{}{},
		wakeup: make(chan struct{}, 1), writerWake: make(chan struct{}, 1), stopping: make(chan struct{}),
		appendedEarly:  make(chan struct{}, 1),
		prepareSlots:   make(chan struct{}, directSyncs),
		writebackTurn:  make(chan struct{}, 1),
		clock:          clock{wall: opts.Now, monotonic: opts.Monotonic},
		journalStalled: make(chan struct{}),
		wipes:          wipes{turn: newFileLock()},
		deletions:      deletions{wake: make(chan struct{}, 1)},
	}
	if !opts.Manual {
		s.gradual, _ = opts.FS.(vfs.Gradual)
	}
	if err := s.open(ctx); err != nil {
		errs := []error{err}
		if s.segFiles != nil {
			errs = append(errs, s.closeFiles())
		}
		if s.journal != nil {
			errs = append(errs, s.journal.Close())
		}
		if s.lock != nil {
			errs = append(errs, s.lock.Close())
		}
		return nil, fmt.Errorf("open the data directory %s: %w", opts.Dir, errors.Join(errs...))
	}
	s.start()
	return s, nil
}

// start starts the committer, the background writer and maintenance, unless Options.Manual is set.
func (s *Store) start() {
	s.running, s.stop = context.WithCancel(context.Background())
	if s.opts.Manual {
		s.kickWriter()
		return
	}
	s.wg.Add(1)
	s.committer.Add(1)
	go s.runCommitter()
	go s.runWriter(s.running)
	s.startMaintenance(s.running)
	if s.gradual != nil {
		s.wg.Go(func() { s.runDeleter(s.running) })
	}
	s.kickWriter()
}

func (s *Store) open(ctx context.Context) (err error) {
	fsys, dir := s.opts.FS, s.opts.Dir
	if err := fsys.MkdirAll(dir); err != nil {
		return err
	}
	if s.lock, err = fsys.Lock(path.Join(dir, "LOCK")); err != nil {
		return err
	}
	if err := s.loadFormat(); err != nil {
		return err
	}
	if s.gradual != nil {
		s.resumeDeletions()
	}
	if s.tree, err = vfs.OpenTree(fsys, path.Join(dir, "logs")); err != nil && !errors.Is(err, errors.ErrUnsupported) {
		return err
	}
	s.segFiles = segment.NewFiles(fsys, s.opts.MaxOpenFiles, s.tree != nil, s.fail)
	if s.tree != nil {
		s.segFiles.SyncAllBy(func() error { return vfs.SyncFailed(path.Join(dir, "logs"), s.tree.Sync()) })
	}
	c, needsCheckpoint, err := s.loadCheckpoint()
	if err != nil {
		return err
	}
	if c.WipeDue {
		s.wipes.removals.Add(1)
		s.wipes.inherited.Store(true)
	}
	r := newRecovery(s, &c)
	if err := r.list(); err != nil {
		return err
	}
	if err := s.syncNames(); err != nil {
		return err
	}
	var rec journal.Recovered
	s.journal, rec, err = journal.Open(ctx, journal.Options{
		FS: fsys, Dir: path.Join(dir, "journal"), Store: s.id, FileBytes: s.opts.JournalFileBytes,
		Logger: s.opts.Logger, Random: s.opts.Random, NoSync: s.opts.NoSync,
	}, c.Start, r.replay)
	if err != nil {
		return asCorrupt(err)
	}
	if s.overlapPrepared {
		s.journal.AllowOverlap()
	}
	if err := r.finish(rec); err != nil {
		return err
	}
	if needsCheckpoint || r.needsCheckpoint {
		err := s.checkpoint(false, false)
		if err != nil && !isDiskFull(err) {
			return err
		}
		s.needsCheckpoint = s.needsCheckpoint || err != nil
	}
	s.replayBytes.Store(s.journal.LiveBytes())
	s.checkSpace()
	return nil
}

// syncNames makes the names of all files durable. The previous process may have been
// killed before it synced a directory, and this one relies on what it finds there,
// such as a spare journal file or a snapshot.
func (s *Store) syncNames() error {
	if s.opts.NoSync {
		return nil
	}
	dirs := []string{path.Dir(path.Clean(s.opts.Dir)), s.opts.Dir, path.Join(s.opts.Dir, "journal")}
	for n := range shards {
		dirs = append(dirs, s.shard(n))
	}
	for _, dir := range dirs {
		if err := s.opts.FS.SyncDir(dir); err != nil {
			return vfs.SyncFailed(dir, err)
		}
	}
	return nil
}

// asCorrupt wraps a journal.ErrCorrupt so that it also matches this package's ErrCorrupt.
func asCorrupt(err error) error {
	if errors.Is(err, journal.ErrCorrupt) && !errors.Is(err, ErrCorrupt) {
		return fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	return err
}
