package remoteread

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"

	"github.com/chroniklog/chronik/server/replica"
)

func TestFreeBuffersAreReusedAndLimited(t *testing.T) {
	b := buffers{limit: 4 * bufferStep}
	defer b.clear()
	first := b.get(bufferStep + 1)
	b.put(first)
	again := b.get(2 * bufferStep)
	if &again[0] != &first[0] {
		t.Error("a buffer of the same capacity was not reused")
	}
	b.put(again)
	for _, size := range []int{0, 1, bufferStep/2 - 1, bufferStep / 2, 3 * bufferStep, 40 * bufferStep} {
		buf := b.get(size)
		clear(buf)
		if b.put(buf); len(buf) != size || cap(buf) != b.capacity(size) || b.bytes > b.limit {
			t.Errorf("size %d: got %d of %d bytes, and %d are free", size, len(buf), cap(buf), b.bytes)
		}
	}
}

func TestRunFreesAllButLoans(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBucket(t, 1, 600, 10_000)
		r := New(Options{Store: b, Memory: 32 << 20, Logger: slog.New(slog.DiscardHandler), Failed: func(bool) {}, Check: context.Cause})
		q := b.query(0, 1<<20)
		q.Loan = new(replica.Loan)
		defer q.Loan.Release()
		batches, _, err := r.Read(t.Context(), q)
		if err != nil {
			t.Fatal(err)
		}
		want := string(batches)
		b.check(t, r, b.remote.End()-1, 1<<20)
		done, cancel := context.WithCancel(t.Context())
		cancel()
		if r.Run(done); r.Memory() != r.chunks.lent || r.buffers.bytes != 0 || string(batches) != want {
			t.Errorf("%d bytes are in use, %d are lent and %d are free", r.Memory(), r.chunks.lent, r.buffers.bytes)
		}
	})
}
