package api

import (
	"context"
	"net/http"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/response"
	"github.com/chroniklog/chronik/server/telemetry"
	"github.com/chroniklog/chronik/storage/record"
)

// batchChunk is what one look reads when whole batches are passed on as they
// are: they are not copied, so larger is only cheaper.
const batchChunk = 1 << 20

// writeBatches answers with record batches as they are stored, control batches
// included. The first may begin before the offset that was asked for, and the
// last end after limit or end, as in a Kafka fetch. Nothing is decoded but the
// headers, and nothing is copied.
func (s *Server) writeBatches(w http.ResponseWriter, r *http.Request, p *readParams, f *feed) error {
	out := s.newResponse(w, response.RecordBatch)
	defer out.Release()
	sp, ctx := &f.spans[0], r.Context()
	left, room := p.budget(), p.byteBudget()
	batches, err := f.look(ctx, sp, f.chunkOf(room))
	if err == nil && len(batches) == 0 && p.wait > 0 {
		if _, err = f.await(ctx, p.wait); err == nil {
			batches, err = f.look(ctx, sp, f.chunkOf(room))
		}
	}
	if err == nil {
		err = f.stopAtTail(ctx)
		f.requireTail()
	}
	// The watermark has moved since. An empty body must not claim that nothing is below it.
	if err == nil && len(batches) == 0 && !sp.done() {
		batches, err = f.look(ctx, sp, f.chunkOf(room))
	}
	if err != nil {
		return err
	}
	h := w.Header()
	h["Log-Start-Offset"] = []string{itoa(sp.offsets.LogStart)}
	h["Log-High-Watermark"] = []string{itoa(sp.offsets.HighWatermark)}
	h["Trailer"] = []string{"Log-Next-Offset"}
	f.headMissed(h, false)
	for {
		from := sp.next
		keep, kerr := sp.passBatches(batches, &left, room)
		telemetry.Batches(ctx, s.tracer, telemetry.ReceivedAt{
			Topic: sp.topic.Name, Partition: sp.partition, Offset: from, MaxDecompressed: sp.limits.MaxDecompressed,
		}, keep)
		if len(keep) > 0 && f.piece > 0 && f.overdrawn > 0 && f.throttle(ctx, out, nil) != nil {
			panic(http.ErrAbortHandler) // the client has gone, or has lost its permission
		}
		f.charge(len(keep))
		room -= int64(len(keep))
		cut := kerr != nil || err != nil
		last := cut || len(keep) == 0 || left <= 0 || room <= 0 || sp.done()
		if last && !out.Started && !r.ProtoAtLeast(1, 1) { // HTTP/1.0 has no trailers
			h["Log-Next-Offset"] = []string{itoa(sp.next)}
		}
		var ahead chan struct{}
		if !last && len(keep) > batchChunk/2 { // the next are read while these are encrypted and sent
			ahead = make(chan struct{})
			go func() {
				defer close(ahead)
				batches, err = nextBatches(ctx, f, room)
			}()
		}
		out.Start()
		out.Send(keep)
		if ahead != nil {
			<-ahead
		}
		if cut || !last && ctx.Err() != nil {
			panic(http.ErrAbortHandler) // the client must not take a part for the whole
		}
		if last || out.Err != nil {
			break
		}
		if ahead == nil {
			batches, err = nextBatches(ctx, f, room)
		}
	}
	h["Log-Next-Offset"] = []string{itoa(sp.next)}
	f.headMissed(h, true)
	return nil
}

func nextBatches(ctx context.Context, f *feed, room int64) ([]byte, error) {
	return f.look(ctx, &f.spans[0], f.chunkOf(room))
}

func (f *feed) chunkOf(room int64) int {
	if f.piece > 0 {
		room = min(room, int64(f.piece))
	}
	return int(min(room, batchChunk))
}

// passBatches is the prefix of batches that belongs to the answer; it moves
// the span past it. left counts records, room bytes; one batch always fits.
func (sp *span) passBatches(batches []byte, left *int64, room int64) ([]byte, error) {
	size := 0
	for rest := batches; len(rest) > 0; {
		h, err := record.ParseHeader(rest)
		if err != nil {
			return batches[:size], problem.CorruptLog(err)
		}
		if h.BaseOffset >= sp.end || h.Size() > len(rest) || *left <= 0 ||
			size > 0 && int64(size+h.Size()) > room {
			break
		}
		size += h.Size()
		rest = rest[h.Size():]
		*left -= int64(h.Count)
		sp.next = max(sp.next, h.NextOffset())
	}
	return batches[:size], nil
}
