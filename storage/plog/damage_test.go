package plog

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"path"
	"slices"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/chroniklog/chronik/storage/journal"
	"github.com/chroniklog/chronik/storage/record"
	"github.com/chroniklog/chronik/storage/segment"
	"github.com/chroniklog/chronik/storage/vfs"
)

// damageKit is a log with one segment, and its batches before any damage.
type damageKit struct {
	*kit
	batches [][]byte
}

func newDamageKit(t *testing.T, count, size int, tune ...func(*Options)) *damageKit {
	k := &damageKit{kit: newKit(t, Config{}, append(tune, func(o *Options) { o.OnCorrupt = func(ID, error) {} })...)}
	for i := range count {
		k.add(rec(1, "", value(i, size)), rec(2, "", "second"))
	}
	k.batches = readAll(t, k.l)
	return k
}

func (k *damageKit) overwrite(at int, change func(b []byte)) {
	name := k.l.segs[0].Name
	data, err := readFile(k.fs, name, 1<<30)
	if err != nil {
		k.t.Fatal(err)
	}
	change(data[at:])
	f, err := k.fs.Open(name)
	if err == nil {
		_, err = f.WriteAt(data, 0)
		err = errors.Join(err, f.Sync(), f.Close())
	}
	if err != nil {
		k.t.Fatal(err)
	}
}

// survey returns the damage that remains after the log has restored what it can.
func (k *damageKit) survey() []Damage {
	_ = k.s.Scrub(k.t.Context()) // it reports the damage
	if err := k.l.Survey(k.t.Context(), false); err != nil {
		k.t.Fatal(err)
	}
	list, _ := k.l.Damage()
	return list
}

// wantReads requires reads to fail at exactly the damaged batches.
func (k *damageKit) wantReads(what string, damaged []Damage) {
	for _, want := range k.batches {
		base := mustHeader(want).BaseOffset
		got, err := k.l.Read(base, k.l.EndOffset(), 1<<20)
		if slices.ContainsFunc(damaged, func(d Damage) bool { return d.From <= base && base < d.To }) != errors.Is(err, ErrCorrupt) ||
			err == nil && !bytes.HasPrefix(got, want) {
			k.t.Fatalf("%s: a read at offset %d has %d bytes, %v; the damage is %+v", what, base, len(got), err, damaged)
		}
	}
}

func (k *damageKit) repair(list ...Damage) {
	var patches []Patch
	for _, d := range list {
		patches = append(patches, Patch{Damage: d, Fill: func(_ context.Context, add func([]byte) error) (err error) {
			for _, b := range k.batches[d.From/2 : d.To/2] {
				err = errors.Join(err, add(b))
			}
			return err
		}})
	}
	if err := k.l.Repair(k.t.Context(), patches); err != nil {
		k.t.Fatal(err)
	}
}

//test:norace
func TestEveryFlippedBitCostsAtMostItsBatch(t *testing.T) {
	const firstCovered = 17
	for _, sparse := range []bool{false, true} {
		k := newDamageKit(t, 3, 5)
		k.checkpoint()
		k.crash(1, Config{})
		k.l.segs[0].Sparse = sparse
		size := len(k.batches[0])
		for bit := range 8 * (segment.HeaderBytes + 3*size) {
			what := fmt.Sprintf("sparse %t, bit %d of byte %d", sparse, bit%8, bit/8)
			batch, at := (bit/8-segment.HeaderBytes)/size, (bit/8-segment.HeaderBytes)%size
			k.overwrite(bit/8, func(b []byte) { b[0] ^= 1 << (bit % 8) })
			list := k.survey()
			switch {
			case sparse && at >= 0 && at < 8: // no CRC covers the offset, and its neighbor may be the wrong batch
				if len(list) != 1 || list[0].From > int64(2*batch) || list[0].To <= int64(2*batch) || list[0].To-list[0].From > 4 {
					t.Fatalf("%s: %+v", what, list)
				}
			case at < firstCovered && len(list) > 0, at >= firstCovered && (len(list) != 1 || list[0].From != int64(2*batch) || list[0].To != list[0].From+2):
				t.Fatalf("%s: %+v", what, list)
			}
			k.wantReads(what, list)
			k.repair(list...)
			sameBatches(t, what, readAll(t, k.l), k.batches)
		}
	}
}

func TestRepairWithoutACopyIsLogged(t *testing.T) {
	for at, want := range map[int]int{0: 1, record.HeaderLen: 0} { // The log restores a batch's offset, but not its records.
		var logged bytes.Buffer
		k := newDamageKit(t, 3, 5, func(o *Options) { o.Logger = slog.New(slog.NewTextHandler(&logged, nil)) })
		k.checkpoint()
		k.crash(1, Config{})
		k.overwrite(segment.HeaderBytes+at, func(b []byte) { b[0] ^= 1 })
		k.repair(k.survey()...)
		if got := bytes.Count(logged.Bytes(), []byte("damage was repaired without a copy")); got != want {
			t.Errorf("byte %d: the message was logged %d times, want %d:\n%s", at, got, want, &logged)
		}
	}
}

func TestOverwrittenBytesCostOnlyTheirBatches(t *testing.T) {
	for seed := range uint64(40) {
		rng := rand.New(rand.NewPCG(seed, 1))
		k := newDamageKit(t, 60, 700)
		k.checkpoint()
		k.crash(seed, Config{})
		size := len(k.batches[0])
		touched := make([]bool, len(k.batches))
		for range 3 {
			at := rng.IntN(60*size - 100)
			n := min(100+rng.IntN(4000), 60*size-at)
			k.overwrite(segment.HeaderBytes+at, func(b []byte) {
				for i := range n {
					b[i], touched[(at+i)/size] = byte(rng.IntN(256)*int(seed%2)), true
				}
			})
		}
		list, what := k.survey(), fmt.Sprint("seed ", seed)
		for _, d := range list {
			if slices.Contains(touched[d.From/2:d.To/2], false) {
				t.Fatalf("%s: %+v has an intact batch", what, d)
			}
		}
		k.wantReads(what, list)

		k.repair(list[0]) // the other ranges stay, also after a restart
		k.crash(seed, Config{})
		if _, suspect := k.l.Damage(); suspect != (len(list) > 1) {
			t.Fatalf("%s: after a restart, suspect is %t with %d ranges", what, suspect, len(list)-1)
		}
		left := k.survey()
		k.wantReads(what, list[1:])
		k.repair(left...)
		k.crash(seed, Config{})
		sameBatches(t, what, readAll(t, k.l), k.batches)
	}
}

func TestSurveyDoesNotTakeAValueForBatches(t *testing.T) {
	k := newDamageKit(t, 1, 5)
	k.add(rec(1, "", string(makeBatch(3, 0, rec(1, "", "forged")))+string(makeBatch(4, 0, rec(1, "", "forged")))), rec(1, "", "second"))
	k.add(rec(1, "", "a"), rec(1, "", "b"))
	k.batches = readAll(t, k.l)
	k.checkpoint()
	k.crash(1, Config{})
	k.overwrite(segment.HeaderBytes+len(k.batches[0])+11, func(b []byte) { b[0] ^= 0x10 }) // the length
	if list := k.survey(); len(list) > 0 {
		t.Errorf("%+v", list)
	}
	sameBatches(t, "restored", readAll(t, k.l), k.batches)
}

func TestRepairOfAMissingFile(t *testing.T) {
	k := newDamageKit(t, 3, 5)
	k.checkpoint()
	if err := k.l.settle(t.Context(), new(*k.l.segs[0])); err != nil {
		t.Fatal(err)
	}
	k.crash(1, Config{})
	if err := k.fs.Remove(k.l.segs[0].Name); err != nil {
		t.Fatal(err)
	}
	k.repair(k.survey()...)
	sameBatches(t, "repaired", readAll(t, k.l), k.batches)
}

// Recovery verifies the direct writes since the last checkpoint.
func TestDamagedDirectWriteKeepsTheLog(t *testing.T) {
	k := newDamageKit(t, 5, 3000, func(o *Options) { o.DirectBytes = 1000 })
	k.overwrite(segment.HeaderBytes+len(k.batches[0])+500, func(b []byte) { b[0]++ })
	k.crash(1, Config{})
	if _, suspect := k.l.Damage(); !suspect || k.l.EndOffset() != 10 {
		t.Fatalf("suspect: %t, end %d", suspect, k.l.EndOffset())
	}
	list := k.survey()
	k.wantReads("after the crash", []Damage{{From: 2, To: 4}})
	k.repair(list...)
	k.add(rec(1, "", "later"))
	k.crash(2, Config{})
	sameBatches(t, "repaired", readAll(t, k.l)[:5], k.batches)
}

func TestRepairRejectsOtherOffsets(t *testing.T) {
	k := newDamageKit(t, 3, 5)
	k.checkpoint()
	k.crash(1, Config{})
	k.overwrite(segment.HeaderBytes+len(k.batches[0])+70, func(b []byte) { b[0]++ })
	list := k.survey()
	for _, batches := range [][][]byte{nil, k.batches[:1], k.batches[2:], k.batches[1:], {record.AppendLost(nil, 2, 3, 0)}} {
		err := k.l.Repair(t.Context(), []Patch{{Damage: list[0], Fill: func(_ context.Context, add func([]byte) error) (err error) {
			for _, b := range batches {
				err = errors.Join(err, add(b))
			}
			return err
		}}})
		if err == nil {
			t.Errorf("a fill of %d batches was accepted", len(batches))
		}
		k.wantReads("after a rejected fill", list)
	}
}

func TestScrubbingPrecedesRetention(t *testing.T) {
	for retention, interval := range map[time.Duration]time.Duration{
		0: 24 * time.Hour, 7 * 24 * time.Hour: 24 * time.Hour, 6 * time.Hour: 2 * time.Hour,
	} {
		var scrubbed int64
		k := newKit(t, Config{Delete: true, Retention: retention}, func(o *Options) {
			o.Metrics = &Metrics{Scrubbed: func(bytes int64) { scrubbed += bytes }}
		})
		k.add(rec(k.ms(), "", "in the active segment"))
		if interval < 24*time.Hour { // otherwise scrubbing must move the record from the journal
			k.checkpoint()
		}
		k.ck.pass(interval - time.Minute)
		k.maintain()
		if scrubbed > 0 {
			t.Errorf("retention %v: the segment was verified early", retention)
		}
		k.ck.pass(2 * time.Minute)
		k.maintain()
		k.ck.pass(time.Minute)
		if age := k.s.ScrubAge(); scrubbed == 0 || age != time.Minute {
			t.Errorf("retention %v: %d bytes were verified, and the last pass is %v old", retention, scrubbed, age)
		}
	}
}

func TestUnreadableSegmentIsReported(t *testing.T) {
	for name, read := range map[string]func(*kit) error{
		"read":  func(k *kit) error { _, err := k.l.Read(0, 2, 1<<20); return err },
		"scrub": func(k *kit) error { return k.s.Scrub(t.Context()) },
	} {
		reports := 0
		k := newKit(t, Config{}, func(o *Options) { o.OnCorrupt = func(ID, error) { reports++ } })
		k.add(rec(1, "", "a"), rec(2, "", "b"))
		k.checkpoint()
		faults := k.faulty(Config{})
		faults.Add(vfs.Rule{Op: vfs.OpRead, Glob: "*.seg", Err: syscall.EIO})
		if err := read(k); !errors.Is(err, syscall.EIO) || reports != 1 {
			t.Errorf("%s: %v, with %d reports", name, err, reports)
		}
		err := k.l.Survey(t.Context(), false)
		if list, _ := k.l.Damage(); err != nil || len(list) != 1 || list[0].From != 0 || list[0].To != 2 {
			t.Errorf("%s: a lasting error has left %+v, %v", name, list, err)
		}
		k.add(rec(3, "", "c"))
		k.checkpoint() // the index is completed without the unreadable pages
		faults.Clear()
		err = k.l.Survey(t.Context(), false)
		if list, suspect := k.l.Damage(); err != nil || suspect || len(list) > 0 {
			t.Errorf("%s: a temporary error has left %+v, %t, %v", name, list, suspect, err)
		}
	}
}

func TestFlippedBitInTheJournalLosesNothing(t *testing.T) {
	k := newDamageKit(t, 2, 5)
	const name = "data/journal/00000000.journal"
	data, err := readFile(k.fs, name, 1<<30)
	if err != nil {
		t.Fatal(err)
	}
	crashed := k.fs.CrashKeepingAll()
	for _, batch := range k.batches { // the second is in the last cycle
		start := bytes.Index(data, batch)
		for at := start - journal.FrameBytes; at < start+len(batch); at++ {
			k.s.Abort()
			k.fs = crashed.CrashKeepingAll()
			if err := k.fs.FlipBit(name, int64(at)); err != nil {
				t.Fatal(err)
			}
			k.open(Config{})
			k.crash(1, Config{})
			sameBatches(t, fmt.Sprint("byte ", at-start), readAll(t, k.l), k.batches)
		}
	}
}

func TestDamageInAnOldLastWriteIsNotATornWrite(t *testing.T) {
	k := newDamageKit(t, 2, 3000, func(o *Options) { o.DirectBytes = 1000 })
	k.maintain()
	k.overwrite(segment.HeaderBytes+len(k.batches[0])+500, func(b []byte) { b[0]++ })
	k.crash(1, Config{})
	k.wantReads("after the crash", []Damage{{From: 2, To: 4}})
}

func TestDamagedDirectWriteKeepsItsEpoch(t *testing.T) {
	for name, at := range map[string]int{"value": 500, "header": 0} {
		k := newDamageKit(t, 3, 3000, func(o *Options) { o.DirectBytes = 1000 })
		k.overwrite(segment.HeaderBytes+at, func(b []byte) { copy(b, "overwritten with some text") })
		k.crash(1, Config{})
		if got, want := k.l.EpochAt(0), mustHeader(k.batches[0]).LeaderEpoch; got != want {
			t.Errorf("%s: epoch %d, want %d", name, got, want)
		}
	}
}

func TestTruncationAfterDamageIsReplayed(t *testing.T) {
	k := newDamageKit(t, 4, 5)
	k.checkpoint()
	k.crash(1, Config{})
	k.overwrite(segment.HeaderBytes+70, func(b []byte) { b[0]++ })
	k.survey()
	if err := k.l.Truncate(t.Context(), 6); err != nil {
		t.Fatal(err)
	}
	k.crash(1, Config{})
	k.repair(k.survey()...)
	sameBatches(t, "repaired", readAll(t, k.l), k.batches[:3])
}

func TestRepairKeepsAFileWithUnreadablePages(t *testing.T) {
	k := newDamageKit(t, 40, 1000)
	k.checkpoint()
	k.crash(1, Config{})
	k.overwrite(segment.HeaderBytes+16, func(b []byte) { b[0]++ }) // the log can restore this batch by itself
	k.s.Abort()
	disk := &badPage{FS: k.fs}
	k.openOver(disk, Config{})
	disk.fails.Store(true)
	if list := k.survey(); len(list) != 2 || list[1].To-list[1].From > 10 {
		t.Fatalf("%+v", list)
	}
	disk.fails.Store(false)
	if err := k.l.Survey(t.Context(), false); err != nil {
		t.Fatal(err)
	}
	sameBatches(t, "after the outage", readAll(t, k.l), k.batches)
}

// badPage cannot read the sixth page of a segment.
type badPage struct {
	vfs.FS
	fails atomic.Bool
}

type badPageFile struct {
	vfs.File
	disk *badPage
}

func (d *badPage) Open(name string) (vfs.File, error) {
	f, err := d.FS.Open(name)
	if err == nil && path.Ext(name) == ".seg" {
		f = badPageFile{f, d}
	}
	return f, err
}

func (f badPageFile) ReadAt(b []byte, at int64) (int, error) {
	if f.disk.fails.Load() && at < 6*segment.PageBytes && at+int64(len(b)) > 5*segment.PageBytes {
		return 0, syscall.EIO
	}
	return f.File.ReadAt(b, at)
}
