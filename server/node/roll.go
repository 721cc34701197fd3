package node

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server"
)

// Whoever restarts nodes one after the other goes on when a node is ready, or
// without asking at all. What is here keeps that from taking two copies of a
// partition away at once, and requests from nodes that have gone.

const (
	// quietTime is how long all other nodes have to be there before a node that
	// holds on goes: longer than it takes to end the next one of another group.
	quietTime = 20 * time.Second
	holdPause = 100 * time.Millisecond
	// proxyCheck is the query of the health check in the provided proxy files.
	proxyCheck = "exclude=metadata"
	// proxyDelay is longer than the provided HAProxy file takes to stop using a node.
	proxyDelay = 2 * time.Second
)

// catchUp is why a node that has started is not ready yet: it replays logs, or others lead
// partitions that it does not have all records of. Once it had them all, what
// lags later is no reason to take the node from its clients.
func (n *Node) catchUp() error {
	if n.caughtUp.Load() {
		return nil
	}
	if left := n.broker.Recovering(); left > 0 {
		return fmt.Errorf("%d partition(s) on this node are still being recovered", left)
	}
	if !n.broker.LogsCompared() {
		return errors.New("logs are still being compared with the other replicas")
	}
	behind := 0
	n.raft.View(func(img *meta.Image) { behind = lacking(img, n.cfg.NodeID, n.broker.WaitingFor) })
	if behind > 0 {
		return fmt.Errorf("%d partition(s) on this node are not in sync yet", behind)
	}
	n.caughtUp.Store(true)
	return nil
}

// lacking counts the partitions whose copy on a node is not in sync. Those that
// nobody leads don't count: the node that could may wait for this one. Nor do
// those that are being moved, which may take hours.
func lacking(img *meta.Image, id meta.NodeID, waitingFor func(server.TopicID, int32, int32) []meta.NodeID) (behind int) {
	topics, _ := img.Topics("", "", 0)
	for _, t := range topics {
		for i := range t.Partitions {
			p := &t.Partitions[i]
			served := p.Leader != 0 && len(waitingFor(t.ID, int32(i), p.LeaderEpoch)) == 0
			if served && len(p.Target) == 0 && slices.Contains(p.Replicas, id) && !slices.Contains(p.ISR, id) {
				behind++
			}
		}
	}
	return behind
}

// whole tells that every other node is alive, and every partition has all of its
// copies.
func whole(img *meta.Image, id meta.NodeID) bool {
	offline, under := img.Health()
	return offline+under == 0 &&
		!slices.ContainsFunc(img.Brokers(), func(b meta.Broker) bool { return b.ID != id && !b.Live() })
}

// holding is a node that shall stop and goes on for now.
type holding struct {
	quiet time.Duration // how long others have to be whole
	begin time.Time
	calm  time.Time // since then the other nodes have been whole
	led   time.Time // when there was a controller
}

// on tells whether to go on, after a look: until the others have been whole for
// a while, or limit is over. Without a controller for as long they are about to
// stop, too.
func (h *holding) on(now time.Time, limit time.Duration, led, whole bool) bool {
	if led {
		h.led = now
	}
	if !whole {
		h.calm = now
	}
	return now.Sub(h.begin) < limit && now.Sub(h.calm) < h.quiet && now.Sub(h.led) < h.quiet
}

// hold goes on serving while other nodes are away or lack copies, for
// --shutdown-hold at most.
func (n *Node) hold() {
	if n.cfg.ShutdownHold == 0 {
		return
	}
	n.log.Info("waiting for the other nodes before the end", "at_most", n.cfg.ShutdownHold.String())
	begin := time.Now()
	// The next one of another group first lingers, as this one does.
	h := holding{quietTime + n.cfg.ShutdownDelay, begin, begin, begin}
	for ; !n.fatal.Load(); time.Sleep(holdPause) {
		there := false
		n.raft.View(func(img *meta.Image) { there = whole(img, n.cfg.NodeID) })
		if !h.on(time.Now(), n.cfg.ShutdownHold, n.raft.Status().Leader != 0, there) {
			return
		}
	}
}

// shutdownDelay is --shutdown-delay, but at least proxyDelay while a proxy checks the node.
// A proxy may send a request on a connection that the node is closing, and cannot repeat it.
func (n *Node) shutdownDelay(now time.Time) time.Duration {
	for _, w := range []*webServer{n.web, n.ops} {
		if w != nil && now.Sub(time.Unix(0, w.checked.Load())) < proxyDelay {
			return max(n.cfg.ShutdownDelay, proxyDelay)
		}
	}
	return n.cfg.ShutdownDelay
}

// linger goes on serving while /readyz fails, so that load balancers send their
// requests elsewhere before the ports close.
func (n *Node) linger(d time.Duration) {
	n.leaving.Store(true)
	n.web.leaving.Store(true)
	if d > 0 {
		n.log.Info("about to stop", "delay", d.String())
		time.Sleep(d)
	}
}
