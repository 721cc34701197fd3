package server_test

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/queue"
)

const idlePartitions = 50

func idleBroker(t *testing.T, checks *atomic.Int64) (b *server.Broker, write func()) {
	b = server.NewCountingBroker(t, checks)
	if _, err := b.CreateTopic(t.Context(), server.TopicSpec{Name: "t", Partitions: idlePartitions}); err != nil {
		t.Fatal(err)
	}
	return b, func() {
		r := partition.RecordAppend{Value: []byte("x"), Timestamp: -1, Acks: partition.AcksAll, Cond: partition.NoConditions}
		_, pending, err := b.Append(t.Context(), "t", 0, r)
		if err == nil {
			_, err = pending.Wait(t.Context())
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}

// callsWhileIdle lets a synctest bubble settle, and then counts for 20 s.
func callsWhileIdle(calls *atomic.Int64) int64 {
	time.Sleep(8 * time.Second)
	calls.Store(0)
	time.Sleep(20 * time.Second)
	return calls.Load()
}

func TestQuietWatchesRest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var checks, changes atomic.Int64
		b, write := idleBroker(t, &checks)
		without := callsWhileIdle(&checks)
		for p := range int32(idlePartitions) {
			cancel, err := b.Watch("t", p, func() { changes.Add(1) })
			if err != nil {
				t.Fatal(err)
			}
			defer cancel()
		}
		if with := callsWhileIdle(&checks); with >= without+idlePartitions {
			t.Errorf("%d checks with watches, %d without", with, without)
		}
		write()
		if synctest.Wait(); changes.Load() == 0 {
			t.Error("a resting watch has missed a record")
		}
	})
}

// countingCluster counts the calls that sweeps and waiting requests make.
type countingCluster struct {
	*server.Broker
	calls, lookups *atomic.Int64
}

func (c countingCluster) TopicByID(id server.TopicID) (server.Topic, error) {
	c.calls.Add(1)
	c.lookups.Add(1)
	return c.Broker.TopicByID(id)
}

func (c countingCluster) CutOff() bool {
	c.calls.Add(1)
	return c.Broker.CutOff()
}

func TestIdleQueueHasNoPeriodicWork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var calls, lookups atomic.Int64
		b, write := idleBroker(t, new(atomic.Int64))
		s := queue.New(queue.Options{
			Cluster: countingCluster{b, &calls, &lookups}, Node: 1, Logger: slog.New(slog.DiscardHandler),
			Now:         func() time.Time { calls.Add(1); return time.Now() },
			GroupExists: func(context.Context, string) (bool, error) { return false, nil },
		})
		defer s.Close()
		q, _, err := s.Configure(t.Context(), "q", func(*queue.Settings) (queue.Settings, error) {
			settings := queue.KafkaDefaults()
			settings.Topics, settings.Lock = []string{"t"}, 2*time.Second
			return settings, nil
		})
		if err != nil {
			t.Fatal(err)
		}
		const limit = 100 // a few checks per second for the whole node
		if n := callsWhileIdle(&calls); n > limit {
			t.Errorf("%d calls without workers", n)
		}

		lookups.Store(0)
		write()
		time.Sleep(2 * time.Second)
		if lookups.Load() == 0 {
			t.Error("no sweep has followed a record")
		}
		// The lock expires although the clock was asleep.
		for count := range 2 {
			records, _, err := s.Receive(t.Context(), q, queue.ReceiveRequest{Wait: 3 * time.Second})
			if err != nil || len(records) != 1 {
				t.Fatalf("delivery %d: %v, %v", count, records, err)
			}
			if count == 1 {
				ack := queue.ReceiptAck{Receipt: records[0].Receipt, Outcome: queue.Outcome{Action: queue.Accept}}
				if err := errors.Join(s.Ack(t.Context(), q, []queue.ReceiptAck{ack})...); err != nil {
					t.Fatal(err)
				}
			}
		}

		time.Sleep(30 * time.Second) // until the sweep of each minute has passed
		var workers sync.WaitGroup
		defer workers.Wait()
		for range 20 {
			workers.Go(func() { _, _, _ = s.Receive(t.Context(), q, queue.ReceiveRequest{Wait: time.Minute}) })
		}
		if n := callsWhileIdle(&calls); n > limit {
			t.Errorf("%d calls with waiting workers", n)
		}
	})
}
