package txn_test

import (
	"bytes"
	"errors"
	"reflect"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server/txn"
)

func someTxn() *txn.Txn {
	return &txn.Txn{
		ID: "billing", State: txn.PrepareCommit, Producer: txn.Producer{ID: 7, Epoch: 32767}, Next: 9, Previous: 7, V2: true,
		Timeout: time.Minute, Started: 1000, Changed: 2000,
		Partitions: []txn.Partition{{Topic: "a"}, {Topic: "a", Partition: 3}, {Topic: "b", Partition: 1}},
	}
}

func someRequest() *txn.Request {
	return &txn.Request{
		ID: "order-1", Hash: [16]byte{1, 2}, Attempt: 1 << 63, Name: "http.4", Producer: txn.Producer{ID: 8, Epoch: 3},
		Committed: true, Changed: 5000,
	}
}

// What is written is read back, by any wall clock.
func TestRecordsAreReadBack(t *testing.T) {
	const ahead = 50_000
	in := someTxn()
	e, ok, err := txn.Parse(txn.Key(in.ID), in.Value(ahead))
	if err != nil || !ok || e.OfRequest {
		t.Fatalf("%+v %v %v", e, ok, err)
	}
	e.Txn.Resume(4000, ahead)
	in.Deadline = 4000 + 57_000
	if !reflect.DeepEqual(e.Txn, in) {
		t.Errorf("%+v, want %+v", e.Txn, in)
	}
	for _, answer := range [][]byte{{}, []byte("{}")} {
		r := someRequest()
		r.Committed, r.Unnamed = len(answer) > 0, len(answer) == 0
		e, ok, err = txn.Parse(r.Key(), r.Value(0, answer))
		if err != nil || !ok || !e.OfRequest || !reflect.DeepEqual(e.Request, r) || !bytes.Equal(e.Answer, answer) {
			t.Errorf("%+v %s %v %v, want %+v", e.Request, e.Answer, ok, err, r)
		}
	}
	for _, key := range [][]byte{txn.Key("gone"), (&txn.Request{ID: "gone"}).Key()} {
		if e, ok, err = txn.Parse(key, nil); !ok || err != nil || e.ID != "gone" || e.Txn != nil || e.Request != nil {
			t.Errorf("%+v %v %v", e, ok, err)
		}
	}
	if _, ok, err = txn.Parse([]byte{9, 9, 1}, []byte("later")); ok || err != nil {
		t.Errorf("a record of another kind: %v %v", ok, err)
	}
}

// A transaction that changes its coordinator keeps what is left of its time, but
// at least ten seconds, and at most its timeout, whatever the clocks say.
func TestTimeLeftAfterFailover(t *testing.T) {
	for _, tt := range []struct {
		timeout time.Duration
		started int64 // before now
		left    time.Duration
	}{
		{time.Minute, 20_000, 40 * time.Second},
		{time.Minute, 58_000, 10 * time.Second},
		{time.Minute, 3_600_000, 10 * time.Second},
		{time.Minute, -3_600_000, time.Minute},
		{10 * time.Second, 12_000, 10 * time.Second},
		{2 * time.Second, 1000, 2 * time.Second},
	} {
		const now, ahead = 1 << 40, 77
		x := txn.Txn{State: txn.Ongoing, Timeout: tt.timeout, Started: now + ahead - tt.started}
		x.Resume(now, ahead)
		if left := time.Duration(x.Deadline-now) * time.Millisecond; left != tt.left {
			t.Errorf("timeout %s, started %d ms ago: %s left, want %s", tt.timeout, tt.started, left, tt.left)
		}
	}
}

// Kafka's Utils.abs(hashCode) % n, for negative hashes too.
func TestPartitionOf(t *testing.T) {
	for id, hash := range map[string]int32{
		"": 0, "abc": 96354, "group": 98629247, "transaction": 2141246174, "my-txn-id": 1405732511, "billing": 109829509, "polygenelubricants": 0,
	} {
		if got := txn.PartitionOf(id, 50); got != hash%50 {
			t.Errorf("%q: %d, want %d", id, got, hash%50)
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add(txn.Key("billing"), someTxn().Value(0))
	// It ends with a count of 2^32-1 tags.
	f.Add(txn.Key("billing"), []byte("\x00\x01"+string(make([]byte, 15))+"\x01"+string(make([]byte, 16))+"\xff\xff\xff\xff\x0f"))
	f.Add(someRequest().Key(), someRequest().Value(0, []byte("{}")))
	f.Fuzz(func(t *testing.T, key, value []byte) {
		e, ok, err := txn.Parse(key, value)
		if err != nil && (ok || !errors.Is(err, txn.ErrCorrupt)) {
			t.Errorf("ok %v, error %v", ok, err)
		}
		if !ok {
			return
		}
		if e.Txn != nil {
			_ = e.Txn.State.String()
			again, ok, err := txn.Parse(txn.Key(e.ID), e.Txn.Value(0))
			if !ok || err != nil || len(again.Txn.Partitions) != len(e.Txn.Partitions) || again.Txn.Producer != e.Txn.Producer {
				t.Errorf("%+v became %+v: %v %v", e.Txn, again.Txn, ok, err)
			}
		}
		if e.Request != nil && !bytes.Equal(e.Request.Value(0, e.Answer), value) {
			t.Errorf("%+v was written as %x", e.Request, e.Request.Value(0, e.Answer))
		}
	})
}
