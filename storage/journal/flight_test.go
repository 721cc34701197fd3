package journal

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"syscall"
	"testing"

	"github.com/chroniklog/chronik/storage/vfs"
	"github.com/chroniklog/chronik/test/long"
)

// overlapping returns a kit whose journal has one durable cycle in a life that allows flights.
func overlapping(t *testing.T) *kit {
	k := newKit(t)
	k.opts.FileBytes, k.opts.FirstBytes = 256<<10, 256<<10
	k.mustOpen(Start{})
	k.j.AllowOverlap()
	k.write(1, 100)
	return k
}

func (k *kit) begin(n, size int) *Flight {
	k.t.Helper()
	x := k.j.Begin(k.cycle(n, size))
	if x == nil {
		k.t.Fatal("the cycle cannot overlap")
	}
	return x
}

func (k *kit) sync(flights ...*Flight) {
	k.t.Helper()
	for _, x := range flights {
		if err := x.Sync(); err != nil {
			k.t.Fatal(err)
		}
	}
}

func (k *kit) end(flights ...*Flight) {
	for _, x := range flights {
		k.frames = append(k.frames, x.frames...)
		k.j.End(x)
	}
}

// Cycles reach the disk in any order, whole or torn. Recovery keeps what was acknowledged and adds only its successors.
func TestPowerLossWithCyclesInFlight(t *testing.T) {
	for seed := range long.Size[uint64](150, 3000) {
		rng := rand.New(rand.NewPCG(seed, 1))
		k := overlapping(t)
		for range 3 {
			var flights []*Flight
			var begun []Frame
			synced := map[*Flight]bool{}
			for range rng.IntN(40) {
				switch rng.IntN(4) {
				case 0, 1:
					frames := k.cycle(1+rng.IntN(3), rng.IntN(3000))
					if x := k.j.Begin(frames); x != nil {
						flights, synced[x] = append(flights, x), false
					} else if len(flights) == 0 {
						k.write(2, 100)
					}
				case 2:
					if len(flights) > 0 {
						x := flights[rng.IntN(len(flights))]
						x.noSync = rng.IntN(3) == 0 // the power fails during this write
						k.sync(x)
						synced[x] = synced[x] || !x.noSync
					}
				case 3:
					for len(flights) > 0 && synced[flights[0]] {
						k.end(flights[0])
						flights = flights[1:]
					}
				}
			}
			for _, x := range flights {
				begun = append(begun, x.frames...)
			}
			k.fs = k.fs.Crash(rng.Uint64())
			got, _, err := k.open(Start{Begun: true})
			if err != nil {
				t.Fatalf("seed %d: %v", seed, err)
			}
			same(t, got, k.frames)
			same(t, append(k.frames, begun...), got)
			k.frames = got
			k.j.AllowOverlap()
		}
	}
}

func TestDamageAmongOverlappingCycles(t *testing.T) {
	// The cycles 2 to 5 have the pages 2 to 5. Cycle 5 begins when 2 has ended, and so confirms only that cycle.
	for _, confirmed := range []bool{false, true} {
		for damaged := 1; damaged <= 5; damaged++ {
			t.Run(fmt.Sprint(confirmed, damaged), func(t *testing.T) {
				k := overlapping(t)
				a, b, c := k.begin(1, 100), k.begin(1, 100), k.begin(1, 100)
				k.sync(a, b, c)
				k.end(a)
				d := k.begin(1, 100)
				k.sync(d)
				k.end(b, c, d)
				if confirmed {
					k.write(1, 0)
				}
				if k.j.Unconfirmed() == confirmed {
					t.Errorf("Unconfirmed is %v", confirmed)
				}
				f, err := k.fs.Open(k.j.cur.name)
				if err == nil {
					_, err = f.WriteAt(make([]byte, 512), int64(damaged)*PageBytes)
				}
				if err != nil {
					t.Fatal(err)
				}
				got, _, err := k.open(Start{Begun: true})
				if confirmed || damaged <= 2 {
					if !errors.Is(err, ErrCorrupt) {
						t.Fatalf("got %d frames and error %v, want ErrCorrupt", len(got), err)
					}
				} else if err != nil || len(got) != damaged-1 {
					t.Fatalf("got %d frames and error %v, want %d frames", len(got), err, damaged-1)
				}
			})
		}
	}
}

// The writeback of the first cycle fails, and the second cycle's sync hears of it first.
func TestEveryFlightSeesAFailedWriteback(t *testing.T) {
	k := overlapping(t)
	a, b := k.begin(1, 100), k.begin(1, 100)
	want := append(append(k.frames, a.frames...), b.frames...)
	a.noSync = true
	k.sync(a)
	k.fs.LoseWrites("*.journal")
	if err := b.Sync(); !errors.Is(err, syscall.EIO) {
		t.Fatalf("the second sync returned %v", err)
	}
	if err := a.f.Sync(); !errors.Is(err, syscall.EIO) {
		t.Fatalf("the first sync returned %v", err)
	}
	// The next process finds both cycles in the page cache, so it must make both durable.
	same(t, k.mustOpen(Start{Begun: true}), want)
	if !k.j.Unconfirmed() {
		t.Error("the recovered journal counts as confirmed")
	}
	k.fs = k.fs.CrashLosingAll()
	same(t, k.mustOpen(Start{Begun: true}), want)
}

func TestCyclesThatCannotOverlap(t *testing.T) {
	k := newKit(t)
	k.mustOpen(Start{})
	k.write(1, 100)
	k.j.AllowOverlap()
	if k.j.Begin(k.cycle(1, 100)) != nil {
		t.Fatal("a cycle overlaps in a life of version 1")
	}
	if err := k.j.Prepare(t.Context()); err != nil {
		t.Fatal(err)
	}
	k.write(1, 100) // begins a life in the spare
	if k.j.Begin(k.cycle(1, 60<<10)) != nil {
		t.Fatal("a cycle overlaps although it does not fit in the file")
	}
	for range MaxFlights {
		k.begin(1, 100)
	}
	if k.j.Begin(k.cycle(1, 100)) != nil {
		t.Fatal("more than MaxFlights cycles overlap")
	}
}

func TestFlightsOnARealDisk(t *testing.T) {
	k := newKit(t)
	k.opts.FS, k.opts.Dir = vfs.OS(), t.TempDir()
	var got []Frame
	open := func(start Start) {
		var err error
		k.j, _, err = Open(t.Context(), k.opts, start, func(f *Frame) error {
			got = append(got, *f)
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	open(Start{})
	k.j.AllowOverlap()
	k.write(1, 100)
	a, b := k.begin(2, 100), k.begin(1, 3000)
	k.sync(b, a)
	k.end(a, b)
	if err := k.j.Close(); err != nil {
		t.Fatal(err)
	}
	open(Start{Begun: true})
	defer k.j.Close()
	same(t, got, k.frames)
}

// The fixture has journal version 2 as 0.6.0 writes it: a cycle that ran alone, two that overlapped, a confirmation,
// and a cycle that reached the disk without its predecessor.
func TestVersion2Fixture(t *testing.T) {
	fixture, err := os.ReadFile("testdata/version2.journal")
	if err != nil {
		t.Fatal(err)
	}
	k := newKit(t)
	if err := vfs.WriteFile(k.fs, "j/"+fileName(0), fixture); err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, f := range k.mustOpen(Start{Begun: true}) {
		got = append(got, fmt.Sprintf("%d %d %d %x", f.Cycle, f.Kind, f.ahead, f.Payload))
	}
	if want := []string{"1 1 0 0000", "2 1 0 0101", "3 1 1 0202", "4 7 0 "}; !slices.Equal(got, want) {
		t.Errorf("replayed %q, want %q", got, want)
	}
}

// A new life must not leave frames behind that it repeats.
func TestRetryStaysInItsLife(t *testing.T) {
	k := newKit(t)
	faults := vfs.NewFault(k.fs)
	k.opts.FS = faults
	var err error
	if k.j, _, err = Open(t.Context(), k.opts, Start{}, nil); err != nil {
		t.Fatal(err)
	}
	k.write(1, 100)
	k.j.AllowOverlap()
	faults.Add(vfs.Rule{Op: vfs.OpWrite, Times: 1, Short: 512, Err: syscall.ENOSPC})
	if err := k.j.Write(k.cycle(5, 200)); !vfs.IsFull(err) {
		t.Fatalf("the write returned %v", err)
	}
	if err := k.j.Prepare(t.Context()); err != nil {
		t.Fatal(err)
	}
	k.write(5, 200)
	k.write(1, 100)
	if !k.j.Overlaps() {
		t.Error("no new life has begun after the retry")
	}
	same(t, k.mustOpen(Start{Begun: true}), k.frames)
}
