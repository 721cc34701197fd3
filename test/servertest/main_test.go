package servertest

import (
	"flag"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/goleak"
)

func TestMain(m *testing.M) {
	// Every node leaves about 20 MB of garbage, so the default would collect after a few starts.
	debug.SetGCPercent(300)
	debug.SetMemoryLimit(2 << 30)
	// Function parallel adapts to the machine, so -parallel need not. -parallel 1 and -short (as in "make race") keep their limit.
	flag.Parse()
	if limit := flag.Lookup("test.parallel").Value; limit.String() != "1" && !testing.Short() {
		_ = limit.Set(maxParallel) // it is a number
	}
	goleak.VerifyTestMain(m)
}

// minParallel tests may run at once however busy the process is, and maxParallel if it is idle.
const minParallel, maxParallel = 3, "32"

var (
	admission    sync.Mutex // held by the test that starts next
	runningTests atomic.Int32
)

// parallel is t.Parallel, but the test starts only when the process has CPU time to spare. Tests
// mostly wait, so an idle machine can run dozens at once. On a busy machine, that many would delay
// each other's goroutines by seconds, and nodes would miss elections and leader confirmations.
func parallel(t *testing.T) {
	t.Parallel()
	admission.Lock()
	defer admission.Unlock()
	runnable := []metrics.Sample{{Name: "/sched/goroutines/runnable:goroutines"}}
	for calm := 0; calm < 5 && runningTests.Load() >= minParallel; calm++ {
		time.Sleep(4 * time.Millisecond)
		if metrics.Read(runnable); runnable[0].Value.Uint64() > uint64(runtime.GOMAXPROCS(0)) {
			calm = -1
		}
	}
	runningTests.Add(1)
	t.Cleanup(func() { runningTests.Add(-1) })
}
