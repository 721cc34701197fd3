package kafka_test

import (
	"context"
	"encoding/binary"
	"io"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chroniklog/chronik/kafka"
	"github.com/chroniklog/chronik/storage/record"
	"github.com/chroniklog/chronik/test/long"
	"github.com/chroniklog/chronik/test/wait"
)

// footprint returns the process's heap and stack bytes, and its number of goroutines. Tests that
// use it must not run in parallel.
func footprint() (bytes, goroutines int) {
	runtime.GC()
	// The second collection frees the contents of sync.Pools, which survive the first.
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int(m.HeapAlloc + m.StackInuse), runtime.NumGoroutine()
}

// An idle connection costs one goroutine and a few kilobytes, including the client's side in
// this process. It remains usable for further requests.
func TestIdleConnectionsAreCheap(t *testing.T) {
	t.Run("at once behind a single request", func(t *testing.T) { idleConnectionsAreCheap(t, 1, time.Minute) })
	t.Run("soon behind several", func(t *testing.T) { idleConnectionsAreCheap(t, 2, 50*time.Millisecond) })
}

func idleConnectionsAreCheap(t *testing.T, requests int, rest time.Duration) {
	const perConn = 16 << 10
	conns, g := load(2000), newGuard()
	g.open = true
	b := startFake(t, g, kafka.Limits{Rest: rest})
	b.raw(t).ask(kmsg.NewPtrApiVersionsRequest())
	bytes, goroutines := footprint()
	all := make([]*raw, conns)
	for i := range all {
		all[i] = b.raw(t)
		for range requests {
			all[i].ask(kmsg.NewPtrApiVersionsRequest())
		}
	}
	defer func() {
		for _, r := range all {
			r.ask(kmsg.NewPtrApiVersionsRequest())
		}
	}()
	wait.Until(t, "the writers have exited", func() bool { return runtime.NumGoroutine() <= goroutines+conns+20 })
	bytesNow, goroutinesNow := footprint()
	t.Logf("%d bytes, %.2f goroutines each", (bytesNow-bytes)/conns, float64(goroutinesNow-goroutines)/float64(conns))
	if each := (bytesNow - bytes) / conns; each > perConn {
		t.Errorf("%d bytes for each connection, at most %d are expected", each, perConn)
	}
	if more := goroutinesNow - goroutines; more > conns+100 {
		t.Errorf("%d goroutines for %d connections", more, conns)
	}
}

// A connection that sends no requests is closed after Limits.Idle. Connections that send
// occasional requests, or wait for a fetch response, stay open.
func TestIdleTimeout(t *testing.T) {
	t.Parallel()
	const idle = 800 * time.Millisecond
	simulate(t, nil, kafka.Limits{Idle: idle}, func(t *testing.T, b *broker) {
		silent, busy, waiting := b.raw(t), b.raw(t), b.raw(t)
		silent.ask(kmsg.NewPtrApiVersionsRequest())
		began := time.Now()
		for range 5 {
			req := fetchFrom("t", 0, 1)
			req.MaxWaitMillis = 60_000 // the node caps the wait at half of Limits.Idle
			waiting.ask(req)
			busy.ask(kmsg.NewPtrApiVersionsRequest())
		}
		if took := time.Since(began); took < 3*idle/2 {
			t.Errorf("five waits took %v: too little to show anything", took)
		}
		silent.closed()
	})
}

// The node's memory stays limited, however many clients send fetches and never read the responses.
//
//test:long
func TestSlowReadersHoldLittle(t *testing.T) {
	long.Only(t)
	const most = 32 << 20
	b := start(t, kafka.Limits{InFlightBytes: most, Transfer: noTransferTimeout})
	b.topic(t, "t", 1, nil)
	r := b.raw(t)
	for range 24 {
		r.put("t", 0, strings.Repeat("v", 128<<10))
	}
	before, _ := footprint()
	for range 100 {
		slow := b.raw(t)
		for range 20 {
			slow.send(fetchFrom("t", 0, 0))
		}
	}
	// Take the smallest of several measurements, because each may include garbage that is not freed yet.
	least := 1 << 60
	for range 5 {
		b.prompt(t, "t")
		now, _ := footprint()
		least = min(least, now-before)
	}
	t.Logf("%d MiB more than before", least>>20)
	if least > most+8<<20 {
		t.Errorf("%d MiB more than before", least>>20)
	}
}

// A client that does not read its response is disconnected after Limits.Transfer, even if memory is plentiful.
func TestSlowReaderIsCutOff(t *testing.T) {
	t.Parallel()
	const transfer = 9900 * time.Millisecond
	simulate(t, nil, kafka.Limits{Transfer: transfer}, func(t *testing.T, b *broker) {
		r := b.raw(t)
		r.send(fetchFrom("t", 0, 0))
		if time.Sleep(transfer - time.Second); b.listener.Connections() != 1 {
			t.Error("the connection was closed early")
		}
		time.Sleep(2 * time.Second)
		r.closed()
	})
}

func TestSlowLinkCarriesALargeBatch(t *testing.T) {
	t.Parallel()
	simulate(t, nil, kafka.Limits{Transfer: 2 * time.Second}, func(t *testing.T, b *broker) {
		r := b.raw(t)
		r.send(fetchFrom("t", 0, 0))
		for range fakeBatchBytes >> 16 {
			time.Sleep(time.Second)
			if _, err := io.CopyN(io.Discard, r.nc, 1<<16); err != nil {
				t.Fatal(err)
			}
		}
	})
}

// Clients that do not read their responses are disconnected long before Limits.Transfer if
// another client needs the memory that those responses hold.
func TestSlowReadersYieldTheirMemory(t *testing.T) {
	t.Parallel()
	const fitting = 4
	limits := kafka.Limits{InFlightBytes: fitting << 20, Transfer: noTransferTimeout}
	simulate(t, nil, limits, func(t *testing.T, b *broker) {
		for range fitting {
			b.raw(t).send(fetchFrom("t", 0, 0))
		}
		if time.Sleep(time.Minute); b.listener.Connections() != fitting {
			t.Error("a slow reader was disconnected while no other client was waiting")
		}
		// This client disconnects while its fetch is waiting for memory.
		impatient := b.raw(t)
		impatient.send(fetchFrom("t", 0, 0))
		synctest.Wait()
		_ = impatient.nc.Close()
		if p := firstPartition(b.raw(t).ask(fetchFrom("t", 0, 0))); len(p.RecordBatches) < fakeBatchBytes {
			t.Errorf("fetched %d bytes, error %d", len(p.RecordBatches), p.ErrorCode)
		}
		if synctest.Wait(); b.listener.Connections() != 1 {
			t.Errorf("%d connections are open, want 1", b.listener.Connections())
		}
	})
}

// A client that never stops sending does not starve another one.
func TestGreedyAndPolite(t *testing.T) {
	t.Parallel()
	b := start(t, kafka.Limits{InFlightBytes: 16 << 20, ConnBytes: 2 << 20})
	b.topic(t, "t", 2, nil)
	var stop atomic.Bool
	var wg sync.WaitGroup
	defer wg.Wait()
	defer stop.Store(true)
	greedy := b.raw(t)
	large := batch(record.CodecNone, strings.Repeat("g", 200<<10))
	wg.Go(func() {
		for !stop.Load() {
			greedy.send(produceTo(9, "t", 0, append([]byte(nil), large...)))
		}
		_ = greedy.nc.Close()
	})
	wg.Go(func() { _, _ = io.Copy(io.Discard, greedy.nc) })
	wait.Until(t, "the greedy client has exceeded ConnBytes", func() bool { return b.end(t, "t", 0) > 20 })
	polite := b.raw(t)
	for range 20 {
		polite.put("t", 1, "please")
	}
}

// During a shutdown under load, every appended batch is acknowledged in order, and every waiting fetch gets a response.
//
//test:race
func TestShutdownInTraffic(t *testing.T) {
	t.Parallel()
	const producers, fetchers = 4, 100
	b := start(t, kafka.Limits{})
	b.topic(t, "t", 1, nil)
	b.topic(t, "quiet", 1, nil)
	b.topic(t, "marks", 1, nil)
	var acked, answered atomic.Int64
	var wg sync.WaitGroup
	for range fetchers {
		r := b.raw(t)
		req := fetchFrom("quiet", 0, 0)
		req.MaxWaitMillis = 60_000
		r.send(req)
		// Requests are read in order, so this record in "marks" proves that the node has read the fetch.
		r.send(produceTo(9, "marks", 0, batch(record.CodecNone, "the fetch was read")))
		wg.Go(func() {
			if _, _, err := r.answer(); err == nil {
				answered.Add(1)
			}
		})
	}
	wait.Until(t, "all fetches were read", func() bool { return b.end(t, "marks", 0) == fetchers })
	for range producers {
		r := b.raw(t)
		// Keep more requests in flight than the node reads ahead on one connection.
		inFlight := make(chan struct{}, 100)
		ctx, stop := context.WithCancel(t.Context())
		wg.Go(func() {
			for i := int32(1); ; i++ {
				select {
				case inFlight <- struct{}{}:
				case <-ctx.Done():
					return
				}
				req := produceTo(9, "t", 0, batch(record.CodecNone, "x"))
				if _, err := r.nc.Write(kmsg.NewRequestFormatter().AppendRequest(nil, req, i)); err != nil {
					return
				}
			}
		})
		wg.Go(func() {
			defer stop()
			for i := int32(1); ; i++ {
				body, id, err := r.answer()
				if err != nil {
					return
				}
				<-inFlight
				resp := kmsg.NewPtrProduceResponse()
				resp.Version = 9
				if err := resp.ReadFrom(body[1:]); err != nil || id != i {
					t.Errorf("answer %d where %d is next: %v", id, i, err)
					return
				}
				if produced(resp).ErrorCode == 0 {
					acked.Add(1)
				}
			}
		})
	}
	wait.Until(t, "the producers are busy", func() bool { return acked.Load() >= 200 })
	b.Broker.Drain()
	if err := b.listener.Shutdown(within(t, 10*time.Second)); err != nil {
		t.Fatal(err)
	}
	wg.Wait()
	if got, end := acked.Load(), b.end(t, "t", 0); got != end {
		t.Errorf("%d records were acknowledged, %d are stored", got, end)
	}
	if got := answered.Load(); got != fetchers {
		t.Errorf("%d of %d fetches were answered", got, fetchers)
	}
}

// answer reads the next response, and returns its body and correlation id.
func (r *raw) answer() (body []byte, id int32, err error) {
	head := make([]byte, 8)
	if _, err := io.ReadFull(r.nc, head); err != nil {
		return nil, 0, err
	}
	body = make([]byte, binary.BigEndian.Uint32(head)-4)
	_, err = io.ReadFull(r.nc, body)
	return body, int32(binary.BigEndian.Uint32(head[4:])), err
}
