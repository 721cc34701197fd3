package raft

import (
	"context"
	"sync"
)

// generations groups waiting calls into generations. Each EndStalled call starts a new generation.
type generations struct {
	mu                      sync.Mutex
	current                 context.Context // nil until the first call of this generation
	endCurrent, endPrevious context.CancelFunc
}

// join returns the current generation's context, which the EndStalled call after the next one cancels.
func (g *generations) join() context.Context {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.current == nil {
		g.current, g.endCurrent = context.WithCancel(context.Background())
	}
	return g.current
}

// EndStalled cancels the Propose and Await calls that were already waiting at the previous EndStalled call. A
// canceled proposal fails as if it had timed out. It is meant for use during shutdown.
func (n *Node) EndStalled() {
	g := &n.calls
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.endPrevious != nil {
		g.endPrevious()
	}
	g.current, g.endCurrent, g.endPrevious = nil, nil, g.endCurrent
}
