package main

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
)

// By default, nginx rejects bodies above 1 MB with an HTML page.
func TestProduceSplitsWhatAProxyRejects(t *testing.T) {
	var stored atomic.Int64
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		switch {
		case r.Method == http.MethodGet:
			fmt.Fprint(w, `{"cluster_id":"c","partitions":1}`)
		case len(body) > 1000:
			http.Error(w, "<html>", http.StatusRequestEntityTooLarge)
		default:
			stored.Add(int64(strings.Count(string(body), `"value"`)))
			fmt.Fprint(w, `{"results":[{"partition":0,"offset":0}]}`)
		}
	}))
	defer proxy.Close()
	got := chronik(t, strings.Repeat(strings.Repeat("x", 100)+"\n", 50), "produce", "t", "--server", proxy.URL)
	if got.code != exitOK || stored.Load() != 50 {
		t.Errorf("%d records are stored: %+v", stored.Load(), got)
	}
	got = chronik(t, "a\n"+strings.Repeat("x", 2000), "produce", "t", "--server", proxy.URL)
	if got.code != exitFailed || !strings.Contains(got.err, "line 2") || !strings.Contains(got.err, "client_max_body_size") {
		t.Errorf("a line that is too large: %+v", got)
	}
}
