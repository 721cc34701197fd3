package api

import (
	"context"
	"crypto/tls"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"testing"

	"github.com/chroniklog/chronik/server/auth"
)

// openCluster is the Security of one node of an open cluster, at which who has logged in.
type openCluster struct {
	guards
	strict bool
	who    auth.Identity
}

func (o *openCluster) LoginRequired() bool { return o.strict }

func (o *openCluster) Accounts() *auth.Accounts {
	a, _ := auth.NewAccounts(1, nil) // nothing to read
	return a
}

func (o *openCluster) HTTP(context.Context, string, netip.Addr, *tls.ConnectionState) (*auth.Identity, error) {
	return &o.who, nil
}

func TestAdminRoutesInAnOpenCluster(t *testing.T) {
	t.Parallel()
	bob := auth.Identity{Principal: "User:bob"}
	scoped := auth.Identity{Principal: "User:alice", Roles: []string{auth.AdminRole}, Token: "id", Scope: []auth.Grant{{}}}
	for name, c := range map[string]struct {
		security openCluster
		denied   bool
	}{
		"user, lenient node":         {openCluster{who: bob}, false},
		"user, strict node":          {openCluster{who: bob, strict: true}, true},
		"scoped token, lenient node": {openCluster{who: scoped}, true},
	} {
		d := testDeps(t, &fakeBroker{draining: make(chan struct{})})
		d.Security = &c.security
		w := httptest.NewRecorder()
		// An allowed request fails on its missing body, before it reaches the broker.
		New(d).ServeHTTP(w, httptest.NewRequest(http.MethodPost, "http://localhost/v1/cluster/restore", nil))
		if denied := w.Code == http.StatusForbidden; denied != c.denied {
			t.Errorf("%s: %d %s", name, w.Code, w.Body)
		}
	}
}
