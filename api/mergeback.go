package api

import (
	"context"
	"errors"
	"io"
	"slices"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/record"
)

const (
	// firstStep is how many offsets the first look back takes, maxStep the most.
	firstStep = 64
	maxStep   = 1 << 20
)

// back walks towards the start. The log can be read in one direction only, so it takes
// a piece that ends where it is, and goes through that from its end.
type back struct {
	f       *feed
	sp      *span
	chunk   int
	step    int64 // offsets of the next piece
	highest int64 // time of all records up to the next one, as far as was seen
	at      *backAt
}

// backAt is what a walker holds of its log.
type backAt struct {
	begin   int64         // of the piece
	batches []storedBatch // before the one at work, in the log's order
	reader  record.Reader // of the one at work
	h       record.Header
	skip    bool // nothing of it is looked for
	records []record.Record
	ranks   []int64 // by record
	bytes   int
}

// storedBatch is a batch, and the highest time before it.
type storedBatch struct {
	batch  []byte
	h      record.Header
	before int64
}

func (w *back) rank() int64 { return w.highest }
func (w *back) drop()       { w.at = nil }

func (w *back) size() int {
	if w.at == nil {
		return 0
	}
	return w.at.bytes
}

func (w *back) next() *record.Record {
	if w.at.skip {
		return nil
	}
	return &w.at.records[len(w.at.records)-1]
}

func (w *back) find(ctx context.Context) (bool, error) {
	for sp := w.sp; !sp.done(); {
		switch at := w.at; {
		case at == nil:
			if err := w.load(ctx); err != nil {
				return false, err
			}
		case at.skip:
			return true, nil
		case len(at.records) > 0:
			w.highest = at.ranks[len(at.records)-1]
			return true, nil
		case len(at.batches) > 0:
			last := len(at.batches) - 1
			b := at.batches[last]
			at.batches = at.batches[:last]
			if err := w.open(&b); err != nil {
				return false, problem.CorruptLog(err)
			}
		default:
			sp.next = min(sp.next, at.begin)
			w.at = nil
		}
	}
	return false, nil
}

// load reads the piece before the span's place. When it does not fit one look, it
// begins later.
func (w *back) load(ctx context.Context) error {
	sp := w.sp
	for start := max(sp.floor, sp.next-w.step); ; {
		probe := span{source: sp.source, partition: sp.partition, next: start, end: sp.next, floating: true}
		probe.atLeast, probe.caughtUp = sp.atLeast, sp.caughtUp
		chunk, err := w.f.look(ctx, &probe, w.chunk)
		if err != nil {
			return err
		}
		sp.offsets, sp.caughtUp, sp.floor = probe.offsets, probe.caughtUp, max(sp.floor, probe.offsets.LogStart)
		at := &backAt{begin: probe.next, bytes: len(chunk)}
		end, err := at.split(chunk, sp.next)
		if err != nil {
			return problem.CorruptLog(err)
		}
		if len(at.batches) > 0 && end < sp.next {
			start = end
			continue
		}
		if len(at.batches) > 0 {
			at.begin = min(at.begin, at.batches[0].h.BaseOffset)
		}
		if w.step = max(sp.next-at.begin, 1); len(chunk) < w.chunk/2 {
			w.step = min(2*w.step, maxStep)
		}
		w.at = at
		return w.date(ctx)
	}
}

// split takes the batches that begin before an offset, and tells where the last ends;
// there, when others follow.
func (at *backAt) split(chunk []byte, before int64) (end int64, err error) {
	for {
		batch, rest, err := record.Split(chunk)
		if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
			return end, nil
		}
		if err != nil {
			return end, err
		}
		h, err := record.ParseHeader(batch)
		if err != nil {
			return end, err
		}
		if h.BaseOffset >= before {
			return before, nil
		}
		at.batches = append(at.batches, storedBatch{batch: batch, h: h})
		end, chunk = h.NextOffset(), rest
	}
}

// date finds the highest time before each batch. What was before the piece matters
// only when places follow from times: then ranks have to be the same in each read.
func (w *back) date(ctx context.Context) error {
	highest, dated := int64(record.NoTimestamp), false
	for i := range w.at.batches {
		b := &w.at.batches[i]
		if b.before = highest; !hasData(&b.h) {
			continue
		}
		if dated || w.f.mark == nil && b.h.BaseOffset >= w.sp.offsets.LogStart {
			highest, dated = max(highest, b.h.MaxTimestamp), true
			continue
		}
		first, newest, ok, err := w.times(b.batch)
		if err != nil {
			return problem.CorruptLog(err)
		}
		if ok && w.f.mark != nil {
			if b.before, err = w.f.highestBefore(ctx, w.sp, b.h.BaseOffset, first); err != nil {
				return err
			}
		}
		highest, dated = max(b.before, newest), ok
	}
	return nil
}

// times returns the first and the highest timestamp of a batch's records that are not
// trimmed; ok is false if all are.
func (w *back) times(batch []byte) (first, highest int64, ok bool, err error) {
	reader := &w.at.reader
	if _, err := reader.Reset(batch, w.sp.limits.MaxDecompressed); err != nil {
		return 0, 0, false, err
	}
	highest = record.NoTimestamp
	for rec := (record.Record{}); reader.Next(&rec); {
		if rec.Offset < w.sp.offsets.LogStart {
			continue
		}
		if highest = max(highest, rec.Timestamp); !ok {
			first, ok = rec.Timestamp, true
		}
	}
	return first, highest, ok, reader.Err()
}

// open decodes a batch.
func (w *back) open(b *storedBatch) error {
	at, sp := w.at, w.sp
	at.h = b.h
	if !hasData(&b.h) {
		w.leave()
		return nil
	}
	// Only a whole batch is skipped: its highest timestamp may be outside of a part.
	whole := b.h.BaseOffset >= sp.offsets.LogStart && b.h.NextOffset() <= sp.next
	if w.f.scan != nil && whole && sp.filter.Skip(sp.partition, b.batch, &b.h) {
		at.skip, w.highest = true, max(b.before, b.h.MaxTimestamp)
		return nil
	}
	if _, err := at.reader.Reset(b.batch, w.sp.limits.MaxDecompressed); err != nil {
		return err
	}
	highest := b.before
	at.records, at.ranks = at.records[:0], at.ranks[:0]
	for rec := (record.Record{}); at.reader.Next(&rec) && rec.Offset < sp.next; {
		if rec.Offset >= sp.offsets.LogStart {
			highest = max(highest, rec.Timestamp)
		}
		if rec.Offset < sp.floor {
			continue
		}
		partition.HideIdempotency(&b.h, &rec)
		kept := rec
		kept.Headers = slices.Clone(rec.Headers)
		at.records, at.ranks = append(at.records, kept), append(at.ranks, highest)
	}
	if err := at.reader.Err(); err != nil {
		return err
	}
	if len(at.records) == 0 {
		w.leave()
	}
	return nil
}

// leave ends the batch at work.
func (w *back) leave() {
	from := w.sp.next
	w.at.skip = false
	w.sp.next = max(min(from, w.at.h.BaseOffset), w.sp.floor)
	w.f.scan.passed(&w.at.h, w.sp.next, from)
}

func (w *back) pass() {
	at, sp := w.at, w.sp
	if at.skip {
		w.f.scan.unseen(&at.h, sp.floor, sp.next)
		w.leave()
		return
	}
	last := len(at.records) - 1
	from := sp.next
	sp.next = at.records[last].Offset
	at.records = at.records[:last]
	if last == 0 { // before its first record a batch has nothing
		sp.next = max(min(sp.next, at.h.BaseOffset), sp.floor)
	}
	w.f.scan.passed(&at.h, sp.next, from)
}
