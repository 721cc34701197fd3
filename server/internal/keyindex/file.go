package keyindex

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/chroniklog/chronik/storage/segment"
)

// A file has pages of sorted entries, the first order of each page, a footer, and a CRC-32C of those two. Integers
// are little-endian. An entry has 8 bytes of order and 6 of position. A page ends with a CRC-32C whose seed is the
// file's ID plus the page's number, so that it is invalid anywhere else.
const (
	pageBytes   = 4096
	entryBytes  = 14
	sumBytes    = 4
	pageEntries = (pageBytes - sumBytes) / entryBytes
	// fileVersion changes with the format or the hash. A file of another version is rebuilt.
	fileVersion = 1
	// bufferPages is how many pages are written, or read for a merge, at once.
	bufferPages = 16
)

var errDamaged = errors.New("the key index file is damaged")

type footer struct {
	Version  uint32
	ID       uint64 // random
	From, To int64
	Entries  int64
	Contents contents
	Origin   origin
}

// contents are the rare kinds of records that a range of offsets has.
type contents uint8

const (
	hasExpiries contents = 1 << iota
	hasErasures
)

// origin identifies the records that a file was built from.
type origin struct {
	Epoch      int32  // of the last offset
	LastBatch  uint32 // checksum of its header; 0 if it is only in tiered storage
	Compaction uint64 // see plog.Log.CompactionStamp
}

// file is immutable once it is written.
type file struct {
	footer
	name   string
	size   int64
	firsts []uint64
}

func (f *file) pageSum(number int, page []byte) uint32 {
	return checksum(uint32(f.ID)+uint32(number), page[:pageBytes-sumBytes])
}

// readFooter opens a file without reading its pages.
func readFooter(in io.ReaderAt, name string, size int64) (*file, error) {
	f := &file{name: name, size: size}
	fixed := int64(binary.Size(f.footer) + sumBytes)
	pages := (size - fixed) / (pageBytes + 8)
	if size < fixed || size != pages*(pageBytes+8)+fixed {
		return nil, errDamaged
	}
	b := make([]byte, pages*8+fixed)
	if n, err := in.ReadAt(b, pages*pageBytes); n < len(b) {
		return nil, errors.Join(errDamaged, err)
	}
	body, sum := b[:len(b)-sumBytes], binary.LittleEndian.Uint32(b[len(b)-sumBytes:])
	f.firsts = make([]uint64, pages)
	for i := range f.firsts {
		f.firsts[i] = binary.LittleEndian.Uint64(body[8*i:])
	}
	_, err := binary.Decode(body[pages*8:], binary.LittleEndian, &f.footer)
	if err != nil || checksum(0, body) != sum || f.Version != fileVersion || f.Entries < 0 || (f.Entries+pageEntries-1)/pageEntries != pages ||
		f.From < 0 || f.To <= f.From || f.To-f.From > maxSpan {
		return nil, errDamaged
	}
	return f, nil
}

// readPages fills b with verified pages.
func (f *file) readPages(files *segment.Files, first int, b []byte) error {
	in, err := files.Get(f.name)
	if err != nil {
		return err
	}
	defer in.Release()
	if n, err := in.ReadAt(b, int64(first)*pageBytes); n < len(b) {
		return errors.Join(errDamaged, err)
	}
	for number := first; len(b) > 0; number, b = number+1, b[pageBytes:] {
		if f.pageSum(number, b) != binary.LittleEndian.Uint32(b[pageBytes-sumBytes:]) {
			return fmt.Errorf("%w: page %d", errDamaged, number)
		}
	}
	return nil
}

func (f *file) entriesIn(page int) int {
	return int(min(pageEntries, f.Entries-int64(page)*pageEntries))
}

func entryAt(page []byte, i int) entry {
	b := page[i*entryBytes:]
	return entry{binary.LittleEndian.Uint64(b), position(binary.LittleEndian.Uint64(b[6:]) >> 16)}
}

// find sets l.hits to the oldest or the newest hits in a span, in the order of the log. more says that there may be others.
func (f *file) find(l *lookup, hash uint32, s span, newest bool) (more bool, err error) {
	low, high := orderOf(hash, s.from-f.From), orderOf(hash, s.to-1-f.From)
	first, last := max(f.pageOf(low), 0), f.pageOf(high)
	for l.hits = l.hits[:0]; first <= last && len(l.hits) == 0; {
		number := first
		if newest {
			number, last = last, last-1
		} else {
			first++
		}
		l.hits, err = l.x.set.searchPage(l.hits, f, number, low, high)
		if err != nil {
			return false, err
		}
	}
	return first <= last, nil
}

// pageOf returns the last page that begins at or before an order, or -1.
func (f *file) pageOf(order uint64) int {
	i, found := slices.BinarySearch(f.firsts, order)
	if found {
		return i
	}
	return i - 1
}

// fileWriter writes entries in order. It keeps its first error.
type fileWriter struct {
	*file
	out    io.WriterAt
	buf    []byte
	inPage int
	err    error
}

func (w *fileWriter) add(e entry) {
	if w.inPage == 0 {
		w.firsts = append(w.firsts, e.order)
	}
	b := binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint64(w.buf, e.order), uint64(e.position))
	w.buf = b[:len(w.buf)+entryBytes]
	w.inPage++
	if w.inPage == pageEntries {
		w.endPage()
	}
}

func (w *fileWriter) endPage() {
	start := len(w.buf) - w.inPage*entryBytes
	w.buf = append(w.buf, make([]byte, pageBytes-sumBytes-w.inPage*entryBytes)...)
	w.buf = binary.LittleEndian.AppendUint32(w.buf, w.pageSum(len(w.firsts)-1, w.buf[start:]))
	w.Entries, w.inPage = w.Entries+int64(w.inPage), 0
	if len(w.buf) >= bufferPages*pageBytes {
		w.flush()
	}
}

func (w *fileWriter) flush() {
	if w.err == nil {
		_, w.err = w.out.WriteAt(w.buf, w.size)
	}
	w.size, w.buf = w.size+int64(len(w.buf)), w.buf[:0]
}

func (w *fileWriter) finish() error {
	if w.inPage > 0 {
		w.endPage()
	}
	start := len(w.buf)
	for _, order := range w.firsts {
		w.buf = binary.LittleEndian.AppendUint64(w.buf, order)
	}
	b, err := binary.Append(w.buf, binary.LittleEndian, &w.footer)
	if err != nil {
		return err
	}
	w.buf = binary.LittleEndian.AppendUint32(b, checksum(0, b[start:]))
	w.flush()
	return w.err
}
