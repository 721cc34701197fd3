package read

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/search"
)

func (l *mergeLog) Subscribe(string, int32, chan<- struct{}) (cancel func(), err error) {
	return func() {}, nil
}

// open returns a Reader that is closed with the test.
func (l *mergeLog) open(t *testing.T, e *Engine, opts Options) *Reader {
	t.Helper()
	r, err := e.Open(t.Context(), opts, server.Topic{Name: "t", Partitions: l.partitions})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(r.Close)
	return r
}

func TestPausedScansAreLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, opts := rangeLog(4), mergeOptions(OldestFirst, NoLimit)
		opts.Query = search.Query{HasKey: true, Key: []byte("k")}
		e := l.engine(64 << 20)
		start := func(opts Options, want error) *Reader {
			t.Helper()
			r := l.open(t, e, opts)
			if err := r.Start(t.Context()); !errors.Is(err, want) {
				t.Fatalf("Start: %v, want %v", err, want)
			}
			return r
		}
		first := start(opts, nil)
		start(opts, ErrTooManyScans) // it must not stay open
		first.PauseScan()
		var last *Reader
		for range OpenScansPerSlot - 1 {
			last = start(opts, nil)
			last.PauseScan()
		}
		start(opts, ErrTooManyOpenScans)
		listing, small := mergeOptions(RoundRobin, NoLimit), opts
		listing.Keys, small.Tail = true, 10
		start(listing, ErrTooManyOpenScans)
		start(small, nil)

		first.Close()
		start(opts, nil).PauseScan()
		start(opts, ErrTooManyOpenScans)
		if _, err := last.Await(t.Context(), time.Second); err != nil { // a search that waits for records has caught up
			t.Fatal(err)
		}
		start(opts, nil)
	})
}

// On a busy node, the timer can fire before the scan has tried to take a slot.
func TestFreeSlotIsTakenAfterTheTimeout(t *testing.T) {
	l, opts := rangeLog(4), mergeOptions(OldestFirst, NoLimit)
	opts.Query = search.Query{HasKey: true, Key: []byte("k")}
	e := l.engine(64 << 20)
	e.Scans = NewScanLimiter(1, 0, time.Second)
	for range 32 { // select chooses at random between ready channels
		r := l.open(t, e, opts)
		if err := r.Start(t.Context()); err != nil {
			t.Fatal(err)
		}
		r.Close()
	}
}
