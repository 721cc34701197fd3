package partition

import (
	"cmp"
	"slices"

	"github.com/chroniklog/chronik/storage/record"
)

// Transaction identifies the transaction that a batch belongs to.
type Transaction struct {
	ID string // the producer's transactional id
	// Number is nil until the coordinator confirms that the transaction is open and includes this partition.
	// The coordinator numbers its commit and abort decisions, and confirms with the latest number. If the
	// partition has a marker of this producer with a higher number, the confirmation is stale.
	Number *record.TxnNumber
	// Fresh is set if the producer uses a new epoch for each transaction (KIP-890). The
	// transaction's first batch on this partition must then have sequence 0.
	Fresh bool
}

// beginTxn opens a transaction for p at offset first, unless p already has one open.
func (s *State) beginTxn(p *producer, first int64) {
	if p.txnFirst == NoOffset {
		p.txnFirst = first
		s.undecided, _ = addPending(s.undecided, pendingTxn{producer: p.id, first: first, marker: NoOffset, since: p.lastActive})
		if s.keys.active {
			s.keys.txns.begin(p.id, first, first)
		}
	}
}

// endTxn applies the commit or abort marker at the given offset.
func (s *State) endTxn(now int64, m *record.Marker, offset int64) {
	p := s.producers.markActive(now, m.ProducerID, m.ProducerEpoch)
	if p.txnFirst != NoOffset {
		endPending(s.undecided, p.txnFirst, offset)
		p.txnFirst = NoOffset
	}
	if m.Number.Compare(p.markerNumber) > 0 {
		p.markerNumber = m.Number
	}
	p.markerEnd = offset + 1
	if s.keys.active {
		s.keys.decide(p.id, offset, m.Commit)
	}
}

// LastStable returns the last stable offset, below which every transaction is decided and
// replicated. read_committed consumers read up to it.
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

// Undecided reports whether a transaction that began below offset is still open, or has a marker
// that the high watermark has not passed yet.
func (s *State) Undecided(offset int64) bool {
	s.LastStable()
	return len(s.undecided) > 0 && s.undecided[0].first < offset
}

// checkTransaction checks a batch against its producer's transaction state. The first batch of a
// transaction needs the coordinator's confirmation.
func (s *State) checkTransaction(a *BatchAppend) Verdict {
	p := s.producers.byID[a.Header.ProducerID]
	open := p != nil && p.txnFirst != NoOffset
	switch t := a.Transaction; {
	case t == nil && open:
		return reject(ErrInTransaction, p.txnFirst+1)
	case t == nil || open && p.epoch == a.Header.ProducerEpoch:
		return Verdict{}
	case s.mutation.AnyTransaction:
	case t.Number == nil || p != nil && t.Number.Compare(p.markerNumber) < 0:
		// There is no confirmation yet, or it predates the producer's last marker, so the
		// transaction may already have ended.
		return Verdict{NeedCoordinator: true}
	case t.Fresh && a.Header.BaseSequence > 0 && (p == nil || p.n == 0):
		return reject(&SequenceGapError{Expected: 0, Got: a.Header.BaseSequence}, 0)
	}
	return Verdict{}
}

// Orphan returns an abort marker if the producer of batch a has left a transaction open in an earlier producer
// epoch. No coordinator tracks that transaction any more, so nothing else would end it. The caller writes the
// marker before the batch, which must have passed CheckBatch. ok is false if no marker is needed.
func (s *State) Orphan(a *BatchAppend) (m record.Marker, ok bool) {
	p := s.producers.byID[a.Header.ProducerID]
	if a.Transaction == nil || a.Transaction.Number == nil || p == nil || p.txnFirst == NoOffset || p.epoch >= a.Header.ProducerEpoch {
		return m, false
	}
	return record.Marker{ProducerID: p.id, ProducerEpoch: a.Header.ProducerEpoch, Number: *a.Transaction.Number}, true
}

// CheckMarker decides whether a commit or abort marker must be written. A marker whose number is not
// above that of the producer's last marker is late or repeated, and is acknowledged as a duplicate. A
// marker is never rejected for its content, because the coordinator retries until it succeeds.
func (s *State) CheckMarker(m *record.Marker) Verdict {
	if err := s.checkLeader(0); err != nil {
		return reject(err, 0)
	}
	if err := s.checkMinISR(AcksAll); err != nil {
		return reject(err, 0)
	}
	p := s.producers.byID[m.ProducerID]
	switch {
	case (s.cfg.Mirrored || s.cfg.ReadOnly) && (p == nil || p.txnFirst == NoOffset): // the marker would take an offset of the source
		return Verdict{Duplicate: true}
	case p == nil:
	case m.Number.Compare(p.markerNumber) <= 0 && !s.mutation.AnyMarker:
		return Verdict{Duplicate: true, Answer: Appended{Offset: p.markerEnd - 1, Duplicate: true}, Cites: p.markerEnd}
	case p.txnFirst != NoOffset && p.epoch > m.TransactionEpoch: // a failover lost m; a later transaction is open
		return Verdict{Duplicate: true, Cites: p.txnFirst}
	}
	return Verdict{}
}

// StageMarker assigns the next offset to a marker that passed CheckMarker, and ends the producer's
// transaction. It fills in m.First and m.Stable, and may adjust m.ProducerEpoch and m.Commit.
func (s *State) StageMarker(now int64, m *record.Marker) (offset int64) {
	offset = s.end
	s.end++
	m.First = offset
	if p := s.producers.byID[m.ProducerID]; p != nil {
		m.ProducerEpoch = max(m.ProducerEpoch, p.epoch)
		if p.txnFirst != NoOffset {
			m.First = p.txnFirst
			// Open records from another epoch belong to an earlier transaction and must be aborted.
			m.Commit = m.Commit && p.epoch == m.TransactionEpoch
		}
	}
	s.endTxn(now, m, offset)
	m.Stable = offset + 1
	if i, _ := oldestOpen(s.undecided); i < len(s.undecided) {
		m.Stable = s.undecided[i].first
	}
	return offset
}

// Abandoned returns an abort marker for a transaction that no coordinator tracks, identified by its
// producer and first offset. ok is false if that transaction is no longer open.
func (s *State) Abandoned(producer, first int64) (m record.Marker, ok bool) {
	p := s.producers.byID[producer]
	if p == nil || p.txnFirst == NoOffset || p.txnFirst != first {
		return m, false
	}
	return record.Marker{
		ProducerID: producer, ProducerEpoch: p.epoch, TransactionEpoch: p.epoch, Number: p.markerNumber, CoordinatorEpoch: -1,
	}, true
}

// OpenTransaction is a transaction that has written here and has not ended.
type OpenTransaction struct {
	ProducerID int64
	Epoch      int16
	First      int64 // offset of its first record
	Since      int64 // when it began or this node replayed it, in Unix milliseconds
}

// OpenTransactions returns up to limit of the oldest open transactions, sorted by first offset.
func (s *State) OpenTransactions(limit int) (list []OpenTransaction) {
	for i, _ := oldestOpen(s.undecided); i < len(s.undecided) && len(list) < limit; i++ {
		if x := &s.undecided[i]; x.marker == NoOffset {
			epoch := s.producers.byID[x.producer].epoch
			list = append(list, OpenTransaction{ProducerID: x.producer, Epoch: epoch, First: x.first, Since: x.since})
		}
	}
	return list
}

// restoreUndecided rebuilds s.undecided from the producers' open transactions. It reports whether their
// first offsets are distinct and below the log end, which the binary search in that list relies on.
func (s *State) restoreUndecided() bool {
	for id, p := range s.producers.byID {
		if p.txnFirst != NoOffset {
			s.undecided = append(s.undecided, pendingTxn{producer: id, first: p.txnFirst, marker: NoOffset, since: p.lastActive})
		}
	}
	slices.SortFunc(s.undecided, func(a, b pendingTxn) int { return cmp.Compare(a.first, b.first) })
	next := s.end
	for _, x := range slices.Backward(s.undecided) {
		if x.first >= next {
			return false
		}
		next = x.first
	}
	return true
}

// txnLingerMs is how long a transactional producer is protected from eviction after its last batch
// or marker, because a delayed request of that producer may still be in flight.
const txnLingerMs = 15 * 60 * 1000

// pinned reports whether the producer must not be evicted at time now.
func (p *producer) pinned(now int64) bool {
	return p.txnFirst != NoOffset || p.transactional() && p.lastActive > now-txnLingerMs
}

// transactional reports whether this partition has seen a transaction marker of the producer.
func (p *producer) transactional() bool { return p.markerNumber != (record.TxnNumber{}) }
