package partition

import (
	"cmp"
	"math"
	"slices"

	"github.com/chroniklog/chronik/storage/record"
)

// windowBatches is how many of its last batches are remembered of a producer
// (KIP-98 allows as many requests in flight).
const windowBatches = 5

// span is where a batch went.
type span struct {
	seq       int32 // of its first record
	count     int32
	base      int64 // offset of its first record
	timestamp int64 // largest of its records
}

func (s *span) last() int64 { return s.base + int64(s.count) - 1 }

// producer is the window of one idempotent producer: a ring of its last
// batches, of one epoch.
type producer struct {
	id         int64
	epoch      int16
	n, head    uint8 // batches held; index of the oldest
	origin     int32 // first sequence of the unbroken run that a full window ends; 0 after a snapshot
	window     [windowBatches]span
	seen       int64            // latest that the time may have been at its last append
	first      int64            // of its open transaction; NoOffset: it has none here
	number     record.TxnNumber // of the last end of one, zero if there was none
	decided    int64            // offset after that marker
	prev, next *producer
}

func (p *producer) at(i uint8) *span { return &p.window[(p.head+i)%windowBatches] }

func (p *producer) newest() *span { return p.at(p.n - 1) }

func (p *producer) push(s span) {
	if p.n < windowBatches {
		p.window[(p.head+p.n)%windowBatches] = s
		p.n++
		return
	}
	p.window[p.head] = s
	p.head = (p.head + 1) % windowBatches
}

// stored reports whether the sequence that is behind records before the next
// expected one was appended. A producer may begin at any sequence, and what precedes
// its first batch may never have arrived.
func (p *producer) stored(expected, behind int32) bool {
	origin := p.origin
	if p.n < windowBatches {
		origin = p.at(0).seq
	} else if origin == 0 {
		return true
	}
	return behind <= (expected-origin)&math.MaxInt32
}

// producers are the windows, in a list by last append: root.next is the one
// that has been idle longest.
type producers struct {
	byID map[int64]*producer
	root *producer
	max  int
	idle int64 // milliseconds
}

func newProducers(limit int, idle int64) producers {
	root := &producer{}
	root.prev, root.next = root, root
	return producers{root: root, max: limit, idle: idle}
}

// get finds a producer that has not expired.
func (ps *producers) get(now, id int64) *producer {
	p := ps.byID[id]
	if p == nil || p.first == NoOffset && p.seen <= now-ps.idle {
		return nil
	}
	return p
}

// put remembers a batch as the producer's last one, of a sequence. Producers that are idle are
// forgotten by expire: an append's clock, which may be wrong, forgets nobody.
func (ps *producers) put(now int64, seq *ProducerSeq, s span) (p *producer, evicted bool) {
	p = ps.touch(now, seq.ID, seq.Epoch)
	if p.n > 0 && seq.Seq != nextSequence(p.newest().seq, p.newest().count) {
		p.n, p.head = 0, 0 // the leader had forgotten the producer
	}
	s.seq, evicted = seq.Seq, p.n == windowBatches
	p.push(s)
	return p, evicted
}

// append is put for a batch of the log, as opposed to one of a snapshot: it also
// tracks where the producer's sequence began.
func (ps *producers) append(now int64, seq *ProducerSeq, s span) {
	if p, evicted := ps.put(now, seq, s); !evicted {
		p.origin = p.at(0).seq
	}
}

// touch notes that a producer does something in an epoch of its.
func (ps *producers) touch(now, id int64, epoch int16) *producer {
	p := ps.byID[id]
	if p == nil {
		p = &producer{id: id, epoch: epoch, first: NoOffset}
		if ps.byID == nil {
			ps.byID = make(map[int64]*producer)
		}
		ps.byID[id] = p
	} else {
		p.unlink()
	}
	if p.epoch != epoch {
		p.epoch, p.n, p.head = epoch, 0, 0
	}
	p.seen = now
	p.link(ps.root)
	if len(ps.byID) > ps.max {
		ps.evict(now)
	}
	return p
}

// evictTries bounds the producers that are looked at to forget one.
const evictTries = 8

// evict forgets the producer that has been idle longest. Where transactions keep
// the first ones the bound is exceeded.
func (ps *producers) evict(now int64) {
	p := ps.root.next
	for n := 0; n < evictTries && p != ps.root.prev; n++ {
		if !p.held(now) {
			ps.remove(p)
			return
		}
		p = p.next
	}
}

// expire forgets the producers that are idle at now.
func (ps *producers) expire(now int64) {
	for p := ps.root.next; p != ps.root; {
		next := p.next
		if p.first == NoOffset && p.seen <= now-ps.idle {
			ps.remove(p)
		}
		p = next
	}
}

func (ps *producers) remove(p *producer) {
	p.unlink()
	delete(ps.byID, p.id)
}

func (p *producer) unlink() { p.prev.next, p.next.prev = p.next, p.prev }

// link makes p the newest.
func (p *producer) link(root *producer) {
	p.prev, p.next = root.prev, root
	root.prev.next, root.prev = p, p
}

// checkSequence decides on count records from seq on (KIP-98). A producer that
// is not known may begin anywhere, because its window may have expired, but not after
// an append that was rejected.
func (s *State) checkSequence(now int64, seq *ProducerSeq, count int32, rejected *ProducerSeq) Verdict {
	p := s.producers.get(now, seq.ID)
	if p == nil {
		return checkFirstSequence(seq, rejected)
	}
	cites := p.decided
	if p.n > 0 {
		cites = max(cites, p.newest().last()+1)
	}
	switch {
	case seq.Epoch < p.epoch:
		return refuse(ErrStaleEpoch, cites)
	case p.n == 0 || seq.Seq == record.NoSequence:
		return checkFirstSequence(seq, rejected)
	case seq.Epoch > p.epoch:
		if seq.Seq != 0 {
			return refuse(&SequenceGapError{Expected: 0, Got: seq.Seq, Retriable: seq.behind(rejected)}, cites)
		}
		return Verdict{}
	}
	for i := range p.n {
		if b := p.at(i); b.seq == seq.Seq && b.count == count {
			return Verdict{Duplicate: true, Answer: s.answer(b), Cites: b.last() + 1}
		}
	}
	newest := p.newest()
	expected := nextSequence(newest.seq, newest.count)
	if seq.Seq == expected {
		return Verdict{}
	}
	if behind := (expected - seq.Seq) & math.MaxInt32; behind < 1<<30 && count <= behind && p.stored(expected, behind) {
		return refuse(ErrDuplicateSequence, cites)
	}
	return refuse(&SequenceGapError{Expected: expected, Got: seq.Seq, Retriable: seq.behind(rejected)}, cites)
}

// checkFirstSequence rejects an append that was pipelined behind a rejected one.
func checkFirstSequence(seq, rejected *ProducerSeq) Verdict {
	if seq.behind(rejected) {
		return refuse(&SequenceGapError{Expected: rejected.Seq, Got: seq.Seq, Retriable: true}, 0)
	}
	return Verdict{}
}

// behind reports whether s was pipelined behind a rejected append, which may be nil.
func (s *ProducerSeq) behind(rejected *ProducerSeq) bool {
	return rejected != nil && s.Seq != record.NoSequence && s.Follows(rejected)
}

// Follows reports whether s comes after other in the same epoch. Sequences wrap at 2^31.
func (s *ProducerSeq) Follows(other *ProducerSeq) bool {
	ahead := (s.Seq - other.Seq) & math.MaxInt32
	return s.Epoch == other.Epoch && ahead > 0 && ahead < 1<<30
}

// answer is the first answer to the batch.
func (s *State) answer(b *span) Appended {
	return Appended{
		Offset: b.base, LastOffset: b.last(), Timestamp: b.timestamp, Duplicate: true,
		LeaderEpoch: s.leaderEpoch, LogStart: s.logStart,
	}
}

// ActiveProducer is an idempotent producer that the partition remembers.
type ActiveProducer struct {
	ID    int64
	Epoch int16
	// LastSequence is of the last record, LastTimestamp the largest of the last
	// batch, in Unix milliseconds.
	LastSequence  int32
	LastTimestamp int64
	// Transaction is the offset at which its open one began, NoOffset if it has
	// none; CoordinatorEpoch is of the last one that ended, -1 if none has.
	Transaction      int64
	CoordinatorEpoch int32
}

// ActiveProducers are the producers that have not expired at now (Unix
// milliseconds), by id.
func (s *State) ActiveProducers(now int64) []ActiveProducer {
	list := make([]ActiveProducer, 0, len(s.producers.byID))
	for id := range s.producers.byID {
		p := s.producers.get(now, id)
		if p == nil {
			continue
		}
		a := ActiveProducer{
			ID: id, Epoch: p.epoch, LastSequence: -1, LastTimestamp: -1, Transaction: p.first, CoordinatorEpoch: -1,
		}
		if p.n > 0 {
			b := p.newest()
			a.LastSequence, a.LastTimestamp = nextSequence(b.seq, b.count-1), b.timestamp
		}
		if p.transactional() {
			a.CoordinatorEpoch = p.number.Epoch
		}
		list = append(list, a)
	}
	slices.SortFunc(list, func(a, b ActiveProducer) int { return cmp.Compare(a.ID, b.ID) })
	return list
}
