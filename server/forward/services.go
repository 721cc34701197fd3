package forward

import (
	"context"

	"github.com/chroniklog/chronik/server/peer"
	"github.com/chroniklog/chronik/storage/plog"
)

// The methods of services, which encode their requests and responses themselves. They share their range of
// numbers with the table of Methods. A number is never reused.
const (
	MethodTransactions     peer.Method = 13
	MethodQueues           peer.Method = 96
	MethodQueueState       peer.Method = 97
	MethodWebhookHistory   peer.Method = 98
	MethodStoreCheck       peer.Method = 112
	MethodContinuousBackup peer.Method = 113
	MethodMirrors          peer.Method = 114
	MethodRepair           peer.Method = 115
	MethodDurableStreams   peer.Method = 116
)

// ServeFunc executes another node's request to a service.
type ServeFunc func(ctx context.Context, request []byte) (response []byte, err error)

// Services is a Groups with the handlers of further services. Without a handler, the node responds as a release
// that does not know the method.
type Services struct {
	Groups
	ByMethod map[peer.Method]ServeFunc
}

// Call calls a service of the node. The response belongs to the caller. A lost request may have been applied.
func (c *Client) Call(ctx context.Context, m peer.Method, request []byte) ([]byte, error) {
	return serviceMethod(m, nil).There(ctx, c, plog.ID{}, request)
}

func serviceMethod(m peer.Method, serve ServeFunc) *Method[[]byte, []byte] {
	return &Method[[]byte, []byte]{m, ErrUnreachable, blob, blob,
		func(ctx context.Context, _ *Handler, _ plog.ID, request []byte) ([]byte, error) {
			return serve(ctx, request)
		}, false}
}
