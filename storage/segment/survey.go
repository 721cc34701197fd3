package segment

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"syscall"

	"github.com/chroniklog/chronik/storage/record"
)

// Damage is a part of a segment that has no valid batch. The batches that were written there had offsets
// from From.Next to To.Next-1.
type Damage struct {
	From, To Mark
	// Header is set if the bytes begin with a header that states their size, so that they were one batch.
	Header *record.Header
	// Unreadable is set if the disk could not read some of the bytes. They may still be intact.
	Unreadable bool
}

// Survey is like Walk, but continues after damage, and returns it. fn may return ErrCorrupt to reject a batch.
// A missing or short file counts as damaged. So do pages that the disk cannot read, if an earlier read has failed too.
func (s *Segment) Survey(files *Files, from Mark, fn func(at Mark, h *record.Header, batch []byte) error) ([]Damage, error) {
	failedBefore := s.Suspect || len(s.Damaged) > 0
	f, err := files.Get(s.Name)
	if unreadable := failedBefore && errors.Is(err, syscall.EIO); unreadable || errors.Is(err, fs.ErrNotExist) {
		return []Damage{{From: from, To: s.End, Unreadable: unreadable}}, nil
	} else if err != nil {
		return nil, err
	}
	defer f.Release()
	pages := map[int64]bool{} // that were unreadable
	v := surveyor{s: s, f: padded{f, func(page int64) bool { pages[page] = true; return failedBefore }}}
	var list []Damage
	for {
		last, lastBase := from, from.Next
		at, err := Walk(v.f, from, s.End.Pos, s.Sparse, func(at Mark, h *record.Header, batch []byte) error {
			if h.BaseOffset > s.End.Next || h.NextOffset() > s.End.Next {
				return fmt.Errorf("%w: the batch at byte %d ends after the segment", ErrCorrupt, at.Pos)
			}
			err := fn(at, h, batch)
			if err == nil {
				last, lastBase = at, h.BaseOffset
			}
			return err
		})
		if !errors.Is(err, ErrCorrupt) {
			return list, err
		}
		d := Damage{From: at}
		if base, _, _ := record.Extent(v.header(at.Pos)); lastBase > last.Next && base > last.Next && base < at.Next {
			// Two batches of a sparse segment overlap, and no CRC tells which has the wrong offset.
			d.From, at.Next = last, last.Next
		}
		d.To = v.resume(at)
		if h, err := record.ParseHeader(v.header(d.From.Pos)); err == nil && int64(h.Size()) == d.To.Pos-d.From.Pos {
			d.Header = &h
		}
		for page := d.From.Pos / PageBytes; page*PageBytes < d.To.Pos; page++ {
			d.Unreadable = d.Unreadable || pages[page]
		}
		if v.err != nil {
			return nil, v.err
		}
		list, from = append(list, d), d.To
	}
}

// ReadDamaged returns the bytes of d, but at most limit. Those that the file lacks are zero.
func (s *Segment) ReadDamaged(files *Files, d Damage, limit int64) ([]byte, error) {
	b := make([]byte, min(d.To.Pos-d.From.Pos, limit))
	f, err := files.Get(s.Name)
	if errors.Is(err, fs.ErrNotExist) || d.Unreadable && errors.Is(err, syscall.EIO) {
		return b, nil
	} else if err != nil {
		return nil, err
	}
	defer f.Release()
	return b, readFull(padded{f, func(int64) bool { return d.Unreadable }}, b, d.From.Pos)
}

// padded reads zeros after the end of a file, and in place of each page that the disk cannot read if skips allows that.
type padded struct {
	f     io.ReaderAt
	skips func(page int64) bool
}

func (p padded) ReadAt(b []byte, at int64) (int, error) {
	n, err := p.f.ReadAt(b, at)
	switch page := min(len(b), int(PageBytes-at%PageBytes)); {
	case errors.Is(err, io.EOF):
		clear(b[n:])
	case !errors.Is(err, syscall.EIO), page == len(b) && !p.skips(at/PageBytes):
		return n, err
	case page == len(b):
		clear(b)
	default:
		for n = 0; n < len(b); n, page = n+page, min(len(b)-n-page, PageBytes) {
			if _, err := p.ReadAt(b[n:n+page], at+int64(n)); err != nil {
				return n, err
			}
		}
	}
	return len(b), nil
}

// surveyor finds the first batch after damage.
type surveyor struct {
	s   *Segment
	f   io.ReaderAt
	err error // the first error of the file
}

func (v *surveyor) read(pos, n int64) []byte {
	b := make([]byte, n)
	if v.err == nil {
		v.err = readFull(v.f, b, pos)
	}
	return b
}

func (v *surveyor) header(pos int64) []byte { return v.read(pos, record.HeaderLen) }

// resume returns the end of the damage that begins at m. A record's value can look like a batch, so it
// searches the bytes only if the length of the damaged batch leads nowhere, even with one bit changed.
func (v *surveyor) resume(m Mark) Mark {
	_, offsets, size := record.Extent(v.header(m.Pos))
	for flip := int64(0); flip < 1<<32; flip = max(2*flip, 1) {
		pos := m.Pos + record.LogOverhead + ((size - record.LogOverhead) ^ flip)
		if to, ok := v.follows(pos, m.Next+offsets); ok && pos >= m.Pos+record.HeaderLen {
			return Mark{Pos: pos, Next: to, MaxTs: m.MaxTs}
		}
	}
	if h, ok := v.batchAt(m.Pos+size, m.Next); ok {
		return Mark{Pos: m.Pos + size, Next: h.BaseOffset, MaxTs: m.MaxTs}
	}
	for start := m.Pos + record.HeaderLen; start < v.s.End.Pos && v.err == nil; start += walkBytes {
		b := v.read(start, walkBytes+record.HeaderLen)
		for i := range min(walkBytes, v.s.End.Pos-start) {
			if base, _, _ := record.Extent(b[i:]); base <= m.Next || base >= v.s.End.Next {
				continue
			}
			h, ok := v.batchAt(start+i, m.Next)
			if !ok {
				continue
			}
			if _, ok := v.follows(start+i+int64(h.Size()), h.NextOffset()); ok {
				return Mark{Pos: start + i, Next: h.BaseOffset, MaxTs: m.MaxTs}
			}
		}
	}
	return v.s.End
}

// follows reports whether a header or the segment's end is at pos, and continues at the offset next. It returns their offset.
func (v *surveyor) follows(pos, next int64) (offset int64, ok bool) {
	offset = v.s.End.Next
	if pos > v.s.End.Pos {
		return 0, false
	} else if pos < v.s.End.Pos {
		h, err := record.ParseHeader(v.header(pos))
		if err != nil || h.BaseOffset >= offset {
			return 0, false
		}
		offset = h.BaseOffset
	}
	return offset, offset == next || v.s.Sparse && offset > next
}

// batchAt reports whether an intact batch that begins above the given offset is at pos.
func (v *surveyor) batchAt(pos, above int64) (record.Header, bool) {
	h, err := record.ParseHeader(v.header(pos))
	ok := err == nil && h.BaseOffset > above && h.BaseOffset < v.s.End.Next && pos+int64(h.Size()) <= v.s.End.Pos
	return h, ok && record.CheckCRC(v.read(pos, int64(h.Size()))) == nil
}

// DropCache makes the next read of the synced batches come from the disk, where the file system allows that.
func (s *Segment) DropCache(files *Files) {
	if f, err := files.Get(s.Name); err == nil { // otherwise the read reports the error
		_ = f.dropCache(0, s.Synced.Pos)
		f.Release()
	}
}
