package raft

import (
	"context"
	"sync"
)

// generations groups the calls that wait by the call of EndStalled that they began after.
type generations struct {
	mu                      sync.Mutex
	current                 context.Context // nil: no call has begun yet
	endCurrent, endPrevious context.CancelFunc
}

// join returns a context that the second next call of EndStalled cancels.
func (g *generations) join() context.Context {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.current == nil {
		g.current, g.endCurrent = context.WithCancel(context.Background())
	}
	return g.current
}

// EndStalled ends the calls of Propose and Await that were already waiting at its previous call.
// A proposal fails as it does at its timeout. It is for a node that shuts down.
func (n *Node) EndStalled() {
	g := &n.calls
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.endPrevious != nil {
		g.endPrevious()
	}
	g.current, g.endCurrent, g.endPrevious = nil, nil, g.endCurrent
}
