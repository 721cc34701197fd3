package api

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/go-chi/chi/v5"

	"github.com/chroniklog/chronik/api/internal/request"
)

// The shortcut takes exactly what the router would route to the same handler,
// with the same topic.
func TestShortcutAgreesWithTheRouter(t *testing.T) {
	mux := chi.NewRouter()
	want := ""
	mux.Post(producePattern, func(_ http.ResponseWriter, r *http.Request) { want = "topic " + chi.URLParam(r, "topic") })
	for _, path := range []string{
		"/v1/topics/t/records", "/v1/topics/a.b-c/records", "/v1/topics/records/records", "/v1/topics//records",
		"/v1/topics/records", "/v1/topics/t/u/records", "/v1/topics/t/records/", "/v1/topics/t/partitions/0/records",
		"/v1/topics/t/record", "/v1/topics/a%20b/records", "/v1/topics/a%2Fb/records", "/v2/topics/t/records",
		"/v1/topics/t%25/records", "/v1/topics/../records", "/v1/topics/t/batches", "/", "/v1/topics/%/records",
	} {
		u := "http://localhost" + path
		r, err := http.NewRequest("POST", u, nil)
		if err != nil {
			continue // the server refuses it as well
		}
		want = ""
		mux.ServeHTTP(httptest.NewRecorder(), r)
		got := ""
		front := &shortcut{
			router: mux,
			produce: http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
				topic, err := request.PathTopic(r)
				if err != nil {
					t.Errorf("%s: %v", path, err)
				}
				got = "topic " + topic
			}),
		}
		routed := want
		want = ""
		front.ServeHTTP(httptest.NewRecorder(), r)
		if got == "" {
			got = want // the router was asked
		}
		if got != routed {
			t.Errorf("%s: %q, the router says %q", path, got, routed)
		}
	}
}

// routeAccess maps each route, as "METHOD pattern", to its access. Each GET route is also there as HEAD.
func routeAccess(t *testing.T) map[string]access {
	s, all := newServer(testDeps(t, &fakeBroker{})), make(map[string]access)
	for _, rt := range append(s.routes(), s.opsRoutes()...) {
		if pattern, ok := strings.CutPrefix(rt.name, "GET "); ok {
			all["HEAD "+pattern] = rt.access
		} else if a, ok := all[rt.name]; ok && a != rt.access {
			t.Errorf("%s has two different permissions", rt.name)
		}
		all[rt.name] = rt.access
	}
	return all
}

// examplePath fills in the parameters of a route's pattern.
func examplePath(pattern string) string {
	return strings.NewReplacer("{topic}", "t", "{partition}", "0", "{offset}", "0", "{node}", "1", "{", "", "}", "").Replace(pattern)
}
