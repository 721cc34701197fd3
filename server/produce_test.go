package server

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/forward"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/record"
	"github.com/chroniklog/chronik/test/wait"
)

func TestAppendAndRead(t *testing.T) {
	b := newBroker(t, nil)
	mustCreate(t, b, TopicSpec{Name: "t", Partitions: 2})
	for i := range 5 {
		if res, err := appendOne(t, b, "t", 1, plain(fmt.Sprint("v", i))); err != nil || res.Offset != int64(i) {
			t.Fatalf("append %d: %+v %v", i, res, err)
		}
	}
	res, err := b.Read(t.Context(), ReadRequest{Topic: "t", Partition: 1, Offset: 2, MaxBytes: 1 << 20})
	if err != nil || res.Offsets.HighWatermark != 5 {
		t.Fatalf("read: %+v %v", res.Offsets, err)
	}
	if got := valuesOf(t, res.Batches, 2); got != "v2 v3 v4" {
		t.Errorf("values %q", got)
	}
	for _, tt := range []struct {
		topic  string
		p      int32
		offset int64
		want   error
	}{{"x", 0, 0, ErrUnknownTopic}, {"t", 2, 0, ErrUnknownPartition}, {"t", 1, 6, ErrOffsetBeyondEnd}} {
		_, err := b.Read(t.Context(), ReadRequest{Topic: tt.topic, Partition: tt.p, Offset: tt.offset, MaxBytes: 1})
		if !errors.Is(err, tt.want) {
			t.Errorf("read %s/%d at %d: %v, want %v", tt.topic, tt.p, tt.offset, err, tt.want)
		}
	}
	if start, err := b.Trim(t.Context(), "t", 1, 3); err != nil || start != 3 {
		t.Errorf("trim: %d %v", start, err)
	}
	_, err = b.Read(t.Context(), ReadRequest{Topic: "t", Partition: 1, Offset: 2, MaxBytes: 1})
	var trimmed *OffsetTrimmedError
	if !errors.As(err, &trimmed) || trimmed.LogStart != 3 {
		t.Errorf("read what was trimmed: %v", err)
	}
}

// valuesOf joins the values of records from an offset on.
func valuesOf(t testing.TB, batches []byte, from int64) string {
	t.Helper()
	var out []string
	for len(batches) > 0 {
		batch, rest, err := record.Split(batches)
		if err != nil {
			t.Fatal(err)
		}
		var r record.Reader
		var rec record.Record
		if _, err := r.Reset(batch, 1<<20); err != nil {
			t.Fatal(err)
		}
		for r.Next(&rec) {
			if rec.Offset >= from {
				out = append(out, string(rec.Value))
			}
		}
		batches = rest
	}
	return strings.Join(out, " ")
}

func TestTimestampsAreJudged(t *testing.T) {
	now := time.UnixMilli(1_000_000_000)
	b := newBroker(t, func(o *Options) { o.Now = func() time.Time { return now } })
	mustCreate(t, b, TopicSpec{Name: "t", Configs: map[string]string{
		"message.timestamp.before.max.ms": "1000", "message.timestamp.after.max.ms": "2000",
	}})
	for delta, ok := range map[int64]bool{-1001: false, -1000: true, 2000: true, 2001: false} {
		r := plain("x")
		r.Timestamp = now.UnixMilli() + delta
		if _, err := appendOne(t, b, "t", 0, r); (err == nil) != ok || err != nil && !errors.Is(err, partition.ErrInvalidAppend) {
			t.Errorf("%+d ms: %v", delta, err)
		}
	}
}

func TestProducerIDs(t *testing.T) {
	const pidBlockSize, producerTTL = 1000, 7 * 24 * time.Hour
	var now atomic.Int64
	now.Store(1_000_000_000)
	b := newBroker(t, func(o *Options) { o.Now = func() time.Time { return time.UnixMilli(now.Load()) } })
	seen := map[int64]bool{}
	for range 2*pidBlockSize + 1 {
		id, epoch, err := b.AllocateProducerID(t.Context())
		if err != nil || epoch != 0 || seen[id] {
			t.Fatalf("id %d epoch %d: %v", id, epoch, err)
		}
		seen[id] = true
	}
	a, err := b.ProducerID(t.Context(), "a")
	if err != nil || seen[a] {
		t.Fatal(a, err)
	}
	if other, err := b.ProducerID(t.Context(), "b"); err != nil || other == a {
		t.Errorf("another name: %d %v", other, err)
	}
	for range 5 { // occasional use keeps the mapping alive
		now.Add(producerTTL.Milliseconds() * 3 / 4)
		if again, err := b.ProducerID(t.Context(), "a"); err != nil || again != a {
			t.Errorf("id %d became %d: %v", a, again, err)
		}
	}
	now.Add(producerTTL.Milliseconds() + 1)
	if again, err := b.ProducerID(t.Context(), "a"); err != nil || again == a {
		t.Errorf("an expired name kept its id %d: %v", again, err)
	}
	for _, bad := range []string{"", strings.Repeat("x", MaxProducerName+1), "\xff"} {
		if _, err := b.ProducerID(t.Context(), bad); !errors.Is(err, ErrInvalidProducer) {
			t.Errorf("%.10q: %v", bad, err)
		}
	}
}

// BenchmarkBeginRecord measures the broker's share of one acknowledged record, with 64
// concurrent producers and an in-memory disk.
func BenchmarkBeginRecord(b *testing.B) {
	broker := newBroker(b, nil)
	mustCreate(b, broker, TopicSpec{Name: "t"})
	value := make([]byte, 100)
	ctx := b.Context()
	b.ReportAllocs()
	b.SetParallelism(32)
	b.ResetTimer()
	b.RunParallel(func(pb *testing.PB) {
		for pb.Next() {
			pending, err := broker.BeginRecord(ctx, "t", 0, partition.RecordAppend{
				Value: value, Timestamp: -1, Acks: partition.AcksAll, Cond: partition.NoConditions,
			})
			if err != nil {
				b.Error(err)
				return
			}
			if _, err := pending.Wait(ctx); err != nil {
				b.Error(err)
				return
			}
		}
	})
}

// An older leader would store the record with the time of its own clock.
func TestNegativeTimestampIsNotForwardedInAMixedCluster(t *testing.T) {
	b, _ := replicatingBroker(t, 2, connect(t, struct{ forward.Local }{}), Mutation{})
	id := TopicID{7}
	command(t, b, &meta.CreateTopic{ID: id, Name: "t", Assignments: [][]NodeID{{2}}})
	wait.Until(t, "the topic exists", func() bool { return b.cache.TopicByID(id) != nil })
	ctx, cancel := context.WithCancel(t.Context())
	cancel() // so that it does not wait for the nodes to agree
	r := plain("x")
	r.Timestamp = -315619200000
	if _, err := b.BeginRecord(ctx, "t", 0, r); !errors.As(err, new(*TimestampError)) {
		t.Errorf("got %v, want a TimestampError", err)
	}
}

func TestOnlyRequestedMetadataChangesCountAsWrites(t *testing.T) {
	b, ctx := newBroker(t, nil), TrackWrites(t.Context())
	_, autoCreated := b.ResolveTopic(ctx, "t", true)
	_, internal := b.EnsureInternalTopic(ctx, TopicSpec{Name: "__consumer_offsets"})
	_, _, allocated := b.AllocateProducerID(ctx)
	if err := errors.Join(autoCreated, internal, allocated); err != nil || MayHaveWritten(ctx) {
		t.Fatalf("side effects: %v, counted %v", err, MayHaveWritten(ctx))
	}
	if _, err := b.meta.Propose(ctx, &meta.DeleteTopic{ID: TopicID{9}}); !errors.Is(err, ErrUnknownTopic) || MayHaveWritten(ctx) {
		t.Fatalf("a rejected command: %v, counted %v", err, MayHaveWritten(ctx))
	}
	if err := b.DeleteTopic(ctx, "t"); err != nil || !MayHaveWritten(ctx) {
		t.Errorf("an applied command: %v, counted %v", err, MayHaveWritten(ctx))
	}
}
