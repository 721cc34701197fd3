// Package route carries calls from a service on one node, such as a coordinator, to the same service on another node.
// Send and Serve are one call. A Router sends a request to the coordinator of its key, on this node or another, and
// retries it during a failover. The coordinator of a key is the leader of the partition of an internal topic that the
// key hashes to.
//
// A kind of coordinator (groups, transactions) defines a request type, a response type
// and an error table, and fills in a Router. Messages are JSON, so a release ignores
// the fields that it does not know, and those that it does not receive are zero.
//
// A request is also retried when an earlier attempt may have been applied, so every
// operation must be idempotent. Result reports what happened to the earlier attempts.
package route

import (
	"context"
	"fmt"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/forward"
	"github.com/chroniklog/chronik/server/internal/base/wireerr"
	"github.com/chroniklog/chronik/server/shard"
)

// Cluster paces retries; *server.Broker implements it.
type Cluster interface {
	// AwaitLeader waits briefly for a change of leaders. It returns false if ctx is done
	// or the node is shutting down.
	AwaitLeader(ctx context.Context) bool
}

// silenceReporter is the optional method of Cluster. Without it, requests are also sent to unresponsive nodes.
type silenceReporter interface{ Silent(server.NodeID) bool }

var _ silenceReporter = (*server.Broker)(nil)

// Router routes requests of type Q, whose responses have type R. It has no state and may be copied.
type Router[Q, R any] struct {
	Topic   Topic
	Node    server.NodeID // this node
	Now     func() time.Time
	Peers   Peers
	Cluster Cluster
	// Find returns the coordinator of a key. Topic.Find is the usual choice.
	Find func(ctx context.Context, key string) (server.NodeID, error)
	// Handle executes a request on this node.
	Handle func(ctx context.Context, q *Q) (R, error)

	// Errors are those of Handle that other nodes must recognize. The node's
	// forward.Errors must include them.
	Errors wireerr.Table
	// ResponseErr extracts the error if responses carry it instead. Optional.
	ResponseErr func(R) error
	// AlsoRetryable accepts errors in addition to Retryable; ctx is the context under
	// which err occurred. Optional.
	AlsoRetryable func(ctx context.Context, err error) bool
}

// Send makes one attempt on one node. timeout keeps it from waiting for a node that
// hangs and may no longer be the coordinator; with 0, only ctx limits it.
func (r Router[Q, R]) Send(ctx context.Context, node server.NodeID, q *Q, timeout time.Duration) (response R, err error) {
	attempt := ctx
	if timeout > 0 {
		var cancel context.CancelFunc
		attempt, cancel = context.WithTimeout(ctx, timeout)
		defer cancel()
	}
	if node == r.Node {
		response, err = r.Handle(attempt, q)
	} else {
		response, err = r.sendToPeer(attempt, node, q)
	}
	if err == nil && r.ResponseErr != nil {
		err = r.ResponseErr(response)
	}
	if r.timedOut(ctx, attempt, err) {
		err = fmt.Errorf("%w: node %d did not respond: %w", shard.ErrUnavailable, node, err)
	}
	return response, err
}

func (r Router[Q, R]) sendToPeer(ctx context.Context, node server.NodeID, q *Q) (response R, err error) {
	if c, ok := r.Cluster.(silenceReporter); ok && c.Silent(node) {
		return response, fmt.Errorf("%w: node %d does not respond to this node; retry at another node", forward.ErrUnreachable, node)
	}
	return Send[R](ctx, r.Peers, node, q)
}

// Serve executes an encoded request from another node. The error hides its causes: that
// this node does not lead some partition, for example, is nothing for the sender to act on.
func (r Router[Q, R]) Serve(ctx context.Context, request []byte) ([]byte, error) {
	return Serve(ctx, request, forward.ErrMalformed, func(ctx context.Context, q Q) (R, error) {
		response, err := r.Handle(ctx, &q)
		return response, r.Errors.Narrow(err)
	})
}
