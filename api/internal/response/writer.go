// Package response negotiates the format of a response and writes its body through a pooled buffer.
package response

import (
	"encoding/json"
	"errors"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/chroniklog/chronik/api/internal/bufpool"
)

// Writer collects a response body of any length in a pooled buffer and writes it in chunks, each with a deadline.
// A client that does not read therefore holds limited memory for a limited time. A body that fits one chunk is
// sent with a Content-Length.
type Writer struct {
	now      func() time.Time
	timeout  time.Duration // of each write
	deadline time.Time     // as last set
	W        http.ResponseWriter
	Ctrl     *http.ResponseController
	Buf      *bufpool.Buffer
	Format   Format
	Status   int
	Started  bool
	Err      error // of the first write that failed; later ones do nothing

	// LongestWrite is the longest that a write has taken, together with the flush that follows it.
	LongestWrite time.Duration
	unflushed    time.Duration // how long the last write took, until the next flush

	// BeforeWrite, unless nil, is called before everything that may block on a client.
	BeforeWrite func()

	memory   *Memory // nil without a reservation
	reserved int64
}

// NewWriter returns a Writer of a 200 response in format f. Each write may take up to timeout.
func NewWriter(w http.ResponseWriter, f Format, timeout time.Duration, now func() time.Time) *Writer {
	return &Writer{now: now, timeout: timeout, W: w, Ctrl: http.NewResponseController(w), Buf: bufpool.Get(), Format: f, Status: http.StatusOK}
}

// Release returns the buffer to its pool.
func (w *Writer) Release() {
	w.unreserve()
	if w.Buf != nil {
		bufpool.Put(w.Buf)
		w.Buf = nil
	}
}

// Acquire takes a buffer again after Release. It must precede any use of Buf, or Finish.
func (w *Writer) Acquire() {
	if w.Buf == nil {
		w.Buf = bufpool.Get()
	}
}

// Shrink returns a mostly unused buffer to its pool before a long wait, and keeps the contents.
func (w *Writer) Shrink() {
	if b := w.Buf.B; cap(b) > 2*max(len(b), bufpool.InitialSize) {
		w.Buf.B = append(make([]byte, 0, max(len(b), bufpool.InitialSize)), b...)
		bufpool.Put(&bufpool.Buffer{B: b})
	}
}

// Buffered returns the number of bytes in the buffer, which may be released.
func (w *Writer) Buffered() int {
	if w.Buf == nil {
		return 0
	}
	return len(w.Buf.B)
}

// Start sends the headers, once.
func (w *Writer) Start() {
	if w.Started {
		return
	}
	w.Started = true
	w.W.Header()["Content-Type"] = []string{w.Format.mediaType()}
	w.W.WriteHeader(w.Status)
}

// maxKeptBytes limits the buffer that a response keeps between two writes, when nothing counts the buffer's memory.
const maxKeptBytes = 2 << 20

// Drain writes the buffer and empties it.
func (w *Writer) Drain() {
	if w.Start(); w.Buf != nil {
		w.Send(w.Buf.B)
		if w.Buf.B = w.Buf.B[:0]; w.Reserved() || cap(w.Buf.B) > maxKeptBytes {
			w.Buf.B = nil
			w.unreserve()
		}
	}
}

// Send writes b directly, without copying it into the buffer.
func (w *Writer) Send(b []byte) {
	if len(b) == 0 || w.Err != nil {
		return
	}
	start := w.now()
	w.prepareWrite()
	_, w.Err = w.W.Write(b)
	w.unflushed = w.now().Sub(start)
	w.LongestWrite = max(w.LongestWrite, w.unflushed)
}

// Flush sends what was written to the client.
func (w *Writer) Flush() {
	if w.Err != nil {
		return
	}
	start := w.now()
	w.prepareWrite()
	if err := w.Ctrl.Flush(); !errors.Is(err, http.ErrNotSupported) {
		w.Err = err
	}
	w.LongestWrite, w.unflushed = max(w.LongestWrite, w.unflushed+w.now().Sub(start)), 0
}

func (w *Writer) prepareWrite() {
	if w.BeforeWrite != nil {
		w.BeforeWrite()
	}
	if time.Until(w.deadline) < w.timeout {
		w.Deadline()
	}
}

// Deadline sets the deadline of the next write. It adds some slack, so that a busy stream need not
// move it for every event. The server clears it after the request.
func (w *Writer) Deadline() {
	w.deadline = time.Now().Add(w.timeout + w.timeout/32)
	_ = w.Ctrl.SetWriteDeadline(w.deadline) // fails on writers without deadlines, such as the recorders of tests
}

// ClearDeadline removes the deadline until the next write. HTTP/2 resets a stream whose deadline passes, even if
// no write is in progress.
func (w *Writer) ClearDeadline() {
	w.deadline = time.Time{}
	_ = w.Ctrl.SetWriteDeadline(w.deadline)
}

// Finish writes the rest of the buffer, with a Content-Length if that is the whole body.
func (w *Writer) Finish() {
	if !w.Started {
		w.W.Header()["Content-Length"] = []string{strconv.Itoa(len(w.Buf.B))}
	}
	w.Drain()
}

// FlushSize is the buffer size at which callers should call Drain: large enough to amortize the system call and
// the chunk header, and small enough to stay in the CPU cache.
const FlushSize = 128 << 10

// jsonType is shared by all responses: net/http does not modify header values.
var jsonType = slices.Clip([]string{TypeJSON})

// WriteSmall sends a complete JSON body in one write. An empty location sends no Location header.
func WriteSmall(w http.ResponseWriter, status int, location string, body []byte) {
	h := w.Header()
	values := []string{strconv.Itoa(len(body)), location} // one allocation for both
	h["Content-Type"] = jsonType
	h["Content-Length"] = values[:1:1]
	if location != "" {
		h["Location"] = values[1:]
	}
	w.WriteHeader(status)
	_, _ = w.Write(body) // fails only if the client has disconnected
}

// WriteJSON responds with 200 and v as JSON. If v cannot be encoded, it writes nothing.
func WriteJSON(w http.ResponseWriter, v any) error { return WriteJSONStatus(w, http.StatusOK, "", v) }

// WriteJSONStatus is WriteJSON with a status, and with a Location header unless location is empty.
func WriteJSONStatus(w http.ResponseWriter, status int, location string, v any) error {
	b, err := json.Marshal(v)
	if err != nil {
		return err
	}
	WriteSmall(w, status, location, append(b, '\n'))
	return nil
}
