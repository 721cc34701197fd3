package transactions

import (
	"bytes"
	"encoding/json"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chroniklog/chronik/server/txn"
	"github.com/chroniklog/chronik/storage/record"
)

func someCall() *call {
	at := txn.Partition{Topic: "t", Partition: 3}
	return &call{
		Op: opMark, Wait: time.Second, Shards: []int32{1}, Open: []txn.Open{{ProducerID: 1 << 62, Partition: at}},
		Admissions: []txn.Admission{{ID: "a", ProducerID: 1, Epoch: 2, Partitions: []txn.Partition{at}, Add: true}},
		Markers:    []Marker{{at, record.Marker{ProducerID: 7, ProducerEpoch: 3, Commit: true, Number: txn.Number{Epoch: 1, Offset: 9}}}},
		Request:    &Request{ID: "r", Hash: [16]byte{1}, Partitions: []txn.Partition{at}, Attempt: 1<<64 - 1},
		Ending:     &Ending{ID: "r", Producer: txn.Producer{ID: 4}, Commit: true, Answer: []byte("x")},
		Listing:    Listing{Prefix: "p", Limit: 3},
	}
}

// Package route pins the messages that a Front sends, and the errors. Markers are sent by a Coordinator.
func TestMarkerOnTheWire(t *testing.T) {
	const want = `{"Op":"mark","Markers":[{"Topic":"t","Partition":3,"ProducerID":7,"ProducerEpoch":3,"TransactionEpoch":0,` +
		`"Commit":true,"CoordinatorEpoch":0,"Number":{"Epoch":1,"Offset":9},"First":0,"Stable":0}],"Wait":1000000000}`
	q := someCall()
	if got, err := json.Marshal(&call{Op: q.Op, Markers: q.Markers, Wait: q.Wait}); err != nil || string(got) != want {
		t.Errorf("nodes of other releases would not understand %s (%v)", got, err)
	}
}

func FuzzCall(f *testing.F) {
	seed, _ := json.Marshal(someCall())
	f.Add(seed)
	f.Fuzz(func(t *testing.T, b []byte) {
		var q, again call
		if json.Unmarshal(b, &q) != nil {
			return
		}
		text, _ := json.Marshal(&q)
		err := json.Unmarshal(text, &again)
		if got, _ := json.Marshal(&again); err != nil || !bytes.Equal(got, text) {
			t.Errorf("%s became %s: %v", text, got, err)
		}
	})
}

// Concurrent requests share messages, each gets its own response, and none waits for
// more than the messages in flight.
func TestBatcher(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var wg, all sync.WaitGroup
		var mu sync.Mutex
		messages := 0
		g := newBatcher(func(f func()) bool { wg.Go(f); return true }, func(to string, list []int) ([]int, error) {
			mu.Lock()
			messages++
			mu.Unlock()
			time.Sleep(time.Millisecond)
			if to == "down" {
				return nil, ErrUnavailable
			}
			answers := make([]int, len(list))
			for i, n := range list {
				answers[i] = 2 * n
			}
			return answers, nil
		})
		began := time.Now()
		for i := range 900 {
			all.Go(func() {
				if a, err := g.do(t.Context(), "up", i); a != 2*i || err != nil {
					t.Errorf("%d: %d %v", i, a, err)
				}
			})
		}
		all.Wait()
		if _, err := g.do(t.Context(), "down", 1); !errors.Is(err, ErrUnavailable) {
			t.Error(err)
		}
		wg.Wait()
		if took := time.Since(began); took > 3*time.Millisecond || messages > 2*maxInFlight+1 || len(g.queues) != 0 {
			t.Errorf("%d messages in %s, %d queues are left", messages, took, len(g.queues))
		}
	})
	closed := newBatcher(func(func()) bool { return false }, func(string, []int) ([]int, error) { return nil, nil })
	if _, err := closed.do(t.Context(), "up", 1); !errors.Is(err, ErrUnavailable) {
		t.Error(err)
	}
}
