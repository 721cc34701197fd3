package api

import (
	"context"
	"net/http"
	"strconv"
	"time"

	"github.com/chroniklog/chronik/api/internal/recordjson"
	"github.com/chroniklog/chronik/api/internal/response"
	"github.com/chroniklog/chronik/storage/record"
)

// page is the JSON answer of a read: one object with an array of records.
type page struct {
	out     *response.Writer
	feed    *feed
	embed   bool
	left    int64 // records
	room    int64 // bytes
	quota   int64 // records that one turn may still take
	started bool  // a record was written

	// Of a search: when the page ends, and whether that was reached.
	stop time.Time
	over bool
}

// emit implements emitter.
func (pg *page) emit(sp *span, r *record.Record) bool {
	before := len(pg.out.Buf.B)
	if pg.started {
		pg.out.Buf.B = append(pg.out.Buf.B, ',')
	}
	pg.out.Buf.B = pg.feed.appendRecord(pg.out.Buf.B, sp, r, pg.embed)
	pg.started = true
	pg.left--
	pg.quota--
	pg.room -= int64(len(pg.out.Buf.B) - before)
	full := len(pg.out.Buf.B) >= response.FlushSize
	if full && pg.feed.scan == nil { // a search writes between two looks: it holds a processor
		pg.out.Drain()
		full = false
	}
	return pg.left > 0 && pg.room > 0 && pg.quota > 0 && pg.out.Err == nil && !full
}

// writePage answers with what is there now, or, when that is nothing, with
// what comes within the time to wait. An error after the first record ends the
// page early: its next offset leads to the error again, as a problem.
func (s *Server) writePage(w http.ResponseWriter, r *http.Request, p *readParams, f *feed) error {
	out := s.newResponse(w, response.JSON)
	defer out.Release()
	pg := &page{out: out, feed: f, embed: p.embed, left: p.budget(), room: p.byteBudget()}
	out.Buf.B = append(out.Buf.B, `{"records":[`...)
	if err := pg.fill(r, p); err != nil && !pg.started {
		return err
	}
	out.Buf.B = append(out.Buf.B, "],"...)
	if f.whole {
		out.Buf.B = f.appendTopicPosition(out.Buf.B, -1)
	} else {
		out.Buf.B = f.spans[0].appendPosition(out.Buf.B)
		out.Buf.B = append(out.Buf.B, `,"cursor":"`...)
		out.Buf.B = append(appendCursor(out.Buf.B, f), '"')
	}
	out.Buf.B = append(out.Buf.B, `,"more":`...)
	out.Buf.B = strconv.AppendBool(out.Buf.B, f.left() > 0)
	out.Buf.B = f.appendMissed(f.appendSearch(out.Buf.B))
	out.Buf.B = append(out.Buf.B, "}\n"...)
	out.Finish()
	return nil
}

func (pg *page) fill(r *http.Request, p *readParams) error {
	ctx, deadline := r.Context(), pg.feed.s.now().Add(p.wait)
	for {
		if err := pg.gather(r); err != nil || pg.enough(p) || pg.over || pg.feed.done() {
			return err
		}
		pg.out.ClearDeadline()
		more, err := pg.feed.await(ctx, deadline.Sub(pg.feed.s.now()))
		if err != nil || !more {
			return err
		}
	}
}

// enough tells whether the page need not wait for more.
func (pg *page) enough(p *readParams) bool {
	return pg.started && (pg.left <= 0 || pg.room <= 0 || p.byteBudget()-pg.room >= p.minBytes)
}

// gather takes records until the page is full or nothing is left. Partitions
// share the page: each turn takes at most its part of what remains, so that
// one which lags far behind does not fill page after page.
func (pg *page) gather(r *http.Request) error {
	ctx := r.Context()
	pg.feed.turnPage()
	pg.stop = pg.feed.s.now().Add(pg.feed.s.limits.ScanTime)
	var deal shares
	for pg.left > 0 && pg.room > 0 && pg.out.Err == nil && ctx.Err() == nil {
		pg.quota = deal.next(pg.left, pg.feed.wet())
		if pg.feed.merge != nil || pg.feed.keys {
			pg.quota = pg.left
		}
		if pg.feed.keys {
			pg.feed.scan.live.most = int(pg.left) + keysAhead
		}
		if pg.feed.picks() {
			if more, err := pg.pick(ctx); !more || err != nil {
				return err
			}
			if pg.left <= 0 && pg.feed.keys {
				return pg.feed.pass(ctx)
			}
			continue
		}
		_, n, err := pg.feed.round(ctx, int(min(pg.room, readChunk)), pg)
		if n == 0 || err != nil {
			return err
		}
	}
	return nil
}

// pick takes one look of a search or a merge, and tells whether another one is worth
// while.
func (pg *page) pick(ctx context.Context) (more bool, err error) {
	before := pg.started
	_, n, err := pg.feed.round(ctx, readChunk, pg)
	if err != nil || n == 0 && !pg.feed.moved {
		return false, err
	}
	if len(pg.out.Buf.B) >= response.FlushSize {
		pg.out.Drain()
	}
	now := pg.feed.s.now()
	if pg.started && !before {
		pg.stop = now.Add(searchMore)
	}
	pg.over = pg.feed.scan != nil && !now.Before(pg.stop) || pg.feed.s.drains()
	return !pg.over, nil
}

// appendRecord appends a record, with its topic where there are several.
func (f *feed) appendRecord(dst []byte, sp *span, r *record.Record, embed bool) []byte {
	if f.several {
		return recordjson.AppendTopicRecord(dst, sp.topic.Name, sp.partition, r, embed)
	}
	return recordjson.AppendRecord(dst, sp.partition, r, embed)
}

// appendPartition appends the members that name a partition.
func (f *feed) appendPartition(dst []byte, sp *span) []byte {
	if f.several {
		dst = append(recordjson.AppendText(append(dst, `"topic":`...), sp.topic.Name), ',')
	}
	return strconv.AppendInt(append(dst, `"partition":`...), int64(sp.partition), 10)
}

// appendPosition appends the members that tell where a partition's read is.
func (sp *span) appendPosition(dst []byte) []byte {
	dst = append(dst, `"next_offset":`...)
	dst = strconv.AppendInt(dst, sp.next, 10)
	dst = append(dst, `,"high_watermark":`...)
	dst = strconv.AppendInt(dst, sp.offsets.HighWatermark, 10)
	dst = append(dst, `,"log_start_offset":`...)
	dst = strconv.AppendInt(dst, sp.offsets.LogStart, 10)
	dst = append(dst, `,"last_stable_offset":`...)
	return strconv.AppendInt(dst, sp.offsets.LastStable, 10)
}

// appendPlace appends the cursor of where to go on; of a mark none at the end.
func (f *feed) appendPlace(dst []byte) []byte {
	if f.mark != nil && f.left() == 0 {
		return dst
	}
	return appendCursor(dst, f)
}

// appendTopicPosition appends the members that tell where a topic's read is:
// the cursor, and the partition of the given index, or all of them for -1.
func (f *feed) appendTopicPosition(dst []byte, index int) []byte {
	dst = append(dst, `"cursor":"`...)
	dst = f.appendPlace(dst)
	dst = append(dst, `","partitions":[`...)
	if f.mark != nil {
		return append(dst, ']')
	}
	comma := false
	for i := range f.spans {
		if index >= 0 && i != index {
			continue
		}
		if comma {
			dst = append(dst, ',')
		}
		comma = true
		dst = append(f.appendPartition(append(dst, '{'), &f.spans[i]), ',')
		dst = f.spans[i].appendPosition(dst)
		dst = append(dst, '}')
	}
	return append(dst, ']')
}
