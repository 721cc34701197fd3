package partition

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/chroniklog/chronik/storage/record"
)

// txnLog is a partition leader for transaction tests, together with the batches that it has appended.
type txnLog struct {
	t        *testing.T
	s        *State
	log      [][]byte
	ends     int64 // number of commits and aborts that the coordinator has decided
	confirms bool  // if set, write simulates the coordinator's confirmation that the transaction is open
}

func newTxnLog(t *testing.T) *txnLog {
	s := New(1, DefaultConfig(), Limits{})
	s.Apply(Leadership{Leader: 1, LeaderEpoch: 1, Replicas: []int32{1}, ISR: []int32{1}})
	return &txnLog{t: t, s: s, confirms: true}
}

func (l *txnLog) keep(b []byte, offset int64) {
	record.Place(b, offset, 1)
	l.log = append(l.log, b)
	l.s.Flushed(l.s.End())
}

// write checks and stages a transactional batch of one record. seq -1 means no sequence.
func (l *txnLog) write(producer int64, epoch int16, seq int32, fresh bool) Verdict {
	l.t.Helper()
	b := record.NewBuilder(record.CodecNone)
	b.SetProducer(producer, epoch, seq)
	b.SetTransactional()
	b.Append(1, []byte("k"), []byte("v"), nil)
	a := BatchAppend{Batch: b.Build(nil), Cond: NoConditions, Acks: AcksAll, Transaction: &Transaction{Fresh: fresh}}
	a.Header, _ = record.ParseHeader(a.Batch)
	v := l.s.CheckBatch(1, &a)
	if v.NeedCoordinator && l.confirms {
		a.Transaction.Number = &record.TxnNumber{Epoch: 1, Offset: l.ends}
		v = l.s.CheckBatch(1, &a)
	}
	if v.Final() {
		return v
	}
	if m, ok := l.s.Orphan(&a); ok {
		l.stage(m)
	}
	l.keep(a.Batch, l.s.StageBatch(1, &a.Header, 1, nil))
	return v
}

func (l *txnLog) stage(m record.Marker) {
	offset := l.s.StageMarker(1, &m)
	l.keep(m.Batch(1), offset)
}

// mark appends a commit or abort marker if CheckMarker allows it. number is the marker's position among
// the coordinator's decisions; 0 selects the next one.
func (l *txnLog) mark(producer int64, epoch, txnEpoch int16, commit bool, number int64) Verdict {
	l.t.Helper()
	if number == 0 {
		l.ends++
		number = l.ends
	}
	m := record.Marker{
		ProducerID: producer, ProducerEpoch: epoch, TransactionEpoch: txnEpoch, Commit: commit,
		Number: record.TxnNumber{Epoch: 1, Offset: number},
	}
	v := l.s.CheckMarker(&m)
	if !v.Final() {
		l.stage(m)
	}
	return v
}

func (l *txnLog) stable(want int64) {
	l.t.Helper()
	if got := l.s.LastStable(); got != want {
		l.t.Fatalf("the last stable offset is %d, want %d", got, want)
	}
}

func (l *txnLog) last() record.Marker {
	l.t.Helper()
	m, ok, err := record.ParseMarker(l.log[len(l.log)-1])
	if !ok || err != nil {
		l.t.Fatal("the last batch is no marker", err)
	}
	return m
}

// ActiveProducers reports no coordinator epoch until a transaction of the producer has ended.
func TestProducersWithTransactions(t *testing.T) {
	l := newTxnLog(t)
	look := func(began int64, coordinator int32) {
		t.Helper()
		list := l.s.ActiveProducers(1)
		if len(list) != 1 || list[0].Transaction != began || list[0].CoordinatorEpoch != coordinator {
			t.Errorf("%+v, want one that began at %d, and the coordinator's epoch %d", list, began, coordinator)
		}
	}
	l.write(7, 0, 0, true)
	look(0, -1)
	l.mark(7, 0, 0, true, 0)
	look(NoOffset, 1)
}

// When transactions overlap, the last stable offset stays at the first offset of the oldest one that is still open.
func TestLastStable(t *testing.T) {
	l := newTxnLog(t)
	l.write(1, 0, 0, false) // offset 0
	l.write(2, 0, 0, false) // offset 1
	l.stable(0)
	l.mark(2, 0, 0, true, 0) // offset 2
	l.stable(0)
	if m := l.last(); m.First != 1 || m.Stable != 0 {
		t.Fatalf("%+v", m)
	}
	l.write(2, 0, 1, false)   // offset 3
	l.mark(1, 0, 0, false, 0) // offset 4
	l.stable(3)
	if m := l.last(); m.First != 0 || m.Stable != 3 || m.Commit {
		t.Fatalf("%+v", m)
	}
	l.mark(3, 5, 5, true, 0) // offset 5: marker of a transaction that wrote nothing to this partition
	l.stable(3)
	if m := l.last(); m.First != 5 {
		t.Fatalf("%+v", m)
	}
	l.mark(2, 0, 0, true, 0) // offset 6
	l.stable(7)
	l.write(1, 0, 1, false)
	l.s.SetLogStart(8)
	l.stable(8)
}

// A marker takes effect for readers once it is below the high watermark, not when it is written.
func TestMarkerAboveTheWatermark(t *testing.T) {
	l := newTxnLog(t)
	l.write(1, 0, 0, false)
	m := record.Marker{ProducerID: 1, Commit: true, Number: record.TxnNumber{Epoch: 1, Offset: 1}}
	l.s.StageMarker(1, &m)
	l.stable(0)
	if v := l.s.CheckMarker(&m); !v.Duplicate || v.Cites != 2 {
		t.Fatalf("a repeated marker: %+v", v) // the original marker is not replicated yet and may be lost
	}
	l.s.Flushed(2)
	l.stable(2)
}

// A delayed batch, coordinator confirmation or marker of an ended transaction must not affect the producer's next one.
func TestLateMessages(t *testing.T) {
	l := newTxnLog(t)
	l.write(1, 0, 0, false)
	l.mark(1, 0, 0, false, 0)
	end := l.s.End()
	l.confirms = false
	if v := l.write(1, 0, 1, false); !v.NeedCoordinator {
		t.Fatalf("a batch after its transaction's abort: %+v", v)
	}
	l.confirms = true
	l.ends-- // simulate a confirmation that the coordinator gave before the abort
	if v := l.write(1, 0, 1, false); !v.NeedCoordinator {
		t.Fatalf("an old yes opens a transaction: %+v", v)
	}
	l.ends++
	if l.s.End() != end {
		t.Fatal("something was appended")
	}
	l.write(1, 0, 1, false) // the next transaction, with the same epoch
	for _, commit := range []bool{true, false} {
		if v := l.mark(1, 0, 0, commit, 1); !v.Duplicate || l.s.LastStable() != end {
			t.Fatalf("a late marker: %+v", v)
		}
	}
	l.mark(1, 1, 0, false, 0) // the coordinator aborts after a timeout, and bumps the producer epoch
	if v := l.write(1, 0, 2, false); !errors.Is(v.Err, ErrStaleEpoch) {
		t.Fatalf("a fenced producer: %+v", v)
	}
	if v := l.write(1, 1, 3, true); !errors.Is(v.Err, ErrSequenceGap) {
		t.Fatalf("a transaction that begins with its fourth record: %+v", v)
	}
	if v := l.write(1, 1, 0, true); v.Final() {
		t.Fatalf("%+v", v)
	}
}

// An open transaction that no coordinator tracks is aborted before the producer's next transaction,
// and never becomes visible.
func TestOrphan(t *testing.T) {
	l := newTxnLog(t)
	l.write(1, 0, 0, true) // offset 0
	l.write(1, 1, 0, true) // the new producer epoch aborts the open transaction with a marker at offset 1
	if m, ok, _ := record.ParseMarker(l.log[1]); !ok || m.Commit || m.First != 0 {
		t.Fatalf("%+v %v", m, ok)
	}
	l.stable(2)
	l.mark(1, 2, 1, true, 0)
	l.stable(4)

	l = newTxnLog(t)
	l.write(1, 0, 0, true)
	l.mark(1, 3, 2, true, 0) // commit marker of a later transaction, which wrote nothing to this partition
	if m := l.last(); m.Commit || m.First != 0 {
		t.Fatalf("an orphan was committed: %+v", m)
	}

	l.write(1, 3, 0, true) // offset 2
	if m, ok := l.s.Abandoned(1, 0); ok {
		t.Fatalf("the next transaction is taken for the one that was asked about: %+v", m)
	}
	if m, ok := l.s.Abandoned(1, 2); !ok || m.Commit {
		t.Fatalf("%+v %v", m, ok)
	}
}

func TestTransactionRefusals(t *testing.T) {
	l := newTxnLog(t)
	l.write(1, 0, 0, false)
	plain := BatchAppend{Cond: NoConditions, Acks: AcksAll}
	b := record.NewBuilder(record.CodecNone)
	b.SetProducer(1, 0, 1)
	b.Append(1, nil, []byte("v"), nil)
	plain.Batch = b.Build(nil)
	plain.Header, _ = record.ParseHeader(plain.Batch)
	if v := l.s.CheckBatch(1, &plain); !errors.Is(v.Err, ErrInTransaction) {
		t.Errorf("a plain batch within a transaction: %+v", v)
	}
	if v := l.s.CheckRecord(1, &RecordAppend{Acks: AcksAll, Cond: NoConditions, Producer: &ProducerSeq{ID: 1, Seq: 1}}, nil); !errors.Is(v.Err, ErrInTransaction) {
		t.Errorf("a plain record within a transaction: %+v", v)
	}
	plain.Transaction = &Transaction{}
	if v := l.s.CheckBatch(1, &plain); !errors.Is(v.Err, ErrTransactional) {
		t.Errorf("a plain batch of a transactional request: %+v", v)
	}
}

// The limit on tracked producers does not evict one whose transaction is open or has just ended, because a
// delayed request of that producer may still arrive.
func TestHeldProducers(t *testing.T) {
	l := newTxnLog(t)
	l.s.limits.Producers, l.s.producers.max = 3, 3
	l.write(1, 0, 0, false)
	l.write(2, 0, 0, false)
	l.mark(2, 0, 0, true, 0)
	for id := range int64(20) {
		b := ProducerSeq{ID: 100 + id}
		l.s.producers.put(2, &b, span{count: 1})
	}
	if l.s.producers.byID[1] == nil || l.s.producers.byID[2] == nil {
		t.Fatal("a producer with an open transaction, or one with a fresh marker, was forgotten")
	}
	if n := len(l.s.producers.byID); n > 4 {
		t.Fatalf("%d producers are remembered, the limit is 3", n)
	}
	l.s.producers.expire(1 << 60)
	if l.s.producers.byID[1] == nil || len(l.s.producers.byID) != 1 {
		t.Fatal("after a long time only the open transaction is to be known")
	}
}

// A follower, a restarted replica and a replica restored from a snapshot all reach the leader's state.
func TestReplayOfTransactions(t *testing.T) {
	for seed := range uint64(50) {
		random := rand.New(rand.NewPCG(seed, 2))
		l := newTxnLog(t)
		next := map[int64]int32{}
		var saved []byte
		at := 0
		for range 60 {
			id := random.Int64N(4)
			switch random.IntN(5) {
			case 0:
				l.mark(id, 0, 0, random.IntN(2) == 0, 0)
			case 1:
				l.write(id, 0, record.NoSequence, false)
			case 2:
				if random.IntN(4) == 0 {
					saved, at = l.s.Snapshot(1).Encode(), len(l.log)
				}
			default:
				if v := l.write(id, 0, next[id], false); !v.Final() {
					next[id]++
				}
			}
		}
		want := l.s.Snapshot(1).Encode()
		for _, from := range []int{0, at} {
			s := New(2, DefaultConfig(), Limits{})
			if from > 0 {
				if err := s.Restore(saved); err != nil {
					t.Fatal(err)
				}
			}
			var reader record.Reader
			for _, b := range l.log[from:] {
				h, err := record.ParseHeader(b)
				if err != nil {
					t.Fatal(err)
				}
				if err := s.Replay(1, b, &h, &reader, 1<<20); err != nil {
					t.Fatal(err)
				}
			}
			s.Apply(Leadership{Leader: 2, LeaderEpoch: 2, Replicas: []int32{2}, ISR: []int32{2}})
			s.Flushed(s.End())
			if got := s.Snapshot(1).Encode(); !bytes.Equal(got, want) || s.LastStable() != l.s.LastStable() {
				t.Fatalf("seed %d, from batch %d: the state is another one: stable %d, want %d", seed, from, s.LastStable(), l.s.LastStable())
			}
		}
	}
}

// Keys that a transaction writes become visible when it commits.
func TestKeysInTransactions(t *testing.T) {
	cfg := DefaultConfig()
	cfg.Compact = true
	l := newTxnLog(t)
	l.s.SetConfig(cfg)
	l.s.ActivateKeys()
	write := func(producer int64, key, value string) {
		t.Helper()
		h := record.Header{ProducerID: producer, Count: 1, BaseSequence: record.NoSequence}
		if producer >= 0 {
			h.Attributes = 1 << 4
		}
		l.s.StageBatch(1, &h, 1, []BatchKey{{Hash: HashKey([]byte(key)), Live: value != ""}})
		l.s.Flushed(l.s.End())
	}
	sees := func(key string, want int64) {
		t.Helper()
		if k, ok := l.s.LookupSettled(HashKey([]byte(key)), nil); !ok || k.Offset != want {
			t.Fatalf("%s was last written at %d, want %d", key, k.Offset, want)
		}
	}
	write(record.NoProducerID, "a", "1") // offset 0
	write(7, "a", "2")                   // offset 1
	write(7, "b", "2")                   // offset 2
	write(record.NoProducerID, "c", "1") // offset 3
	sees("a", 0)
	sees("b", NoOffset)
	sees("c", 3)
	if v := l.s.checkKey(&Conditions{ExpectOffset: NoOffset, IfKeyOffset: 0}, []byte("a"), nil); !errors.Is(v.Err, ErrKeyInTransaction) {
		t.Fatalf("a condition on what may yet be aborted: %+v", v)
	}
	l.mark(7, 0, 0, false, 0) // abort marker at offset 4
	sees("a", 0)
	sees("b", NoOffset)
	sees("c", 3)
	if v := l.s.checkKey(&Conditions{ExpectOffset: NoOffset, IfKeyOffset: 0}, []byte("a"), nil); v.Final() {
		t.Fatalf("%+v", v)
	}
	write(7, "a", "3") // offset 5
	l.mark(7, 0, 0, true, 0)
	sees("a", 5)

	// An open transaction does not block other writers.
	l.s.keys.max = 10
	write(7, "a", "4")
	for i := range 20 {
		write(record.NoProducerID, fmt.Sprint("k", i), "1")
		if err := l.s.checkCapacity(AcksAll); err != nil {
			t.Fatal(err)
		}
	}
	sees("k19", l.s.End()-1)
	if x := &l.s.keys; len(x.settled) > 10 || len(x.pending) > 0 {
		t.Fatalf("the index holds %d settled and %d staged keys, the limit is 10", len(x.settled), len(x.pending))
	}
}
