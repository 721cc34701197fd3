package forward

import (
	"context"

	"github.com/chroniklog/chronik/server/peer"
)

// servicesOf adapts the released interfaces to Services. A new service needs nothing in this file.
func servicesOf(g Groups) map[peer.Method]ServeFunc {
	if s, ok := g.(Services); ok {
		return s.ByMethod
	}
	all := map[peer.Method]ServeFunc{}
	if s, ok := g.(Transactions); ok {
		all[MethodTransactions] = s.ServeTransactions
	}
	if s, ok := g.(Queues); ok {
		all[MethodQueues], all[MethodQueueState] = s.ServeQueues, s.ServeQueueState
	}
	if s, ok := g.(WebhookHistory); ok {
		all[MethodWebhookHistory] = s.ServeWebhookHistory
	}
	if s, ok := g.(StoreChecker); ok {
		all[MethodStoreCheck] = s.ServeStoreCheck
	}
	if s, ok := g.(ContinuousBackup); ok {
		all[MethodContinuousBackup] = s.ServeContinuousBackup
	}
	if s, ok := g.(Mirrors); ok {
		all[MethodMirrors] = s.ServeMirrors
	}
	return all
}

// Queues is a Groups that also runs work queues. It encodes its requests and responses itself.
//
// Deprecated: Use [Services].
type Queues interface {
	// ServeQueues executes a request for the partitions that this node leads.
	ServeQueues(ctx context.Context, request []byte) (response []byte, err error)
	// ServeQueueState executes a request for the delivery state that this node stores.
	ServeQueueState(ctx context.Context, request []byte) (response []byte, err error)
}

// WebhookHistory is a Groups that also stores the attempts of webhooks. It encodes its requests and responses itself.
//
// Deprecated: Use [Services].
type WebhookHistory interface {
	ServeWebhookHistory(ctx context.Context, request []byte) (response []byte, err error)
}

// Queues calls the node's Queues.ServeQueues. The response belongs to the caller. A lost
// request may have been applied.
//
// Deprecated: Use [Client.Call] with [MethodQueues].
func (c *Client) Queues(ctx context.Context, request []byte) ([]byte, error) {
	return c.Call(ctx, MethodQueues, request)
}

// QueueState is like Queues, but calls Queues.ServeQueueState.
//
// Deprecated: Use [Client.Call] with [MethodQueueState].
func (c *Client) QueueState(ctx context.Context, request []byte) ([]byte, error) {
	return c.Call(ctx, MethodQueueState, request)
}

// WebhookHistory is like Queues, but calls WebhookHistory.ServeWebhookHistory.
//
// Deprecated: Use [Client.Call] with [MethodWebhookHistory].
func (c *Client) WebhookHistory(ctx context.Context, request []byte) ([]byte, error) {
	return c.Call(ctx, MethodWebhookHistory, request)
}

// StoreChecker is a Groups that also tests the node's object store. It encodes its requests and responses itself.
//
// Deprecated: Use [Services].
type StoreChecker interface {
	ServeStoreCheck(ctx context.Context, request []byte) (response []byte, err error)
}

// CheckStore calls the node's StoreChecker.ServeStoreCheck.
//
// Deprecated: Use [Client.Call] with [MethodStoreCheck].
func (c *Client) CheckStore(ctx context.Context, request []byte) ([]byte, error) {
	return c.Call(ctx, MethodStoreCheck, request)
}

// ContinuousBackup is a Groups that also uploads logs and creates restore points. It encodes its requests and responses itself.
//
// Deprecated: Use [Services].
type ContinuousBackup interface {
	ServeContinuousBackup(ctx context.Context, request []byte) (response []byte, err error)
}

// ContinuousBackup calls the node's ContinuousBackup.ServeContinuousBackup.
//
// Deprecated: Use [Client.Call] with [MethodContinuousBackup].
func (c *Client) ContinuousBackup(ctx context.Context, request []byte) ([]byte, error) {
	return c.Call(ctx, MethodContinuousBackup, request)
}

// Mirrors is a Groups that also reports on mirrors and verifies their partitions. It encodes its requests and responses itself.
//
// Deprecated: Use [Services].
type Mirrors interface {
	ServeMirrors(ctx context.Context, request []byte) (response []byte, err error)
}

// Mirrors calls the node's Mirrors.ServeMirrors.
//
// Deprecated: Use [Client.Call] with [MethodMirrors].
func (c *Client) Mirrors(ctx context.Context, request []byte) ([]byte, error) {
	return c.Call(ctx, MethodMirrors, request)
}
