package api

import (
	"context"
	"math"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/record"
)

// order is the order in which a read gives the records of several partitions.
type order uint8

const (
	orderTurns  order = iota // a piece of each in turns
	orderTime                // the oldest first
	orderNewest              // the newest first
)

// orderNames are the values of the query parameter order, by order.
var orderNames = [...]string{"", "time", "newest"}

func (o order) String() string { return orderNames[o] }

func parseOrder(v string) (order, error) {
	hint := "expected time (oldest first) or newest"
	switch v {
	case "time":
		return orderTime, nil
	case "newest":
		return orderNewest, nil
	case "asc", "oldest":
		hint = "write order=time"
	case "desc", "latest":
		hint = "write order=newest"
	}
	return 0, problem.InvalidParameter("order", "%s, got %s", hint, problem.Quote(v))
}

const (
	// mergeHeld is about what a merge keeps of its partitions' logs at a time.
	// What has no room is read again when its turn comes.
	mergeHeld = 32 << 20
	// mergeSteps bounds one round, in records and looks.
	mergeSteps = 2000
	noTime     = math.MinInt64
)

// merge reads the partitions of a feed in the order of time. A partition's own order
// is never broken: a record that is dated before its predecessor comes after it, and
// has its rank.
type merge struct {
	f       *feed
	walkers []walker // by span
	ranks   []int64  // of each one's next record, as far as it was found
	found   []bool
	queue   []int32 // a heap of spans that may have more, the next one first
	held    int
}

// walker goes through one partition, record by record.
type walker interface {
	// find gets the next record ready, or, of a search, a batch in which there is
	// nothing; false: there is none.
	find(ctx context.Context) (bool, error)
	rank() int64
	// next is what was found; nil: the batch.
	next() *record.Record
	// pass moves the span behind it, which stays valid until the next find.
	pass()
	// size is how many bytes it holds. After drop, find reads them again.
	size() int
	drop()
}

func newMerge(f *feed) *merge {
	n := len(f.spans)
	m := &merge{f: f, walkers: make([]walker, n), ranks: make([]int64, n), found: make([]bool, n), queue: make([]int32, n)}
	chunk := min(max(mergeHeld/4/n, 16<<10), readChunk)
	unranked := f.wide != nil && len(f.wide.tail.sums) > 0
	for i := range f.spans {
		m.queue[i], m.ranks[i] = int32(i), noTime // what is not known yet comes first
		if f.order == orderNewest {
			m.ranks[i] = math.MaxInt64
			m.queue[i] = int32(n - 1 - i)
			m.walkers[i] = &back{f: f, sp: &f.spans[i], chunk: chunk, step: firstStep}
			continue
		}
		w := &ahead{f: f, sp: &f.spans[i], chunk: chunk, highest: record.NoTimestamp, unranked: unranked}
		if f.mark != nil && f.mark.partition == f.spans[i].partition {
			w.highest = f.mark.time
		}
		m.walkers[i] = w
	}
	return m
}

// restart queues all partitions of an exhausted merge by time again, for a read that waits.
func (m *merge) restart() {
	for i := range m.ranks {
		m.queue, m.ranks[i] = append(m.queue, int32(i)), noTime
	}
}

// round gives records until the emitter has enough, or it has done its share of
// work. n is how many; moved tells that there may be more.
func (m *merge) round(ctx context.Context, to emitter) (n int, moved bool, err error) {
	for range mergeSteps {
		if len(m.queue) == 0 {
			return n, n > 0, nil
		}
		i := m.queue[0]
		w := m.walkers[i]
		if !m.found[i] {
			if err := m.find(ctx, i, w); err != nil {
				return n, true, err
			}
			continue
		}
		sp, rec := &m.f.spans[i], w.next()
		wanted := rec != nil && (m.f.scan == nil || m.f.scan.wants(sp, rec))
		w.pass()
		m.found[i] = false
		if m.f.mark != nil {
			m.f.mark.advance(m.f.order, m.ranks[i], sp)
		}
		if !wanted {
			continue
		}
		sp.gave = true
		n++
		if !m.f.give(to, sp, rec) {
			break
		}
	}
	return n, true, nil
}

// find has the first of the queue find its next record, and puts it where that
// belongs.
func (m *merge) find(ctx context.Context, i int32, w walker) error {
	before := w.size()
	ok, err := w.find(ctx)
	m.held += w.size() - before
	if err != nil {
		return err
	}
	if !ok {
		m.f.spans[i].dry = m.f.pages || m.f.order == orderNewest || m.f.mark != nil
		m.held -= w.size()
		w.drop()
		last := len(m.queue) - 1
		m.queue[0] = m.queue[last]
		m.queue = m.queue[:last]
		m.sink()
		return nil
	}
	m.found[i], m.ranks[i], m.f.spans[i].dry = true, w.rank(), false
	m.sink()
	if m.held > mergeHeld && m.queue[0] != i {
		m.held -= w.size()
		w.drop()
		m.found[i] = false
	}
	return nil
}

// before tells whether the record of span a comes before that of b. Those of the same
// time go by partition, so that the order is the same each time.
func (m *merge) before(a, b int32) bool {
	if m.f.order == orderNewest {
		a, b = b, a
	}
	return m.ranks[a] < m.ranks[b] || m.ranks[a] == m.ranks[b] && a < b
}

// sink puts the first of the heap where it belongs.
func (m *merge) sink() {
	q := m.queue
	for at := 0; ; {
		child := 2*at + 1
		if child >= len(q) {
			return
		}
		if child+1 < len(q) && m.before(q[child+1], q[child]) {
			child++
		}
		if !m.before(q[child], q[at]) {
			return
		}
		q[at], q[child] = q[child], q[at]
		at = child
	}
}

// hasData reports whether a batch has records for readers. The timestamps of other
// batches must not affect the order.
func hasData(h *record.Header) bool { return !h.Control() && h.Count > 0 }

// ahead walks towards the end.
type ahead struct {
	f       *feed
	sp      *span
	chunk   int
	highest int64 // time of all records up to the next one, as far as was seen
	// unranked: highest does not cover the records before the span yet. A mark without
	// offsets needs the same ranks on every page, wherever that begins.
	unranked bool
	at       *aheadAt
}

// aheadAt is what a walker holds of its log.
type aheadAt struct {
	rest   []byte // the batches to come
	h      record.Header
	reader record.Reader // of the batch at work
	open   bool          // there is one
	skip   bool          // nothing of it is looked for
	rec    record.Record
	bytes  int
}

func (w *ahead) rank() int64 { return w.highest }
func (w *ahead) drop()       { w.at = nil }

func (w *ahead) size() int {
	if w.at == nil {
		return 0
	}
	return w.at.bytes
}

func (w *ahead) next() *record.Record {
	if w.at.skip {
		return nil
	}
	return &w.at.rec
}

func (w *ahead) find(ctx context.Context) (bool, error) {
	found, err := w.advance(ctx)
	if found && err == nil && w.unranked {
		w.highest, err = w.f.highestBefore(ctx, w.sp, w.sp.next, w.highest)
		w.unranked = false
	}
	return found, err
}

func (w *ahead) advance(ctx context.Context) (bool, error) {
	if w.at == nil {
		w.at = new(aheadAt)
	}
	at, sp := w.at, w.sp
	for !sp.done() {
		if at.open {
			if found, err := w.record(); found || err != nil || sp.done() {
				return found, problem.CorruptLog(err)
			}
			w.leave()
			continue
		}
		if len(at.rest) == 0 {
			batches, err := w.f.look(ctx, sp, w.chunk)
			if err != nil || len(batches) == 0 {
				return false, err
			}
			at.rest, at.bytes = batches, len(batches)
		}
		if skip, err := w.enter(); skip || err != nil {
			return skip, problem.CorruptLog(err)
		}
	}
	return false, nil
}

// enter begins the next batch; skip: there is nothing in it that is looked for.
func (w *ahead) enter() (skip bool, err error) {
	at := w.at
	batch, rest, err := record.Split(at.rest)
	if err != nil {
		return false, err // the log returns whole batches
	}
	at.rest = rest
	if at.h, err = record.ParseHeader(batch); err != nil || at.h.NextOffset() <= w.sp.next {
		return false, err
	}
	at.open = true
	if !hasData(&at.h) {
		w.leave()
		return false, nil
	}
	// Only a whole batch is skipped: its highest timestamp may be outside of a part.
	if w.f.scan != nil && at.h.BaseOffset >= w.sp.next && w.sp.filter.Skip(w.sp.partition, batch, &at.h) {
		at.skip, w.highest = true, max(w.highest, at.h.MaxTimestamp)
		return true, nil
	}
	_, err = at.reader.Reset(batch, w.sp.limits.MaxDecompressed)
	return false, err
}

// record finds the next one of the batch at work.
func (w *ahead) record() (bool, error) {
	at, sp := w.at, w.sp
	if at.skip {
		return true, nil
	}
	for at.reader.Next(&at.rec) {
		switch {
		case at.rec.Offset < sp.next:
			continue
		case at.rec.Offset >= sp.end:
			sp.next = sp.end
			return false, nil
		}
		partition.HideIdempotency(&at.h, &at.rec)
		w.highest = max(w.highest, at.rec.Timestamp)
		return true, nil
	}
	return false, at.reader.Err()
}

// leave ends the batch at work.
func (w *ahead) leave() {
	at, sp := w.at, w.sp
	from := sp.next
	at.open, at.skip = false, false
	sp.next = min(max(sp.next, at.h.NextOffset()), sp.end)
	w.f.scan.passed(&at.h, from, sp.next)
}

func (w *ahead) pass() {
	at, sp := w.at, w.sp
	if at.skip {
		w.f.scan.unseen(&at.h, sp.next, sp.end)
		w.leave()
		return
	}
	from := sp.next
	sp.next = at.rec.Offset + 1
	w.f.scan.passed(&at.h, from, sp.next)
}
