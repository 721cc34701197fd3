package durablestreams

import (
	"slices"
	"strings"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/server/partition"
)

// This file has the protocol's rules for writes. It is pure.

const (
	// Every append repeats up to maxRecent producers. The append that exceeds that number stores the last
	// maxProducers in a table instead, which only a request of another producer has to read.
	maxRecent, maxProducers = 8, 1000
	// A stream outlives its TTL by a tenth, and by at least minSlack milliseconds, so that few reads need a renewal.
	minSlack = 1000
)

// stream is what a key's records say, up to its last record. It is not changed once it is shared.
type stream struct {
	state
	exists    bool  // a record of the key has a state; otherwise only first is set, to the key's first record
	stateAt   int64 // the offset of that record
	partition int32
	last      int64 // the offset of the key's last record, or partition.NoOffset
	expiry    int64 // of that record
	closed    bool
	table     []producer // nil until it is read
	rewind    int64      // the topic's last rewind before the stream was read
}

type action uint8

const (
	appending action = iota
	creating
	renewing // a read extends the TTL
)

// change is a write to a stream.
type change struct {
	Action   action
	Settings settings // an append has only the ContentType
	Close    bool
	Seq      string
	Producer *producer
	// IdempotencyKey recognizes the retry of an append that has messages, but no producer.
	IdempotencyKey string
	Owner          partition.Owner
	BodyHash       [16]byte

	content
	clientKey string // the header Idempotency-Key
	once      bool   // it has no IdempotencyKey although it needs one for a retry
}

// outcome describes the stream after a change, also after a rejection.
type outcome struct {
	Decided     bool // the rules were applied to the current state, so a rejection also holds for earlier attempts
	Stored      bool // by this request or an earlier attempt of this node
	ContentType string
	Tail        position
	Closed      bool
	Producer    *producer // the last request that the change's producer has stored
}

func (s *stream) outcome(c *change) outcome {
	return outcome{Decided: true, ContentType: s.ContentType, Tail: s.tail, Closed: s.closed, Producer: s.find(c.Producer)}
}

// apply returns the stream after a change, with offsets that are relative to the change's last record. It returns
// nil if the change stores nothing. now is in Unix milliseconds.
func (s *stream) apply(t *target, c *change, now int64) (*stream, error) {
	if changes, err := s.check(t, c, now); !changes {
		return nil, err
	}
	next := *s
	if c.Action == creating {
		next.exists, next.state = true, state{settings: c.Settings, first: s.first}
		if s.last == partition.NoOffset {
			next.first = -int64(max(c.count, 1))
		}
	}
	if c.Action == creating || c.count > 0 {
		next.tail = position{Offset: -1}
	}
	if c.Producer != nil {
		next.remember(*c.Producer)
	}
	next.seq, next.closed, next.expiry = max(next.seq, c.Seq), s.closed || c.Close, next.expiryAt(now)
	return &next, nil
}

// check reports whether a change is accepted and must be stored.
func (s *stream) check(t *target, c *change, now int64) (changes bool, err error) {
	switch {
	case c.Action == creating:
		return s.checkCreate(c)
	case !s.exists:
		return false, t.unknown()
	case c.Action == renewing:
		return s.needsRenewal(now), nil
	case s.ExpiresAt != 0 && s.ExpiresAt <= now: // A record of another protocol has kept it from being erased.
		return false, t.unknown()
	}
	if p, last := c.Producer, s.find(c.Producer); last != nil && p.Epoch == last.Epoch && p.Seq <= last.Seq {
		return false, nil
	}
	switch {
	case s.closed && c.count == 0 && c.Producer == nil:
		return false, nil
	case s.closed:
		return false, problem.Errorf(problem.CodeStreamClosed, "the stream is closed, so it accepts no more messages")
	case c.count > 0 && mediaType(c.Settings.ContentType) != mediaType(s.ContentType):
		return false, problem.Errorf(problem.CodeStreamMismatch, "the stream has the type %s, but the request has Content-Type %s",
			problem.Clip(s.ContentType), problem.Clip(c.Settings.ContentType))
	}
	if err := s.checkProducer(c.Producer); err != nil {
		return false, err
	}
	if c.Seq != "" && c.Seq <= s.seq {
		return false, problem.Errorf(problem.CodeStreamMismatch, "Stream-Seq must sort after %s, byte by byte, but is %s", problem.Quote(s.seq), problem.Quote(c.Seq))
	}
	return true, nil
}

func (s *stream) checkCreate(c *change) (changes bool, err error) {
	var differs string
	switch {
	case !s.exists && s.closed:
		return false, problem.Errorf(problem.CodeStreamClosed, "a write with close=true has closed this key; erase the key, or use another name")
	case !s.exists:
		return true, nil
	case mediaType(c.Settings.ContentType) != mediaType(s.ContentType):
		differs = "the type " + problem.Clip(s.ContentType)
	case c.Settings.TTL != s.TTL || c.Settings.ExpiresAt != s.ExpiresAt:
		differs = "another Stream-TTL or Stream-Expires-At"
	case c.Close != s.closed:
		differs = "another value of Stream-Closed"
	default:
		return false, nil
	}
	return false, problem.Errorf(problem.CodeStreamMismatch, "the stream already exists with %s; HEAD shows its settings", differs)
}

// checkProducer checks the sequence of a request that is no duplicate.
func (s *stream) checkProducer(p *producer) error {
	if p == nil {
		return nil
	}
	expected := int64(0)
	switch last := s.find(p); {
	case last == nil && p.Seq > 0 && len(s.table) == maxProducers:
		// The node waits for the producer's first request. A client that was told to expect 0 would wait forever.
		return problem.Errorf(problem.CodeConflict, "the stream does not know this producer, and remembers only its last %d; "+
			"continue with a higher Producer-Epoch and Producer-Seq 0", maxProducers)
	case last == nil:
	case p.Epoch < last.Epoch:
		return problem.Errorf(problem.CodeStaleProducerEpoch, "Producer-Epoch is %d, but the producer has already used %d", p.Epoch, last.Epoch)
	case p.Epoch > last.Epoch && p.Seq > 0:
		return problem.Errorf(problem.CodeInvalidProducer, "a new Producer-Epoch must start with Producer-Seq 0, not %d", p.Seq)
	case p.Epoch == last.Epoch:
		expected = last.Seq + 1
	}
	if p.Seq == expected {
		return nil
	}
	gap := problem.Errorf(problem.CodeSequenceGap, "Producer-Seq is %d, but the stream expects %d; send the earlier requests first", p.Seq, expected)
	gap.Members.ExpectedSeq = &expected
	return gap
}

// find returns the last request of p's producer, or nil. p may be nil.
func (s *stream) find(p *producer) *producer {
	for _, list := range [...][]producer{s.recent, s.table} {
		if i := indexOf(list, p); i >= 0 {
			return &list[i]
		}
	}
	return nil
}

func indexOf(list []producer, p *producer) int {
	if p == nil {
		return -1
	}
	return slices.IndexFunc(list, func(other producer) bool { return other.ID == p.ID })
}

// needsTable reports whether the table must be read before a change is applied.
func (s *stream) needsTable(c *change) bool {
	return c.Producer != nil && s.tableAt > 0 && s.table == nil && indexOf(s.recent, c.Producer) < 0
}

// remember makes p the most recent producer.
func (s *stream) remember(p producer) {
	s.recent = merge([]producer{p}, s.recent)
	if len(s.recent) > maxRecent {
		table := merge(s.recent, s.table)
		s.recent, s.table, s.tableAt = []producer{p}, table[:min(len(table), maxProducers)], -1
	}
}

// merge returns newer, followed by the other producers of older.
func merge(newer, older []producer) []producer {
	all := append(make([]producer, 0, len(newer)+len(older)), newer...)
	for i := range older {
		if indexOf(newer, &older[i]) < 0 {
			all = append(all, older[i])
		}
	}
	return all
}

// expiryAt returns the expiry time of a record that is written now.
func (s *settings) expiryAt(now int64) int64 {
	switch ttl := s.TTL * 1000; {
	case s.ExpiresAt != 0:
		return s.ExpiresAt
	case s.TTL == noTTL:
		return partition.Never
	default:
		return now + ttl + max(ttl/10, minSlack)
	}
}

// needsRenewal reports whether a read must store a new expiry time. A record of another protocol may have removed it.
func (s *stream) needsRenewal(now int64) bool {
	if s.TTL == noTTL {
		return s.ExpiresAt != 0 && s.expiry != s.ExpiresAt
	}
	return s.expiry == partition.Never || s.expiry < now+s.TTL*1000
}

// mediaType returns a content type in lower case, without its parameters.
func mediaType(contentType string) string {
	name, _, _ := strings.Cut(contentType, ";")
	return strings.ToLower(strings.TrimSpace(name))
}
