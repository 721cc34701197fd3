package backup

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/record"
)

// producer is what a partition knows about a transactional producer.
type producer struct {
	open   bool
	epoch  int16            // of the open transaction
	first  int64            // offset of its first record
	number record.TxnNumber // of the last marker
}

// producers are the transactional producers of a partition at one offset, by id.
type producers map[int64]producer

// producersOf decodes a partition snapshot and returns the offset that it is valid for.
func producersOf(state []byte) (ps producers, offset int64, err error) {
	ps = producers{}
	if len(state) == 0 || state[0] == 1 { // version 1 is written if there are no transactions
		return ps, 0, nil
	}
	st := partition.New(0, partition.DefaultConfig(), partition.Limits{Producers: math.MaxInt32})
	if err := st.RestoreWith(state, nil); err != nil {
		return nil, 0, fmt.Errorf("decode the partition's state: %w", err)
	}
	for id, number := range st.LastMarkers() {
		ps[id] = producer{number: number}
	}
	for _, o := range st.OpenTransactions(math.MaxInt) {
		ps[o.ProducerID] = producer{open: true, epoch: o.Epoch, first: o.First, number: ps[o.ProducerID].number}
	}
	return ps, st.End(), nil
}

// lastStable returns where the first open transaction begins, or limit if that is lower.
func (ps producers) lastStable(limit int64) int64 {
	for _, p := range ps {
		if p.open {
			limit = min(limit, p.first)
		}
	}
	return limit
}

// apply takes the next batch of the partition.
func (ps producers) apply(batch []byte, h *record.Header) error {
	if !h.Transactional() {
		return nil
	}
	p := ps[h.ProducerID]
	switch m, marker, err := record.ParseMarker(batch); {
	case err != nil:
		return fmt.Errorf("marker at %d: %w", h.BaseOffset, err)
	case marker:
		p.open = false
		if m.Number.Compare(p.number) > 0 {
			p.number = m.Number
		}
	case !p.open:
		p.open, p.epoch, p.first = true, h.ProducerEpoch, h.BaseOffset
	}
	ps[h.ProducerID] = p
	return nil
}

// endings returns marker batches, from offset on, for open transactions. decide
// completes the marker of a transaction, or returns false to leave it open.
func (ps producers) endings(offset int64, leaderEpoch int32, ts int64, decide func(*record.Marker) bool) (batches [][]byte) {
	var open []record.Marker
	for id, p := range ps {
		if p.open {
			open = append(open, record.Marker{
				ProducerID: id, ProducerEpoch: p.epoch, First: p.first, Number: p.number, CoordinatorEpoch: -1,
			})
		}
	}
	slices.SortFunc(open, func(a, b record.Marker) int { return cmp.Compare(a.First, b.First) })
	stable := int64(math.MaxInt64) // where the first transaction that stays open begins
	for i := range open {
		m := &open[i]
		if !decide(m) {
			stable = min(stable, m.First)
			continue
		}
		m.Stable = min(stable, offset+1)
		if i+1 < len(open) {
			m.Stable = min(m.Stable, open[i+1].First)
		}
		batch := m.Batch(ts)
		record.Place(batch, offset, leaderEpoch)
		batches = append(batches, batch)
		offset++
	}
	return batches
}

// commit appends commit markers for open transactions, given by producer id.
func (l *logTaking) commit(numbers map[int64]record.TxnNumber) error {
	markers := l.producers.endings(l.log.End, l.log.LeaderEpoch, l.t.m.Began.UnixMilli(), func(m *record.Marker) bool {
		m.Number, m.Commit = numbers[m.ProducerID]
		return m.Commit
	})
	for _, batch := range markers {
		l.log.End++
		if err := l.write(batch, l.log.End); err != nil {
			return err
		}
	}
	return nil
}
