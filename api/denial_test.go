package api

import (
	"context"
	"crypto/tls"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/chroniklog/chronik/server/auth"
)

// auditedGuards records denials. If open is set, it acts as a node that serves everybody.
type auditedGuards struct {
	guards
	open, everything bool
	denials          []auth.Denial
}

func (g *auditedGuards) Previewing() bool           { return g.open }
func (g *auditedGuards) LoginRequired() bool        { return !g.open }
func (g *auditedGuards) RecordDenial(d auth.Denial) { g.denials = append(g.denials, d) }

func (g *auditedGuards) HTTP(ctx context.Context, header string, from netip.Addr, state *tls.ConnectionState) (*auth.Identity, error) {
	who, err := g.guards.HTTP(ctx, header, from, state)
	if err != nil && g.open {
		return &auth.Identity{Principal: auth.Anonymous, Host: from}, nil
	}
	return who, err
}

func (g *auditedGuards) Allowed(*auth.Identity, auth.Operation, auth.Resource) bool {
	return g.open || g.everything
}

func (g *auditedGuards) AllowedQuietly(*auth.Identity, auth.Operation, auth.Resource) bool {
	return g.open || g.everything
}

func (g *auditedGuards) Granted(*auth.Identity, auth.Operation, auth.Resource) bool {
	return g.everything
}

// On every route, a denied request is recorded exactly once and a permitted one is not. An
// open node records, as served, exactly what an enforced one denies.
func TestEveryRouteRecordsItsDenials(t *testing.T) {
	t.Parallel()
	g := &auditedGuards{}
	d := testDeps(t, &fakeBroker{draining: make(chan struct{})})
	d.Security = g
	handler := New(d)
	// send returns what a request recorded, and whether it was denied.
	send := func(method, pattern, header string) ([]auth.Denial, bool) {
		r := httptest.NewRequestWithContext(t.Context(), method, "http://localhost"+examplePath(pattern), http.NoBody)
		r.Header.Set("Authorization", header)
		w := httptest.NewRecorder()
		g.denials = nil
		handler.ServeHTTP(w, r)
		return g.denials, w.Code == http.StatusUnauthorized || w.Code == http.StatusForbidden
	}
	for route, a := range routeAccess(t) {
		method, pattern, _ := strings.Cut(route, " ")
		if route == "DELETE /v1/transactions/{id}" { // its handler checks this, since the id is not alice's
			a.permission = permission{auth.Write, auth.TransactionalID}
		}
		var lacks auth.Reason
		switch {
		case a.admin:
			lacks = auth.ReasonAdmin
		case a.op != 0:
			lacks = auth.ReasonACL
		}
		for _, c := range []struct {
			header     string
			everything bool
			want       auth.Reason
		}{
			{"", false, auth.ReasonLogin}, {"Bearer wrong", false, auth.ReasonCredentials},
			{"Bearer alice", false, lacks}, {"Bearer alice", true, ""},
		} {
			if a.public {
				c.want = ""
			}
			for _, g.open = range []bool{false, true} {
				if g.everything, g.roles = c.everything, nil; c.everything {
					g.roles = []string{auth.AdminRole}
				}
				got, denied := send(method, pattern, c.header)
				got = slices.DeleteFunc(got, func(d auth.Denial) bool { return d.Reason == auth.ReasonFiltered && g.open && !c.everything })
				served := g.open && !a.strict
				switch {
				case denied != (c.want != "" && !served):
					t.Errorf("%s %s, %+v, open %v: denied is %v", method, pattern, c, g.open, denied)
				case c.want == "" && len(got) == 0:
				case len(got) != 1 || got[0].Reason != c.want || got[0].Served != served,
					got[0].Protocol != "http" || !got[0].Who.Host.IsValid(),
					c.want == auth.ReasonACL && (got[0].Operation != a.op || got[0].Resource.Type != a.on),
					!served && !strings.HasSuffix(got[0].Request, " "+pattern):
					t.Errorf("%s %s, %+v, open %v: recorded %+v", method, pattern, c, g.open, got)
				}
			}
		}
	}
}
