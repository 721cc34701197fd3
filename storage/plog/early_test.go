package plog

import (
	"testing"
	"testing/synctest"

	"github.com/chroniklog/chronik/storage/vfs"
)

// Batches that arrive during a direct write's sync are written once, and only if they are still in the log then.
func TestEarlyWrites(t *testing.T) {
	const size = 70 << 10 // each batch is one write
	for name, tc := range map[string]struct {
		truncate bool
		writes   int
	}{"kept": {false, 0}, "replaced": {true, 1}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				k := newOverlapKit(t)
				stalled := k.stall(vfs.OpSync, nil)
				k.add(size)
				early := k.faults.Add(vfs.Rule{Op: vfs.OpWrite, Glob: "*.seg"})
				k.add(size)
				k.f.Seal()
				k.expect(1, 3)
				if early.Hits() != 1 {
					t.Fatalf("%d early writes, want 1", early.Hits())
				}
				if end := k.recovered(k.fs.CrashKeepingAll()); end != 2 {
					t.Errorf("the log ends at %d after a crash, want 2", end)
				}
				early.Remove()
				later := k.faults.Add(vfs.Rule{Op: vfs.OpWrite, Glob: "*.seg"})
				if tc.truncate {
					go func() { _ = k.f.l.Truncate(t.Context(), 2) }() // gets the file lock before the next cycle does
					synctest.Wait()
				}
				stalled.Release()
				if tc.truncate {
					k.expect(2, 2)
					k.f.model = k.f.model[:2]
					k.f.add(rec(1, "", value(7, size)))
				}
				k.expect(3, 3)
				if err := k.s.Checkpoint(t.Context()); err != nil {
					t.Fatal(err)
				}
				if later.Hits() != tc.writes {
					t.Errorf("%d later writes, want %d", later.Hits(), tc.writes)
				}
				if end := k.recovered(k.fs.CrashLosingAll()); end != 3 {
					t.Errorf("the log ends at %d after a power loss, want 3", end)
				}
			})
		})
	}
}
