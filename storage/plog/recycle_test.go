package plog

import (
	"testing"

	"github.com/chroniklog/chronik/storage/vfs"
)

// Under steady load, the journal reuses its files. Each new one is filled with zeros
// first, which would write the journaled bytes a third time.
func TestSteadyLoadCreatesNoJournalFiles(t *testing.T) {
	const batch, perFile = 30 << 10, 8
	x := newFaulty(t, func(o *Options) { o.Manual, o.DirectBytes = true, -1 })
	load := func(files int) {
		for i := range files * perFile {
			x.arrive(i, batch)
			x.cycle()
			if i%3 == 0 { // the background writer lags behind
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

// arrive appends a batch outside Seal, as the partition does with a client's batch.
func (x *faulty) arrive(n, size int) {
	x.f.add(rec(1, "", value(n, size)))
	x.f.Seal()
}

// cycle runs a whole cycle of a Manual store.
func (x *faulty) cycle() {
	x.s.StartCycle()
	x.s.EndCycle()
}
