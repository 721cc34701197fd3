package transactions_test

import (
	"errors"
	"fmt"
	"runtime"
	"sync/atomic"
	"testing"

	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/txn"
)

// One record a transaction, back to back: what a client waits for is three syncs,
// and the markers of the transaction before.
func BenchmarkTransaction(b *testing.B) {
	w := newWorld(b)
	w.c.Close() // its gate would record every marker
	w.ctx, w.c = b.Context(), w.open(w.n.Broker.LedLogs())
	w.front()
	b.Run("plain", func(b *testing.B) {
		for b.Loop() {
			pending, err := w.n.Broker.BeginRecord(w.ctx, "t", 0, partition.RecordAppend{
				Value: []byte("x"), Acks: partition.AcksAll, Cond: partition.NoConditions,
			})
			if err == nil {
				_, err = pending.Wait(w.ctx)
			}
			if err != nil {
				b.Fatal(err)
			}
		}
	})
	b.Run("transaction", func(b *testing.B) {
		p, err := w.c.InitProducer(w.ctx, "id", txn.Init{Producer: txn.NoProducer, Timeout: 1e10})
		for err == nil && b.Loop() {
			if err = w.send("id", p, 0, "x"); err == nil {
				p, err = w.end("id", p, true)
			}
		}
		if err != nil {
			b.Fatal(err)
		}
	})
	b.Run("hundred", func(b *testing.B) { // producers at the same time
		var producers atomic.Int64
		b.SetParallelism(max(100/runtime.GOMAXPROCS(0), 1))
		b.RunParallel(func(pb *testing.PB) {
			id := fmt.Sprint("id-", producers.Add(1))
			p, err := w.c.InitProducer(w.ctx, id, txn.Init{Producer: txn.NoProducer, Timeout: 1e10})
			for err == nil && pb.Next() {
				err = txn.ErrConcurrent
				for errors.Is(err, txn.ErrConcurrent) { // as clients do
					err = w.send(id, p, int32(p.ID%3), "x")
				}
				if err == nil {
					p, err = w.end(id, p, true)
				}
			}
			if err != nil {
				b.Error(err)
			}
		})
		b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "transactions/s")
	})
}
