package client

import (
	"context"
	"net/http"
	"strings"
)

// asOf is the header that says which rewinds an offset reflects.
const asOf = "Log-As-Of"

// asOfKey is the context key of the header asOf of a conditional write and all its retries.
type asOfKey struct{}

// withAsOf makes a condition fail if its record is lost in a rewind that no response has shown yet.
func (c *Client) withAsOf(ctx context.Context) context.Context {
	if ctx.Value(asOfKey{}) != nil {
		return ctx
	}
	c.nodes.mu.Lock()
	defer c.nodes.mu.Unlock()
	return context.WithValue(ctx, asOfKey{}, c.nodes.asOf)
}

func (n *nodes) noteAsOf(req *http.Request, resp *http.Response) {
	id := headerOffset(resp.Header, asOf, 0)
	if resp.StatusCode < http.StatusMultipleChoices && strings.Contains(req.URL.Path, "/v1/") {
		id = max(id, 1) // before every rewind
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.asOf = max(n.asOf, id)
}
