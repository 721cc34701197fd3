// Package clustertime gives all nodes one clock for setting and checking the expiry of keys.
//
// The cluster time advances with each node's monotonic clock, so a jump of a wall clock does not move it. Nodes follow
// the controller's cluster time, and a new controller continues the time that it has followed. The controller
// corrects it only while the wall clocks of a majority of the nodes are all ahead of it or all behind it.
// Nothing is stored: a node that starts takes the time from a peer, and after a restart of all nodes, the controller
// takes it from the wall clocks.
package clustertime

import (
	"context"
	"encoding/binary"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/chroniklog/chronik/server/internal/base/retry"
	"github.com/chroniklog/chronik/server/peer"
)

const (
	// interval is the time between two rounds, and readTimeout limits the wait for a node's response.
	interval, readTimeout = 500 * time.Millisecond, time.Second
	// startInterval and startTimeout apply while a node that starts waits for the cluster time.
	startInterval, startTimeout = 20 * time.Millisecond, 5 * time.Second
	// A response has the wall clock and then the cluster time, if the node has it, as Unix nanoseconds.
	timeSize = 8
)

// Peers describes and reaches the other nodes.
type Peers struct {
	// Members returns the controller or 0, the voters, and the other nodes.
	Members func() (controller int32, voters, learners []int32)
	// Read returns a node's Clock.Response. An older release rejects the call.
	Read func(ctx context.Context, node int32) ([]byte, error)
}

// Clock is the cluster time on one node.
type Clock struct {
	node        int32
	local       func() time.Time
	began       time.Time
	state       atomic.Pointer[state]
	differences atomic.Pointer[map[int32]time.Duration]
}

// New returns a clock that shows the local time until it has learned the cluster time.
func New(node int32, local func() time.Time) *Clock {
	c := &Clock{node: node, local: local, began: local()}
	c.state.Store(new(state))
	c.differences.Store(new(map[int32]time.Duration))
	return c
}

// steady returns what the wall clock would show at t if it had not jumped since the start.
func (c *Clock) steady(t time.Time) time.Time { return c.began.Round(0).Add(t.Sub(c.began)) }

// Now returns the cluster time.
func (c *Clock) Now() time.Time {
	if s := c.state.Load(); s.known {
		return c.steady(c.local()).Add(s.offset)
	}
	return c.local()
}

// Differences returns by how much the wall clock of each reachable node is ahead of their median. The map is read-only.
func (c *Clock) Differences() map[int32]time.Duration { return *c.differences.Load() }

// Response encodes this node's clocks for a peer.
func (c *Clock) Response() []byte {
	b := binary.BigEndian.AppendUint64(nil, uint64(c.local().UnixNano()))
	if c.state.Load().known {
		b = binary.BigEndian.AppendUint64(b, uint64(c.Now().UnixNano()))
	}
	return b
}

// decodeReading ignores what a newer release appends. sent and received are times of the steady clock.
func decodeReading(node int32, b []byte, sent, received time.Time) (r reading, ok bool) {
	if len(b) < timeSize || received.Before(sent) {
		return r, false
	}
	offset := func(b []byte) span {
		t := time.Unix(0, int64(binary.BigEndian.Uint64(b)))
		return span{t.Sub(received), t.Sub(sent)}
	}
	r = reading{node: node, wall: offset(b)}
	if len(b) >= 2*timeSize {
		r.cluster = new(offset(b[timeSize:]))
	}
	return r, true
}

// Learn waits for the cluster time, unless a node of an older release may be the reason that there is none.
func (c *Clock) Learn(ctx context.Context, peers Peers, logger *slog.Logger) {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	for {
		older := c.update(ctx, peers)
		if older || c.state.Load().known {
			return
		}
		if !retry.Sleep(ctx, startInterval) {
			logger.Warn("the cluster time is not known yet; keys expire by this node's clock until the controller responds")
			return
		}
	}
}

// Run keeps the cluster time until ctx is done. It must not overlap with Learn.
func (c *Clock) Run(ctx context.Context, peers Peers) {
	retry.Every(ctx, interval, func() { c.update(ctx, peers) })
}

// update runs one round, and reports whether it found a node of an older release.
func (c *Clock) update(ctx context.Context, peers Peers) (older bool) {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	controller, voters, learners := peers.Members()
	nodes := slices.Compact(slices.Sorted(slices.Values(slices.Concat(voters, learners))))
	r := round{controller: controller, nodes: nodes, voters: voters, readings: make([]reading, 1)}
	var mu sync.Mutex
	var reads sync.WaitGroup
	for _, node := range nodes {
		if node == c.node {
			continue
		}
		reads.Go(func() {
			sent := c.steady(c.local())
			response, err := peers.Read(ctx, node)
			found, ok := decodeReading(node, response, sent, c.steady(c.local()))
			mu.Lock()
			defer mu.Unlock()
			older = older || errors.As(err, new(*peer.Refusal))
			if ok && err == nil {
				r.readings = append(r.readings, found)
			}
		})
	}
	reads.Wait()
	now := c.local()
	jumped := now.Round(0).Sub(c.steady(now))
	r.uptime, r.readings[0] = now.Sub(c.began), reading{node: c.node, wall: span{jumped, jumped}}
	c.state.Store(new(c.state.Load().next(r)))
	c.differences.Store(new(r.differences()))
	return older
}
