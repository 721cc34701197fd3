package plog

import (
	"math/rand/v2"
	"runtime"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/chroniklog/chronik/storage/vfs"
)

// pauser injects random pauses at a store's disk calls and Options.pause hooks, and makes some
// writes run out of space. Most pauses are short or skipped, and a few let other goroutines
// get far ahead. This produces interleavings that would be very rare in production.
type pauser struct {
	pauseRate float64
	events    atomic.Int64
	off       atomic.Bool
	fullRate  float64 // probability that a write runs out of space

	mu   sync.Mutex
	rng  *rand.Rand
	at   int64  // the value of the events counter at which take is called
	take func() // the callback that arm has scheduled, or nil
	// syncs, if positive, is the number of file syncs left until take is called; see advance.
	syncs int
}

func newPauser(seed uint64, pauseRate float64) *pauser {
	return &pauser{pauseRate: pauseRate, rng: rand.New(rand.NewPCG(seed, 7))}
}

// over returns a file system that wraps disk and injects the random pauses and disk-full errors.
func (p *pauser) over(disk vfs.FS) vfs.FS {
	f := vfs.NewFault(disk)
	f.Watch(func(op vfs.Op, _ string) { p.pause(string(op)) })
	if p.fullRate > 0 {
		for _, op := range []vfs.Op{vfs.OpCreate, vfs.OpPreallocate} {
			f.Add(vfs.Rule{Op: op, If: p.isFull(1), Err: syscall.ENOSPC})
		}
		shorts := []int{0, 1, 100, 4096, 1 << 30}
		for i, short := range shorts {
			f.Add(vfs.Rule{Op: vfs.OpWrite, If: p.isFull(float64(len(shorts))), Short: short, Err: []error{
				syscall.ENOSPC, syscall.EDQUOT}[i%2]})
		}
	}
	return f
}

// isFull returns a condition that is true with probability p.fullRate/part.
func (p *pauser) isFull(part float64) func() bool {
	return func() bool {
		p.mu.Lock()
		defer p.mu.Unlock()
		return !p.off.Load() && p.rng.Float64() < p.fullRate/part
	}
}

// arm schedules the callback take to run after a number of events (disk calls and pause hooks), given
// by the parameter in. The callback runs on the goroutine that causes the last of these events.
func (p *pauser) arm(in int64, take func()) {
	p.mu.Lock()
	p.at, p.take = p.events.Load()+in, take
	p.mu.Unlock()
}

// advance reschedules the callback that was passed to arm, so that it runs just before the nth file sync from now.
func (p *pauser) advance(n int) {
	p.mu.Lock()
	p.syncs = n
	p.mu.Unlock()
}

// disarm cancels the callback that was passed to arm, and reports whether it had not run yet.
func (p *pauser) disarm() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	armed := p.take != nil
	p.take = nil
	return armed
}

func (p *pauser) pause(place string) {
	n := p.events.Add(1)
	p.mu.Lock()
	if place == string(vfs.OpSync) && p.syncs > 0 {
		if p.syncs--; p.syncs == 0 {
			p.at = n
		}
	}
	take := p.take
	if take != nil && n >= p.at {
		p.take = nil
	} else {
		take = nil
	}
	dice, turns := p.rng.Float64(), 1+p.rng.Int64N(40)
	p.mu.Unlock()
	if take != nil {
		take()
	}
	switch {
	case p.off.Load():
	case dice < p.pauseRate/8:
		for i := 0; i < 8 && p.events.Load() < n+turns && !p.off.Load(); i++ {
			time.Sleep(10 * time.Microsecond)
		}
	case dice < p.pauseRate:
		for range turns {
			runtime.Gosched()
		}
	}
}

// letRun sleeps until the store has made the given number of disk calls and pause-hook calls. It gives up
// after 20 short sleeps, because the store may be idle.
func (p *pauser) letRun(events int64) {
	until := p.events.Load() + events
	for i := 0; i < 20 && p.events.Load() < until; i++ {
		time.Sleep(10 * time.Microsecond)
	}
}
