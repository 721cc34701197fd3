package plog

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chroniklog/chronik/storage/vfs"
)

// faulty reopens the kit's store with fault injection.
func (k *kit) faulty(cfg Config) *vfs.Fault {
	k.s.Abort()
	f := vfs.NewFault(k.fs)
	k.openOver(f, cfg)
	return f
}

// The log is trimmed while compaction merges several segments into one. Compaction must still replace the
// segments that remain. Otherwise a tombstone could expire before the records that it deletes are gone.
func TestTrimDuringCompaction(t *testing.T) {
	for to := range int64(4) {
		t.Run(fmt.Sprint(to), func(t *testing.T) {
			cfg := Config{SegmentAge: time.Hour, MinDirtyRatio: 0.01, DeleteRetention: time.Hour}
			k := newKit(t, cfg)
			disk := k.faulty(cfg)
			for i, key := range []string{"a", "k", "k", "b"} { // each record gets its own segment
				if i == 2 {
					k.add(tomb(k.ms(), key))
				} else {
					k.add(rec(k.ms(), key, "alive"))
				}
				k.checkpoint()
				k.ck.pass(2 * time.Hour)
				k.maintain()
			}
			cfg.Compact = true
			k.l.SetConfig(cfg)
			block := disk.Add(vfs.Rule{Op: vfs.OpCreate, Glob: "*.seg", Times: 1, Block: true})
			done := make(chan error, 1)
			go func() { done <- k.s.Maintain(t.Context()) }()
			<-block.Entered()
			err := k.l.Trim(t.Context(), to)
			block.Release()
			if err != nil {
				t.Fatal(err)
			}
			if err := <-done; err != nil {
				t.Fatal(err)
			}
			for range 6 { // append more, so that tombstones expire
				k.add(rec(k.ms(), "c", value(1, 1000)))
				k.checkpoint()
				k.ck.pass(2 * time.Hour)
				k.maintain()
			}
			if got, _ := table(t, k.l); got["k"] != "" || got["b"] != "alive" {
				t.Fatalf("a deleted key is back, or another is gone: %v; %+v", got, k.l.Segments())
			}
			reachEnd(t, k.l)
		})
	}
}

// largeTable returns a log with compaction enabled that holds one tombstone and n records with distinct keys.
func largeTable(t *testing.T, n int, tune ...func(*Options)) (*kit, *vfs.Fault, Config) {
	cfg := Config{SegmentBytes: 10_000, Compact: true, MinDirtyRatio: 0.01, DeleteRetention: time.Hour}
	k := newKit(t, cfg, append(tune, func(o *Options) { o.DirectBytes, o.CheckpointBytes = -1, 8<<20 })...)
	disk := k.faulty(cfg)
	k.f.add(tomb(1, "gone"))
	for i := range n {
		k.f.add(rec(1, fmt.Sprint("key", i), value(i, 1000)))
	}
	k.f.wait(t, int64(n+1))
	k.l.SetHighWatermark(int64(n + 1))
	k.checkpoint()
	return k, disk, cfg
}

// Compaction rewrites only the segments that have records to remove.
func TestCompactionWritesWhatChanges(t *testing.T) {
	k, disk, _ := largeTable(t, 200)
	written := func(what string, most int) {
		t.Helper()
		before := disk.Count(vfs.OpCreate, "*.seg")
		k.maintain()
		if n := disk.Count(vfs.OpCreate, "*.seg") - before; n > most {
			t.Errorf("%s: %d of %d segments were written again", what, n, len(k.l.Segments()))
		}
	}
	written("nothing is superseded", 1)
	written("nothing is new", 0)
	k.ck.pass(2 * time.Hour)
	written("a tombstone's time is over", 1)
	if _, n := table(t, k.l); n != 200 {
		t.Fatalf("%d records are left", n)
	}
	for i := range 10 {
		k.add(rec(1, "key7", value(i, 1000)))
	}
	k.checkpoint()
	written("one key is superseded", 3)
}

// Compaction needs disk space for a few segments, not for a copy of the whole log.
func TestCompactionSpace(t *testing.T) {
	const room = 50_000
	k, disk, cfg := largeTable(t, 500, func(o *Options) { o.garbageBytes = room })
	for i := range 500 { // delete every fifth key, so that every segment has records to remove
		if i%5 == 0 {
			k.f.add(tomb(1, fmt.Sprint("key", i)))
		}
	}
	k.f.wait(t, 601)
	k.l.SetHighWatermark(601)
	k.checkpoint()
	var peak atomic.Int64
	used, size := k.fs.Used(), k.l.Size()
	disk.Watch(func(vfs.Op, string) { peak.Store(max(peak.Load(), k.fs.Used())) })
	k.maintain()
	if more := peak.Load() - used; more > room+3*cfg.SegmentBytes {
		t.Errorf("a log of %d bytes takes %d more while it is compacted", size, more)
	}
	if k.l.Size() > size*9/10 {
		t.Errorf("%d of %d bytes are left", k.l.Size(), size)
	}
}

// A listing reads the whole log, so that must stay small however often its keys are overwritten.
func TestListedLogStaysSmall(t *testing.T) {
	const keys, rounds, size = 20, 60, 2000
	for name, c := range map[string]struct {
		cfg       Config
		compacted bool
	}{
		"listed":           {Config{Compact: true, Listed: true}, true},
		"never listed":     {Config{Compact: true}, false},
		"within a min lag": {Config{Compact: true, Listed: true, MinCompactionLag: time.Hour}, false},
	} {
		t.Run(name, func(t *testing.T) {
			k := newKit(t, c.cfg)
			for round := range rounds {
				for key := range keys {
					k.add(rec(k.ms(), fmt.Sprint(key), value(round, size)))
				}
				k.maintain()
			}
			if got, _ := table(t, k.l); len(got) != keys || got["0"] != value(rounds-1, size) {
				t.Errorf("the log has %d keys, or an old value", len(got))
			}
			if got := k.l.Size(); c.compacted && got > 2*minOutgrownBytes || !c.compacted && got < keys*rounds*size {
				t.Errorf("the log has %d bytes", got)
			}
			if got := len(k.l.Segments()); got > 5 || !c.cfg.Listed && got > 1 {
				t.Errorf("the log has %d segments", got)
			}
		})
	}
}
