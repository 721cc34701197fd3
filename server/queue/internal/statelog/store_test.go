package statelog

import (
	"bytes"
	"context"
	"encoding/hex"
	"errors"
	"reflect"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/queue/staterecord"
	"github.com/chroniklog/chronik/server/shard"
)

func someKey() Key {
	return Key{Queue: [16]byte{1}, Topic: server.TopicID{2}, Partition: 3, Generation: 4}
}

func page(number int64, data string) Page { return Page{Number: number, Data: []byte(data)} }

// open opens someKey through node 1, and checks its pages.
func open(t *testing.T, c *testCluster, epoch int32, want ...Page) *Session {
	t.Helper()
	s, pages, err := c.stores[1].Open(t.Context(), someKey(), epoch)
	if err != nil || !reflect.DeepEqual(pages, want) {
		t.Fatalf("opened %.100v, %v; want %.100v", pages, err, want)
	}
	return s
}

func write(t *testing.T, s *Session, pages ...Page) {
	t.Helper()
	if err := s.Write(t.Context(), pages); err != nil {
		t.Fatal(err)
	}
}

func inCluster(t *testing.T, test func(*testing.T, *testCluster)) {
	synctest.Test(t, func(t *testing.T) { test(t, newTestCluster(t)) })
}

func TestPagesSurviveFailoverAndCompaction(t *testing.T) {
	inCluster(t, func(t *testing.T, c *testCluster) {
		first := open(t, c, 0)
		write(t, first, page(7, "old"), page(-1, "head"), page(9, "deleted"), page(8, ""))
		write(t, first, page(7, "new"), Page{Number: 9})
		c.failover(1, false)
		reused := page(10, "local")
		write(t, first, reused)
		clear(reused.Data)
		want := []Page{page(-1, "head"), page(7, "new"), page(8, ""), page(10, "local")}
		second := open(t, c, 0, want...)
		c.compact(t)
		c.failover(2, false)
		if third := open(t, c, 0, want...); first.Number >= second.Number || second.Number >= third.Number {
			t.Errorf("sessions %d, %d, %d", first.Number, second.Number, third.Number)
		}
	})
}

func TestEarlierOwnersAreFenced(t *testing.T) {
	inCluster(t, func(t *testing.T, c *testCluster) {
		earlierEpoch, earlierSession := open(t, c, 4), open(t, c, 5)
		write(t, open(t, c, 5), page(1, "current"))
		c.compact(t)
		c.failover(2, false)
		for _, s := range []*Session{earlierEpoch, earlierSession, earlierSession} {
			if err := s.Write(t.Context(), []Page{page(1, "stale")}); !errors.Is(err, ErrFenced) {
				t.Errorf("write of session %d: %v", s.Number, err)
			}
		}
		if _, _, err := c.stores[1].Open(t.Context(), someKey(), 4); !errors.Is(err, ErrFenced) {
			t.Errorf("open in an earlier epoch: %v", err)
		}
		open(t, c, 5, page(1, "current"))
	})
}

func TestDelayedWriteNeverOverwritesALaterOne(t *testing.T) {
	inCluster(t, func(t *testing.T, c *testCluster) {
		s := open(t, c, 0)
		write(t, s, page(1, "first"), page(2, "first"))
		delayed := c.lastSent()
		write(t, s, page(1, "second"), Page{Number: 2})
		retried := c.lastSent()
		c.compact(t)
		c.failover(1, false)
		if _, err := c.stores[1].Serve(t.Context(), delayed); !errors.Is(err, ErrFenced) {
			t.Errorf("delayed write: %v", err)
		}
		if _, err := c.stores[1].Serve(t.Context(), retried); err != nil || len(c.batches) != 1 {
			t.Errorf("retried write: %v; the log has %d batches", err, len(c.batches))
		}
		open(t, c, 0, page(1, "second"))
	})
}

func TestWriteIsRetriedDuringAFailover(t *testing.T) {
	for _, kept := range []bool{false, true} {
		inCluster(t, func(t *testing.T, c *testCluster) {
			s := open(t, c, 0)
			c.locked(func() { c.holding = true })
			done := make(chan error, 1)
			go func() { done <- s.Write(t.Context(), []Page{page(1, "x")}) }()
			if synctest.Wait(); len(done) > 0 {
				t.Fatalf("an uncommitted write returned %v", <-done)
			}
			c.failover(1, kept)
			if err := <-done; err != nil || len(c.batches) != 2 {
				t.Errorf("kept %v: %v; the log has %d batches", kept, err, len(c.batches))
			}
			open(t, c, 0, page(1, "x"))
		})
	}
}

// A retry finds its write in memory, and an Open its pages, before the log has committed them.
func TestResponsesReflectOnlyCommittedState(t *testing.T) {
	inCluster(t, func(t *testing.T, c *testCluster) {
		s := open(t, c, 0)
		c.locked(func() { c.holding = true })
		if err := s.Write(t.Context(), []Page{page(1, "lost")}); !errors.Is(err, shard.ErrUnavailable) || len(c.sent) < 3 {
			t.Fatalf("%v after %d requests", err, len(c.sent))
		}
		time.AfterFunc(time.Second, func() { c.failover(1, false) })
		open(t, c, 0)
	})
}

func TestLargeStateIsReadInParts(t *testing.T) {
	inCluster(t, func(t *testing.T, c *testCluster) {
		s := open(t, c, 0)
		var want []Page
		for i := range 7 {
			want = append(want, Page{Number: int64(i - 3), Data: bytes.Repeat([]byte{byte(i)}, MaxWriteBytes)})
			write(t, s, want[i])
		}
		if err := s.Write(t.Context(), []Page{want[0], page(9, "x")}); !errors.Is(err, server.ErrTooLarge) {
			t.Errorf("a write above the limit: %v", err)
		}
		before := len(c.sent)
		if open(t, c, 0, want...); len(c.sent)-before != 4 {
			t.Errorf("%d requests", len(c.sent)-before)
		}
	})
}

//test:norace
func TestObsoleteStateIsDeleted(t *testing.T) {
	inCluster(t, func(t *testing.T, c *testCluster) {
		write(t, open(t, c, 0), page(1, "live"))
		deleted := someKey()
		deleted.Generation--
		s, _, err := c.stores[1].Open(t.Context(), deleted, 0)
		if err != nil {
			t.Fatal(err)
		}
		var pages []Page
		for i := range deletionsPerBatch + 1 {
			pages = append(pages, page(int64(i), "x"))
		}
		write(t, s, pages...)
		c.locked(func() { c.obsolete = []Key{deleted} })
		c.failover(1, false) // no request loads the new leader's shard
		time.Sleep(sweepEvery + time.Second)
		write(t, s, pages[0]) // the first sweep keeps it, because it may be a copy whose queue is about to be defined
		time.Sleep(sweepEvery)
		if err := s.Write(context.Background(), pages[:1]); !errors.Is(err, ErrFenced) {
			t.Errorf("write to a deleted state: %v", err)
		}
		if n := c.compact(t); n != 2 {
			t.Errorf("%d records remain, want the live head and page", n)
		}
		open(t, c, 0, page(1, "live"))
	})
}

func TestCopyRejectsAStateAboveItsLimit(t *testing.T) {
	inCluster(t, func(t *testing.T, c *testCluster) {
		s, to := open(t, c, 0), Key{Queue: [16]byte{9}}
		for i := range int64(peekBytes/MaxWriteBytes + 1) {
			write(t, s, Page{Number: i, Data: make([]byte, MaxWriteBytes)})
		}
		if err := c.stores[1].Copy(t.Context(), someKey(), to); !errors.Is(err, server.ErrTooLarge) {
			t.Errorf("got %v", err)
		}
		write(t, s, page(0, "the original is not fenced"))
	})
}

// Releases that run side by side must agree on these bytes, and on the partition of a key.
func TestWireFormat(t *testing.T) {
	pages := []Page{page(-1, "ab"), {Number: 300}}
	q := request{op: opWrite, key: someKey().stored(), head: staterecord.Head{LeaderEpoch: 5, Session: 6, Sequence: 7}, from: 8, pages: pages}
	r := response{session: 6, more: true, pages: pages}
	const (
		key          = "01000000000000000000000000000000" + "02000000000000000000000000000000" + "00000003" + "00000004"
		encodedPages = "02" + "01046162" + "d80401"
	)
	if got := hex.EncodeToString(q.encode()); got != "03"+key+"050607"+"10"+encodedPages {
		t.Errorf("request %s", got)
	}
	if got := hex.EncodeToString(r.encode()); got != "0601"+encodedPages {
		t.Errorf("response %s", got)
	}
	if p := partitionOf(routeOf(q.key), topicSpec().Partitions); p != 4 {
		t.Errorf("partition %d", p)
	}
}

func FuzzRequest(f *testing.F) {
	f.Add((&request{op: opWrite, key: someKey().stored(), pages: []Page{page(1, "x"), {Number: 2}}}).encode())
	f.Fuzz(func(t *testing.T, b []byte) {
		if q, err := decodeRequest(b); err == nil {
			if again, err := decodeRequest(q.encode()); err != nil || !reflect.DeepEqual(q, again) {
				t.Fatalf("%+v became %+v, %v", q, again, err)
			}
		}
	})
}

func FuzzResponse(f *testing.F) {
	f.Add((&response{session: 1, more: true, pages: []Page{page(1, "x")}}).encode())
	f.Fuzz(func(t *testing.T, b []byte) {
		if r, err := decodeResponse(b); err == nil {
			if again, err := decodeResponse(r.encode()); err != nil || !reflect.DeepEqual(r, again) {
				t.Fatalf("%+v became %+v, %v", r, again, err)
			}
		}
	})
}
