package api

import (
	"math/rand/v2"
	"net/http"
	"strconv"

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
	before := len(st.buf.b)
	st.left--
	switch st.format {
	case formatValue:
		if r.Value != nil {
			st.buf.b = append(append(st.buf.b, r.Value...), '\n')
		}
	case formatSSE:
		if st.open {
			st.buf.b = append(st.buf.b, ',')
		} else {
			st.open = true
			st.buf.b = append(st.buf.b, "event: records\ndata: {\"records\":["...)
		}
		st.buf.b = st.feed.appendRecord(st.buf.b, sp, r, st.embed)
	case formatMessages:
		st.buf.b = append(st.buf.b, "data: "...)
		st.buf.b = st.feed.appendRecord(st.buf.b, sp, r, st.embed)
		st.closeData()
	default:
		st.buf.b = append(st.feed.appendRecord(st.buf.b, sp, r, st.embed), '\n')
	}
	st.room -= int64(len(st.buf.b) - before)
	if len(st.buf.b) >= flushAt && st.format != formatSSE && st.feed.scan == nil { // a search holds a processor
		st.write()
	}
	return st.left > 0 && st.room > 0 && st.err == nil && len(st.buf.b) < readChunk
}

// closeEvent ends the event records, whose id is where to resume after it.
func (st *stream) closeEvent(index int) {
	st.open = false
	st.buf.b = append(st.buf.b, "],"...)
	st.buf.b = st.appendPlace(st.buf.b, index)
	st.buf.b = append(st.buf.b, '}')
	st.closeData()
}

// closeData ends an event with its id.
func (st *stream) closeData() {
	st.buf.b = append(st.buf.b, "\nid: "...)
	left := int64(unlimited)
	if st.bound {
		left = st.left
	}
	st.buf.b = appendEventID(st.buf.b, st.feed, left)
	st.buf.b = append(st.buf.b, "\n\n"...)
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
	early := reason == endShutdown || reason == endSlow
	switch {
	case st.format == formatValue && early:
		st.fail(server.ErrShuttingDown) // values are never live, so no reader is too slow
		return
	case st.format == formatValue:
		st.endValues()
		return
	}
	st.control("end", reason)
	if !st.live && !(early && st.strict) {
		st.finish()
		return
	}
	st.write()
	st.flush()
	if early {
		st.abortIfStrict()
	}
}

// endValues completes bare values. Their position is a header if nothing was sent yet.
func (st *stream) endValues() {
	h := st.w.Header()
	h[st.trailer()] = []string{st.trailerValue()}
	if !st.begun {
		delete(h, "Trailer")
		if fitMissed(st.r, h); headRoom(st.r, h) < 0 { // a cursor of very many topics
			delete(h, st.trailer())
		}
	}
	st.finish()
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
	b := st.buf.b
	if st.format.events() {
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
	st.buf.b = append(b, '}')
	if st.format.events() {
		st.closeData()
		return
	}
	st.buf.b = append(st.buf.b, "}\n"...)
}

// fail tells that the stream is over because of err.
func (st *stream) fail(err error) {
	switch {
	case st.format == formatValue && !st.begun:
		delete(st.w.Header(), "Trailer")
		writeProblem(st.w, st.r, err)
		return
	case st.format == formatValue:
		middleware.NoteError(st.w, err) // the body has no room for it
		middleware.ReportError(st.w, st.r, err)
	case st.format.events():
		st.buf.b = append(st.buf.b, "event: error\ndata: "...)
		st.buf.b = appendProblem(st.buf.b, st.w, st.r, err)
		st.buf.b = append(st.buf.b, "\n\n"...)
	default:
		st.buf.b = append(st.buf.b, `{"error":`...)
		st.buf.b = appendProblem(st.buf.b, st.w, st.r, err)
		st.buf.b = append(st.buf.b, "}\n"...)
	}
	st.write()
	st.flush()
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
