package read

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/topicconfig"
)

// A reader fetches one partition at a time, which would add up the latency of the object store. So it has the
// nodes download the next records of the following partitions together, and fetches them again in their turn.

const (
	// slowFetch is more than a fetch from memory or from a disk should take.
	slowFetch = 15 * time.Millisecond
	// maxPreloads limits the partitions that all readers of a node preload at a time.
	maxPreloads                     = 64
	preloadBytes, preloadFetchBytes = 512 << 10, 64 << 10
	// preloadTimeout keeps an unavailable partition from delaying a page that does not need it.
	preloadTimeout = 2 * time.Second
	// preloadOffsets covers the first window of a read that moves backward.
	preloadOffsets = 64
)

func (ps *partitionState) tiered() bool { return ps.topic.Configs[topicconfig.RemoteStorage] == "true" }

// noteFetch preloads only after slow fetches from two partitions, because one may fill the page.
func (r *Reader) noteFetch(ctx context.Context, fetched *partitionState, res *server.ReadResult, took time.Duration) {
	if _, byKey := r.indexedKey(); byKey || took < slowFetch || len(r.parts) < 2 || !fetched.tiered() || endOf(res.Batches) >= res.Offsets.LastStable { // the newest records are local
		return
	}
	previous := r.slowPart
	r.slowPart = 1 + slices.IndexFunc(r.parts, func(ps partitionState) bool {
		return ps.topicState == fetched.topicState && ps.partition == fetched.partition
	})
	if previous == 0 || previous == r.slowPart {
		return
	}
	var wg sync.WaitGroup
	for i := range min(len(r.parts)-1, maxPreloads) {
		if r.opts.Order == NewestFirst { // it begins with the last partition
			i = len(r.parts) - 2 - i
		}
		ps := &r.parts[(r.slowPart+i)%len(r.parts)]
		from, to := r.preloadRange(ps)
		if from >= to || !ps.tiered() || ps.preloadedTo == to {
			continue
		} else if r.engine.preloads.Add(1) > maxPreloads {
			r.engine.preloads.Add(-1)
			break
		}
		ps.preloadedTo = to
		req := server.ReadRequest{
			Topic: ps.topic.Name, Partition: ps.partition, Offset: from, MaxBytes: preloadFetchBytes,
			Isolation: r.opts.Isolation, Nearest: r.nearest(), Known: r.knownOffsets(ps),
		}
		wg.Go(func() {
			defer r.engine.preloads.Add(-1)
			r.engine.preload(ctx, req, to)
		})
	}
	wg.Wait()
}

func (r *Reader) preloadRange(ps *partitionState) (from, to int64) {
	if ps.reverse {
		return max(ps.next-preloadOffsets, ps.floor, ps.offsets.LogStart), ps.next
	}
	share := min(r.opts.MaxRecords/int64(len(r.parts)), preloadOffsets)
	return ps.next, min(ps.next+share+2, ps.end, r.visibleEnd(ps))
}

// preload leaves any error to the fetch that needs the records.
func (e *Engine) preload(ctx context.Context, req server.ReadRequest, to int64) {
	var loan server.Loan
	defer loan.Release()
	ctx, cancel := context.WithTimeout(server.WithLoan(ctx, &loan), preloadTimeout)
	defer cancel()
	for left := preloadBytes; left > 0 && req.Offset < to; {
		res, err := e.Broker.Read(ctx, req)
		if err != nil {
			return
		}
		left, req.Offset = left-len(res.Batches), endOf(res.Batches)
	}
}

// endOf returns the offset after the last whole batch, or NoLimit if there is none.
func endOf(batches []byte) int64 {
	for end := int64(NoLimit); ; {
		_, h, err := cutBatch(&batches)
		if err != nil {
			return end
		}
		end = h.NextOffset()
	}
}
