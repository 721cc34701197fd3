package replica

import (
	"errors"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/plog"
	"github.com/chroniklog/chronik/storage/record"
)

// cleanedLog is a fakeLog for compaction tests. The test sets purged, the offset below which tombstones
// were removed. purgeLimit and stable record the limits that the replica sets for compaction.
type cleanedLog struct {
	*fakeLog
	purged, purgeLimit, stable int64
}

func (l *cleanedLog) PurgedOffset() int64     { return l.purged }
func (l *cleanedLog) LimitPurge(offset int64) { l.purgeLimit = offset }

func (l *cleanedLog) SetCommitted(hw, stable int64) {
	l.fakeLog.SetCommitted(hw, stable)
	l.stable = stable
}

func openCleaned(t *testing.T, change func(*Options)) (*bench, *cleanedLog) {
	t.Helper()
	log := &cleanedLog{fakeLog: &fakeLog{}}
	return openBench(t, log.fakeLog, func(o *Options) {
		o.Log = log
		change(o)
	}), log
}

func TestFollowerBehindARemovedTombstoneStartsOver(t *testing.T) {
	var elapsed time.Duration
	b, log := openCleaned(t, func(o *Options) { o.Monotonic = func() time.Duration { return elapsed } })
	b.r.BecomeLeader(1, 1, []int32{1, 2}, []int32{1})
	for range 20 {
		b.put(rec("v"))
	}
	for _, c := range []struct {
		name           string
		purged, offset int64
		brokerEpoch    uint64
		startsOver     bool
		limit          int64
	}{
		{"it has the tombstones", 5, 5, 1, false, 5},
		{"it missed one", 8, 5, 1, true, 5},
		{"its log is empty", 8, 0, 1, false, 8},
		{"it copies what is left", 8, 3, 1, false, 8},
		{"a pass that was in progress removes more", 10, 4, 1, true, 8},
		{"its log is empty again", 10, 0, 1, false, 10},
		{"it restarted, with any disk", 10, 4, 2, true, 10},
		{"it has passed them", 10, 12, 2, false, 12},
	} {
		log.purged = c.purged
		lastEpoch := int32(1)
		if c.offset == 0 {
			lastEpoch = -1
		}
		a, err := b.r.Fetched(partition.Fetch{Node: 2, BrokerEpoch: c.brokerEpoch, LeaderEpoch: 1, Offset: c.offset}, lastEpoch)
		if reset := errors.Is(err, partition.ErrOffsetTrimmed); reset != c.startsOver || !reset && err != nil || a.LogStart != 0 {
			t.Errorf("%s: %+v, %v", c.name, a, err)
		}
		if log.purgeLimit != c.limit {
			t.Errorf("%s: tombstones are kept from %d on, want %d", c.name, log.purgeLimit, c.limit)
		}
	}
	if b.r.MissedPurge(2, 12) {
		t.Error("batches above the purged offset are withheld")
	}
	if log.purged = 15; !b.r.MissedPurge(2, 12) {
		t.Error("batches that were compacted after the fetch are sent")
	}
	elapsed += copyTimeoutMs * time.Millisecond
	if b.r.Tick(); log.purgeLimit != plog.NoPurgeLimit {
		t.Errorf("a silent follower keeps tombstones from %d on", log.purgeLimit)
	}
}

// A new follower installs the leader's snapshot long before it has copied the log. The snapshot may count a transaction
// as ended whose abort marker the follower lacks. The follower must not compact until it has the marker.
func TestNewFollowerDoesNotCompactBeforeItHasTheMarkers(t *testing.T) {
	compacted := func(node int32) func(*Options) {
		return func(o *Options) {
			o.Node, o.Config = node, partition.Config{MaxMessageBytes: 1000, MinISR: 1, Compact: true}
		}
	}
	leader := openBench(t, &fakeLog{}, compacted(1))
	leader.r.BecomeLeader(1, 1, []int32{1, 2}, []int32{1})
	a := batch(t, 1, func(b *record.Builder) {
		b.SetTransactional()
		b.SetProducer(7, 0, 0)
	})
	a.Transaction = &partition.Transaction{ID: "writer", Number: &record.TxnNumber{}}
	if _, err := leader.r.BeginBatch(a); err != nil {
		t.Fatal(err)
	}
	for i := range 10 {
		leader.put(keyed(i))
	}
	if _, err := leader.r.Mark(record.Marker{ProducerID: 7, Number: record.TxnNumber{Offset: 1}}); err != nil {
		t.Fatal(err)
	}
	leader.log.cycle()
	if err := leader.r.SaveSnapshot(t.Context()); err != nil {
		t.Fatal(err)
	}
	follower, log := openCleaned(t, compacted(2))
	follower.r.BecomeFollower(1, 1)
	m, end := &member{id: 2, log: log.fakeLog, r: follower.r, epoch: 1}, leader.log.EndOffset()
	for range 30 {
		exchange(t, leader.r, m)
		log.cycle()
		if log.EndOffset() < end && log.stable > 0 {
			t.Fatalf("it may compact up to %d with %d of %d offsets, and no abort marker", log.stable, log.EndOffset(), end)
		}
	}
	if log.stable != end {
		t.Errorf("the complete copy may be compacted up to %d, want %d", log.stable, end)
	}
}

// An unclean election can remove an abort marker above the offset up to which the log may compact.
func TestTruncationOfAMarkerHoldsCompactionBack(t *testing.T) {
	b, log := openCleaned(t, func(o *Options) { o.Node = 2 })
	b.r.BecomeFollower(3, 1)
	b.replicate(3, 0, 0, batch(t, 1, func(b *record.Builder) { b.SetProducer(7, 0, 0); b.SetTransactional() }).Batch)
	b.replicate(3, 0, 1, batch(t, 1, func(*record.Builder) {}).Batch)
	marker := record.Marker{ProducerID: 7, Stable: 3}
	b.replicate(3, 3, 2, marker.Batch(1))
	if err := b.r.SaveSnapshot(t.Context()); err != nil || log.stable != 3 {
		t.Fatalf("it may compact up to %d, want 3: %v", log.stable, err)
	}
	b.r.BecomeFollower(4, 1)
	if err := b.r.Diverged(t.Context(), 4, partition.EpochEnd{Epoch: 3, End: 2}); err != nil || log.stable != 0 {
		t.Errorf("it may compact up to %d, although the transaction at offset 0 is open again: %v", log.stable, err)
	}
}
