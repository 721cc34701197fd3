package route

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/forward"
	"github.com/chroniklog/chronik/server/internal/base/wireerr"
)

// ErrEarlierRelease means that a node does not have the service.
var ErrEarlierRelease = errors.New("the node runs an earlier release: upgrade it")

// Peers delivers an encoded request to one service of another node.
type Peers interface {
	Send(ctx context.Context, node server.NodeID, request []byte) (response []byte, err error)
}

// Send makes one call to another node, whose service passes it to Serve.
func Send[R any](ctx context.Context, peers Peers, node server.NodeID, request any) (response R, err error) {
	b, err := json.Marshal(request)
	if err == nil {
		b, err = peers.Send(ctx, node, b)
	}
	if err == nil {
		err = decode(b, &response, forward.ErrMalformed)
	} else if errors.Is(err, forward.ErrMalformed) && strings.HasSuffix(err.Error(), ": unknown method") { // it has no code of its own
		err = wireerr.New(ErrEarlierRelease.Error(), errors.Join(ErrEarlierRelease, err))
	}
	return response, err
}

// Serve executes a request of Send. If it cannot decode the request, the error wraps malformed.
func Serve[Q, R any](ctx context.Context, request []byte, malformed error, handle func(context.Context, Q) (R, error)) ([]byte, error) {
	var q Q
	if err := decode(request, &q, malformed); err != nil {
		return nil, err
	}
	response, err := handle(ctx, q)
	if err != nil {
		return nil, err
	}
	return json.Marshal(&response)
}

func decode(b []byte, message any, malformed error) error {
	if err := json.Unmarshal(b, message); err != nil {
		return fmt.Errorf("%w: %w", malformed, err)
	}
	return nil
}
