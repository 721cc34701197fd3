// Package cluster connects a node to its peers. It sends heartbeats to the
// controller, replicates partitions that other nodes lead, forwards requests to
// leaders, and serves the same traffic for the other nodes. It moves messages and
// owns the goroutines. Packages controller, partition and replication make the
// decisions.
//
// One listener (raft/wire) carries all traffic. Each class has its own connections,
// so votes and heartbeats never wait behind records.
//
//	c := cluster.New(options)
//	c.Serve(partitions, groups) // start serving peers
//	c.Run(ctx)                  // heartbeats, controller; returns when ctx is done
//	c.Close()                   // stop fetchers and callers
package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/raft/wire"
	"github.com/chroniklog/chronik/server/controller"
	"github.com/chroniklog/chronik/server/forward"
	"github.com/chroniklog/chronik/server/internal/base/retry"
	"github.com/chroniklog/chronik/server/peer"
	"github.com/chroniklog/chronik/server/replication"
	"github.com/chroniklog/chronik/storage/plog"
)

// ErrUnknownNode: the node is not registered, or has no peer address.
var ErrUnknownNode = errors.New("unknown node")

// Endpoint makes and takes connections; *wire.Endpoint is one.
type Endpoint interface {
	Dial(ctx context.Context, addr string, class wire.Class, to wire.Identity) (*wire.Conn, error)
	Handle(class wire.Class, h wire.Handler)
}

// Options of a Cluster; all are required but for Clock, Controller, Full, Written, Staging and Transfer.
type Options struct {
	Node     int32
	Endpoint Endpoint
	Metadata controller.Metadata
	// Epoch is this process's broker epoch, 0 before it registered.
	Epoch func() uint64
	// Healthy tells whether the disk has taken a sync write lately.
	Healthy func() bool
	// Full tells whether the disk takes no appends for want of space. Nil: never.
	Full func() bool
	// Controller returns the node to send heartbeats to. Nil: the leader in the metadata's status.
	Controller func() meta.NodeID
	// Clock returns the response to ReadClock. Nil: that call is rejected.
	Clock func() []byte
	// Written returns the total bytes of records that the node has synced. Nil: none.
	Written func() int64
	Logger  *slog.Logger
	Errors  forward.Errors
	Rules   controller.Rules
	// Staging is plog.Options': what others hand on in one message gets one sync, and
	// requests that are handled in a row are handed on in one message. Nil: not.
	Staging *sync.RWMutex
	// Leads, Fenced and Transfer are controller.Options'.
	Leads    func()
	Fenced   func(cause string)
	Transfer func(ctx context.Context, to meta.NodeID) error
}

// Cluster connects a node with its peers.
type Cluster struct {
	o          Options
	rules      controller.Rules
	controller *controller.Controller
	ctx        context.Context // ends with Close
	stop       context.CancelFunc
	wg         sync.WaitGroup
	local      atomic.Pointer[Local]
	followers  replication.Sessions

	heart    sync.Mutex
	resting  bool
	answered chan struct{} // closed when the last heartbeat to another node is; nil: none was sent
	// heard is when a controller last accepted a heartbeat (see noteAccepted); nil: never.
	heard atomic.Pointer[time.Time]
	lag   atomic.Pointer[metadataLag] // nil: none
	// firstBeat is when the first heartbeat was due; nil: not yet.
	firstBeat atomic.Pointer[time.Time]
	// resumed is when this process last continued after a pause; nil: never. The responses that it
	// reads then may be from before the pause.
	resumed atomic.Pointer[time.Time]

	reach         atomic.Pointer[map[int32]reach] // by node; see reached
	disconnection disconnection
	exclusion     exclusion
	meter         meter

	mu       sync.Mutex
	callers  map[callKey]*peer.Caller
	fetchers map[int32]*fetcher
	leaders  map[plog.ID]int32 // whom each followed partition is fetched from
}

// callKey names a connection for calls.
type callKey struct {
	node   int32
	class  wire.Class
	member bool // it dials memberAddress
}

// New makes a cluster that asks nothing yet, and serves only ReadClock.
func New(o Options) *Cluster {
	if o.Full == nil {
		o.Full = func() bool { return false }
	}
	if o.Controller == nil {
		o.Controller = func() meta.NodeID { return o.Metadata.Status().Leader }
	}
	if o.Written == nil {
		o.Written = func() int64 { return 0 }
	}
	if o.Staging == nil {
		o.Staging = new(sync.RWMutex)
	}
	c := &Cluster{
		o: o, rules: cmp.Or(o.Rules, controller.DefaultRules()), meter: meter{began: time.Now()}, callers: map[callKey]*peer.Caller{},
		fetchers: map[int32]*fetcher{}, leaders: map[plog.ID]int32{},
	}
	c.ctx, c.stop = context.WithCancel(context.Background())
	c.controller = controller.New(controller.Options{
		Metadata: o.Metadata, Logger: o.Logger, Rules: o.Rules, Probe: c.probe, Yield: c.yield,
		Leads: o.Leads, Fenced: o.Fenced, Transfer: o.Transfer,
	})
	if o.Clock != nil { // nodes that start together need each other's clocks before they serve anything else
		c.serveHeartbeats()
	}
	return c
}

// Local is this node's partitions, as peers ask for them.
type Local interface {
	forward.Local
	replication.Leaders
}

// Serve answers peers from now on.
func (c *Cluster) Serve(local Local, groups forward.Groups) {
	c.local.Store(&local)
	calls := staged{&forward.Handler{Local: local, Groups: groups, Errors: c.o.Errors}, c.o.Staging.RLocker()}
	c.o.Endpoint.Handle(wire.ClassForward, func(ctx context.Context, conn *wire.Conn) {
		c.ended("forward", conn, peer.Serve(ctx, conn, calls))
	})
	c.o.Endpoint.Handle(wire.ClassReplication, func(ctx context.Context, conn *wire.Conn) {
		c.ended("replication", conn, c.followers.Serve(ctx, conn, conn.Remote().Node, local))
	})
	c.serveHeartbeats()
}

func (c *Cluster) serveHeartbeats() {
	c.o.Endpoint.Handle(wire.ClassHeartbeat, func(ctx context.Context, conn *wire.Conn) {
		c.ended("heartbeat", conn, peer.Serve(ctx, conn, &listener{c.controller, c.o.Metadata, conn.Remote().Node, c.o.Clock}))
		c.controller.Hungup(ctx, conn.Remote().Node)
	})
}

// staged has what is begun in a row committed together.
type staged struct {
	*forward.Handler
	sync.Locker
}

func (c *Cluster) ended(class string, conn *wire.Conn, err error) {
	c.o.Logger.Debug("peer connection ended", "class", class, "peer", conn.Remote().Node, "error", err)
}

// Applied takes events of the metadata log; it does not block.
func (c *Cluster) Applied(events []meta.Event) { c.controller.Applied(events) }

// Run beats and, where this node leads the metadata group, controls, until
// ctx ends.
func (c *Cluster) Run(ctx context.Context) {
	var wg sync.WaitGroup
	wg.Go(func() { c.controller.Run(ctx) })
	wg.Go(func() { c.beat(ctx) })
	wg.Go(func() { c.disconnectFenced(ctx) })
	wg.Go(func() { c.watchReach(ctx) })
	wg.Go(func() { c.timeLinks(ctx) })
	wg.Go(func() { retry.Every(ctx, forgetEvery, c.forget) })
	wg.Wait()
}

// forgetEvery is how often what led to removed nodes is looked for.
const forgetEvery = 10 * time.Second

// forget ends the fetchers and callers of nodes that are not registered, once
// nothing is copied or asked there. What still is ends by itself: metadata names
// another leader, and every call has its time.
func (c *Cluster) forget() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.ctx.Err() != nil {
		return
	}
	for node, f := range c.fetchers {
		if f.Len() == 0 && c.removed(node) {
			f.stop()
			delete(c.fetchers, node)
		}
	}
	for key, p := range c.callers {
		if p.Idle() && c.removed(key.node) {
			c.wg.Go(p.Close)
			delete(c.callers, key)
		}
	}
}

func (c *Cluster) removed(node int32) bool {
	_, err := c.address(node)
	return errors.Is(err, ErrUnknownNode)
}

// EndStalled fails the forwarded requests that were already in flight at its previous call.
func (c *Cluster) EndStalled() {
	c.mu.Lock()
	callers := maps.Clone(c.callers)
	c.mu.Unlock()
	for key, p := range callers {
		if key.class == wire.ClassForward {
			p.EndStalled()
		}
	}
}

// Close ends fetchers and calls and waits for them. Connections that peers
// made end with the endpoint.
func (c *Cluster) Close() {
	c.stop()
	c.mu.Lock()
	callers := c.callers
	c.callers = map[callKey]*peer.Caller{}
	c.mu.Unlock()
	for _, p := range callers {
		p.Close()
	}
	c.wg.Wait()
}

// address is a node's peer address.
func (c *Cluster) address(node int32) (addr string, err error) {
	c.o.Metadata.View(func(img *meta.Image) {
		if b, ok := img.Broker(node); ok {
			addr = b.Peer
		}
	})
	if addr == "" {
		return "", fmt.Errorf("%w: %d", ErrUnknownNode, node)
	}
	return addr, nil
}

// dial connects to a node for one class of traffic.
func (c *Cluster) dial(ctx context.Context, key callKey) (peer.Conn, error) {
	address := c.address
	if key.member {
		address = c.memberAddress
	}
	addr, err := address(key.node)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	conn, err := c.o.Endpoint.Dial(ctx, addr, key.class, wire.Identity{Node: key.node})
	if err != nil {
		return nil, err
	}
	return conn, nil
}

// caller is the connection for calls of a class to a node.
func (c *Cluster) caller(node int32, class wire.Class) *peer.Caller {
	return c.callerOf(callKey{node: node, class: class})
}

func (c *Cluster) callerOf(key callKey) *peer.Caller {
	c.mu.Lock()
	defer c.mu.Unlock()
	p := c.callers[key]
	if p == nil {
		p = peer.NewCaller(func(ctx context.Context) (peer.Conn, error) { return c.dial(ctx, key) })
		if key.class == wire.ClassForward {
			p.InTurns(c.o.Staging)
		}
		c.callers[key] = p
		if c.ctx.Err() != nil {
			p.Close()
		}
	}
	return p
}

// Leader is what asks a node about the partitions that it leads.
func (c *Cluster) Leader(node int32) *forward.Client {
	return &forward.Client{Peer: c.caller(node, wire.ClassForward), Errors: c.o.Errors}
}
