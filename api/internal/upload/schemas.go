package upload

import (
	"errors"
	"io"
	"time"

	"github.com/chroniklog/chronik/api/internal/write"
	"github.com/chroniklog/chronik/api/middleware"
	"github.com/chroniklog/chronik/server/http1"
)

// maxChunkTime ends a chunk of expensive lines well before the time limit of its schema.Finder.
const maxChunkTime = time.Second

// validatesFirst reports whether the body may be a batch, which is validated before any line is appended.
func (st *stream) validatesFirst() bool {
	return st.Request.UsesSchemas() && st.R.ContentLength <= st.MaxPendingBytes
}

// readBefore is read for a buffer that has room. If deadline comes first, it appends the
// lines that have arrived while the read goes on, and reports that it was late.
func (st *stream) readBefore(deadline <-chan time.Time) (late bool, readErr, err error) {
	var n int
	if deadline == nil {
		n, readErr = st.read()
		st.end += n
		return false, readErr, nil
	}
	if err := st.beginRead(); err != nil {
		return false, nil, err
	}
	room, done := st.buf[st.end:], make(chan struct{})
	go func() { // a read deadline would break the body for good
		defer close(done)
		n, readErr = st.R.Body.Read(room)
	}()
	select {
	case <-done:
	case <-deadline:
		if late, err = true, st.appendCompleteLines(true); err != nil {
			st.interrupt()
		}
		<-done
	}
	st.end += n
	return late, readErr, err
}

// readValidated reads the body, and continues with readLines if it is too long or too slow for a batch.
func (st *stream) readValidated() error {
	http1.Leave(st.R.Context())
	var deadline <-chan time.Time
	for late := false; ; {
		if late || int64(st.end) > st.MaxPendingBytes {
			if err := st.appendCompleteLines(true); err != nil {
				return err
			}
			st.shrink()
			return st.readLines()
		}
		if st.end == len(st.buf) {
			more := min(len(st.buf), int(st.MaxPendingBytes)+1-len(st.buf))
			if !st.memory.charge(more, false) {
				return &middleware.TooManyBytesError{Limit: st.MaxInFlightBytes, RetryAfter: time.Second}
			}
			st.buf = append(st.buf, make([]byte, more)...)
		}
		if deadline == nil && st.end > 0 && !hasLength(st.R) {
			deadline = time.After(st.BatchWait)
		}
		var readErr, err error
		switch late, readErr, err = st.readBefore(deadline); {
		case err != nil:
			return err
		case readErr == nil:
		case !errors.Is(readErr, io.EOF):
			return st.readError(readErr)
		case late:
			return st.appendRest()
		default:
			return st.appendIfValid()
		}
	}
}

// shrink releases the room that was taken for a batch. read does that only if a read ends with a line.
func (st *stream) shrink() {
	buf := make([]byte, max(readBytes, st.end-st.start))
	st.memory.charge(len(buf)-len(st.buf), false)
	end := copy(buf, st.buf[st.start:st.end])
	st.buf, st.start, st.end = buf, 0, end
}

// appendIfValid appends the lines of a complete body only if all are valid. It prepares them twice,
// because millions of short lines would take far more memory than their text.
func (st *stream) appendIfValid() error {
	if st.events != nil {
		st.events.final = true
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
	if st.events != nil {
		defer func(start eventReader) { *st.events = start }(*st.events)
	}
	for len(text) > 0 {
		if err := st.R.Context().Err(); err != nil {
			return err
		}
		st.scan.Reset()
		text = st.prepare(text, write.PreparedBytes)
		for i := range st.prepared {
			if l := &st.prepared[i]; l.Err != nil {
				return st.rejectBody(st.locate(l.Err, l.Number), text)
			}
		}
	}
	if err := st.eventsError(); err != nil {
		return err
	}
	st.line, st.index, st.missingKeys = 0, 0, 0
	st.Request.Schemas.ResetUsage()
	return nil
}

// rejectBody returns the error of a body with an invalid line. rest has the lines that were not prepared.
func (st *stream) rejectBody(rejection error, rest []byte) error {
	if st.Request.Producer == nil {
		return rejection
	}
	for len(rest) > 0 {
		st.scan.Reset()
		rest, _, _ = st.next(rest, &new(write.Line).Record)
	}
	return st.Writer.RejectBatch(st.R.Context(), st.Request, int(st.index), rejection)
}

// prepare fills st.prepared with the first lines, up to about maxBytes, and returns the rest.
func (st *stream) prepare(text []byte, maxBytes int) (rest []byte) {
	clear(st.prepared)
	st.prepared = st.prepared[:0]
	start := time.Now()
	for size := 0; len(text) > 0 && len(st.prepared) < maxChunkLines && size < maxBytes && time.Since(start) < maxChunkTime; {
		var l write.Line
		var ok bool
		if text, ok, l.Err = st.next(text, &l.Record); !ok {
			continue
		}
		l.Index, l.Number = st.index-1, st.line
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
	st.Request.Schemas.Finder.ResetTime()
	rest = st.prepare(text, maxBytes)
	for i := range st.prepared {
		l := &st.prepared[i]
		if l.Err == nil && st.Request.NewTopic() {
			l.Err = st.createTopic()
		}
		var res write.Result
		if l.Err != nil {
			st.batcher.Skip(l)
			res = st.reject(l.Err)
		} else {
			res = st.batcher.AddLine(l)
		}
		res.Line = l.Number
		c.add(&res, res.Cost)
	}
	return rest
}
