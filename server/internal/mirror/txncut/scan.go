package txncut

import (
	"slices"

	"github.com/chroniklog/chronik/server/txn"
	"github.com/chroniklog/chronik/storage/record"
)

// maxProducer excludes the producer ids of restored transactions, which no coordinator knows.
const maxProducer = 1 << 61

// Excluded has, by producer, the offset from which its batches in a partition are set aside. A producer's
// transactions follow one another, so none after an excluded transaction is included.
type Excluded map[int64]int64

// Has reports whether a batch is set aside.
func (x Excluded) Has(h *record.Header) bool {
	from, found := x[h.ProducerID]
	return found && h.BaseOffset >= from
}

// Scan reads the end of one partition. Every transaction with records before its first batch must be included.
type Scan struct {
	Partition txn.Partition
	Decisions Decisions
	producers map[int64]*tail
}

// tail describes a producer's records after its last included commit marker.
type tail struct {
	first, records int64
	number         int64 // of its last commit marker
	stamped        bool
}

// Visit takes the batches in the order of their offsets.
func (s *Scan) Visit(h *record.Header) {
	stamped := h.BaseSequence == record.NoSequence
	if h.ProducerID < 0 || h.ProducerID >= maxProducer || h.Control() || h.Count == 0 && !stamped {
		return
	}
	if s.producers == nil {
		s.producers = map[int64]*tail{}
	}
	t := s.producers[h.ProducerID]
	if t == nil {
		t = &tail{}
		s.producers[h.ProducerID] = t
	}
	t.stamped = t.stamped || stamped
	if h.Count == 0 {
		t.number = h.BaseTimestamp
		if t.number <= s.Decisions[h.ProducerID].Number {
			t.records = 0
		}
		return
	}
	if t.records == 0 {
		t.first = h.BaseOffset
	}
	t.records += int64(h.Count)
}

// Result returns the batches to set aside, and the number of their records.
func (s *Scan) Result() (excluded Excluded, records int64) {
	excluded = Excluded{}
	for producer, t := range s.producers {
		// The source's compaction makes committed batches look idempotent, so one stamp or a decision identifies the producer.
		d, decided := s.Decisions[producer]
		if !t.stamped && !decided {
			continue
		}
		// Until the marker of a committing transaction is copied, the producer's last records are from that transaction.
		if t.records > 0 && (t.number >= d.Number || !slices.Contains(d.Committing, s.Partition)) {
			excluded[producer] = t.first
			records += t.records
		}
	}
	return excluded, records
}
