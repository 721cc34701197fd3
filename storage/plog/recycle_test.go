package plog

import (
	"testing"

	"github.com/chroniklog/chronik/storage/vfs"
)

// Under steady load, the journal reuses its files instead of creating new ones. Creating a journal file is
// expensive, because the file is first filled with zeros.
func TestSteadyLoadCreatesNoJournalFiles(t *testing.T) {
	const batch, perFile = 30 << 10, 8
	x := newFaulty(t, func(o *Options) { o.Manual, o.DirectBytes = true, -1 })
	load := func(files int) {
		for i := range files * perFile {
			x.arrive(i, batch)
			x.cycle()
			if i%3 == 0 { // run the background writer only after every third commit cycle, so that it lags behind
				x.s.Background()
			}
		}
	}
	load(10)
	before := x.ft.Count(vfs.OpCreate, "*.journal")
	load(30)
	if n := x.ft.Count(vfs.OpCreate, "*.journal") - before; n > 0 {
		t.Errorf("%d files were created while 30 were filled", n)
	}
}

// arrive appends a batch right away instead of at the start of the next commit cycle, as a partition does
// with a producer's batch.
func (x *faulty) arrive(n, size int) {
	x.f.add(rec(1, "", value(n, size)))
	x.f.Seal()
}

// cycle runs one complete commit cycle. The store must have been opened with Options.Manual.
func (x *faulty) cycle() {
	x.s.StartCycle()
	x.s.EndCycle()
}

// Producers that fill the backlog during a pass of the background writer must get another pass, because they are
// blocked and cannot trigger one.
func TestFullBacklogIsAlwaysWritten(t *testing.T) {
	for _, requested := range []bool{false, true} {
		x := newFaulty(t, func(o *Options) { o.Manual, o.DirectBytes, o.MaxUnwritten = true, -1, 100<<10 })
		for i := 0; !x.s.Backlogged(); i++ {
			x.arrive(i, 10<<10)
		}
		if err := x.s.writeBehind(); err != nil { // nothing is durable yet, so it writes nothing
			t.Fatal(err)
		}
		if x.cycle(); requested { // as retention does; this takes the cycle's signal to the writer
			if err := x.s.requestCheckpoint(t.Context(), request{}); err != nil {
				t.Fatal(err)
			}
		}
		if x.s.Background(); x.s.Backlogged() {
			t.Errorf("checkpoint requested: %v; %d bytes remain unwritten", requested, x.s.unwritten.Load())
		}
	}
}
