package forward

import (
	"context"

	"github.com/chroniklog/chronik/storage/plog"
)

// Mirrors is a Groups that also reports on mirrors and verifies their partitions. It encodes its requests and responses itself.
type Mirrors interface {
	ServeMirrors(ctx context.Context, request []byte) (response []byte, err error)
}

var mirrors = Method[[]byte, []byte]{114, ErrUnreachable, blob, blob, onGroups(Mirrors.ServeMirrors), false}

// Mirrors calls the node's Mirrors.ServeMirrors.
func (c *Client) Mirrors(ctx context.Context, request []byte) ([]byte, error) {
	return mirrors.There(ctx, c, plog.ID{}, request)
}
