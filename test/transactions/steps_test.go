package transactions_test

import (
	"context"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server/replica"
	"github.com/chroniklog/chronik/server/transactions"
	"github.com/chroniklog/chronik/storage/record"
	"github.com/chroniklog/chronik/storage/vfs"
	"github.com/chroniklog/chronik/test/servertest"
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
	w.c = w.open(marks)
	w.front()
	b := w.begin(requestOf("order", "body"))

	slow := disk.Add(vfs.Rule{Op: vfs.OpSync, Glob: "journal/*", Block: true})
	defer slow.Remove()
	finished := make(chan error, 1)
	go func() {
		_, err := w.f.Finish(w.ctx, transactions.Ending{ID: "order", Producer: b.Producer, Commit: true})
		finished <- err
	}()
	<-slow.Entered()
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
