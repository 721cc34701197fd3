package plog

import (
	"encoding/hex"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"path"
	"strings"

	"github.com/chroniklog/chronik/storage/journal"
	"github.com/chroniklog/chronik/storage/vfs"
)

const formatName = "FORMAT"

// These are the versions of the data directory as a whole.
const (
	formatVersion = 1 // of a new directory
	overlapFormat = 2 // the journal may have files of version 2
)

// formatText returns the content of the FORMAT file. The file is written last during
// initialization, so its presence means that the directory is complete.
func formatText(id [16]byte, version int) string {
	text := fmt.Sprintf("chronik storage %d\nid %s\n", version, hex.EncodeToString(id[:]))
	return text + fmt.Sprintf("crc %08x\n", crc32.Checksum([]byte(text), castagnoli))
}

// castagnoli is never written after its initialization.
var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// parseFormat is the inverse of formatText.
func parseFormat(text string) (id [16]byte, version int, err error) {
	var hexID string
	if _, err := fmt.Sscanf(text, "chronik storage %d\n", &version); err != nil {
		return id, 0, errors.New("not a Chronik format file")
	}
	if version != formatVersion && version != overlapFormat {
		return id, 0, fmt.Errorf("version %d, this release reads %d", version, overlapFormat)
	}
	if _, err := fmt.Sscanf(text[strings.IndexByte(text, '\n')+1:], "id %s\n", &hexID); err != nil {
		return id, 0, errors.New("the store id is missing")
	}
	b, err := hex.DecodeString(hexID)
	if err != nil || len(b) != len(id) {
		return id, 0, errors.New("the store id is malformed")
	}
	id = [16]byte(b)
	if text != formatText(id, version) {
		return id, 0, errors.New("checksum mismatch")
	}
	return id, version, nil
}

// loadFormat reads the FORMAT file, or initializes the directory if there is none.
func (s *Store) loadFormat() error {
	name := path.Join(s.opts.Dir, formatName)
	text, err := readFile(s.opts.FS, name, 4096)
	if errors.Is(err, fs.ErrNotExist) {
		return s.initDir(name)
	}
	if err != nil {
		return err
	}
	id, version, err := parseFormat(string(text))
	if err != nil {
		return fmt.Errorf("%w: %s: %w", ErrFormat, name, err)
	}
	s.id, s.overlapPrepared = id, version == overlapFormat
	return nil
}

func (s *Store) initDir(name string) error {
	fsys, dir := s.opts.FS, s.opts.Dir
	for n := range shards { // a new directory has no log files, because FORMAT is written before any of them
		infos, err := fsys.ReadDir(s.shard(n))
		if err == nil && len(infos) > 0 {
			return fmt.Errorf("%w: %s is missing, but %s is not empty", ErrFormat, name, s.shard(n))
		}
	}
	if _, err := io.ReadFull(s.opts.Random, s.id[:]); err != nil {
		return err
	}
	if err := fsys.MkdirAll(path.Join(dir, "journal")); err != nil {
		return err
	}
	for n := range shards {
		if err := fsys.MkdirAll(s.shard(n)); err != nil {
			return err
		}
	}
	if err := fsys.SyncDir(path.Join(dir, "logs")); err != nil {
		return err
	}
	first := &checkpoint{Store: s.id, Start: journal.Start{Seq: 1, LSN: 1}, LSN: 1}
	if _, err := s.writeCheckpoint(first); err != nil {
		return err
	}
	if err := s.writeFile(name, []byte(formatText(s.id, formatVersion))); err != nil {
		return err
	}
	return fsys.SyncDir(path.Dir(path.Clean(dir)))
}

// readFile reads a whole file of at most limit bytes.
func readFile(fsys vfs.FS, name string, limit int64) ([]byte, error) {
	f, err := fsys.OpenRead(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return nil, err
	}
	if size > limit {
		return nil, fmt.Errorf("%s has %d bytes, at most %d were expected", name, size, limit)
	}
	b := make([]byte, size)
	if n, err := f.ReadAt(b, 0); n < len(b) {
		return nil, fmt.Errorf("read %s: %w", name, err)
	}
	return b, nil
}

// writeFile writes a file atomically and durably, through a temporary file.
func (s *Store) writeFile(name string, b []byte) error {
	fsys := s.opts.FS
	tmp := name + ".tmp"
	if err := fsys.Remove(tmp); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	f, err := fsys.Create(tmp)
	if err != nil {
		return err
	}
	_, err = f.WriteAt(b, 0)
	if err == nil {
		err = s.writeBackFile(tmp, 0, int64(len(b)))
	}
	if err == nil {
		err = s.sync(f, tmp)
	}
	if err = errors.Join(err, f.Close()); err != nil {
		return err
	}
	if err := fsys.Rename(tmp, name); err != nil {
		return err
	}
	return s.failOnSyncError(vfs.SyncFailed(path.Dir(name), fsys.SyncDir(path.Dir(name))))
}

func (s *Store) sync(f vfs.File, name string) error {
	if s.opts.NoSync {
		return nil
	}
	return s.failOnSyncError(vfs.SyncFailed(name, f.Sync()))
}

// failOnSyncError fails the store if err is a sync error, and returns err. A failed sync
// is never retried, because the retry could succeed without writing the data.
func (s *Store) failOnSyncError(err error) error {
	var failed *vfs.SyncError
	if s.running != nil && errors.As(err, &failed) {
		s.fail(err)
	}
	return err
}
