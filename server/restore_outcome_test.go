package server

import (
	"errors"
	"testing"

	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/record"
)

func TestRestoreThatFailsHalfwayCountsAsAWrite(t *testing.T) {
	b, ctx := newBroker(t, nil), t.Context()
	if _, err := b.BeginRestore(ctx, "id", BackupMetadata{}); err != nil {
		t.Fatal(err)
	}
	if _, err := b.RestoreTopic(ctx, BackupTopic{ID: TopicID{1}, Name: "t", Partitions: 1, Born: 1, Epochs: []int32{0}}); err != nil {
		t.Fatal(err)
	}
	batch := func(offset int64) []byte {
		var builder record.Builder
		builder.Reset(offset, 0)
		builder.Append(1, nil, []byte("v"), nil)
		return builder.Build(nil)
	}
	corrupt := batch(1)
	corrupt[len(corrupt)-1]++
	for _, tt := range []struct {
		name    string
		batches []byte
		end     int64
		want    error
	}{
		{"wrong offset", batch(5), 0, partition.ErrOffsetConflict},
		{"gap", append(batch(0), batch(2)...), 0, record.ErrInvalid},
		{"cut off", append(batch(0), batch(1)[:20]...), 0, record.ErrShort},
		{"corrupt second batch", append(batch(0), corrupt...), 1, record.ErrCRC},
	} {
		tracked := TrackWrites(ctx)
		if _, err := b.RestorePartition(tracked, "t", 0, tt.batches); !errors.Is(err, tt.want) || MayHaveWritten(tracked) != (tt.end > 0) {
			t.Errorf("%s: may have written: %v, error: %v", tt.name, MayHaveWritten(tracked), err)
		}
		if end, err := b.BeginRestorePartition(ctx, "t", 0, 0, nil); err != nil || end != tt.end {
			t.Errorf("%s: the log ends at %d, want %d: %v", tt.name, end, tt.end, err)
		}
	}
}
