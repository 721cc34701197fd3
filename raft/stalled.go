package raft

import (
	"context"
	"sync"
)

// generations lets EndStalled cancel old calls only. Calls that start between two EndStalled calls share a context.
type generations struct {
	mu                      sync.Mutex
	current                 context.Context // context for new calls; created on demand by join
	endCurrent, endPrevious context.CancelFunc
}

// join returns the context for a call that starts now. The second EndStalled call from now cancels that context.
func (g *generations) join() context.Context {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.current == nil {
		g.current, g.endCurrent = context.WithCancel(context.Background())
	}
	return g.current
}

// EndStalled cancels the Propose and Await calls that have been waiting since before the previous EndStalled call.
// They fail as if they had timed out. Shutdown calls it periodically, so that stuck calls cannot block the exit.
func (n *Node) EndStalled() {
	g := &n.calls
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.endPrevious != nil {
		g.endPrevious()
	}
	g.current, g.endCurrent, g.endPrevious = nil, nil, g.endCurrent
}
