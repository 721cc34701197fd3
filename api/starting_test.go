package api

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"
)

// A node that starts says that it lives, and why it is not ready; everything
// else waits for it.
func TestStarting(t *testing.T) {
	s := NewStarting(func() error { return errors.New("two nodes are missing") })
	ask := func(ctx context.Context, path string) *httptest.ResponseRecorder {
		w := httptest.NewRecorder()
		s.ServeHTTP(w, httptest.NewRequestWithContext(ctx, "GET", path, nil))
		return w
	}
	if w := ask(t.Context(), "/livez"); w.Code != http.StatusOK {
		t.Errorf("/livez: %d", w.Code)
	}
	refused := func(path string) {
		t.Helper()
		w := ask(t.Context(), path)
		if w.Code != http.StatusServiceUnavailable || w.Header().Get("Retry-After") == "" ||
			!strings.Contains(w.Body.String(), "two nodes are missing") {
			t.Errorf("%s: %d %s", path, w.Code, w.Body)
		}
	}
	refused("/readyz")
	s.wait = time.Millisecond
	refused("/v1/topics")

	s.wait = time.Hour
	left, leave := context.WithCancel(t.Context())
	leave()
	ask(left, "/v1/topics")
	responded := make(chan *httptest.ResponseRecorder)
	go func() { responded <- ask(t.Context(), "/v1/topics") }()
	s.Ready(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusTeapot) }))
	for _, w := range []*httptest.ResponseRecorder{<-responded, ask(t.Context(), "/livez")} {
		if w.Code != http.StatusTeapot {
			t.Errorf("once it is ready: %d", w.Code)
		}
	}
}

func TestStartingNodeServesOnlyReadsOfLocalData(t *testing.T) {
	s := NewStarting(func() error { return errors.New("no controller") })
	s.wait = 0
	s.ServeLocal(func() http.Handler { return http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}) })
	for _, c := range []struct {
		method, path string
		want         int
	}{
		{http.MethodGet, "/v1/cluster/backup/known", http.StatusOK},
		{http.MethodGet, "/v1/topics/t/partitions/0/copy", http.StatusOK},
		{http.MethodPost, "/v1/topics/t/partitions/0/copy", http.StatusServiceUnavailable},
		{http.MethodPost, "/v1/topics/t/records", http.StatusServiceUnavailable},
		{http.MethodGet, "/v1/topics/t/keys/copy", http.StatusServiceUnavailable},
		{http.MethodGet, "/v1/cluster/backup", http.StatusServiceUnavailable},
		{http.MethodGet, "/readyz", http.StatusServiceUnavailable},
	} {
		w := httptest.NewRecorder()
		if s.ServeHTTP(w, httptest.NewRequest(c.method, c.path, nil)); w.Code != c.want {
			t.Errorf("%s %s: %d, want %d", c.method, c.path, w.Code, c.want)
		}
	}
}
