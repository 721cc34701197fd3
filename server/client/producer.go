package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"go.opentelemetry.io/otel/trace"
	"golang.org/x/sync/semaphore"
)

const (
	defaultLinger      = 5 * time.Millisecond
	defaultBufferBytes = 16 << 20
	// pendingOverhead is about the memory of a buffered record without its content.
	pendingOverhead = 256
)

// ErrClosed means that a producer was closed.
var ErrClosed = errors.New("the producer is closed")

// ErrStopped means that a producer with StopOnFailure did not send a record. The error also wraps the earlier failure.
var ErrStopped = errors.New("the producer has stopped, because an earlier record failed")

// ProducerOptions configure a [BatchProducer]. The zero value is ready.
type ProducerOptions struct {
	Linger      time.Duration // how long a record waits for others; default 5ms
	BufferBytes int64         // the size of unacknowledged records at which Send waits; default 16 MiB
	// StopOnFailure stops the producer for good when a record that Send has accepted fails, so that no later batch is stored.
	StopOnFailure bool
}

// BatchProducer collects records and writes them in batches, each once and those of a key in order. It is safe for
// concurrent use. Keep one for the life of the program, because the cluster remembers each for a week.
//
// An invalid record fails alone. If a batch is denied or still fails after RetryFor, the records behind it fail too.
// Failures go to OnError, which must not wait for the producer. Later records are written as usual, unless
// StopOnFailure is set.
type BatchProducer struct {
	topic          *TopicHandle
	options        ProducerOptions
	writer         *Writer
	room           *semaphore.Weighted
	arrived, hurry chan struct{}
	cancel         context.CancelCauseFunc
	running        sync.WaitGroup

	mu      sync.Mutex
	waiting []*Pending
	done    chan struct{} // of the newest batch; nil before the first
	failure error         // the first since the last Flush
	sendErr error         // why Send accepts no more records
}

// Pending is a record that a producer has accepted.
type Pending struct {
	entry  entry
	size   int64
	origin trace.SpanContext
	span   trace.Span
	done   chan struct{}
}

// Result waits until the record is stored or has failed. The offset is -1 if a retry found the record stored, but the
// partition no longer knew where.
func (p *Pending) Result(ctx context.Context) (Placed, error) {
	select {
	case <-p.done:
		return p.entry.message.placed, p.entry.message.err
	case <-ctx.Done():
		return Placed{}, withUnknownOutcome(context.Cause(ctx))
	}
}

// Producer starts a producer, which must be closed.
func (t *TopicHandle) Producer(o ProducerOptions) *BatchProducer {
	o.Linger, o.BufferBytes = cmp.Or(o.Linger, defaultLinger), cmp.Or(max(o.BufferBytes, 0), defaultBufferBytes)
	ctx, cancel := context.WithCancelCause(context.Background())
	retrier := &Retrier{Client: t.app.client, For: t.app.options.RetryFor, strictTLS: true}
	p := &BatchProducer{
		topic: t, options: o, writer: NewWriter(retrier, t.name, t.produceOptions()), room: semaphore.NewWeighted(o.BufferBytes),
		arrived: make(chan struct{}, 1), hurry: make(chan struct{}, 1), cancel: cancel,
	}
	p.writer.attemptTime = max(t.app.attemptTime(), askTime) // No caller waits, and a slow write is better than an unknown outcome.
	p.running.Go(func() { p.run(ctx) })
	return p
}

// Send copies a message into the buffer, and waits only while that is full. The record gets the trace context of ctx,
// but is written even if ctx ends later.
func (p *BatchProducer) Send(ctx context.Context, m Message) (*Pending, error) {
	if m.Partition != nil {
		return nil, fmt.Errorf("%w: a producer chooses partitions by key: use WriteBatch to set Partition", ErrArgument)
	}
	t := p.topic
	e, err := t.app.entry(t.name, m)
	if err != nil {
		return nil, err
	}
	r := &Pending{entry: e}
	r.origin, r.span = t.app.tracer.startCreate(ctx, t.name, e.OutRecord)
	r.size = min(int64(recordSize(e.OutRecord)+pendingOverhead), p.options.BufferBytes)
	if err := p.add(ctx, r); err != nil {
		endSpan(r.span, err)
		return nil, err
	}
	return r, nil
}

func (p *BatchProducer) add(ctx context.Context, r *Pending) error {
	if !p.room.TryAcquire(r.size) {
		notify(p.hurry)
		if err := p.room.Acquire(ctx, r.size); err != nil {
			return fmt.Errorf("the producer's buffer is full: %w", err)
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.sendErr != nil {
		p.room.Release(r.size)
		return p.sendErr
	}
	if len(p.waiting) == 0 {
		p.done = make(chan struct{})
		notify(p.arrived)
	}
	r.done, p.waiting = p.done, append(p.waiting, r)
	return nil
}

// notify wakes the reader of a channel with a capacity of one.
func notify(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// Flush waits for all records that were sent, and returns the first failure since the previous Flush. Callers that
// share a producer should use [Pending.Result] instead.
func (p *BatchProducer) Flush(ctx context.Context) error {
	p.mu.Lock()
	done := p.done
	if len(p.waiting) > 0 {
		notify(p.hurry)
	}
	p.mu.Unlock()
	if done != nil {
		select {
		case <-done:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	return p.takeFailure()
}

func (p *BatchProducer) takeFailure() (err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	err, p.failure = p.failure, nil
	return err
}

// Close flushes and stops the producer. During an outage, it waits until the retries have ended.
func (p *BatchProducer) Close() error { return p.Shutdown(context.Background()) }

// Shutdown is Close, except that the remaining records fail when ctx ends.
func (p *BatchProducer) Shutdown(ctx context.Context) error {
	p.rejectSends(ErrClosed)
	err := p.Flush(ctx)
	p.cancel(ErrClosed)
	p.running.Wait()
	return errors.Join(err, p.takeFailure())
}

func (p *BatchProducer) rejectSends(reason error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.sendErr = cmp.Or(p.sendErr, reason)
}

func (p *BatchProducer) run(ctx context.Context) {
	for ctx.Err() == nil {
		select {
		case <-p.arrived:
		case <-ctx.Done():
		}
		select {
		case <-time.After(p.options.Linger):
		case <-p.hurry:
		case <-ctx.Done():
		}
		if batch := p.take(); len(batch) > 0 {
			p.write(ctx, batch)
		}
	}
	p.finish(p.take(), ErrClosed)
}

func (p *BatchProducer) take() (batch []*Pending) {
	p.mu.Lock()
	defer p.mu.Unlock()
	batch, p.waiting = p.waiting, nil
	return batch
}

func entriesOf(batch []*Pending) []entry {
	entries := make([]entry, len(batch))
	for i, r := range batch {
		entries[i] = r.entry
	}
	return entries
}

func (p *BatchProducer) write(ctx context.Context, batch []*Pending) {
	ctx, span := p.topic.app.tracer.startBatch(ctx, p.topic.name, batch)
	var outage, failure error
	for rest := entriesOf(batch); len(rest) > 0 && outage == nil; rest = slices.DeleteFunc(rest, entry.settled) {
		n, err := p.writer.write(ctx, rest)
		failure = cmp.Or(failure, err)
		switch {
		case err != nil && p.options.StopOnFailure:
			rest[n].fail(err)
			outage = fmt.Errorf("%w: %w", ErrStopped, err)
			p.rejectSends(outage)
		case IsRecordError(err):
			rest[n].fail(err)
		default:
			outage = err
		}
	}
	endSpan(span, failure)
	var behind []*Pending
	if outage != nil { // They are taken first, so that what a caller sends after it has seen the failure is written.
		behind = p.take()
	}
	p.finish(batch, outage)
	p.finish(behind, outage)
}

// finish publishes the results of a batch. Records without one fail with err.
func (p *BatchProducer) finish(batch []*Pending, err error) {
	if len(batch) == 0 {
		return
	}
	var size int64
	for _, r := range batch {
		r.entry.fail(err)
		endSpan(r.span, r.entry.message.err)
		size += r.size
	}
	p.room.Release(size)
	if failure := batchError(p.topic.name, entriesOf(batch)); failure != nil {
		p.mu.Lock()
		p.failure = cmp.Or(p.failure, failure)
		p.mu.Unlock()
		p.topic.app.options.OnError(failure)
	}
	close(batch[0].done)
}
