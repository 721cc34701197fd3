package write

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/chroniklog/chronik/api/internal/recordjson"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/partition"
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

// Planning is repeated once per chunk until it succeeds, and only the first try waits.
func TestUploadPlansAgainAfterAnError(t *testing.T) {
	b := &flakyPlanner{}
	w := &Writer{Broker: Extend(b), Now: time.Now}
	batcher := w.newBatcher(t.Context(), &Request{IdempotencyKey: "file", Partition: server.AnyPartition})
	for chunk, want := range []error{server.ErrNoLeader, server.ErrNoLeader, nil, nil} {
		b.err = want
		batcher.Begin()
		for i := range 2 {
			rec := recordjson.Record{Value: []byte("v"), Timestamp: -1, Partition: server.AnyPartition}
			if res := batcher.Add(&rec, int64(2*chunk+i)); !errors.Is(res.Err(), want) {
				t.Fatalf("chunk %d: %v, want %v", chunk, res.Err(), want)
			}
		}
	}
	if b.plans != 3 || b.waits != 1 {
		t.Errorf("%d tries, of which %d waited; want 3 and 1", b.plans, b.waits)
	}
}
