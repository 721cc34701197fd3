package forward

import (
	"context"

	"github.com/chroniklog/chronik/storage/plog"
)

// Queues is a Groups that also runs work queues. It encodes its requests and responses itself.
type Queues interface {
	// ServeQueues executes a request for the partitions that this node leads.
	ServeQueues(ctx context.Context, request []byte) (response []byte, err error)
	// ServeQueueState executes a request for the delivery state that this node stores.
	ServeQueueState(ctx context.Context, request []byte) (response []byte, err error)
}

// WebhookHistory is a Groups that also stores the attempts of webhooks. It encodes its requests and responses itself.
type WebhookHistory interface {
	ServeWebhookHistory(ctx context.Context, request []byte) (response []byte, err error)
}

var (
	queues         = Method[[]byte, []byte]{96, ErrUnreachable, blob, blob, onGroups(Queues.ServeQueues), false}
	queueState     = Method[[]byte, []byte]{97, ErrUnreachable, blob, blob, onGroups(Queues.ServeQueueState), false}
	webhookHistory = Method[[]byte, []byte]{98, ErrUnreachable, blob, blob, onGroups(WebhookHistory.ServeWebhookHistory), false}
)

// Queues calls the node's Queues.ServeQueues. The response belongs to the caller. A lost
// request may have been applied.
func (c *Client) Queues(ctx context.Context, request []byte) ([]byte, error) {
	return queues.There(ctx, c, plog.ID{}, request)
}

// QueueState is like Queues, but calls Queues.ServeQueueState.
func (c *Client) QueueState(ctx context.Context, request []byte) ([]byte, error) {
	return queueState.There(ctx, c, plog.ID{}, request)
}

// WebhookHistory is like Queues, but calls WebhookHistory.ServeWebhookHistory.
func (c *Client) WebhookHistory(ctx context.Context, request []byte) ([]byte, error) {
	return webhookHistory.There(ctx, c, plog.ID{}, request)
}
