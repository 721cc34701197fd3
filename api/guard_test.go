package api

import (
	"context"
	"crypto/tls"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/chroniklog/chronik/api/middleware"
	"github.com/chroniklog/chronik/server/auth"
)

// acquainted is a Security that knows its one user already.
type acquainted struct {
	guards
	who auth.Identity
}

func (a *acquainted) HTTP(context.Context, string, netip.Addr, *tls.ConnectionState) (*auth.Identity, error) {
	return &a.who, nil
}

// measured is a page that calls f.
type measured func(http.ResponseWriter)

func (measured) Has(path string) bool                               { return path == "/page" }
func (f measured) ServeHTTP(w http.ResponseWriter, _ *http.Request) { f(w) }

// To judge a request that writes a record allocates nothing: it is what most requests
// are.
func TestGuardAllocatesNothing(t *testing.T) {
	d := testDeps(t, &fakeBroker{draining: make(chan struct{})})
	d.Security = &acquainted{
		guards: guards{rights: map[permission]bool{{op: auth.Write, on: auth.Topic}: true}}, who: auth.Identity{Principal: "User:alice"},
	}
	judge := newServer(d).guard(onTopic(auth.Write))
	r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "http://localhost/v1/topics/t/records", http.NoBody)
	r.Header.Set("Authorization", "Basic YWxpY2U6cGFzc3dvcmQ=")
	var n float64
	d.Console = measured(func(w http.ResponseWriter) { // behind the chain, which makes what keeps the identity
		n = testing.AllocsPerRun(1000, func() {
			if err := judge(w, r); err != nil {
				t.Error(err)
			}
		})
		if middleware.Identity(w) == nil {
			t.Error("nobody knows who asked")
		}
	})
	d.Registry = prometheus.NewRegistry()
	New(d).ServeHTTP(httptest.NewRecorder(), httptest.NewRequestWithContext(t.Context(), http.MethodGet, "http://localhost/page", http.NoBody))
	if n != 0 {
		t.Errorf("%v allocations", n)
	}
}
