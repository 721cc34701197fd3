// Package dispatch wakes a waiting reader that has a filter only when its partition gets records that may match the
// filter.
//
// One dispatcher reads each new batch, and looks its subscribers up by the key, header or field
// value that they require. It delivers nothing: a subscriber still reads and filters its own records.
//
// A subscriber is active or parked. An active one is woken by every change, like any watcher. It
// parks by calling Pass at a position from which the dispatcher has seen nothing for it. It then
// costs nothing until such a record arrives, and Pass moves it over the others. After an error or
// a change of the leader, all subscribers become active, and so find out by their own reads.
package dispatch

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/chroniklog/chronik/server/internal/base/wake"
	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/search"
	"github.com/chroniklog/chronik/storage/record"
)

const (
	// recheckInterval is how often a dispatcher reads without a signal, which retention does not send.
	// It ends at that time if it has no subscribers, so consecutive long polls reuse it.
	recheckInterval = 4 * time.Second
	readBytes       = 256 << 10
	// After more than busyReads reads within busyWindow, a dispatcher pauses for busyPause after each read
	// that has woken nobody. Frequent writes then share a read.
	busyReads  = 8
	busyWindow = 20 * time.Millisecond
	busyPause  = 2 * time.Millisecond
	// After maxBatchTime, subscribers evaluate the rest of a batch themselves, so costly filters do not block the others.
	maxBatchTime = 250 * time.Millisecond
	// schemaHeader is schema.ValueHeader, whose package depends on this one.
	schemaHeader = "__value_schema_id"
)

var errNewLeader = errors.New("the leader has changed")

// Log is the partition of a Set.
type Log interface {
	Watch(changed func()) (cancel func())
	Offsets(context.Context) (partition.Offsets, error)
	Read(context.Context, domain.ReadRequest) (domain.ReadResult, error)
	MaxDecompressed() int
	// Go starts a goroutine, whose context ends at shutdown.
	Go(func(context.Context))
}

// Decoder converts values with a schema to JSON.
type Decoder interface {
	Document(topic string, r *record.Record) ([]byte, error)
	// Refresh precedes records that were written after its last call.
	Refresh()
}

// Request describes a subscriber.
type Request struct {
	Topic     string
	TopicID   domain.TopicID
	Partition int32
	Isolation partition.Isolation
	Query     search.Query // its Decoder is not used
	// NewDecoder may be nil. Subscribers that set it share one decoder, so it must use only schemas that all of them
	// may read. A value that is not decoded wakes the subscribers whose queries read values.
	NewDecoder func(context.Context) Decoder
	// Wake must not block, or call the broker or the Subscription.
	Wake func()
	// Trimmed, unless nil, tells a parked subscriber that the log start has moved. It has the limits of Wake.
	Trimmed func()
}

// view is how a dispatcher sees the log. Readers of values have their own, because decoding may block.
type view struct {
	isolation           partition.Isolation
	readsValue, decodes bool
}

// Set holds the dispatchers of a partition. The zero value is empty.
type Set struct {
	subscribers atomic.Int32

	mu      sync.Mutex // precedes a dispatcher's
	running map[view]*dispatcher
}

// Subscribers returns the number of open subscriptions.
func (set *Set) Subscribers() int32 { return set.subscribers.Load() }

// Subscribe adds an active subscriber. It returns nil if the query cannot be indexed.
func (set *Set) Subscribe(log Log, req Request) *Subscription {
	terms, readsValue := req.Query.Terms()
	if len(terms) == 0 {
		return nil
	}
	v := view{req.Isolation, readsValue, readsValue && req.NewDecoder != nil}
	set.mu.Lock()
	defer set.mu.Unlock()
	d := set.running[v]
	if d == nil {
		if set.running == nil {
			set.running = map[view]*dispatcher{}
		}
		d = &dispatcher{set: set, view: v, log: log, topic: req.Topic, partition: req.Partition, index: newIndex()}
		set.running[v] = d
		d.start(req.NewDecoder)
	}
	s := &Subscription{d: d, wake: req.Wake, trimmed: req.Trimmed}
	if !req.Query.HasKey {
		s.where = req.Query.Where
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.add(s, terms) {
		return nil
	}
	set.subscribers.Add(1)
	return s
}

// dispatcher passes the new records of a log to an index.
type dispatcher struct {
	view
	set       *Set
	log       Log
	topic     string
	partition int32

	// These belong to the goroutine.
	decoder Decoder // may be nil
	scratch scratch

	mu sync.Mutex
	index
}

// scratch refers to the last batch.
type scratch struct {
	reader record.Reader
	record record.Record
	probe  search.Probe
}

func (d *dispatcher) start(newDecoder func(context.Context) Decoder) {
	changes := make(chan struct{}, 1)
	unwatch := d.log.Watch(func() { wake.Signal(changes) })
	d.log.Go(func(ctx context.Context) {
		defer unwatch()
		if d.decodes {
			d.decoder = newDecoder(ctx)
		}
		d.run(ctx, changes)
	})
}

func (d *dispatcher) run(ctx context.Context, changes chan struct{}) {
	tick := time.NewTicker(recheckInterval)
	defer tick.Stop()
	var window time.Time
	for reads := 0; ; reads++ {
		if time.Since(window) > busyWindow {
			window, reads = time.Now(), reads/2
		}
		from, hits := d.next, d.hits
		if d.step(ctx) {
			wake.Signal(changes)
		} else if reads > busyReads && d.next > from && d.hits == hits {
			time.Sleep(busyPause)
		}
		select {
		case <-changes:
			d.locked(d.wakeActive)
		case <-tick.C:
			if d.stopIfUnused() {
				return
			}
			d.scratch = scratch{}
		case <-ctx.Done():
			d.locked(d.suspend)
			return
		}
	}
}

func (d *dispatcher) locked(f func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	f()
}

func (d *dispatcher) stopIfUnused() bool {
	d.set.mu.Lock()
	defer d.set.mu.Unlock()
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(d.fields) > 0 {
		return false
	}
	delete(d.set.running, d.view)
	return true
}

// step reads once, and reports whether there is more to do. It leaves errors to the subscribers' own reads.
func (d *dispatcher) step(ctx context.Context) (more bool) {
	if !d.following {
		if offsets, err := d.log.Offsets(ctx); err == nil {
			d.locked(func() { d.resume(d.visibleEnd(offsets), offsets) })
		}
		return false
	}
	from := d.next
	if d.read(ctx) != nil {
		d.locked(d.suspend)
		return true
	}
	return from < d.next && d.next < d.visibleEnd(d.offsets)
}

func (d *dispatcher) visibleEnd(o partition.Offsets) int64 {
	if d.isolation == partition.ReadCommitted {
		return o.LastStable
	}
	return o.HighWatermark
}

func (d *dispatcher) read(ctx context.Context) error {
	res, err := d.log.Read(ctx, domain.ReadRequest{
		Topic: d.topic, Partition: d.partition, Offset: d.next, MaxBytes: readBytes, Isolation: d.isolation, Nearest: true, Known: &d.offsets,
	})
	if err != nil {
		return err
	}
	if res.Offsets.LeaderEpoch != d.offsets.LeaderEpoch { // the log may have been truncated
		return errNewLeader
	}
	d.locked(func() { d.setOffsets(res.Offsets) })
	if d.decoder != nil {
		d.decoder.Refresh()
	}
	limit := d.log.MaxDecompressed()
	for rest := res.Batches; len(rest) > 0 && err == nil; {
		var batch []byte
		if batch, rest, err = record.Split(rest); err == nil {
			err = d.examineBatch(batch, limit)
		}
	}
	d.locked(d.settle)
	return err
}

func (d *dispatcher) examineBatch(batch []byte, maxDecompressed int) error {
	reader, rec := &d.scratch.reader, &d.scratch.record
	h, err := reader.Reset(batch, maxDecompressed)
	if err != nil {
		return err
	}
	if len(reader.Rest()) > readBytes { // a node may have thousands of dispatchers
		defer func() { d.scratch = scratch{} }()
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	for began := time.Now(); !h.Control() && reader.Next(rec); {
		if rec.Offset < d.next {
			continue
		}
		partition.HideIdempotency(&h, rec)
		d.moveTo(rec.Offset)
		if time.Since(began) > maxBatchTime || d.readsValue && mayHaveSchema(rec) && !d.decode(rec) {
			d.examineOpaque()
			continue
		}
		d.scratch.probe.Reset(d.partition, rec)
		d.examine(&d.scratch.probe)
	}
	if err := reader.Err(); err != nil {
		return err
	}
	d.moveTo(h.NextOffset())
	return nil
}

// mayHaveSchema looks for the magic byte of a schema id or GUID, and for the header that replaces it.
func mayHaveSchema(r *record.Record) bool {
	return len(r.Value) > 0 && r.Value[0] <= 1 ||
		slices.ContainsFunc(r.Headers, func(h record.HeaderKV) bool { return h.Key == schemaHeader })
}

// decode replaces a value with its JSON. It releases d.mu meanwhile, because it may wait for the controller.
func (d *dispatcher) decode(r *record.Record) bool {
	if d.decoder == nil {
		return false
	}
	d.mu.Unlock()
	defer d.mu.Lock()
	doc, err := d.decoder.Document(d.topic, r)
	r.Value = doc
	return doc != nil && err == nil
}
