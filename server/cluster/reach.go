package cluster

import (
	"context"
	"errors"
	"sync"
	"syscall"
	"time"

	"github.com/chroniklog/chronik/raft/wire"
	"github.com/chroniklog/chronik/server/internal/base/retry"
	"github.com/chroniklog/chronik/server/peer"
)

// A network that drops packets closes no connection, and the controller fences only the nodes that
// it cannot hear itself. So each node pings the others over the connection for forwarded requests.
// Time is counted in checks, so that a process that was paused does not blame its peers.
const (
	reachInterval = 250 * time.Millisecond
	// pingChecks is after how many checks without a response a node is pinged.
	pingChecks = 2
	// silentChecks is after how many it is unreachable. By then, a node that is down has been fenced.
	silentChecks = 20
)

// reach is the state of the connection to one node.
type reach struct {
	caller   *peer.Caller
	received uint64 // the caller's count at the last check
	quiet    int    // checks since the last response
	hanging  int    // checks since the last response, or since a ping failed immediately

	ping     chan error // receives the result of the ping; nil: none is in flight
	pingSlow bool       // it has outlasted a check
	refused  bool       // the last ping found no process at the node's address
	lost     bool       // this node is excluded, and has stopped waiting for the node
}

// responded reports whether the node has responded since the last check.
func (r *reach) responded() bool { return r.caller.Received() != r.received }

func (r *reach) check() {
	r.quiet++
	r.hanging++
	if r.responded() {
		r.received, r.quiet, r.hanging, r.refused = r.caller.Received(), 0, 0, false
	}
	select {
	case err := <-r.ping:
		r.refused = errors.Is(err, syscall.ECONNREFUSED)
		if r.ping = nil; !r.pingSlow {
			r.hanging = 0
		}
	default:
		r.pingSlow = true
	}
}

// watchReach checks the connections to all nodes that are not fenced, until ctx is done.
func (c *Cluster) watchReach(ctx context.Context) {
	var pings sync.WaitGroup
	defer pings.Wait()
	retry.Every(ctx, reachInterval, func() { c.checkReach(ctx, &pings) })
}

func (c *Cluster) checkReach(ctx context.Context, pings *sync.WaitGroup) {
	nodes := c.brokers()
	before, now := c.reached(), map[int32]reach{}
	var stuck []*peer.Caller
	for _, n := range nodes {
		if n.ID == c.o.Node || n.Fenced {
			continue
		}
		r := before[n.ID]
		r.caller = c.caller(n.ID, wire.ClassForward)
		r.check()
		if r.hanging > 0 && r.hanging%silentChecks == 0 {
			stuck = append(stuck, r.caller)
		} else if r.ping == nil && r.quiet >= pingChecks {
			ended := make(chan error, 1)
			r.ping, r.pingSlow = ended, false
			pings.Go(func() { ended <- c.Leader(n.ID).Visible(ctx, 0) }) // every release serves it, and any response counts
		}
		now[n.ID] = r
	}
	c.disconnection.note(c.looksDisconnected(nodes, now))
	verdict := c.findExclusion(now)
	for id, r := range now {
		// An excluded node would not learn of a failover, so it does not wait for one.
		lost := verdict != nil && r.quiet >= unreachableChecks && !r.refused
		if lost && !r.lost {
			stuck = append(stuck, r.caller)
		}
		r.lost = lost
		now[id] = r
	}
	c.reach.Store(&now) // first, so that the calls that fail next are not retried
	c.exclusion.verdict.Store(verdict)
	for _, caller := range stuck {
		caller.Disconnect()
	}
}

// reached returns the result of the last check, which is read-only.
func (c *Cluster) reached() map[int32]reach {
	if m := c.reach.Load(); m != nil {
		return *m
	}
	return nil
}

// Silent reports whether calls to a node that is not fenced have been timing out for five seconds,
// or for two if this node is Excluded. Another call would only wait too. A node that refuses connections is not silent.
func (c *Cluster) Silent(node int32) bool {
	r := c.reached()[node]
	return (r.hanging >= silentChecks || r.lost && c.Excluded()) && !r.responded()
}
