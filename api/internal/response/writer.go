// Package response negotiates the format of a response and writes its body through a pooled buffer.
package response

import (
	"errors"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/chroniklog/chronik/api/internal/bufpool"
)

// Writer gathers an answer of any length in a pooled buffer and writes it
// piece by piece, each under a deadline, so that a client that does not read
// holds a bounded buffer for a bounded time. An answer that fits one piece is
// sent with its length.
type Writer struct {
	now       func() time.Time
	timeout   time.Duration // of each write
	W         http.ResponseWriter
	Ctrl      *http.ResponseController
	Buf       *bufpool.Buffer
	Format    Format
	Status    int // of the answer
	Started   bool
	Err       error         // of the first write that failed; later ones do nothing
	LastWrite time.Duration // that the last write took
}

// NewWriter returns a Writer of a 200 response in format f. Each write may take up to timeout.
func NewWriter(w http.ResponseWriter, f Format, timeout time.Duration, now func() time.Time) *Writer {
	return &Writer{now: now, timeout: timeout, W: w, Ctrl: http.NewResponseController(w), Buf: bufpool.Get(), Format: f, Status: http.StatusOK}
}

// Release gives the buffer back.
func (a *Writer) Release() {
	if a.Buf != nil {
		bufpool.Put(a.Buf)
		a.Buf = nil
	}
}

// Start sends the headers, once.
func (a *Writer) Start() {
	if a.Started {
		return
	}
	a.Started = true
	a.W.Header()["Content-Type"] = []string{a.Format.mediaType()}
	a.W.WriteHeader(a.Status)
}

// Drain sends what was gathered.
func (a *Writer) Drain() {
	a.Start()
	a.Send(a.Buf.B)
	a.Buf.B = a.Buf.B[:0]
}

// Send sends b, which may be large, without gathering it.
func (a *Writer) Send(b []byte) {
	if len(b) == 0 || a.Err != nil {
		return
	}
	start := a.now()
	a.Deadline()
	_, a.Err = a.W.Write(b)
	a.LastWrite = a.now().Sub(start)
}

// Flush makes the client see what was written.
func (a *Writer) Flush() {
	if a.Err != nil {
		return
	}
	start := a.now()
	a.Deadline()
	if err := a.Ctrl.Flush(); !errors.Is(err, http.ErrNotSupported) {
		a.Err = err
	}
	a.LastWrite += a.now().Sub(start)
}

// Deadline bounds the next write. The server takes it away after the request.
func (a *Writer) Deadline() {
	// Fails on writers without deadlines, which are tests' recorders.
	_ = a.Ctrl.SetWriteDeadline(time.Now().Add(a.timeout))
}

// ClearDeadline takes the deadline away until the next write: HTTP/2 ends a request whose
// deadline passes, also while nothing is written.
func (a *Writer) ClearDeadline() { _ = a.Ctrl.SetWriteDeadline(time.Time{}) }

// Finish writes what is left; a whole answer gets its length.
func (a *Writer) Finish() {
	if !a.Started {
		a.W.Header()["Content-Length"] = []string{strconv.Itoa(len(a.Buf.B))}
	}
	a.Drain()
}

// FlushSize is the size at which what was gathered of an answer is written:
// large enough that the system call and the chunk's frame cost nothing beside
// it, small enough to stay in the cache.
const FlushSize = 128 << 10

// jsonType is shared by all answers: net/http reads header values only.
var jsonType = slices.Clip([]string{TypeJSON})

// WriteSmall answers with a body that is all there, in one write. An empty
// location sends no Location.
func WriteSmall(w http.ResponseWriter, status int, location string, body []byte) {
	h := w.Header()
	values := []string{strconv.Itoa(len(body)), location} // one allocation for both
	h["Content-Type"] = jsonType
	h["Content-Length"] = values[:1:1]
	if location != "" {
		h["Location"] = values[1:]
	}
	w.WriteHeader(status)
	_, _ = w.Write(body) // a client that left has no use for the error
}
