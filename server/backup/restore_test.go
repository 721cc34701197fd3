package backup

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/chroniklog/chronik/server/client"
)

func TestDefaultsAreNotRestoredThroughTheFirstRelease(t *testing.T) {
	defaults := map[string]string{"log.retention.ms": "-1"}
	for _, c := range []struct {
		release string
		configs map[string]string
		want    error
	}{
		{"b56cab4", defaults, ErrNewer},
		{"b56cab4", nil, nil},
		{"227633b", defaults, nil},
	} {
		node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			if c.release == "b56cab4" {
				w.Header().Set("Content-Type", "application/problem+json")
				w.WriteHeader(http.StatusNotFound)
				_, _ = w.Write([]byte(`{"status":404,"code":"not_found","title":"There is nothing at this path"}`))
				return
			}
			_, _ = w.Write([]byte(`{}`))
		}))
		defer node.Close()
		api, err := client.New(node.URL)
		if err != nil {
			t.Fatal(err)
		}
		defer api.Close()
		r := &restoring{c: api, m: &Manifest{Cluster: client.ClusterBackup{Configs: c.configs}}}
		if err := r.checkRelease(t.Context()); !errors.Is(err, c.want) {
			t.Errorf("%s with %v: %v, want %v", c.release, c.configs, err, c.want)
		}
	}
}
