package main

import (
	"encoding/base64"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	standardwebhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"

	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/test/wait"
)

func TestWebhookCommands(t *testing.T) {
	secret := "whsec_" + base64.StdEncoding.EncodeToString([]byte(strings.Repeat("k", 24)))
	verifier, err := standardwebhooks.NewWebhook(secret)
	if err != nil {
		t.Fatal(err)
	}
	var lastHeader atomic.Pointer[http.Header]
	endpoint := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		if err := verifier.Verify(body, r.Header); err != nil {
			t.Errorf("the request is not signed with the supplied secret: %v", err)
		}
		if lastHeader.Store(&r.Header); r.Header.Get("X-Debug") != "" {
			http.Error(w, strings.Repeat("-", excerptLength)+"\x1b[31mno debugging", http.StatusUnprocessableEntity)
		}
	}))
	defer endpoint.Close()
	withRestartableNode(t, endpoint.Listener.Addr().String())
	headers := filepath.Join(t.TempDir(), "headers")
	if err := os.WriteFile(headers, []byte("\ufeffx-api-key:  abc:def \r\n\r\nX-Debug: enabled\r\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	must(t, "order\n", "produce", "orders")
	if out := must(t, secret+" \r\n", "queue", "create", "q", "-t", "orders", "--paused", "--push-url", endpoint.URL,
		"--push-secret-file", "-", "--push-header", "X-Tenant: acme, inc", "--push-header-file", headers); out != "" {
		t.Errorf("create prints %q", out)
	}
	shows(t, "queue describe q", "push headers X-Api-Key,X-Debug,X-Tenant")
	expectCommand(t, exitFailed, "queue test q", "422", `\x1b[31mno debugging`, "the test request failed")

	must(t, "", "queue", "alter", "q", "--no-push-header", "x-debug", "--push-header", "X-Url=a:b=c", "--resume")
	attempts := func(args string) []client.Attempt {
		return jsonLines[client.Attempt](t, strings.Fields("queue attempts q "+args)...)
	}
	wait.Until(t, "both attempts", func() bool { return len(attempts("")) == 2 })
	if h := lastHeader.Load(); h.Get("X-Tenant") != "acme, inc" || h.Get("X-Api-Key") != "abc:def" || h.Get("X-Url") != "a:b=c" {
		t.Errorf("headers: %v", h)
	}
	for args, status := range map[string]int{"--failed": 422, "--succeeded": 200, "--limit 1": 200, "orders/0/0": 200} {
		if got := attempts(args); len(got) != 1 || got[0].Status != status {
			t.Errorf("attempts %s: %+v", args, got)
		}
	}
	shows(t, "queue attempts q", "orders/0/0 1 succeeded 200", "test - failed 422", "---...")
	shows(t, "queue test q", "result succeeded status 200")
}

func TestQueueFilterAndRateLimitFlags(t *testing.T) {
	withNode(t)
	must(t, "{\"n\":1}\n{\"n\":2}\n", "produce", "jobs")
	must(t, "", "queue", "create", "q", "-t", "jobs", "--where", "json.n > 1", "--rate-limit", "6000/m")
	shows(t, "queue describe q", "where json.n > 1 rate limit 6000/1m TOPIC")
	shows(t, "queue job q jobs/0/0", "state skipped")
	refused(t, "nosuch", "queue", "alter", "q", "--where", "nosuch > 1")
	must(t, "", "queue", "alter", "q", "--rate-limit", "5")
	shows(t, "queue describe q", "where json.n > 1 rate limit 5/1s")
	must(t, "", "queue", "alter", "q", "--no-where", "--no-rate-limit")
	if q := describeQueue(t, "q"); q.Where != "" || q.RateLimit != nil {
		t.Errorf("%+v", q)
	}
}

func TestQueueShowsAFailingFilter(t *testing.T) {
	withHandler(t, func(w http.ResponseWriter, r *http.Request) {
		response := `{"name":"q","where":"json.typo > 1","filter_error":"json has no\u001b typo"}`
		if r.URL.Path == "/v1/queues" {
			response = `{"queues":[` + response + `]}`
		}
		_, _ = io.WriteString(w, response)
	})
	shows(t, "queue describe q", "status filter failing", `filter error "json has no\x1b typo"`)
	shows(t, "queue list", "filter failing")
}
