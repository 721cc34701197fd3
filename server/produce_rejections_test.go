package server

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/replica"
	"github.com/chroniklog/chronik/server/txn"
	"github.com/chroniklog/chronik/storage/plog"
	"github.com/chroniklog/chronik/storage/record"
)

// scriptedAdmissions responds to each admission with the next error of its channel.
type scriptedAdmissions struct {
	Coordinators
	results chan error
}

func (c scriptedAdmissions) Admit(context.Context, txn.Admission) (record.TxnNumber, error) {
	return record.TxnNumber{}, <-c.results
}

func sequencedBatch(t *testing.T, seq int32, in *partition.Transaction) partition.BatchAppend {
	t.Helper()
	b := record.NewBuilder(record.CodecNone)
	b.SetProducer(7, 0, seq)
	if in != nil {
		b.SetTransactional()
	}
	b.Append(time.Now().UnixMilli(), nil, []byte("v"), nil)
	batch := b.Build(nil)
	h, err := record.ParseHeader(batch)
	if err != nil {
		t.Fatal(err)
	}
	return partition.BatchAppend{Batch: batch, Header: h, Acks: partition.AcksAll, Cond: partition.NoConditions, Transaction: in}
}

// sequencedSender begins an append, and returns a function that waits for its result.
type sequencedSender func(seq int32, pin partition.Pin) func() (partition.Appended, error)

func awaitAppend(ctx context.Context, p *replica.Pending, err error) func() (partition.Appended, error) {
	return func() (partition.Appended, error) {
		if err != nil {
			return partition.Appended{}, err
		}
		return p.Wait(ctx)
	}
}

func batchSender(t *testing.T, b *Broker, in *partition.Transaction) sequencedSender {
	return func(seq int32, pin partition.Pin) func() (partition.Appended, error) {
		r := sequencedBatch(t, seq, in)
		r.Pin = pin
		p, err := b.BeginBatch(t.Context(), "t", 0, r)
		return awaitAppend(t.Context(), p, err)
	}
}

func (send sequencedSender) wantStoredInOrder(t *testing.T, first int32) {
	t.Helper()
	for i := range int32(2) {
		if a, err := send(first+i, 0)(); err != nil || a.Duplicate || a.Offset != int64(i) {
			t.Fatalf("retry of sequence %d: %+v, %v; want offset %d", first+i, a, err, i)
		}
	}
}

func TestAppendBehindARejectedFirstOneIsOutOfOrder(t *testing.T) {
	const wrongLeaderEpoch = 99
	for _, first := range []int32{0, 41} { // a new producer, and one whose state has expired
		for _, form := range []string{"batch", "record"} {
			b := newBroker(t, nil)
			mustCreate(t, b, TopicSpec{Name: "t"})
			send := batchSender(t, b, nil)
			if form == "record" {
				send = func(seq int32, pin partition.Pin) func() (partition.Appended, error) {
					p, err := b.BeginRecord(t.Context(), "t", 0, partition.RecordAppend{
						Timestamp: -1, Acks: partition.AcksAll, Cond: partition.NoConditions, Pin: pin,
						Producer: &partition.ProducerSeq{ID: 7, Seq: seq},
					})
					return awaitAppend(t.Context(), p, err)
				}
			}
			if _, err := send(first, partition.PinTo(wrongLeaderEpoch))(); !LeaderMoved(err) {
				t.Fatalf("%s %d: %v, want a retriable rejection", form, first, err)
			}
			var gap *partition.SequenceGapError
			if _, err := send(first+1, 0)(); !errors.As(err, &gap) || gap.Expected != first {
				t.Fatalf("%s %d: %v, want a gap that expects %d", form, first+1, err, first)
			}
			send.wantStoredInOrder(t, first)
		}
	}
}

func TestTransactionKeepsItsFirstBatchWhenTheCoordinatorIsUnreachable(t *testing.T) {
	for _, kip890 := range []bool{false, true} {
		b := newBroker(t, nil)
		mustCreate(t, b, TopicSpec{Name: "t"})
		coordinator := scriptedAdmissions{results: make(chan error, 3)}
		b.Coordinate(coordinator)
		send := batchSender(t, b, &partition.Transaction{ID: "writer", Fresh: kip890})
		first, second := send(0, 0), send(1, 0)
		coordinator.results <- ErrUnavailable
		close(coordinator.results) // it admits everything else
		if _, err := first(); !errors.Is(err, ErrNotAdmitted) {
			t.Fatalf("KIP-890 %v: first batch: %v", kip890, err)
		}
		if _, err := second(); !errors.Is(err, partition.ErrSequenceGap) {
			t.Fatalf("KIP-890 %v: second batch: %v, want a gap", kip890, err)
		}
		send.wantStoredInOrder(t, 0)
	}
}

// The rejected batch may have been stored by another leader long ago.
func TestUnknownProducerBeginsAnywhereOnceItsRejectionHasExpired(t *testing.T) {
	var ahead atomic.Int64
	b := newBroker(t, func(o *Options) { o.Now = func() time.Time { return time.Now().Add(time.Duration(ahead.Load())) } })
	mustCreate(t, b, TopicSpec{Name: "t"})
	send := batchSender(t, b, nil)
	if _, err := send(0, partition.PinTo(99))(); !LeaderMoved(err) {
		t.Fatal(err)
	}
	ahead.Store(int64(rejectionTTL))
	send.wantStoredInOrder(t, 500)
}

func TestProducerThatDoesNotSplitALargeFirstBatchContinues(t *testing.T) {
	var ahead atomic.Int64
	now := time.Now()
	b := newBroker(t, func(o *Options) { o.Now = func() time.Time { return now.Add(time.Duration(ahead.Load())) } })
	mustCreate(t, b, TopicSpec{Name: "t"})
	topic, _ := b.Topic("t")
	b.noteRejected(domain.LogID(topic.ID, 0), "t", partition.ProducerSeq{ID: 7}, 2, record.ErrTooLarge)
	send := batchSender(t, b, nil)
	var gap *partition.SequenceGapError
	ahead.Store(int64(retryWait / 2))
	if _, err := send(2, 0)(); !errors.As(err, &gap) || !gap.Retriable {
		t.Errorf("while the batch may be split: %#v", err)
	}
	ahead.Store(int64(retryWait))
	if _, err := send(3, 0)(); !errors.As(err, &gap) || !gap.Retriable {
		t.Errorf("behind the batch that was held back: %#v", err)
	}
	send.wantStoredInOrder(t, 2)
}

// In a transaction, librdkafka drops some of the batches behind one that was too large.
func TestHeldAppendThatIsNotRetriedExpires(t *testing.T) {
	var r rejections
	now, keys := time.Now(), sequenceKeys(plog.ID{}, "t", 7)
	r.note(now, keys[0], partition.ProducerSeq{ID: 7})
	r.giveUp(now, keys, partition.ProducerSeq{ID: 7}, now.Add(retryWait))
	r.note(now, keys[0], partition.ProducerSeq{ID: 7, Seq: 2})
	r.note(now.Add(retryWait/2), keys[0], partition.ProducerSeq{ID: 7, Seq: 4})
	if seq := r.find(func() time.Time { return now.Add(retryWait) }, plog.ID{}, "t", 7); seq != nil {
		t.Errorf("sequence %d is still awaited", seq.Seq)
	}
}

func TestRejectionsAreBounded(t *testing.T) {
	var r rejections
	now := time.Now()
	for id := range int64(3 * maxRejections) {
		r.note(now, sequenceKey{producer: id}, partition.ProducerSeq{ID: id})
	}
	if n := len(r.recent) + len(r.older); n != 2*maxRejections {
		t.Errorf("%d rejections are kept, want %d", n, 2*maxRejections)
	}
	for range 2 {
		now = now.Add(rejectionTTL)
		r.find(func() time.Time { return now }, plog.ID{}, "t", 0)
	}
	if r.used.Load() {
		t.Error("expired rejections are kept")
	}
}

// After a gap that is not retriable, librdkafka starts a new epoch and resends batches that may be stored.
func TestGapBehindARejectedAppendIsRetriable(t *testing.T) {
	b := newBroker(t, nil)
	mustCreate(t, b, TopicSpec{Name: "t"})
	send := batchSender(t, b, nil)
	send.wantStoredInOrder(t, 0)
	var gap *partition.SequenceGapError
	if _, err := send(3, 0)(); !errors.As(err, &gap) || gap.Retriable {
		t.Errorf("a skipped sequence: %#v", err)
	}
	if _, err := send(2, partition.PinTo(99))(); !LeaderMoved(err) {
		t.Fatal(err)
	}
	if _, err := send(3, 0)(); !errors.As(err, &gap) || !gap.Retriable {
		t.Errorf("a sequence behind a rejected one: %#v", err)
	}
}
