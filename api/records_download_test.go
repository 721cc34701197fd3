package api_test

import (
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/chroniklog/chronik/test/servertest"
)

// The console's form gets the file that its login may read, and is no way around
// rights, origins or the routes for files.
func TestDownload(t *testing.T) {
	t.Parallel()
	n := servertest.Start(t, servertest.WithSecret(t), servertest.WithEnforced())
	admin := header{"Authorization", n.Administrator()}
	call(t, n, "POST /v1/topics", []byte(`{"name":"orders"}`), asJSON, admin).want(201)
	call(t, n, "POST /v1/topics/orders/records", []byte("hello"), admin).want(201)
	login := func(as string) string {
		var made struct{ Token string }
		call(t, n, "POST /v1/login", nil, header{"Authorization", as}).decode(&made)
		return made.Token
	}
	full, little := login(admin[1]), login(n.Login("little"))
	const records = "/v1/topics/orders/partitions/0/records"
	form := func(path, login string) []byte {
		return []byte(url.Values{"path": {path}, "login": {login}, "name": {"orders-0.ndjson"}}.Encode())
	}
	// The console's own path is none of the API: openapi.yaml does not have it.
	browser := &servertest.Node{URL: n.URL, Client: &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}}
	page := func(what string, body []byte, headers ...header) answer {
		return roundTrip(t, browser, request(t, n, what, body, headers...))
	}
	typed := header{"Content-Type", "application/x-www-form-urlencoded"}
	for name, tc := range map[string]struct {
		body    []byte
		more    header
		status  int
		content string
	}{
		"an export":         {form(records+"?offset=0&format=ndjson", full), typed, 200, `"value":"hello"`},
		"a value":           {form(records+"/0", full), header{"Sec-Fetch-Site", "same-origin"}, 200, "hello"},
		"without the right": {form(records+"?offset=0", little), typed, 403, "lacks Read"},
		"a wrong login":     {form(records+"?offset=0", full+"x"), typed, 401, "invalid_credentials"},
		"no login":          {form(records+"?offset=0", ""), typed, 400, "bad_request"},
		"another route":     {form("/v1/cluster/backup", full), typed, 400, "bad_request"},
		"another host":      {form("http://127.0.0.1:1"+records, full), typed, 400, "bad_request"},
		"itself":            {form("/download", full), typed, 400, "bad_request"},
		"a long form":       {form(records+"?offset="+strings.Repeat("0", 20<<10), full), typed, 400, "at most"},
		"another site":      {form(records+"?offset=0", full), header{"Sec-Fetch-Site", "cross-site"}, 403, "cross_origin"},
	} {
		got := page("POST /download", tc.body, typed, tc.more)
		if got.StatusCode != tc.status || !strings.Contains(string(got.body), tc.content) {
			t.Errorf("%s: %d %s", name, got.StatusCode, got.body)
		}
		if to := got.Header.Get("Content-Disposition"); tc.status != 403 && !strings.HasPrefix(to, "attachment") {
			t.Errorf("%s: shown as a page: %q", name, to)
		}
		if to := got.Header.Get("Content-Disposition"); tc.status == 200 && !strings.HasSuffix(to, "filename=orders-0.ndjson") {
			t.Errorf("%s: the file is called %q", name, to)
		}
	}
	page("GET /download", nil, admin).problem(http.StatusMethodNotAllowed, "method_not_allowed")
}
