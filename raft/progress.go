package raft

import (
	"sync"
	"time"
)

const (
	// slowFailure is how long a proposal must have waited for its failure to count. A caller's short timeout
	// says nothing about the log.
	slowFailure = 4 * time.Second
	// failureMemory is how long a failure counts. A node that is not ready gets no requests that could succeed.
	failureMemory = 2 * DefaultProposeTimeout
)

// StalledFor returns for how long the metadata log has had work on this node and has finished none: the event loop
// hangs, entries are not committed, or every command fails. On an idle node it is at most a tick.
func (n *Node) StalledFor() time.Duration { return n.progress.stalledFor(time.Now()) }

// progress tracks when the log last made progress.
type progress struct {
	mu sync.Mutex
	// current is when the event loop last applied an entry or had none to apply.
	current time.Time
	// firstFailure and lastFailure span the proposals that have failed since a command was last applied.
	firstFailure, lastFailure time.Time
}

func (p *progress) noteCurrent(now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.current = now
}

func (p *progress) noteFailure(now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if now.Sub(p.lastFailure) > failureMemory {
		p.firstFailure = now
	}
	p.lastFailure = now
}

func (p *progress) clearFailures() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.lastFailure = time.Time{}
}

func (p *progress) stalledFor(now time.Time) (d time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.current.IsZero() {
		d = now.Sub(p.current)
	}
	if now.Sub(p.lastFailure) <= failureMemory {
		d = max(d, p.lastFailure.Sub(p.firstFailure))
	}
	return d
}
