package replica

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"reflect"
	"runtime"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/record"
	"github.com/chroniklog/chronik/storage/vfs"
	"github.com/chroniklog/chronik/test/long"
)

func budgetOn(t failer, fsys vfs.FS, dir string, limit int64) *Budget {
	b, err := NewBudget(fsys, dir, limit, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// testBudget does not run in the background, so appends spill at predictable points.
func testBudget(t failer, limit int64) (*Budget, *vfs.Fault) {
	fsys := vfs.NewFault(vfs.NewMem())
	return budgetOn(t, fsys, "spill", limit), fsys
}

func runBudget(tb testing.TB, b *Budget) {
	var wg sync.WaitGroup
	wg.Go(func() { b.Run(tb.Context()) })
	tb.Cleanup(wg.Wait)
}

func within(b *Budget) func(*Options) { return func(o *Options) { o.Budget = b } }

func wantUnused(t failer, b *Budget) {
	t.Helper()
	files, _ := b.fs.ReadDir(b.dir)
	if memory, disk := b.Usage(); memory != 0 || disk != 0 || len(files) > 0 {
		t.Fatalf("%d bytes of memory, %d of disk and %d files are left", memory, disk, len(files))
	}
}

func (b *bench) must(err error) {
	b.t.Helper()
	if err != nil {
		b.t.Fatal(err)
	}
}

func (b *bench) restarted() *bench {
	_ = b.r.Close(canceled())
	next := openBench(b.tb, b.log.crash(), func(o *Options) {
		o.Budget, o.Limits, o.Now = b.r.opts.Budget, b.r.opts.Limits, b.r.opts.Now
	})
	next.r.BecomeLeader(b.r.st.LeaderEpoch()+1, 1, []int32{1}, []int32{1})
	return next
}

// putKeys appends keyed(i) for each i of a range, and expects offset i.
func (b *bench) putKeys(from, to int, duplicate bool) {
	b.t.Helper()
	for i := from; i < to; i++ {
		if got := b.put(keyed(i)); got.Duplicate != duplicate || got.Offset != int64(i) {
			b.t.Fatalf("key %d: %+v", i, got)
		}
	}
}

func (b *bench) upload(k partition.ScopedKey, digest uint32, lines ...int64) partition.Appended {
	b.t.Helper()
	var manifest partition.ManifestBuilder
	for _, line := range lines {
		manifest.Add(line, digest)
	}
	m := manifest.Build(k, partition.Layout{Partitions: 3}, 77)
	a := batch(b.tb, len(lines)-1, func(out *record.Builder) {
		out.Append(77, nil, nil, []record.HeaderKV{{Key: partition.IdempotencyHeader, Value: m.Header()}})
	})
	a.Upload = m
	p, err := b.r.BeginBatch(a)
	b.must(err)
	b.log.cycle()
	return b.wait(p)
}

func TestNewProducersAreRejectedAtTheNodesLimit(t *testing.T) {
	budget, _ := testBudget(t, 1<<20)
	open := lead(t, within(budget))
	capped := lead(t, func(o *Options) { o.Budget, o.Limits.Producers = budget, 1 })
	open.put(producing(1, 0))
	capped.put(producing(1, 0))
	budget.LimitProducers(budget.producerBytes.Load())
	open = open.restarted()

	_, single := open.r.BeginRecord(producing(2, 0))
	_, batched := open.r.BeginBatch(batch(t, 1, func(b *record.Builder) { b.SetProducer(2, 0, 0) }))
	for _, err := range []error{single, batched} {
		if _, ok := errors.AsType[*ProducerLimitError](err); !ok || !errors.Is(err, partition.ErrThrottled) {
			t.Fatalf("a new producer: %v", err)
		}
	}
	if !open.put(producing(1, 0)).Duplicate || open.put(producing(1, 1)).Offset != 1 {
		t.Fatal("a known producer was forgotten")
	}
	open.put(rec("without a producer"))
	capped.put(producing(2, 0)) // replaces producer 1
	if got := budget.ProducerRatio(); got != 1 {
		t.Fatalf("the ratio is %v", got)
	}
	_ = capped.r.Close(canceled())
	_, err := open.r.BeginBatch(batch(t, 1, func(b *record.Builder) { b.SetProducer(3, partition.BorrowedEpoch, 0) }))
	if limit, ok := errors.AsType[*ProducerLimitError](err); !ok || limit.Limit != budget.producerLimit/2 {
		t.Fatalf("a borrowed producer at half of the limit: %v", err)
	}
	open.put(producing(2, 0))
}

func TestSnapshotsWithinCountsTheLargestFirst(t *testing.T) {
	budget, _ := testBudget(t, 256)
	lead(t, within(budget)).putKeys(0, 10, false)
	lead(t, within(budget)).putKeys(0, 100, false)
	_, disk := budget.Usage()
	for memory, want := range map[int64]int{disk / 2: 0, disk - 1: 1, disk: 32} {
		if got := budget.SnapshotsWithin(memory, 32); got != want {
			t.Errorf("%d of %d bytes: %d snapshots, want %d", memory, disk, got, want)
		}
	}
}

// Snapshots must be equal too, because followers, backups and older releases read them.
//
//test:norace
func TestSpillingChangesNoResult(t *testing.T) {
	owners := []partition.Owner{{}, partition.Anonymous(), partition.OwnerOf("alice"), partition.OwnerOf("bob")}
	for seed := range uint64(long.Size(12, 100)) {
		budget, fsys := testBudget(t, 256<<(seed%6))
		pair := [2]*bench{lead(t, nil), lead(t, within(budget))}
		for step := range uint64(500) {
			var results [2]any
			for i, b := range pair {
				random := rand.New(rand.NewPCG(seed, step))
				k := partition.ScopedKey{Owner: owners[random.Uint64N(seed%4+1)], Key: fmt.Sprint(random.IntN(12))}
				line, body := random.Int64N(20), byte(random.IntN(8)/7)
				switch op := random.IntN(100); {
				case op < 40:
					a := idem([]string{k.Key, partition.LineKey(k.Key, line), fmt.Sprint(k.Key, line)}[op%3], body)
					a.Owner = k.Owner
					known := []bool{b.r.Remembers(a.IdempotencyKey), b.r.RemembersFor(a.Attempt())}
					p, err := b.r.BeginRecord(a)
					results[i] = []any{known, err}
					if err == nil {
						b.log.cycle()
						results[i] = []any{known, b.wait(p)}
					}
				case op < 75:
					results[i] = b.upload(k, uint32(body), line, line+1+random.Int64N(9))
				case op < 90:
					results[i] = []any{b.r.DescribeUpload(k), b.r.UploadLines(k, line)}
				case op < 94:
					p, err := b.r.Point(t.Context())
					b.must(err)
					results[i] = p
				case op < 96:
					b.must(b.r.trim(t.Context(), b.log.EndOffset()))
				case op < 98:
					pair[i] = b.restarted()
				default:
					b.must(fsys.RemoveAll(budget.dir))
				}
			}
			if !reflect.DeepEqual(results[0], results[1]) {
				t.Fatalf("seed %d, step %d:\nin memory %+v\nspilled   %+v", seed, step, results[0], results[1])
			}
		}
		if fsys.Count(vfs.OpRead, "") == 0 {
			t.Fatalf("seed %d read no file", seed)
		}
		pair[1].must(pair[1].r.Close(t.Context()))
		wantUnused(t, budget)
	}
}

//test:long
func TestPartitionsShareOneBudget(t *testing.T) {
	long.Only(t)
	const limit, oneAppend, window, keys = 16 << 10, 256, 400, 1200 // unshrunk filters would exceed the limit
	budget, fsys := testBudget(t, limit)
	var all []*bench
	for range 16 {
		all = append(all, lead(t, func(o *Options) { o.Budget, o.Limits.IdempotencyKeys = budget, window }))
	}
	check := func() {
		if memory, disk := budget.Usage(); memory > limit+oneAppend || disk > int64(len(all))*window*64 {
			t.Fatalf("%d bytes of memory and %d of disk", memory, disk)
		}
	}
	for i := range keys {
		for _, b := range all {
			b.putKeys(i, i+1, false)
			check()
		}
	}
	if files, _ := fsys.ReadDir(budget.dir); len(files) > 20*len(all) {
		t.Errorf("%d files", len(files))
	}
	for _, b := range all[:3] {
		b.putKeys(keys-window, keys, true)
		b.must(b.r.trim(t.Context(), keys))
		b.now.Add(5000)
		if got := b.r.IdempotencyWindow(); got != 5*time.Second {
			t.Errorf("the window is %v", got)
		}
		b.restarted().putKeys(keys-window, keys, true)
		check()
	}
}

func TestNewKeysAndLinesReadNoFile(t *testing.T) {
	budget, fsys := testBudget(t, 1<<20)
	b, k := lead(t, within(budget)), partition.ScopedKey{Key: "upload"}
	b.putKeys(0, 1000, false)
	b.upload(k, 1, 0)
	b.must(b.r.spill())
	for i := range 500 {
		b.put(keyed(1000 + i))
		b.upload(k, 1, int64(1+i))
		b.upload(partition.ScopedKey{Key: fmt.Sprint(i)}, 1, 0)
	}
	if opened := fsys.Count(vfs.OpOpen, ""); opened > 8 { // a filter has rare false positives
		t.Errorf("%d files were opened", opened)
	}
}

func TestEvictedLinesOfASpilledUploadAreNotStoredAgain(t *testing.T) {
	budget, _ := testBudget(t, 1<<10)
	b := lead(t, func(o *Options) { o.Budget, o.Limits.UploadBytes = budget, 4000 })
	k := partition.ScopedKey{Owner: partition.OwnerOf("alice"), Key: "upload"}
	for line := range int64(100) {
		b.upload(k, 1, line)
	}
	for range 2 {
		for line := range int64(100) {
			got := b.upload(k, 1, line)
			if !got.Duplicate {
				t.Fatalf("line %d was stored again", line)
			}
			if sp := got.Lines.Spans[0]; line >= 80 && sp.Offset != line || line < 60 && !errors.Is(sp.Err, partition.ErrDuplicateSequence) {
				t.Fatalf("line %d: %+v", line, sp)
			}
		}
		b.must(b.r.trim(t.Context(), 100))
		b = b.restarted()
	}
	for i := range 100 {
		b.upload(partition.ScopedKey{Key: fmt.Sprint(i)}, 1, 0)
	}
	if left := b.r.window.files[partition.SpilledEvictions]; len(left) > 0 {
		t.Error("evictions outlive their uploads")
	}
}

func TestIdlePartitionFreesExpiredState(t *testing.T) {
	budget, _ := testBudget(t, 1<<10)
	b := lead(t, within(budget))
	b.putKeys(0, 50, false)
	b.upload(partition.ScopedKey{Key: "upload"}, 1, 0)
	b.put(producing(7, 0))
	b.must(b.r.spill())
	b.now.Add(partition.DefaultIdempotencyTTL.Milliseconds() - 1)
	budget.expire()
	b.putKeys(0, 50, true)
	b.now.Add(1)
	if b.r.Remembers("key0") {
		t.Error("a key on disk did not expire")
	}
	budget.expire()
	wantUnused(t, budget)
	if b.r.st.HasDerived() {
		t.Error("state is left")
	}
}

func TestFailedSpillRejectsOnlyNewKeys(t *testing.T) {
	budget, fsys := testBudget(t, 1<<10)
	b := lead(t, within(budget))
	b.putKeys(0, 50, false)
	fsys.Add(vfs.Rule{Op: vfs.OpWrite, Err: syscall.ENOSPC})
	b = b.restarted()
	if _, err := b.r.BeginRecord(keyed(50)); !errors.Is(err, partition.ErrDiskFull) {
		t.Fatalf("a new key: %v", err)
	}
	b.putKeys(0, 50, true)
	b.put(rec("plain"))
	fsys.Clear()
	b.putKeys(51, 60, false)
	b.putKeys(0, 50, true)
}

func TestKeysAreRejectedWhileFilesAndSnapshotAreLost(t *testing.T) {
	budget, fsys := testBudget(t, 1<<10)
	b := lead(t, within(budget))
	b.putKeys(0, 50, false)
	b.must(b.r.trim(t.Context(), 50))
	states := b.log.states
	b.log.states = nil
	b.must(fsys.RemoveAll(budget.dir))
	if _, err := b.r.BeginRecord(keyed(0)); !errors.Is(err, partition.ErrThrottled) {
		t.Fatalf("a retry: %v", err)
	}
	if b.r.snapshot(t.Context()) == nil {
		t.Fatal("a snapshot was saved without the keys")
	}
	b.put(rec("plain"))
	lead(t, within(budget)).putKeys(0, 50, false)
	b.log.states = states
	b.now.Add(spillRetryDelay.Milliseconds())
	b.putKeys(0, 50, true)
}

func TestKeyThatSpillsDuringALookupIsFound(t *testing.T) {
	budget, fsys := testBudget(t, 1)
	b := lead(t, within(budget))
	b.putKeys(0, 2, false) // the file has no filter, and the second key is in memory
	read := fsys.Add(vfs.Rule{Op: vfs.OpRead, Block: true, Times: 1})
	found := make(chan bool)
	go func() {
		known, _ := b.r.LookUpKey("key1")
		found <- known
	}()
	<-read.Entered()
	b.putKeys(2, 20, false)
	read.Release()
	if !<-found {
		t.Error("the key was missed")
	}
}

func TestConcurrentRetriesWhileSpilling(t *testing.T) {
	budget, _ := testBudget(t, 4<<10)
	runBudget(t, budget)
	d := openDisk(t, vfs.NewMem(), "data", 1, func(o *Options) { o.Budget, o.SnapshotBytes = budget, 8<<10 })
	defer d.close()
	var wg sync.WaitGroup
	for range 4 {
		wg.Go(func() {
			for i := 0; i < 1000; {
				p, err := d.r.BeginRecord(keyed(i))
				if errors.Is(err, partition.ErrThrottled) { // see windowAttempts
					continue
				}
				if err != nil || p.Offset() != int64(i) {
					t.Errorf("key %d: %+v, %v", i, p, err)
					return
				}
				i++
			}
		})
	}
	wg.Wait()
}

func TestLargeWindowPostponesTimedSnapshots(t *testing.T) {
	budget, _ := testBudget(t, 1<<20)
	b := lead(t, within(budget))
	for i := range 6000 {
		b.begin(idem(fmt.Sprintf("%0255d", i), 1))
	}
	b.log.cycle()
	b.r.timedSnapshot()
	b.put(keyed(0))
	for interval := 1; interval <= 12; interval++ {
		b.r.timedSnapshot()
		if want := int64(6000 + interval/12); b.r.snap.saved != want {
			t.Fatalf("after %d intervals, the snapshot is at %d, want %d", interval, b.r.snap.saved, want)
		}
	}
}

func TestCloseSkipsASpilledSnapshotNearItsDeadline(t *testing.T) {
	for timeout, want := range map[time.Duration]int64{closeReserve: 0, time.Hour: 50} {
		budget, _ := testBudget(t, 1<<10)
		b := lead(t, within(budget))
		b.putKeys(0, 50, false)
		b.r.snap.bytesSince = minFinalSnapshotBytes
		ctx, cancel := context.WithTimeout(t.Context(), timeout)
		b.must(b.r.Close(ctx))
		cancel()
		if b.r.snap.saved != want {
			t.Errorf("with %v left, the snapshot is at %d", timeout, b.r.snap.saved)
		}
		b.restarted().putKeys(0, 50, true)
	}
}

// BenchmarkFullWindow compares a partition that spills with one that keeps its 100,000 keys in memory.
func BenchmarkFullWindow(b *testing.B) {
	for _, mode := range []string{"memory", "spilled"} {
		b.Run(mode, func(b *testing.B) {
			var budget *Budget
			if mode == "spilled" {
				budget = budgetOn(b, vfs.OS(), b.TempDir(), 32<<20)
				runBudget(b, budget)
			}
			d := openDisk(b, vfs.OS(), b.TempDir(), 1, within(budget))
			defer d.close()
			var last atomic.Int64
			write := func(n int64) {
				a := rec("")
				a.Value, a.IdempotencyKey = bytes.Repeat([]byte("v"), 100), fmt.Sprintf("%036d", n)
				p, err := d.r.BeginRecord(a)
				if err == nil {
					_, err = p.Wait(context.Background())
				}
				if err != nil {
					b.Error(err)
				}
			}
			writeNew := func(count int) {
				var wg sync.WaitGroup
				for client := range 64 {
					wg.Go(func() {
						for i := client; i < count; i += 64 {
							write(last.Add(1))
						}
					})
				}
				wg.Wait()
			}
			writeNew(120_000)
			b.Run("write", func(b *testing.B) {
				writeNew(b.N)
				b.StopTimer()
				var m runtime.MemStats
				runtime.GC()
				runtime.ReadMemStats(&m)
				b.ReportMetric(float64(m.HeapAlloc>>20), "heap-MiB")
			})
			b.Run("retry", func(b *testing.B) {
				for b.Loop() {
					write(last.Load() - rand.Int64N(90_000))
				}
			})
			b.Run("snapshot", func(b *testing.B) {
				for b.Loop() {
					if err := d.r.snapshot(b.Context()); err != nil {
						b.Fatal(err)
					}
				}
			})
			b.Run("load", func(b *testing.B) {
				for b.Loop() {
					state, err := d.r.derive(b.Context())
					if err != nil {
						b.Fatal(err)
					}
					budget.release(state.files)
				}
			})
		})
	}
}
