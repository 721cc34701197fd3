package api_test

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"reflect"
	"strings"
	"testing"

	"github.com/chroniklog/chronik/server/config"
	"github.com/chroniklog/chronik/server/queue"
	"github.com/chroniklog/chronik/test/servertest"
)

// startPausedHook creates a push queue that never sends a request, and returns a reader of its stored settings.
func startPausedHook(t *testing.T, push string) (queueClient, func() queue.Settings) {
	n := servertest.Start(t, servertest.WithConfig(func(c *config.Config) { c.PushAllow = []string{"127.0.0.1:1"} }))
	q := queueClient{t: t, n: n, name: "hook"}
	q.send("PUT", `{"topics":["t"],"paused":true,"where":" json.a == 1\r\n","rate_limit":{"deliveries":5,"period_ms":60000},`+
		`"push":{%s"url":"http://127.0.0.1:1/a"}}`, push).want(http.StatusCreated).
		wantFields(`"json.a == 1" {"deliveries":5,"period_ms":60000}`, "where", "rate_limit")
	return q, func() queue.Settings {
		stored, _ := n.Node().Queues().Lookup("hook")
		return stored.Settings
	}
}

func secretOf(size int) string {
	return "whsec_" + base64.StdEncoding.EncodeToString([]byte(strings.Repeat("s", size)))
}

func TestQueueControlsAreChanged(t *testing.T) {
	t.Parallel()
	q, stored := startPausedHook(t, `"headers":{" x-api-key ":" hidden ","X-Tenant":"hidden too"},`)
	before := stored()
	got := q.send("GET", "").wantFields(`["X-Api-Key","X-Tenant"]`, "push.header_names")
	q.send("PUT", "%s", got.body).want(http.StatusOK)
	if !reflect.DeepEqual(stored(), before) || strings.Contains(string(got.body), "hidden") {
		t.Fatalf("PUT of %s changed %+v to %+v", got.body, before, stored())
	}
	const kept, a = `"topics":["t"],"rate_limit":{"deliveries":7},`, `"url":"http://127.0.0.1:1/a"`
	for _, tt := range []struct{ method, body, want string }{
		{"PATCH", `{"rate_limit":{"deliveries":6}}`, `json.a == 1 &{6 1m0s} &map[X-Api-Key:hidden X-Tenant:hidden too]`},
		{"PATCH", `{"push":{"headers":{"x-tenant":null,"B":"b"}}}`, `json.a == 1 &{6 1m0s} &map[B:b X-Api-Key:hidden]`},
		{"PUT", `{` + kept + `"push":{` + a + `,"header_names":["b"],"headers":{"C":"c"}}}`, ` &{7 1s} &map[B:b C:c]`},
		{"PATCH", `{"where":"true","rate_limit":null,"push":{"url":"http://127.0.0.1:1/b","headers":{"D":"d"}}}`, `true <nil> &map[D:d]`},
		{"PUT", `{` + kept + `"push":{` + a + `}}`, ` &{7 1s} <nil>`},
		{"PATCH", `{"where":"true","push":{"headers":{"E":"e"}}}`, `true &{7 1s} &map[E:e]`},
		{"PATCH", `{"where":null,"push":{"headers":null}}`, ` &{7 1s} <nil>`},
	} {
		q.send(tt.method, "%s", tt.body).want(http.StatusOK)
		if s := stored(); fmt.Sprintf("%s %v %v", s.Where, s.RateLimit, s.Push.Headers) != tt.want {
			t.Errorf("%s %s: %q %v %v, want %s", tt.method, tt.body, s.Where, s.RateLimit, s.Push.Headers, tt.want)
		}
	}
}

func TestNewURLCannotKeepHeaders(t *testing.T) {
	t.Parallel()
	q, stored := startPausedHook(t, `"headers":{"A":"old","B":"old"},`)
	before := stored()
	const moved = `{"topics":["t"],"push":{"url":"http://127.0.0.1:1/new","header_names":["a"," b"]%s}}`
	for _, method := range []string{"PUT", "PATCH"} {
		for _, headers := range []string{"", `,"headers":{"A":"new"}`} {
			got := q.send(method, moved, headers)
			if got.want(http.StatusBadRequest); !strings.Contains(string(got.body), "send their values again") || !reflect.DeepEqual(stored(), before) {
				t.Errorf("%s %s: %s", method, headers, got.body)
			}
		}
	}
	q.send("PUT", moved, `,"headers":{"a":"new","B":null}`).want(http.StatusOK)
	if got := fmt.Sprint(stored().Push.Headers); got != "&map[A:new]" {
		t.Error(got)
	}
}

func TestQueueSuppliedSecret(t *testing.T) {
	t.Parallel()
	first, second := secretOf(25), secretOf(64)
	q, stored := startPausedHook(t, fmt.Sprintf(`"secret":%q,`, first))
	for _, tt := range []struct{ sent, current, previous string }{
		{" " + strings.TrimRight(first, "=") + "\n", first, ""}, {second, second, first}, {second, second, first},
	} {
		q.send("PATCH", `{"push":{"secret":%q}}`, tt.sent).want(http.StatusOK).wantFields("", "push.secret")
		if p := stored().Push; p.Secret != tt.current || p.PreviousSecret != tt.previous {
			t.Errorf("after %q: %+v", tt.sent, p)
		}
	}
}

func TestQueueControlsAreChecked(t *testing.T) {
	t.Parallel()
	q, stored := startPausedHook(t, "")
	before := stored()
	var many []string
	for i := range 21 {
		many = append(many, fmt.Sprintf(`"H%d":"hidden"`, i))
	}
	for body, want := range map[string]string{
		`{"where":"json.a = 1"}`:                                             "json.a == 1",
		`{"where":"offset + 1"}`:                                             "not true or false",
		`{"where":" "}`:                                                      "or null",
		`{"rate_limit":{"deliveries":1,"period":5}}`:                         "did you mean period_ms?",
		`{"rate_limit":{"deliveries":0}}`:                                    "rate_limit.deliveries is 0",
		`{"rate_limit":{"deliveries":null}}`:                                 "is required",
		`{"rate_limit":{"deliveries":1,"period_ms":999}}`:                    "rate_limit.period_ms is 999",
		`{"push":{"headers":{"a b":"hidden"}}}`:                              "is not a header name",
		`{"push":{"headers":{"A":"hidden\r\nB: b"}}}`:                        "line break",
		`{"push":{"headers":{"A":""}}}`:                                      "is empty",
		`{"push":{"headers":{"A":"hidden"," a":"hidden"}}}`:                  "twice",
		`{"push":{"headers":{"AUTHORIZATION":"hidden"}}}`:                    "push.authorization",
		`{"push":{"headers":{"webhook-id":"hidden"}}}`:                       "reserved",
		`{"push":{"headers":{"Host":"hidden"}}}`:                             "reserved",
		`{"push":{"headers":{` + strings.Join(many, ",") + `}}}`:             "at most 20",
		`{"push":{"headers":{"A":"` + strings.Repeat("hidden", 750) + `"}}}`: "at most 4500",
		`{"push":{"secret":"hidden"}}`:                                       "whsec_",
		`{"push":{"secret":"` + secretOf(23) + `"}}`:                         "24 to 64",
		`{"push":{"secret":"` + secretOf(65) + `"}}`:                         "24 to 64",
		`{"push":{"secret":"` + secretOf(32) + `","rotate_secret":true}}`:    "rotate_secret",
	} {
		a := bad(t, q.n, "PATCH /v1/queues/hook", []byte(body), asJSON)
		if text := string(a.body); a.StatusCode/100 != 4 || !strings.Contains(text, want) || strings.Contains(text, "hidden") {
			t.Errorf("%.80s: %s, want %q", body, text, want)
		}
	}
	if !reflect.DeepEqual(stored(), before) {
		t.Errorf("the settings have changed: %+v", stored())
	}
}
