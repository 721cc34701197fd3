package backup

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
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
	mu     sync.Mutex
	blocks map[string][]blockSum // by file name; the last block is short, and may be empty
}

type blockSum struct{ size, crc uint32 }

func newStableSource(src source) *stableSource {
	return &stableSource{source: src, blocks: map[string][]blockSum{}}
}

func (s *stableSource) open(name string) (io.ReadCloser, error) {
	f, err := s.source.open(name)
	if err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return &stableFile{ReadCloser: f, source: s, name: name, want: s.blocks[name]}, nil
}

// forget makes the next read of a file its first.
func (s *stableSource) forget(name string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.blocks, name)
}

type stableFile struct {
	io.ReadCloser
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

// fill returns io.EOF with the last block.
func (f *stableFile) fill() error {
	n, err := io.CopyN(&f.block, f.ReadCloser, rereadBlock)
	if err != nil && err != io.EOF {
		return err
	}
	sum := blockSum{uint32(n), crc32.ChecksumIEEE(f.block.Bytes())}
	if f.want != nil && f.want[len(f.seen)] != sum {
		return fmt.Errorf("%s %w", f.name, ErrChanged)
	}
	if f.seen = append(f.seen, sum); err == io.EOF {
		f.source.mu.Lock()
		defer f.source.mu.Unlock()
		f.source.blocks[f.name] = f.seen
	}
	return err
}
