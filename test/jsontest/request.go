package jsontest

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"mime"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
)

// maxBody limits the bodies that are re-encoded. Larger ones test size limits or load.
const maxBody = 32 << 10

// Reencoder reformats the bodies of a test's requests. It is safe for concurrent use.
type Reencoder struct {
	name     string
	requests atomic.Int64 // so that a retry is formatted differently
}

// NewReencoder returns a Reencoder that is seeded with the test's name.
func NewReencoder(t testing.TB) *Reencoder { return &Reencoder{name: t.Name()} }

// Request returns the request to send instead of r. Its JSON or NDJSON body has the same
// meaning and stores the same bytes. Invalid JSON, compressed bodies, streams (no GetBody)
// and bodies that are a record's value are not changed.
func (e *Reencoder) Request(r *http.Request) (*http.Request, error) {
	media, _, _ := mime.ParseMediaType(r.Header.Get("Content-Type"))
	lines := media == "application/x-ndjson" || media == "application/ndjson" || media == "application/jsonl"
	if !lines && media != "application/json" && media != "application/merge-patch+json" || isValue(r) ||
		r.GetBody == nil || r.ContentLength <= 0 || r.ContentLength > maxBody || r.Header.Get("Content-Encoding") != "" {
		return r, nil
	}
	body, err := io.ReadAll(r.Body)
	if err := errors.Join(err, r.Body.Close()); err != nil {
		return nil, err
	}
	parts := [][]byte{body}
	if lines {
		parts = bytes.Split(body, []byte("\n"))
	}
	f := formatter{Rand: seeded(fmt.Sprint(e.name, e.requests.Add(1), len(body))), oneLine: lines, records: true}
	for i := range parts {
		parts[i] = f.document(parts[i])
	}
	body = bytes.Join(parts, []byte("\n"))
	out := r.Clone(r.Context())
	out.Body, out.ContentLength = io.NopCloser(bytes.NewReader(body)), int64(len(body))
	out.GetBody = func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(body)), nil }
	return out, nil
}

// isValue reports whether the route stores the whole body as a record's value.
func isValue(r *http.Request) bool {
	rest, ok := strings.CutPrefix(r.URL.EscapedPath(), "/v1/topics/")
	_, rest, _ = strings.Cut(rest, "/")
	return ok && (strings.HasSuffix(rest, "records") || strings.HasPrefix(rest, "keys"))
}
