// Package cpuload detects whether other processes compete for the CPUs, so that
// background work can pause for them.
//
// Unix systems count how often the kernel preempts this process. Windows has no
// such counter, so there the machine's idle time is used.
package cpuload

import "time"

// preemptionInterval is the longest time between two preemptions while another
// process is always runnable.
const preemptionInterval = 5 * time.Millisecond

// preemptions detects contention from the count of involuntary context switches.
type preemptions struct {
	count int64
	at    time.Time
}

func (p *preemptions) observe(now time.Time, count int64) bool {
	added, elapsed := count-p.count, now.Sub(p.at)
	p.count, p.at = count, now
	return time.Duration(added)*preemptionInterval > elapsed
}

// usageWindow spans several of the 15.6 ms ticks at which Windows updates CPU times.
const usageWindow = 100 * time.Millisecond

// cpuTimes are cumulative, summed over all CPUs, and in any one unit.
type cpuTimes struct{ total, idle, own int64 }

// usage detects contention from CPU times: in the last complete window, less than
// a tenth of the time was idle and other processes used more than a tenth.
type usage struct {
	last      cpuTimes
	at        time.Time
	contended bool
}

func (u *usage) observe(now time.Time, t cpuTimes) bool {
	if now.Sub(u.at) < usageWindow {
		return u.contended
	}
	total, idle, own := t.total-u.last.total, t.idle-u.last.idle, t.own-u.last.own
	u.contended = !u.at.IsZero() && idle < total/10 && total-idle-own > total/10
	u.last, u.at = t, now
	return u.contended
}
