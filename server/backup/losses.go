package backup

import (
	"cmp"
	"context"
	"errors"
	"math"
	"os"
	"path/filepath"
	"time"

	"github.com/chroniklog/chronik/server/txn"
	"github.com/chroniklog/chronik/storage/record"
)

// clockSkew is how far the clocks of two nodes are assumed to differ at most, in milliseconds.
const clockSkew = int64(time.Minute / time.Millisecond)

// losses finds the committed transactions of which the surviving copies have only
// a part. A copy can't be extended, so those are aborted instead. Retention and
// compaction also remove markers, so a missing one counts only with evidence that it
// never arrived.
type losses struct {
	t         *taking
	aborted   map[decision]bool
	producers map[int64]bool  // of the aborted ones
	ends      map[int64]int64 // where the copy of each producer's coordinator log ends
	intact    int64           // from this offset on, no coordinator log lacks a record
	since     int64           // when the transaction log was created; older markers were restored
}

// replicaCopy is what was seen in a node's own copy of a partition.
type replicaCopy struct {
	oldest, newest int64 // timestamps of its markers; 0: it has none
	behind         bool  // it lacks the marker of a transaction that was completed
}

func (l *logTaking) observeCopy(batch []byte, h *record.Header) error {
	if c := &l.copy; h.Transactional() && h.Control() {
		c.oldest = cmp.Or(c.oldest, h.MaxTimestamp)
		c.newest = h.MaxTimestamp
	}
	return l.producers.apply(batch, h)
}

// findLosses also commits the decided transactions whose markers were still being written.
func (t *taking) findLosses() (*losses, error) {
	s := &losses{t: t, aborted: map[decision]bool{}, producers: map[int64]bool{}, ends: map[int64]int64{}, intact: math.MaxInt64}
	topic := t.byName[transactionsTopic]
	if topic == nil {
		return s, nil
	}
	s.intact, s.since = 0, topic.CreatedAt.UnixMilli()
	var unmarked []*txn.Txn
	for _, l := range topic.logs {
		if s.intact = max(s.intact, l.gap); l.from == nil {
			s.intact = math.MaxInt64
		}
		completed := map[string]*txn.Txn{} // the last commit of each id, until its next transaction begins
		err := l.scan(func(batch []byte, h *record.Header) error {
			return eachEntry(batch, h, func(e *txn.Entry, _ *record.Record) {
				if e.Txn == nil {
					return
				}
				if x := completed[e.ID]; x != nil && !e.Txn.State.Idle() {
					s.checkCompleted(x, false)
					delete(completed, e.ID)
				}
				s.ends[e.Txn.Producer.ID] = l.log.End
				switch last := l.unfinished[e.ID]; {
				case e.Txn.State != txn.PrepareCommit:
				case last != nil && last.Number == e.Txn.Number:
					unmarked = append(unmarked, e.Txn)
				default:
					completed[e.ID] = e.Txn
				}
			})
		})
		if err != nil {
			return nil, err
		}
		for _, x := range completed {
			s.checkCompleted(x, true)
		}
	}
	return s, s.commit(unmarked)
}

// lacking returns the copies that never received the transaction's marker. last: its
// producer has begun no other since.
func (s *losses) lacking(x *txn.Txn, last bool) (logs []*logTaking) {
	for _, p := range x.Partitions {
		l := s.t.log(p.Topic, p.Partition)
		if l == nil || l.from == nil || x.Changed < s.t.byName[p.Topic].CreatedAt.UnixMilli() {
			continue // the whole partition is gone
		}
		// Logs lose their oldest batches first: if something older is there, the marker was not removed.
		known, epoch := l.producers[x.Producer.ID], x.Marker().TransactionEpoch
		// An open batch may be of a later transaction. With the classic protocol that has the same epoch.
		open := known.open && (last || known.epoch < epoch || known.epoch == epoch && x.V2)
		older := open || known.number != (record.TxnNumber{}) || l.gap == 0 || l.copy.oldest != 0 && l.copy.oldest < x.Changed-clockSkew
		if older && known.number.Compare(x.Number) < 0 {
			logs = append(logs, l)
		}
	}
	return logs
}

// checkCompleted aborts a transaction whose markers were all written if a copy ends before one.
func (s *losses) checkCompleted(x *txn.Txn, last bool) {
	for _, l := range s.lacking(x, last) {
		if l.copy.newest < x.Changed+clockSkew { // otherwise an unclean election lost it long ago
			l.copy.behind = true
			s.abort(decisionOf(x))
		}
	}
}

// commit writes the missing markers of decided transactions whose records are all there.
func (s *losses) commit(unmarked []*txn.Txn) error {
	markers := map[*logTaking]map[int64]record.TxnNumber{}
	for _, x := range unmarked {
		for _, l := range s.lacking(x, true) {
			if p := l.producers[x.Producer.ID]; l.copy.behind || !p.open || p.epoch != x.Marker().TransactionEpoch {
				s.abort(decisionOf(x))
				continue
			}
			if markers[l] == nil {
				markers[l] = map[int64]record.TxnNumber{}
			}
			markers[l][x.Producer.ID] = x.Number
		}
	}
	for l, numbers := range markers { // rewrite changes those of aborted transactions, as it does all others
		if err := errors.Join(l.commit(numbers), l.out.suspend()); err != nil {
			return err
		}
	}
	return nil
}

func (s *losses) abort(d decision) { s.aborted[d], s.producers[d.producer] = true, true }

// lost reports whether a commit marker with timestamp ts must become an abort marker.
// That includes transactions that are newer than the copy of their coordinator's log:
// neither their partitions nor their request ids are known.
func (s *losses) lost(m *record.Marker, ts int64) bool {
	if s.aborted[decision{m.ProducerID, m.Number}] {
		return true
	}
	if end, known := s.ends[m.ProducerID]; known {
		return m.Number.Offset > end
	}
	return m.Number.Offset > s.intact && ts >= s.since
}

// affects reports whether a log may have the marker of a lost transaction.
func (s *losses) affects(l *logTaking) bool {
	for id, p := range l.producers {
		if s.producers[id] || s.lost(&record.Marker{ProducerID: id, Number: p.number}, l.copy.newest) {
			return true
		}
	}
	return false
}

// rewrite replaces the commit markers of lost transactions. Their records stay in the log.
func (s *losses) rewrite(ctx context.Context, l *logTaking) error {
	if l.out == nil || !s.affects(l) {
		return nil
	}
	old := &logTaking{t: l.t, log: l.log, temp: l.log.name("old"), out: l.out}
	if err := os.Rename(filepath.Join(l.t.dir, l.file()), filepath.Join(l.t.dir, old.file())); err != nil {
		return err
	}
	l.out = nil
	if err := l.open(); err != nil {
		return err
	}
	err := old.scan(func(batch []byte, h *record.Header) error {
		if m, marker, _ := record.ParseMarker(batch); marker && m.Commit && s.lost(&m, h.MaxTimestamp) { // observeCopy has parsed it
			s.abort(decision{m.ProducerID, m.Number})
			m.Commit = false
			batch = m.Batch(h.MaxTimestamp)
			record.Place(batch, h.BaseOffset, h.LeaderEpoch)
		}
		_, err := l.out.Write(batch)
		return errors.Join(err, context.Cause(ctx))
	})
	return errors.Join(err, l.out.suspend(), old.discard())
}
