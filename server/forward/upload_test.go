package forward

import (
	"context"
	"encoding/hex"
	"errors"
	"testing"

	"github.com/chroniklog/chronik/server/internal/base/wireerr"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/plog"
)

func (l *leader) DescribeUpload(ctx context.Context, id plog.ID, key partition.ScopedKey) (partition.UploadInfo, error) {
	return partition.UploadInfo{Layout: partition.Layout{Partitions: 3, Partitioner: "crc32"}, AnyLineKeys: true}, l.note(ctx, id, key)
}

func (l *leader) UploadLines(ctx context.Context, id plog.ID, q LinesQuery) (partition.LineSet, error) {
	return partition.LineSet{5}, l.note(ctx, id, q)
}

func (l *leader) RemembersFor(ctx context.Context, id plog.ID, key partition.Attempt) (bool, error) {
	return key.Owner == partition.OwnerOf("User:alice"), l.note(ctx, id, key)
}

func TestLineResultsOnTheWire(t *testing.T) {
	table := Errors{21: partition.ErrIdempotencyMismatch}
	sent := []partition.LineSpan{
		{Count: 2, Duplicate: true, Offset: 7, Timestamp: 9, AppendTime: true},
		{Index: 2, Count: 1, Err: wireerr.New("x", partition.ErrIdempotencyMismatch)},
		{Index: 3, Count: 4, Offset: 20},
	}
	var e encoder
	e.lineResults(&partition.LineResults{Spans: sent}, table)
	if got := hex.EncodeToString(e.b); got != "060400010e120102061500000278080000280000" {
		t.Errorf("nodes of other releases would not understand %s", got)
	}
	d := newDecoder(e.b)
	got := d.lineResults(7, table)
	if d.End(ErrMalformed) != nil || got.Spans[0] != sent[0] || got.Spans[2] != sent[2] || !errors.Is(got.Spans[1].Err, table[21]) {
		t.Errorf("%+v, %v", got, d.Err(ErrMalformed))
	}
	for _, count := range []int32{6, 8} {
		if d := newDecoder(e.b); d.lineResults(count, table) != nil || d.End(ErrMalformed) == nil {
			t.Errorf("results of 7 lines are accepted for %d", count)
		}
	}
}
