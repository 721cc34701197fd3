// Package transactions_test tests the transaction coordinator as part of complete, running nodes.
package transactions_test

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/transactions"
	"github.com/chroniklog/chronik/server/txn"
	"github.com/chroniklog/chronik/storage/vfs"
	"github.com/chroniklog/chronik/test/servertest"
	"github.com/chroniklog/chronik/test/wait"
)

// A coordinator is lost after it has said "committed", before any partition knows
// it: the next one tells them.
func TestCoordinatorLostBeforeMarkers(t *testing.T) {
	w := newWorld(t)
	p := w.init("id", txn.NoProducer)
	w.marks.set(true)
	w.spread("id", p, "a")
	next, err := w.end("id", p, true)
	if err != nil || next.Epoch != p.Epoch+1 {
		t.Fatalf("%+v %v", next, err)
	}
	if got, open := w.committed(); len(got) > 0 || !open {
		t.Fatalf("readers have %v before the markers", got)
	}
	if _, err := w.end("id", p, true); err != nil {
		t.Errorf("the end again: %v", err)
	}
	_, err = w.c.InitProducer(w.ctx, "id", txn.Init{Producer: txn.NoProducer, Timeout: time.Second})
	w.refused(err, txn.ErrConcurrent)
	w.reopen()
	w.reads(everywhere("a")...)
	if _, err := w.end("id", p, true); err != nil {
		t.Errorf("the end again, later: %v", err)
	}
}

// A coordinator is lost while it writes its decision: the client asks again and
// gets the final answer.
func TestCoordinatorLostBeforeDecision(t *testing.T) {
	disk := vfs.NewFault(vfs.OS())
	w := newWorld(t, servertest.WithFS(disk))
	p := w.init("id", txn.NoProducer)
	w.spread("id", p, "a")
	held := disk.Add(vfs.Rule{Op: vfs.OpSync, Block: true})
	answer := make(chan error, 1)
	go func() { _, err := w.end("id", p, true); answer <- err }()
	select {
	case <-held.Entered():
	case <-w.ctx.Done():
		t.Fatal("the end is not written")
	}
	go held.Remove()
	w.n.Kill()
	lost := <-answer
	w.n.Restart()
	w.reopen()
	if _, err := w.end("id", p, true); err != nil {
		t.Fatalf("after %v: %v", lost, err)
	}
	w.reads(everywhere("a")...)
}

// A coordinator sleeps over its markers, another one finishes the transaction, and
// the producer begins the next: the late markers end nothing.
func TestMarkersOfADeposedCoordinator(t *testing.T) {
	w := newWorld(t)
	p := w.init("id", txn.NoProducer)
	w.spread("id", p, "a")
	old, oldMarks := w.c, w.marks
	oldMarks.set(true)
	p, err := w.end("id", p, true)
	if err != nil {
		t.Fatal(err)
	}
	w.c = nil // it goes on, unasked
	w.reopen()
	w.reads(everywhere("a")...)
	w.spread("id", p, "b")
	before := oldMarks.count()
	oldMarks.set(false)
	wait.Until(t, "each of its markers counts as written", func() bool {
		d, err := old.Describe(w.ctx, "id")
		return err == nil && d.State == txn.CompleteCommit
	})
	if oldMarks.count() == before {
		t.Fatal("it has sent no marker")
	}
	if got, open := w.committed(); !open || len(got) != 3 {
		t.Errorf("the open transaction was ended: readers have %v", got)
	}
	if _, err := w.end("id", p, false); err != nil {
		t.Error(err)
	}
	w.reads(everywhere("a")...)
}

// The commit of the last transaction arrives in the next one.
func TestLateCommit(t *testing.T) {
	w := newWorld(t)
	first := w.init("id", txn.NoProducer)
	w.spread("id", first, "a")
	p, err := w.end("id", first, true)
	if err != nil {
		t.Fatal(err)
	}
	w.spread("id", p, "b")
	_, err = w.end("id", first, true)
	w.refused(err, txn.ErrFenced)

	// A classic client keeps its epoch: there it comes over its old connection.
	q := w.init("classic", txn.NoProducer)
	parts := []txn.Partition{{Topic: "t", Partition: 1}}
	for conn := range uint64(2) {
		if err := w.c.AddPartitions(w.ctx, "classic", txn.Add{Producer: q, Partitions: parts, Conn: 7 + conn}); err != nil {
			t.Fatal(err)
		}
		if conn == 0 {
			if _, err := w.c.End(w.ctx, "classic", txn.End{Producer: q, Commit: true, Conn: 7}); err != nil {
				t.Fatal(err)
			}
		}
	}
	_, err = w.c.End(w.ctx, "classic", txn.End{Producer: q, Commit: true, Conn: 7})
	w.refused(err, txn.ErrOldConnection)
	if got := w.state("id") + ", " + w.state("classic"); got != "Ongoing 3, Ongoing 1" {
		t.Errorf("%s", got)
	}
}

// A second producer takes the id over, and starts within a second; what the first
// asks for then is refused, and harms nobody.
func TestSecondProducer(t *testing.T) {
	w := newWorld(t)
	// Its transaction outlasts w.ctx, so the second producer cannot wait for it to expire.
	first, err := w.c.InitProducer(w.ctx, "id", txn.Init{Producer: txn.NoProducer, Timeout: 10 * time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	w.spread("id", first, "a")
	second := w.init("id", txn.NoProducer)
	w.spread("id", second, "b")
	_, err = w.c.InitProducer(w.ctx, "id", txn.Init{Producer: first, Timeout: time.Second})
	w.refused(err, txn.ErrFenced)
	w.refused(w.send("id", first, 0, "late"), partition.ErrStaleEpoch)
	_, err = w.end("id", first, true)
	w.refused(err, txn.ErrFenced)
	w.mustEnd("id", second, true)
	w.reads(everywhere("b")...)
}

// The time of a transaction is over while its commit is on its way.
func TestTimeout(t *testing.T) {
	w := newWorld(t)
	p := w.init("id", txn.NoProducer)
	w.spread("id", p, "a")
	w.passed.Add(int64(11 * time.Second))
	w.reads()
	_, err := w.end("id", p, true)
	w.refused(err, txn.ErrFenced)
	next, err := w.end("id", p, false)
	if err != nil || next.Epoch != p.Epoch+1 {
		t.Fatalf("its abort: %+v %v", next, err)
	}
	w.spread("id", next, "b")
	w.mustEnd("id", next, true)
	w.reads(everywhere("b")...)
}

// The coordinator is away for longer than the transaction may take.
func TestCoordinatorAway(t *testing.T) {
	w := newWorld(t)
	p := w.init("id", txn.NoProducer)
	w.spread("id", p, "a")
	w.c.Close()
	w.passed.Add(int64(12 * time.Second))
	w.reopen()
	w.mustEnd("id", p, true)
	w.reads(everywhere("a")...)
}

// An operator aborts a transaction: all of it, and for good.
func TestOperatorAborts(t *testing.T) {
	w := newWorld(t)
	w.refused(w.f.Abort(w.ctx, "id"), txn.ErrUnknownID)
	p := w.init("id", txn.NoProducer)
	w.refused(w.f.Abort(w.ctx, "id"), txn.ErrInvalidState)
	w.spread("id", p, "a")
	if err := w.f.Abort(w.ctx, "id"); err != nil {
		t.Fatal(err)
	}
	if got, open := w.committed(); len(got) > 0 || open {
		t.Errorf("readers have %v, undecided: %v", got, open)
	}
	_, err := w.end("id", p, true)
	w.refused(err, txn.ErrFenced)
}

func TestAbortDoesNotCallACommitAborted(t *testing.T) {
	w := newWorld(t)
	p := w.init("id", txn.NoProducer)
	w.spread("id", p, "a")
	w.marks.set(true)
	w.mustEnd("id", p, true)
	wait.UntilState(t, "an abort to report the commit", func() (bool, any) {
		ctx, cancel := context.WithTimeout(w.ctx, 100*time.Millisecond) // it waits for the markers
		defer cancel()
		err := w.c.Abort(ctx, "id")
		return err != nil && strings.Contains(err.Error(), "is already committed"), err
	})
}

// A topic that is deleted holds no transaction up.
func TestDeletedTopic(t *testing.T) {
	w := newWorld(t)
	p := w.init("id", txn.NoProducer)
	w.spread("id", p, "a")
	w.marks.set(true)
	w.mustEnd("id", p, true)
	if err := w.n.Broker.DeleteTopic(w.ctx, "t"); err != nil {
		t.Fatal(err)
	}
	wait.Until(t, "the transaction completes", func() bool { return w.state("id") == "CompleteCommit 0" })
	err := w.c.AddPartitions(w.ctx, "id", txn.Add{Partitions: []txn.Partition{{Topic: "t"}}})
	if err == nil || errors.Is(err, transactions.ErrUnavailable) {
		t.Errorf("a partition that does not exist: %v", err)
	}
}

// This node has seen a topic's deletion, but not yet that it was created again.
func TestMarkerWaitsForTheLatestMetadata(t *testing.T) {
	w := newWorld(t)
	var asked atomic.Bool
	w.absent = func(context.Context, string, int32) bool { asked.Store(true); return false }
	w.reopen()
	p := w.init("id", txn.NoProducer)
	w.spread("id", p, "a")
	if err := w.n.Broker.DeleteTopic(w.ctx, "t"); err != nil {
		t.Fatal(err)
	}
	w.mustEnd("id", p, true)
	wait.Until(t, "the coordinator to miss the topic", asked.Load)
	if _, err := w.n.Broker.CreateTopic(w.ctx, server.TopicSpec{Name: "t", Partitions: 3}); err != nil {
		t.Fatal(err)
	}
	wait.Until(t, "the transaction completes", func() bool { return w.state("id") == "CompleteCommit 0" })
	if n := w.marks.count(); n < 3 {
		t.Errorf("%d markers for three partitions", n)
	}
}

// A partition that takes no markers holds up its own transactions only.
func TestStubbornPartition(t *testing.T) {
	w := newWorld(t)
	w.marks.setPartitions(0)
	stuck := w.init("stuck", txn.NoProducer)
	w.spread("stuck", stuck, "a")
	w.mustEnd("stuck", stuck, true)
	p := w.init("free", txn.NoProducer)
	for range 5 {
		err := w.send("free", p, 1, "b")
		if err == nil {
			p, err = w.end("free", p, true)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	w.refused(w.send("stuck", txn.Producer{ID: stuck.ID, Epoch: stuck.Epoch + 1}, 1, "c"), txn.ErrConcurrent)
	if got := w.state("stuck"); got != "PrepareCommit 3" {
		t.Errorf("it is %s", got)
	}
	w.marks.setPartitions()
	w.reads(append(everywhere("a"), "b/1", "b/1", "b/1", "b/1", "b/1")...)
}

// Who knows an open transaction says so; a no is certain.
func TestKnows(t *testing.T) {
	w := newWorld(t)
	p := w.init("id", txn.NoProducer)
	w.spread("id", p, "a")
	at := txn.Partition{Topic: "t", Partition: 1}
	open := []txn.Open{{ProducerID: p.ID, Partition: at}, {ProducerID: p.ID + 1, Partition: at}, {ProducerID: p.ID}}
	for range 2 {
		yes, err := w.f.Knows(w.ctx, open)
		if err != nil || !yes[0] || yes[1] || yes[2] {
			t.Errorf("%v %v", yes, err)
		}
		w.reopen()
	}
	list, err := w.f.List(w.ctx, transactions.Listing{})
	if err != nil || len(list) != 1 || list[0].ID != "id" || list[0].State != txn.Ongoing || list[0].Started == 0 {
		t.Errorf("%+v %v", list, err)
	}
}

// forgetful is a front whose coordinators have lost their log.
type forgetful struct {
	*transactions.Front
	orphans int
}

func (forgetful) Knows(_ context.Context, open []txn.Open) ([]bool, error) {
	return make([]bool, len(open)), nil
}

func (f *forgetful) Orphaned() { f.orphans++ }

// What no coordinator knows is aborted by the partitions' leaders, and counted: all of
// it when they begin to lead, later what is older than any transaction may be.
func TestOrphansAreAborted(t *testing.T) {
	for _, asked := range []bool{false, true} {
		w := newWorld(t)
		w.spread("id", w.init("id", txn.NoProducer), "a")
		if asked {
			w.n.Broker.AbortOrphans(w.ctx) // it is known
		}
		f := &forgetful{Front: w.f}
		w.n.Broker.Coordinate(f)
		w.n.Broker.AbortOrphans(w.ctx)
		if !asked {
			w.reads()
		}
		if _, open := w.committed(); open != asked || f.orphans != map[bool]int{false: 3}[asked] {
			t.Errorf("asked before: %v; undecided: %v, %d orphans", asked, open, f.orphans)
		}
	}
}
