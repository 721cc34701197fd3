package plog

import (
	"errors"
	"path"
	"strings"
)

const quarantineDir = "quarantine"

// trash schedules files for removal once a checkpoint that does not reference them is durable.
func (s *Store) trash(names ...string) {
	s.trashMu.Lock()
	s.garbage = append(s.garbage, names...)
	s.trashMu.Unlock()
}

// quarantine is like trash for the files of corrupt logs, which are moved aside instead of removed.
func (s *Store) quarantine(logs ...logKey) {
	s.trashMu.Lock()
	s.toQuarantine = append(s.toQuarantine, logs...)
	s.trashMu.Unlock()
}

// hasTrash reports whether any files are waiting for removal or are being removed.
func (s *Store) hasTrash() bool {
	s.trashMu.Lock()
	defer s.trashMu.Unlock()
	return s.emptying || len(s.garbage)+len(s.toQuarantine) > 0
}

// takeTrash empties the trash lists and returns their contents. The caller must call trashDone afterwards.
func (s *Store) takeTrash() (garbage []string, toQuarantine []logKey) {
	s.trashMu.Lock()
	defer s.trashMu.Unlock()
	garbage, toQuarantine = s.garbage, s.toQuarantine
	s.garbage, s.toQuarantine = nil, nil
	s.emptying = len(garbage)+len(toQuarantine) > 0
	return garbage, toQuarantine
}

// trashDone records that the files from takeTrash were removed or put back into the trash.
func (s *Store) trashDone() {
	s.trashMu.Lock()
	s.emptying = false
	s.trashMu.Unlock()
}

// emptyTrash removes files and closes their cached handles.
func (s *Store) emptyTrash(names []string) {
	for _, name := range names {
		if s.deleteGradually(name) {
			continue
		}
		s.discard(name)
		s.segFiles.Forget(name) // close the handle last, or a reader could reopen the file and keep its space in use
	}
}

// moveToQuarantine moves the files of a corrupt log to the quarantine directory, which
// the store never reads. They are kept because they may be the only copy of the records.
func (s *Store) moveToQuarantine(x logKey) {
	from, to := s.shard(shardOf(x.id)), path.Join(s.opts.Dir, quarantineDir)
	infos, err := s.opts.FS.ReadDir(from)
	if err == nil {
		err = s.opts.FS.MkdirAll(to)
	}
	moved := 0
	for _, info := range infos {
		f, ok := parseName(strings.TrimSuffix(info.Name, ".tmp"))
		if !ok || f.id != x.id || f.incarnation != x.incarnation {
			continue
		}
		err = errors.Join(err, s.opts.FS.Rename(path.Join(from, info.Name), path.Join(to, info.Name)))
		s.segFiles.Forget(path.Join(from, info.Name))
		moved++
	}
	if err == nil && moved > 0 && !s.opts.NoSync {
		err = errors.Join(s.opts.FS.SyncDir(to), s.opts.FS.SyncDir(s.opts.Dir))
	}
	log := s.opts.Logger.With("log", x.id.String(), "incarnation", x.incarnation, "files", moved, "dir", to)
	if err != nil {
		log.Error("not all files of a corrupt log were put away", "error", err)
		return
	}
	log.Warn("files of a corrupt log were put away")
}
