package sim

import (
	"fmt"
	"io"
	"math/rand/v2"
	"time"
)

// Options of a run. Zero fields take the default.
type Options struct {
	Seed uint64
	// Nodes: default 1, 3, 4 or 5, chosen by the seed. Partitions and Clients:
	// default 2 and 4.
	Nodes, Partitions, Clients int
	// Transactors write transactions; default none.
	Transactors int
	// Faults is how long faults happen, in virtual time, in all rounds
	// together; default 12 s. Some profiles take up to twice as long.
	Faults time.Duration
	// Heal bounds the time until everything works again after a round; default
	// 60 s.
	Heal time.Duration
	// Slow adds slow disks and links to the faults, and lets the controller evict unhealthy nodes.
	Slow bool
	// Mutation switches safeguards off.
	Mutation Mutation
	// Trace is told every event; nil: nobody.
	Trace io.Writer
	// Observer is optional.
	Observer Observer
}

func (o *Options) setDefaults() {
	setInt(&o.Partitions, 2)
	setInt(&o.Clients, 4)
	if o.Faults == 0 {
		o.Faults = 12 * time.Second
	}
	if o.Heal == 0 {
		o.Heal = 60 * time.Second
	}
}

func setInt(v *int, def int) {
	if *v == 0 {
		*v = def
	}
}

// Report is what a run was like.
type Report struct {
	Hash         uint64        // of the trace
	Events       int           // that happened
	Virtual      time.Duration // that passed
	Acked        int           // appends acknowledged with acks=all
	Reads        int           // records seen by readers
	Crashes      int
	Elections    int // leader epochs that some node led in
	Transactions int // committed
	// Coverage of the rarer faults and checks.
	CrashesInRecovery int
	StaleDisks        int // starts with an older copy of the logs
	RaftDiskFaults    int
	ThrottledFetches  int
	Tombstones        int // committed
	Rejections        int // failed conditions that were checked against the log
	TieredRestarts    int // of a new leader's log, at the end of the remote range
}

// Chance is the reader that crypto/rand.Reader has to be while simulations
// run. It yields zeros: the nodes' clocks, not raft's timeouts, differ by chance.
type Chance struct{}

// Read implements io.Reader.
func (Chance) Read(b []byte) (int, error) {
	clear(b)
	return len(b), nil
}

// Run simulates one cluster. The error is the first violation.
func Run(o Options) (Report, error) {
	o.setDefaults()
	w := newWorld(o)
	w.begin()
	rounds := w.profile.rounds
	for nth := range rounds {
		w.faults(w.o.Faults / time.Duration(rounds))
		var dead *node
		if nth < rounds-1 && len(w.nodes) >= 3 {
			dead = w.nodes[w.rng.IntN(len(w.nodes))]
		}
		w.heal(dead)
		w.settle()
		w.check()
	}
	if o.Slow && len(w.nodes) >= 3 && w.failed == nil {
		w.checkEviction()
	}
	w.close()
	r := w.report
	r.Hash, r.Events, r.Virtual, r.Elections = w.hash.Sum64(), w.events, w.now, len(w.hist.led)
	if w.failed != nil {
		return r, fmt.Errorf("seed %d at %v: %w", o.Seed, w.now, w.failed)
	}
	return r, nil
}

// wallBase is the wall clock at the beginning, Unix milliseconds.
const wallBase = 1_767_225_600_000

// between draws a duration from [low, high).
func between(rng *rand.Rand, low, high time.Duration) time.Duration {
	return low + time.Duration(rng.Int64N(int64(high-low)))
}
