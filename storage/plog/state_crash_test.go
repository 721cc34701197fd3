package plog

import (
	"math"
	"testing"

	"github.com/chroniklog/chronik/storage/vfs"
)

// After a crash at any point of Delete or Reset, the log has either both its records and its state snapshot,
// or neither of them.
func TestRecordsAndSnapshotGoTogether(t *testing.T) {
	for name, op := range map[string]func(*stepper) error{
		"delete": func(k *stepper) error { return k.s.Delete(t.Context(), testID(1)) },
		"reset":  func(k *stepper) error { return k.f.l.Reset(t.Context(), 10) },
	} {
		t.Run(name, func(t *testing.T) {
			k := openStepper(t, vfs.NewMem(), -1)
			k.commit(rec(1, "", "trimmed"), rec(1, "", "kept"))
			k.must(k.f.l.SaveState(2, []byte("producers")))
			k.must(k.f.l.Trim(t.Context(), 1))

			var crashes []*vfs.Mem
			rule := k.fault.Add(vfs.Rule{Op: vfs.OpAny, If: func() bool {
				crashes = append(crashes, k.disk.CrashLosingAll(), k.disk.CrashKeepingAll())
				return false
			}})
			k.must(op(k))
			rule.Remove()

			for i, disk := range append(crashes, k.disk.CrashLosingAll()) {
				l := openStepper(t, disk, -1).f.l
				_, _, snapshot, err := l.LoadState(math.MaxInt64)
				if records := l.EndOffset() > l.StartOffset(); err != nil || records != snapshot {
					t.Errorf("crash %d: records: %v, snapshot: %v, error: %v", i, records, snapshot, err)
				}
			}
		})
	}
}
