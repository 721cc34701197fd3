package http1

import (
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"
)

// response is the fast path's http.ResponseWriter. It writes a response in the form that net/http would
// send, with sorted headers and Date. A small one is buffered and gets a Content-Length.
type response struct {
	header    http.Header
	names     []string // scratch space for sorting header names
	out       []byte   // unsent output, which may include earlier pipelined responses
	body      []byte
	status    int // 0 until WriteHeader is called
	hasLength bool
	close     bool         // the connection closes after this response
	date      []byte       // the value of the Date header
	dateAt    int64        // its Unix time
	closing   *atomic.Bool // Listener.closing

	// send writes out and then p to the client. A large body uses it, so that a slow client holds no copy.
	send     func(p []byte) error
	deadline time.Time // for writing this response; zero if the handler has set none
	sent     bool      // the head is complete, and the body is being sent in parts
	err      error     // of send; the connection is then unusable
}

// maxKeptBytes limits the buffered part of a body, and each buffer that a connection keeps between responses.
const maxKeptBytes = 16 << 10

// emptied returns b for reuse, or nil if it is too large to keep.
func emptied(b []byte) []byte {
	if cap(b) > maxKeptBytes {
		return nil
	}
	return b[:0]
}

// Header implements http.ResponseWriter.
func (w *response) Header() http.Header { return w.header }

// SetReadDeadline supports http.ResponseController. It does nothing, because the body is already read.
func (w *response) SetReadDeadline(time.Time) error { return nil }

// SetWriteDeadline supports http.ResponseController.
func (w *response) SetWriteDeadline(t time.Time) error {
	w.deadline = t
	return nil
}

// WriteHeader implements http.ResponseWriter. As in net/http, later changes to the headers are not sent.
func (w *response) WriteHeader(status int) {
	if w.status != 0 || status < 200 {
		return
	}
	w.status = status
	w.out = append(w.out, "HTTP/1.1 "...)
	w.out = strconv.AppendInt(w.out, int64(status), 10)
	w.out = append(w.out, ' ')
	text := http.StatusText(status)
	if text == "" {
		text = "status code " + strconv.Itoa(status)
	}
	w.out = append(append(w.out, text...), "\r\n"...)
	w.names = slices.AppendSeq(w.names[:0], maps.Keys(w.header))
	slices.Sort(w.names)
	for _, name := range w.names {
		for _, value := range w.header[name] {
			w.add(name, value)
		}
	}
	w.hasLength = w.header["Content-Length"] != nil
	connection := w.header["Connection"]
	w.close = len(connection) > 0 && strings.EqualFold(connection[0], "close")
}

var oneLine = strings.NewReplacer("\r", " ", "\n", " ")

func (w *response) add(name, value string) {
	if strings.IndexByte(value, '\n') >= 0 || strings.IndexByte(value, '\r') >= 0 {
		value = oneLine.Replace(value)
	}
	w.out = append(append(w.out, name...), ": "...)
	w.out = append(append(w.out, strings.Trim(value, " \t")...), "\r\n"...)
}

// Write implements http.ResponseWriter.
func (w *response) Write(p []byte) (int, error) {
	if w.status == 0 {
		w.WriteHeader(http.StatusOK)
	}
	if w.status == http.StatusNoContent || w.status == http.StatusNotModified {
		return 0, http.ErrBodyNotAllowed
	}
	if len(w.body)+len(p) < maxKeptBytes {
		w.body = append(w.body, p...)
		return len(p), nil
	}
	if !w.sent {
		w.sent = true
		w.endHead(p)
	}
	w.frameBody(len(p))
	if w.err == nil {
		w.err = w.send(p)
	}
	if w.err != nil {
		return 0, w.err
	}
	w.endChunk()
	return len(p), nil
}

// frameBody moves body to out. If the response is chunked, it begins a chunk of body and more bytes.
func (w *response) frameBody(more int) {
	if w.chunked() {
		w.out = append(strconv.AppendInt(w.out, int64(len(w.body)+more), 16), "\r\n"...)
	}
	w.out, w.body = append(w.out, w.body...), w.body[:0]
}

func (w *response) endChunk() {
	if w.chunked() {
		w.out = append(w.out, "\r\n"...)
	}
}

func (w *response) chunked() bool { return w.sent && !w.hasLength }

// finish completes the response and resets the writer for the next one.
func (w *response) finish() {
	if w.status == 0 {
		w.WriteHeader(http.StatusOK)
	}
	if !w.sent {
		w.endHead(nil)
	}
	if len(w.body) > 0 {
		w.frameBody(0)
		w.endChunk()
	}
	w.frameBody(0) // the last chunk is empty
	w.endChunk()
	w.close = w.close || w.closing.Load()
	clear(w.header)
	w.body, w.status, w.sent = emptied(w.body), 0, false
}

// endHead adds the remaining headers to out. next is what follows body.
func (w *response) endHead(next []byte) {
	if now := time.Now(); now.Unix() != w.dateAt {
		w.date, w.dateAt = now.UTC().AppendFormat(w.date[:0], http.TimeFormat), now.Unix()
	}
	w.out = append(append(append(w.out, "Date: "...), w.date...), "\r\n"...)
	if w.chunked() {
		w.add("Transfer-Encoding", "chunked")
	} else if !w.hasLength && w.status != http.StatusNoContent && w.status != http.StatusNotModified {
		w.out = append(w.out, "Content-Length: "...)
		w.out = append(strconv.AppendInt(w.out, int64(len(w.body)), 10), "\r\n"...)
	}
	if len(w.body)+len(next) > 0 && w.header["Content-Type"] == nil {
		w.add("Content-Type", http.DetectContentType(slices.Concat(w.body, next[:min(len(next), 512)])))
	}
	if !w.close && w.closing.Load() {
		w.close = true
		w.add("Connection", "close")
	}
	w.out = append(w.out, "\r\n"...)
}
