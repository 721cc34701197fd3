package txn

import (
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/chroniklog/chronik/storage/record"
)

// Number is the place of a transaction's record.
type Number = record.TxnNumber

// Txn is what the newest record of a transactional id says. It never changes:
// Rules.Step makes the next one.
type Txn struct {
	ID       string
	State    State
	Producer Producer // in a Prepare state: that of the markers
	// Next is the producer id that follows this one, in a Prepare state with the
	// last epoch; else -1. Previous is the one before, if its owner has this one
	// too; else -1.
	Next, Previous int64
	Timeout        time.Duration
	Partitions     []Partition // in order
	// V2: the client gets a new epoch with each transaction, as far as is known. In a
	// Prepare state: that was so, whatever the client speaks.
	V2 bool
	// Started is when the transaction began, Deadline when it is aborted, and
	// Changed when the record was written, by the clock of the steps.
	Started, Deadline, Changed int64
	Number                     Number
	// Conn is the newest connection that the producer has used here. It is not
	// in the record.
	Conn uint64
}

// New is a transactional id that nobody has used yet.
func New(id string) *Txn {
	return &Txn{ID: id, State: Dead, Producer: NoProducer, Next: -1, Previous: -1}
}

// Client is who the client is: the producer of its next transaction.
func (t *Txn) Client() Producer {
	if t.Next >= 0 {
		return Producer{ID: t.Next}
	}
	return t.Producer
}

// Marker is what tells the partitions of a transaction that is decided.
func (t *Txn) Marker() record.Marker {
	m := record.Marker{
		ProducerID: t.Producer.ID, ProducerEpoch: t.Producer.Epoch, TransactionEpoch: t.Producer.Epoch,
		Commit: t.State.Commits(), CoordinatorEpoch: t.Number.Epoch, Number: t.Number,
	}
	if t.V2 {
		m.TransactionEpoch--
	}
	return m
}

// Has tells whether the transaction is not over yet, and has the partition.
func (t *Txn) Has(o Open) bool {
	_, in := slices.BinarySearchFunc(t.Partitions, o.Partition, Partition.Compare)
	return in && t.Producer.ID == o.ProducerID && (t.State == Ongoing || t.State.Preparing())
}

// before tells whether p is the owner of the present epoch in the one before.
func (t *Txn) before(p Producer) bool {
	if t.Next >= 0 || t.Producer.Epoch == 0 {
		return t.Previous >= 0 && p == Producer{ID: t.Previous, Epoch: MaxEpoch}
	}
	return p == Producer{ID: t.Producer.ID, Epoch: t.Producer.Epoch - 1}
}

// refusal is why p is not the producer.
func (t *Txn) refusal(p Producer) error {
	if p.ID == t.Producer.ID || p.ID == t.Previous && p.ID >= 0 {
		return fmt.Errorf("%w: %q is at epoch %d, not %d", ErrFenced, t.ID, t.Client().Epoch, p.Epoch)
	}
	return fmt.Errorf("%w: %q has producer id %d, not %d", ErrUnknownProducer, t.ID, t.Producer.ID, p.ID)
}

// Rules judge what happens to transactions. The zero value takes Kafka's limits.
type Rules struct {
	MaxTimeout time.Duration // default 15 min
	Mutation   Mutation
}

// step is one event at work.
type step struct {
	*Rules
	t          *Txn
	now, spare int64
}

// Step judges an event at time now, in milliseconds. spare is a producer id that
// nobody has had, or -1. t is as it was afterwards.
func (r *Rules) Step(t *Txn, now, spare int64, ev Event) Outcome {
	s := step{r, t, now, spare}
	switch e := ev.(type) {
	case Init:
		return s.begin(&e)
	case Begin:
		return s.own(&e)
	}
	if t.State == Dead {
		return refused(fmt.Errorf("%w: %q has no producer id", ErrUnknownProducer, t.ID))
	}
	switch e := ev.(type) {
	case Add:
		return s.add(&e)
	case Verify:
		return s.verify(&e)
	case End:
		return s.end(&e)
	case Expire:
		if t.State == Ongoing && t.Deadline <= now {
			return s.prepare(false, 1)
		}
	case Abort:
		return s.abort()
	case Marked:
		if t.State.Preparing() && t.Number == e.Number {
			return s.complete()
		}
	}
	return Outcome{Producer: t.Client()}
}

// enter is the transaction in another state.
func (s *step) enter(state State) *Txn {
	next := *s.t
	next.State, next.Changed = state, s.now
	if state != Ongoing && !state.Preparing() {
		next.Partitions, next.Started, next.Deadline = nil, 0, 0
	}
	return &next
}

// raise gives a client the epoch that is n later; after the last one, a spare
// producer id. ok is false if that is needed and not there.
func (s *step) raise(next *Txn, n int16) (ok bool) {
	if next.Producer.Epoch <= MaxEpoch-n {
		next.Producer.Epoch += n
		next.Previous = -1
		return true
	}
	next.Previous = -1
	if n == 1 { // else the epoch before is nobody's
		next.Previous = next.Producer.ID
	}
	next.Producer = Producer{ID: s.spare}
	return s.spare >= 0
}

// prepare decides the transaction. Its client, and its markers, are n epochs
// later.
func (s *step) prepare(commit bool, n int16) Outcome {
	next := s.enter(PrepareAbort)
	if next.V2 = n > 0; commit {
		next.State = PrepareCommit
	}
	if n > 0 {
		if !s.raise(next, n) {
			return Outcome{NeedsID: true}
		}
		if next.Producer.ID != s.t.Producer.ID {
			next.Next = next.Producer.ID
			next.Producer = Producer{ID: s.t.Producer.ID, Epoch: math.MaxInt16}
		}
	}
	return Outcome{Next: next, Write: true, Producer: next.Client()}
}

func (s *step) complete() Outcome {
	next := s.enter(s.t.State + 2)
	next.Producer, next.Next = s.t.Client(), -1
	return Outcome{Next: next, Write: true, Producer: next.Producer}
}

// restart gives the client an epoch, n after the present one, without a
// transaction.
func (s *step) restart(state State, n int16) Outcome {
	next := s.enter(state)
	if s.t.State == Dead {
		next.Producer = Producer{ID: s.spare}
	}
	if s.t.State == Dead && s.spare < 0 || s.t.State != Dead && !s.raise(next, n) {
		return Outcome{NeedsID: true}
	}
	return Outcome{Next: next, Write: true, Producer: next.Producer}
}

func (s *step) begin(e *Init) Outcome {
	if e.Timeout <= 0 || e.Timeout > s.maxTimeout() {
		return refused(fmt.Errorf("%w: got %s, and the maximum is %s", ErrInvalidTimeout, e.Timeout, s.maxTimeout()))
	}
	t, anew := s.t, e.Producer == NoProducer
	mine := e.Producer == t.Producer && !t.State.Preparing()
	if (anew || mine) && s.old(e.Conn) {
		return refused(ErrOldConnection)
	}
	n := int16(1)
	if anew && !s.Mutation.KeepsEpochs {
		n = 2
	}
	var o Outcome
	switch {
	case t.State.Preparing():
		return Outcome{Held: true}
	case t.State == Ongoing && (anew || mine || s.Mutation.AbortsFirst):
		o = s.prepare(false, n)
		o.Held = !o.NeedsID
		return o
	case t.State == Dead || anew || mine:
		o = s.restart(Empty, n)
	case t.before(e.Producer) && t.State != Ongoing:
		return Outcome{Producer: t.Producer}
	default:
		return refused(t.refusal(e.Producer))
	}
	if o.Next != nil {
		o.Next.Timeout, o.Next.Conn = e.Timeout, max(t.Conn, e.Conn)
	}
	return o
}

func (r *Rules) maxTimeout() time.Duration {
	if r.MaxTimeout > 0 {
		return r.MaxTimeout
	}
	return 15 * time.Minute
}

// old tells that a request came over a connection that its client has given up:
// it may end, or fence, what the client has begun since.
func (s *step) old(conn uint64) bool {
	return conn != 0 && conn < s.t.Conn && !s.Mutation.AnyConnection
}

func refused(err error) Outcome { return Outcome{Err: err} }

func (s *step) add(e *Add) Outcome {
	t := s.t
	switch {
	case t.State.Preparing():
		return Outcome{Held: true}
	case e.Producer != t.Producer:
		return refused(t.refusal(e.Producer))
	case !e.V2 && s.old(e.Conn):
		return refused(ErrOldConnection)
	}
	o := s.join(e.Partitions)
	conn := t.Conn
	if !e.V2 {
		conn = max(conn, e.Conn)
	}
	if o.Next == nil && conn != t.Conn {
		o.Next = new(*t)
	}
	if o.Next != nil {
		o.Next.Conn, o.Next.V2 = conn, e.V2
	}
	return o
}

// join has the partitions in the transaction.
func (s *step) join(list []Partition) Outcome {
	t := s.t
	var fresh []Partition
	for _, p := range list {
		if !t.Has(Open{t.Producer.ID, p}) {
			fresh = append(fresh, p)
		}
	}
	if len(fresh) == 0 {
		return Outcome{Producer: t.Producer}
	}
	next := s.enter(Ongoing)
	if t.State != Ongoing {
		next.Started, next.Deadline = s.now, s.now+t.Timeout.Milliseconds()
	}
	next.Partitions = slices.Concat(t.Partitions, fresh)
	slices.SortFunc(next.Partitions, Partition.Compare)
	next.Partitions = slices.Compact(next.Partitions)
	if len(next.Partitions) > maxPartitions {
		return refused(fmt.Errorf("%w: too many partitions (%d)", ErrAbortable, len(next.Partitions)))
	}
	return Outcome{Next: next, Write: true, Producer: next.Producer}
}

func (s *step) verify(e *Verify) Outcome {
	t := s.t
	switch {
	case t.State.Preparing():
		return Outcome{Held: true}
	case e.Producer != t.Producer:
		return refused(t.refusal(e.Producer))
	}
	for _, p := range e.Partitions {
		if !t.Has(Open{t.Producer.ID, p}) {
			return refused(fmt.Errorf("%w: %s/%d", ErrAbortable, p.Topic, p.Partition))
		}
	}
	return Outcome{Producer: t.Producer}
}

func (s *step) own(e *Begin) Outcome {
	if s.t.State.Preparing() || s.t.State == Ongoing {
		return Outcome{Held: true}
	}
	t := *s.t
	if t.State == Dead {
		if s.spare < 0 {
			return Outcome{NeedsID: true}
		}
		t.State, t.Producer = Empty, Producer{ID: s.spare}
	}
	t.Timeout, t.V2 = e.Timeout, true
	return (&step{s.Rules, &t, s.now, s.spare}).join(e.Partitions)
}

func (s *step) end(e *End) Outcome {
	t, n := s.t, int16(0)
	if e.V2 {
		n = 1
	}
	mine := e.Producer == t.Producer
	switch {
	case mine && !e.V2 && s.old(e.Conn):
		return refused(ErrOldConnection)
	case t.State.Preparing() && e.V2 && mine:
		return Outcome{Held: true}
	case t.State == Ongoing && mine:
		o := s.prepare(e.Commit, n)
		if o.Next != nil && !e.V2 {
			o.Next.Conn = max(t.Conn, e.Conn)
		}
		return o
	case t.State.ended() && (e.V2 && t.before(e.Producer) || !e.V2 && mine):
		return s.repeated(e)
	case mine && e.V2 && !e.Commit: // there is nothing to abort
		return s.restart(CompleteAbort, 1)
	case mine:
		return refused(fmt.Errorf("%w: %q has no open transaction", ErrInvalidState, t.ID))
	}
	return refused(t.refusal(e.Producer))
}

// repeated answers who asks again for an end.
func (s *step) repeated(e *End) Outcome {
	switch {
	case e.Commit == s.t.State.Commits():
		return Outcome{Producer: s.t.Client()}
	case e.Commit && e.V2: // such a client has not aborted: its time was over
		return refused(fmt.Errorf("%w: %q was aborted", ErrFenced, s.t.ID))
	}
	return refused(fmt.Errorf("%w: %q has already ended with the opposite result", ErrInvalidState, s.t.ID))
}

func (s *step) abort() Outcome {
	switch {
	case s.t.State == Ongoing:
		return s.prepare(false, 1)
	case s.t.State.Preparing():
		return Outcome{Producer: s.t.Client()}
	}
	return refused(fmt.Errorf("%w: %q has no open transaction", ErrInvalidState, s.t.ID))
}
