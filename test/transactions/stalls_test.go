package transactions_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"

	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/replica"
	"github.com/chroniklog/chronik/server/transactions"
	"github.com/chroniklog/chronik/storage/record"
	"github.com/chroniklog/chronik/test/wait"
)

// underReplicated rejects the markers of partition 0 until it has recovered.
type underReplicated struct {
	transactions.Marks
	recovered atomic.Bool
	attempts  [2]atomic.Int32 // by producer, in the order of their first marker
	first     atomic.Int64    // one more than the first producer's id
}

func (u *underReplicated) Mark(ctx context.Context, topic string, p int32, m record.Marker) (*replica.Pending, error) {
	if p != 0 || u.recovered.Load() {
		return u.Marks.Mark(ctx, topic, p, m)
	}
	if u.first.CompareAndSwap(0, m.ProducerID+1); u.first.Load() == m.ProducerID+1 {
		u.attempts[0].Add(1)
	} else {
		u.attempts[1].Add(1)
	}
	return nil, partition.ErrNotEnoughReplicas
}

func TestRejectedRequestsDoNotAccumulate(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.c.Close()
	marks := &underReplicated{Marks: w.n.Broker.LedLogs()}
	w.c = w.open(marks)
	w.front()
	for i := range marks.attempts {
		b, err := w.f.Begin(w.ctx, requestOf("order", "body"))
		if err == nil {
			_, err = w.f.Finish(w.ctx, transactions.Ending{ID: "order", Producer: b.Producer})
		}
		if err != nil {
			t.Fatal(err)
		}
		wait.Until(t, "the abort marker is retried", func() bool { return marks.attempts[i].Load() > 1 })
	}
	if _, err := w.f.Begin(w.ctx, requestOf("order", "body")); !errors.Is(err, partition.ErrNotEnoughReplicas) {
		t.Fatalf("third attempt: %v, want the partition's error", err)
	}
	if open, err := w.f.List(w.ctx, transactions.Listing{Open: true}); err != nil || len(open) != 2 {
		t.Fatalf("%d transactions are open, %v; want 2", len(open), err)
	}
	other := requestOf("other", "body")
	other.Partitions = other.Partitions[1:]
	if _, err := w.f.Begin(w.ctx, other); err != nil {
		t.Errorf("a request for other partitions: %v", err)
	}
	marks.recovered.Store(true)
	wait.Until(t, "only the other request is open", func() bool {
		open, err := w.f.List(w.ctx, transactions.Listing{Open: true})
		return err == nil && len(open) == 1
	})
	if _, _, err := w.try("order", "body", 0); err != nil {
		t.Errorf("after the recovery: %v", err)
	}
}
