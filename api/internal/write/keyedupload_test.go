package write

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/chroniklog/chronik/api/internal/recordjson"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/replica"
)

// flakyPlanner has no plan while err is set.
type flakyPlanner struct {
	Broker
	err          error
	plans, waits int
}

func (b *flakyPlanner) PlanUpload(_ context.Context, req server.UploadRequest) (*server.UploadPlan, error) {
	if b.plans++; req.AwaitLeaders {
		b.waits++
	}
	if b.err != nil {
		return nil, b.err
	}
	return &server.UploadPlan{Layout: partition.Layout{Partitions: 3}}, nil
}

// The lines of a later chunk would overtake those that had no plan.
func TestUploadStoresNothingAfterItsPlanningFails(t *testing.T) {
	b := &flakyPlanner{}
	w := &Writer{Broker: Extend(b), Now: time.Now}
	batcher := w.newBatcher(t.Context(), &Request{IdempotencyKey: "file", Partition: server.AnyPartition})
	want := server.ErrNoLeader
	for chunk, err := range []error{want, nil} {
		b.err = err
		batcher.Begin()
		for i := range 2 {
			rec := recordjson.Record{Value: []byte("v"), Timestamp: -1, Partition: server.AnyPartition}
			if res := batcher.Add(&rec, int64(2*chunk+i)); !errors.Is(res.Err(), want) {
				t.Fatalf("chunk %d: %v, want %v", chunk, res.Err(), want)
			}
		}
	}
	if b.plans != 1 || b.waits != 1 {
		t.Errorf("%d tries, of which %d waited; want 1 and 1", b.plans, b.waits)
	}
}

// storingBroker accepts every record.
type storingBroker struct{ scripted }

func (b *storingBroker) BeginRecord(_ context.Context, _ string, _ int32, a partition.RecordAppend) (*replica.Pending, error) {
	return b.send(string(a.Value))
}

func TestLineThatFailsBeforeItsAppendStopsItsPartition(t *testing.T) {
	b := new(storingBroker)
	w := &Writer{Broker: Extend(b), Now: time.Now}
	batcher := w.NewStream(t.Context(), &Request{Partition: server.AnyPartition})
	line := func(p int32, value string, err error) *Line {
		return &Line{Record: recordjson.Record{Key: []byte("k"), Value: []byte(value), Timestamp: -1, Partition: p}, Err: err}
	}
	batcher.Begin()
	batcher.AddLine(line(0, "before", nil))
	batcher.Skip(line(0, "temporary", server.ErrNoLeader))
	batcher.Skip(line(1, "permanent", partition.ErrFenced))
	after := batcher.AddLine(line(0, "after", nil))
	batcher.AddLine(line(1, "elsewhere", nil))
	batcher.Flush()
	b.expect(t, "all", "before", "elsewhere")
	if !temporary(after.Err()) {
		t.Errorf("the line after the failure: %v", after.Err())
	}
}
