package partition

import (
	"cmp"
	"math"
	"slices"

	"github.com/chroniklog/chronik/storage/record"
)

// windowBatches is the number of recent batches that are kept per producer to detect duplicates.
// KIP-98 allows that many requests in flight.
const windowBatches = 5

// span is the sequence and offset range of an appended batch.
type span struct {
	seq       int32 // sequence of its first record
	count     int32
	base      int64 // offset of its first record
	timestamp int64 // largest timestamp of its records
}

func (s *span) last() int64 { return s.base + int64(s.count) - 1 }

// producer is the state of one idempotent producer. Its window is a ring buffer of its most recent
// batches, all from the same epoch.
type producer struct {
	id           int64
	epoch        int16
	n, head      uint8 // number of batches in window, and index of the oldest
	origin       int32 // first sequence of its current run of gapless batches; 0 after a snapshot restore
	window       [windowBatches]span
	lastActive   int64            // upper bound of the time of its last batch or marker, in Unix milliseconds
	txnFirst     int64            // first offset of its open transaction, or NoOffset
	markerNumber record.TxnNumber // the coordinator's number for its last commit or abort marker, or zero
	markerEnd    int64            // offset after that marker
	prev, next   *producer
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

// wasAppended reports whether the producer has appended the sequence number (expected - behind). A producer
// may start at any sequence, so a sequence below the expected one is not necessarily a duplicate.
func (p *producer) wasAppended(expected, behind int32) bool {
	origin := p.origin
	if p.n < windowBatches {
		origin = p.at(0).seq
	} else if origin == 0 {
		return true
	}
	return behind <= (expected-origin)&math.MaxInt32
}

// producers holds all producer states in an LRU list. root.next has been idle longest.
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

// get returns the producer with the given id, or nil if it is unknown or has expired.
func (ps *producers) get(now, id int64) *producer {
	p := ps.byID[id]
	if p == nil || p.txnFirst == NoOffset && p.lastActive <= now-ps.idle {
		return nil
	}
	return p
}

// put adds a batch to the producer's window of recent batches, and reports whether that evicted the oldest
// batch. It does not remove idle producers, because now may come from a wrong clock.
func (ps *producers) put(now int64, seq *ProducerSeq, s span) (p *producer, evicted bool) {
	p = ps.markActive(now, seq.ID, seq.Epoch)
	if p.n > 0 && seq.Seq != nextSequence(p.newest().seq, p.newest().count) {
		p.n, p.head = 0, 0 // a gap means that the leader had expired or evicted the producer
	}
	s.seq, evicted = seq.Seq, p.n == windowBatches
	p.push(s)
	return p, evicted
}

// append is like put, but also tracks the sequence at which the producer started. It is used for
// batches from the log, whereas a snapshot restore uses put.
func (ps *producers) append(now int64, seq *ProducerSeq, s span) {
	if p, evicted := ps.put(now, seq, s); !evicted {
		p.origin = p.at(0).seq
	}
}

// markActive returns a producer's state, creating it if needed, and makes it the most recently used. If
// the producer epoch has changed, it clears the producer's recent batches.
func (ps *producers) markActive(now, id int64, epoch int16) *producer {
	p := ps.byID[id]
	if p == nil {
		p = &producer{id: id, epoch: epoch, txnFirst: NoOffset}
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
	p.lastActive = now
	p.link(ps.root)
	if len(ps.byID) > ps.max {
		ps.evict(now)
	}
	return p
}

// evictTries is the maximum number of producers that one call of evict examines.
const evictTries = 8

// evict removes the longest-idle producer that has no open or recently ended transaction. If it finds none
// among evictTries producers, it removes nothing, and the number of producers exceeds the limit.
func (ps *producers) evict(now int64) {
	p := ps.root.next
	for n := 0; n < evictTries && p != ps.root.prev; n++ {
		if !p.pinned(now) {
			ps.remove(p)
			return
		}
		p = p.next
	}
}

// expire removes the producers that have been idle for too long and have no open transaction.
func (ps *producers) expire(now int64) {
	for p := ps.root.next; p != ps.root; {
		next := p.next
		if p.txnFirst == NoOffset && p.lastActive <= now-ps.idle {
			ps.remove(p)
		}
		p = next
	}
	if len(ps.byID) == 0 {
		ps.byID = nil // a map keeps its capacity
	}
}

// ExpireProducers frees the producers that have expired at now, a lower bound of the time in Unix milliseconds.
func (s *State) ExpireProducers(now int64) { s.producers.expire(now) }

// producerBytes is the memory of a producer, including its entry in the map.
const producerBytes = 240

// ProducerBytes estimates the memory of the producer states.
func (s *State) ProducerBytes() int64 { return int64(len(s.producers.byID)) * producerBytes }

// GrowsWithProducer reports whether an append of the producer would add a state, rather than update or replace one.
func (s *State) GrowsWithProducer(id int64) bool {
	return s.producers.byID[id] == nil && len(s.producers.byID) != s.producers.max
}

func (ps *producers) remove(p *producer) {
	p.unlink()
	delete(ps.byID, p.id)
}

func (p *producer) unlink() { p.prev.next, p.next.prev = p.next, p.prev }

// link inserts p at the most recently used end of the list.
func (p *producer) link(root *producer) {
	p.prev, p.next = root.prev, root
	root.prev.next, root.prev = p, p
}

// checkSequence validates count records starting at seq (KIP-98). An unknown producer may start at any
// sequence, because its state may have expired. However, it must not skip an append that this node has
// recently rejected. The argument rejected is the earliest such append, or nil.
func (s *State) checkSequence(now int64, seq *ProducerSeq, count int32, rejected *ProducerSeq) Verdict {
	p := s.producers.get(now, seq.ID)
	if p == nil {
		return checkFirstSequence(seq, rejected)
	}
	cites := p.markerEnd
	if p.n > 0 {
		cites = max(cites, p.newest().last()+1)
	}
	switch {
	case seq.Epoch < p.epoch:
		return reject(ErrStaleEpoch, cites)
	case p.n == 0 || seq.Seq == record.NoSequence:
		return checkFirstSequence(seq, rejected)
	case seq.Epoch > p.epoch:
		if seq.Seq != 0 {
			return reject(&SequenceGapError{Expected: 0, Got: seq.Seq, Retriable: seq.behind(rejected)}, cites)
		}
		return Verdict{}
	}
	for i := range p.n {
		if b := p.at(i); b.seq == seq.Seq && b.count == count {
			return Verdict{Duplicate: true, Answer: s.duplicateResult(b), Cites: b.last() + 1}
		}
	}
	newest := p.newest()
	expected := nextSequence(newest.seq, newest.count)
	if seq.Seq == expected {
		return Verdict{}
	}
	if behind := (expected - seq.Seq) & math.MaxInt32; behind < 1<<30 && count <= behind && p.wasAppended(expected, behind) {
		return reject(ErrDuplicateSequence, cites)
	}
	return reject(&SequenceGapError{Expected: expected, Got: seq.Seq, Retriable: seq.behind(rejected)}, cites)
}

// checkFirstSequence accepts any first sequence of a producer, unless it follows an append that was rejected.
func checkFirstSequence(seq, rejected *ProducerSeq) Verdict {
	if seq.behind(rejected) {
		return reject(&SequenceGapError{Expected: rejected.Seq, Got: seq.Seq, Retriable: true}, 0)
	}
	return Verdict{}
}

// behind reports whether s is a later sequence than that of a rejected append. It is false if rejected is nil.
func (s *ProducerSeq) behind(rejected *ProducerSeq) bool {
	return rejected != nil && s.Seq != record.NoSequence && s.Follows(rejected)
}

// Follows reports whether s comes after other in the same epoch. Sequences wrap at 2^31.
func (s *ProducerSeq) Follows(other *ProducerSeq) bool {
	ahead := (s.Seq - other.Seq) & math.MaxInt32
	return s.Epoch == other.Epoch && ahead > 0 && ahead < 1<<30
}

// duplicateResult returns the result for a retry of the already appended batch b.
func (s *State) duplicateResult(b *span) Appended {
	return Appended{
		Offset: b.base, LastOffset: b.last(), Timestamp: b.timestamp, Duplicate: true,
		LeaderEpoch: s.leaderEpoch, LogStart: s.logStart,
	}
}

// ActiveProducer describes an idempotent producer that the partition tracks.
type ActiveProducer struct {
	ID    int64
	Epoch int16
	// LastSequence is the sequence of the producer's last record. LastTimestamp is the largest
	// timestamp in its last batch, in Unix milliseconds.
	LastSequence  int32
	LastTimestamp int64
	// LastBatchOffset and LastBatchCount are the first offset and the number of records of that batch, or 0.
	LastBatchOffset int64
	LastBatchCount  int32
	// Transaction is the first offset of the producer's open transaction, or NoOffset.
	// CoordinatorEpoch is the coordinator epoch of its last transaction marker, or -1.
	Transaction      int64
	CoordinatorEpoch int32
}

// ActiveProducers returns the producers that have not expired at now (Unix milliseconds), sorted by id.
func (s *State) ActiveProducers(now int64) []ActiveProducer {
	list := make([]ActiveProducer, 0, len(s.producers.byID))
	for id := range s.producers.byID {
		p := s.producers.get(now, id)
		if p == nil {
			continue
		}
		a := ActiveProducer{
			ID: id, Epoch: p.epoch, LastSequence: -1, LastTimestamp: -1, Transaction: p.txnFirst, CoordinatorEpoch: -1,
		}
		if p.n > 0 {
			b := p.newest()
			a.LastSequence, a.LastTimestamp = nextSequence(b.seq, b.count-1), b.timestamp
			a.LastBatchOffset, a.LastBatchCount = b.base, b.count
		}
		if p.transactional() {
			a.CoordinatorEpoch = p.markerNumber.Epoch
		}
		list = append(list, a)
	}
	slices.SortFunc(list, func(a, b ActiveProducer) int { return cmp.Compare(a.ID, b.ID) })
	return list
}
