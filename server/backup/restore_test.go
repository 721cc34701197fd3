package backup

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/chroniklog/chronik/server/client"
)

func TestRestoreRejectsANodeThatLacksAFormat(t *testing.T) {
	entry := func(space, key, value string) client.ClusterBackup {
		return client.ClusterBackup{Entries: []client.EntryBackup{{Space: space, Key: key, Value: []byte(value)}}}
	}
	// A release is given by its minor number.
	backupsSince := map[int][]client.ClusterBackup{
		1: {{}, entry("later", "k", "v")},
		2: {{Configs: map[string]string{"log.retention.ms": "-1"}}},
		3: {entry("queues", "q", "{}"), entry("schemas", "state", "{}")},
		4: {entry("mirrors", "m", "{}"), entry("schedules", "s", "{}"), entry("queues", "q", `{"settings":{"where":"true"}}`)},
		5: {
			entry("queues", "q", `{"settings":{"timeout":1}}`), entry("queues", "q", `{"settings":{"max_age":1}}`),
			entry("queues", "q", `{"settings":{"push":{"content_type":"application/xml"}}}`),
		},
	}
	routeSince := map[string]int{"/v1/cluster/backup/known": 2, "/v1/queues": 3, "/v1/schedules": 4}
	for release := range backupsSince {
		node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			body := "{}"
			if release < routeSince[r.URL.Path] {
				w.Header().Set("Content-Type", "application/problem+json")
				w.WriteHeader(http.StatusNotFound)
				body = `{"status":404,"code":"not_found","title":"There is nothing at this path"}`
			} else if release == 5 {
				body = `{"max_format_version":8}`
			}
			_, _ = fmt.Fprint(w, body)
		}))
		defer node.Close()
		api, err := client.New(node.URL)
		if err != nil {
			t.Fatal(err)
		}
		defer api.Close()
		for since, backups := range backupsSince {
			var want error
			if release < since {
				want = ErrNewer
			}
			for i, cluster := range backups {
				r := &restoring{c: api, m: &Manifest{Cluster: cluster}}
				if err := r.checkSupport(t.Context()); !errors.Is(err, want) {
					t.Errorf("backup %d of 0.%d.0 into 0.%d.0: %v, want %v", i, since, release, err, want)
				}
			}
		}
	}
}
