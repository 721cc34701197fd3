// Package storecheck tests a cluster's object store from every node.
//
// Equal URLs do not prove that nodes share a store: a directory may be on each node's own
// disk. So the node that receives the request writes a probe object, which the others must find.
package storecheck

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/chroniklog/chronik/server/forward"
	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/internal/objects/objstore"
	"github.com/chroniklog/chronik/server/internal/route"
)

// With their cleanups, these stay below the 60 seconds after which proxies commonly give up.
const (
	probeTimeout = 5 * time.Second
	checkTimeout = 15 * time.Second
	peerTimeout  = 25 * time.Second
)

// maxChecks limits the checks that one node runs at a time.
const maxChecks = 4

// Result is the outcome on one node. Its JSON form is sent between nodes.
type Result struct {
	Node         domain.NodeID `json:"node"`
	Store        string        `json:"store,omitempty"` // empty if the node has none or did not respond
	Unconfigured bool          `json:"unconfigured,omitempty"`
	Duration     time.Duration `json:"duration,omitempty"`
	Error        string        `json:"error,omitempty"`
}

type request struct {
	From  domain.NodeID `json:"from"`
	Probe string        `json:"probe,omitempty"` // its key; empty if it could not be written
}

// Checker runs checks for one node.
type Checker struct {
	node  domain.NodeID
	store *objstore.Store
	peers route.Peers
	slots *semaphore.Weighted
}

// New returns a Checker. store is nil if the node has none.
func New(node domain.NodeID, store *objstore.Store, peers route.Peers) *Checker {
	return &Checker{node: node, store: store, peers: peers, slots: semaphore.NewWeighted(maxChecks)}
}

// Check returns one result for each node.
func (c *Checker) Check(ctx context.Context, nodes []domain.NodeInfo) []Result {
	probe, probeErr := c.writeProbe(ctx)
	req := request{From: c.node, Probe: probe}
	results := make([]Result, len(nodes))
	var wg sync.WaitGroup
	for i, n := range nodes {
		wg.Go(func() {
			switch {
			case n.ID != c.node:
				results[i] = c.checkPeer(ctx, n, req)
			case probeErr != nil:
				results[i] = Result{Node: c.node, Store: c.store.String(), Error: probeErr.Error()}
			default:
				results[i] = c.checkLocal(ctx, request{})
			}
		})
	}
	wg.Wait()
	if probe != "" {
		ctx, cancel := objstore.CleanupContext(ctx)
		defer cancel()
		_ = c.store.Delete(ctx, probe) // the check reports deletions that fail
	}
	return results
}

func (c *Checker) writeProbe(ctx context.Context) (key string, err error) {
	if c.store == nil {
		return "", nil
	}
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	key = objstore.CheckPrefix + rand.Text()
	if err := c.store.Put(ctx, key, []byte(key)); err != nil {
		return "", err
	}
	return key, nil
}

func (c *Checker) checkPeer(ctx context.Context, n domain.NodeInfo, req request) Result {
	if !n.Alive {
		return Result{Node: n.ID, Error: "the node is down"}
	}
	ctx, cancel := context.WithTimeout(ctx, peerTimeout)
	defer cancel()
	r, err := route.Send[Result](ctx, c.peers, n.ID, req)
	switch {
	case err == nil:
		return r
	case errors.Is(err, route.ErrEarlierRelease):
		return Result{Node: n.ID, Error: err.Error()}
	}
	return Result{Node: n.ID, Error: "the node is unreachable: " + strings.TrimPrefix(err.Error(), forward.ErrUnreachable.Error()+": ")}
}

// Serve executes another node's request.
func (c *Checker) Serve(ctx context.Context, payload []byte) ([]byte, error) {
	return route.Serve(ctx, payload, errors.New("decode a request to check the object store"),
		func(ctx context.Context, req request) (Result, error) { return c.checkLocal(ctx, req), nil })
}

func (c *Checker) checkLocal(ctx context.Context, req request) Result {
	if c.store == nil {
		return Result{Node: c.node, Unconfigured: true, Error: "the node has no object store: start it with --object-store"}
	}
	began := time.Now()
	err := c.run(ctx, req)
	r := Result{Node: c.node, Store: c.store.String(), Duration: time.Since(began)}
	if err != nil {
		r.Error = err.Error()
	}
	return r
}

func (c *Checker) run(ctx context.Context, req request) error {
	ctx, cancel := context.WithTimeoutCause(ctx, checkTimeout,
		fmt.Errorf("the check did not finish within %v: the store is slow or unreachable", checkTimeout))
	defer cancel()
	if c.slots.Acquire(ctx, 1) != nil {
		return errors.New("other checks are still running on this node: retry later")
	}
	defer c.slots.Release(1)
	if err := c.store.Check(ctx); err != nil || req.Probe == "" {
		return err
	}
	found, err := c.store.List(ctx, req.Probe, "", 1)
	if err == nil && len(found) == 0 {
		return fmt.Errorf("the node does not see the objects of node %d: give all nodes the same --object-store; "+
			"a directory must be on a shared file system", req.From)
	}
	return err
}
