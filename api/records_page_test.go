package api

import (
	"context"
	"encoding/json"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chroniklog/chronik/api/internal/read"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/coordinator"
	"github.com/chroniklog/chronik/server/group"
)

// counted is a broker that counts its reads.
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

// A page reads each empty partition once, however many there are.
func TestPageReadsEmptyPartitionsOnce(t *testing.T) {
	const partitions = 250
	b := &counted{logBroker: newLogBroker(t)}
	b.add("t", partitions)
	b.fill("t", 1500, 10, 1000) // all in one
	w := httptest.NewRecorder()
	r := get("/v1/topics/t/records?from=earliest&limit=1000")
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
func TestGroupPageReadsEmptyPartitionsOnce(t *testing.T) {
	const partitions = 250
	b := &counted{logBroker: newLogBroker(t)}
	b.add("t", partitions)
	b.fill("t", 1500, 10, 1000)
	d := testDeps(t, b)
	seat := &coordinator.Seat{}
	for p := range int32(partitions) {
		seat.Assigned = append(seat.Assigned, coordinator.Assigned{TopicPartition: group.TopicPartition{Topic: "t", Partition: p}})
	}
	p := &pollParams{Options: read.DefaultOptions(), group: "g", member: "m"}
	p.MaxRecords = 1000
	g := newServer(d).newGroupPage(t.Context(), httptest.NewRecorder(), p, seat)
	defer g.release()
	if err := g.fill(t.Context(), time.Time{}); err != nil {
		t.Fatal(err)
	}
	if got, _ := g.group.Delivered(); len(got) != 1 || got[0].Offset != 1000 {
		t.Fatalf("delivered %+v", got)
	}
	if n := b.reads.Load(); n > partitions+10 {
		t.Errorf("%d reads", n)
	}
}
