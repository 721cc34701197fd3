package main

import (
	"context"
	"runtime/debug"
	"runtime/metrics"
	"time"
)

// A node is busy in an interval in which it allocates busyBytes, and quiet in one with less than quietBytes.
const (
	releaseInterval = 5 * time.Second
	busyBytes       = 64 << 20
	quietBytes      = 8 << 20
)

// releaseMemoryAfterBursts returns unused memory to the system when a busy node becomes quiet, until ctx is done.
// Go keeps twice the live heap of its last collection, and a quiet node does not collect for two minutes.
func releaseMemoryAfterBursts(ctx context.Context) {
	ticker := time.NewTicker(releaseInterval)
	defer ticker.Stop()
	samples := []metrics.Sample{{Name: "/gc/heap/allocs:bytes"}, {Name: "/gc/heap/live:bytes"}}
	metrics.Read(samples)
	b := burst{total: samples[0].Value.Uint64()}
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		if metrics.Read(samples); b.ended(samples[0].Value.Uint64(), samples[1].Value.Uint64()) {
			debug.FreeOSMemory()
		}
	}
}

// burst follows the bytes that a process allocates.
type burst struct {
	total uint64 // since the start, at the end of the last interval
	bytes uint64 // in busy intervals since the last burst ended
}

// ended takes the total at the end of an interval, and reports whether a burst is over. It must have allocated
// more than the live heap, so that the extra collection costs no more than those that the burst itself caused.
func (b *burst) ended(total, live uint64) bool {
	allocated := total - b.total
	if b.total = total; allocated >= busyBytes {
		b.bytes += allocated
	}
	if allocated >= quietBytes || b.bytes <= live {
		return false
	}
	b.bytes = 0
	return true
}
