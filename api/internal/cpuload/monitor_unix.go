//go:build unix

package cpuload

import (
	"syscall"
	"time"
)

// Monitor is for use by one goroutine. The zero value is ready.
type Monitor struct{ preemptions preemptions }

// Contended reports whether others have competed for the CPUs since the last call.
// It is false on the first call, and if the system provides no statistics.
func (m *Monitor) Contended(now time.Time) bool {
	var used syscall.Rusage
	if syscall.Getrusage(syscall.RUSAGE_SELF, &used) != nil {
		return false
	}
	return m.preemptions.observe(now, int64(used.Nivcsw))
}
