package upload

import (
	"bytes"
	"errors"
	"io"
	"time"

	"github.com/chroniklog/chronik/api/internal/recordjson"
	"github.com/chroniklog/chronik/api/internal/write"
	"github.com/chroniklog/chronik/api/middleware"
)

// validatesFirst reports whether the whole body should be validated before any line is appended. A
// body of unknown length may be an endless pipe, or may wait for the results of its earlier lines.
func (st *stream) validatesFirst() bool {
	return st.Request.UsesSchemas() && hasLength(st.R) && st.R.ContentLength <= st.MaxPendingBytes
}

// readValidated reads the body, and appends its lines only if all are valid. It prepares them twice,
// because millions of short lines would take far more memory than their text.
func (st *stream) readValidated() error {
	for ended := false; !ended; {
		if int64(st.end) > st.MaxPendingBytes { // it was compressed
			if err := st.appendCompleteLines(); err != nil {
				return err
			}
			return st.readLines()
		}
		if st.end == len(st.buf) {
			more := min(len(st.buf), int(st.MaxPendingBytes)+1-len(st.buf))
			if !st.memory.charge(more, false) {
				return &middleware.TooManyBytesError{Limit: st.MaxInFlightBytes, RetryAfter: time.Second}
			}
			st.buf = append(st.buf, make([]byte, more)...)
		}
		n, err := st.read()
		st.end += n
		if ended = errors.Is(err, io.EOF); err != nil && !ended {
			return st.readError(err)
		}
	}
	text, err := st.take(st.end)
	if err == nil {
		err = st.validate(text)
	}
	for err == nil && len(text) > 0 {
		if err = st.Authorize(); err == nil {
			text, err = st.appendChunk(text)
		}
	}
	return err
}

// validate returns the error of the first invalid line of a body.
func (st *stream) validate(text []byte) error {
	for len(text) > 0 {
		if err := st.R.Context().Err(); err != nil {
			return err
		}
		st.scan.Reset()
		text = st.prepare(text, write.PreparedBytes)
		for i := range st.prepared {
			if l := &st.prepared[i]; l.Err != nil {
				return st.rejectBody(withLine(l.Err, l.Number), text)
			}
		}
	}
	st.line, st.index = 0, 0
	st.Request.Schemas.ResetUsage()
	return nil
}

// rejectBody returns the error of a body with an invalid line. rest has the lines that were not prepared.
func (st *stream) rejectBody(rejection error, rest []byte) error {
	if st.Request.Producer == nil {
		return rejection
	}
	for line := range bytes.Lines(rest) {
		st.scan.Reset()
		st.parseLine(line, new(write.Line))
	}
	return st.Writer.RejectBatch(st.R.Context(), st.Request, int(st.index), rejection)
}

// parseLine counts a line, and reports whether it is a record, valid or not.
func (st *stream) parseLine(line []byte, l *write.Line) bool {
	if st.line++; (st.Text == nil || st.Request.Encoding.Value != 0) && blank(line) {
		return false
	}
	if st.Text != nil {
		l.Record = *st.Text
		l.Value = line
	} else if l.Err = st.scan.Line(line, &l.Record); l.Err == recordjson.ErrStatusLine { // never wrapped
		return false
	}
	l.Index, l.Number = st.index, st.line
	st.index++
	return true
}

// prepare fills st.prepared with the first lines, up to about maxBytes, and returns the rest.
func (st *stream) prepare(text []byte, maxBytes int) (rest []byte) {
	clear(st.prepared)
	st.prepared = st.prepared[:0]
	for size := 0; len(text) > 0 && len(st.prepared) < maxChunkLines && size < maxBytes; {
		var line []byte
		line, text, _ = bytes.Cut(text, []byte("\n"))
		var l write.Line
		if !st.parseLine(line, &l) {
			continue
		}
		if l.Err == nil {
			size += st.Request.Prepare(&l, st.lineKey)
		}
		st.prepared = append(st.prepared, l)
	}
	st.batcher.FindLines(st.prepared)
	return text
}

// fillWithSchemas is fill for a request that uses schemas.
func (st *stream) fillWithSchemas(c *chunk, text []byte, maxCost int) (rest []byte) {
	maxBytes := write.PreparedBytes
	if maxCost > 0 {
		maxBytes = min(maxBytes, maxCost)
	}
	rest = st.prepare(text, maxBytes)
	for i := range st.prepared {
		l := &st.prepared[i]
		if l.Err == nil && st.Request.NewTopic() {
			l.Err = st.createTopic()
		}
		var res write.Result
		if l.Err != nil {
			res = st.reject(l.Err)
		} else {
			res = st.batcher.AddLine(l)
		}
		res.Line = l.Number
		c.add(&res, res.Cost)
	}
	return rest
}
