package api

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chroniklog/chronik/api/gen"
	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/security"
)

// guards is a Security with one user, who has some rights, each on everything of
// a type.
type guards struct {
	securityAdmin
	providerSecurity
	rights map[permission]bool
	roles  []string
}

func (g *guards) HTTP(_ context.Context, header string, from netip.Addr, _ *tls.ConnectionState) (*auth.Identity, error) {
	if header != "Bearer alice" {
		return nil, security.ErrUnauthenticated
	}
	return &auth.Identity{Principal: "User:alice", Roles: g.roles, Host: from}, nil
}

func (g *guards) Current(who *auth.Identity) *auth.Identity { return who }
func (g *guards) Version() uint64                           { return 1 }
func (g *guards) Watch(func()) (cancel func())              { return func() {} }
func (g *guards) Accounts() *auth.Accounts {
	a, _ := auth.NewAccounts(1, nil) // nothing to read
	a.Policy.Enforced = true
	return a
}

func (g *guards) Allowed(_ *auth.Identity, op auth.Operation, on auth.Resource) bool {
	return g.rights[permission{op: op, on: on.Type}]
}

func (g *guards) AllowedQuietly(who *auth.Identity, op auth.Operation, on auth.Resource) bool {
	return g.Allowed(who, op, on)
}

func (g *guards) Granted(who *auth.Identity, op auth.Operation, on auth.Resource) bool {
	return g.Allowed(who, op, on)
}

func (g *guards) Throttle(*auth.Identity, string, string, int) time.Duration { return 0 }
func (g *guards) Allowance(*auth.Identity, string, string) int               { return 0 }

// A browser shows its user's certificate to a page that has rebound its name to this
// node, too. Programs, and who logs in, may use any name.
func TestReboundNamesHaveNoCertificates(t *testing.T) {
	t.Parallel()
	d := testDeps(t, &fakeBroker{draining: make(chan struct{})})
	d.Security = &guards{}
	handler := New(d)
	for _, c := range []struct {
		header, value string
		refused       bool
	}{
		{"Sec-Fetch-Site", "same-origin", true}, {"User-Agent", "Mozilla/5.0", true}, {"User-Agent", "curl/8", false},
		{"Authorization", "Bearer alice", false},
	} {
		r := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "https://evil.example/v1/cluster", http.NoBody)
		r.TLS.PeerCertificates = []*x509.Certificate{{}}
		r.Header.Set(c.header, c.value)
		if c.header == "Authorization" {
			r.Header.Set("Sec-Fetch-Site", "same-origin")
		}
		w := httptest.NewRecorder()
		handler.ServeHTTP(w, r)
		if got := strings.Contains(w.Body.String(), problem.CodeHostNotAllowed); got != c.refused {
			t.Errorf("%s: %s: refused %v: %s", c.header, c.value, got, w.Body)
		}
	}
}

// Pages of allowed origins may read every header that openapi.yaml describes.
func TestPagesMayReadHeaders(t *testing.T) {
	t.Parallel()
	d := testDeps(t, &fakeBroker{draining: make(chan struct{})})
	d.AllowedOrigins = []string{"https://app.example.com"}
	r := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "http://localhost/livez", http.NoBody)
	r.Header.Set("Origin", d.AllowedOrigins[0])
	w := httptest.NewRecorder()
	New(d).ServeHTTP(w, r)
	shown := strings.Split(w.Header().Get("Access-Control-Expose-Headers"), ", ")
	var spec any
	if err := json.Unmarshal(gen.Spec, &spec); err != nil {
		t.Fatal(err)
	}
	var look func(any)
	look = func(v any) {
		switch v := v.(type) {
		case []any:
			for _, e := range v {
				look(e)
			}
		case map[string]any:
			headers, _ := v["headers"].(map[string]any)
			for name := range headers {
				if v["description"] != nil && strings.ToLower(name) != name && name != "Cache-Control" && !slices.Contains(shown, name) {
					t.Errorf("pages can't read %s", name)
				}
			}
			for _, e := range v {
				look(e)
			}
		}
	}
	look(spec)
	if len(shown) < 10 {
		t.Errorf("pages can read %v", shown)
	}
}

// Every route has a row in the table, refuses who has not logged in, refuses who
// lacks its right, and lets pass who has just that.
func TestEveryRouteAsksWhoCalls(t *testing.T) {
	t.Parallel()
	g := &guards{}
	d := testDeps(t, &fakeBroker{draining: make(chan struct{})})
	d.Security = g
	handler := New(d)
	refused := func(route, header string) string {
		method, pattern, _ := strings.Cut(route, " ")
		r := httptest.NewRequestWithContext(t.Context(), method, "http://localhost"+examplePath(pattern), http.NoBody)
		r.Header.Set("Authorization", header)
		w := httptest.NewRecorder()
		handler.ServeHTTP(w, r)
		if code := w.Header().Get("Content-Type"); !strings.Contains(code, "problem") {
			return ""
		}
		for _, code := range []string{problem.CodeUnauthenticated, problem.CodeForbidden} {
			if strings.Contains(w.Body.String(), `"code":"`+code+`"`) {
				return code
			}
		}
		return ""
	}
	for route, a := range routeAccess(t) {
		if strings.HasPrefix(route, "HEAD ") { // no body has the code
			continue
		}
		if a.public {
			if got := refused(route, ""); got != "" {
				t.Errorf("%s is open, and answers %s", route, got)
			}
			continue
		}
		g.rights, g.roles = nil, nil
		if got := refused(route, ""); got != problem.CodeUnauthenticated {
			t.Errorf("%s without a login: %q", route, got)
		}
		if a.admin || a.op != 0 {
			if got := refused(route, "Bearer alice"); got != problem.CodeForbidden {
				t.Errorf("%s without a right: %q", route, got)
			}
		}
		if a.admin {
			g.roles = []string{auth.AdminRole}
		}
		g.rights = map[permission]bool{a.permission: true}
		if got := refused(route, "Bearer alice"); got != "" && a.note == "" {
			t.Errorf("%s with just its right: %q", route, got)
		}
	}
}
