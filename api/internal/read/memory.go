package read

import (
	"context"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/replica"
	"github.com/chroniklog/chronik/storage/record"
)

// expansion is the assumed size of records in a response, relative to their stored size.
const expansion = 4

// holdings are the sizes, in bytes, from which a Reader computes what it holds of Options.Memory.
type holdings struct {
	fetched      int // the last fetch
	decompressed int // the decoder's buffer
	keys         int // the queue and the records of a key listing's pass by hash
	emitted      int // since the last Release; the Sink buffers up to FetchBytes of it
}

func (r *Reader) heldBytes() int {
	h := &r.holds
	n := r.ahead.bytes + h.keys + h.fetched + h.decompressed + min(h.emitted+expansion*(h.fetched+h.decompressed), FetchBytes)
	if r.merge != nil { // it is about to fetch from every partition
		n += max(r.merge.buffered, min(h.fetched*(len(r.parts)-1), minMergeBytes))
	}
	return n
}

// admission is the state of one call of readWithinBudget.
type admission struct {
	refused bool // the log has left a batch on disk, because there is no room for it
	queued  bool // see holdFetch
}

// readWithinBudget is readLog for a result that the response has memory for. A batch that is larger than the request
// is counted before it is loaded from disk. Otherwise, any number of responses could each hold such a batch at once.
func (r *Reader) readWithinBudget(ctx context.Context, ps *partitionState, req server.ReadRequest) (server.ReadResult, error) {
	reading := ctx
	if r.opts.Memory != nil && r.follow == nil && !req.ByKey { // the streams that follow a partition share one read
		reading = replica.WithAdmission(ctx, r.admit)
	}
	for r.admission = (admission{}); ; r.admission.refused = false {
		res, err := r.readLog(reading, ps, req)
		if err != nil || len(res.Batches) == 0 && !r.admission.refused {
			return res, err
		}
		extra := 0
		if r.opts.Memory.Full() && hasCompressed(res.Batches) { // even a tiny batch may expand to a large one
			extra = FetchBytes
		}
		if !r.admission.refused && r.holdFetch(len(res.Batches), extra) {
			return res, nil
		}
		need := r.heldBytes() + extra
		if r.loan != nil {
			r.loan.Release()
		}
		r.ahead.release()
		r.PauseScan() // a scan that holds memory may need the slot to finish
		if err := r.opts.Memory.Wait(ctx, need); err != nil {
			return server.ReadResult{}, err
		}
	}
}

func (r *Reader) admit(size int) bool {
	r.admission.refused = !r.holdFetch(size, 0)
	return !r.admission.refused
}

// holdFetch counts a fetch of size bytes and some extra bytes, and reports whether there is room for them.
//
// A response that holds memory is never refused more. Before a large batch, the reader therefore gives up its previous
// fetch and queues like a new response. A merge or a key listing cannot do that, because it still needs its earlier fetches.
// A full page does not queue either, because it reads on only to pass markers.
func (r *Reader) holdFetch(size, extra int) bool {
	if size > BatchFetchBytes && !r.admission.queued && r.merge == nil && r.keys == nil && !r.Full() {
		r.admission.queued = true
		r.decoder, r.rec, r.holds.decompressed = record.Reader{}, record.Record{}, 0
		r.opts.Memory.Hold(0)
	}
	r.holds.fetched = size
	return r.opts.Memory.TryHold(r.heldBytes() + extra)
}

func hasCompressed(batches []byte) bool {
	for len(batches) > 0 {
		if _, h, err := cutBatch(&batches); err != nil || h.Codec() != record.CodecNone {
			return err == nil
		}
	}
	return false
}

// countDecoder counts the buffer of a decoder that has opened a batch with n bytes of records.
func (r *Reader) countDecoder(h *record.Header, n int) {
	if h.Codec() != record.CodecNone && n > r.holds.decompressed {
		r.holds.decompressed = n
		r.opts.Memory.Hold(r.heldBytes())
	}
}

// countKeys counts the queue of a key listing, and the size of the records that it has loaded.
func (r *Reader) countKeys(loaded int) {
	const keyOverhead = 48
	r.holds.keys = loaded
	for _, k := range r.keys.sweep.queue {
		r.holds.keys += keyOverhead + len(k.key)
	}
	r.opts.Memory.Hold(r.heldBytes())
}

// Release drops the data that the reader holds between two rounds. The next round fetches it again.
// The caller releases its own buffer, except for that of a page, which stays counted.
func (r *Reader) Release() {
	r.decoder, r.rec = record.Reader{}, record.Record{} // they refer to the last batch
	r.merge.release()
	r.ahead.release()
	kept := 0
	if r.paged {
		kept = min(r.holds.emitted, FetchBytes)
	}
	r.holds = holdings{emitted: kept}
	r.opts.Memory.Hold(kept)
}
