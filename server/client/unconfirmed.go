package client

import (
	"context"
	"net/http"
	"strconv"
	"strings"
)

type unconfirmedKey struct{}

// OnUnconfirmed returns a context for requests. If one changes users, tokens, ACLs, quotas
// or the security state, report is called for each node that has not confirmed the change.
// Such a node may still accept what was revoked. The request itself succeeds.
func OnUnconfirmed(ctx context.Context, report func(node int32)) context.Context {
	return context.WithValue(ctx, unconfirmedKey{}, report)
}

func reportUnconfirmed(ctx context.Context, resp *http.Response) {
	for _, line := range resp.Header["Log-Unconfirmed-Nodes"] {
		report, ok := ctx.Value(unconfirmedKey{}).(func(int32))
		if !ok {
			return
		}
		for id := range strings.SplitSeq(line, ",") {
			if node, err := strconv.ParseInt(strings.TrimSpace(id), 10, 32); err == nil {
				report(int32(node))
			}
		}
	}
}
