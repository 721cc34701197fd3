package partition

import (
	"cmp"
	"slices"

	"github.com/chroniklog/chronik/storage/record"
)

// Transaction goes with a batch of a transactional producer.
type Transaction struct {
	ID string // the producer's transactional id
	// Number is that of the last end that the coordinator had decided on when it
	// said that the transaction is open and has this partition; nil: it was not
	// asked yet.
	Number *record.TxnNumber
	// Fresh: each transaction has an epoch of its own (KIP-890), so its first
	// batch here has sequence 0.
	Fresh bool
}

// begun notes the first record of a producer's transaction.
func (s *State) begun(p *producer, first int64) {
	if p.first == NoOffset {
		p.first = first
		s.undecided, _ = addPending(s.undecided, pending{producer: p.id, first: first, marker: NoOffset, since: p.seen})
		if s.keys.active {
			s.keys.txns.begin(p.id, first, first)
		}
	}
}

// ended takes a marker that stands at an offset.
func (s *State) ended(now int64, m *record.Marker, offset int64) {
	p := s.producers.touch(now, m.ProducerID, m.ProducerEpoch)
	if p.first != NoOffset {
		endPending(s.undecided, p.first, offset)
		p.first = NoOffset
	}
	if m.Number.Compare(p.number) > 0 {
		p.number = m.Number
	}
	p.decided = offset + 1
	if s.keys.active {
		s.keys.decide(p.id, offset, m.Commit)
	}
}

// LastStable is the first offset whose fate may still change: readers of
// committed records see what is below.
func (s *State) LastStable() int64 {
	for len(s.undecided) > 0 && s.undecided[0].marker >= 0 && s.undecided[0].marker < s.hw {
		if s.undecided = s.undecided[1:]; len(s.undecided) == 0 {
			s.undecided = nil // releases the array, which a replay may have made large
		}
	}
	if len(s.undecided) == 0 || s.mutation.Undecided {
		return s.hw
	}
	return max(min(s.hw, s.undecided[0].first), s.logStart)
}

// Undecided tells whether a transaction that began below offset is not decided, as
// far as committed.
func (s *State) Undecided(offset int64) bool {
	s.LastStable()
	return len(s.undecided) > 0 && s.undecided[0].first < offset
}

// checkTransaction decides on what a batch is in: its producer's transaction, or
// none.
func (s *State) checkTransaction(a *BatchAppend) Verdict {
	p := s.producers.byID[a.Header.ProducerID]
	open := p != nil && p.first != NoOffset
	switch t := a.Transaction; {
	case t == nil && open:
		return refuse(ErrInTransaction, p.first+1)
	case t == nil || open && p.epoch == a.Header.ProducerEpoch:
		return Verdict{}
	case s.mutation.AnyTransaction:
	case t.Number == nil || p != nil && t.Number.Compare(p.number) < 0:
		// Not asked, or answered before an end that came meanwhile: the transaction
		// may be over.
		return Verdict{NeedCoordinator: true}
	case t.Fresh && a.Header.BaseSequence > 0 && (p == nil || p.n == 0):
		return refuse(&SequenceGapError{Expected: 0, Got: a.Header.BaseSequence}, 0)
	}
	return Verdict{}
}

// Orphan is the marker that has to stand before a batch that was let pass: its
// producer has left an earlier transaction open here, of which no coordinator
// knows any more. ok is false if there is none.
func (s *State) Orphan(a *BatchAppend) (m record.Marker, ok bool) {
	p := s.producers.byID[a.Header.ProducerID]
	if a.Transaction == nil || a.Transaction.Number == nil || p == nil || p.first == NoOffset || p.epoch >= a.Header.ProducerEpoch {
		return m, false
	}
	return record.Marker{ProducerID: p.id, ProducerEpoch: a.Header.ProducerEpoch, Number: *a.Transaction.Number}, true
}

// CheckMarker decides on the marker of a transaction's end. One that was decided
// before the last one here, or is that, comes late or again: it has been taken,
// once the watermark has passed the last one. Nothing else is refused, for a
// coordinator asks until it hears that the marker is there.
func (s *State) CheckMarker(m *record.Marker) Verdict {
	if err := s.accepts(0); err != nil {
		return refuse(err, 0)
	}
	if err := s.enoughReplicas(AcksAll); err != nil {
		return refuse(err, 0)
	}
	p := s.producers.byID[m.ProducerID]
	switch {
	case p == nil:
	case m.Number.Compare(p.number) <= 0 && !s.mutation.AnyMarker:
		return Verdict{Duplicate: true, Answer: Appended{Offset: p.decided - 1, Duplicate: true}, Cites: p.decided}
	case p.first != NoOffset && p.epoch > m.TransactionEpoch: // the next transaction, after an election that lost the marker
		return Verdict{Duplicate: true, Cites: p.first}
	}
	return Verdict{}
}

// StageMarker gives a marker that was let pass its offset, and tells it what it
// ends.
func (s *State) StageMarker(now int64, m *record.Marker) (offset int64) {
	offset = s.end
	s.end++
	m.First = offset
	if p := s.producers.byID[m.ProducerID]; p != nil {
		m.ProducerEpoch = max(m.ProducerEpoch, p.epoch)
		if p.first != NoOffset {
			m.First = p.first
			// What is open here is of an earlier transaction: this one wrote nothing.
			m.Commit = m.Commit && p.epoch == m.TransactionEpoch
		}
	}
	s.ended(now, m, offset)
	m.Stable = offset + 1
	if i, _ := oldestOpen(s.undecided); i < len(s.undecided) {
		m.Stable = s.undecided[i].first
	}
	return offset
}

// Abandoned is the marker for what a producer has open since first, if it still has:
// no coordinator knows of it. ok is false if it has ended, or is another one.
func (s *State) Abandoned(producer, first int64) (m record.Marker, ok bool) {
	p := s.producers.byID[producer]
	if p == nil || p.first == NoOffset || p.first != first {
		return m, false
	}
	return record.Marker{
		ProducerID: producer, ProducerEpoch: p.epoch, TransactionEpoch: p.epoch, Number: p.number, CoordinatorEpoch: -1,
	}, true
}

// OpenTransaction is a transaction that has written here and has not ended.
type OpenTransaction struct {
	ProducerID int64
	Epoch      int16
	First      int64 // offset of its first record
	Since      int64 // when it began, or this node heard of it, Unix milliseconds
}

// OpenTransactions are those that began first, by their first offset.
func (s *State) OpenTransactions(limit int) (list []OpenTransaction) {
	for i, _ := oldestOpen(s.undecided); i < len(s.undecided) && len(list) < limit; i++ {
		if x := &s.undecided[i]; x.marker == NoOffset {
			epoch := s.producers.byID[x.producer].epoch
			list = append(list, OpenTransaction{ProducerID: x.producer, Epoch: epoch, First: x.first, Since: x.since})
		}
	}
	return list
}

// restoreUndecided makes the list of transactions from what producers have open. It
// reports whether their first offsets are distinct and below the log's end, which the
// search in the list relies on.
func (s *State) restoreUndecided() bool {
	for id, p := range s.producers.byID {
		if p.first != NoOffset {
			s.undecided = append(s.undecided, pending{producer: id, first: p.first, marker: NoOffset, since: p.seen})
		}
	}
	slices.SortFunc(s.undecided, func(a, b pending) int { return cmp.Compare(a.first, b.first) })
	next := s.end
	for _, x := range slices.Backward(s.undecided) {
		if x.first >= next {
			return false
		}
		next = x.first
	}
	return true
}

// lingers is how long a producer is remembered after a batch or marker of its
// transactions, however many there are: something of it may still be on its way.
const lingers = 15 * 60 * 1000

// held tells whether a producer must not be forgotten at now.
func (p *producer) held(now int64) bool {
	return p.first != NoOffset || p.transactional() && p.seen > now-lingers
}

// transactional tells whether a transaction of the producer has ended here.
func (p *producer) transactional() bool { return p.number != (record.TxnNumber{}) }
