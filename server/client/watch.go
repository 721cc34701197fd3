package client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"slices"
	"sync"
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
)

// errNodeDown ends the requests to a node that the client leaves.
var errNodeDown = errors.New("the node is down, according to another node")

// watch holds the requests in flight at one address. The mutex of nodes guards it.
type watch struct {
	flights map[*flight]struct{}
	stop    func() // ends the goroutine that runs while there are flights, and waits for it
	misses  int    // readiness checks that have failed in a row
	left    time.Time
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
		resp.Body = &watchedBody{resp.Body, end}
		return resp, nil
	}
	end()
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

// track has an address checked until its last flight has ended.
func (c *Client) track(at string, f *flight) (end func()) {
	n := c.nodes
	n.mu.Lock()
	defer n.mu.Unlock()
	w := n.watches[at]
	if w == nil {
		w = &watch{flights: map[*flight]struct{}{}}
		n.watches[at] = w
	}
	if len(w.flights) == 0 {
		ctx, cancel := context.WithCancel(context.Background())
		done := make(chan struct{})
		// Most requests end before the timer, and so start no goroutine.
		timer := time.AfterFunc(slowAfter, func() {
			defer close(done)
			c.checkWhileSlow(ctx, at, w)
		})
		w.stop = func() {
			cancel()
			if !timer.Stop() {
				<-done
			}
		}
	}
	w.flights[f] = struct{}{}
	return sync.OnceFunc(func() {
		f.cancel(nil)
		n.mu.Lock()
		delete(w.flights, f)
		last, stop := len(w.flights) == 0, w.stop
		n.mu.Unlock()
		if last {
			stop()
		}
	})
}

func (c *Client) checkWhileSlow(ctx context.Context, at string, w *watch) {
	for {
		next := c.nodes.oldest(w).Add(slowAfter)
		if now := time.Now(); !next.After(now) {
			next = now.Add(checkTime)
			c.check(ctx, at, w)
		}
		if !retry.Sleep(ctx, time.Until(next)) || ctx.Err() != nil {
			return
		}
	}
}

// check leaves an address if its node is down. An address need not be the one that its node advertises, so a silent
// address is taken for any node that is down.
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
		down := slices.DeleteFunc(view.Nodes, func(n Node) bool { return n.Alive })
		if len(down) > 0 && status != 0 {
			if own, err := c.view(ctx, at); err == nil {
				down = slices.DeleteFunc(down, func(n Node) bool { return n.ID != own.NodeID })
			}
		}
		if len(down) > 0 && ctx.Err() == nil {
			c.nodes.leave(at, w, witness)
		}
		return
	}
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
	return requestCluster(ctx, at, c.http.Do)
}

// oldest returns when the longest wait began, or the present time if there is none.
func (n *nodes) oldest(w *watch) time.Time {
	n.mu.Lock()
	defer n.mu.Unlock()
	oldest := time.Now()
	for f := range w.flights {
		if f.began.Before(oldest) {
			oldest = f.began
		}
	}
	return oldest
}

// noteCheck returns how many checks in a row have failed.
func (n *nodes) noteCheck(w *watch, passed bool) int {
	n.mu.Lock()
	defer n.mu.Unlock()
	w.misses++
	if passed {
		w.misses, w.left = 0, time.Time{}
	}
	return w.misses
}

// leave ends the requests at an address, and sends new requests to the node that has reported it.
func (n *nodes) leave(at string, w *watch, witness *url.URL) {
	n.mu.Lock()
	defer n.mu.Unlock()
	w.left = time.Now()
	if n.now.String() == at {
		n.now = witness
	}
	for f := range w.flights {
		f.cancel(errNodeDown)
	}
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
