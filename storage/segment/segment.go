package segment

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"sync"

	"github.com/chroniklog/chronik/storage/record"
	"github.com/chroniklog/chronik/storage/vfs"
)

// Segment is one segment of a log. See the package comment for its locking.
type Segment struct {
	Header
	Name   string // path of the file
	End    Mark   // end of the written batches; the file may have leftover bytes after it
	Synced Mark   // end of the batches that are synced to disk
	Known  Mark   // end of the batches that recovery would know about, from a checkpoint or the journal
	// WrittenBack is the position up to which the disk has been given the bytes ahead of a sync.
	WrittenBack int64
	// Early is the position up to which the file already has the batches that follow End; see WriteEarly.
	Early int64
	// FirstLSN is the journal sequence number of the first batch after Synced. It is 0 if there is no such
	// batch, or if that batch has no journal frame.
	FirstLSN uint64
	// SyncedPages is the number of pages that the index file had at the segment's last sync.
	SyncedPages int
	Named       bool // the file's directory entry is synced to disk
	Sealed      bool // the segment accepts no more batches
	Sparse      bool // the segment was compacted, so its offsets may have gaps
	// CleanedAt is when the segment was first compacted, in Unix milliseconds, or 0 if it never was.
	CleanedAt  int64
	Tombstones bool // compaction may have left tombstones or transaction markers in the segment
	Aborts     bool // the segment may contain transaction abort markers
	// SourceGaps is set if a batch may have record.MarkSourceGaps, and OnlyHoles if all are empty batches with that mark.
	SourceGaps, OnlyHoles bool
	// Created is when the segment was started, in Unix milliseconds.
	Created int64
	// Late is the last time, in Unix milliseconds, that the segment received records whose timestamps were already past
	// the retention period, or 0 if it never did. Retention keeps the segment for a full period after this time.
	Late     int64
	Reserved int64 // byte position up to which disk space is preallocated
	Index    Index
	Scrubbed int64 // when the segment's checksums were last verified, in Unix milliseconds
	// Damaged is the result of the last Survey, and is never modified. Suspect is set if another Survey is needed.
	Damaged []Damage
	Suspect bool
}

// Blank reports whether nothing was ever written to the segment.
func (s *Segment) Blank() bool { return s.End == Start(s.Base) }

// Batch is a record batch to write.
type Batch struct {
	B    []byte
	Base int64
	Next int64
	Ts   int64  // highest timestamp
	LSN  uint64 // journal sequence number; used only by the caller
	Late int64  // arrival time for Segment.Late, or 0; used only by the caller
	// Aborts is set if the batch is a transaction abort marker. Only the caller uses it.
	Aborts bool
	// SourceGaps and Empty are the arguments of Segment.NoteGaps. Only the caller uses them.
	SourceGaps, Empty bool
}

// NoteGaps updates SourceGaps and OnlyHoles for the next batch. first says that the segment had none before.
func (s *Segment) NoteGaps(first, sourceGaps, empty bool) {
	s.SourceGaps = s.SourceGaps || sourceGaps
	s.OnlyHoles = (first || s.OnlyHoles) && sourceGaps && empty
}

// Room reports whether batch b may be appended at position m without the segment exceeding size bytes or
// its 32-bit range of offsets. An empty segment accepts any batch.
func (s *Segment) Room(m Mark, b *Batch, size int64) bool {
	if m.Pos == HeaderBytes {
		return true
	}
	return m.Pos+int64(len(b.B)) <= size && b.Next-s.Base <= 1<<32-1
}

// Batches smaller than largeBytes are copied into a buffer, which is written once it holds gatherBytes.
// Larger batches are written without a copy.
const (
	gatherBytes = 512 << 10
	largeBytes  = 64 << 10
)

// gather pools the buffers in which Write combines small batches.
var gather = sync.Pool{New: func() any {
	b := make([]byte, 0, gatherBytes+largeBytes)
	return &b
}}

// Write writes batches at the segment's end, without a sync, and returns the new end and index. It does not
// modify s. The caller must ensure that there is no concurrent write, that Index.Ready is set, and that the
// batches' offsets follow End.
func (s *Segment) Write(files *Files, batches []Batch) (Mark, Index, error) {
	m, x := s.End, s.Index
	f, err := s.handle(files)
	if err != nil {
		return m, x, err
	}
	defer f.Release()
	w := s.newWriter(f)
	defer gather.Put(w.buf)
	for i := range batches {
		b := &batches[i]
		if err := s.note(files, &x, m); err != nil {
			return s.End, s.Index, err
		}
		if err := w.write(b.B); err != nil {
			return s.End, s.Index, err
		}
		m = Mark{Pos: m.Pos + int64(len(b.B)), Next: b.Next, MaxTs: max(m.MaxTs, b.Ts)}
	}
	if err := w.flush(); err != nil {
		return s.End, s.Index, err
	}
	return m, x, nil
}

// WriteEarly writes batches after End as Write would, and lets the disk start on them. It returns the new value for
// Early, which the caller must reset if it discards one of the batches or truncates the file.
func (s *Segment) WriteEarly(files *Files, batches []Batch) (int64, error) {
	f, err := files.Get(s.Name)
	if err != nil {
		return 0, err
	}
	defer f.Release()
	w := s.newWriter(f)
	defer gather.Put(w.buf)
	for i := range batches {
		if err := w.write(batches[i].B); err != nil {
			return 0, err
		}
	}
	if err := w.flush(); err != nil {
		return 0, err
	}
	// The last page would otherwise go to the disk again with the next batch.
	if from, to := max(s.Early, s.End.Pos), w.at&^(PageBytes-1); to > from {
		vfs.StartWriteback(f.f, from, to-from)
	}
	return w.at, nil
}

// note adds an entry for the batch at m to index x, if the previous entry is at least IndexBytes before it.
func (s *Segment) note(files *Files, x *Index, m Mark) error {
	if !x.wants(m) {
		return nil
	}
	return x.with(files, func(w func() (io.WriterAt, error)) error { return x.add(s.Base, m, w) })
}

// open opens the index file for writing, and creates it if necessary. No other index uses the same file
// name, so an existing file belongs to this index.
func (x *Index) open(files *Files) (*Handle, error) { return openOrCreate(files, x.Name) }

func openOrCreate(files *Files, name string) (*Handle, error) {
	f, err := files.Get(name)
	if errors.Is(err, fs.ErrNotExist) {
		f, err = files.Create(name)
	}
	return f, err
}

// handle opens the segment's file. For an empty segment, it creates the file if necessary and rewrites the header.
func (s *Segment) handle(files *Files) (*Handle, error) {
	if s.End.Pos > HeaderBytes {
		return files.Get(s.Name)
	}
	f, err := openOrCreate(files, s.Name)
	if err != nil {
		return nil, err
	}
	if _, err := f.WriteAt(s.Header.Encode(), 0); err != nil {
		f.Release()
		return nil, err
	}
	return f, nil
}

type writer struct {
	f     *Handle
	at    int64
	early int64 // Segment.Early
	buf   *[]byte
}

// newWriter returns a writer at End. The caller must return its buffer to gather.
func (s *Segment) newWriter(f *Handle) writer {
	buf := gather.Get().(*[]byte)
	*buf = (*buf)[:0] // a failed write may have left bytes in the pooled buffer
	return writer{f: f, at: s.End.Pos, early: s.Early, buf: buf}
}

func (w *writer) write(b []byte) error {
	if end := w.at + int64(len(b)); len(*w.buf) == 0 && end <= w.early {
		w.at = end
		return nil
	}
	if len(b) < largeBytes {
		*w.buf = append(*w.buf, b...)
		if len(*w.buf) < gatherBytes {
			return nil
		}
		return w.flush()
	}
	if err := w.flush(); err != nil {
		return err
	}
	_, err := w.f.WriteAt(b, w.at)
	w.at += int64(len(b))
	return err
}

func (w *writer) flush() error {
	if len(*w.buf) == 0 {
		return nil
	}
	_, err := w.f.WriteAt(*w.buf, w.at)
	w.at += int64(len(*w.buf))
	*w.buf = (*w.buf)[:0]
	return err
}

// TruncateFile removes the bytes and the reserved space beyond End, without a sync.
func (s *Segment) TruncateFile(files *Files) error {
	f, err := s.handle(files)
	if err != nil {
		return err
	}
	defer f.Release()
	return f.Truncate(s.End.Pos)
}

// Seal finishes a segment: it truncates the file at End, writes the last page of the index, and returns the
// updated index. The caller must sync the segment afterwards.
func (s *Segment) Seal(files *Files) (Index, error) {
	if err := s.TruncateFile(files); err != nil {
		return s.Index, err
	}
	x := s.Index
	if err := s.flushIndex(files, &x); err != nil {
		return s.Index, err
	}
	return x, nil
}

// flushIndex writes the last pages of an index.
func (s *Segment) flushIndex(files *Files, x *Index) error {
	return x.with(files, func(w func() (io.WriterAt, error)) error { return x.flush(s.Base, true, w) })
}

// with calls do with a function that opens the index file on first use, and releases the file when do returns.
func (x *Index) with(files *Files, do func(w func() (io.WriterAt, error)) error) error {
	var h *Handle
	err := do(func() (io.WriterAt, error) {
		if h != nil {
			return h, nil
		}
		var err error
		h, err = x.open(files)
		return h, err
	})
	if h != nil {
		h.Release()
	}
	return err
}

// Reserve ensures that disk space is preallocated for more bytes after End. If it has to allocate, it adds
// step extra bytes. It returns the byte position up to which space is preallocated.
func (s *Segment) Reserve(files *Files, more, step int64) (int64, error) {
	if s.End.Pos+more <= s.Reserved {
		return s.Reserved, nil
	}
	f, err := s.handle(files)
	if err != nil {
		return s.Reserved, err
	}
	defer f.Release()
	to := s.End.Pos + more + step
	return to, f.Preallocate(to)
}

// StartWriteback lets the disk start on the bytes that are not synced yet; see vfs.StartWriteback.
func (s *Segment) StartWriteback(files *Files) {
	if f, err := files.Get(s.Name); err == nil { // otherwise Sync reports the error
		vfs.StartWriteback(f.f, s.Synced.Pos, s.End.Pos-s.Synced.Pos)
		f.Release()
	}
}

// Sync makes the segment's contents durable. It does not sync the file's directory entry.
func (s *Segment) Sync(files *Files) error {
	f, err := s.handle(files)
	if err != nil {
		return err
	}
	defer f.Release()
	return f.Sync()
}

// Check returns ErrCorrupt if the segment's file cannot be opened, has the wrong header or is shorter than End.
func (s *Segment) Check(files *Files) error {
	f, err := files.Get(s.Name)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	defer f.Release()
	b := make([]byte, HeaderBytes)
	if err := readFull(f, b, 0); err != nil {
		return err
	}
	h, err := DecodeHeader(b)
	if err != nil {
		return err
	}
	if h != s.Header {
		return fmt.Errorf("%w: the header belongs to another segment", ErrCorrupt)
	}
	size, err := f.Size()
	if err != nil {
		return err
	}
	if size < s.End.Pos {
		return fmt.Errorf("%w: the file has %d bytes, %d were durable", ErrCorrupt, size, s.End.Pos)
	}
	return nil
}

// Walk verifies each batch from position from to the segment's end, and calls fn for it; see the function Walk.
func (s *Segment) Walk(files *Files, from Mark, fn func(at Mark, h *record.Header, batch []byte) error) (Mark, error) {
	f, err := files.Get(s.Name)
	if err != nil {
		return from, err
	}
	defer f.Release()
	return Walk(f, from, s.End.Pos, s.Sparse, fn)
}
