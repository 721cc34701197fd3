package queue

import (
	"errors"
	"runtime"
	"time"

	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/queue/internal/delivery"
	"github.com/chroniklog/chronik/storage/record"
)

const (
	// A filter holds its partition's mutex for requestSlice on behalf of a worker, and for backgroundSlice
	// otherwise. A scan in the background then continues, and requests help it for only assistSlice.
	requestSlice    = 25 * time.Millisecond
	backgroundSlice = 10 * time.Millisecond
	assistSlice     = 2 * time.Millisecond
	// maxClockStride limits the records between two readings of the clock.
	maxClockStride = 64
)

// scanState is the progress of a partition's filter. A change of the filter replaces it.
type scanState struct {
	behind bool // a time slice has ended with work left
	// The records below inherited were examined under another filter, or without one.
	// Those below rechecked have been evaluated again.
	inherited, rechecked int64
	storedAt             time.Time
	storedNext           int64  // the position at that time
	skipped, failed      uint64 // since the last leave
	health               filterHealth
	// Why the filter waits at the first record that is not examined, and at one that it evaluates again or previews.
	examineWait, recheckWait string
	// While the queue is paused, the filter has been tried on the first previews records, which are below previewed.
	previews  int
	previewed int64
}

// errFilterWaits means that examine cannot pass a record yet. It is not a failure of the request.
var errFilterWaits = errors.New("the filter cannot be applied yet")

// timeSlice limits the work of a filter. It reads the clock often at first, in case each record is slow.
type timeSlice struct {
	length       time.Duration
	end          time.Time
	steps, check int
	over         bool
}

// step counts a unit of work, and reports whether the time is over.
func (t *timeSlice) step() bool {
	if t.steps++; t.steps > t.check && !t.over {
		t.read()
	}
	return t.over
}

func (t *timeSlice) read() {
	now := time.Now()
	if t.end.IsZero() {
		t.end = now.Add(t.length)
	}
	t.check, t.over = t.steps+min(t.steps, maxClockStride), now.After(t.end)
}

// outOfTime counts a step of x, and reports whether the scan in the background must take over.
func (p *ledPartition) outOfTime(x *examination) bool {
	if x.slice.length == 0 {
		if x.slice.length = requestSlice; p.scanning {
			x.slice.length = assistSlice
		}
	}
	if !x.slice.step() || p.state.Next() <= x.through {
		return false
	}
	p.scan.behind = true
	return true
}

// adoptFilter applies the queue's filter to the records that have not been delivered.
func (p *ledPartition) adoptFilter() {
	p.filter, p.scan = nil, scanState{skipped: p.scan.skipped, failed: p.scan.failed}
	p.examineErr = nil
	if p.queue.Settings.Where != "" {
		p.filter, p.scan.inherited = p.newRecordFilter(p.ctx), p.state.FilteredFrom()
	}
}

// filterChunk is examineChunk for a queue with a filter.
func (p *ledPartition) filterChunk(c *chunk, x *examination) (more bool, err error) {
	p.filter.prepare(c.end)
	batches := c.from(p.state.Next())
	for i := range batches {
		b := &batches[i]
		if !p.wants(x) || p.outOfTime(x) {
			return false, nil
		}
		switch h := &b.header; {
		case h.Control() || h.Count == 0:
		case p.cache.cursor.batch != b && p.filter.excludes(b):
			p.scan.skipped += uint64(min(int64(h.Count), h.NextOffset()-p.state.Next()))
			p.scan.health.noteSkipped(evaluation{result: skipRecord}, p.filter.nearEnd(h.NextOffset()-1), p.now)
		default:
			if more, err := p.filterBatch(b, x); !more {
				return false, err
			}
		}
		p.passBatch(&b.header)
	}
	return true, nil
}

// filterBatch examines the records of a batch that match, and reports whether it has reached the end.
func (p *ledPartition) filterBatch(b *storedBatch, x *examination) (bool, error) {
	cursor := p.cache.cursorAt(b, p.state.Next())
	for ; cursor.valid; cursor.advance() {
		r := &cursor.record
		if v := p.filter.evaluate(r); v.result == skipRecord {
			if p.countSkipped(v); p.filter.undecoded {
				p.state.SkipNoted(r.Offset)
			}
		} else if examined, err := p.examineSelected(r, v, x); !examined {
			return false, err
		}
		if r.Offset > x.through && p.outOfTime(x) {
			p.state.SkipTo(r.Offset + 1)
			return false, nil
		}
	}
	if err := cursor.reader.Err(); err != nil {
		p.cache.clear() // the replica may be repaired before the next read
		return false, err
	}
	return true, nil
}

// examineSelected passes a record that the filter does not skip to the state machine, unless it has to wait.
func (p *ledPartition) examineSelected(r *record.Record, v evaluation, x *examination) (examined bool, err error) {
	summary := summarize(r)
	p.state.SkipTo(r.Offset)
	switch {
	case r.Offset <= x.through:
		if p.state.Admit(summary); v.result != deliverRecord {
			p.inheritExamined()
		}
	case v.result != deliverRecord && p.state.Job(summary).State == delivery.Canceled:
		p.state.Admit(summary)
	case v.result == awaitRecord && p.wants(x):
		p.scan.examineWait = v.reason()
		p.state.NoteFailure(p.scan.examineWait)
		return false, errFilterWaits
	case v.result == awaitRecord, v.result == failRecord && !p.state.HasRoom(), p.state.Ready() >= x.ready+lookahead:
		return false, nil
	case !p.state.Examine(summary):
		return false, nil
	case v.result == failRecord && p.state.Job(summary).Redrives == 0: // a resend overrides the limit
		p.state.Recall(summary)
		p.state.Fail(r.Offset, v.reason())
	}
	if p.filter.undecoded {
		p.state.NoteAccepts()
	}
	p.cache.keepCurrent(summary)
	p.scan.health.note(v, p.now)
	return true, nil
}

// checkAdmitted applies the filter of a paused queue to a record that it had to examine, without skipping it.
func (p *ledPartition) checkAdmitted(b *storedBatch, offset int64) {
	r, _ := b.find(offset)
	if v, err := p.evaluateFilter(r); err != nil || v.result != deliverRecord {
		p.inheritExamined()
	} else if p.filter.undecoded {
		p.state.NoteAccepts()
	}
}

// inheritExamined makes the filter evaluate all examined records before their delivery, because some have bypassed it.
func (p *ledPartition) inheritExamined() {
	p.state.Unfiltered()
	p.scan.inherited = p.state.Next()
}

func (p *ledPartition) countSkipped(v evaluation) {
	if p.scan.skipped++; v.cause != nil || v.mismatch != nil {
		p.scan.failed++
	}
	p.scan.health.noteSkipped(v, p.filter.nearEnd(v.offset), p.now)
}

func neverDelivered(it delivery.Item) bool { return it.Count == 1 && it.Redrives == 0 }

// refilter applies the filter to a record that was examined without it, and was never delivered. The
// record stays available if the result is deliverRecord or awaitRecord.
func (p *ledPartition) refilter(it delivery.Item, r located) (filterResult, error) {
	if it.Offset >= p.scan.inherited || !neverDelivered(it) {
		return deliverRecord, nil
	}
	v, err := p.evaluateFilter(r)
	switch {
	case err != nil, v.result == failRecord && !p.state.HasRoom():
		return awaitRecord, err
	case v.result == awaitRecord:
		p.scan.recheckWait, p.scan.rechecked = v.reason(), min(p.scan.rechecked, it.Offset)
		p.state.NoteFailure(p.scan.recheckWait)
	case v.result == skipRecord:
		p.state.Recall(r.summary(it.Offset))
		p.state.Skip(it.Offset)
		p.countSkipped(v)
		return skipRecord, nil
	case v.result == failRecord:
		p.state.Recall(r.summary(it.Offset))
		p.state.Fail(it.Offset, v.reason())
	}
	p.scan.health.note(v, p.now)
	return v.result, nil
}

// recheckInherited applies refilter before a worker does, so that skipped records leave the counts and free their keys.
func (p *ledPartition) recheckInherited(x *examination) {
	p.scan.recheckWait, p.scan.previews, p.scan.previewed = "", 0, 0
	for p.scan.rechecked < p.scan.inherited && !p.outOfTime(x) {
		it, ok := p.state.NextAvailable(p.scan.rechecked)
		if !ok || it.Offset >= p.scan.inherited {
			p.scan.rechecked = p.scan.inherited
			return
		}
		if neverDelivered(it) {
			result := deliverRecord
			r, found, err := p.locate(it)
			if found {
				result, err = p.refilter(it, r)
			}
			if err != nil || result == awaitRecord {
				return // the next sweep retries
			}
		}
		p.scan.rechecked = it.Offset + 1
	}
}

// previewFilter evaluates the next records of a paused queue without skipping any, so that its status shows
// a wrong expression while that can still be corrected.
func (p *ledPartition) previewFilter(x *examination) {
	s := &p.scan
	for s.examineWait, s.recheckWait = "", ""; s.previews < recentRecords && !x.slice.step(); {
		offset := max(s.previewed, p.state.Next())
		if it, ok := p.state.NextAvailable(s.previewed); ok {
			offset = it.Offset
		} else if offset >= p.end {
			return
		}
		r, found, err := p.locateIn(p.source(), offset)
		var v evaluation
		if found {
			v, err = p.evaluateFilter(r)
		}
		switch {
		case err != nil:
			return // the next sweep retries
		case v.result == awaitRecord && p.state.Job(delivery.Record{Offset: offset}).State != delivery.Canceled:
			s.recheckWait = v.reason()
			return
		case found:
			s.previews++
			s.health.note(v, p.now)
		}
		s.previewed = offset + 1
	}
}

// followFilter is the part of leave that concerns the filter.
func (p *ledPartition) followFilter() {
	p.shared.totals.addSkipped(p.scan.skipped, p.scan.failed)
	p.scan.skipped, p.scan.failed = 0, 0
	if p.filter == nil {
		return
	}
	if p.progressDue() {
		p.scan.storedAt, p.scan.storedNext = time.Now(), p.state.Next()
		p.state.StoreExamined()
		p.currentRound()
	}
	if p.scan.behind && !p.scanning {
		p.scanning = true
		p.l.wg.Go(p.runScan)
	}
}

// runScan filters one time slice after another, until enough records are ready or none is left.
func (p *ledPartition) runScan() {
	for p.scanOnce() {
		runtime.Gosched() // so that a request that waits for the mutex gets it
	}
}

func (p *ledPartition) scanOnce() (more bool) {
	select {
	case p.l.scanSlots <- struct{}{}:
		defer func() { <-p.l.scanSlots }()
	case <-p.ctx.Done():
		return false
	}
	if p.enter() != nil {
		return false
	}
	defer p.leave()
	p.scan.behind, p.scanning = false, false
	if p.refresh() == nil {
		p.examineInBackground(lookahead)
	}
	p.scanning = p.scan.behind
	return p.scanning
}

// batchCursor reads the batch that a filter is evaluating, and keeps its place between time slices.
type batchCursor struct {
	batch  *storedBatch
	reader record.Reader
	body   []byte
	lent   bool // a batch has kept the reader's buffer

	valid  bool
	record record.Record
	start  uint32 // of record, in body
}

func (c *batchCursor) position() uint32 { return uint32(len(c.body) - len(c.reader.Rest())) }

func (c *batchCursor) advance() {
	c.start = c.position()
	if c.valid = c.reader.Next(&c.record); c.valid {
		partition.HideIdempotency(&c.batch.header, &c.record)
	}
}

// cursorAt returns the cursor at the first record of b from an offset on. Its reader has any error.
func (c *batchCache) cursorAt(b *storedBatch, offset int64) *batchCursor {
	cursor := &c.cursor
	if cursor.batch != b {
		if cursor.lent {
			*cursor = batchCursor{}
		}
		if b.chunk.indexed > maxIndexedBytes {
			c.unindex(b.chunk)
		}
		_, _ = cursor.reader.Reset(b.raw(), 0)
		cursor.batch, cursor.body = b, cursor.reader.Rest()
		cursor.reader.SkipTo(offset)
		cursor.advance()
	}
	for cursor.valid && cursor.record.Offset < offset {
		cursor.advance()
	}
	return cursor
}

// keepCurrent indexes the record at the cursor, so that its delivery need not index the records that were skipped.
func (c *batchCache) keepCurrent(summary delivery.Record) {
	cursor, b := &c.cursor, c.cursor.batch
	if b.indexed {
		return
	}
	if b.body == nil {
		if b.body = cursor.body; b.header.Codec() != record.CodecNone {
			cursor.lent = true
			c.addIndexed(b.chunk, int64(cap(b.body)))
		}
	}
	b.slots = append(b.slots, recordSlot{summary, cursor.start, cursor.position()})
	c.addIndexed(b.chunk, slotBytes)
}
