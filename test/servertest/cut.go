package servertest

import (
	"context"
	"errors"
	"maps"
	"net"
	"slices"
	"sync"
)

// Network is what the nodes of a cluster reach each other by. A test can cut a
// node off from the others; clients still reach it. The zero value is whole.
type Network struct {
	mu    sync.Mutex
	off   string // the peer address of the node that is cut off
	conns map[*link]struct{}
	// oneWay are pairs of a node that can't connect and the node that it can't connect to.
	oneWay   [][2]string
	rejected int // dials, by oneWay
	// paused and crashed hold all addresses of such nodes. A pause's channel is
	// closed when it ends.
	paused  map[string]chan struct{}
	crashed map[string]bool
}

// errCut: the connection would lead from or to a node that is cut off.
var errCut = errors.New("the network is cut")

// WithNetwork has the nodes connect to each other over the network.
func WithNetwork(w *Network) Option {
	return func(o *options) {
		own := o.cfg.Peer
		o.network, o.sessionMs = w, 0
		o.dial = func(ctx context.Context, addr string) (net.Conn, error) { return w.dial(ctx, own, addr) }
	}
}

// WithLongSession, after WithNetwork, keeps the controller from fencing a node that only waits for the CPU.
func WithLongSession() Option { return func(o *options) { o.sessionMs = longSessionMs } }

// CutOff ends the node's connections from and to the others, and lets no new
// ones be made until Mend.
func (w *Network) CutOff(n *Node) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.off = n.o.cfg.Peer
	w.closeBlocked()
}

// CutOneWay keeps one node from connecting to another until Mend. Such cuts add up.
func (w *Network) CutOneWay(from, to *Node) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.oneWay = append(w.oneWay, [2]string{from.o.cfg.Peer, to.o.cfg.Peer})
	w.closeBlocked()
}

// RejectedDials counts the connections that CutOneWay has prevented.
func (w *Network) RejectedDials() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.rejected
}

// blocked reports whether two addresses can't be connected. Called with mu held.
func (w *Network) blocked(from, to string) bool {
	return w.off != "" && (from == w.off || to == w.off) || slices.Contains(w.oneWay, [2]string{from, to}) ||
		w.crashed[from] || w.crashed[to]
}

// closeBlocked is called with mu held.
func (w *Network) closeBlocked() {
	for l := range w.conns {
		if w.blocked(l.from, l.to) {
			_ = l.close()
			delete(w.conns, l)
		}
	}
}

// Mend ends what CutOff or CutOneWay began.
func (w *Network) Mend() {
	w.mu.Lock()
	w.off, w.oneWay = "", nil
	w.mu.Unlock()
}

func (w *Network) dial(ctx context.Context, from, to string) (net.Conn, error) {
	var d net.Dialer
	conn, err := d.DialContext(ctx, "tcp", to)
	if err != nil {
		return nil, err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if slices.Contains(w.oneWay, [2]string{from, to}) {
		w.rejected++
	}
	if w.blocked(from, to) {
		_ = conn.Close()
		return nil, errCut
	}
	if w.conns == nil {
		w.conns = map[*link]struct{}{}
	}
	l := &link{Conn: conn, network: w, from: from, to: to, closed: make(chan struct{})}
	w.conns[l] = struct{}{}
	return l, nil
}

// DialContext connects a client. Unlike a direct connection, this one is affected by
// Node.Pause and Cluster.Crash, provided that the node's ports are fixed.
func (w *Network) DialContext(ctx context.Context, _, addr string) (net.Conn, error) {
	return w.dial(ctx, "", addr)
}

// setCrashed closes and rejects connections from and to the addresses, or allows them again.
func (w *Network) setCrashed(crashed bool, addrs []string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.crashed == nil {
		w.crashed = map[string]bool{}
	}
	for _, addr := range addrs {
		w.crashed[addr] = crashed
	}
	w.closeBlocked()
}

// pause delays all traffic from and to the addresses until resume is called.
func (w *Network) pause(addrs []string) (resume func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.paused == nil {
		w.paused = map[string]chan struct{}{}
	}
	resumed := make(chan struct{})
	for _, addr := range addrs {
		w.paused[addr] = resumed
	}
	return func() {
		w.mu.Lock()
		for _, addr := range addrs {
			delete(w.paused, addr)
		}
		links := slices.Collect(maps.Keys(w.conns))
		w.mu.Unlock()
		close(resumed)
		for _, l := range links {
			l.flush()
		}
	}
}
