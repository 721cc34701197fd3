package queue

import (
	"fmt"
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
	// progressInterval is how often the progress over skipped records is stored, if nothing else is.
	progressInterval = 2 * time.Second
)

// scanState is the progress of a partition's filter. A change of the filter replaces it.
type scanState struct {
	behind bool // a time slice has ended with work left
	// The records below inherited were examined under another filter, or by another leader.
	// Those below rechecked have been evaluated again.
	inherited, rechecked int64
	storedAt             time.Time
	skipped, failed      uint64 // since the last leave
	matched              bool
	failure              delivery.Failure // the first; it is reported until a record matches
}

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
	if p.queue.Settings.Where != "" {
		p.filter, p.scan.inherited = p.newRecordFilter(p.ctx), p.state.Next()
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
		default:
			if more, err := p.filterBatch(b, x); !more {
				return false, err
			}
		}
		p.state.SkipTo(b.header.NextOffset())
	}
	return true, nil
}

// filterBatch examines the records of a batch that match, and reports whether it has reached the end.
func (p *ledPartition) filterBatch(b *storedBatch, x *examination) (bool, error) {
	cursor := p.cache.cursorAt(b, p.state.Next())
	for ; cursor.valid; cursor.advance() {
		r := &cursor.record
		matches, failure, err := p.filter.evaluate(r)
		if matches {
			summary := summarize(r)
			if p.state.SkipTo(r.Offset); r.Offset <= x.through {
				p.state.Admit(summary)
			} else if p.state.Ready() >= x.ready+lookahead || !p.state.Examine(summary) {
				return false, nil
			}
			p.cache.keepCurrent(summary)
			p.scan.matched = true
		} else if err != nil {
			if p.state.SkipTo(r.Offset); !p.wants(x) {
				err = nil // the caller has what it needs
			}
			return false, err
		} else {
			if p.countSkipped(r.Offset, failure); p.filter.undecoded {
				p.state.SkipNoted(r.Offset)
			}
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

func (p *ledPartition) countSkipped(offset int64, failure error) {
	if p.scan.skipped++; failure == nil {
		return
	}
	if p.scan.failed++; p.scan.failure.At == 0 {
		p.scan.failure = delivery.Failure{
			Reason: fmt.Sprintf("where has matched no record yet, and fails for offset %d: %v", offset, failure), At: p.now,
		}
	}
}

// stillMatches ends a record that was examined under another filter, was never delivered, and no longer matches.
func (p *ledPartition) stillMatches(it delivery.Item, r located) (bool, error) {
	if it.Offset >= p.scan.inherited || it.Count > 1 || it.Redrives > 0 {
		return true, nil
	}
	matches, err := p.matches(r)
	if err == nil && !matches {
		p.state.Skip(it.Offset)
		p.scan.skipped++
	}
	return matches, err
}

// recheckInherited applies stillMatches before a worker does, so that such records leave the counts and free their keys.
func (p *ledPartition) recheckInherited(x *examination) {
	for p.scan.rechecked < p.scan.inherited && !p.outOfTime(x) {
		it, ok := p.state.NextAvailable(p.scan.rechecked)
		if !ok || it.Offset >= p.scan.inherited {
			p.scan.rechecked = p.scan.inherited
			return
		}
		if it.Count == 1 && it.Redrives == 0 {
			r, found, err := p.locate(it)
			if found {
				_, err = p.stillMatches(it, r)
			}
			if err != nil {
				return // the next sweep retries
			}
		}
		p.scan.rechecked = it.Offset + 1
	}
}

// followFilter is the part of leave that concerns the filter.
func (p *ledPartition) followFilter() {
	p.shared.totals.addSkipped(p.scan.skipped, p.scan.failed)
	p.scan.skipped, p.scan.failed = 0, 0
	if p.filter == nil {
		return
	}
	if time.Since(p.scan.storedAt) >= progressInterval {
		p.scan.storedAt = time.Now()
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
