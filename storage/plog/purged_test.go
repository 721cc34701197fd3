package plog

import (
	"testing"
	"time"

	"github.com/chroniklog/chronik/storage/record"
)

func purgingConfig() Config {
	return Config{SegmentBytes: 1100, SegmentAge: time.Minute, Compact: true, DeleteRetention: time.Hour}
}

// withTombstone returns a compacted log to which three records were written. The second is a tombstone that
// has not expired yet.
func withTombstone(t *testing.T) *kit {
	t.Helper()
	k := newKit(t, purgingConfig())
	k.add(rec(k.ms(), "deleted", "value"))
	k.add(record.Record{Timestamp: k.ms(), Key: []byte("deleted")})
	k.add(rec(k.ms(), "kept", "value"))
	k.passAndMaintain(10 * time.Minute)
	k.wantPurged("before the tombstone expires", 0)
	return k
}

func (k *kit) passAndMaintain(d time.Duration) {
	k.t.Helper()
	for range 2 { // run twice, because the first maintenance run may only seal the segment
		k.checkpoint()
		k.ck.pass(d)
		k.maintain()
	}
}

func (k *kit) wantPurged(when string, want int64) {
	k.t.Helper()
	if got := k.l.PurgedOffset(); got != want {
		k.t.Errorf("%s: the purged offset is %d, want %d", when, got, want)
	}
}

func TestPurgedOffsetFollowsTheLastRemovedTombstone(t *testing.T) {
	for persist, afterRestart := range map[bool]int64{true: 2, false: 3} {
		k := withTombstone(t)
		k.s.PersistPurgedOffsets(persist)
		k.l.LimitPurge(1)
		k.passAndMaintain(2 * time.Hour)
		k.wantPurged("while a follower needs the tombstone", 0)
		k.l.LimitPurge(NoPurgeLimit)
		resume := k.l.PausePurge()
		k.passAndMaintain(time.Minute)
		k.wantPurged("during an upload", 0)
		resume()
		k.passAndMaintain(time.Minute)
		k.wantPurged("after it expired", 2)
		k.checkpoint()
		if c, _ := k.s.capture(); (c.version() == purgedVersion) != persist {
			t.Errorf("persist=%v: the checkpoint has version %d", persist, c.version())
		}
		for range 2 {
			k.crash(1, purgingConfig())
			k.wantPurged("after a restart", afterRestart)
			k.checkpoint()
		}
		if err := k.l.Reset(t.Context(), 0); err != nil {
			t.Fatal(err)
		}
		k.wantPurged("after a reset", 0)
	}
}

// Offset gaps in replicated batches raise PurgedOffset, because the leader's compaction may have removed
// tombstones there.
func TestCopiedGapsCountAsPurged(t *testing.T) {
	for _, direct := range []int64{-1, 1} {
		k := newKit(t, purgingConfig(), func(o *Options) { o.DirectBytes = direct })
		for _, b := range [][]byte{record.AppendHole(nil, 0, 7, 0), makeBatch(7, 0, rec(k.ms(), "k", "v"))} {
			k.l.Append(b, mustHeader(b))
		}
		k.l.MarkDirty()
		k.f.wait(t, 8)
		k.wantPurged("after the copy", 7)
		k.crash(1, purgingConfig())
		k.wantPurged("after a crash", 7)
	}
}

func TestCopiedGapsSurviveAnOlderCheckpoint(t *testing.T) {
	k := newKit(t, purgingConfig())
	for _, b := range [][]byte{
		record.AppendHole(nil, 0, 7, 0), makeBatch(7, 0, rec(k.ms(), "k", "v")), makeBatch(8, 0, rec(k.ms(), "k", "uncommitted")),
	} {
		k.l.Append(b, mustHeader(b))
	}
	k.l.MarkDirty()
	k.f.wait(t, 9)
	k.l.SetHighWatermark(8)
	for range 2 {
		if err := k.s.Checkpoint(t.Context()); err != nil {
			t.Fatal(err)
		}
		if c, _ := k.s.capture(); c.version() != 1 {
			t.Errorf("the checkpoint has version %d, want 1", c.version())
		}
		k.crash(1, purgingConfig())
		k.wantPurged("after a restart", 8)
	}
}
