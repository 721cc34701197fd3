package client

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"sync/atomic"
)

// Renewal is told which Authorization header a node has rejected with 401. It reports
// whether the Credentials have changed since, and may wait for that. running is false
// as long as every response has been a 401.
type Renewal func(ctx context.Context, rejected string, running bool) bool

// maxRejection bounds the body of a 401 response that is inspected, in bytes.
const maxRejection = 64 << 10

// renewing repeats a request once if its credentials were replaced while it was under
// way. A long poll ends with 401 when the token that it began with expires.
type renewing struct {
	*authorized
	renewed Renewal
	running atomic.Bool
}

// RoundTrip implements http.RoundTripper.
func (r *renewing) RoundTrip(req *http.Request) (*http.Response, error) {
	resp, err := r.authorized.RoundTrip(req)
	if err != nil {
		return nil, err
	}
	if resp.StatusCode != http.StatusUnauthorized {
		r.running.Store(true)
		return resp, nil
	}
	if req.Body != nil && req.GetBody == nil {
		return resp, nil
	}
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxRejection))
	_ = resp.Body.Close()
	if err != nil {
		return nil, err
	}
	resp.Body = io.NopCloser(bytes.NewReader(body))
	var problem struct {
		Outcome string `json:"outcome"`
	}
	// An upload that is rejected halfway has stored records, which must not be sent twice.
	repeatable := req.Method == http.MethodGet || json.Unmarshal(body, &problem) == nil && problem.Outcome == "not_applied"
	if !repeatable || !r.renewed(req.Context(), resp.Request.Header.Get("Authorization"), r.running.Load()) {
		return resp, nil
	}
	again := req.Clone(req.Context())
	if req.GetBody != nil {
		if again.Body, err = req.GetBody(); err != nil {
			return nil, err
		}
	}
	return r.authorized.RoundTrip(again)
}
