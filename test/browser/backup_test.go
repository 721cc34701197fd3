package browser

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server/config"
	"github.com/chroniklog/chronik/test/s3test"
	"github.com/chroniklog/chronik/test/servertest"
)

func TestBrowserBackup(t *testing.T) {
	t.Parallel()
	browser(t) // skip before a cluster is started
	store := s3test.Start(t)
	c := servertest.StartCluster(t, 1, servertest.WithConfig(func(c *config.Config) {
		c.ObjectStore, c.RestorePointInterval = store.URL("<img>"), 100*time.Millisecond
	}))
	s := &site{tab: openTab(t, c.Nodes[0].URL), cluster: c}
	s.call("POST", "/v1/storage/points", `{}`)
	s.show("")
	s.await(`document.querySelector('[data-tile="Object store"] dd')?.innerText === 'healthy'`)
	s.await(`document.querySelector('[data-tile="Last restore point"] dd').innerText.endsWith(' ago')`)

	s.call("POST", "/v1/storage/points", `{}`)
	for key := range store.Objects() {
		if strings.Contains(key, "/points/0000000001-") {
			store.Set(key, []byte("damaged"))
		}
	}
	s.call("POST", "/v1/storage/verify", `{}`)
	s.await(`/1 to 1.*<img>/s.test(document.querySelector('[data-damage]')?.innerText)`)
	s.await(`document.querySelector('[data-tile="Verified point"] dd').innerText.endsWith(' ago')`)
	s.checkAccessibility("backup damage")
	s.shot("backup-damage")
	s.call("POST", "/v1/storage/confirm", `{"change":"loss"}`)

	s.call("POST", "/v1/topics", `{"name":"orders","configs":{"remote.storage.enable":"true"}}`)
	s.call("POST", "/v1/topics/orders/records", `{}`)
	s.call("POST", "/v1/storage/points", `{}`)
	s.show("topics")
	s.await(`/^[1-9]\d* B$/.test(document.querySelector('[data-topic="orders"] [data-of="Remote size"]')?.textContent)`)
	s.checkAccessibility("tiered topics")
	s.shot("tiered-topics")
	s.show("topics/orders/partitions")
	s.await(`/^[1-9]\d* B$/.test(document.querySelector('[data-remote]')?.textContent)`)
	s.shot("tiered-partitions")
	s.show("")
	store.Intercept(func(w http.ResponseWriter, r *http.Request, next http.Handler) {
		if strings.Contains(r.URL.Path, "/logs/") {
			s3test.Fail(w, 403, "AccessDenied", "")
		} else {
			next.ServeHTTP(w, r)
		}
	})
	s.call("POST", "/v1/topics/copy/restore", `{"source":"orders"}`)
	s.await(`/waiting.*0 of 1.*<img>/s.test(document.querySelector('[data-restore="copy"]')?.innerText)`)

	store.Intercept(func(w http.ResponseWriter, _ *http.Request, _ http.Handler) { s3test.Fail(w, 403, "AccessDenied", "") })
	s.call("POST", "/v1/topics", `{"name":"t"}`)
	s.await(`document.querySelector('[data-backup-error]')?.innerText.includes('/<img>/')`)
	s.checkAccessibility("backup")
	s.shot("backup")
}
