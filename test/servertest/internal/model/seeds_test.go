package model

import (
	"cmp"
	"fmt"
	"iter"
	"math/rand/v2"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/goleak"
	"golang.org/x/sync/semaphore"
)

func TestMain(m *testing.M) {
	// A request to a node whose start fails waits for ten seconds. A real process exits instead.
	goleak.VerifyTestMain(m, goleak.IgnoreTopFunction("github.com/chroniklog/chronik/api.(*Starting).ServeHTTP"))
}

// TestSeed runs the seed MODEL_SEED, or else a short one with all operations and a crash.
func TestSeed(t *testing.T) {
	s := selection{seed: 1, operations: "all", faults: "crash", steps: 1}
	if os.Getenv("MODEL_SEED") != "" {
		s = selected(number(t, "MODEL_SEED", 0))
	}
	p, err := newPlan(s)
	if err != nil {
		t.Fatal(err)
	}
	newRun(t, p).execute()
}

// TestSeeds runs the seeds MODEL_SEEDS, then consecutive seeds until MODEL_TIME has
// passed. A process per seed keeps panics, goroutines and heaps apart.
func TestSeeds(t *testing.T) {
	var passed totals
	defer func() { t.Log(&passed) }()
	var wg sync.WaitGroup
	defer wg.Wait()
	capacity := int64(runtime.GOMAXPROCS(0) * loadPerProcessor)
	least := capacity / int64(max(number(t, "MODEL_PARALLEL", 3), 1))
	processors := semaphore.NewWeighted(capacity)
	for s := range selections(t) {
		p, err := newPlan(s)
		if err != nil {
			t.Fatal(err)
		}
		share := min(max(p.load(), least), capacity)
		if processors.Acquire(t.Context(), share) != nil || t.Failed() && os.Getenv("MODEL_CONTINUE") == "" {
			return
		}
		wg.Go(func() {
			defer processors.Release(share)
			if writes, ok := runProcess(t, s); ok {
				passed.seeds.Add(1)
				passed.faults.Add(int64(len(p.schedule)))
				passed.writes.Add(writes)
			}
		})
	}
}

// totals counts the work of the seeds that have passed.
type totals struct{ seeds, faults, writes atomic.Int64 }

func (s *totals) String() string {
	return fmt.Sprintf("summary: %d seeds passed, with %d faults and %d acknowledged writes", s.seeds.Load(), s.faults.Load(), s.writes.Load())
}

// loadPerProcessor limits the seeds that run at a time. Nodes that wait for a processor drop their followers,
// and then miss the deadlines of the model.
const loadPerProcessor = 18

// load estimates the processor time that a seed needs, in operations. An idle cluster counts as four operations.
func (p plan) load() int64 {
	names := split(p.operations)
	if slices.Contains(names, "mirror") || slices.Contains(names, "standby") {
		return int64(len(names)) + 8
	}
	return int64(len(names)) + 4
}

// TestSavedSeedsAreValid fails when a saved seed names an operation or fault that was renamed.
func TestSavedSeedsAreValid(t *testing.T) {
	for _, s := range savedSeeds(t) {
		if _, err := newPlan(s); err != nil {
			t.Errorf("seed %d: %v", s.seed, err)
		}
	}
}

func seedProcess(t *testing.T, s selection) *exec.Cmd {
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestSeed$", "-test.v", "-test.timeout=4m")
	cmd.Env = append(os.Environ(), s.environment()...)
	return cmd
}

// runProcess runs a seed, and returns the number of acknowledged writes that it checked.
func runProcess(t *testing.T, s selection) (writes int64, passed bool) {
	began := time.Now()
	out, err := seedProcess(t, s).CombinedOutput()
	if err != nil {
		t.Errorf("seed %d failed: %v\n%s", s.seed, err, out)
		return 0, false
	}
	_, summary, _ := strings.Cut(string(out), "operations have stopped:")
	if _, err := fmt.Sscan(summary, &writes); err != nil {
		t.Errorf("seed %d did not report its writes: %v\n%s", s.seed, err, out)
		return 0, false
	}
	t.Logf("seed %d passed in %.1fs, with %d acknowledged writes", s.seed, time.Since(began).Seconds(), writes)
	if os.Getenv("MODEL_KEEP") != "" {
		t.Logf("%s", out)
	}
	return writes, true
}

func selections(t *testing.T) iter.Seq[selection] {
	duration, err := time.ParseDuration(cmp.Or(os.Getenv("MODEL_TIME"), "0s"))
	if err != nil {
		t.Fatalf("MODEL_TIME: %v", err)
	}
	var listed []selection
	for _, item := range split(os.Getenv("MODEL_SEEDS")) {
		if item == "saved" {
			listed = append(listed, savedSeeds(t)...)
		} else {
			listed = append(listed, selected(parseNumber(t, "MODEL_SEEDS", item)))
		}
	}
	first, end := number(t, "MODEL_FROM", rand.Uint64N(1e9)), time.Now().Add(duration)
	return func(yield func(selection) bool) {
		for _, s := range listed {
			if !yield(s) {
				return
			}
		}
		for seed := first; time.Now().Before(end) && yield(selected(seed)); {
			seed++
		}
	}
}

// savedSeeds are the seeds that have found bugs. Each line is SEED OPERATIONS FAULTS.
func savedSeeds(t *testing.T) (saved []selection) {
	const name = "testdata/seeds.txt"
	text, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(text)) {
		line, _, _ = strings.Cut(line, "#")
		switch f := strings.Fields(line); len(f) {
		case 0:
		case 3:
			saved = append(saved, selection{seed: parseNumber(t, name, f[0]), operations: f[1], faults: f[2]})
		default:
			t.Fatalf("%s: want SEED OPERATIONS FAULTS, got %q", name, line)
		}
	}
	return saved
}

func selected(seed uint64) selection {
	return selection{
		seed: seed, operations: os.Getenv("MODEL_OPERATIONS"), faults: os.Getenv("MODEL_FAULTS"), mutation: os.Getenv("MODEL_MUTATION"),
	}
}

func number(t *testing.T, variable string, fallback uint64) uint64 {
	if text := os.Getenv(variable); text != "" {
		return parseNumber(t, variable, text)
	}
	return fallback
}

func parseNumber(t *testing.T, source, text string) uint64 {
	n, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		t.Fatalf("%s: %v", source, err)
	}
	return n
}

func split(list string) []string {
	return strings.FieldsFunc(list, func(r rune) bool { return r == ',' })
}
