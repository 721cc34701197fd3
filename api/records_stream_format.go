package api

import (
	"math/rand/v2"
	"net/http"
	"strconv"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/recordjson"
	"github.com/chroniklog/chronik/api/internal/response"
	"github.com/chroniklog/chronik/api/middleware"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/storage/record"
)

// appendRetry spreads reconnections after a restart over two seconds.
func appendRetry(dst []byte) []byte {
	dst = append(dst, "retry: "...)
	dst = strconv.AppendInt(dst, 1000+rand.Int64N(2000), 10)
	return append(dst, "\n\n"...)
}

// emit implements emitter.
func (st *stream) emit(sp *span, r *record.Record) bool {
	before := len(st.Buf.B)
	st.left--
	switch st.Format {
	case response.Value:
		if r.Value != nil {
			st.Buf.B = append(append(st.Buf.B, r.Value...), '\n')
		}
	case response.SSE:
		if st.open {
			st.Buf.B = append(st.Buf.B, ',')
		} else {
			st.open = true
			st.Buf.B = append(st.Buf.B, "event: records\ndata: {\"records\":["...)
		}
		st.Buf.B = st.feed.appendRecord(st.Buf.B, sp, r, st.embed)
	case response.Messages:
		st.Buf.B = append(st.Buf.B, "data: "...)
		st.Buf.B = st.feed.appendRecord(st.Buf.B, sp, r, st.embed)
		st.closeData()
	default:
		st.Buf.B = append(st.feed.appendRecord(st.Buf.B, sp, r, st.embed), '\n')
	}
	st.room -= int64(len(st.Buf.B) - before)
	if len(st.Buf.B) >= response.FlushSize && st.Format != response.SSE && st.feed.scan == nil { // a search holds a processor
		st.Drain()
	}
	return st.left > 0 && st.room > 0 && st.Err == nil && len(st.Buf.B) < readChunk
}

// closeEvent ends the event records, whose id is where to resume after it.
func (st *stream) closeEvent(index int) {
	st.open = false
	st.Buf.B = append(st.Buf.B, "],"...)
	st.Buf.B = st.appendPlace(st.Buf.B, index)
	st.Buf.B = append(st.Buf.B, '}')
	st.closeData()
}

// closeData ends an event with its id.
func (st *stream) closeData() {
	st.Buf.B = append(st.Buf.B, "\nid: "...)
	left := int64(unlimited)
	if st.bound {
		left = st.left
	}
	st.Buf.B = appendEventID(st.Buf.B, st.feed, left)
	st.Buf.B = append(st.Buf.B, "\n\n"...)
}

// appendPlace appends the members that tell where the stream is.
func (st *stream) appendPlace(dst []byte, index int) []byte {
	if st.feed.whole {
		return st.feed.appendTopicPosition(dst, index)
	}
	return st.feed.spans[0].appendPosition(dst)
}

// miss tells at once that the client has missed records, before those that follow.
func (st *stream) miss() {
	if st.open {
		st.closeEvent(-1)
	}
	st.heartbeat()
}

// heartbeat tells the position and the tail.
func (st *stream) heartbeat() {
	st.control("heartbeat", "")
	st.last = st.s.now()
}

// end tells that the stream is over and why.
func (st *stream) end(reason string) {
	early := reason == recordjson.EndShutdown || reason == recordjson.EndSlowReader
	switch {
	case st.Format == response.Value && early:
		st.fail(server.ErrShuttingDown) // values are never live, so no reader is too slow
		return
	case st.Format == response.Value:
		st.endValues()
		return
	}
	st.control("end", reason)
	if !st.live && !(early && st.strict) {
		st.Finish()
		return
	}
	st.Drain()
	st.Flush()
	if early {
		st.abortIfStrict()
	}
}

// endValues completes bare values. Their position is a header if nothing was sent yet.
func (st *stream) endValues() {
	h := st.W.Header()
	h[st.trailer()] = []string{st.trailerValue()}
	if !st.Started {
		delete(h, "Trailer")
		if fitMissed(st.r, h); response.HeaderRoom(st.r, h) < 0 { // a cursor of very many topics
			delete(h, st.trailer())
		}
	}
	st.Finish()
}

// abortIfStrict ends a strict stream without the end of its body, which every HTTP client
// reports as an error.
func (st *stream) abortIfStrict() {
	if st.strict {
		panic(http.ErrAbortHandler)
	}
}

// control gathers an event, or a line, without records.
func (st *stream) control(name, reason string) {
	b := st.Buf.B
	if st.Format.IsEventStream() {
		b = append(append(append(b, "event: "...), name...), "\ndata: {"...)
	} else {
		b = append(append(append(b, `{"`...), name...), `":{`...)
	}
	if reason != "" {
		b = append(append(append(b, `"reason":"`...), reason...), `",`...)
	}
	b = st.feed.appendSearch(st.appendPlace(b, -1))
	if st.live || name == "end" {
		b = st.feed.appendMissed(b)
	}
	st.Buf.B = append(b, '}')
	if st.Format.IsEventStream() {
		st.closeData()
		return
	}
	st.Buf.B = append(st.Buf.B, "}\n"...)
}

// fail tells that the stream is over because of err.
func (st *stream) fail(err error) {
	switch {
	case st.Format == response.Value && !st.Started:
		delete(st.W.Header(), "Trailer")
		problem.Write(st.W, st.r, err)
		return
	case st.Format == response.Value:
		middleware.NoteError(st.W, err) // the body has no room for it
		middleware.ReportError(st.W, st.r, err)
	case st.Format.IsEventStream():
		st.Buf.B = append(st.Buf.B, "event: error\ndata: "...)
		st.Buf.B = problem.AppendJSON(st.Buf.B, st.W, st.r, err)
		st.Buf.B = append(st.Buf.B, "\n\n"...)
	default:
		st.Buf.B = append(st.Buf.B, `{"error":`...)
		st.Buf.B = problem.AppendJSON(st.Buf.B, st.W, st.r, err)
		st.Buf.B = append(st.Buf.B, "}\n"...)
	}
	st.Drain()
	st.Flush()
	st.abortIfStrict()
}

func (st *stream) trailer() string {
	if st.feed.whole {
		return "Log-Cursor"
	}
	return "Log-Next-Offset"
}

func (st *stream) trailerValue() string {
	if st.feed.whole {
		return string(st.feed.appendPlace(nil))
	}
	return itoa(st.feed.spans[0].next)
}
