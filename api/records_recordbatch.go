package api

import (
	"errors"
	"net/http"
	"time"

	"github.com/chroniklog/chronik/api/internal/read"
	"github.com/chroniklog/chronik/api/internal/response"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/storage/plog"
)

// writeBatches responds with record batches as they are stored, see read.Reader.TakeBatches.
// Only their headers are decoded, and nothing is copied.
func (s *Server) writeBatches(w http.ResponseWriter, r *http.Request, p *readParams, reader *read.Reader) error {
	ctx := r.Context()
	fetched, sent := new(server.Loan), new(server.Loan) // two, because a fetch overlaps the previous write
	defer fetched.Release()
	defer sent.Release()
	batches, err := reader.FetchBatches(ctx, fetched)
	if err == nil && len(batches) == 0 && p.Wait > 0 {
		if _, err = reader.Await(ctx, p.Wait); err == nil {
			batches, err = reader.FetchBatches(ctx, fetched)
		}
	}
	if err == nil {
		err = reader.StopAtTail(ctx)
	}
	// The watermark may have moved since. An empty body must not claim that nothing is below it.
	if err == nil && len(batches) == 0 && !reader.Done() {
		batches, err = reader.FetchBatches(ctx, fetched)
	}
	if err != nil {
		return err
	}
	out, h, rn := s.newResponse(w, response.RecordBatch), w.Header(), p.renderer(reader)
	defer out.Release()
	h["Log-Start-Offset"] = []string{itoa(reader.Position(0).Offsets.LogStart)}
	h["Log-High-Watermark"] = []string{itoa(reader.Position(0).Offsets.HighWatermark)}
	renewAsOf(h, reader)
	h["Trailer"] = []string{"Log-Next-Offset"}
	rn.addMissedHeaders(h, reader.TakeGaps(), false)
	for delay := time.Duration(0); ; {
		if errors.Is(err, server.ErrObjectStoreUnavailable) || errors.Is(err, plog.ErrCorrupt) {
			batches, err = nil, nil // the page ends here, so that the next request gets the error and its cause
		}
		taken, corrupt := reader.TakeBatches(ctx, batches)
		batches = nil // the next fetch may wait for memory, and must not keep these batches meanwhile
		if len(taken) > 0 {
			delay = p.client.Charge(len(taken))
		}
		failed := corrupt != nil || err != nil
		last := failed || len(taken) == 0 || reader.Full() || reader.Done()
		if last && !out.Started && !r.ProtoAtLeast(1, 1) { // HTTP/1.0 has no trailers
			h["Log-Next-Offset"] = []string{itoa(reader.Position(0).Next)}
		}
		fetched, sent = sent, fetched
		var prefetch chan struct{}
		throttled := p.PauseBytes > 0 && delay > 0
		yields := throttled || p.Memory.ShouldYield()
		if !last && !yields && len(taken) > read.BatchFetchBytes/2 { // fetch the next batches while these are encrypted and sent
			prefetch = make(chan struct{})
			go func() {
				defer close(prefetch)
				batches, err = reader.FetchBatches(ctx, fetched)
			}()
		}
		out.Start()
		out.Send(taken)
		sent.Release()
		if prefetch != nil {
			<-prefetch
		}
		if failed || !last && ctx.Err() != nil {
			panic(http.ErrAbortHandler) // a partial response must not look complete
		}
		if last || out.Err != nil {
			break
		}
		if yields {
			reader.Release()
		}
		if throttled && p.client.throttle(ctx, out, delay, nil) != nil {
			panic(http.ErrAbortHandler) // the client has disconnected, or has lost its permission
		}
		if prefetch == nil {
			batches, err = reader.FetchBatches(ctx, fetched)
		}
	}
	h["Log-Next-Offset"] = []string{itoa(reader.Position(0).Next)}
	rn.addMissedHeaders(h, reader.TakeGaps(), true)
	return nil
}
