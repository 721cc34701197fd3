package api

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"strings"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/read"
	"github.com/chroniklog/chronik/api/internal/recordjson"
	"github.com/chroniklog/chronik/api/internal/response"
	"github.com/chroniklog/chronik/api/middleware"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/storage/record"
)

// appendRetry spreads reconnections after a restart over two seconds.
func appendRetry(dst []byte) []byte {
	return append(appendNumber(dst, "retry: ", 1000+rand.Int64N(2000)), "\n\n"...)
}

func appendErrorEvent(dst []byte, w http.ResponseWriter, r *http.Request, err error) []byte {
	return append(problem.AppendJSON(append(dst, "event: error\ndata: "...), w, r, err), "\n\n"...)
}

// Emit implements read.Sink.
func (st *stream) Emit(topic string, partition int32, rec *record.Record) (size int, more bool) {
	st.Acquire()
	before := len(st.Buf.B)
	switch st.Format {
	case response.Value:
		if rec.Value != nil {
			value, err := st.style.bareValue(topic, rec)
			if err != nil && !st.undecoded {
				st.undecoded = true
				st.setHeaderOrTrailer(logSchemaError, schemaErrorText(fmt.Errorf("%s/%d@%d: %w", topic, partition, rec.Offset, err)))
			}
			st.Buf.B = append(append(st.Buf.B, value...), '\n')
		}
	case response.CSV:
		st.record = st.style.AppendRecord(st.record[:0], topic, partition, rec)
		st.Buf.B = st.p.columns.AppendRow(st.Buf.B, topic, st.record)
		if cap(st.record) > response.FlushSize {
			st.record = nil
		}
	case response.SSE:
		if st.eventOpen {
			st.Buf.B = append(st.Buf.B, ',')
		} else {
			st.eventOpen = true
			st.Buf.B = append(st.Buf.B, "event: records\ndata: {\"records\":["...)
		}
		st.Buf.B = st.appendShared(st.Buf.B, topic, partition, rec)
	case response.Messages:
		st.Buf.B = append(st.Buf.B, "data: "...)
		st.Buf.B = st.appendShared(st.Buf.B, topic, partition, rec)
		st.closeEvent()
	default:
		st.Buf.B = append(st.appendShared(st.Buf.B, topic, partition, rec), '\n')
	}
	size = len(st.Buf.B) - before
	// A search holds a CPU slot, so it must not block on the client during a round.
	if len(st.Buf.B) >= response.FlushSize && st.Format != response.SSE && !st.search {
		st.Drain()
	}
	return size, st.Err == nil && len(st.Buf.B) < read.FetchBytes
}

// appendShared encodes a record, or copies it if another stream has encoded it.
func (st *stream) appendShared(dst []byte, topic string, partition int32, rec *record.Record) []byte {
	if encoded := st.reader.Encoded(); encoded != nil {
		return append(dst, encoded...)
	}
	return st.style.AppendRecord(dst, topic, partition, rec)
}

// closeRecordsEvent finishes the "records" event, if one is open, with the position of the given index.
func (st *stream) closeRecordsEvent(index int) {
	if st.eventOpen {
		st.eventOpen = false
		st.Buf.B = append(st.appendPositions(append(st.Buf.B, "],"...), index), '}')
		st.closeEvent()
	}
}

// closeEvent finishes an event with its id, the cursor to resume after it.
func (st *stream) closeEvent() {
	st.Buf.B = append(st.reader.AppendStreamCursor(append(st.Buf.B, "\nid: "...), st.limitReached), "\n\n"...)
}

// reportGaps sends a heartbeat with the missed ranges, before the records that follow them.
func (st *stream) reportGaps() {
	st.closeRecordsEvent(allPositions)
	st.heartbeat()
}

func (st *stream) reportGapsInHeaders() {
	gaps := st.reader.TakeGaps()
	if len(gaps) > 0 && st.Format != response.Value && !st.p.Clamp { // few readers of a file see a header
		st.lost = problem.Errorf(problem.CodeOffsetTrimmed, "records of %s/%d were deleted before they were read; "+
			"start again, or accept that with clamp=true", gaps[0].Topic, gaps[0].Partition)
		if g := gaps[0]; g.Damaged {
			st.lost = problem.Errorf(problem.CodeOffsetTrimmed, "offsets %d to %d of %s/%d were lost to damage; accept that with clamp=true",
				g.From, g.LogStart-1, g.Topic, g.Partition)
		} else if g.RewoundFrom != 0 {
			st.lost = problem.Errorf(problem.CodeOffsetTrimmed, "%s/%d was rewound from offset %d to %d; "+
				"start again, or continue at its first new record with clamp=true", g.Topic, g.Partition, g.RewoundFrom, g.From)
		}
	}
	st.addMissedHeaders(st.W.Header(), gaps, st.Started)
	if !st.Started {
		fitMissedHeaders(st.r, st.W.Header())
	}
}

// setHeaderOrTrailer reports what a bare stream has no place for. It is short, so Log-Missed lines make room for it.
func (st *stream) setHeaderOrTrailer(name, value string) {
	h := st.W.Header()
	if st.Started {
		h[http.TrailerPrefix+name] = []string{value}
		return
	}
	h[name] = []string{value}
	fitMissedHeaders(st.r, h)
}

func (st *stream) heartbeat() {
	st.control("heartbeat", "")
	st.lastMessage = st.s.now()
}

// end sends the final message of a stream that has not failed.
func (st *stream) end(reason string) {
	early := reason == recordjson.EndShutdown || reason == recordjson.EndSlowReader
	switch {
	case st.lost != nil:
		st.fail(st.lost)
		return
	case st.Format.IsBare() && early:
		st.fail(server.ErrShuttingDown) // such a stream is never live, so no reader is too slow
		return
	case st.Format.IsBare():
		st.endValues()
		return
	}
	st.control("end", reason)
	if !st.p.Live && !(early && st.strict) {
		st.Finish()
		return
	}
	st.Drain()
	st.Flush()
	if early {
		st.abortIfStrict()
	}
}

// endValues completes a bare stream. Its position is a header if nothing was sent yet.
func (st *stream) endValues() {
	st.Acquire()
	if st.search && !st.hideSearch {
		if failed := st.reader.SearchStats().Failed; failed > 0 {
			st.setHeaderOrTrailer(logSearchFailed, itoa(failed))
		}
	}
	if st.closed() {
		st.setHeaderOrTrailer(logClosed, "true")
	}
	warnings := st.p.columns.Warnings()
	if mismatch := st.mismatch(); mismatch != "" {
		warnings = append(warnings, mismatch)
	}
	for i, warning := range warnings {
		warnings[i] = schemaErrorText(errors.New(warning))
	}
	if warnings != nil {
		st.setHeaderOrTrailer(response.WarningHeader, strings.Join(warnings, ". "))
	}
	h := st.W.Header()
	if st.scope == read.OnePartition {
		h[st.trailerName()] = []string{itoa(st.reader.Position(0).Next)}
	} else {
		h[st.trailerName()] = []string{string(st.reader.AppendCursor(nil))}
	}
	if !st.Started {
		delete(h, "Trailer")
		if fitMissedHeaders(st.r, h); response.HeaderRoom(st.r, h) < 0 { // a cursor of very many topics
			delete(h, st.trailerName())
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

// control buffers a control message.
func (st *stream) control(name, reason string) {
	st.Acquire()
	b := st.Buf.B
	if st.Format.IsEventStream() {
		b = append(append(append(b, "event: "...), name...), "\ndata: {"...)
	} else {
		b = append(append(append(b, `{"`...), name...), `":{`...)
	}
	if reason != "" {
		b = append(append(append(b, `"reason":"`...), reason...), `",`...)
	}
	b = st.appendStream(st.appendSearch(st.appendPositions(b, allPositions)))
	if st.scope == read.OnePartition && !st.Format.IsEventStream() { // an offset alone cannot reveal a rewind
		b = append(st.reader.AppendCursor(append(b, `,"cursor":"`...)), '"')
	}
	if st.p.Live || name == "end" || st.reader.Rewound() {
		b = st.appendMissed(b, st.reader.TakeGaps())
	}
	st.Buf.B = append(b, '}')
	if st.Format.IsEventStream() {
		st.closeEvent()
		return
	}
	st.Buf.B = append(st.Buf.B, "}\n"...)
}

// fail ends the stream with a problem.
func (st *stream) fail(err error) {
	st.Acquire()
	switch err = st.s.readProblem(err); {
	case st.Format.IsBare() && !st.Started:
		delete(st.W.Header(), "Trailer")
		delete(st.W.Header(), logSchemaError)
		problem.Write(st.W, st.r, err)
		return
	case st.Format.IsBare():
		middleware.NoteError(st.W, err) // the body cannot carry it
		middleware.ReportError(st.W, st.r, err)
	case st.Format.IsEventStream():
		st.Buf.B = appendErrorEvent(st.Buf.B, st.W, st.r, err)
	default:
		st.Buf.B = append(st.Buf.B, `{"error":`...)
		st.Buf.B = problem.AppendJSON(st.Buf.B, st.W, st.r, err)
		st.Buf.B = append(st.Buf.B, "}\n"...)
	}
	st.Drain()
	st.Flush()
	st.abortIfStrict()
}

func (st *stream) trailerName() string {
	if st.scope == read.OnePartition {
		return "Log-Next-Offset"
	}
	return "Log-Cursor"
}
