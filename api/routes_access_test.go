package api

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"io"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.yaml.in/yaml/v3"

	"github.com/chroniklog/chronik/api/internal/authz"
	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/middleware"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/security"
)

// fakeSecurity is a Security with one user. Each of its permissions applies to all resources of a type.
type fakeSecurity struct {
	securityAdmin
	providerSecurity
	permissions map[authz.Permission]bool
	roles       []string
}

func (g *fakeSecurity) HTTP(_ context.Context, header string, from netip.Addr, _ *tls.ConnectionState) (*auth.Identity, error) {
	if header != "Bearer alice" {
		return nil, security.ErrUnauthenticated
	}
	return &auth.Identity{Principal: "User:alice", Roles: g.roles, Host: from}, nil
}

func (g *fakeSecurity) Current(who *auth.Identity) *auth.Identity { return who }
func (g *fakeSecurity) Version() uint64                           { return 1 }
func (g *fakeSecurity) Watch(func()) (cancel func())              { return func() {} }
func (g *fakeSecurity) Accounts() *auth.Accounts {
	a, _ := auth.NewAccounts(1, nil) // nothing to read
	a.Policy.Enforced = true
	return a
}

func (g *fakeSecurity) Allowed(_ *auth.Identity, op auth.Operation, on auth.Resource) bool {
	return g.permissions[authz.Permission{Op: op, On: on.Type}]
}

func (g *fakeSecurity) AllowedQuietly(who *auth.Identity, op auth.Operation, on auth.Resource) bool {
	return g.Allowed(who, op, on)
}

func (g *fakeSecurity) Granted(who *auth.Identity, op auth.Operation, on auth.Resource) bool {
	return g.Allowed(who, op, on)
}

func (g *fakeSecurity) Throttle(*auth.Identity, string, string, int) time.Duration { return 0 }
func (g *fakeSecurity) Allowance(*auth.Identity, string, string) int               { return 0 }

// A browser shows its user's certificate to a page that has rebound its name to this
// node, too. Programs, and who logs in, may use any name.
func TestReboundNamesHaveNoCertificates(t *testing.T) {
	t.Parallel()
	d := testDeps(t, &fakeBroker{draining: make(chan struct{})})
	d.Security = &fakeSecurity{}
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
	walkYAML(servedSpec(t), func(n *yaml.Node) {
		headers := lookup(n, "headers")
		if headers == nil || lookup(n, "description") == nil {
			return
		}
		for i := 0; i < len(headers.Content); i += 2 {
			if name := headers.Content[i].Value; strings.ToLower(name) != name && name != "Cache-Control" && !slices.Contains(shown, name) {
				t.Errorf("pages can't read %s", name)
			}
		}
	})
	if len(shown) < 10 {
		t.Errorf("pages can read %v", shown)
	}
}

// Every route has a row in the table, refuses who has not logged in, refuses who
// lacks its right, and lets pass who has just that.
//
//test:quick
func TestEveryRouteAsksWhoCalls(t *testing.T) {
	t.Parallel()
	g := &fakeSecurity{}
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
		if a.Public {
			if got := refused(route, ""); got != "" {
				t.Errorf("%s is open, and answers %s", route, got)
			}
			continue
		}
		g.permissions, g.roles = nil, nil
		if got := refused(route, ""); got != problem.CodeUnauthenticated {
			t.Errorf("%s without a login: %q", route, got)
		}
		if a.Admin || a.Op != 0 {
			if got := refused(route, "Bearer alice"); got != problem.CodeForbidden {
				t.Errorf("%s without a right: %q", route, got)
			}
		}
		if a.Admin {
			g.roles = []string{auth.AdminRole}
		}
		g.permissions = map[authz.Permission]bool{a.Permission: true}
		if got := refused(route, "Bearer alice"); got != "" && a.Note == "" {
			t.Errorf("%s with just its right: %q", route, got)
		}
	}
}

// measured is a page that calls f.
type measured func(http.ResponseWriter)

func (measured) Has(path string) bool                               { return path == "/page" }
func (f measured) ServeHTTP(w http.ResponseWriter, _ *http.Request) { f(w) }

// Authorizing a single-record write, the most frequent request, allocates nothing.
func TestGuardAllocatesNothing(t *testing.T) {
	d := testDeps(t, &fakeBroker{draining: make(chan struct{})})
	d.Security = &openCluster{
		fakeSecurity: fakeSecurity{permissions: map[authz.Permission]bool{{Op: auth.Write, On: auth.Topic}: true}},
		who:          auth.Identity{Principal: "User:alice"},
	}
	guard := newServer(d).authz.Guard(authz.OnTopic(auth.Write))
	r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "http://localhost/v1/topics/t/records", http.NoBody)
	r.Header.Set("Authorization", "Basic YWxpY2U6cGFzc3dvcmQ=")
	var n float64
	d.Console = measured(func(w http.ResponseWriter) { // behind the chain, which makes what keeps the identity
		n = testing.AllocsPerRun(1000, func() {
			if err := guard(w, r); err != nil {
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

// openCluster is the Security of one node of an open cluster, at which who has logged in.
type openCluster struct {
	fakeSecurity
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

// auditedGuards records denials. If open is set, it acts as a node that serves everybody.
type auditedGuards struct {
	fakeSecurity
	open, everything bool
	denials          []auth.Denial
}

func (g *auditedGuards) Previewing() bool           { return g.open }
func (g *auditedGuards) LoginRequired() bool        { return !g.open }
func (g *auditedGuards) RecordDenial(d auth.Denial) { g.denials = append(g.denials, d) }

func (g *auditedGuards) HTTP(ctx context.Context, header string, from netip.Addr, state *tls.ConnectionState) (*auth.Identity, error) {
	who, err := g.fakeSecurity.HTTP(ctx, header, from, state)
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
//
//test:quick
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
			a.Permission = authz.Permission{Op: auth.Write, On: auth.TransactionalID}
		}
		var lacks auth.Reason
		switch {
		case a.Admin:
			lacks = auth.ReasonAdmin
		case a.Op != 0:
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
			if a.Public {
				c.want = ""
			}
			for _, g.open = range []bool{false, true} {
				if g.everything, g.roles = c.everything, nil; c.everything {
					g.roles = []string{auth.AdminRole}
				}
				got, denied := send(method, pattern, c.header)
				got = slices.DeleteFunc(got, func(d auth.Denial) bool { return d.Reason == auth.ReasonFiltered && g.open && !c.everything })
				served := g.open && !a.Strict
				switch {
				case denied != (c.want != "" && !served):
					t.Errorf("%s %s, %+v, open %v: denied is %v", method, pattern, c, g.open, denied)
				case c.want == "" && len(got) == 0:
				case len(got) != 1 || got[0].Reason != c.want || got[0].Served != served,
					got[0].Protocol != "http" || !got[0].Who.Host.IsValid(),
					c.want == auth.ReasonACL && (got[0].Operation != a.Op || got[0].Resource.Type != a.On),
					!served && !strings.HasSuffix(got[0].Request, " "+pattern):
					t.Errorf("%s %s, %+v, open %v: recorded %+v", method, pattern, c, g.open, got)
				}
			}
		}
	}
}

// expiringSecurity has a user with every permission, whose credentials expire when now reaches expiresMs.
type expiringSecurity struct {
	auditedGuards
	now       time.Time
	expiresMs int64
}

func (g *expiringSecurity) HTTP(context.Context, string, netip.Addr, *tls.ConnectionState) (*auth.Identity, error) {
	return &auth.Identity{Principal: "User:alice", ExpiresMs: g.expiresMs}, nil
}

func (g *expiringSecurity) Current(who *auth.Identity) *auth.Identity {
	if g.now.UnixMilli() >= who.ExpiresMs {
		return nil
	}
	return who
}

// onRead is the end of a body, which calls a function first.
type onRead func()

func (f onRead) Read([]byte) (int, error) {
	f()
	return 0, io.EOF
}

// An expiry does not change the version of the security data.
func TestCredentialsExpireDuringABody(t *testing.T) {
	t.Parallel()
	g := &expiringSecurity{auditedGuards: auditedGuards{everything: true}, now: time.UnixMilli(1000), expiresMs: 2000}
	d := testDeps(t, &fakeBroker{draining: make(chan struct{})})
	d.Security, d.Now = g, func() time.Time { return g.now }
	body := io.MultiReader(strings.NewReader(`{"name":"t"}`), onRead(func() { g.now = time.UnixMilli(g.expiresMs) }))
	r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "http://localhost/v1/topics", body)
	r.Header.Set("Content-Type", "application/json")
	w := httptest.NewRecorder()
	New(d).ServeHTTP(w, r)
	if !strings.Contains(w.Body.String(), problem.CodeCredentialsExpired) || len(g.denials) != 1 || g.denials[0].Reason != auth.ReasonRevoked {
		t.Errorf("%d %s, recorded %+v", w.Code, w.Body, g.denials)
	}
}

// BenchmarkAuthorizedBody is the cost of a route's guard, including its check after the body.
func BenchmarkAuthorizedBody(b *testing.B) {
	d := testDeps(b, &fakeBroker{draining: make(chan struct{})})
	d.Security = &openCluster{
		fakeSecurity: fakeSecurity{permissions: map[authz.Permission]bool{{Op: auth.Write, On: auth.Topic}: true}},
		who:          auth.Identity{Principal: "User:alice"},
	}
	s, buf := newServer(d), make([]byte, 100)
	chain := s.newChain(d, nil)
	spec := middleware.Spec{Method: http.MethodPost, Pattern: producePattern, MaxBody: 100, Allow: s.authz.Guard(authz.OnTopic(auth.Write))}
	h := chain.Wrap(chain.Route(spec, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if _, err := r.Body.Read(buf); err != nil {
			b.Fatal(err)
		}
	})), opsPath)
	text := strings.Repeat("x", len(buf))
	body, w := strings.NewReader(text), &discard{h: http.Header{}}
	r := httptest.NewRequest(http.MethodPost, "http://localhost/v1/topics/t/records", body)
	b.ReportAllocs()
	for b.Loop() {
		body.Reset(text)
		h.ServeHTTP(w, r)
	}
}
