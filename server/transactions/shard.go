package transactions

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/chroniklog/chronik/server/internal/base/wake"
	"github.com/chroniklog/chronik/server/internal/domain"
	shards "github.com/chroniklog/chronik/server/shard"
	"github.com/chroniklog/chronik/server/txn"
	"github.com/chroniklog/chronik/storage/record"
)

// shard is the transactions of one partition in one leader epoch.
type shard struct {
	*shards.Log
	c *Coordinator

	mu       sync.Mutex
	ids      map[string]*entry
	active   map[*entry]struct{} // that are open or whose markers are being written
	counts   [txn.Dead + 1]int   // by state
	newest   *write              // which every decision before it is committed with
	requests map[requestKey]*request
	order    []*request // that are committed, the oldest first
	unnamed  []*request // as order: those without an id of their client's
	own      []*entry   // ids that carry requests out
	names    int        // of such ids that were tried

	aborted   []uint64   // the latest attempts that an operator has aborted, at most maxActiveRequests
	completed []*txn.Txn // whose records are not written yet; at most one for each of own
}

// entry is one transactional id.
type entry struct {
	t       *txn.Txn
	written *write        // the newest that answers wait for; nil: it is committed
	changed chan struct{} // closed when t is another one; nil: nobody waits
	request requestKey    // of the server's own that is carried out in it
	expires bool          // its timeout is being acted upon
}

// watch is closed when the transaction has changed. Called with mu held.
func (e *entry) watch() <-chan struct{} {
	if e.changed == nil {
		e.changed = make(chan struct{})
	}
	return e.changed
}

// write is a batch of records on its way.
type write struct {
	done chan struct{}
	err  error // once done is closed
}

func newShard(c *Coordinator, l *shards.Log) *shard {
	return &shard{
		Log: l, c: c, ids: map[string]*entry{}, active: map[*entry]struct{}{}, requests: map[requestKey]*request{},
	}
}

// Settle implements shards.State.
func (s *shard) Settle() {
	s.mu.Lock()
	defer s.mu.Unlock()
}

// turn is what is decided while the shard is held, and written in one batch. It is
// in effect for what is decided next; if the batch is refused, it never was.
type turn struct {
	s     *shard
	items []item
	undo  []func()
	ended []*txn.Txn // whose markers are due
}

// item is a record of a turn.
type item struct {
	key     []byte
	headers []record.HeaderKV
	value   func(ahead int64) []byte // nil: deletes
	apply   func(at txn.Number, w *write)
}

// decision is what a turn has made of an event.
type decision struct {
	txn.Outcome
	t       *txn.Txn        // as it is since
	written *write          // that the answer waits for
	fresh   bool            // a record of its own stands behind the answer
	changed <-chan struct{} // closed when the transaction is another one
}

// judge has a transaction judge an event. Called with mu held.
func (w *turn) judge(e *entry, spare int64, ev txn.Event) txn.Outcome {
	s := w.s
	o := s.c.o.Rules.Step(e.t, s.c.clock.Steady(), spare, ev)
	if o.Next == nil {
		return o
	}
	if _, http := ev.(txn.Begin); !http && o.Next.State == txn.Ongoing && e.t.State != txn.Ongoing && s.c.o.Closed != nil && s.c.o.Closed() {
		return txn.Outcome{Err: txn.ErrConcurrent}
	}
	before := e.t
	e.t = o.Next
	w.undo = append(w.undo, func() { e.t = before })
	if !o.Write {
		return o
	}
	_, marked := ev.(txn.Marked)
	w.items = append(w.items, item{
		key: txn.Key(o.Next.ID), value: o.Next.Value, apply: func(at txn.Number, done *write) {
			o.Next.Number = at
			if !marked { // nothing is lost with the record: the markers would be sent again
				e.written = done
			}
			s.moved(e, before.State)
			if o.Next.State == txn.PrepareAbort {
				s.c.metrics.aborted.WithLabelValues(reason(ev)).Inc()
			}
		},
	})
	if o.Next.State.Preparing() {
		w.ended = append(w.ended, o.Next)
	}
	if o.Next.State == txn.PrepareAbort && e.request.id != "" {
		_, byOperator := ev.(txn.Abort)
		if q := s.requests[e.request]; q != nil && byOperator {
			s.aborted = append(s.aborted[max(len(s.aborted)+1-maxActiveRequests, 0):], q.Attempt)
		}
		w.forget(e.request) // a mended one may have its id
	}
	return o
}

// bytes estimates the memory of an idle transactional id.
func (e *entry) bytes() int64 { return int64(512 + len(e.t.ID)) }

// added accounts for an id that is new in s.ids. Called with mu held.
func (s *shard) added(e *entry) {
	s.AddBytes(e.bytes())
	if own(e.t.ID) {
		s.own = append(s.own, e)
	}
}

// moved notes that a transaction has left a state. Called with mu held.
func (s *shard) moved(e *entry, before txn.State) {
	if _, known := s.ids[e.t.ID]; known {
		s.counts[before]--
	} else {
		s.added(e)
	}
	s.counts[e.t.State]++
	s.ids[e.t.ID] = e
	if !e.t.State.Idle() {
		s.active[e] = struct{}{}
	} else {
		delete(s.active, e)
		e.request = requestKey{}
	}
	if e.changed != nil {
		close(e.changed)
		e.changed = nil
	}
}

// write appends the records of the turn. Called with mu held.
func (w *turn) write() error {
	if len(w.items) == 0 {
		return nil
	}
	return w.append()
}

// append writes s.completed and then the records of the turn, in one batch. Called with mu held.
func (w *turn) append() error {
	s := w.s
	pending, err := s.Write(func(b *record.Builder, now int64) {
		ahead := now - s.c.clock.Steady()
		for _, t := range s.completed {
			b.Append(now, txn.Key(t.ID), t.Value(ahead), nil)
		}
		for _, i := range w.items {
			var value []byte
			if i.value != nil {
				value = i.value(ahead)
			}
			b.Append(now, i.key, value, i.headers)
		}
	})
	if err != nil {
		for _, undo := range slices.Backward(w.undo) {
			undo()
		}
		return err
	}
	done := &write{done: make(chan struct{})}
	first := pending.Offset() + int64(len(s.completed))
	s.newest, s.completed = done, nil
	for i := range w.items {
		w.items[i].apply(txn.Number{Epoch: pending.LeaderEpoch(), Offset: first + int64(i) + 1}, done)
	}
	began := s.c.clock.Steady()
	s.Go(func() {
		if _, done.err = s.Await(pending); done.err != nil {
			s.Drop() // whether the log has it is not known
		}
		took := time.Duration(s.c.clock.Steady()-began) * time.Millisecond
		close(done.done)
		for _, t := range w.ended {
			if done.err == nil {
				s.mark(t, took)
			}
		}
	})
	return nil
}

// entry finds a transactional id, or makes one that nobody knows before it has a
// record. Called with mu held.
func (s *shard) entry(id string) *entry {
	if e := s.ids[id]; e != nil {
		return e
	}
	return &entry{t: txn.New(id)}
}

// decide has one transaction judge one event.
func (s *shard) decide(id string, spare int64, ev txn.Event) (decision, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	e, w := s.entry(id), turn{s: s}
	if _, creates := ev.(txn.Init); creates && e.t.State == txn.Dead {
		if len(s.ids) >= s.c.o.MaxIDs {
			return decision{}, fmt.Errorf("%w: the limit of %d transactional ids is reached", ErrUnavailable, len(s.ids))
		}
		if err := domain.CheckClientState(s.c.o.Logger, "transactional ids", s.c.Bytes(), s.c.o.MaxBytes); err != nil {
			return decision{}, err
		}
	}
	o := w.judge(e, spare, ev)
	if err := w.write(); err != nil {
		return decision{}, err
	}
	return e.decided(o), nil
}

// decided is a decision whose turn was written. Called with mu held.
func (e *entry) decided(o txn.Outcome) decision {
	d := decision{Outcome: o, t: e.t, written: e.written, fresh: o.Next != nil && o.Write}
	if o.Held {
		d.changed = e.watch()
	}
	return d
}

// tell puts an event to a transaction and returns when the answer is certain.
func (s *shard) tell(ctx context.Context, id string, ev txn.Event) (decision, error) {
	d, err := s.held(ctx, id, ev)
	if err == nil {
		err = s.certain(ctx, &d)
	}
	return d, err
}

// held puts an event to a transaction, and waits for the markers of the last one if
// it has to. The answer is not certain yet.
func (s *shard) held(ctx context.Context, id string, ev txn.Event) (decision, error) {
	hold := time.NewTimer(s.c.o.Hold)
	defer hold.Stop()
	spare := int64(-1)
	for {
		d, err := s.decide(id, spare, ev)
		switch {
		case err != nil:
			return d, err
		case d.NeedsID:
			if spare, _, err = s.c.o.Topics.AllocateProducerID(ctx); err != nil {
				return d, fmt.Errorf("%w: %w", ErrUnavailable, err)
			}
			continue
		case !d.Held:
			return d, nil
		}
		if ok, err := s.Wait(ctx, d.changed, hold.C); !ok {
			return d, cmp.Or(err, fmt.Errorf("%w: %q", txn.ErrConcurrent, id))
		}
	}
}

// certain returns the answer of a decision, once it is one: what it tells of is
// committed, and this node still leads.
func (s *shard) certain(ctx context.Context, d *decision) error {
	if err := s.await(ctx, d.written); err != nil {
		return err
	}
	if !d.fresh {
		if err := s.confirm(ctx); err != nil {
			return err
		}
	}
	return d.Err
}

// await waits until a write is committed.
func (s *shard) await(ctx context.Context, w *write) error {
	if w == nil {
		return nil
	}
	if !wake.Wait(ctx, w.done) {
		return fmt.Errorf("%w: %w", ErrUnavailable, context.Cause(ctx))
	}
	return w.err
}

// confirm is nil if this node has led the partition, in the shard's epoch, after it
// was called.
func (s *shard) confirm(ctx context.Context) error {
	o, err := s.c.o.Topics.Confirmed(ctx, Topic, s.Partition)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrUnavailable, err)
	}
	if o.LeaderEpoch != s.Epoch {
		return fmt.Errorf("%w: this node was the coordinator in epoch %d", ErrNotCoordinator, s.Epoch)
	}
	return nil
}

// Tick implements shards.State: it aborts the transactions whose time is over, and
// requests whose node is gone.
func (s *shard) Tick() {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.c.clock.Steady()
	if len(s.completed) > 0 && now-s.completed[0].Changed >= completionDelay.Milliseconds() {
		s.writeCompleted()
	}
	for e := range s.active {
		if e.t.State != txn.Ongoing || e.expires {
			continue
		}
		id := e.t.ID
		abort := func() error {
			_, err := s.tell(s.c.shards.Context(), id, txn.Expire{})
			return err
		}
		if e.t.Deadline > now {
			q := s.requests[e.request]
			if q == nil || q.Committed || !s.c.o.left(q.Attempt) {
				continue
			}
			left := &Ending{ID: q.ID, Owner: q.Owner, Producer: q.Producer}
			abort = func() error {
				_, err := s.c.finish(s.c.shards.Context(), left, 0)
				return err
			}
		}
		e.expires = true
		s.Go(func() {
			err := abort()
			if err != nil && !errors.Is(err, ErrNotCoordinator) {
				s.c.o.Logger.Debug("a transaction was not aborted yet", "transactional_id", id, "error", err)
			}
			s.mu.Lock()
			defer s.mu.Unlock()
			e.expires = false
		})
	}
}
