package keyfile

import (
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"syscall"
	"testing"

	"github.com/chroniklog/chronik/storage/vfs"
)

// written returns a file in which each hash has the ranks from 0 to ranks-1.
func written(t *testing.T, keys int, ranks int64) (f *File, hashes []uint64) {
	t.Helper()
	var b Builder
	random := rand.New(rand.NewPCG(1, 2))
	for range keys {
		hash := random.Uint64()
		hashes = append(hashes, hash)
		for rank := ranks - 1; rank >= 0; rank-- {
			b.Add(Entry{hash, rank, fmt.Append(nil, hash, rank)})
		}
	}
	f, err := b.Write(vfs.NewMem(), "dir/file")
	if err != nil {
		t.Fatal(err)
	}
	return f, hashes
}

func TestFindReturnsARangeOfRanks(t *testing.T) {
	f, hashes := written(t, 3, 600) // each hash spans several blocks
	for _, hash := range hashes {
		for low := int64(-3); low < 602; low++ {
			var got, want []string
			for rank := max(low, 0); rank <= min(low+2, 599); rank++ {
				want = append(want, fmt.Sprint(hash, rank))
			}
			err := f.Find(hash, low, low+2, func(e Entry) bool { got = append(got, string(e.Value)); return true })
			if err != nil || !slices.Equal(got, want) {
				t.Fatalf("got %q, %v; want %q", got, err, want)
			}
		}
	}
}

func TestShrinkingFilterKeepsEveryHash(t *testing.T) {
	f, hashes := written(t, 5001, 1)
	random := rand.New(rand.NewPCG(3, 4))
	for halvings, most := range []int{30, 600, 10_000, 60_000, 100_000} {
		f.ShrinkFilter(uint8(halvings))
		if slices.ContainsFunc(hashes, func(h uint64) bool { return !f.MayHave(h) }) {
			t.Fatalf("%d halvings lose a hash", halvings)
		}
		passed := 0
		for range 100_000 {
			if f.MayHave(random.Uint64()) {
				passed++
			}
		}
		if passed > most || f.FilterBytes() > 15_100>>halvings+64 {
			t.Errorf("after %d halvings, %d bytes pass %d absent hashes", halvings, f.FilterBytes(), passed)
		}
	}
}

func TestEveryDamagedByteIsDetected(t *testing.T) {
	f, _ := written(t, 5, 2)
	raw, err := f.fs.Open(f.name)
	if err != nil {
		t.Fatal(err)
	}
	defer raw.Close()
	flip := func(at int64) error {
		var b [1]byte
		_, readErr := raw.ReadAt(b[:], at)
		_, err := raw.WriteAt([]byte{b[0] ^ 1}, at)
		return errors.Join(readErr, err)
	}
	wantAfter := func(change, want error) {
		t.Helper()
		if err := f.Scan(func(Entry) bool { return true }); change != nil || !errors.Is(err, want) {
			t.Fatalf("change: %v; scan: %v, want %v", change, err, want)
		}
	}
	for at := range f.Size() {
		wantAfter(flip(at), ErrUnreadable)
		wantAfter(flip(at), nil)
	}
	wantAfter(raw.Truncate(f.Size()-1), ErrUnreadable)
	wantAfter(f.Remove(), ErrUnreadable)
}

func TestFailedWriteLeavesNoFile(t *testing.T) {
	fsys := vfs.NewFault(vfs.NewMem())
	fsys.Add(vfs.Rule{Op: vfs.OpWrite, Err: syscall.ENOSPC, Short: 3})
	var b Builder
	b.Add(Entry{})
	_, err := b.Write(fsys, "dir/file")
	if left, _ := fsys.ReadDir("dir"); !vfs.IsFull(err) || len(left) > 0 {
		t.Errorf("%v, with the files %v", err, left)
	}
}

func FuzzBlock(f *testing.F) {
	f.Add([]byte("12345678\x02\x01v"))
	f.Fuzz(func(t *testing.T, block []byte) {
		more, err := visitBlock(block, position{}, position{math.MaxUint64, math.MaxInt64}, func(Entry) bool { return true })
		if more != (err == nil) {
			t.Errorf("more is %v after the error %v", more, err)
		}
	})
}
