package segment

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"io"
	"sort"

	"github.com/chroniklog/chronik/storage/vfs"
)

const (
	// IndexBytes is about how many bytes of the segment one index entry
	// stands for.
	IndexBytes = 16 << 10
	// PageBytes is the size of a page of an index file.
	PageBytes   = 4096
	pageHeader  = 32
	entryBytes  = 16
	pageEntries = (PageBytes - pageHeader) / entryBytes
	pageMagic   = 0x58444943 // "CIDX"
	pageVersion = 1
)

// Entry is a batch that the index knows.
type Entry struct {
	Offset uint32 // of the batch, from the segment's base
	Pos    uint32 // where it starts
	MaxTs  int64  // highest timestamp before it
}

// Index is a segment's index. It is a value: a copy stays true of the bytes
// that the segment had when it was made.
type Index struct {
	Name  string // of the file; it is there once Pages > 0
	Pages int    // full pages in the file; of a sealed segment the last may not be full
	// Rest are the entries after them: less than a page, but where the disk
	// was full. Readers' copies share its memory.
	Rest []Entry
	Last int64 // position of the last entry
	// Ready says that Rest is complete. After a restart it is not known.
	Ready bool
}

// wants tells whether the batch at m gets an entry.
func (x *Index) wants(m Mark) bool { return m.Pos-max(x.Last, HeaderBytes) >= IndexBytes }

// add notes the batch at m; full pages are written to w.
func (x *Index) add(base int64, m Mark, w func() (io.WriterAt, error)) error {
	if !x.wants(m) {
		return nil
	}
	x.Rest = append(x.Rest, Entry{Offset: uint32(m.Next - base), Pos: uint32(m.Pos), MaxTs: m.MaxTs})
	x.Last = m.Pos
	return x.flush(base, false, w)
}

// flush writes the entries that fill a page, and with all the others too. That
// there is no space for a page is no error: the entries stay in memory, and
// nobody has to wait for a mere help.
func (x *Index) flush(base int64, all bool, w func() (io.WriterAt, error)) error {
	for len(x.Rest) >= pageEntries || all && len(x.Rest) > 0 {
		n := min(len(x.Rest), pageEntries)
		f, err := w()
		if err == nil {
			_, err = f.WriteAt(encodePage(base, x.Pages, x.Rest[:n]), int64(x.Pages)*PageBytes)
		}
		if vfs.IsFull(err) {
			return nil
		}
		if err != nil {
			return err
		}
		x.Pages++
		x.Rest = append([]Entry(nil), x.Rest[n:]...) // readers may hold the old ones
	}
	return nil
}

func encodePage(base int64, number int, entries []Entry) []byte {
	b := make([]byte, PageBytes)
	binary.LittleEndian.PutUint32(b[4:], pageMagic)
	binary.LittleEndian.PutUint16(b[8:], pageVersion)
	binary.LittleEndian.PutUint16(b[10:], uint16(len(entries)))
	binary.LittleEndian.PutUint32(b[12:], uint32(number))
	binary.LittleEndian.PutUint64(b[16:], uint64(base))
	for i, e := range entries {
		at := b[pageHeader+i*entryBytes:]
		binary.LittleEndian.PutUint32(at, e.Offset)
		binary.LittleEndian.PutUint32(at[4:], e.Pos)
		binary.LittleEndian.PutUint64(at[8:], uint64(e.MaxTs))
	}
	binary.LittleEndian.PutUint32(b, crc32.Checksum(b[4:], castagnoli))
	return b
}

// checkPage verifies what encodePage made, and returns the number of its entries. ErrIndex.
func checkPage(b []byte, base int64, number int) (int, error) {
	if len(b) != PageBytes || crc32.Checksum(b[4:], castagnoli) != binary.LittleEndian.Uint32(b) ||
		binary.LittleEndian.Uint32(b[4:]) != pageMagic || binary.LittleEndian.Uint16(b[8:]) != pageVersion ||
		binary.LittleEndian.Uint32(b[12:]) != uint32(number) || int64(binary.LittleEndian.Uint64(b[16:])) != base {
		return 0, fmt.Errorf("%w: page %d", ErrIndex, number)
	}
	n := entriesIn(b)
	if n == 0 || n > pageEntries {
		return 0, fmt.Errorf("%w: page %d has %d entries", ErrIndex, number, n)
	}
	return n, nil
}

func entriesIn(page []byte) int { return int(binary.LittleEndian.Uint16(page[10:])) }

func entryAt(page []byte, i int) Entry {
	at := page[pageHeader+i*entryBytes:]
	return Entry{Offset: binary.LittleEndian.Uint32(at), Pos: binary.LittleEndian.Uint32(at[4:]), MaxTs: int64(binary.LittleEndian.Uint64(at[8:]))}
}

// decodePage reads what encodePage made; entries ascend. ErrIndex.
func decodePage(b []byte, base int64, number int) ([]Entry, error) {
	n, err := checkPage(b, base, number)
	if err != nil {
		return nil, err
	}
	entries := make([]Entry, n)
	for i := range entries {
		entries[i] = entryAt(b, i)
		if i > 0 && (entries[i].Pos <= entries[i-1].Pos || entries[i].Offset <= entries[i-1].Offset ||
			entries[i].MaxTs < entries[i-1].MaxTs) {
			return nil, fmt.Errorf("%w: page %d is not in order", ErrIndex, number)
		}
	}
	return entries, nil
}

// page reads a page.
func (x *Index) page(f io.ReaderAt, base int64, number int) ([]Entry, error) {
	b := make([]byte, PageBytes)
	if n, err := f.ReadAt(b, int64(number)*PageBytes); n < len(b) {
		return nil, fmt.Errorf("%w: page %d: %v", ErrIndex, number, err)
	}
	return decodePage(b, base, number)
}

// readPage fills b with a verified page.
func (s *Segment) readPage(files *Files, number int, b *[PageBytes]byte) error {
	f, err := files.Get(s.Index.Name)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrIndex, err)
	}
	defer f.Release()
	if n, err := f.ReadAt(b[:], int64(number)*PageBytes); n < len(b) {
		return fmt.Errorf("%w: page %d: %v", ErrIndex, number, err)
	}
	_, err = checkPage(b[:], s.Base, number)
	return err
}

// lastEntry is Index.last with the pages of the file.
func (s *Segment) lastEntry(files *Files, guess int, before func(Entry) bool) (e Entry, ok bool, err error) {
	room, _ := scratches.Get().(*scratch)
	defer scratches.Put(room)
	page := (*[PageBytes]byte)(room[:])
	return s.Index.last(func(number int) (*[PageBytes]byte, error) { return page, s.readPage(files, number, page) }, guess, before)
}

// last finds the last entry for which before is true, which must be so for the
// entries up to some place and not after it. ok is false if there is none.
// guess is the page to read first.
func (x *Index) last(read func(number int) (*[PageBytes]byte, error), guess int, before func(Entry) bool) (e Entry, ok bool, err error) {
	if i := sort.Search(len(x.Rest), func(i int) bool { return !before(x.Rest[i]) }); i > 0 {
		return x.Rest[i-1], true, nil
	}
	for lo, hi, mid := 0, x.Pages, min(guess, x.Pages-1); lo < hi; mid = (lo + hi) / 2 { // the first page that starts beyond is in [lo,hi]
		page, err := read(mid)
		if err != nil {
			return Entry{}, false, err
		}
		n := entriesIn(page[:])
		switch i := sort.Search(n, func(i int) bool { return !before(entryAt(page[:], i)) }); i {
		case 0:
			hi = mid
		case n:
			lo, e, ok = mid+1, entryAt(page[:], i-1), true
		default:
			return entryAt(page[:], i-1), true, nil
		}
	}
	return e, ok, nil
}
