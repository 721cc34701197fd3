package api

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"
)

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
