package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/chroniklog/chronik/test/servertest"
)

func TestConsumeContinuesAfterARewind(t *testing.T) {
	t.Parallel()
	old, restored, dir := servertest.Start(t), servertest.Start(t), filepath.Join(t.TempDir(), "backup")
	for _, step := range []struct {
		n        *servertest.Node
		in, args string
	}{
		{old, "a\n", "produce t"}, {old, "", "cluster backup " + dir}, {old, "lost\n", "produce t"},
		{restored, "", "cluster restore " + dir}, {restored, "b\nc\n", "produce t"},
	} {
		if res := chronik(t, step.in, append(strings.Fields(step.args), "--server", step.n.URL)...); res.code != exitOK {
			t.Fatalf("%s: %+v", step.args, res)
		}
	}
	for _, flags := range []string{"", "--where true", "--where true --partition 0"} {
		var reads atomic.Int32
		proxy := httptest.NewServer(&httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) {
			n := restored
			if r.In.Method == http.MethodGet && strings.HasSuffix(r.In.URL.Path, "/records") && reads.Add(1) == 1 {
				n = old
				if q := r.In.URL.Query(); flags == "" && q.Has("wait") {
					t.Errorf("the first fetch would miss a rewind during its wait: %v", q)
				}
				if r.Out.URL.Query().Has("follow") { // so that the stream ends after the lost record
					r.Out.URL.RawQuery = strings.Replace(r.Out.URL.RawQuery, "limit=4", "limit=2", 1)
				}
			}
			target, _ := url.Parse(n.URL)
			r.SetURL(target)
		}})
		defer proxy.Close()
		res := chronik(t, "", strings.Fields(fmt.Sprint("consume t --from earliest --follow -n 4 --server ", proxy.URL, " ", flags))...)
		if res.out != "a\nlost\nb\nc\n" || !strings.Contains(res.err, "t/0 was rewound: offsets 1 to 1") {
			t.Errorf("%q: %+v", flags, res)
		}
	}
}
