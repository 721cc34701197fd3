package kafka

import (
	"bytes"
	"cmp"
	"context"
	"math"
	"slices"
)

// encode writes the response without kmsg, to avoid copying the record batches. The response has the same fields in
// versions 1 and 2.
func (f *shareFetch) encode(ctx context.Context, out *output, throttleMillis int32) {
	w := writer{b: out.buf, compact: true}
	w.int32(throttleMillis)
	w.shareError(f.err)
	var topics [][]*shareResult
	if f.err == nil {
		w.int32(int32(f.lock.Milliseconds()))
		topics = f.reported()
	} else {
		w.int32(0)
	}
	var h leaderHints
	w.count(len(topics))
	for _, parts := range topics {
		w.b = append(w.b, parts[0].topic[:]...)
		w.count(len(parts))
		for _, r := range parts {
			f.encodePart(&w, out, r, &h)
		}
		w.noTags()
	}
	nodes := h.endpoints(ctx, f.k.broker)
	w.count(len(nodes))
	for _, e := range nodes {
		w.int32(e.id)
		w.string(e.host)
		w.int32(e.port)
		w.nullableString(e.rack)
		w.noTags()
	}
	w.noTags()
	out.buf = w.b
}

// reported returns the partitions that the response must list, grouped by topic: those that are
// new in the share session, or have records, an error or acknowledgements.
func (f *shareFetch) reported() (topics [][]*shareResult) {
	var list []*shareResult
	for i := range f.results {
		if r := &f.results[i]; r.added || r.size > 0 || r.err != nil {
			list = append(list, r)
		}
	}
	for _, p := range f.acks.parts {
		list = append(list, &shareResult{sharePart: p.sharePart})
	}
	// list has a partition twice if it has a fetch result and acknowledgements. Keep the first entry, the result.
	slices.SortStableFunc(list, func(a, b *shareResult) int {
		return cmp.Or(bytes.Compare(a.topic[:], b.topic[:]), cmp.Compare(a.index, b.index))
	})
	list = slices.CompactFunc(list, func(a, b *shareResult) bool { return a.sharePart == b.sharePart })
	for from, to := 0, 1; from < len(list); to++ {
		if to == len(list) || list[to].topic != list[from].topic {
			topics, from = append(topics, list[from:to]), to
		}
	}
	return topics
}

func (f *shareFetch) encodePart(w *writer, out *output, r *shareResult, h *leaderHints) {
	var ackErr *shareError
	if acks := f.acks.index[r.sharePart]; acks != nil {
		ackErr = acks.err
	}
	w.int32(r.index)
	w.shareError(r.err)
	w.shareError(ackErr)
	l := f.k.shareLeader(r.sharePart, r.err, ackErr)
	if l.id > 0 {
		h.add(l)
	}
	w.int32(l.id)
	w.int32(l.epoch)
	w.noTags()
	w.count(r.size)
	out.buf = w.b
	for _, batches := range r.data {
		out.addRecords(batches)
	}
	w.count(len(r.runs))
	for _, run := range r.runs {
		w.int64(run.First)
		w.int64(run.Last)
		w.int16(int16(min(run.Count, math.MaxInt16)))
		w.noTags()
	}
	w.noTags()
}

func (w *writer) shareError(e *shareError) {
	code, message := e.fields()
	w.int16(code)
	w.nullableString(message)
}

// nullableString writes s, or null if s is nil. It supports only the compact encoding of flexible versions.
func (w *writer) nullableString(s *string) {
	if s == nil {
		w.count(-1)
		return
	}
	w.string(*s)
}
