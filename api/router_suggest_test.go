package api

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"

	"github.com/chroniklog/chronik/api/internal/problem"
)

func detailOf(t *testing.T, h http.Handler, method, path, body string) string {
	t.Helper()
	w := exchange{method: method, path: path, body: body, bad: true}.do(t, h)
	var p problem.Problem
	if err := json.Unmarshal(w.Body.Bytes(), &p); err != nil {
		t.Fatalf("%s %s: %d %s: %v", method, path, w.Code, w.Body, err)
	}
	return p.Detail
}

func TestWrongPathsNameTheRoute(t *testing.T) {
	h := New(testDeps(t, &fakeBroker{}))
	for path, want := range map[string]string{
		"/topics": "/v1/topics", "/v1/topic": "/v1/topics", "/v1/topics/": "/v1/topics", "/api/v1/topics": "/v1/topics",
		"/v2/topics": "/v1/topics", "//v1/topics": "/v1/topics", "/v1/Topics": "/v1/topics", "/v1/consumers": "/v1/groups",
		"/healthz": "/readyz", "/v1/metrics": "/metrics", "/swagger.json": "/openapi.json",
		"/topics/t/records":      "/v1/topics/{topic}/records",
		"/v1/topic/t/record":     "/v1/topics/{topic}/records",
		"/v1/topics/t/messages":  "/v1/topics/{topic}/records",
		"/v1/topics/t/batch":     "/v1/topics/{topic}/batches",
		"/v1/topics/t/configs":   "",
		"/v1/topics/t/offsets":   "/v1/topics/{topic}/partitions/{partition}/offsets",
		"/v1/topics/t/records/7": "/v1/topics/{topic}/partitions/{partition}/records/{offset}",
		"/v1/zebras":             "", "/v1": "", "/v1/" + strings.Repeat("a/", 500): "",
	} {
		detail := detailOf(t, h, "GET", path, "")
		_, got, _ := strings.Cut(detail, "did you mean ")
		got, _, _ = strings.Cut(got, "?")
		// Released clients match the prefix.
		if got != want || !strings.HasPrefix(detail, "no operation has the path ") {
			t.Errorf("%s: %s; want %q", path, detail, want)
		}
	}
}

func TestMistakesNameTheRemedy(t *testing.T) {
	h := New(testDeps(t, &fakeBroker{}))
	for _, tc := range []struct{ method, path, body, want string }{
		{"POST", "/v1/topics/t", `{}`, "POST to /v1/topics/{topic}/records"},
		{"GET", "/v1/topics/t/batches", "", "GET /v1/topics/{topic}/records"},
		{"DELETE", "/v1/topics/t/records", "", "DELETE /v1/topics/{topic}/partitions/{partition}/records"},
		{"POST", "/v1/topics/t/keys/k", `{}`, "use PUT"},
		{"GET", "/v1/groups/g/poll", "", "--json BODY"},
		{"POST", "/v1/records", `{}`, "add -G"},
		{"DELETE", "/v1/topics/t/config", "", "config; a topic's configs are read with GET and changed with PATCH"},
		{"GET", "/v1/topics/t/configs", "", "changed with PATCH /v1/topics/{topic}"},
		{"DELETE", "/v1/topics/t/", "", "/v1/topics/t/; /openapi.json lists"},
		{"DELETE", "/v1/consumers/c", "", "/v1/consumers/c; /openapi.json lists"},
		{"GET", "/v1/topics/t/records?timeout_ms=5000", "", "did you mean wait? It takes seconds"},
		{"POST", "/v1/groups/g/poll", `{"timeout":5}`, "did you mean wait_ms? It takes milliseconds"},

		{"GET", "/v1/topics/t/records?limt=1", "", "did you mean limit?"},
		{"GET", "/v1/topics/t/records?maxBytes=1", "", "did you mean max_bytes?"},
		{"GET", "/v1/topics/t/records?count=1", "", "did you mean limit?"},
		{"GET", "/v1/topics/t/records?filter=a", "", "did you mean where?"},
		{"GET", "/v1/topics?filter=a", "", "did you mean prefix?"},
		{"GET", "/v1/topics?zebra=1", "", "the known ones are limit, page_token, prefix"},
		{"GET", "/v1/topics/t/records?group=g", "", "POST /v1/groups/{group}/poll"},
		{"GET", "/v1/topics/t/records?from=beginning", "", "write earliest"},
		{"GET", "/v1/topics/t/records?from=END", "", "write latest"},
		{"GET", "/v1/topics/t/records?where=json.ship-to==1", "", `json["ship-to"]==1`},

		{"POST", "/v1/topics", `name=t&partitions=3`, "form-encoded"},
		{"POST", "/v1/topics", `{'name':'t'}`, "double quotes"},
		{"POST", "/v1/topics", `{name:t}`, "double quotes"},
		{"POST", "/v1/topics", `'{name:t}'`, "--json @FILE"},
		{"POST", "/v1/topics", `{"topic":"t"}`, "did you mean name?"},
		{"POST", "/v1/topics", `{"name":"t","replicationFactor":1}`, "did you mean replication_factor?"},
		{"POST", "/v1/topics", `{"zebra":1}`, "the known ones are configs, name,"},
		{"POST", "/v1/topics", `{"name":"t","partitions":"3"}`, "remove the quotes"},
		{"POST", "/v1/topics", `{"name":"t","retention.ms":"1"}`, `{"configs":{"retention.ms":"…"}}`},
		{"PATCH", "/v1/topics/t", `{"cleanup.policy":"compact"}`, `{"configs":{"cleanup.policy":"…"}}`},
		{"POST", "/v1/groups/g/poll", `{"topics":"t"}`, "put it in brackets"},
	} {
		if detail := detailOf(t, h, tc.method, tc.path, tc.body); !strings.Contains(detail, tc.want) {
			t.Errorf("%s %s %s: %s; want %s", tc.method, tc.path, tc.body, detail, tc.want)
		}
	}
}

func TestSecurityRoutesOfAnOpenNodeNameTheFlag(t *testing.T) {
	h := New(testDeps(t, &fakeBroker{}))
	routes := 0
	for route, a := range routeAccess(t) {
		method, path, _ := strings.Cut(examplePath(route), " ")
		if !a.Strict || method == http.MethodHead {
			continue
		}
		routes++
		if detail := detailOf(t, h, method, path, ""); !strings.Contains(detail, "--secret-file") {
			t.Errorf("%s: %s", route, detail)
		}
	}
	if routes == 0 {
		t.Error("no route needs authentication")
	}
}
