package api

import (
	"context"
	"net/http"
	"strconv"
	"strings"

	"github.com/chroniklog/chronik/server/security"
)

const logUnconfirmedNodes = "Log-Unconfirmed-Nodes"

// reportUnconfirmed has the response name the nodes that have not confirmed a security
// change. The status stays a success: the change is stored, and the body may have the
// only copy of a new password.
func reportUnconfirmed(ctx context.Context, w http.ResponseWriter) context.Context {
	return security.OnUnconfirmed(ctx, func(nodes []int32) {
		ids := make([]string, len(nodes))
		for i, node := range nodes {
			ids[i] = strconv.Itoa(int(node))
		}
		w.Header().Set(logUnconfirmedNodes, strings.Join(ids, ", "))
	})
}
