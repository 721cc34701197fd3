// Package csvjson converts CSV, as spreadsheets save it, to one JSON object per row. The first row
// names the fields, and every cell is a string unless types are inferred. The HTTP API and the command line share it. Columns (writer.go) converts
// records to CSV.
//
// The output depends only on the bytes of the input, not on how they arrive. It must not change
// between releases, because a retried upload is recognized by the digests of its records.
package csvjson

import (
	"bytes"
	"errors"
	"fmt"
	"io"
)

// errTooLong is the cause of an Error for a row that exceeds a size limit.
var errTooLong = errors.New("the row is too long")

// Error is a fault in the CSV. It ends the input, after all earlier rows.
type Error struct {
	Line int64 // where the row begins, from 1
	Err  error
}

// TooLong reports whether the row exceeds a size limit.
func (e *Error) TooLong() bool { return errors.Is(e.Err, errTooLong) }

// Error implements error.
func (e *Error) Error() string { return fmt.Sprintf("line %d: %v", e.Line, e.Err) }

func (e *Error) Unwrap() error { return e.Err }

func errorf(line int64, format string, args ...any) error {
	return &Error{Line: line, Err: fmt.Errorf(format, args...)}
}

// Options configure a Reader.
type Options struct {
	Delimiter   Delimiter // 0: detected in the header
	KeyColumn   string    // if it is not empty, the header must have it
	MaxRowBytes int
	// InferTypes keeps numbers and booleans, and makes empty cells null, except in the StringColumns, which the header must have.
	InferTypes    bool
	StringColumns []string
	// Warn is called at the end of the input if inference has left numbers and strings in one column. It may be nil.
	Warn func(warning string)
	// Reserve is asked before a long row takes more memory, and its error ends the input. It may be nil.
	Reserve func(bytes int) error
}

// Reader reads NDJSON. Blank lines keep each object on the line where its row begins, so that
// later errors name the line of the CSV.
type Reader struct {
	rows  rowBuffer
	table table

	lines  int64        // of the output, including blanks and object
	blanks int64        // line feeds to write before object
	object bytes.Buffer // what is left of the current row's line
	err    error
}

// rowCopies is how often a row is in memory: in rowBuffer, in table, three times in encoding/csv, and as JSON.
const rowCopies = 6

// NewReader returns a Reader of in, which is UTF-8, or UTF-16 with a byte order mark.
func NewReader(in io.Reader, o Options) *Reader {
	r := &Reader{rows: rowBuffer{in: in, maxBytes: o.MaxRowBytes}, table: table{delimiter: o.Delimiter, options: o}}
	if o.Reserve != nil {
		r.rows.grow = func(n int) error { return o.Reserve(rowCopies * n) }
	}
	return r
}

// Read waits for input only while it has no row to return. An error comes without data. It is an
// *Error, or that of the input or of Options.Reserve.
func (r *Reader) Read(p []byte) (n int, err error) {
	for n < len(p) {
		switch {
		case r.blanks > 0:
			p[n] = '\n'
			n++
			r.blanks--
		case r.object.Len() > 0:
			n += copy(p[n:], r.object.Next(len(p)-n))
		case r.err == nil:
			r.err = r.convertRow()
		case n > 0:
			return n, nil
		case errors.Is(r.err, errNeedsInput):
			r.rows.fill()
			r.err = nil
		default:
			return 0, r.err
		}
	}
	return n, nil
}

func (r *Reader) convertRow() error {
	row, line, err := r.rows.next()
	if errors.Is(err, io.EOF) && r.table.names == nil {
		return errorf(1, "the CSV is empty: expected a header row with the names of the columns")
	}
	if errors.Is(err, io.EOF) {
		r.table.warnOfMixedColumns()
	}
	if err != nil {
		return err
	}
	cells, err := r.table.add(row)
	if err != nil {
		return &Error{Line: line, Err: err}
	}
	r.blanks, r.lines = line-r.lines, line
	if cells != nil {
		r.blanks--
		r.object.Reset()
		r.object.Write(r.table.appendObject(r.object.AvailableBuffer(), cells))
	}
	return nil
}
