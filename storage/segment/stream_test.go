package segment

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"testing"
	"testing/iotest"

	"github.com/chroniklog/chronik/test/long"
)

// A stream has the bytes that a read has, from and up to any offset.
func TestStream(t *testing.T) {
	t.Parallel()
	for size, batches := range map[int]int{200: 8000, 5000: 2000, 90_000: 200} {
		t.Run(fmt.Sprint(size), func(t *testing.T) {
			t.Parallel()
			rng := rand.New(rand.NewPCG(7, uint64(size)))
			k := newKit(t, 1000)
			k.fill(rng, batches, size)
			streams := 0
			for range 300 {
				from := 1000 + rng.Int64N(k.s.End.Next-1000)
				limit := from + rng.Int64N(k.s.End.Next-from+1)
				most := 1 + rng.IntN(1<<20)
				want, next, err := k.s.ReadNext(k.files, from, limit, most)
				if err != nil {
					t.Fatal(err)
				}
				s := k.s.Stream(k.files, from, limit, most)
				if s == nil {
					if len(want) >= LeastStream && len(want) <= most {
						t.Errorf("no stream of %d bytes from %d", len(want), from)
					}
					continue
				}
				streams++
				got, err := io.ReadAll(iotest.HalfReader(s))
				s.Close()
				if err != nil || !bytes.Equal(got, want) || s.Size() != len(want) || s.Next() != next {
					t.Errorf("from %d to %d, %d bytes: a stream of %d bytes up to %d, a read of %d up to %d; %v",
						from, limit, most, len(got), s.Next(), len(want), next, err)
				}
			}
			if streams < 50 {
				t.Errorf("only %d streams", streams)
			}
		})
	}
}

// A flipped bit is told at the latest with the last byte: whoever sends the
// batches on must not have sent all.
func TestStreamDamage(t *testing.T) {
	t.Parallel()
	rng := rand.New(rand.NewPCG(8, 9))
	for range long.Size(40, 500) {
		k := newKit(t, 0)
		k.fill(rng, 40, 9000)
		at := HeaderBytes + rng.Int64N(k.s.End.Pos-HeaderBytes)
		if err := k.fs.FlipBit(k.s.Name, at); err != nil {
			t.Fatal(err)
		}
		s := k.s.Stream(k.files, 0, k.s.End.Next, 1<<20)
		if s == nil {
			continue
		}
		got, err := io.ReadAll(s)
		s.Close()
		if err == nil {
			for _, b := range k.batches {
				if !bytes.Equal(got[12:16], b.B[12:16]) { // the epoch, which no CRC covers
					break
				}
				if !bytes.HasPrefix(got, b.B) {
					t.Fatalf("byte %d is wrong, and nothing said", at)
				}
				got = got[len(b.B):]
			}
		} else if !errors.Is(err, ErrCorrupt) || len(got) == s.Size() {
			t.Fatalf("byte %d is wrong: %d of %d bytes, %v", at, len(got), s.Size(), err)
		}
	}
}

// Slow readers don't use up the files that may be open.
func TestStreamsAreFew(t *testing.T) {
	t.Parallel()
	k := newKit(t, 0)
	k.fill(rand.New(rand.NewPCG(1, 1)), 100, 9000)
	s := k.s.Stream(k.files, 0, k.s.End.Next, 1<<20)
	if s == nil {
		t.Fatal("no stream")
	}
	if k.s.Stream(k.files, 0, k.s.End.Next, 1<<20) != nil { // two may be open
		t.Error("another stream, though half of the files are in use")
	}
	s.Close()
	if s = k.s.Stream(k.files, 0, k.s.End.Next, 1<<20); s == nil {
		t.Fatal("no stream when there is room again")
	}
	s.Close()
}
