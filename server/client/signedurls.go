package client

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"time"
	"unicode/utf8"
)

// SignedURLSpec says what a signed URL allows. A nil field sets no restriction.
type SignedURLSpec struct {
	Topic     string  `json:"topic"`
	Operation string  `json:"operation,omitempty"` // read (the default), follow, get_key, write, get_job, read_stream or write_stream
	Partition *int32  `json:"partition,omitempty"`
	Key       *string `json:"key,omitempty"`
	Where     *string `json:"where,omitempty"`
	Schema    string  `json:"schema,omitempty"`             // encodes written values: latest or a version
	Seconds   int64   `json:"expires_in_seconds,omitempty"` // default: an hour
	// KeepHeaders are the request headers that a write stores in its record. The pointer keeps the struct comparable.
	KeepHeaders *[]string `json:"keep_headers,omitempty"`
	// IdempotencyHeader is the request header by which writes are deduplicated.
	IdempotencyHeader string `json:"idempotency_header,omitempty"`
	// SuccessStatus is the HTTP status of every successful write: 200, 201, 202 or 204.
	SuccessStatus int `json:"success_status,omitempty"`
	// Queue and Offset name the job of get_job, together with Topic and Partition.
	Queue  string `json:"queue,omitempty"`
	Offset *int64 `json:"offset,omitempty"`
}

// SignedURL allows one kind of request without credentials.
type SignedURL struct {
	URL       string    `json:"url"`
	Path      string    `json:"path"` // with the query; valid at every node
	ExpiresAt time.Time `json:"expires_at"`
	// Warnings say, for example, that the URL expires earlier than requested. The pointer keeps the struct comparable.
	Warnings *[]string `json:"warnings,omitempty"`
}

// SignURL returns a signed URL with the client's current address.
func (c *Client) SignURL(ctx context.Context, spec SignedURLSpec) (SignedURL, error) {
	for _, text := range []*string{spec.Key, spec.Where} {
		if text != nil && !utf8.ValidString(*text) { // JSON would replace the bytes, so the URL would be for other records
			return SignedURL{}, fmt.Errorf("%w: the key and the filter of a signed URL must be UTF-8, got %q", ErrArgument, *text)
		}
	}
	u, err := callFor[SignedURL](ctx, c, http.MethodPost, Path("signed-urls"), spec)
	if err == nil { // a proxy may have hidden this address from the node
		u.URL = strings.TrimSuffix(c.Server(), "/") + u.Path
	}
	return u, err
}
