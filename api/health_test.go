package api

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	dto "github.com/prometheus/client_model/go"

	"github.com/chroniklog/chronik/api/internal/authz"
	"github.com/chroniklog/chronik/server/auth"
)

// In an enforced cluster everybody may know whether a node is ready, and only who may
// describe the cluster why not. At --ops there are no logins.
func TestReadyzTellsStrangersNoReasons(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		ops        bool
		query      string
		login      string
		right      auth.Operation
		fails      error
		status     int
		has, lacks string
	}{
		"ready":                      {status: 200, has: "ok", lacks: "raft"},
		"not ready":                  {fails: errors.New("no disk"), status: 503, has: "raft", lacks: "no disk"},
		"why, without a login":       {query: "?verbose", status: 401, lacks: "raft"},
		"why, without the right":     {query: "?verbose", login: "Bearer alice", right: auth.Alter, status: 403, has: "lacks Describe", lacks: "raft"},
		"why":                        {query: "?verbose", login: "Bearer alice", right: auth.Describe, status: 200, has: "[+]raft"},
		"why not":                    {query: "?verbose", login: "Bearer alice", right: auth.Describe, fails: errors.New("no disk"), status: 503, has: "no disk"},
		"why, where operators ask":   {ops: true, query: "?verbose", status: 200, has: "[+]raft"},
		"why not, there":             {ops: true, fails: errors.New("no disk"), status: 503, has: "no disk"},
		"why, by a wrong name of it": {query: "?VERBOSE", status: 200, lacks: "raft"},
	} {
		d := testDeps(t, &fakeBroker{draining: make(chan struct{})})
		d.Security = &fakeSecurity{permissions: map[authz.Permission]bool{{Op: tc.right, On: auth.Cluster}: true}}
		d.Ready = func() []Check { return []Check{{Name: "raft", Err: tc.fails}} }
		h := New(d)
		if tc.ops {
			h = NewOps(d)
		}
		r := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "http://localhost/readyz"+tc.query, http.NoBody)
		r.Header.Set("Authorization", tc.login)
		w := httptest.NewRecorder()
		h.ServeHTTP(w, r)
		body := w.Body.String()
		if w.Code != tc.status || !strings.Contains(body, tc.has) || tc.lacks != "" && strings.Contains(body, tc.lacks) {
			t.Errorf("%s: %d %s", name, w.Code, body)
		}
	}
}

// slowGatherer tells when a scrape has come and lets it go when it is told to.
type slowGatherer struct{ came, leave chan struct{} }

func (g slowGatherer) Gather() ([]*dto.MetricFamily, error) {
	g.came <- struct{}{}
	<-g.leave
	return nil, nil
}

// Scrapes that pile up are turned away: they don't walk over everything for each
// other. Once those that are served have ended, the next is.
func TestScrapesAtOnce(t *testing.T) {
	d := testDeps(t, &fakeBroker{})
	g := slowGatherer{came: make(chan struct{}), leave: make(chan struct{})}
	d.Gatherer = g
	h := New(d)
	responded := make(chan int, maxScrapes)
	scrape := func() { responded <- exchange{method: "GET", path: "/metrics"}.do(t, h).Code }
	for range maxScrapes {
		go scrape()
		<-g.came
	}
	if w := (exchange{method: "GET", path: "/metrics"}).do(t, h); w.Code != http.StatusServiceUnavailable {
		t.Errorf("one scrape too many: %d %s", w.Code, w.Body)
	}
	for range maxScrapes {
		g.leave <- struct{}{}
		if code := <-responded; code != http.StatusOK {
			t.Errorf("a scrape: %d", code)
		}
	}
	go scrape()
	<-g.came
	g.leave <- struct{}{}
	if code := <-responded; code != http.StatusOK {
		t.Errorf("the next scrape: %d", code)
	}
}
