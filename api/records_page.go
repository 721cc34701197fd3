package api

import (
	"net/http"
	"strconv"

	"github.com/chroniklog/chronik/api/internal/read"
	"github.com/chroniklog/chronik/api/internal/recordjson"
	"github.com/chroniklog/chronik/api/internal/response"
	"github.com/chroniklog/chronik/storage/record"
)

// page is the read.PageSink of a JSON response with an array of records.
type page struct {
	renderer
	out        *response.Writer
	hasRecords bool
}

// Emit implements read.Sink.
func (pg *page) Emit(topic string, partition int32, rec *record.Record) (size int, more bool) {
	b := pg.out.Buf.B
	if pg.hasRecords {
		b = append(b, ',')
	}
	b, pg.hasRecords = pg.style.AppendRecord(b, topic, partition, rec), true
	size, pg.out.Buf.B = len(b)-len(pg.out.Buf.B), b
	if pg.search { // it holds a CPU slot, so it must not block on the client during a round
		return size, len(b) < response.FlushSize
	}
	return size, pg.EndRound()
}

// EndRound implements read.PageSink.
func (pg *page) EndRound() bool {
	if len(pg.out.Buf.B) >= response.FlushSize {
		pg.out.Drain()
	}
	return pg.out.Err == nil
}

// Idle implements read.PageSink.
func (pg *page) Idle() {
	pg.out.ClearDeadline()
	pg.out.Shrink()
}

// writePage responds with one page. An error after the first record only ends the page
// early: the next page starts at the same error, and returns it as a problem.
func (s *Server) writePage(w http.ResponseWriter, r *http.Request, p *readParams, reader *read.Reader) error {
	pg := &page{renderer: p.renderer(reader), out: s.newResponse(w, response.JSON)}
	defer pg.out.Release()
	pg.style.decoder = s.decoderFor(r.Context(), pg.out, p.value, p.Decoder)
	if pg.search {
		pg.out.BeforeWrite = reader.PauseScan
	}
	pg.out.Buf.B = append(pg.out.Buf.B, `{"records":[`...)
	if err := reader.ReadPage(r.Context(), pg); err != nil && !pg.hasRecords {
		return err
	}
	renewAsOf(w.Header(), reader)
	b := pg.appendPositions(append(pg.out.Buf.B, "],"...), allPositions)
	if p.Scope == read.OnePartition {
		b = append(reader.AppendCursor(append(b, `,"cursor":"`...)), '"')
	}
	more := reader.Remaining() > 0
	b = strconv.AppendBool(append(b, `,"more":`...), more)
	var warnings []byte
	if more && reader.MaySkip() {
		warnings = append(warnings, `,"compaction can make the next page skip records; read with format=ndjson, which has no pages"`...)
	}
	if mismatch := pg.mismatch(); mismatch != "" {
		warnings = recordjson.AppendText(append(warnings, ','), mismatch)
	}
	if skipped := skippedWarning(reader); skipped != "" {
		warnings = recordjson.AppendText(append(warnings, ','), skipped)
	}
	if pg.closed() && !pg.out.Started {
		w.Header()[logClosed] = []string{"true"}
	}
	if warnings != nil {
		b = append(append(append(b, `,"warnings":[`...), warnings[1:]...), ']')
	}
	pg.out.Buf.B = append(pg.appendMissed(pg.appendStream(pg.appendSearch(b)), reader.TakeGaps()), "}\n"...)
	pg.out.Finish()
	return nil
}
