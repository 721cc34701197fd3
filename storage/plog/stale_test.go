package plog

import (
	"bytes"
	"errors"
	"strings"
	"syscall"
	"testing"

	"github.com/chroniklog/chronik/storage/record"
	"github.com/chroniklog/chronik/storage/vfs"
)

// stepper drives a store with one log in manual mode, so that a test can stop in the middle of a commit cycle.
type stepper struct {
	t     *testing.T
	disk  *vfs.Mem
	fault *vfs.Fault
	s     *Store
	f     *feeder
}

func openStepper(t *testing.T, disk *vfs.Mem, directBytes int64) *stepper {
	t.Helper()
	k := &stepper{t: t, disk: disk, fault: vfs.NewFault(disk)}
	o := testOptions(t, k.fault)
	o.Manual, o.DirectBytes = true, directBytes
	k.s = openStore(t, o)
	k.f = newFeeder(createLog(t, k.s, testID(1), Config{}))
	return k
}

func (k *stepper) must(err error) {
	k.t.Helper()
	if err != nil {
		k.t.Fatal(err)
	}
}

// begin starts a commit cycle with one batch for each record, and stops before its syncs.
func (k *stepper) begin(recs ...record.Record) {
	for _, r := range recs {
		k.f.add(r)
	}
	k.s.StartCycle()
}

func (k *stepper) commit(recs ...record.Record) {
	k.begin(recs...)
	k.s.EndCycle()
}

// crash returns a copy of the disk as a crash during the current commit cycle would leave it if all unsynced
// bytes survived. It then finishes the cycle on the original disk.
func (k *stepper) crash() *vfs.Mem {
	defer k.s.EndCycle()
	return k.disk.CrashKeepingAll()
}

// crashBeforeSegmentSync returns a copy of the disk after a power loss in the current commit cycle, at the
// point where the journal is synced but the directly written segments are not.
func (k *stepper) crashBeforeSegmentSync() *vfs.Mem {
	k.must(k.s.writeJournal(k.s.manual.cycle))
	k.s.manual.cycle.releaseParts()
	return k.disk.CrashLosingAll()
}

func TestDiscardedBatchesDoNotReturn(t *testing.T) {
	const direct = 1000
	small := func(text string) record.Record { return rec(2000, "", text) }
	large := func(text string) record.Record { return rec(3000, "", strings.Repeat(text, direct)) }
	discards := map[string]func(k *stepper) *stepper{
		"by a recovery": func(k *stepper) *stepper {
			k.begin(small("old"), large("old"))
			return openStepper(k.t, k.crash(), direct)
		},
		"by a truncation after a failed write": func(k *stepper) *stepper {
			k.fault.Add(vfs.Rule{Op: vfs.OpWrite, Glob: "*." + segmentExt, Times: 1, Short: 1 << 20, Err: syscall.ENOSPC})
			k.commit(small("old"), large("old"))
			writeBack(k.disk, k.s.opts.Dir)
			k.must(k.f.l.Truncate(k.t.Context(), 1))
			return k
		},
	}
	acknowledged := func(k *stepper) (*vfs.Mem, int) {
		k.commit(small("new"))
		k.begin(large("new"))
		return k.crashBeforeSegmentSync(), 2
	}
	rewrites := map[string]func(k *stepper) (disk *vfs.Mem, acked int){
		"acknowledged": acknowledged,
		"unacknowledged": func(k *stepper) (*vfs.Mem, int) {
			k.begin(small("new"), large("new"))
			return k.crashBeforeSegmentSync(), 1
		},
		"acknowledged by a release that did not erase them": func(k *stepper) (*vfs.Mem, int) {
			name := k.f.l.segs[0].Name
			stale, err := readFile(k.disk, name, 1<<20)
			k.must(err)
			disk, acked := acknowledged(k)
			f, err := disk.Open(name)
			k.must(err)
			k.must(errors.Join(vfs.Renew(f, name, stale, 0), f.Close()))
			return disk, acked
		},
	}
	for how, discard := range discards {
		for what, rewrite := range rewrites {
			t.Run(how+"/"+what, func(t *testing.T) {
				k := openStepper(t, vfs.NewMem(), direct)
				k.commit(rec(1000, "", "first"))
				k.must(k.s.Checkpoint(t.Context()))
				disk, acked := rewrite(discard(k))
				k = openStepper(t, disk, direct)
				for range 2 {
					batches := readAll(t, k.f.l)
					if len(batches) != acked || bytes.Contains(bytes.Join(batches, nil), []byte("old")) {
						t.Fatalf("the log has %.80q, want the %d acknowledged batches", batches, acked)
					}
					k = openStepper(t, k.disk.CrashLosingAll(), direct)
				}
			})
		}
	}
}

func TestDiscardedIndexPagesDoNotReturn(t *testing.T) {
	fillPage := func(size int) (recs []record.Record) {
		for i := range 260 {
			recs = append(recs, rec(1, "", value(i, size)))
		}
		return recs
	}
	k := openStepper(t, vfs.NewMem(), 1000)
	k.commit(rec(1, "", "first"))
	k.must(k.s.Checkpoint(t.Context()))
	k.begin(fillPage(16 << 10)...)
	k = openStepper(t, k.crash(), 1000)
	k.commit(fillPage(17 << 10)...)
	k.must(k.s.Checkpoint(t.Context()))
	want := k.f.model
	k = openStepper(t, k.disk.CrashLosingAll(), 1000)
	sameBatches(t, "after two crashes", readAll(t, k.f.l)[1:], want)
}

func TestRemovedSnapshotDoesNotReturn(t *testing.T) {
	k := openStepper(t, vfs.NewMem(), -1)
	k.commit(rec(1, "", "first"), rec(1, "", "old"))
	l := k.f.l
	k.must(l.SaveState(2, []byte("old")))
	// Simulate a process kill during Truncate: the snapshot file is removed, but its directory is not synced.
	k.must(k.disk.Remove(k.s.path(l.stateName(l.states[0]))))
	k.s.Abort()

	k = openStepper(t, k.disk, -1)
	k.must(k.f.l.Truncate(t.Context(), 1))
	k.commit(rec(1, "", "new"))
	k = openStepper(t, k.disk.CrashLosingAll(), -1)
	if _, state, ok, err := k.f.l.LoadState(2); ok || err != nil {
		t.Fatalf("the snapshot %q of a truncated record is back: %v", state, err)
	}
}
