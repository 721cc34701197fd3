package model

import (
	"cmp"
	"fmt"
	"hash/fnv"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"time"
)

// selection is what a plan is made from.
type selection struct {
	seed uint64
	// operations and faults are lists of names, "all" or "none". If empty, the seed selects.
	operations, faults string
	steps              int    // the number of faults; 0: the seed selects
	mutation           string // a name in mutations, or empty
}

func (s selection) environment() []string {
	variables := []string{fmt.Sprint("MODEL_SEED=", s.seed), "MODEL_OPERATIONS=" + s.operations, "MODEL_FAULTS=" + s.faults}
	if s.mutation != "" {
		variables = append(variables, "MODEL_MUTATION="+s.mutation)
	}
	return variables
}

// plan is the part of a run that its seed determines. The timing of threads and sockets
// is not, so a failure may need several runs to appear again.
type plan struct {
	selection // with explicit lists

	schedule      []string // the faults, in order
	appendTimeout time.Duration
	dirtyRatio    string // the table's min.cleanable.dirty.ratio
	// soleCompactor is the only node that compacts and applies retention; 0: all do. It
	// copies records that are gone on it but not on its leader, and the other way round.
	soleCompactor int32
	// indexRecords is how many new records the key index writes to a file.
	indexRecords int
	// hashBits shortens the hashes of keys, so that they collide; 0: the default.
	hashBits int
	// fewIdempotencyKeys makes partitions forget Idempotency-Keys during the run.
	fewIdempotencyKeys bool
	// idempotencyBytes is a node's memory for those keys; 0: the default, which none reaches.
	idempotencyBytes int64
	// directBytes is the size from which appends bypass the journal; 0: the default, which none reaches.
	directBytes int64
	// commitDepth is --commit-depth. By default, commit cycles overlap only on a slow disk.
	commitDepth int
	// indexDamage is the probability that key index files are damaged after a key read.
	indexDamage float64
	mirror      mirrorPlan
}

func newPlan(s selection) (plan, error) {
	p := plan{selection: s}
	if _, ok := mutations()[s.mutation]; !ok && s.mutation != "" {
		return p, fmt.Errorf("%q is not one of %v", s.mutation, slices.Sorted(maps.Keys(mutations())))
	}
	// A seed with few operations is short and reaches their rare states. A seed with many operations combines them.
	enabledOperations, err := enabled(p, s.operations, operations(), pick(p.random("breadth"), 0.15, 0.3, 0.6))
	if err != nil {
		return p, err
	}
	enabledOperations = p.limitMirrors(enabledOperations)
	enabledFaults, err := enabled(p, s.faults, faults(), 0.3)
	if err != nil {
		return p, err
	}
	p.operations = cmp.Or(strings.Join(enabledOperations, ","), "none")
	p.faults = cmp.Or(strings.Join(enabledFaults, ","), "none")

	rng := p.random("schedule")
	for steps := cmp.Or(s.steps, 2+rng.IntN(3)); len(p.schedule) < steps && len(enabledFaults) > 0; {
		p.schedule = append(p.schedule, pick(rng, enabledFaults...))
	}
	rng = p.random("limits")
	p.appendTimeout = pick(rng, 300*time.Millisecond, time.Second, 8*time.Second)
	p.dirtyRatio = pick(rng, eagerCompaction, eagerCompaction, "0.5", "0.95")
	p.fewIdempotencyKeys = rng.IntN(3) == 0
	p.indexRecords = pick(rng, 2, 8, 32)
	if rng.IntN(3) == 0 {
		p.soleCompactor = 1 + rng.Int32N(3)
	}
	p.directBytes = pick[int64](p.random("direct writes"), 0, 1<<10, 6<<10)
	p.commitDepth = pick(p.random("commit depth"), 8, 2, 0)
	p.idempotencyBytes = pick[int64](p.random("spills"), 0, 512, 4<<10)
	p.hashBits = pick(p.random("hash bits"), 0, 2, 5)
	p.indexDamage = pick(p.random("index damage"), 0, 0.1, 0.5)
	p.mirror = newMirrorPlan(p)
	return p, nil
}

// limitMirrors leaves at most one of the operations that need a second cluster.
func (p plan) limitMirrors(names []string) []string {
	kinds := []string{"mirror", "standby"}
	kept := pick(p.random("standby"), kinds...)
	switch {
	case p.steps == 1: // the short seed of TestSeed
		kept = "mirror"
	case !slices.Contains(names, kept):
		return names
	}
	return slices.DeleteFunc(names, func(name string) bool { return name != kept && slices.Contains(kinds, name) })
}

// enabled returns the entries of a table that list names. Without a list, each entry is
// enabled with the given probability: a subset reaches states that the other entries would undo.
func enabled[T any](p plan, list string, table map[string]T, probability float64) ([]string, error) {
	all := slices.Sorted(maps.Keys(table))
	switch list {
	case "all":
		return all, nil
	case "none":
		return nil, nil
	case "":
		always := pick(p.random("always"), all...)
		return slices.DeleteFunc(all, func(name string) bool {
			return name != always && p.random("enable "+name).Float64() >= probability
		}), nil
	}
	for _, name := range split(list) {
		if !slices.Contains(all, name) {
			return nil, fmt.Errorf("%q is not one of %s", name, strings.Join(all, ", "))
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(split(list)))), nil
}

// random returns a generator for one purpose, so that a new operation or fault does
// not change what a saved seed does.
func (p plan) random(purpose string) *rand.Rand {
	h := fnv.New64a()
	_, _ = h.Write([]byte(purpose))
	return rand.New(rand.NewPCG(p.seed, h.Sum64()))
}

func (p plan) String() string {
	limits := fmt.Sprintf("append timeout %v, dirty ratio %s, sole compactor %d, few idempotency keys %v, direct bytes %d",
		p.appendTimeout, p.dirtyRatio, p.soleCompactor, p.fewIdempotencyKeys, p.directBytes)
	limits += fmt.Sprintf(", idempotency bytes %d, commit depth %d", p.idempotencyBytes, p.commitDepth)
	limits += fmt.Sprintf("\nkey index: %d records per file, %d hash bits, damage %v", p.indexRecords, p.hashBits, p.indexDamage)
	if slices.Contains(split(p.operations), "mirror") || p.mirror.whole {
		limits += fmt.Sprintf("\nmirror: %+v", p.mirror)
	}
	return fmt.Sprintf("seed %d\noperations: %s\nschedule: %s\nlimits: %s\nrepeat: %s make model",
		p.seed, p.operations, strings.Join(p.schedule, ", "), limits, strings.Join(p.environment(), " "))
}

func pick[T any](rng *rand.Rand, choices ...T) T { return choices[rng.IntN(len(choices))] }

// millis returns a duration between two numbers of milliseconds.
func millis(rng *rand.Rand, least, most int) time.Duration {
	return time.Duration(least+rng.IntN(most-least+1)) * time.Millisecond
}
