package forward

import (
	"context"
	"flag"
	"fmt"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"go.opentelemetry.io/otel/trace"

	"github.com/chroniklog/chronik/server/internal/election"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/peer"
	"github.com/chroniklog/chronik/server/peer/peertest"
	"github.com/chroniklog/chronik/storage/plog"
	"github.com/chroniklog/chronik/storage/record"
)

var update = flag.Bool("update", false, "write testdata/wire.txt anew")

// recorder writes down what travels.
type recorder struct {
	peer.Handler
	mu   sync.Mutex
	seen strings.Builder
}

func (r *recorder) Begin(ctx context.Context, m peer.Method, payload []byte, reply peer.Reply) func() {
	asked := fmt.Sprintf("%d %x", m, payload)
	return r.Handler.Begin(ctx, m, payload, func(answer []byte, refused bool) {
		r.mu.Lock()
		fmt.Fprintf(&r.seen, "%s\n\t%x %v\n", asked, answer, refused)
		r.mu.Unlock()
		reply(answer, refused)
	})
}

// TestWire holds every method to the bytes that released nodes know: upgrades
// roll. New methods add lines, and nothing else changes.
func TestWire(t *testing.T) {
	g := someGroups{}
	t.Run("released interfaces", func(t *testing.T) { checkWire(t, g) })
	t.Run("by number", func(t *testing.T) {
		checkWire(t, Services{g, map[peer.Method]ServeFunc{
			13: g.ServeTransactions, 96: g.ServeQueues, 97: g.ServeQueueState, 98: g.ServeWebhookHistory,
			112: g.ServeStoreCheck, 113: g.ServeContinuousBackup, 114: g.ServeMirrors,
		}})
	})
}

func checkWire(t *testing.T, g Groups) {
	l := &leader{}
	r := &recorder{Handler: &Handler{Local: l, Groups: g, Errors: sentinels}}
	ctx, c := t.Context(), &Client{Peer: peertest.Connect(t, r), Errors: sentinels}
	traced := trace.ContextWithRemoteSpanContext(ctx, trace.NewSpanContext(trace.SpanContextConfig{
		TraceID: trace.TraceID{1}, SpanID: trace.SpanID{2}, TraceFlags: trace.FlagsSampled, Remote: true,
	}))
	b := record.NewBuilder(record.CodecNone)
	b.Reset(0, 0)
	b.Append(1, nil, []byte("x"), nil)
	fence, owned := "f", partition.ScopedKey{Owner: partition.OwnerOf("User:alice"), Key: "once"}
	calls := []func(){
		func() {
			_, _ = c.Record(traced, someID, &partition.RecordAppend{
				Key: []byte("k"), Value: []byte("v"), Timestamp: -1, Acks: partition.AcksAll,
				Headers:        []record.HeaderKV{{Key: "a", Value: nil}, {Key: "a", Value: []byte{}}},
				Cond:           partition.Conditions{ExpectOffset: 3, IfKeyOffset: -1, IfKeyAbsent: true, Fence: &fence},
				Producer:       &partition.ProducerSeq{ID: 1, Epoch: 2, Seq: 3},
				IdempotencyKey: "once", BodyHash: [16]byte{5}, Pin: partition.PinTo(7),
			}, same).Wait(ctx)
		},
		func() {
			_, _ = c.Batch(ctx, someID, &partition.BatchAppend{
				Batch: b.Build(nil), Acks: partition.AcksLeader, Cond: partition.NoConditions, Pin: partition.PinTo(7),
			}, same).Wait(ctx)
		},
		func() {
			_, _, _ = c.Read(traced, someID, Read{Offset: 1, MaxBytes: 2, Isolation: 1, Wait: time.Second})
		},
		func() { _, _ = c.Offsets(ctx, someID) },
		func() { _, _, _, _ = c.OffsetForTime(ctx, someID, 7) },
		func() { _, _ = c.Trim(ctx, someID, 5) },
		func() { _, _ = c.SetFence(ctx, someID, "t", &fence) },
		func() { _, _, _ = c.KeyOffset(ctx, someID, []byte("k")) },
		func() { _, _ = c.Await(ctx, someID, someOffsets) },
		func() { _ = c.Visible(ctx, 300) },
		func() { _ = c.Confirm(ctx, someID, 6) },
		func() { _, _ = c.Groups(ctx, []byte("join")) },
		func() { _, _ = c.Transactions(ctx, []byte("end")) },
		func() { _, _ = c.Confirmed(ctx, someID) },
		func() { _, _ = c.Remembers(ctx, someID, "once") },
		func() { _ = c.Yield(ctx, []plog.ID{someID, {Partition: 1 << 20}}) },
		func() { _ = c.Trimmed(ctx, someID, 5) },
		func() { _, _ = c.KeyOffsets(ctx, someID, Keys{From: 7, Keys: [][]byte{[]byte("k"), {}}}) },
		func() { _, _ = c.Moving(ctx, 3) },
		func() { _, _ = c.Load(ctx) },
		func() { _, _ = c.Point(ctx, someID) },
		func() { _, _ = c.BeginRestore(ctx, someID, 3, []byte("state")) },
		func() { _, _ = c.Restore(ctx, someID, []byte("batches")) },
		func() {
			l.fails = &partition.OffsetTrimmedError{Offset: 1, LogStart: 2}
			_, _ = c.Trim(ctx, someID, 5)
		},
		func() { _, _ = c.DescribeLogs(ctx, []LogQuery{{ID: someID, LastEpoch: 3}, {LastEpoch: -1}}) },
		func() { l.fails = nil; _, _ = DescribeUpload.There(ctx, c, someID, partition.ScopedKey{Key: "file"}) },
		func() {
			var lines partition.ManifestBuilder
			lines.Add(4, 5)
			_, _ = c.Batch(ctx, someID, &partition.BatchAppend{
				Batch: b.Build(nil), Cond: partition.NoConditions,
				Upload: lines.Build(partition.ScopedKey{Key: "file"}, partition.Layout{Partitions: 2}, 3),
			}, same).Wait(ctx)
		},
		func() {
			a := partition.RecordAppend{Cond: partition.NoConditions, IdempotencyKey: owned.Key, Owner: owned.Owner}
			_, _ = c.Record(ctx, someID, &a, same).Wait(ctx)
		},
		func() {
			_, _ = RemembersFor.There(ctx, c, someID, partition.Attempt{ScopedKey: owned, BodyHash: [16]byte{5}})
		},
		func() { _, _ = DescribeUpload.There(ctx, c, someID, owned) },
		func() { _, _ = UploadLines.There(ctx, c, someID, LinesQuery{Key: owned, First: 1 << 16}) },
		func() { _, _ = c.LogStats(ctx, []plog.ID{someID, {Partition: 1}}) },
		func() { _, _ = c.ListOffsets(ctx, OffsetsQuery{IDs: []plog.ID{someID, {Partition: 1}}, Confirm: true}) },
		func() { _, _ = c.ListTimes(ctx, []TimeQuery{{ID: someID, Timestamp: 7, From: 3, Isolation: 1}, {}}) },
		func() { _, _ = c.Queues(ctx, []byte("receive")) },
		func() { _, _ = c.QueueState(ctx, []byte("open")) },
		func() { _, _ = c.CheckStore(ctx, []byte("probe")) },
		func() { _, _ = c.ContinuousBackup(ctx, []byte("upload")) },
		func() { _, _ = c.Mirrors(ctx, []byte("report")) },
		func() { _, _ = c.WebhookHistory(ctx, []byte("list")) },
		func() { _, _, _ = c.Read(ctx, someID, Read{Offset: 3, MaxBytes: 9, ByKey: true, Key: "k"}) },
		func() {
			a := partition.RecordAppend{Key: []byte("k"), Cond: partition.NoConditions, Next: []partition.NextRecord{{Value: []byte("v")}}}
			a.Cond.Key = partition.KeyCondition{Check: partition.KeyLastAt, Offset: 4, Layout: partition.Layout{Partitions: 2, Partitioner: "crc32"}}
			_, _ = c.Record(ctx, someID, &a, func(_ *partition.Appended, err error) error { return err }).Wait(ctx)
		},
		func() {
			reads := []ListedRead{{ID: someID, Offset: 3, MaxBytes: 9}, {}}
			_, _ = c.ReadList(ctx, ReadList{Reads: reads, MaxBytes: 20, Isolation: 1, ByKey: true, Key: "k", MaxKeys: 5, Prefix: []byte("p")})
		},
		func() { _, _ = FindKeyBatch.There(ctx, c, someID, []byte("k")) },
		func() { _, _ = c.DiskUse(ctx) },
		func() { _, _ = c.LogProgress(ctx, []plog.ID{someID, {Partition: 1}}) },
		func() { _, _ = KeyStream.There(ctx, c, someID, Keys{From: 3, Keys: [][]byte{[]byte("k")}}) },
		func() { _, _ = Erase.There(ctx, c, someID, Erasure{Keys: []record.KeyDigest{{1, 2}}, Purge: true}) },
		func() { _, _ = ErasedTo.There(ctx, c, someID, struct{}{}) },
		func() {
			a := partition.RecordAppend{Key: []byte("k"), Cond: partition.NoConditions, Stream: true}
			_, _ = c.Record(ctx, someID, &a, func(_ *partition.Appended, err error) error { return err }).Wait(ctx)
		},
	}
	for _, call := range calls {
		call()
	}
	const name = "testdata/wire.txt"
	if *update {
		if err := os.WriteFile(name, []byte(r.seen.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	if got := r.seen.String(); got != string(want) {
		t.Errorf("nodes of other releases would not understand:\n%s", got)
	}
}

type someGroups struct{}

func (someGroups) Serve(_ context.Context, request []byte) ([]byte, error) {
	return append([]byte("did "), request...), nil
}

func (someGroups) ServeTransactions(_ context.Context, request []byte) ([]byte, error) {
	return append([]byte("did "), request...), nil
}

func (someGroups) ServeQueues(_ context.Context, request []byte) ([]byte, error) {
	return append([]byte("queue "), request...), nil
}

func (someGroups) ServeQueueState(_ context.Context, request []byte) ([]byte, error) {
	return append([]byte("state "), request...), nil
}

func (someGroups) ServeContinuousBackup(_ context.Context, request []byte) ([]byte, error) {
	return request, nil
}

func (someGroups) ServeWebhookHistory(_ context.Context, request []byte) ([]byte, error) {
	return request, nil
}

func (someGroups) ServeMirrors(_ context.Context, request []byte) ([]byte, error) {
	return request, nil
}

func (someGroups) ServeStoreCheck(_ context.Context, request []byte) ([]byte, error) {
	return append([]byte("found "), request...), nil
}

func (l *leader) Trimmed(ctx context.Context, id plog.ID, start int64) error {
	return l.note(ctx, id, start)
}

func (l *leader) KeyOffsets(ctx context.Context, id plog.ID, k Keys) ([]partition.KeyState, error) {
	return []partition.KeyState{{Offset: 7, Live: true}, {Offset: partition.NoOffset}}, l.note(ctx, id, k)
}

func (l *leader) DescribeLogs([]LogQuery) []*election.Log {
	return []*election.Log{{Start: 1, End: 9, Committed: 7, LastEpoch: 4, Common: partition.EpochEnd{Epoch: 3, End: 5}}, nil}
}

func (l *leader) LogStats([]plog.ID) []LogStats {
	return []LogStats{{Known: true, Records: 7, Bytes: 300, HighWatermark: 9, HasHighWatermark: true}, {}}
}

func (l *leader) DiskUse() DiskUse { return DiskUse{LogBytes: 300, TotalBytes: 1 << 40} }

func (l *leader) ListOffsets(context.Context, OffsetsQuery) []ListedOffsets {
	return []ListedOffsets{{Known: true, Offsets: someOffsets}, {}}
}

func (l *leader) ListTimes(context.Context, []TimeQuery) []ListedTime {
	return []ListedTime{{Known: true, AtTime: AtTime{Offset: 4, Timestamp: 8, OK: true}}, {}}
}

func (l *leader) Moving(ctx context.Context, leaving int32) int64 {
	_ = l.note(ctx, leaving)
	return 15
}

func (*leader) KeyStream(_ context.Context, _ plog.ID, key []byte, from int64) (partition.KeyStream, error) {
	return partition.KeyStream{Start: from, Last: int64(len(key)), Closed: true, HighWatermark: 9}, nil
}

func (*leader) Erase(_ context.Context, _ plog.ID, e Erasure) (int64, error) {
	return int64(len(e.Keys)), nil
}

func (*leader) ErasedTo(plog.ID) (int64, error) { return 7, nil }
