package raft

import (
	"context"
	"sync"
)

// generations groups the waiting Propose and Await calls by age, so that EndStalled can cancel only the old
// ones. All calls that start between two runs of EndStalled share one context.
type generations struct {
	mu                      sync.Mutex
	current                 context.Context // context for new calls; created on demand by join
	endCurrent, endPrevious context.CancelFunc
}

// join returns the context for a call that starts now. That context survives one run of EndStalled, but not two.
func (g *generations) join() context.Context {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.current == nil {
		g.current, g.endCurrent = context.WithCancel(context.Background())
	}
	return g.current
}

// EndStalled keeps stuck Propose and Await calls from blocking a shutdown. Run it periodically while shutting down.
// Each run cancels the calls that were already waiting at the previous run. They fail as if they had timed out.
func (n *Node) EndStalled() {
	g := &n.calls
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.endPrevious != nil {
		g.endPrevious()
	}
	g.current, g.endCurrent, g.endPrevious = nil, nil, g.endCurrent
}
