package plog

import (
	"bytes"
	"context"
	"errors"
	"io"
	"testing"

	"github.com/chroniklog/chronik/storage/record"
	"github.com/chroniklog/chronik/storage/vfs"
)

// newStreamKit returns a log with 40 records of 9,000 bytes. The oldest are in segments only, not in memory.
func newStreamKit(t *testing.T) *kit {
	k := newKit(t, Config{SegmentBytes: 200_000}, func(o *Options) { o.TailBytes = 1 })
	for i := range 40 {
		k.add(rec(1, "", value(i, 9000)))
	}
	k.checkpoint()
	k.add(rec(1, "", "the cycle that lets go"))
	return k
}

func mustStream(t *testing.T, l *Log, committed bool) *Stream {
	t.Helper()
	s := l.Stream(2, l.EndOffset(), 100_000, committed)
	if s == nil {
		t.Fatal("no stream")
	}
	t.Cleanup(s.Close)
	return s
}

func TestStream(t *testing.T) {
	k := newStreamKit(t)
	want, err := k.l.Read(2, k.l.EndOffset(), 100_000)
	if err != nil {
		t.Fatal(err)
	}
	for _, committed := range []bool{false, true} {
		got, err := io.ReadAll(mustStream(t, k.l, committed))
		if err != nil || !bytes.Equal(got, want) {
			t.Errorf("%d bytes, %v; a read has %d", len(got), err, len(want))
		}
	}
	if s := k.l.Stream(k.l.EndOffset()-1, k.l.EndOffset(), 100_000, false); s != nil {
		t.Error("a stream of what is in memory")
	}
	if s := k.l.Stream(k.l.EndOffset()+1, k.l.EndOffset()+9, 100_000, false); s != nil {
		t.Error("a stream beyond the end")
	}
}

// An open stream stays readable after the log drops its segment.
func TestStreamOutlivesTrim(t *testing.T) {
	k := newStreamKit(t)
	want, err := k.l.Read(2, k.l.EndOffset(), 100_000)
	if err != nil {
		t.Fatal(err)
	}
	s := mustStream(t, k.l, false)
	k.l.SetHighWatermark(k.l.EndOffset())
	if err := k.l.Trim(context.Background(), 39); err != nil {
		t.Fatal(err)
	}
	k.checkpoint()
	if got, err := io.ReadAll(s); err != nil || !bytes.Equal(got, want) {
		t.Errorf("%d bytes, %v; before there were %d", len(got), err, len(want))
	}
}

// A stream fails after a truncation, instead of returning discarded batches.
func TestStreamOfATruncatedLog(t *testing.T) {
	k := newStreamKit(t)
	s := mustStream(t, k.l, false)
	if _, err := s.Read(make([]byte, 5000)); err != nil {
		t.Fatal(err)
	}
	if err := k.l.Truncate(context.Background(), 5); err != nil {
		t.Fatal(err)
	}
	if got, err := io.ReadAll(s); !errors.Is(err, errTruncated) {
		t.Errorf("%d bytes, %v", len(got), err)
	}
}

func TestStreamReportsCorruption(t *testing.T) {
	k := newStreamKit(t)
	found := 0
	k.s.opts.OnCorrupt = func(ID, error) { found++ }
	if err := k.fs.FlipBit(k.l.segs[0].Name, 50_000); err != nil {
		t.Fatal(err)
	}
	if got, err := io.ReadAll(mustStream(t, k.l, false)); !errors.Is(err, ErrCorrupt) || found != 1 {
		t.Errorf("%d bytes, %v; reported %d times", len(got), err, found)
	}
	if s := k.l.Stream(2, k.l.EndOffset(), 100_000, false); s != nil {
		t.Error("another stream, which would end there, too")
	}
	if err := k.l.Scan(t.Context(), 2, func([]byte, record.Header) error { return nil }); !errors.Is(err, ErrCorrupt) {
		t.Errorf("a scan says %v", err)
	}
}

// After a stream fails with a disk error, Log.Stream returns nil. A retry then uses Log.Read, which reports
// the error before any bytes are sent.
func TestStreamOfAFailingDisk(t *testing.T) {
	x := newFaulty(t, nil)
	for i := range 3 {
		x.add(rec(1, "", value(i, 100_000)))
	}
	x.checkpoint()
	x.add(rec(1, "", "the cycle that lets go"))
	s := x.l.Stream(0, 1, 200_000, false)
	if s == nil {
		t.Fatal("no stream")
	}
	defer s.Close()
	broken := errors.New("injected")
	x.ft.Add(vfs.Rule{Op: vfs.OpRead, Err: broken})
	if _, err := io.ReadAll(s); !errors.Is(err, broken) {
		t.Errorf("the stream says %v", err)
	}
	if x.l.Stream(0, 1, 200_000, false) != nil {
		t.Error("another stream")
	}
	if _, err := x.l.Read(0, 1, 200_000); !errors.Is(err, broken) {
		t.Errorf("a read says %v", err)
	}
}

// A compacted topic streams the batches that cannot have empty ones among them.
func TestStreamOfACompactedLog(t *testing.T) {
	cfg := Config{Compact: true}
	k := newKit(t, cfg)
	k.s.PersistPurgedOffsets(true)
	fill := func() (from int64) {
		from = k.l.EndOffset()
		for i := range 20 {
			k.add(rec(1, "key", value(i, 9000)))
		}
		k.checkpoint()
		k.add(rec(1, "key", "evicts the others"))
		return from
	}
	check := func(when string, from int64, want bool) {
		t.Helper()
		s := k.l.Stream(from, k.l.EndOffset(), 1<<20, false)
		if s != nil {
			s.Close()
		}
		if (s != nil) != want {
			t.Errorf("%s: streamed %v, want %v", when, s != nil, want)
		}
	}
	check("without holes", fill(), true)
	hole := record.AppendHole(nil, k.l.EndOffset(), k.l.EndOffset()+7, 0)
	k.l.Append(hole, mustHeader(hole))
	after := fill()
	check("before a replicated hole", 0, false)
	check("after it", after, true)
	k.crash(1, cfg)
	check("stored before a restart", after, false)
	check("appended since", fill(), true)
}
