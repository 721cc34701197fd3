package segment

import (
	"fmt"
	"io"
	"sync"

	"github.com/chroniklog/chronik/storage/record"
)

// LeastStream is the least that is worth a Stream: less is read at once.
const LeastStream = 64 << 10

// Stream reads whole batches while whoever takes them sends them on, piece by
// piece through the same small buffer: what goes through memory as a whole costs
// a third more. Close it.
type Stream struct {
	f     *Handle
	at    int64 // in the file
	end   Mark
	size  int
	check record.Checker
	close sync.Once
}

// headers has room for the headers between two entries of an index.
var headers = sync.Pool{New: func() any { return new([IndexBytes]byte) }}

// Stream has the batches that ReadNext would read. It is nil where there are few
// bytes, where many files are in use, since it keeps one for as long as its reader
// takes, and where something is wrong: ReadNext tells what.
func (s *Segment) Stream(files *Files, from, limit int64, maxBytes int) *Stream {
	if s.Sparse || s.SourceGaps || len(s.Damaged) > 0 || maxBytes < LeastStream || files.busy() {
		return nil
	}
	m, err := s.Seek(files, from)
	if err != nil || s.End.Pos-m.Pos < LeastStream {
		return nil
	}
	f, err := files.Get(s.Name)
	if err != nil {
		return nil
	}
	buf := headers.Get().(*[IndexBytes]byte)
	defer headers.Put(buf)
	start, err := s.skim(f, m, buf[:], func(next Mark) bool { return next.Next <= from })
	most := start.Pos + int64(maxBytes)
	end := start
	if err == nil {
		var e Entry
		var ok bool
		e, ok, err = s.lastEntry(files, s.Index.Pages/2,
			func(e Entry) bool { return int64(e.Pos) <= most && int64(e.Offset) <= limit-s.Base })
		if ok && int64(e.Pos) > start.Pos {
			end = Mark{Pos: int64(e.Pos), Next: s.Base + int64(e.Offset)}
		}
	}
	if err == nil {
		end, err = s.skim(f, end, buf[:], func(next Mark) bool { return next.Next <= limit && next.Pos <= most })
	}
	if err != nil || end.Pos-start.Pos < LeastStream {
		f.Release()
		return nil
	}
	return &Stream{f: f, at: start.Pos, end: end, size: int(end.Pos - start.Pos), check: record.NewChecker(start.Next)}
}

// skim goes on from a mark over the headers of batches, whose CRC it does not
// check, while pass says so of the mark after the next batch.
func (s *Segment) skim(f io.ReaderAt, m Mark, buf []byte, pass func(next Mark) bool) (Mark, error) {
	var have []byte // of the file, from at on
	at := m.Pos
	for m.Pos < s.End.Pos {
		if m.Pos-at+record.HeaderLen > int64(len(have)) {
			at, have = m.Pos, buf[:min(int64(len(buf)), s.End.Pos-m.Pos)]
			if err := readFull(f, have, at); err != nil {
				return m, err
			}
		}
		h, err := record.ParseHeader(have[m.Pos-at:])
		if err != nil {
			return m, err
		}
		next := m.after(&h)
		if h.BaseOffset != m.Next || next.Next <= m.Next || next.Pos > s.End.Pos {
			return m, fmt.Errorf("%w: offset %d at byte %d, expected %d", ErrCorrupt, h.BaseOffset, m.Pos, m.Next)
		}
		if !pass(next) {
			break
		}
		m = next
	}
	return m, nil
}

// Size is the number of bytes of all batches.
func (s *Stream) Size() int { return s.size }

// Next is the offset after the last batch.
func (s *Stream) Next() int64 { return s.end.Next }

// Read reads and checks the next bytes, as many as there is room for. io.EOF
// comes after the last; ErrCorrupt: some of what was read is not what was written.
func (s *Stream) Read(p []byte) (int, error) {
	n := int(min(int64(len(p)), s.end.Pos-s.at))
	if n == 0 && len(p) > 0 {
		return 0, io.EOF
	}
	p = p[:n]
	if err := readFull(s.f, p, s.at); err != nil {
		return 0, err
	}
	if err := s.check.Check(p); err != nil {
		return 0, fmt.Errorf("%w: the batches up to byte %d: %w", ErrCorrupt, s.at+int64(n), err)
	}
	s.at += int64(n)
	if next, whole := s.check.Whole(); s.at == s.end.Pos && (!whole || next != s.end.Next) {
		return 0, fmt.Errorf("%w: the batches up to byte %d end at offset %d, expected %d", ErrCorrupt, s.at, next, s.end.Next)
	}
	return n, nil
}

// Close lets go of the file.
func (s *Stream) Close() { s.close.Do(s.f.Release) }
