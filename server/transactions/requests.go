package transactions

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/txn"
	"github.com/chroniklog/chronik/storage/record"
)

const (
	// requestTime is how long the node that carries a request out may take. Then it
	// is aborted, and may begin anew.
	requestTime = 10 * time.Second
	// visibleTime is how long the answer to a commit waits for the markers.
	visibleTime = 5 * time.Second
	// doubtTime is how long a request without an id is remembered after its end. The
	// node that carries it out asks for no longer, if an answer is lost.
	doubtTime = time.Minute
	// maxActiveRequests bounds the requests of one shard that are open or whose markers
	// are being written.
	maxActiveRequests = 1000
)

// Request is many records, and offsets, that are to be applied as a whole.
type Request struct {
	ID      string   // the client's: the request is carried out once
	Unnamed bool     // the client gave no id: nobody repeats it
	Hash    [16]byte // of the body
	// Partitions are all that will be written, those of groups' offsets too.
	Partitions []txn.Partition
	// Attempt is chosen by Front, so that it knows its own attempts.
	Attempt uint64
	// Fingerprint identifies the content of the body, however it is formatted; zero
	// means unknown. A retry must match it or Hash. Nodes of release 0.2.0 neither
	// send nor compare it, so Hash must remain that of the exact bytes.
	Fingerprint [16]byte `json:",omitzero"`
	// Owner is the principal whose id it is; empty for an anonymous client.
	Owner string `json:",omitempty"`
	// Distinct asserts that this is not a retry of a request with the same id that has
	// neither an owner nor a fingerprint.
	Distinct bool `json:",omitempty"`
	// TopicIDs are those of the records' topics. The coordinator finds partitions by name, so it must have the same.
	TopicIDs map[string]server.TopicID `json:",omitempty"`
	// Records, if set, lets a coordinator on another node write and commit the request. The request must have an
	// id: one without is soon forgotten, so a delayed message could apply it again.
	Records *Records `json:",omitempty"`
	// NoWait is as in Ending.
	NoWait bool `json:",omitempty"`
}

// newAttempt makes the number of an attempt: half of it is chance, the other tells
// by which process it is carried out.
func newAttempt(epoch uint64) uint64 {
	var chance [4]byte
	_, _ = rand.Read(chance[:]) // never fails (crypto/rand since Go 1.24)
	if epoch > math.MaxUint32 {
		epoch = 0
	}
	return epoch<<32 | uint64(binary.BigEndian.Uint32(chance[:]))
}

// left tells whether nobody will finish an attempt.
func (o *Options) left(attempt uint64) bool {
	epoch := attempt >> 32
	return epoch != 0 && o.Gone(epoch)
}

// Begun is a request that is to be carried out, or was.
type Begun struct {
	// Committed: it was carried out before, and this was its answer. Visible is as
	// with Finish.
	Committed, Visible bool
	Answer             []byte
	// Applied is set with Committed if this call has committed Request.Records, so it is no duplicate.
	Applied bool `json:",omitempty"`
	// InDoubt is set if a coordinator that got Request.Records did not respond. It may commit them even
	// after an abort, so every later error has an unknown outcome.
	InDoubt bool `json:"-"`
	// Else its batches are written by this producer, for this transactional id;
	// their partitions are in the transaction already, as Admit would tell.
	Name     string
	Producer txn.Producer
	Number   record.TxnNumber
}

// Ending ends what Begin has begun.
type Ending struct {
	ID       string // of the request
	Owner    string `json:",omitempty"` // of the request
	Producer txn.Producer
	Commit   bool
	Answer   []byte // for those who repeat the request
	NoWait   bool   `json:"-"` // a commit returns when it is durable, without waiting for its markers
	operator bool   // who aborts it
}

// request is what is remembered of one. There may be a million, so the answer is in
// the log only.
type request struct {
	txn.Request
	fingerprint [16]byte
	place       int64 // of its record
}

// retriedBy reports whether r, which has the same id, is the same request.
func (q *request) retriedBy(r *Request) bool {
	return q.Hash == r.Hash || q.fingerprint != [16]byte{} && q.fingerprint == r.Fingerprint
}

// fingerprintHeader is the optional header of a request's record that holds
// Request.Fingerprint. Release 0.2.0 ignores headers, but would reject a changed value.
const fingerprintHeader = "fingerprint"

func (q *request) headers() []record.HeaderKV {
	if q.fingerprint == [16]byte{} {
		return nil
	}
	return []record.HeaderKV{{Key: fingerprintHeader, Value: q.fingerprint[:]}}
}

func fingerprintOf(headers []record.HeaderKV) (sum [16]byte) {
	for _, h := range headers {
		if h.Key == fingerprintHeader && len(h.Value) == len(sum) {
			return [16]byte(h.Value)
		}
	}
	return sum
}

// begin begins a request, or waits for the attempt that is under way.
func (c *Coordinator) begin(ctx context.Context, r *Request, wait time.Duration) (Begun, error) {
	if len(r.Partitions) == 0 {
		return Begun{}, fmt.Errorf("%w: request %q writes nothing", txn.ErrInvalidState, r.ID)
	}
	if err := cmp.Or(c.joinable(r.Partitions), c.checkTopicIDs(r.TopicIDs)); err != nil {
		return Begun{}, err
	}
	s, err := c.shardOf(ctx, r.ID)
	if err != nil {
		return Begun{}, err
	}
	timeout := time.NewTimer(wait)
	defer timeout.Stop()
	spare, stallDeadline := int64(-1), time.Now().Add(stallWait)
	for {
		d, q, err := s.begin(r, spare)
		var stalled *stalledError
		switch {
		case errors.As(err, &stalled) && stalled.await(ctx, stallDeadline):
			continue
		case err != nil:
			return Begun{}, err
		case d.NeedsID:
			if spare, _, err = c.o.Topics.AllocateProducerID(ctx); err != nil {
				return Begun{}, fmt.Errorf("%w: %w", ErrUnavailable, err)
			}
			continue
		case !d.Held:
			if err := s.certain(ctx, &d); err != nil {
				return Begun{}, err
			}
			if !q.Committed {
				return Begun{Name: q.Name, Producer: q.Producer, Number: d.t.Number}, nil
			}
			answer, err := s.answer(ctx, q)
			return Begun{Committed: true, Applied: q.Attempt == r.Attempt, Visible: d.t == nil, Answer: answer, Producer: q.Producer}, err
		}
		if ok, err := s.Wait(ctx, d.changed, timeout.C); !ok {
			return Begun{}, cmp.Or(err, fmt.Errorf("%w: %q", ErrInProgress, r.ID))
		}
	}
}

// checkTopicIDs keeps records and markers from going to different topics of the same name.
func (c *Coordinator) checkTopicIDs(ids map[string]server.TopicID) error {
	for name, id := range ids {
		if t, err := c.o.Topics.Topic(name); err != nil || t.ID != id {
			return fmt.Errorf("%w: topic %q has just been deleted and created again; retry", ErrUnavailable, name)
		}
	}
	return nil
}

// begin looks for the request, and begins it if there is none.
func (s *shard) begin(r *Request, spare int64) (d decision, q *request, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	q, owner := s.earlierAttempt(r)
	if q != nil {
		d.written = s.newest
		switch e := s.ids[q.Name]; {
		case !q.retriedBy(r):
			d.Err = fmt.Errorf("%w: %q", ErrOtherRequest, r.ID)
		case q.Committed:
			d.t = s.going(q)
		case q.Attempt == r.Attempt: // the answer to it was lost
			d.t = e.t
		default:
			d.Held, d.changed = true, e.watch()
		}
		return d, q, nil
	}
	if slices.Contains(s.aborted, r.Attempt) { // its node has missed the response, and must not begin it again
		return d, nil, fmt.Errorf("%w: transaction %q was aborted by another request; send it again", server.ErrThrottled, r.ID)
	}
	if err := s.c.stalls.check(r.Partitions); err != nil {
		return d, nil, err
	}
	e, w := s.free(), turn{s: s}
	if e == nil {
		return d, nil, fmt.Errorf("%w: %d transactions are in progress", server.ErrThrottled, len(s.own))
	}
	o := w.judge(e, spare, txn.Begin{Partitions: r.Partitions, Timeout: requestTime})
	if o.NeedsID || o.Err != nil {
		return decision{Outcome: o}, nil, nil
	}
	w.makeRoom()
	q = w.remember(txn.Request{
		ID: r.ID, Owner: owner, Unnamed: r.Unnamed, Hash: r.Hash, Attempt: r.Attempt,
		Name: e.t.ID, Producer: o.Producer, Changed: e.t.Changed,
	}, r.Fingerprint, nil)
	if err := w.write(); err != nil {
		return d, nil, err
	}
	e.request = q.key()
	return e.decided(o), q, nil
}

// going is the transaction of a request as long as it is open, or its markers are on
// their way; then nil. Called with mu held.
func (s *shard) going(q *request) *txn.Txn {
	e := s.ids[q.Name]
	if q.Committed && (e == nil || e.t.State.Idle() || e.t.Number.Offset != q.place) { // the record of the decision is the one before
		return nil
	}
	return e.t
}

// free is an id that carries no request out, or nil if too many do. Called with mu held.
func (s *shard) free() *entry {
	for _, e := range s.own {
		if _, busy := s.active[e]; !busy {
			return e
		}
	}
	if len(s.own) >= maxActiveRequests {
		return nil
	}
	t, err := s.c.o.Topics.Topic(Topic)
	for ; ; s.names++ {
		name := ownPrefix + strconv.Itoa(s.names)
		if s.ids[name] == nil && (err != nil || txn.PartitionOf(name, t.Partitions) == s.Partition) {
			return s.entry(name)
		}
	}
}

// makeRoom forgets the oldest request if there are as many as may be, and those
// without an id that nobody asks about any more. Called with mu held.
func (w *turn) makeRoom() {
	s := w.s
	if len(s.order) >= s.c.o.MaxRequests {
		w.forget(s.order[0].key())
	}
	before := s.c.clock.Steady() - doubtTime.Milliseconds()
	for i, q := range s.unnamed[:min(len(s.unnamed), 10)] {
		if q.Changed < before || len(s.unnamed)-i >= s.c.o.MaxRequests {
			w.forget(q.key())
		}
	}
}

// ended are the requests that q stands among once it is committed.
func (s *shard) ended(q *request) *[]*request {
	if q.Unnamed {
		return &s.unnamed
	}
	return &s.order
}

// remember writes a request's record, with the answer. Called with mu held.
func (w *turn) remember(r txn.Request, fingerprint [16]byte, answer []byte) *request {
	s, q := w.s, &request{Request: r, fingerprint: fingerprint}
	w.items = append(w.items, item{
		key:     q.Key(),
		headers: q.headers(),
		value:   func(ahead int64) []byte { return q.Value(ahead, answer) },
		apply: func(at txn.Number, _ *write) {
			q.place = at.Offset - 1
			if s.requests[q.key()] = q; q.Committed {
				list := s.ended(q)
				*list = append(*list, q)
			}
		},
	})
	return q
}

// forget deletes a request's record. Called with mu held.
func (w *turn) forget(id requestKey) {
	s, r := w.s, txn.Request{ID: id.id, Owner: id.owner}
	w.items = append(w.items, item{key: r.Key(), apply: func(txn.Number, *write) {
		if q := s.requests[id]; q != nil && q.Committed { // it is one of the first
			list := s.ended(q)
			i := slices.Index(*list, q)
			copy((*list)[1:], (*list)[:i]) // moves the few before it instead of all after it
			(*list)[0] = nil
			*list = (*list)[1:]
		}
		delete(s.requests, id)
	}})
}

// finish ends a request. Once it is committed for good it waits a little for the
// markers: visible tells that readers see all of it.
func (c *Coordinator) finish(ctx context.Context, e *Ending, wait time.Duration) (visible bool, err error) {
	s, err := c.shardOf(ctx, e.ID)
	if err != nil {
		return false, err
	}
	d, err := s.finish(ctx, e)
	if err != nil || !e.Commit {
		return false, err
	}
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	return s.marked(ctx, d.t), nil
}

// finish returns when the end of a request is certain.
func (s *shard) finish(ctx context.Context, e *Ending) (decision, error) {
	spare := int64(-1)
	for {
		d, err := s.end(e, spare)
		if err != nil {
			return d, err
		}
		if !d.NeedsID {
			return d, s.certain(ctx, &d)
		}
		if spare, _, err = s.c.o.Topics.AllocateProducerID(ctx); err != nil {
			return d, fmt.Errorf("%w: %w", ErrUnavailable, err)
		}
	}
}

// end has the transaction of a request end; it is nil in the decision if that was
// over.
func (s *shard) end(e *Ending, spare int64) (d decision, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	q := s.ending(e)
	switch {
	case q == nil && !e.Commit:
		return d, nil // it is aborted
	case q == nil:
		d.written = s.newest // until the abort is committed, the next coordinator could still commit
		d.Err = fmt.Errorf("%w: request %q was aborted: explicitly, because its node went down, or because it took longer than %s",
			txn.ErrFenced, e.ID, requestTime)
		return d, nil
	case q.Committed && !e.Commit:
		d.Err = fmt.Errorf("%w: request %q is committed", txn.ErrInvalidState, e.ID)
		return d, nil
	case q.Committed:
		return decision{written: s.newest, t: s.going(q)}, nil
	}
	of, w := s.ids[q.Name], turn{s: s}
	var ev txn.Event = txn.End{Producer: e.Producer, Commit: e.Commit, V2: true}
	if e.operator {
		ev = txn.Abort{}
	}
	o := w.judge(of, spare, ev)
	if o.Next == nil {
		return decision{Outcome: o, written: of.written, t: of.t}, nil
	}
	if e.Commit {
		next := q.Request
		next.Committed, next.Changed = true, of.t.Changed
		w.remember(next, q.fingerprint, e.Answer)
	}
	if err := w.write(); err != nil {
		return d, err
	}
	return of.decided(o), nil
}

// answer reads the answer of a committed request.
func (s *shard) answer(ctx context.Context, q *request) ([]byte, error) {
	res, err := s.c.o.Logs.Read(ctx, server.ReadRequest{Topic: Topic, Partition: s.Partition, Offset: q.place, MaxBytes: 1})
	if err != nil {
		return nil, fmt.Errorf("%w: read the stored response of %q: %w", ErrUnavailable, q.ID, err)
	}
	one, _, err := record.Split(res.Batches)
	if err != nil {
		return nil, err
	}
	var r record.Reader
	if _, err := r.Reset(one, 0); err != nil {
		return nil, err
	}
	for rec := (record.Record{}); r.Next(&rec); {
		if rec.Offset != q.place {
			continue
		}
		e, _, err := txn.Parse(rec.Key, rec.Value)
		if err != nil || e.Request == nil {
			return nil, fmt.Errorf("%w: request %q at offset %d: %w", txn.ErrCorrupt, q.ID, q.place, err)
		}
		return bytes.Clone(e.Answer), nil
	}
	return nil, fmt.Errorf("%w: request %q is not at offset %d", txn.ErrCorrupt, q.ID, q.place)
}
