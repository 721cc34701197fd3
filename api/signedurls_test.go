package api

import (
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"
)

type groupsWithSecret struct{ Groups }

func (groupsWithSecret) Secret() []byte { return []byte("the secret of the cluster") }

// expiringWriter moves the clock when a stream sends its records.
type expiringWriter struct {
	*httptest.ResponseRecorder
	clock *clock
}

func (w expiringWriter) Flush() { w.clock.advance(time.Millisecond) }

// lateBody takes two hours.
type lateBody struct{ clock *clock }

func (b lateBody) Read(p []byte) (int, error) {
	b.clock.advance(2 * time.Hour)
	return copy(p, "1"), io.EOF
}

// Package servertest gives every node a Security, so only this test covers a node without one.
func TestSignedURLWithoutSecurity(t *testing.T) {
	t.Parallel()
	b, c := newLogBroker(t), newClock()
	b.add("t", 1)
	b.fill("t", 1, 10, 100)
	h := testHandler(t, b, func(d *Deps) { d.Groups, d.Now, d.Limits.Heartbeat = groupsWithSecret{}, c.now, 40*time.Millisecond })
	post := func(path string, body io.Reader) *httptest.ResponseRecorder {
		r, w := httptest.NewRequest(http.MethodPost, "http://localhost"+path, body), httptest.NewRecorder()
		r.Header.Set("Content-Type", "application/json")
		h.ServeHTTP(w, r)
		return w
	}
	sign := func(operation string) (signed signedURLJSON) {
		w := post("/v1/signed-urls", strings.NewReader(`{"topic":"t","operation":"`+operation+`"}`))
		if err := json.Unmarshal(w.Body.Bytes(), &signed); err != nil || !signed.ExpiresAt.Equal(c.now().Add(time.Hour)) {
			t.Fatalf("%s: %v", w.Body, err)
		}
		return signed
	}
	if w := post(sign("write").Path, lateBody{c}); w.Code != http.StatusUnauthorized {
		t.Errorf("a body that ends after the URL has expired gets %d", w.Code)
	}

	signed := sign("follow")
	c.advance(time.Hour - time.Millisecond)
	w := httptest.NewRecorder()
	h.ServeHTTP(expiringWriter{w, c}, get(signed.Path))
	if body := w.Body.String(); !strings.Contains(body, `"offset":0`) || !strings.Contains(body, "the signed URL expired") {
		t.Errorf("the stream: %s", body)
	}
	w = httptest.NewRecorder()
	if h.ServeHTTP(w, get(signed.Path)); w.Code != http.StatusUnauthorized {
		t.Errorf("an expired URL gets %d", w.Code)
	}
}

// EventSource reconnects only after a 200, and a page sees only responses with CORS headers.
func TestStartingNodeKeepsSignedStreamsRetrying(t *testing.T) {
	t.Parallel()
	s := NewStarting(func() error { return errors.New("two nodes are missing") })
	s.wait = time.Millisecond
	for query, status := range map[string]int{"signature=x&format=messages": 200, "signature=x": 503, "format=messages": 503} {
		w := httptest.NewRecorder()
		s.ServeHTTP(w, get("/v1/topics/t/records?"+query))
		if w.Code != status || !strings.Contains(w.Body.String(), "not_ready") || status == 200 && w.Header().Get("Access-Control-Allow-Origin") != "*" {
			t.Errorf("%s: %d %v %s", query, w.Code, w.Header(), w.Body)
		}
	}
}
