package replica

import (
	"errors"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/record"
)

func followerIn(epoch, partitionEpoch int32, isr ...int32) partition.Leadership {
	return partition.Leadership{Leader: 2, LeaderEpoch: epoch, PartitionEpoch: partitionEpoch, Replicas: []int32{1, 2}, ISR: isr}
}

// inSyncFollower returns an ISR member in leader epoch 3 that has synced offsets 0 to 3 and has a high watermark of 2.
func inSyncFollower(t *testing.T, change func(*Options)) *bench {
	b := openBench(t, &fakeLog{}, change)
	b.r.Apply(followerIn(3, 1, 1, 2))
	b.replicate(3, 2, 0, batch(t, 2, nil).Batch)
	b.replicate(3, 2, 2, batch(t, 2, nil).Batch)
	return b
}

// replicate delivers a leader's response with high watermark hw to the follower, and syncs the log. If
// batch is not nil, the response carries it at the given offset.
func (b *bench) replicate(epoch int32, hw, offset int64, batch []byte) {
	b.t.Helper()
	if batch != nil {
		record.Place(batch, offset, epoch)
	}
	if err := b.r.Follow(b.tb.Context(), epoch, partition.FetchAnswer{HighWatermark: hw}, batch); err != nil {
		b.t.Fatal(err)
	}
	b.log.cycle()
}

// followerEnd reads from the follower at offset from, and returns the offset after the last batch that it got.
func (b *bench) followerEnd(from int64, iso partition.Isolation) (int64, error) {
	res, err := b.r.ReadAsFollower(FollowerRead{From: from, MaxBytes: 1 << 20, Isolation: iso})
	for rest := res.Batches; len(rest) > 0 && err == nil; {
		var h record.Header
		h, err = record.ParseHeader(rest)
		from, rest = h.NextOffset(), rest[h.Size():]
	}
	return from, err
}

func TestFollowerReadsBelowItsHighWatermark(t *testing.T) {
	b := inSyncFollower(t, nil)
	for from, want := range map[int64]int64{0: 2, 2: 2, 4: 4} {
		if end, err := b.followerEnd(from, partition.ReadUncommitted); end != want || err != nil {
			t.Errorf("a read from %d ends at %d, %v; want %d", from, end, err, want)
		}
	}
	if _, err := b.followerEnd(5, partition.ReadUncommitted); !errors.Is(err, partition.ErrNotLeader) {
		t.Errorf("only the leader may reject an offset beyond the end, got %v", err)
	}
	if _, _, err := b.r.Read(0, 1, partition.ReadUncommitted); !errors.Is(err, partition.ErrNotLeader) {
		t.Errorf("Read is for leaders, got %v", err)
	}
}

func TestFollowerStopsServingReads(t *testing.T) {
	for name, change := range map[string]func(*bench){
		"removed from the ISR": func(b *bench) { b.r.Apply(followerIn(3, 2, 2)) },
		"in a new epoch":       func(b *bench) { b.r.Apply(followerIn(4, 2, 1, 2)) },
		"without a leader":     func(b *bench) { b.r.Apply(partition.Leadership{LeaderEpoch: 4, ISR: []int32{1}}) },
		"closed":               func(b *bench) { _ = b.r.Close(b.tb.Context()) },
	} {
		t.Run(name, func(t *testing.T) {
			b := inSyncFollower(t, nil)
			known := partition.Offsets{HighWatermark: 2, LastStable: 2, LeaderEpoch: 3}
			b.r.NoteLeaderOffsets(known)
			woken := make(chan struct{}, 1)
			defer b.r.Subscribe(woken)()
			if change(b); len(woken) == 0 {
				t.Error("waiting readers were not woken")
			}
			if _, err := b.followerEnd(0, partition.ReadUncommitted); !errors.Is(err, partition.ErrNotLeader) {
				t.Errorf("got %v, want ErrNotLeader", err)
			}
			if _, ok := b.r.CaughtUp(known); ok {
				t.Error("it still stands in for the leader")
			}
		})
	}
}

// After an unclean election, records below the follower's high watermark may differ from the leader's.
func TestFollowerServesNothingUntilTheNewLeaderAcceptsItsLog(t *testing.T) {
	b := inSyncFollower(t, nil)
	b.r.Apply(followerIn(4, 2, 1, 2))
	known := partition.Offsets{HighWatermark: 4, LastStable: 4, LeaderEpoch: 4}
	b.r.NoteLeaderOffsets(known)
	if _, ok := b.r.CaughtUp(known); ok || b.r.Offsets().HighWatermark != 2 {
		t.Fatalf("the leader's offsets were applied to a log that may diverge: %+v", b.r.Offsets())
	}
	b.replicate(4, 4, 0, nil)
	if _, ok := b.r.CaughtUp(known); !ok {
		t.Error("not caught up after the leader has accepted the log")
	}
}

func TestFollowerReadStopsAtAnOpenTransaction(t *testing.T) {
	b := inSyncFollower(t, nil)
	open := batch(t, 1, func(b *record.Builder) { b.SetProducer(7, 0, 0); b.SetTransactional() })
	b.replicate(3, 5, 4, open.Batch)
	marker := record.Marker{ProducerID: 7, Commit: true, First: 4, Stable: 6}
	b.replicate(3, 5, 5, marker.Batch(1))
	if end, err := b.followerEnd(0, partition.ReadCommitted); end != 4 || err != nil {
		t.Errorf("with the marker uncommitted, the read ends at %d, %v; want 4", end, err)
	}
	b.replicate(3, 6, 0, nil)
	if end, err := b.followerEnd(0, partition.ReadCommitted); end != 6 || err != nil {
		t.Errorf("with the marker committed, the read ends at %d, %v; want 6", end, err)
	}
}

func TestCaughtUp(t *testing.T) {
	var now time.Duration
	b := inSyncFollower(t, func(o *Options) { o.Monotonic = func() time.Duration { return now } })
	at := func(start, hw int64) partition.Offsets {
		return partition.Offsets{LogStart: start, HighWatermark: hw, LastStable: hw, LogEnd: hw, LeaderEpoch: 3}
	}
	want := func(when string, known partition.Offsets, caughtUp bool) partition.Offsets {
		t.Helper()
		o, ok := b.r.CaughtUp(known)
		if ok != caughtUp {
			t.Errorf("%s: caught up is %v at %+v", when, ok, o)
		}
		return o
	}
	want("before the leader has reported offsets", at(0, 2), false)
	b.r.NoteLeaderOffsets(at(1, 4))
	b.r.NoteLeaderOffsets(at(0, 2))
	if o := want("after two responses in reverse order", at(0, 2), true); o != at(1, 4) {
		t.Errorf("got %+v, want the newer offsets", o)
	}
	want("the request has seen more", at(0, 5), false)
	want("the request has seen another leader", partition.Offsets{LeaderEpoch: 4}, false)
	now += LeaderOffsetsTTL
	want("the offsets have expired", at(1, 4), false)
	b.r.NoteLeaderOffsets(at(1, 4))
	want("the offsets were renewed", at(1, 4), true)
	b.r.NoteLeaderOffsets(at(1, 9))
	want("another request has seen that it lags", at(1, 4), false)
}
