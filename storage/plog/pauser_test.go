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

// pauser makes some writes of a store find no space, and its goroutines wait where they call the disk, and where
// Options.pause is called: mostly not at all, now and then until the others
// have done a good deal. So they interleave in ways that a machine would show
// once in a year.
type pauser struct {
	often  float64
	events atomic.Int64
	off    atomic.Bool
	full   float64 // how often a write finds no space

	mu   sync.Mutex
	rng  *rand.Rand
	at   int64  // take is called at this event
	take func() // nil: not, or no more
	// syncs counts down to the sync that sets at.
	syncs int
}

func newPauser(seed uint64, often float64) *pauser {
	return &pauser{often: often, rng: rand.New(rand.NewPCG(seed, 7))}
}

// over is the disk whose calls are such places.
func (p *pauser) over(disk vfs.FS) vfs.FS {
	f := vfs.NewFault(disk)
	f.Watch(func(op vfs.Op, _ string) { p.pause(string(op)) })
	if p.full > 0 {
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

// isFull tells, now and then, that there is no space.
func (p *pauser) isFull(part float64) func() bool {
	return func() bool {
		p.mu.Lock()
		defer p.mu.Unlock()
		return !p.off.Load() && p.rng.Float64() < p.full/part
	}
}

// arm has take called at one of the next events, in the middle of whatever
// comes to it.
func (p *pauser) arm(in int64, take func()) {
	p.mu.Lock()
	p.at, p.take = p.events.Load()+in, take
	p.mu.Unlock()
}

// advance moves the armed call to just before the nth sync from now.
func (p *pauser) advance(n int) {
	p.mu.Lock()
	p.syncs = n
	p.mu.Unlock()
}

// disarm tells whether take was not called; it won't be any more.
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
	case dice < p.often/8:
		for i := 0; i < 8 && p.events.Load() < n+turns && !p.off.Load(); i++ {
			time.Sleep(10 * time.Microsecond)
		}
	case dice < p.often:
		for range turns {
			runtime.Gosched()
		}
	}
}

// moved waits until so many events have passed, or for a while.
func (p *pauser) moved(events int64) {
	until := p.events.Load() + events
	for i := 0; i < 20 && p.events.Load() < until; i++ {
		time.Sleep(10 * time.Microsecond)
	}
}
