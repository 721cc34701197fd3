package api

import (
	"context"
	"errors"
	"io"
	"math"
	"time"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/quota"
	"github.com/chroniklog/chronik/api/internal/response"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/search"
	"github.com/chroniklog/chronik/server/telemetry"
	"github.com/chroniklog/chronik/storage/record"
)

const (
	// readChunk is what one look into a partition reads of its log when the
	// records are decoded; it bounds what a stream holds per turn.
	readChunk = 256 << 10
	// noEnd is the end of a span that has none.
	noEnd = math.MaxInt64
)

// source is a topic of a read.
type source struct {
	topic   server.Topic
	limits  server.TopicLimits
	license license
	filter  *search.Filter // of a search
}

// span is one partition's share of a read.
type span struct {
	*source
	partition int32
	next      int64 // the offset to read
	end       int64 // the offset to stop before; noEnd: none
	bound     int64 // what end was before the read was to stop at the tail
	back      bool  // it is read towards its start: next comes after the next record …
	floor     int64 // … and this is where it stops
	offsets   partition.Offsets
	atLeast   int64 // the high watermark that reads must know of
	caughtUp  int32 // leaders of the epochs below this one reported their true high watermark
	// floating: the read chose next itself (earliest, a tail, a new
	// partition), so when the log's start has passed it meanwhile it follows
	// without an error. Cleared by the first successful look.
	floating bool
	placed   bool  // floating, but a cursor gave next, so a move is reported as missed
	began    int64 // of a list of keys: where its changes go on, the end that there was when it came here
	gave     bool  // a record
	dry      bool  // it had nothing when the page looked
}

// emitter takes records, each when the feed is behind it. A record is valid during
// the call only. It returns false when it wants no more after this one.
type emitter interface {
	emit(sp *span, r *record.Record) bool
}

// receiver shows a sampled request's trace what an emitter gets.
type receiver struct {
	emitter
	span *telemetry.Receive
}

func (r *receiver) emit(sp *span, rec *record.Record) bool {
	r.span.Record(rec)
	return r.emitter.emit(sp, rec)
}

// feed reads one partition, or all of some topics in turns. It belongs to one
// request.
type feed struct {
	s         *Server
	sources   []*source
	isolation partition.Isolation
	clamp     bool
	whole     bool   // all partitions: new ones join
	several   bool   // topics: what is told of a record, or a partition, names its own
	closed    bool   // it ends at a time: new ones don't
	keys      bool   // the latest record of each key only, partition by partition
	pages     bool   // it ends: what was found dry is not asked again
	finite    bool   // the client takes the end of the response for the end of the log
	group     string // that reads; empty: none
	spans     []span
	turn      int   // index of the span to look at next
	scan      *scan // nil: everything is read
	order     order
	merge     *merge      // nil: partitions are read in turns
	mark      *mark       // nil: the place is an offset of each partition
	moved     bool        // the last round has passed records, although it gave none
	wide      *wideCursor // of a mark; nil: the mark is all that the cursor holds
	floors    bool        // the cursor carries the floor of each span
	sweep     keySweep    // of a list of keys, in the partition whose turn it is
	version1  bool        // the cursor can hold neither wide, floors nor sweep
	resumed   *cursor     // an event stream has come back with this id; nil: it has not
	missed    []miss      // that the client was not told of
	onMiss    func()      // is called for each, before the records that follow; nil: nobody waits for it

	payer     quota.Account
	given     int           // bytes that were emitted and not charged yet
	piece     int           // bytes after which a stream's round ends, to pause; 0: no limit
	overdrawn time.Duration // as of the last charge

	reader record.Reader
	rec    record.Record

	wake    chan struct{} // nil: not watching
	cancels []func()
	unwatch func() // the security data; nil: not watching
}

// visible is the offset up to which the isolation lets a reader see.
func (f *feed) visible(o *partition.Offsets) int64 {
	if f.isolation == partition.ReadCommitted {
		return o.LastStable
	}
	return o.HighWatermark
}

// round looks at the partitions in turn until one gives a record, and returns
// that partition's index and how many records it gave; 0 when none has any.
// An error can come with records that were emitted before it. Since each
// round begins where the last one stopped, a busy partition can't starve the
// others.
//
// A search looks once, which may give nothing although there is more: see moved.
// A merge gives records of several partitions, and the index is -1.
func (f *feed) round(ctx context.Context, maxBytes int, to emitter) (index, n int, err error) {
	if f.merge != nil {
		n, err = f.bounded(ctx, func() (n int, err error) {
			n, f.moved, err = f.merge.round(ctx, to)
			return n, err
		})
		if n > 0 || err != nil || f.moved || f.order == orderNewest {
			return -1, n, err
		}
		if f.mark != nil { // only the merge moves the mark
			f.merge.restart()
			return -1, 0, nil
		}
		f.merge = nil // what comes from now on, comes as it is written
	}
	for f.scan != nil && len(f.scan.homes) > 0 {
		index = f.scan.homes[0]
		if n, err = f.pull(ctx, &f.spans[index], maxBytes, to); n > 0 || err != nil || f.moved {
			return index, n, err
		}
		f.scan.homes = f.scan.homes[1:]
	}
	if f.keys {
		return f.nextKeys(ctx, maxBytes, to)
	}
	for range f.spans {
		index = f.turn
		f.turn++
		if f.turn == len(f.spans) {
			f.turn = 0
		}
		if f.spans[index].dry {
			continue
		}
		if n, err = f.pull(ctx, &f.spans[index], maxBytes, to); n > 0 || err != nil || f.moved {
			return index, n, err
		}
		f.spans[index].dry = f.pages
	}
	return index, 0, nil
}

// turnPage has the next rounds look at each partition until it is dry.
func (f *feed) turnPage() {
	f.pages = true
	for i := range f.spans {
		f.spans[i].dry = false
	}
}

// wet counts the partitions that may have something for the page.
func (f *feed) wet() (n int64) {
	for i := range f.spans {
		if !f.spans[i].dry {
			n++
		}
	}
	return n
}

// shares deals a page's records out: each partition that may have some gets an
// equal part. When one turns out to be dry, or all had a turn, what is left is
// dealt anew.
type shares struct{ size, turns, among int64 }

func (s *shares) next(left, wet int64) int64 {
	if s.turns == 0 || wet != s.among {
		s.turns, s.among = wet, wet
		s.size = max(left/max(wet, 1), 1)
	}
	s.turns--
	return min(s.size, left)
}

// pull reads one chunk of a partition that holds a record, skipping what has
// none (control batches, compacted ones).
func (f *feed) pull(ctx context.Context, sp *span, maxBytes int, to emitter) (n int, err error) {
	if span := telemetry.NewReceive(ctx, f.s.tracer, sp.topic.Name, sp.partition); span != nil {
		span.For(f.group)
		to = &receiver{emitter: to, span: span}
		defer span.End()
	}
	f.moved = false
	for n == 0 && err == nil && !sp.done() {
		before := sp.next
		var batches []byte
		if batches, err = f.look(ctx, sp, maxBytes); err == nil && f.keys {
			err = f.scan.live.find(ctx, f, sp, batches)
		}
		if err == nil {
			n, err = f.bounded(ctx, func() (int, error) {
				n, err := f.decode(sp, batches, to)
				return n, problem.CorruptLog(err)
			})
		}
		if f.keys {
			sp.end = noEnd
		}
		if f.scan != nil {
			f.moved = n == 0 && sp.next != before
			break
		}
		if sp.next == before {
			break
		}
	}
	return n, err
}

// picks tells whether less is given than is read.
func (f *feed) picks() bool { return f.scan != nil || f.merge != nil }

// bounded has records judged, by a search as bounded as that has to be.
func (f *feed) bounded(ctx context.Context, judge func() (int, error)) (n int, err error) {
	if f.scan == nil {
		n, err = judge()
	} else {
		n, err = f.scan.work(ctx, judge)
	}
	f.charge(f.given)
	f.given = 0
	return n, err
}

// look asks the broker for batches at sp.next. With clamp, and while the span
// is floating, an offset outside of the log moves to its nearest end. An event
// stream that comes back too late goes on at the log's start, too: EventSource
// would give up for ever.
func (f *feed) look(ctx context.Context, sp *span, maxBytes int) ([]byte, error) {
	const tries = 3 // each move can be overtaken by another trim, or another leader
	wanted := sp.next
	for try := 0; ; try++ {
		res, err := f.s.broker.Read(ctx, server.ReadRequest{
			Topic: sp.topic.Name, Partition: sp.partition, Offset: sp.next,
			MaxBytes: maxBytes, Isolation: f.isolation, AtLeast: sp.atLeast,
		})
		if err != nil {
			if try < tries && (f.clamp || sp.floating || f.resumed != nil) && sp.move(err, f.clamp) {
				continue
			}
			return nil, err
		}
		if res.TopicID != sp.topic.ID {
			return nil, topicIDMismatch(sp.topic.Name)
		}
		if err := sp.license.holds(f.s); err != nil {
			return nil, err
		}
		late := sp.next > wanted && (!sp.floating || sp.placed)
		sp.offsets, sp.floating = res.Offsets, false
		if late {
			f.miss(sp, wanted)
		}
		if len(res.Batches) == 0 && f.mayLag(sp) {
			if try >= tries {
				return nil, partition.ErrOffsetNotAvailable
			}
			if err := f.refresh(ctx, sp); err != nil {
				return nil, err
			}
			if wanted = sp.next; f.visible(&sp.offsets) > sp.next {
				continue
			}
		}
		return res.Batches, nil
	}
}

// give emits a record and counts it for the quota. It returns false to end the round.
func (f *feed) give(to emitter, sp *span, r *record.Record) bool {
	f.given += quota.RecordBytes(r.Key, r.Value, r.Headers)
	return to.emit(sp, r) && (f.piece == 0 || f.given < f.piece)
}

// charge counts bytes that are returned to the reader.
func (f *feed) charge(n int) {
	if n > 0 {
		f.overdrawn = f.payer.Charge(auth.ConsumerByteRate, n)
	}
}

// throttle pauses a stream that has overdrawn its quota, after sending what it has.
// heartbeat, which may be nil, is called at intervals during a long pause.
func (f *feed) throttle(ctx context.Context, out *response.Writer, heartbeat func()) error {
	wait := f.overdrawn + quota.StreamYield
	f.overdrawn = 0
	for {
		out.Drain()
		out.Flush()
		out.ClearDeadline()
		if out.Err != nil || f.s.drains() {
			return nil
		}
		step := min(wait, f.s.limits.Heartbeat/2)
		err := f.sources[0].license.pause(ctx, f.s, step, nil)
		if wait -= step; err != nil || wait <= 0 {
			return err
		}
		if heartbeat != nil {
			heartbeat()
		}
	}
}

// move puts the span at the end of the log that err says it is beyond.
func (sp *span) move(err error, clamp bool) bool {
	if start, ok := trimmedTo(err); ok && start > sp.next {
		sp.next = start
		return true
	}
	if hw, ok := beyondEnd(err); ok && clamp && hw < sp.next {
		sp.next = hw
		return true
	}
	return false
}

// trimmedTo is the log's start that a trimmed-offset error carries.
func trimmedTo(err error) (int64, bool) {
	var a *server.OffsetTrimmedError
	var b *partition.OffsetTrimmedError
	switch {
	case errors.As(err, &a):
		return a.LogStart, true
	case errors.As(err, &b):
		return b.LogStart, true
	}
	return 0, false
}

// beyondEnd is the high watermark that a beyond-the-end error carries.
func beyondEnd(err error) (int64, bool) {
	var a *server.OffsetBeyondEndError
	var b *partition.OffsetBeyondEndError
	switch {
	case errors.As(err, &a):
		return a.HighWatermark, true
	case errors.As(err, &b):
		return b.HighWatermark, true
	}
	return 0, false
}

// decode emits the records of batches and moves the span past what it has
// seen. It stops at the span's end or when the emitter has enough.
func (f *feed) decode(sp *span, batches []byte, to emitter) (n int, err error) {
	for len(batches) > 0 && !sp.done() {
		batch, rest, err := record.Split(batches)
		if err == io.ErrUnexpectedEOF || err == io.EOF { // Split's contract
			return n, nil // the log returns whole batches; a short tail is never one
		}
		if err != nil {
			return n, corruptLog(err)
		}
		batches = rest
		h, err := record.ParseHeader(batch)
		if err != nil {
			return n, corruptLog(err)
		}
		if h.NextOffset() <= sp.next {
			continue
		}
		from, more := sp.next, true
		if f.scan != nil && !h.Control() && sp.filter.Skip(sp.partition, batch, &h) {
			f.scan.unseen(&h, sp.next, sp.end)
		} else if !h.Control() {
			if n, more, err = f.records(sp, batch, n, to); err != nil {
				return n, err
			}
		}
		if more {
			sp.next = min(max(sp.next, h.NextOffset()), sp.end)
		}
		f.scan.passed(&h, from, sp.next)
		if !more {
			return n, nil
		}
	}
	return n, nil
}

// records emits one batch's records; more is false when the emitter has had
// enough or the span's end was reached.
func (f *feed) records(sp *span, batch []byte, n int, to emitter) (count int, more bool, err error) {
	h, err := f.reader.Reset(batch, sp.limits.MaxDecompressed)
	if err != nil {
		return n, false, corruptLog(err)
	}
	for f.reader.Next(&f.rec) {
		if f.rec.Offset < sp.next {
			continue
		}
		if f.rec.Offset >= sp.end {
			sp.next = sp.end
			return n, false, nil
		}
		partition.HideIdempotency(&h, &f.rec)
		if f.scan != nil && !f.scan.wants(sp, &f.rec) {
			sp.next = f.rec.Offset + 1
			continue
		}
		sp.next, sp.gave = f.rec.Offset+1, true
		enough := !f.give(to, sp, &f.rec)
		n++
		if enough {
			return n, false, nil
		}
	}
	return n, true, corruptLog(f.reader.Err())
}

// corruptLog marks an error of package record as one of what is stored: from
// a client's body the same error would be the client's.
func corruptLog(err error) error {
	if err == nil {
		return nil
	}
	return &problem.Error{Code: problem.CodeCorruptLog, Cause: err}
}

func topicIDMismatch(topic string) error {
	return problem.New(problem.CodeTopicIDMismatch,
		"topic %s was deleted and re-created: start over without cursor and topic_id", topic)
}

// confirmSpan does that for one partition of a read.
func (f *feed) confirmSpan(ctx context.Context, p *readParams, sp *span) (err error) {
	sp.atLeast, err = f.s.confirm(ctx, p.linearizable, sp.topic.Name, sp.partition)
	return err
}
