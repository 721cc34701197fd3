package backup

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"slices"
	"sync"
)

const rereadBlock = 1 << 20

// ErrChanged means that a file differs from what was verified.
var ErrChanged = errors.New("has changed since it was verified, or was damaged in transit; run the restore again")

// stableSource returns only the bytes that the first complete read of a file returned.
//
// A restore verifies each file and then reads it again to send it. A checksum at the end of
// that second read would be too late: batch CRCs do not cover offsets, and a resumed restore
// keeps what was sent. So each block is compared before any of it is returned.
type stableSource struct {
	source
	spool  *spool // may be nil
	mu     sync.Mutex
	blocks map[string][]blockSum // by file name; the last block is short, and may be empty
}

type blockSum struct {
	size, crc uint32
	spooledAt int64
}

func newStableSource(src source) *stableSource {
	return &stableSource{source: src, blocks: map[string][]blockSum{}}
}

func (s *stableSource) open(name string) (io.ReadCloser, error) {
	s.mu.Lock()
	f := &stableFile{source: s, name: name, want: s.blocks[name]}
	s.mu.Unlock()
	if f.want == nil || slices.ContainsFunc(f.want, func(b blockSum) bool { return b.spooledAt == notSpooled }) {
		if err := f.openOriginal(); err != nil {
			return nil, err
		}
	}
	return f, nil
}

func (s *stableSource) close() {
	s.spool.close()
	s.source.close()
}

// forget makes the next read of a file its first.
func (s *stableSource) forget(name string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.blocks, name)
}

type stableFile struct {
	original   io.ReadCloser // nil while the spool has the blocks
	source     *stableSource
	name       string
	want, seen []blockSum // want is nil in the first read
	block      bytes.Buffer
	err        error // follows the block
}

func (f *stableFile) Read(p []byte) (int, error) {
	if f.block.Len() == 0 && f.err == nil {
		if f.err = f.fill(); f.err != nil && f.err != io.EOF {
			f.block.Reset()
		}
	}
	if f.block.Len() == 0 {
		return 0, f.err
	}
	return f.block.Read(p)
}

func (f *stableFile) Close() error {
	if f.original == nil {
		return nil
	}
	return f.original.Close()
}

// openOriginal skips the blocks that came from the spool.
func (f *stableFile) openOriginal() error {
	original, err := f.source.source.open(f.name)
	if err != nil {
		return err
	}
	f.original = original
	_, err = io.CopyN(io.Discard, original, int64(len(f.seen))*rereadBlock)
	if err == io.EOF {
		return fmt.Errorf("%s %w", f.name, ErrChanged)
	}
	return err
}

func (f *stableFile) readSpooled() (ok bool) {
	want := f.want[len(f.seen)]
	f.block.Grow(int(want.size))
	block := f.block.AvailableBuffer()[:want.size]
	if !f.source.spool.read(block, want.spooledAt) || crc32.ChecksumIEEE(block) != want.crc {
		return false
	}
	f.block.Write(block)
	f.seen = append(f.seen, want)
	return true
}

// fill returns io.EOF with the last block.
func (f *stableFile) fill() error {
	if f.original == nil && !f.readSpooled() {
		if err := f.openOriginal(); err != nil {
			return err
		}
	}
	if f.original != nil {
		return f.readOriginal()
	} else if len(f.seen) == len(f.want) {
		return io.EOF
	}
	return nil
}

func (f *stableFile) readOriginal() error {
	n, err := io.CopyN(&f.block, f.original, rereadBlock)
	if err != nil && err != io.EOF {
		return err
	}
	sum := blockSum{uint32(n), crc32.ChecksumIEEE(f.block.Bytes()), notSpooled}
	if f.want == nil {
		sum.spooledAt = f.source.spool.add(f.block.Bytes())
	} else if want := f.want[len(f.seen)]; want.size != sum.size || want.crc != sum.crc {
		return fmt.Errorf("%s %w", f.name, ErrChanged)
	}
	f.seen = append(f.seen, sum)
	if err == io.EOF {
		f.source.mu.Lock()
		defer f.source.mu.Unlock()
		f.source.blocks[f.name] = f.seen
	}
	return err
}
