package client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/chroniklog/chronik/server/internal/base/retry"
)

// A client leaves a node that has failed two readiness checks in a row, once another node confirms that it is down.
// The Python and TypeScript clients have the same rule and the same times.
const (
	// slowAfter is how long a request waits before its node is checked.
	slowAfter = 500 * time.Millisecond
	// checkTime is the interval of the checks, and the timeout of each of their requests.
	checkTime     = time.Second
	missesToLeave = 2
	// avoidTime is how long the other addresses are preferred to an address that was left.
	avoidTime = 30 * time.Second
	// findTime bounds the search for a node that responds. It leaves time for the cluster to report a node as down.
	findTime = 10 * time.Second
)

// errNodeDown ends the requests to a node that the client leaves.
var errNodeDown = errors.New("the address failed its readiness checks while a node is down")

// watch holds the requests in flight at one address. The mutex of nodes guards it.
type watch struct {
	flights   map[*flight]struct{}
	stop      func() // ends the checks and waits for them; nil while there are none
	misses    int    // readiness checks that have failed in a row, and the check in progress
	left      time.Time
	node      int32 // the id that the address has last told, or 0
	responded bool  // to any request of this client
}

// flight is a request, until its response is closed.
type flight struct {
	began  time.Time
	cancel context.CancelCauseFunc
}

// send makes one attempt at an address. If the client leaves the node meanwhile, the attempt or the reading of its
// response fails with errNodeDown.
func (c *Client) send(at string, req *http.Request) (*http.Response, error) {
	if !c.nodes.several() {
		return c.http.Do(req)
	}
	ctx, cancel := context.WithCancelCause(req.Context())
	end := c.track(at, &flight{began: time.Now(), cancel: cancel})
	var connected atomic.Bool
	trace := &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { connected.Store(true) }}
	resp, err := c.http.Do(req.WithContext(httptrace.WithClientTrace(ctx, trace)))
	if err == nil {
		resp.Body = &watchedBody{resp.Body, func() { end(true) }}
		return resp, nil
	}
	end(false)
	switch {
	case !errors.Is(context.Cause(ctx), errNodeDown):
		return nil, err
	case !connected.Load() && c.options != nil: // The caller's transport may not report its connections.
		return nil, fmt.Errorf("%w at %s: %w", ErrNoNode, shown(at), errNodeDown)
	case req.Method == http.MethodGet:
		return nil, fmt.Errorf("%s: %w", shown(at), errNodeDown)
	}
	return nil, fmt.Errorf("%s: %w; the request may or may not have been applied", shown(at), errNodeDown)
}

type watchedBody struct {
	io.ReadCloser
	end func()
}

func (b *watchedBody) Close() error {
	defer b.end()
	return b.ReadCloser.Close()
}

// findNode moves from a silent node with a harmless request, before a change that could not be repeated elsewhere.
// Otherwise a program that makes one change would fail at its first address in every run.
func (c *Client) findNode(ctx context.Context) {
	at := c.Server()
	if !c.nodes.several() || c.nodes.hasResponded(at) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, findTime)
	defer cancel()
	// The change reports its own errors.
	if view, err := c.Cluster(ctx); err == nil && c.Server() == at {
		c.nodes.identify(at, view)
	}
}

// track has an address checked while a flight waits. If the last flight gets no response, checks that have begun
// continue, so that callers with short deadlines also leave the node.
func (c *Client) track(at string, f *flight) (end func(responded bool)) {
	n := c.nodes
	n.mu.Lock()
	defer n.mu.Unlock()
	w := n.watchOf(at)
	if w.stop == nil {
		ctx, cancel := context.WithCancel(context.Background())
		done := make(chan struct{})
		// Most requests end before the timer, and so start no goroutine.
		timer := time.AfterFunc(slowAfter, func() {
			defer close(done)
			defer cancel()
			c.checkWhileSlow(ctx, at, w)
		})
		w.stop = func() {
			cancel()
			n.mu.Unlock()
			defer n.mu.Lock()
			if !timer.Stop() {
				<-done
			}
		}
	}
	w.flights[f] = struct{}{}
	return func(responded bool) {
		f.cancel(nil)
		n.mu.Lock()
		defer n.mu.Unlock()
		delete(w.flights, f)
		w.responded = w.responded || responded
		if responded || w.misses == 0 {
			w.stopIfIdle()
		}
	}
}

// stopIfIdle ends the checks if no flight waits. The caller holds the mutex, which is released during the wait.
func (w *watch) stopIfIdle() {
	if stop := w.stop; stop != nil && len(w.flights) == 0 {
		w.stop, w.misses = nil, 0
		stop()
	}
}

// stopIdleChecks ends the checks that have outlasted their flights.
func (n *nodes) stopIdleChecks() {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, w := range slices.Collect(maps.Values(n.watches)) {
		w.stopIfIdle()
	}
}

func (c *Client) checkWhileSlow(ctx context.Context, at string, w *watch) {
	for c.nodes.continues(ctx, w) {
		next, due := c.nodes.beginCheck(ctx, w)
		if due {
			c.check(ctx, at, w)
		}
		if !c.nodes.continues(ctx, w) || !retry.Sleep(ctx, time.Until(next)) {
			return
		}
	}
}

// check leaves an address if its node is down.
func (c *Client) check(ctx context.Context, at string, w *watch) {
	status := c.readiness(ctx, at)
	if ctx.Err() != nil || c.nodes.noteCheck(w, status != 0 && status < http.StatusInternalServerError) < missesToLeave {
		return
	}
	for _, witness := range c.nodes.witnesses(at) {
		view, err := c.view(ctx, witness.String())
		if err != nil || view.Controller == 0 || !c.nodes.belongs(view) {
			continue
		}
		if status != 0 && slices.ContainsFunc(view.Nodes, isDown) {
			_, _ = c.view(ctx, at) // An address that responds can tell its node's id.
		}
		if slices.ContainsFunc(c.nodes.candidates(at, view.Nodes), isDown) && ctx.Err() == nil {
			c.nodes.leave(at, w, witness)
		}
		return
	}
}

func isDown(n Node) bool { return !n.Alive }

// candidates returns the nodes that may be at an address: the node whose id the address has told, or else the nodes
// that advertise it, or else all. A wrong guess is not repeated at the witness, because the witness has told its id.
func (n *nodes) candidates(at string, all []Node) []Node {
	n.mu.Lock()
	defer n.mu.Unlock()
	id := n.watchOf(at).node
	found := slices.DeleteFunc(slices.Clone(all), func(node Node) bool {
		if id != 0 {
			return node.ID != id
		}
		return !strings.HasSuffix(at, "//"+node.HTTP)
	})
	if len(found) == 0 {
		return all
	}
	return found
}

// watchOf returns the watch of an address. The caller holds the mutex.
func (n *nodes) watchOf(at string) *watch {
	if n.watches[at] == nil {
		n.watches[at] = &watch{flights: map[*flight]struct{}{}}
	}
	return n.watches[at]
}

func (n *nodes) identify(at string, view Cluster) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.watchOf(at).node = view.NodeID
}

func (n *nodes) hasResponded(at string) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.watchOf(at).responded
}

// readiness returns the status of /readyz, or 0 if there is no response in time.
func (c *Client) readiness(ctx context.Context, at string) int {
	ctx, cancel := context.WithTimeout(ctx, checkTime)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodHead, at+"/readyz", nil)
	if err != nil {
		return 0
	}
	resp, err := c.http.Do(req)
	if err != nil {
		return 0
	}
	_ = resp.Body.Close() // It is empty.
	return resp.StatusCode
}

// view asks an address for the cluster, without watching that request.
func (c *Client) view(ctx context.Context, at string) (Cluster, error) {
	ctx, cancel := context.WithTimeout(ctx, checkTime)
	defer cancel()
	view, err := requestCluster(ctx, at, c.http.Do)
	if err == nil {
		c.nodes.identify(at, view)
	}
	return view, err
}

// continues reports whether a flight waits, or a first failed check needs a second. Otherwise the count starts again.
func (n *nodes) continues(ctx context.Context, w *watch) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	if ctx.Err() != nil {
		return false
	}
	if len(w.flights) == 0 && w.misses != 1 {
		w.stop, w.misses = nil, 0
	}
	return w.stop != nil
}

// beginCheck reports whether a check is due, and when to ask again. A check counts as failed until it passes.
func (n *nodes) beginCheck(ctx context.Context, w *watch) (next time.Time, due bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	now := time.Now()
	next = now.Add(slowAfter)
	for f := range w.flights {
		if slow := f.began.Add(slowAfter); slow.Before(next) {
			next = slow
		}
	}
	if ctx.Err() != nil || w.misses == 0 && next.After(now) {
		return next, false
	}
	w.misses++
	return now.Add(checkTime), true
}

// noteCheck returns how many checks in a row have failed.
func (n *nodes) noteCheck(w *watch, passed bool) int {
	n.mu.Lock()
	defer n.mu.Unlock()
	if passed {
		w.misses, w.left = 0, time.Time{}
	}
	return w.misses
}

// leave ends the requests at an address, and sends new requests to the node that has reported it.
func (n *nodes) leave(at string, w *watch, witness *url.URL) {
	n.mu.Lock()
	defer n.mu.Unlock()
	w.left, w.misses = time.Now(), 0
	if n.now.String() == at {
		n.now = witness
	}
	for f := range w.flights {
		f.cancel(errNodeDown)
	}
	clear(w.flights)
}

// witnesses returns the addresses that can be asked about at. The given addresses come before the learned ones.
func (n *nodes) witnesses(at string) []*url.URL {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.avoidedLast(slices.DeleteFunc(slices.Concat(n.given, n.told), func(u *url.URL) bool { return u.String() == at }))
}

// avoidedLast moves the addresses that were left recently to the end. The caller holds the mutex.
func (n *nodes) avoidedLast(addresses []*url.URL) []*url.URL {
	var preferred, avoided []*url.URL
	for _, u := range addresses {
		if w := n.watches[u.String()]; w != nil && time.Since(w.left) < avoidTime {
			avoided = append(avoided, u)
		} else {
			preferred = append(preferred, u)
		}
	}
	return append(preferred, avoided...)
}
