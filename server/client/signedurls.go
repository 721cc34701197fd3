package client

import (
	"context"
	"net/http"
	"strings"
	"time"
)

// SignedURLSpec says what a signed URL allows. A nil field sets no restriction.
type SignedURLSpec struct {
	Topic     string  `json:"topic"`
	Operation string  `json:"operation,omitempty"` // read (the default), follow, get_key or write
	Partition *int32  `json:"partition,omitempty"`
	Key       *string `json:"key,omitempty"`
	Where     *string `json:"where,omitempty"`
	Schema    string  `json:"schema,omitempty"`             // encodes written values: latest or a version
	Seconds   int64   `json:"expires_in_seconds,omitempty"` // default: an hour
	// KeepHeaders are the request headers that a write stores in its record. The pointer keeps the struct comparable.
	KeepHeaders *[]string `json:"keep_headers,omitempty"`
	// IdempotencyHeader is the request header by which writes are deduplicated.
	IdempotencyHeader string `json:"idempotency_header,omitempty"`
}

// SignedURL allows one kind of request without credentials.
type SignedURL struct {
	URL       string    `json:"url"`
	Path      string    `json:"path"` // with the query; valid at every node
	ExpiresAt time.Time `json:"expires_at"`
}

// SignURL returns a signed URL with the client's current address.
func (c *Client) SignURL(ctx context.Context, spec SignedURLSpec) (SignedURL, error) {
	u, err := callFor[SignedURL](ctx, c, http.MethodPost, Path("signed-urls"), spec)
	if err == nil { // a proxy may have hidden this address from the node
		u.URL = strings.TrimSuffix(c.Server(), "/") + u.Path
	}
	return u, err
}
