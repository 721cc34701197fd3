package api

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

// Planning is repeated once per piece until it succeeds, and only the first try waits.
func TestUploadPlansAgainAfterAnError(t *testing.T) {
	b := &flakyPlanner{}
	s := &Server{broker: b, now: time.Now}
	k := s.newPacker(t.Context(), &produce{idemKey: "file", partition: anyPartition}, partition.NoConditions)
	for piece, want := range []error{server.ErrNoLeader, server.ErrNoLeader, nil, nil} {
		b.err = want
		k.begin()
		for i := range 2 {
			rec := recordjson.Record{Value: []byte("v"), Timestamp: -1, Partition: anyPartition}
			if res := k.addLine(&rec, int64(2*piece+i)); !errors.Is(res.err, want) {
				t.Fatalf("piece %d: %v, want %v", piece, res.err, want)
			}
		}
	}
	if b.plans != 3 || b.waits != 1 {
		t.Errorf("%d tries, of which %d waited; want 3 and 1", b.plans, b.waits)
	}
}
