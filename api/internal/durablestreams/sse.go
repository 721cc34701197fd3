package durablestreams

import (
	"bytes"
	"encoding/base64"
	"net/http"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/response"
	"github.com/chroniklog/chronik/api/middleware"
)

// serveEvents sends each chunk as a data event and a control event. The protocol has no event for an error, so the
// response then ends, and the client gets the error when it reconnects.
//
// The protocol suggests ending the response after a minute. It stays open, because the official Python client never reconnects.
func (f *follower) serveEvents(out *response.Writer, q readQuery) error {
	if f.a.Reads.Draining() { // The official TypeScript client stops without an error after three short responses.
		return problem.Errorf(problem.CodeShuttingDown, "the node is shutting down; retry at another node")
	}
	if err := f.next(false); err != nil {
		return err
	}
	h := f.w.Header()
	h["Content-Type"], h["Cache-Control"] = []string{response.TypeSSE}, []string{"no-store, no-cache, no-transform"}
	h["X-Accel-Buffering"] = []string{"no"} // nginx
	binary := !f.json && !isText(f.stream.ContentType)
	if binary {
		h["Stream-Sse-Data-Encoding"] = []string{"base64"}
	}
	start(out, http.StatusOK)
	sentAt, upToDate := time.Time{}, false
	send := func() {
		out.Drain()
		out.Release() // Thousands of waiting reads must not hold a buffer each.
		out.Flush()
		out.ClearDeadline()
		sentAt = time.Now()
	}
	heartbeat := func() {
		out.Acquire()
		out.Buf.B = append(out.Buf.B, ":\n\n"...)
		send()
	}
	for {
		hadChunk := f.chunk != nil
		if hadChunk || f.closed || f.upToDate && !upToDate {
			data := f.withheld
			if hadChunk {
				data = append(data, f.chunk.B...)
			}
			f.withheld = nil
			if !binary && !f.closed { // A client decodes each event on its own.
				data, f.withheld = cutIncomplete(data)
			}
			out.Acquire()
			out.Buf.B, upToDate = f.appendControl(f.appendData(out.Buf.B, data, binary), q.cursor), f.upToDate
			f.dropChunk()
			send()
		} else if elapsed(sentAt, f.a.Heartbeat/8) { // The next wakeup would be too late.
			if !sentAt.IsZero() && f.a.Broker.TopicLimits(f.t.topic).ReadOnly != nil { // The address may have moved to the other cluster.
				break
			}
			heartbeat()
		}
		if f.closed || out.Err != nil || f.a.Reads.Draining() {
			break
		}
		var err error
		if f.delay > 0 {
			err = f.client.Throttle(f.r.Context(), out, f.delay, heartbeat)
		}
		if err == nil {
			err = f.next(f.delay == 0 && (f.upToDate || !hadChunk))
		}
		if err != nil {
			if f.r.Context().Err() == nil {
				problem.Report(f.w, f.r, err)
				middleware.NoteError(f.w, err)
			}
			break
		}
	}
	out.Deadline() // for the end of the body
	return nil
}

func isText(contentType string) bool { return strings.HasPrefix(mediaType(contentType), "text/") }

// cutIncomplete cuts off the first bytes of a character or of a CRLF, which the next append may complete.
func cutIncomplete(text []byte) (whole, incomplete []byte) {
	for i := len(text) - 1; i >= max(len(text)-utf8.UTFMax, 0); i-- {
		if utf8.RuneStart(text[i]) && !utf8.FullRune(text[i:]) || string(text[i:]) == "\r" {
			return text[:i], bytes.Clone(text[i:])
		}
	}
	return text, nil
}

// appendData appends a data event, unless data is empty.
func (f *follower) appendData(b, data []byte, binary bool) []byte {
	if len(data) == 0 {
		return b
	}
	b = append(b, "event: data\ndata:"...)
	switch {
	case binary:
		b = base64.StdEncoding.AppendEncode(b, data)
	case f.json:
		b = append(appendLines(append(b, '['), data), ']')
	default:
		b = appendLines(b, data)
	}
	return append(b, "\n\n"...)
}

// appendLines continues a data field. Every line end starts another field, so that no text can end the event.
func appendLines(b, text []byte) []byte {
	for {
		if len(text) > 0 && text[0] == ' ' { // A client removes one space after the colon.
			b = append(b, ' ')
		}
		i := bytes.IndexAny(text, "\r\n")
		if i < 0 {
			return append(b, text...)
		}
		b = append(append(b, text[:i]...), "\ndata:"...)
		if bytes.HasPrefix(text[i:], []byte("\r\n")) {
			i++
		}
		text = text[i+1:]
	}
}

func (f *follower) appendControl(b []byte, cursor int64) []byte {
	b = append(append(b, "event: control\ndata:{\"streamNextOffset\":\""...), formatOffset(f.at, f.withheld)...)
	if f.closed {
		b = append(b, `","streamClosed":true`...)
	} else {
		b = append(append(append(b, `","streamCursor":"`...), nextCursor(cursor)...), '"')
	}
	if f.upToDate {
		b = append(b, `,"upToDate":true`...)
	}
	return append(b, "}\n\n"...)
}
