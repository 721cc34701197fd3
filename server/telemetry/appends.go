package telemetry

import (
	"context"
	"slices"
	"sync"
	"time"

	"go.opentelemetry.io/otel/trace"

	"github.com/chroniklog/chronik/server/internal/base/wake"
	"github.com/chroniklog/chronik/server/partition"
)

const (
	// maxFollowed limits the appends whose results are awaited at once. The spans of further ones end immediately.
	maxFollowed = 4096
	// maxLinks limits the links of a cycle's first commit span, and fewLinks those of each other one.
	maxLinks, fewLinks = 32, 2
	// maxCycles limits the cycles whose members are remembered for links.
	maxCycles = 64
	// Spans are ended every sweepInterval, and after every sweepAppends appends. Waking a goroutine for each commit
	// instead would cost 15% of the CPU time of all writes when 1% is sampled.
	sweepInterval = 50 * time.Millisecond
	sweepAppends  = 64
)

// Pending is an append on its way; *replica.Pending satisfies it.
type Pending interface {
	Done() <-chan struct{}
	Wait(ctx context.Context) (partition.Appended, error)
	// Cycle is the commit cycle that synced the append; read after Done, nil
	// when it failed or was a duplicate.
	Cycle() *partition.Cycle
}

// Appends makes the spans of appends: "append" from the call to the answer,
// and below it "commit" with the times of the sync that made the records
// durable. Nil makes none.
//
// One goroutine ends the spans of the appends that are done. An adapter thus need not end spans that it did not
// start, and a client that disconnects does not cut its append's span short.
type Appends struct {
	tracer  trace.Tracer
	traced  func(*partition.Cycle, trace.SpanContext) // nil: nobody wants to know
	wg      sync.WaitGroup
	crowded chan struct{} // starts a sweep early

	mu       sync.Mutex
	waiting  []*Append
	arrived  int                            // calls of Follow
	sweeping bool                           // a goroutine runs sweep
	cycles   map[uint64][]trace.SpanContext // members, oldest cycle evicted first
	order    []uint64
}

// Append is one append span that has begun.
type Append struct {
	owner   *Appends
	ctx     context.Context // the parent of the commit span
	span    trace.Span
	served  trace.Span // of a forwarded append: the leader's server span; else nil
	pending Pending
	started time.Time
	doneAt  time.Time // zero unless the append was done before Follow
}

// NewAppends returns nil when tracer is nil. traced, if not nil, is told of the
// cycle of each sampled append.
func NewAppends(tracer trace.Tracer, traced func(*partition.Cycle, trace.SpanContext)) *Appends {
	if tracer == nil {
		return nil
	}
	return &Appends{
		tracer: tracer, traced: traced, crowded: make(chan struct{}, 1), cycles: map[uint64][]trace.SpanContext{},
	}
}

// Start begins the span of an append of count records, or returns nil when the
// request that ctx belongs to is not sampled. Where that request came to another
// node, which forwarded it, this node's server span is begun before it.
func (a *Appends) Start(ctx context.Context, topic string, p, count int32) *Append {
	if a == nil {
		return nil
	}
	var served trace.Span
	if parent := trace.SpanFromContext(ctx); !parent.IsRecording() {
		if sc := parent.SpanContext(); !sc.IsRemote() || !sc.IsSampled() {
			return nil
		}
		ctx, served = a.tracer.Start(ctx, spanServed, trace.WithSpanKind(trace.SpanKindServer), trace.WithAttributes(
			attrRPCSystem.String(ServiceName), attrRPCMethod.String(spanServed), attrSystem.String(ServiceName),
			attrDestination.String(topic), attrPartition.Int(int(p))))
		if !served.IsRecording() { // the sampler drops what others sampled
			return nil
		}
	}
	started := time.Now()
	ctx, span := a.tracer.Start(ctx, spanAppend, trace.WithTimestamp(started), trace.WithAttributes(
		attrSystem.String(ServiceName), attrDestination.String(topic), attrPartition.Int(int(p)),
		attrOperation.String(operationSend), attrOperationType.String(operationSend),
		attrBatchCount.Int(int(count))))
	return &Append{owner: a, ctx: ctx, span: span, served: served, started: started}
}

// Trace is what followers are told of the append; nil when ap is.
func (ap *Append) Trace() *partition.TraceContext {
	if ap == nil {
		return nil
	}
	return packContext(ap.span.SpanContext())
}

// end ends the spans: at the given time, or now.
func (ap *Append) end(at ...trace.SpanEndOption) {
	ap.span.End(at...)
	if ap.served != nil {
		ap.served.End(at...)
	}
}

// Context is ctx of Start with the append span in it.
func (ap *Append) Context() context.Context { return ap.ctx }

// Fail ends the span of an append that was refused at once.
func (ap *Append) Fail(err error) { ap.fail(err) }

func (ap *Append) fail(err error, at ...trace.SpanEndOption) {
	Failed(ap.span, err)
	ap.end(at...)
}

// Follow ends the span when p is done.
func (ap *Append) Follow(p Pending) {
	if ap.pending = p; isDone(p) {
		ap.doneAt = time.Now()
	}
	a := ap.owner
	a.mu.Lock()
	if a.arrived++; a.arrived%sweepAppends == 0 {
		wake.Signal(a.crowded)
	}
	if len(a.waiting) >= maxFollowed {
		a.mu.Unlock()
		ap.end()
		return
	}
	defer a.mu.Unlock()
	a.waiting = append(a.waiting, ap)
	if !a.sweeping {
		a.sweeping = true
		a.wg.Go(a.sweep)
	}
}

func isDone(p Pending) bool {
	return wake.Closed(p.Done())
}

// sweep ends the spans of the appends that are done, until none is left.
func (a *Appends) sweep() {
	ticker := time.NewTicker(sweepInterval)
	defer ticker.Stop()
	for more := true; more; {
		select {
		case <-ticker.C:
		case <-a.crowded:
		}
		var done []doneAppend
		done, more = a.takeDone()
		for _, d := range done {
			d.finish(trace.WithTimestamp(d.endTime()), d.links)
		}
	}
}

// endTime returns when the append was done, or the current time if that is not known.
func (ap *Append) endTime() time.Time {
	now, at := time.Now(), ap.doneAt
	if p, ok := ap.pending.(interface{ DoneAt() time.Time }); ok && at.IsZero() {
		at = p.DoneAt()
	}
	if at.Before(ap.started) || at.After(now) { // zero, or from another clock
		return now
	}
	return at
}

// Wait returns when every followed append has ended; call it after the
// replicas were closed, which ends all of them.
func (a *Appends) Wait() {
	if a != nil {
		wake.Signal(a.crowded)
		a.wg.Wait()
	}
}

// finish ends the spans of an append that is done.
func (ap *Append) finish(at trace.SpanEndOption, links []trace.Link) {
	appended, err := ap.pending.Wait(context.Background()) // is done: does not block
	cycle := ap.pending.Cycle()
	if err != nil {
		ap.fail(err, at)
		return
	}
	ap.span.SetAttributes(attrOffset.Int64(appended.Offset), attrLeaderEpoch.Int(int(appended.LeaderEpoch)),
		attrDuplicate.Bool(appended.Duplicate))
	if cycle != nil {
		if ap.owner.traced != nil {
			ap.owner.traced(cycle, ap.span.SpanContext())
		}
		ap.commitSpan(cycle, links)
	}
	ap.end(at)
}

func (ap *Append) commitSpan(c *partition.Cycle, links []trace.Link) {
	way := "direct"
	if c.Journal {
		way = "journal"
	}
	_, span := ap.owner.tracer.Start(ap.ctx, spanCommit, trace.WithTimestamp(c.Start), trace.WithLinks(links...),
		trace.WithAttributes(attrCycle.Int64(int64(c.ID)), attrCycleBytes.Int64(c.Bytes),
			attrCycleBatches.Int(c.Batches), attrCycleWay.String(way),
			attrSyncMicros.Int64(c.End.Sub(c.SyncStart).Microseconds())))
	span.AddEvent("sync", trace.WithTimestamp(c.SyncStart))
	span.End(trace.WithTimestamp(c.End))
}

// doneAppend is an append that is done, with the links of its commit span.
type doneAppend struct {
	*Append
	links []trace.Link
}

// takeDone removes and returns the appends that are done. If none remains, the sweep must end.
func (a *Appends) takeDone() (done []doneAppend, more bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.waiting = slices.DeleteFunc(a.waiting, func(ap *Append) bool {
		ended := isDone(ap.pending)
		if ended {
			done = append(done, doneAppend{Append: ap})
		}
		return ended
	})
	for _, d := range done {
		a.note(d.Append)
	}
	for i, d := range done {
		if c := d.pending.Cycle(); c != nil {
			done[i].links = linksOf(d.span.SpanContext(), a.cycles[c.ID])
		}
	}
	if extra := len(a.order) - maxCycles; extra > 0 {
		for _, id := range a.order[:extra] {
			delete(a.cycles, id)
		}
		a.order = a.order[extra:]
	}
	a.sweeping = len(a.waiting) > 0
	return done, a.sweeping
}

// linksOf returns the links from one member of a cycle to the others. If all linked to all, the links would
// take more time than the spans. So only the first member has many, and all others lead to it.
func linksOf(self trace.SpanContext, members []trace.SpanContext) []trace.Link {
	most := fewLinks
	if len(members) > 0 && members[0].Equal(self) {
		most = maxLinks
	}
	links := make([]trace.Link, 0, min(most, len(members)))
	for _, sc := range members {
		if len(links) < most && !sc.Equal(self) {
			links = append(links, trace.Link{SpanContext: sc})
		}
	}
	return links
}

// note adds an append that is done to the members of its cycle. The caller holds mu.
func (a *Appends) note(ap *Append) {
	c := ap.pending.Cycle()
	if c == nil {
		return
	}
	members, known := a.cycles[c.ID]
	if !known {
		a.order = append(a.order, c.ID)
	}
	if len(members) <= maxLinks {
		a.cycles[c.ID] = append(members, ap.span.SpanContext())
	}
}
