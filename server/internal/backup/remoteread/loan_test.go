package remoteread

import (
	"bytes"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chroniklog/chronik/server/replica"
)

// Clients that do not read keep their batches, but cannot keep others from reading.
func TestLoansOfStalledClients(t *testing.T) {
	for _, shape := range [][3]int{{3, 1200, 10_000}, {2, 8, 2 << 20}} {
		synctest.Test(t, func(t *testing.T) {
			b := newBucket(t, shape[0], shape[1], shape[2])
			r, loan, held := b.reader(t, 4<<20), new(replica.Loan), map[int64][]byte{}
			for i := range int64(16) {
				q := b.query(i*b.remote.End()/16, 1<<20)
				q.Loan = loan
				batches, _, err := r.Read(t.Context(), q)
				if err != nil {
					t.Fatal(err)
				}
				held[q.From] = batches
			}
			if r.chunks.lent == 0 || r.chunks.lent > r.chunks.limit/2 {
				t.Errorf("%v: %d of %d bytes are lent", shape, r.chunks.lent, r.chunks.limit)
			}
			for from := int64(0); from < b.remote.End(); {
				from = b.check(t, r, from, 1<<20)
			}
			time.Sleep(3 * keepTime)
			for from, batches := range held {
				if len(batches) == 0 || !bytes.HasPrefix(bytes.Join(b.batches[from:], nil), batches) {
					t.Errorf("%v: the batches at offset %d have changed", shape, from)
				}
			}
			loan.Release()
			if time.Sleep(3 * keepTime); r.Memory() != 0 || r.chunks.lent != 0 {
				t.Errorf("%v: %d bytes are in use after the release, and %d are lent", shape, r.Memory(), r.chunks.lent)
			}
		})
	}
}

func TestLoanDoesNotDelayARepair(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBucket(t, 1, 80, 10_000)
		var object []byte
		for _, o := range b.objects {
			if len(o) > len(object) {
				object = o
			}
		}
		object[len(object)*3/4]++
		r, q := b.reader(t, 32<<20), b.query(0, 1<<20)
		q.Loan = new(replica.Loan)
		defer q.Loan.Release()
		if batches, _, err := r.Read(t.Context(), q); err != nil || len(batches) > len(object)*3/4 {
			t.Fatalf("read %d of %d bytes: %v", len(batches), len(object), err)
		}
		object[len(object)*3/4]--
		time.Sleep(2 * holdTime)
		for from := int64(0); from < b.remote.End(); {
			from = b.check(t, r, from, 1<<20)
		}
	})
}
