package http1

import (
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"
)

// response is the fast path's http.ResponseWriter. It buffers a response in the form that net/http would
// send, with sorted headers, Date and Content-Length.
type response struct {
	header    http.Header
	names     []string // scratch space for sorting header names
	out       []byte   // unsent output, which may include earlier pipelined responses
	body      []byte
	status    int // 0 until WriteHeader is called
	hasLength bool
	close     bool // the connection closes after this response
}

// Header implements http.ResponseWriter.
func (w *response) Header() http.Header { return w.header }

// SetReadDeadline supports http.ResponseController. It does nothing, because the body is already read.
func (w *response) SetReadDeadline(time.Time) error { return nil }

// SetWriteDeadline supports http.ResponseController. It does nothing, because writes are buffered.
func (w *response) SetWriteDeadline(time.Time) error { return nil }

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
	w.body = append(w.body, p...)
	return len(p), nil
}

// finish completes the response and resets the writer for the next one. date is the Date header's value.
func (w *response) finish(date []byte, closing bool) {
	if w.status == 0 {
		w.WriteHeader(http.StatusOK)
	}
	w.out = append(append(append(w.out, "Date: "...), date...), "\r\n"...)
	if !w.hasLength && w.status != http.StatusNoContent && w.status != http.StatusNotModified {
		w.out = append(w.out, "Content-Length: "...)
		w.out = append(strconv.AppendInt(w.out, int64(len(w.body)), 10), "\r\n"...)
	}
	if len(w.body) > 0 && w.header["Content-Type"] == nil {
		w.add("Content-Type", http.DetectContentType(w.body))
	}
	if closing && !w.close {
		w.add("Connection", "close")
	}
	w.out = append(append(w.out, "\r\n"...), w.body...)
	w.close = w.close || closing
	clear(w.header)
	w.body, w.status = w.body[:0], 0
}
