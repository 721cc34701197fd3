package csvjson

import (
	"bytes"
	"errors"
	"io"

	"golang.org/x/text/encoding/unicode"
)

const readBytes = 32 << 10

// rowBuffer finds the ends of rows. encoding/csv has no limit for a row, does not accept a lone
// carriage return as a line end, and cannot tell whether its next row would wait for input.
type rowBuffer struct {
	in       io.Reader
	maxBytes int
	grow     func(bytes int) error

	buf     []byte
	unread  []byte // the end of the filled part of buf
	err     error  // of in
	scanned int    // bytes of unread that do not end a row
	quoted  bool
	last    byte  // the last one scanned
	lines   int64 // line ends before unread
	breaks  int64 // line ends in the scanned part
}

// begin selects the encoding by the byte order mark.
func (b *rowBuffer) begin() {
	mark, err := io.ReadAll(io.LimitReader(b.in, 2))
	b.buf, b.in, b.err = make([]byte, readBytes), io.MultiReader(bytes.NewReader(mark), b.in), err
	if string(mark) == "\xff\xfe" || string(mark) == "\xfe\xff" {
		b.in = unicode.UTF16(unicode.LittleEndian, unicode.ExpectBOM).NewDecoder().Reader(b.in)
	}
}

// fill reads once. Rows that were returned before become invalid.
func (b *rowBuffer) fill() {
	if b.buf == nil {
		b.begin()
	}
	if len(b.unread) == len(b.buf) {
		size := min(2*len(b.buf), b.maxBytes+1)
		if b.grow != nil {
			b.err = b.grow(size - len(b.buf))
		}
		if b.err == nil {
			b.buf = make([]byte, size)
		}
	}
	if b.err != nil {
		return
	}
	kept := copy(b.buf, b.unread)
	n, err := b.in.Read(b.buf[kept:])
	b.unread, b.err = b.buf[:kept+n], err
}

var errNeedsInput = errors.New("no complete row is buffered")

// next returns a row without its line end, and the number of its first line. A row that a read
// error has cut off is never returned.
func (b *rowBuffer) next() (row []byte, line int64, err error) {
	line = b.lines + 1
	for b.scanned < min(len(b.unread), b.maxBytes+1) {
		c := b.unread[b.scanned]
		endsCRLF := c == '\n' && b.last == '\r'
		b.last = c
		b.scanned++
		switch {
		case c == '"':
			b.quoted = !b.quoted
		case endsCRLF && !b.quoted:
			b.unread, b.scanned = b.unread[1:], 0
		case endsCRLF, c != '\n' && c != '\r':
		case b.quoted:
			b.breaks++
		default:
			return b.cut(b.scanned - 1), line, nil
		}
	}
	switch {
	case b.scanned > b.maxBytes:
		return nil, line, errorf(line, "%w: the limit is %d bytes; check for a quote that is not closed", errTooLong, b.maxBytes)
	case b.err == nil:
		return nil, line, errNeedsInput
	case errors.Is(b.err, io.EOF) && b.scanned > 0:
		return b.cut(b.scanned), line, nil
	}
	return nil, line, b.err
}

// cut consumes the scanned bytes, and returns the first n.
func (b *rowBuffer) cut(n int) []byte {
	row := b.unread[:n]
	b.lines += b.breaks + 1
	b.unread, b.scanned, b.breaks = b.unread[b.scanned:], 0, 0
	return row
}
