package transactions_test

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server/transactions"
	"github.com/chroniklog/chronik/server/txn"
	"github.com/chroniklog/chronik/test/wait"
)

// requestOf is a request that writes its body to every partition.
func requestOf(id, body string) transactions.Request {
	r := transactions.Request{ID: id}
	copy(r.Hash[:], body)
	for p := range int32(3) {
		r.Partitions = append(r.Partitions, txn.Partition{Topic: "t", Partition: p})
	}
	return r
}

// steps of a request at which its node may be lost, or its coordinator.
const (
	beforeWrites = iota + 1
	beforeEnd
	afterEnd
)

// try carries a request out as the node does that gets it, up to the step at which
// it is lost.
func (w *world) try(id, body string, lost int) (answer string, duplicate bool, err error) {
	b, err := w.f.Begin(w.ctx, requestOf(id, body))
	if err != nil || b.Committed || lost == beforeWrites {
		return string(b.Answer), b.Committed, err
	}
	for p := range int32(3) {
		if err := w.send(b.Name, b.Producer, p, body); err != nil {
			return "", false, err
		}
	}
	if lost == beforeEnd {
		return "", false, nil
	}
	answer = fmt.Sprintf("%s by %d", body, b.Producer.Epoch)
	_, err = w.f.Finish(w.ctx, transactions.Ending{ID: id, Producer: b.Producer, Commit: true, Answer: []byte(answer)})
	return answer, false, err
}

// The node that carries a request out is lost, or the coordinator, or both, and the
// client repeats: there is one copy, and one answer.
func TestRequestIsCarriedOutOnce(t *testing.T) {
	w := newWorld(t)
	var want []string
	for i := range 16 {
		lost, moved := i%4, i/4%2 == 1
		id, body := fmt.Sprint("order-", i), fmt.Sprint("body-", i)
		if _, _, err := w.try(id, body, lost); err != nil {
			t.Fatalf("%s: %v", id, err)
		}
		if moved {
			w.reopen()
			if _, err := w.f.List(w.ctx, transactions.Listing{}); err != nil { // it has read the log
				t.Fatal(err)
			}
		}
		if lost == beforeWrites || lost == beforeEnd {
			w.passed.Add(int64(11 * time.Second)) // nobody goes on with it
		}
		answer, duplicate, err := w.try(id, body, 0)
		if ended := lost == 0 || lost == afterEnd; err != nil || duplicate != ended {
			t.Fatalf("%s, lost at step %d: %q %v %v", id, lost, answer, duplicate, err)
		}
		again, duplicate, err := w.try(id, body, 0)
		if err != nil || !duplicate || again != answer {
			t.Errorf("%s: a repeat has %q %v %v, want %q", id, again, duplicate, err, answer)
		}
		want = append(want, everywhere(body)...)
		wait.Until(t, "the markers are written, which frees the producer", func() bool {
			open, err := w.f.List(w.ctx, transactions.Listing{Prefix: "http.", Open: true})
			return err == nil && len(open) == 0
		})
	}
	w.reads(want...)
	_, _, err := w.try("order-1", "another body", 0)
	w.refused(err, transactions.ErrOtherRequest)
	list, err := w.f.List(w.ctx, transactions.Listing{Prefix: "http."})
	if err != nil || len(list) == 0 || len(list) > 4 {
		t.Errorf("%d producers carry requests out, %v", len(list), err)
	}
}

// A repeat waits for the attempt that is under way, and gets its answer.
func TestRepeatWaits(t *testing.T) {
	w := newWorld(t)
	b := w.begin(requestOf("order", "body"))
	type outcome struct {
		answer    string
		duplicate bool
		err       error
	}
	repeat := make(chan outcome, 1)
	go func() {
		answer, duplicate, err := w.try("order", "body", 0)
		repeat <- outcome{answer, duplicate, err}
	}()
	w.spread(b.Name, b.Producer, "body")
	select {
	case o := <-repeat:
		t.Fatalf("the repeat has %+v already", o)
	default:
	}
	end := transactions.Ending{ID: "order", Producer: b.Producer, Commit: true, Answer: []byte("done")}
	for range 2 { // the answer to the first may be lost
		if visible, err := w.f.Finish(w.ctx, end); err != nil || !visible {
			t.Fatalf("%v %v", visible, err)
		}
	}
	if o := <-repeat; o.err != nil || !o.duplicate || o.answer != "done" {
		t.Errorf("the repeat has %+v", o)
	}
	w.reads(everywhere("body")...)
	end.Commit = false
	_, err := w.f.Finish(w.ctx, end)
	w.refused(err, txn.ErrInvalidState)
}

// What a node has begun that is gone holds up neither readers nor a repeat, though
// its time is not over.
func TestNodeIsGone(t *testing.T) {
	w := newWorld(t)
	w.epoch.Store(7)
	b := w.begin(requestOf("order", "body"))
	w.spread(b.Name, b.Producer, "lost")
	w.reopen() // the next coordinator knows, too
	w.epoch.Store(8)
	w.lost.Store(7)
	if _, duplicate, err := w.try("order", "body", 0); err != nil || duplicate {
		t.Fatal(duplicate, err)
	}
	w.reads(everywhere("body")...)
	w.refused(second(w.f.Finish(w.ctx, transactions.Ending{ID: "order", Producer: b.Producer, Commit: true})), txn.ErrFenced)
}

// Who has lost the answer to a request learns by its id what became of it.
func TestRequestIsDescribed(t *testing.T) {
	w := newWorld(t)
	shows := func(id string, state txn.State, partitions int, answer string) {
		t.Helper()
		d, err := w.f.Describe(w.ctx, id)
		if err != nil || d.ID != id || d.State != state || len(d.Partitions) != partitions || d.Request == nil ||
			d.Request.Committed != (answer != "") || string(d.Request.Answer) != answer {
			t.Fatalf("%+v %+v %v, want %s %q", d, d.Request, err, state, answer)
		}
	}
	w.refused(second(w.f.Describe(w.ctx, "order")), txn.ErrUnknownID)
	b := w.begin(requestOf("order", "body"))
	shows("order", txn.Ongoing, 3, "")
	w.spread(b.Name, b.Producer, "body")
	w.marks.set(true)
	gone, cancel := context.WithCancel(w.ctx)
	var finish sync.WaitGroup
	finish.Go(func() {
		_, _ = w.f.Finish(gone, transactions.Ending{ID: "order", Producer: b.Producer, Commit: true, Answer: []byte("done")})
	})
	wait.Until(t, "the commit is decided", func() bool { return w.marks.count() > 0 })
	cancel()
	finish.Wait()
	shows("order", txn.PrepareCommit, 3, "done")

	w.c.Close() // the next coordinator can't reach the partitions either
	w.marks = &gate{Marks: w.n.Broker.LedLogs(), shut: true}
	w.c = w.open(w.marks)
	w.front()
	shows("order", txn.PrepareCommit, 3, "done")
	repeat := make(chan transactions.Begun, 1)
	go func() {
		b, _ := w.f.Begin(w.ctx, requestOf("order", "body"))
		repeat <- b
	}()
	for sent := w.marks.count(); w.marks.count() == sent; {
		time.Sleep(time.Millisecond)
	}
	w.marks.set(false)
	if b := <-repeat; !b.Committed || !b.Visible {
		t.Errorf("the repeat does not wait until readers see it: %+v", b)
	}
	shows("order", txn.CompleteCommit, 0, "done")
	if _, _, err := w.try("next", "next", 0); err != nil { // by the same producer
		t.Fatal(err)
	}
	shows("order", txn.CompleteCommit, 0, "done")

	w.init("order", txn.NoProducer) // of a Kafka client: the rest is about it
	shows("order", txn.Empty, 0, "done")
}

// An operator may abort a request as he may a producer's transaction.
func TestRequestIsAborted(t *testing.T) {
	w := newWorld(t)
	b := w.begin(requestOf("order", "bad"))
	w.spread(b.Name, b.Producer, "bad")
	if err := w.f.Abort(w.ctx, "order"); err != nil {
		t.Fatal(err)
	}
	w.refused(second(w.f.Finish(w.ctx, transactions.Ending{ID: "order", Producer: b.Producer, Commit: true})), txn.ErrFenced)
	w.refused(w.f.Abort(w.ctx, "order"), txn.ErrUnknownID)
	if n := w.aborted("operator"); n != 1 {
		t.Errorf("%v were aborted by an operator", n)
	}
	if _, _, err := w.try("order", "good", 0); err != nil {
		t.Fatal(err)
	}
	w.refused(w.f.Abort(w.ctx, "order"), txn.ErrInvalidState)
	w.reads(everywhere("good")...)
}

// A request that is refused half way leaves nothing, and its id to a mended one.
func TestRequestIsTakenBack(t *testing.T) {
	w := newWorld(t)
	b := w.begin(requestOf("order", "bad"))
	if err := w.send(b.Name, b.Producer, 0, "bad"); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if _, err := w.f.Finish(w.ctx, transactions.Ending{ID: "order", Producer: b.Producer}); err != nil {
			t.Fatal(err)
		}
	}
	w.refused(second(w.f.Finish(w.ctx, transactions.Ending{ID: "order", Producer: b.Producer, Commit: true})), txn.ErrFenced)
	if _, duplicate, err := w.try("order", "good", 0); err != nil || duplicate {
		t.Fatal(duplicate, err)
	}
	w.reads(everywhere("good")...)
	_, err := w.c.InitProducer(w.ctx, b.Name, txn.Init{Producer: txn.NoProducer, Timeout: time.Second})
	w.refused(err, txn.ErrInvalidID)
}

func second[A any](_ A, err error) error { return err }

// Requests without an id take nobody's place. The node that carries one out learns of
// its commit from the next coordinator, too; a minute later nobody can ask.
func TestUnnamedRequests(t *testing.T) {
	w := newWorld(t)
	if _, _, err := w.try("order", "body", 0); err != nil {
		t.Fatal(err)
	}
	carryOut := func(id string) transactions.Ending {
		r := requestOf(id, id)
		r.Unnamed = true
		b := w.begin(r)
		e := transactions.Ending{ID: id, Producer: b.Producer, Commit: true}
		if _, err := w.f.Finish(w.ctx, e); err != nil {
			t.Fatalf("%s: %v", id, err)
		}
		return e
	}
	var last transactions.Ending
	for i := range 60 { // in two partitions, which remember 16 each
		last = carryOut(fmt.Sprint("chance-", i))
	}
	w.reopen()
	if _, err := w.f.Finish(w.ctx, last); err != nil {
		t.Errorf("the commit is forgotten: %v", err)
	}
	if _, duplicate, err := w.try("order", "body", 0); err != nil || !duplicate {
		t.Errorf("a request with an id is forgotten: %v", err)
	}
	w.passed.Add(int64(2 * time.Minute))
	for i := range 20 {
		carryOut(fmt.Sprint("later-", i))
	}
	w.refused(second(w.f.Finish(w.ctx, last)), txn.ErrFenced)
}

// Ids and requests that are old are forgotten, by the next coordinator too; of
// requests that are too many the oldest are.
func TestOldIsForgotten(t *testing.T) {
	w := newWorld(t)
	w.behind = 8 * 24 * time.Hour
	w.reopen()
	w.init("id", txn.NoProducer)
	for i := range 60 { // in two partitions, which remember 16 each
		if _, _, err := w.try(fmt.Sprint("order-", i), "body", 0); err != nil {
			t.Fatal(err)
		}
	}
	if _, duplicate, err := w.try("order-59", "body", 0); err != nil || !duplicate {
		t.Errorf("the newest is forgotten: %v", err)
	}
	if _, duplicate, err := w.try("order-0", "body", 0); err != nil || duplicate {
		t.Errorf("the oldest is remembered: %v", err)
	}
	for _, age := range []time.Duration{2 * time.Hour, 23 * time.Hour, 6 * 24 * time.Hour} {
		w.passed.Add(int64(age))
		w.c.Expire()
		_, err := w.f.Describe(w.ctx, "id")
		if known := age < 6*24*time.Hour; known != (err == nil) {
			t.Errorf("after %s more: %v", age, err)
		}
	}
	w.reopen()
	if list, err := w.f.List(w.ctx, transactions.Listing{}); err != nil || len(list) != 0 {
		t.Errorf("%+v %v", list, err)
	}
	if _, duplicate, err := w.try("order-59", "body", 0); err != nil || duplicate {
		t.Errorf("the last one is remembered for ever: %v", err)
	}
}
