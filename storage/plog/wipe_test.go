package plog

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"path"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chroniklog/chronik/storage/vfs"
)

const secret = "ada, 12 Example Street"

// filesWith returns the files below dir that contain text.
func filesWith(t *testing.T, fsys vfs.FS, dir, text string) (names []string) {
	t.Helper()
	infos, err := fsys.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, info := range infos {
		name := path.Join(dir, info.Name)
		if info.Dir {
			names = append(names, filesWith(t, fsys, name, text)...)
		} else if b, _ := vfs.ReadFile(fsys, name, 1<<30); bytes.Contains(b, []byte(text)) {
			names = append(names, name)
		}
	}
	return names
}

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// appendEach appends n records in separate commit cycles.
func appendEach(t *testing.T, f *feeder, n int, key, value string) {
	t.Helper()
	for range n {
		end := f.l.EndOffset()
		f.add(rec(1, key, value))
		f.wait(t, end+1)
	}
}

func TestWipe(t *testing.T) {
	ctx := context.Background()
	tests := map[string]func(*testing.T, *Store, *Log){
		"deletion": func(t *testing.T, s *Store, l *Log) { noError(t, s.Delete(ctx, l.id)) },
		"trim":     func(t *testing.T, _ *Store, l *Log) { noError(t, l.Trim(ctx, l.EndOffset())) },
		"reset":    func(t *testing.T, _ *Store, l *Log) { noError(t, l.Reset(ctx, 1000)) },
		"truncation": func(t *testing.T, s *Store, l *Log) {
			noError(t, s.Checkpoint(ctx))
			noError(t, l.Truncate(ctx, 1))
		},
	}
	for name, remove := range tests {
		for _, records := range []int{1, 200} { // the larger number recycles journal files
			t.Run(fmt.Sprint(name, records), func(t *testing.T) {
				disk := vfs.NewMem()
				s := openStore(t, testOptions(t, disk))
				kept, f := newFeeder(createLog(t, s, testID(1), Config{})), newFeeder(createLog(t, s, testID(2), Config{}))
				appendEach(t, kept, 2, "", "stays")
				appendEach(t, f, 1, "", "first")
				appendEach(t, f, records, "", secret)
				remove(t, s, f.l)
				noError(t, s.Wipe(ctx))
				appendEach(t, kept, 1, "", "later")
				s.Abort()
				crashed := disk.CrashLosingAll()
				if names := filesWith(t, crashed, "data", secret); len(names) > 0 {
					t.Fatalf("the record is still in %v", names)
				}
				s = openStore(t, testOptions(t, crashed))
				sameBatches(t, "the other log", readAll(t, createLog(t, s, testID(1), Config{})), kept.model)
			})
		}
	}
}

func TestMaintenanceWipesOnceAndAcrossRestarts(t *testing.T) {
	ctx := context.Background()
	for _, removal := range []string{"deletion", "compaction"} {
		for _, restart := range []string{"none", "clean", "crash"} {
			t.Run(removal+"/"+restart, func(t *testing.T) {
				disk := vfs.NewMem()
				var checkpoints atomic.Int64
				open := func() *Store {
					o := testOptions(t, disk)
					o.Metrics = &Metrics{Checkpoint: func(time.Duration, int64) { checkpoints.Add(1) }}
					return openStore(t, o)
				}
				s := open()
				f := newFeeder(createLog(t, s, testID(1), Config{Compact: true, SegmentBytes: 1}))
				appendEach(t, f, 1, "ada", secret)
				appendEach(t, f, 2, "ada", "moved")
				f.l.SetHighWatermark(3)
				if removal == "deletion" {
					noError(t, s.Delete(ctx, f.l.id))
				} else {
					noError(t, errors.Join(s.Checkpoint(ctx), s.compactionPass(ctx)))
				}
				switch restart {
				case "clean":
					noError(t, s.Close(ctx))
					s = open()
				case "crash":
					s.Abort()
					disk = disk.CrashLosingAll()
					s = open()
				}
				if len(filesWith(t, disk, "data", secret)) == 0 {
					t.Fatal("the test has nothing to wipe")
				}
				if removal == "deletion" && !s.AwaitsWipe(f.l.id) {
					t.Error("the deleted log awaits no wipe")
				}
				noError(t, s.Maintain(ctx))
				if names := filesWith(t, disk, "data", secret); len(names) > 0 || s.AwaitsWipe(f.l.id) {
					t.Fatalf("the record is still in %v, or the log awaits another wipe", names)
				}
				noError(t, s.Close(ctx))
				s = open()
				before := checkpoints.Load()
				noError(t, s.Maintain(ctx))
				if checkpoints.Load() != before {
					t.Fatal("an idle store has written a checkpoint")
				}
			})
		}
	}
}

func TestMaintenanceLimitsTheTimeOfWipes(t *testing.T) {
	ctx := context.Background()
	var now atomic.Int64
	o := testOptions(t, vfs.NewMem())
	o.Monotonic = func() time.Duration { return time.Duration(now.Load()) }
	o.Metrics = &Metrics{Checkpoint: func(time.Duration, int64) { now.Add(int64(time.Second)) }}
	s := openStore(t, o)
	for n := range byte(2) {
		appendEach(t, newFeeder(createLog(t, s, testID(n), Config{})), 1, "", secret)
		noError(t, errors.Join(s.Delete(ctx, testID(n)), s.Maintain(ctx)))
	}
	if n := s.wipes.begun.Load(); n != 1 {
		t.Fatalf("%d wipes without a pause", n)
	}
	now.Add(int64(maxWipePause))
	noError(t, s.Maintain(ctx))
	if names := filesWith(t, o.FS, "data", secret); len(names) > 0 {
		t.Fatalf("the record is still in %v", names)
	}
}

func TestWipeDuringAppends(t *testing.T) {
	ctx := context.Background()
	for _, depth := range []int{1, 4} {
		disk := vfs.NewMem()
		o := testOptions(t, disk)
		o.JournalFileBytes, o.CommitDepth = 64<<10, depth
		s := openStore(t, o)
		s.AllowOverlap()
		busy := newFeeder(createLog(t, s, testID(0), Config{}))
		var stop atomic.Bool
		var writer, wipers sync.WaitGroup
		writer.Go(func() {
			for !stop.Load() {
				appendEach(t, busy, 1, "", "stays")
			}
		})
		for n := range byte(4) {
			wipers.Go(func() {
				for round := range byte(5) {
					id, text := testID(1+5*n+round), fmt.Sprint(secret, n, round)
					appendEach(t, newFeeder(createLog(t, s, id, Config{})), 10, "", text)
					if err := errors.Join(s.Delete(ctx, id), s.Wipe(ctx)); err != nil {
						t.Error(err)
					}
					if names := filesWith(t, disk.CrashLosingAll(), "data", text); len(names) > 0 {
						t.Errorf("the record is still in %v", names)
					}
				}
			})
		}
		wipers.Wait()
		stop.Store(true)
		writer.Wait()
		s.Abort()
		s = openStore(t, testOptions(t, disk.Crash(1)))
		sameBatches(t, "the busy log", readAll(t, createLog(t, s, testID(0), Config{})), busy.model)
	}
}
