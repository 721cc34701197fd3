package transactions_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/replica"
	"github.com/chroniklog/chronik/server/shard"
	"github.com/chroniklog/chronik/server/transactions"
	"github.com/chroniklog/chronik/storage/record"
	"github.com/chroniklog/chronik/storage/vfs"
	"github.com/chroniklog/chronik/test/servertest"
	"github.com/chroniklog/chronik/test/wait"
)

// timedMarks reports the deadline of the first attempt to write a marker.
type timedMarks struct {
	transactions.Marks
	deadline chan time.Time
}

func (m *timedMarks) Mark(ctx context.Context, topic string, p int32, marker record.Marker) (*replica.Pending, error) {
	deadline, _ := ctx.Deadline()
	select {
	case m.deadline <- deadline:
	default:
	}
	return m.Marks.Mark(ctx, topic, p, marker)
}

// A marker that is given less time than a write takes is sent twice, which costs a round trip.
func TestMarkersGetMoreTimeThanTheDecisionTook(t *testing.T) {
	t.Parallel()
	const writeTime = 200 * time.Millisecond
	disk := vfs.NewFault(servertest.QuickFS())
	w := newWorld(t, servertest.WithFS(disk))
	w.c.Close()
	marks := &timedMarks{Marks: w.n.Broker.LedLogs(), deadline: make(chan time.Time, 1)}
	logs := &countedLogs{Logs: w.n.Broker.LedLogs()}
	logs.single.Store(true)
	w.logs = logs
	w.c = w.open(marks)
	w.front()
	b := w.begin(requestOf("order", "body"))

	slow := disk.Add(vfs.Rule{Op: vfs.OpSync, Glob: "journal/*", Block: true})
	defer slow.Remove()
	before, finished := logs.records.Load(), make(chan error, 1)
	go func() {
		_, err := w.f.Finish(w.ctx, transactions.Ending{ID: "order", Producer: b.Producer, Commit: true})
		finished <- err
	}()
	// A blocked sync proves nothing, because the journal also syncs its spare files.
	wait.Until(t, "the decision is appended", func() bool { return logs.records.Load() > before })
	w.c.OpenKafkaTransactions() // waits for the lock under which the write reads the clock
	w.passed.Add(int64(writeTime))
	decided := time.Now()
	slow.Remove()
	if err := <-finished; err != nil {
		t.Fatal(err)
	}
	if got := (<-marks.deadline).Sub(decided); got < 3*writeTime {
		t.Errorf("the marker had %v after a decision that took %v", got, writeTime)
	}
}

// countedLogs counts the coordinator's records. Until single is set, it rejects a batch of one record.
type countedLogs struct {
	shard.Logs
	single  atomic.Bool
	records atomic.Int32
}

func (l *countedLogs) BeginBatch(ctx context.Context, topic string, p int32, r partition.BatchAppend) (*replica.Pending, error) {
	if r.Header.Count == 1 && !l.single.Load() {
		return nil, partition.ErrNotEnoughReplicas
	}
	defer l.records.Add(r.Header.Count)
	return l.Logs.BeginBatch(ctx, topic, p, r)
}

// A begin and a decision have two records each, and a completion has one.
func TestCompletionSharesTheNextWrite(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	logs := &countedLogs{Logs: w.n.Broker.LedLogs()}
	w.logs = logs
	w.reopen()
	for i, owner := range []string{"ann", "bob"} { // the same id selects the same shard
		r := requestOf("order", "body")
		r.Owner = owner
		b := w.begin(r)
		if got, want := logs.records.Load(), int32(5*i+2); got != want {
			t.Fatalf("%s: %d records after the begin, want %d", owner, got, want)
		}
		visible, err := w.f.Finish(w.ctx, transactions.Ending{ID: r.ID, Owner: owner, Producer: b.Producer, Commit: true, Answer: []byte(owner)})
		if !visible || err != nil {
			t.Fatalf("%s: visible %t, %v", owner, visible, err)
		}
		if b, err := w.f.Begin(w.ctx, r); !b.Committed || !b.Visible || string(b.Answer) != owner || err != nil {
			t.Fatalf("%s: the retry got %+v, %v", owner, b, err)
		}
	}
	logs.single.Store(true)
	w.passed.Add(int64(5 * time.Second))
	wait.Until(t, "a tick writes the last completion", func() bool { return logs.records.Load() == 10 })
}
