package api

import (
	"context"
	"encoding/json"
	"errors"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/coordinator"
	"github.com/chroniklog/chronik/server/group"
)

// counted are logs whose reads are counted.
type counted struct {
	*logBroker
	reads atomic.Int64
}

func (c *counted) Read(ctx context.Context, r server.ReadRequest) (server.ReadResult, error) {
	c.reads.Add(1)
	return c.logBroker.Read(ctx, r)
}

func (c *counted) PartitionState(string, int32) (server.PartitionInfo, error) {
	return server.PartitionInfo{Leader: 1}, nil
}

// A page asks each partition that has nothing once, however many there are.
func TestPageReadsDryPartitionsOnce(t *testing.T) {
	const partitions = 250
	b := &counted{logBroker: newLogBroker(t)}
	b.add("t", partitions)
	b.fill("t", 1500, 10, 1000) // all in one
	w := httptest.NewRecorder()
	r := getRequest("/v1/topics/t/records?from=earliest&limit=1000")
	r.Host = "127.0.0.1:8080"
	testHandler(t, b, nil).ServeHTTP(w, r)
	var page struct{ Records []struct{ Offset int64 } }
	if err := json.Unmarshal(w.Body.Bytes(), &page); err != nil || len(page.Records) != 1000 || page.Records[999].Offset != 999 {
		t.Fatalf("%d records, %v", len(page.Records), err)
	}
	if n := b.reads.Load(); n > partitions+10 {
		t.Errorf("%d reads", n)
	}
}

// So does the page of a group.
func TestGroupPageReadsDryPartitionsOnce(t *testing.T) {
	const partitions = 250
	b := &counted{logBroker: newLogBroker(t)}
	b.add("t", partitions)
	b.fill("t", 1500, 10, 1000)
	d := testDeps(t, b)
	seat := &coordinator.Seat{}
	for p := range int32(partitions) {
		seat.Assigned = append(seat.Assigned, coordinator.Assigned{TopicPartition: group.TopicPartition{Topic: "t", Partition: p}})
	}
	w := httptest.NewRecorder()
	g := newGroupPage(newServer(d), w, &pollParams{group: "g", member: "m", limit: 1000, maxBytes: 1 << 20}, seat)
	defer g.release()
	if err := errors.Join(g.open(t.Context()), g.gather(t.Context())); err != nil || g.left != 0 {
		t.Fatalf("%d records are missing: %v", g.left, err)
	}
	if n := b.reads.Load(); n > partitions+10 {
		t.Errorf("%d reads", n)
	}
}

func TestShares(t *testing.T) {
	var s shares
	left := int64(100)
	next := func(wet, want int64) {
		t.Helper()
		got := s.next(left, wet)
		if left -= got; got != want {
			t.Errorf("a share of %d, want %d", got, want)
		}
	}
	for range 3 {
		next(3, 33)
	}
	next(3, 1) // what is left, once more
	left, s = 100, shares{}
	next(10, 10)
	next(2, 45) // eight were dry
	next(2, 45)
	if got := s.next(0, 0); got != 0 {
		t.Errorf("a share of %d of nothing", got)
	}
}
