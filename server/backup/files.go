package backup

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/chroniklog/chronik/server/internal/objects/objstore"
)

const writeBuffer = 256 << 10

// sumWriter writes a file of the backup and sums it up. Files may hold secrets:
// only their owner reads them.
type sumWriter struct {
	path   string
	f      *os.File // nil while suspended
	w      *bufio.Writer
	sum    hash.Hash
	n      int64
	staged bool // it need not be durable
	// object, if set, is written instead of a file. It cannot be suspended or read.
	object *objstore.Upload
}

func createFile(dir, name string) (*sumWriter, error) {
	f, err := os.OpenFile(filepath.Join(dir, filepath.FromSlash(name)), os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return nil, err
	}
	return &sumWriter{path: f.Name(), f: f, w: bufio.NewWriterSize(f, writeBuffer), sum: sha256.New()}, nil
}

// suspend releases the descriptor and the buffer until the next use, because a backup
// may have begun the files of all partitions. s may be nil.
func (s *sumWriter) suspend() error {
	if s == nil || s.f == nil {
		return nil
	}
	err := errors.Join(s.w.Flush(), s.f.Close())
	s.f, s.w = nil, nil
	return err
}

func (s *sumWriter) resume() error {
	if s.f != nil || s.object != nil {
		return nil
	}
	f, err := os.OpenFile(s.path, os.O_WRONLY|os.O_APPEND, 0)
	if err == nil {
		s.f, s.w = f, bufio.NewWriterSize(f, writeBuffer)
	}
	return err
}

func (s *sumWriter) Write(b []byte) (int, error) {
	if err := s.resume(); err != nil {
		return 0, err
	}
	s.sum.Write(b)
	s.n += int64(len(b))
	if s.object != nil {
		return s.object.Write(b)
	}
	return s.w.Write(b)
}

// restart empties the file.
func (s *sumWriter) restart() error {
	if err := s.resume(); err != nil {
		return err
	}
	s.sum.Reset()
	s.n = 0
	if s.object != nil {
		s.object.Abort()
		return nil
	}
	s.w.Reset(s.f)
	if err := s.f.Truncate(0); err != nil {
		return err
	}
	_, err := s.f.Seek(0, io.SeekStart)
	return err
}

// finish makes the file durable and closes it.
func (s *sumWriter) finish() (sum string, err error) {
	sum = hex.EncodeToString(s.sum.Sum(nil))
	if s.object != nil {
		return sum, s.object.Commit()
	}
	if err := s.resume(); err != nil {
		return "", err
	}
	defer func() { s.f, s.w = nil, nil }()
	err = s.w.Flush()
	if err == nil && !s.staged {
		err = s.f.Sync()
	}
	return sum, errors.Join(err, s.f.Close())
}

// writeFile writes a small file.
func writeFile(dir, name string, content []byte) (sum string, err error) {
	w, err := createFile(dir, name)
	if err != nil {
		return "", err
	}
	return w.writeAll(content)
}

func (s *sumWriter) writeAll(content []byte) (sum string, err error) {
	_, werr := s.Write(content)
	sum, err = s.finish()
	return sum, errors.Join(werr, err)
}

// prepareDir makes the directories, which must be empty.
func prepareDir(dir string) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	list, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	if len(list) > 0 {
		return fmt.Errorf("%s: %w: it contains %q; use a new or empty directory for each backup", dir, ErrNotEmpty, list[0].Name())
	}
	return os.Mkdir(filepath.Join(dir, logsDir), 0o700)
}

// removeFile removes a file that may not be there.
func removeFile(dir, name string) error {
	err := os.Remove(filepath.Join(dir, filepath.FromSlash(name)))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

func formatSums(sums map[string]string) []byte {
	var b bytes.Buffer
	for _, name := range slices.Sorted(maps.Keys(sums)) {
		fmt.Fprintf(&b, "%s  %s\n", sums[name], name)
	}
	return b.Bytes()
}

// writeSums ends a backup: what it names is on disk already.
func writeSums(dir string, sums map[string]string) error {
	const unfinished = sumsFile + ".tmp"
	if _, err := writeFile(dir, unfinished, formatSums(sums)); err != nil {
		return err
	}
	if err := objstore.SyncDir(filepath.Join(dir, logsDir)); err != nil {
		return err
	}
	if err := os.Rename(filepath.Join(dir, unfinished), filepath.Join(dir, sumsFile)); err != nil {
		return err
	}
	return objstore.SyncDir(dir)
}

// readSums reads the sums of a finished backup.
func readSums(src source) (map[string]string, error) {
	text, err := readSmall(src, sumsFile)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, explainMissingSums(src)
	case err != nil:
		return nil, err
	}
	sums := map[string]string{}
	for line := range strings.Lines(string(text)) {
		sum, name, ok := strings.Cut(strings.TrimSuffix(line, "\n"), "  ")
		if _, twice := sums[name]; !ok || len(sum) != 2*sha256.Size || twice || !strings.HasSuffix(line, "\n") {
			return nil, fmt.Errorf("%w: %s has an invalid line: %.100q", ErrCorrupt, sumsFile, line)
		}
		sums[name] = sum
	}
	return sums, nil
}

func explainMissingSums(src source) error {
	names, err := src.list(maxTransient)
	if err != nil {
		return err
	}
	for _, name := range names {
		if top, _, _ := strings.Cut(name, "/"); top == manifestFile || top == logsDir || strings.HasPrefix(name, claimPrefix) {
			return fmt.Errorf("%w: %s, which is written last, is missing", ErrUnfinished, sumsFile)
		}
	}
	return fmt.Errorf("%w: the directory has neither %s nor %s, and no restore points; "+
		"name the exact directory or prefix of one backup", ErrForeign, sumsFile, manifestFile)
}
