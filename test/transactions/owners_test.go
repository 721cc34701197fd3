package transactions_test

import (
	"errors"
	"testing"

	"github.com/chroniklog/chronik/server/transactions"
	"github.com/chroniklog/chronik/server/txn"
)

// Open requests of two users with one id end independently, also at the next coordinator.
func TestRequestsOfTwoOwnersEndIndependently(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	begun := map[string]transactions.Begun{}
	for _, owner := range []string{"User:alice", "User:bob", ""} {
		r := requestOf("1", "body")
		r.Owner = owner
		b := w.begin(r)
		begun[owner] = b
	}
	w.reopen()
	if err := w.f.AbortSelected(w.ctx, transactions.Lookup{ID: "1", Owner: "User:bob", Exact: true}); err != nil {
		t.Fatal(err)
	}
	for owner, b := range begun {
		_, err := w.f.Finish(w.ctx, transactions.Ending{ID: "1", Owner: owner, Producer: b.Producer, Commit: true, Answer: []byte("of " + owner)})
		if aborted := owner == "User:bob"; errors.Is(err, txn.ErrFenced) != aborted || !aborted && err != nil {
			t.Errorf("commit of %q: %v", owner, err)
		}
	}
	w.reopen()
	for owner := range begun {
		d, err := w.f.LookUp(w.ctx, transactions.Lookup{ID: "1", Owner: owner, Exact: true})
		aborted := owner == "User:bob"
		if errors.Is(err, txn.ErrUnknownID) != aborted || !aborted && (err != nil || string(d.Request.Answer) != "of "+owner) {
			t.Errorf("%q: %+v, %v", owner, d, err)
		}
	}
}

// Stored data must stay readable.
func TestStoredKeyOfAnOwnedRequest(t *testing.T) {
	t.Parallel()
	const stored = "\x43\x01User:alice\x00order-1"
	r := txn.Request{ID: "order-1", Owner: "User:alice"}
	e, ok, err := txn.Parse([]byte(stored), r.Value(0, nil))
	if string(r.Key()) != stored || !ok || err != nil || *e.Request != r {
		t.Errorf("key %q is read as %+v, %v", r.Key(), e.Request, err)
	}
}

// While an older node may become the coordinator, nothing is stored that it would skip.
func TestOwnerIsNotStoredBeforeAllNodesAgree(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.mixed.Store(true)
	r := requestOf("1", "body")
	r.Owner = "User:alice"
	b := w.begin(r)
	w.mixed.Store(false)
	if _, err := w.f.Finish(w.ctx, transactions.Ending{ID: "1", Owner: r.Owner, Producer: b.Producer, Commit: true}); err != nil {
		t.Fatal(err)
	}
	if d, err := w.f.Describe(w.ctx, "1"); err != nil || d.Request.Owner != "" {
		t.Errorf("%+v, %v", d.Request, err)
	}
	if b, err := w.f.Begin(w.ctx, r); err != nil || !b.Committed {
		t.Errorf("the retry after the agreement: %+v, %v", b, err)
	}
}
