package sim

import (
	"time"

	"github.com/chroniklog/chronik/storage/plog"
)

// profile has the settings and the workload of a run. Each run draws its own,
// because one average mix would never reach the states that need an extreme.
type profile struct {
	commitDepth               int // of plog.Options
	minISR                    int
	directBytes, segmentBytes int64
	deleteRetention           time.Duration
	// maintenance lists intervals of retention and compaction. Each process draws
	// one, so replicas compact at different times.
	maintenance []time.Duration

	// think is the longest pause between two appends of a client; 0: there are no clients.
	think time.Duration
	// burst is the most batches that a bulk producer sends at once; 0: there is
	// none. burstPad is the padding of each, in bytes.
	burst, burstPad int
	// owned is the share of appends to compacted partitions that create, update or
	// delete a key of the client's own. keys limits those per client and partition.
	owned float64
	keys  int

	rounds      int           // of faults and healing
	faultPause  time.Duration // the longest pause between two faults
	crashSeries int           // limits the crashes in a row
	// throttle, in bytes per second, is that of an operator who moves partitions all
	// the time; 0: there is none.
	throttle int64
	// electsLagging begins the faults with an unclean election, which they rarely cause by chance.
	electsLagging bool
}

// mostRounds of faults and healing are in a run. In each but the last one, a node
// stays down while the others heal.
const mostRounds = 3

func (w *world) drawProfile() {
	p := profile{
		minISR:          min(pick(w, 1, 2, 2, 2), w.o.Nodes),
		directBytes:     pick[int64](w, 1<<10, 2<<10, 6<<10),
		segmentBytes:    12 << 10,
		deleteRetention: pick(w, 0, 300*time.Millisecond, time.Second, time.Hour),
		maintenance:     []time.Duration{2 * time.Second, pick(w, 300*time.Millisecond, 2*time.Second)},
		think:           60 * time.Millisecond,
		owned:           pick(w, 0.2, 0.6),
		keys:            pick(w, 4, 30, 30),
		rounds:          1 + w.rng.IntN(mostRounds),
		faultPause:      700 * time.Millisecond,
		crashSeries:     4,
		commitDepth:     pick(w, 1, 2, 4, plog.MaxCommitDepth),
	}
	switch {
	case w.o.Nodes == 1: // restarts are quick without an election
		p.crashSeries = 30
		if w.o.Transactors == 0 { // such a run is the cheapest
			w.o.Faults *= 2
		}
		w.bulkLoad(&p)
	case w.chance(0.3):
		w.slowMoves(&p)
	case w.chance(0.2):
		w.bulkLoad(&p)
	}
	if w.tiered() && w.o.Nodes == 5 { // a majority outlives the in-sync replicas
		p.electsLagging, p.rounds = true, 1
	}
	w.profile = p
}

// bulkLoad makes most batches alike, so that those which a crash has discarded
// can be mistaken for later ones. Some cycles use the journal, others don't.
func (w *world) bulkLoad(p *profile) {
	p.burst, p.burstPad = 4+w.rng.IntN(16), w.rng.IntN(600)
	p.think = pick(w, 200*time.Millisecond, 2*time.Second, 0, 0)
	p.segmentBytes = pick[int64](w, 12<<10, 48<<10)
	p.directBytes = int64((2 + w.rng.IntN(4)) * (p.burstPad + 80))
}

// slowMoves makes moves outlast several compactions and the retention of
// tombstones. Faults are rarer, and there is one round, or few moves would complete.
func (w *world) slowMoves(p *profile) {
	p.throttle = pick[int64](w, 1<<10, 2<<10, 4<<10)
	p.segmentBytes = 2 << 10
	p.deleteRetention = pick(w, 0, 0, 300*time.Millisecond)
	p.maintenance = []time.Duration{time.Second, pick(w, 300*time.Millisecond, time.Second)}
	p.think = pick(w, 150*time.Millisecond, 300*time.Millisecond)
	p.faultPause = pick(w, 2*time.Second, 8*time.Second)
	p.rounds = 1
	w.o.Faults += w.o.Faults / 2
}
