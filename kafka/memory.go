package kafka

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"
)

// memoryPools limits the memory that all connections use together. To prevent deadlock, the
// pools must be acquired in this order: large, requests, decoded, responses.
type memoryPools struct {
	large     *semaphore.Weighted // large frames that are being received; half the capacity of the other pools
	requests  *semaphore.Weighted // request frames
	decoded   *semaphore.Weighted // decoded requests
	responses *semaphore.Weighted // responses that have not been sent yet
}

func newMemoryPools(size int64) memoryPools {
	return memoryPools{
		large: semaphore.NewWeighted(max(size/2, 1)), requests: semaphore.NewWeighted(size),
		decoded: semaphore.NewWeighted(size), responses: semaphore.NewWeighted(size),
	}
}

const (
	// transferGrace is how long receiving a request or sending a response may take before minTransferRate applies.
	transferGrace = 500 * time.Millisecond
	// minTransferRate is the rate, in bytes per second, that transfers must reach when memory is scarce.
	minTransferRate = 256 << 10
)

// transfer tracks the progress of receiving a request or sending a response, for closeSlowConns.
type transfer struct {
	began atomic.Int64 // start time in Unix nanoseconds; 0 if no transfer is in progress
	moved atomic.Int64 // bytes transferred so far
}

func (t *transfer) begin() {
	t.moved.Store(0)
	t.began.Store(time.Now().UnixNano())
}

func (t *transfer) end() { t.began.Store(0) }

// tooSlow reports whether the transfer has fallen behind minTransferRate.
func (t *transfer) tooSlow(now time.Time) bool {
	began := t.began.Load()
	due := transferGrace + time.Duration(t.moved.Load()/minTransferRate)*time.Second
	return began != 0 && now.UnixNano()-began > int64(due)
}

// acquireMemory acquires n bytes from a memory pool. If it has to wait, it closes the connections of slow clients to
// free their memory. Slow clients are thus tolerated only while there is enough memory for all requests.
func (k *Listener) acquireMemory(ctx context.Context, from *semaphore.Weighted, n int64) error {
	if from.TryAcquire(n) {
		return nil
	}
	k.metrics.waits.Inc()
	taken := make(chan struct{})
	var wg sync.WaitGroup
	wg.Go(func() {
		tick := time.NewTicker(transferGrace / 4)
		defer tick.Stop()
		for {
			select {
			case <-tick.C:
				k.closeSlowConns()
			case <-taken:
				return
			}
		}
	})
	err := from.Acquire(ctx, n)
	close(taken)
	wg.Wait()
	return err
}

// closeSlowConns aborts the connections whose transfers are too slow. It checks at most four
// times per transferGrace, regardless of how many requests are waiting.
func (k *Listener) closeSlowConns() {
	now := time.Now()
	k.mu.Lock()
	defer k.mu.Unlock()
	if now.Sub(k.lastSlowCheck) < transferGrace/4 {
		return
	}
	k.lastSlowCheck = now
	for c := range k.conns {
		if c.in.tooSlow(now) || c.out.tooSlow(now) {
			k.metrics.closed.WithLabelValues("dawdling").Inc()
			c.abort()
		}
	}
}
