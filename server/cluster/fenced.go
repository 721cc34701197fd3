package cluster

import (
	"context"
	"time"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/raft/wire"
	"github.com/chroniklog/chronik/server/internal/base/retry"
)

const (
	fenceCheckInterval = 250 * time.Millisecond
	// fenceChecks is how many consecutive checks must find a node fenced. A node that shuts down
	// fences itself and still responds: its writes in flight must not get an unknown outcome.
	fenceChecks = 3
)

// disconnectFenced ends the calls in flight to a node, once each time that it is fenced. A node
// that hangs or loses power closes no connection, so they would otherwise outlast the failover.
// To their callers, it looks like a crash of the node.
func (c *Cluster) disconnectFenced(ctx context.Context) {
	var checks map[int32]int
	retry.Every(ctx, fenceCheckInterval, func() { checks = c.checkFenced(checks) })
}

// checkFenced takes and returns how many consecutive checks have found each node fenced.
func (c *Cluster) checkFenced(before map[int32]int) map[int32]int {
	c.mu.Lock()
	defer c.mu.Unlock()
	checks := map[int32]int{}
	for key, caller := range c.callers {
		if key.class != wire.ClassForward || !c.fenced(key.node) {
			continue
		}
		if checks[key.node] = before[key.node] + 1; checks[key.node] == fenceChecks {
			caller.Disconnect()
		}
	}
	return checks
}

// fenced reports whether a node is fenced or has been removed.
func (c *Cluster) fenced(node int32) (fenced bool) {
	c.o.Metadata.View(func(img *meta.Image) {
		b, ok := img.Broker(node)
		fenced = !ok || b.Fenced
	})
	return fenced
}
