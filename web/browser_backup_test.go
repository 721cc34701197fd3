package web_test

import (
	"net/http"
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

	store.Intercept(func(w http.ResponseWriter, _ *http.Request, _ http.Handler) { s3test.Fail(w, 403, "AccessDenied", "") })
	s.call("POST", "/v1/topics", `{"name":"t"}`)
	s.await(`document.querySelector('[data-backup-error]')?.innerText.includes('/<img>/')`)
	s.checkAccessibility("backup")
	s.shot("backup")
}
