package browser

import (
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server/backup"
	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/test/servertest"
)

func TestTailContinuesAfterARewind(t *testing.T) {
	browser(t)
	old, restored, dir := servertest.Start(t, withCachedAssets()), servertest.Start(t), filepath.Join(t.TempDir(), "backup")
	var current atomic.Pointer[servertest.Node]
	current.Store(old)
	proxy := httptest.NewServer(&httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) {
		target, _ := url.Parse(current.Load().URL)
		r.SetURL(target)
	}})
	t.Cleanup(proxy.Close)
	api, err := client.New(proxy.URL)
	if err != nil {
		t.Fatal(err)
	}
	defer api.Close()
	o := backup.Options{Parallel: 1, Now: time.Now}
	s := &site{tab: openTab(t, proxy.URL), cluster: &servertest.Cluster{Nodes: []*servertest.Node{old}}}
	s.call("PUT", "/v1/topics/live", "{}")
	s.show("topics/live?tail=1")
	s.awaitState("live")
	s.write("live", 0, 0, 2)
	if _, err := backup.Take(t.Context(), api, dir, o); err != nil {
		t.Fatal(err)
	}
	s.write("live", 0, 2, 5)
	s.awaitSeen(5)
	s.press("■ Stop")
	current.Store(restored)
	s.cluster.Nodes[0] = restored
	api, err = client.New(restored.URL)
	if err == nil {
		defer api.Close()
		_, err = backup.Restore(t.Context(), api, dir, o)
	}
	if err != nil {
		t.Fatal(err)
	}
	s.write("live", 0, 10, 14)
	s.press("Resume")
	s.awaitSeen(9)
	s.awaitText("Offsets 2 to 4 were lost")
	s.awaitRows("0/5", "0/0", 6)
}
