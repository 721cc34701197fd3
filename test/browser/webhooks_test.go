package browser

import (
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/chroniklog/chronik/server/config"
	"github.com/chroniklog/chronik/test/servertest"
	"github.com/chroniklog/chronik/test/wait"
)

// webhookEndpoint fails refunds with an HTML page at every path but /v2, where it records the bodies of all jobs.
type webhookEndpoint struct {
	*httptest.Server

	mu      sync.Mutex
	bodies  []string
	failed  int
	headers http.Header // of the latest request
}

func (e *webhookEndpoint) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	e.mu.Lock()
	defer e.mu.Unlock()
	e.headers = r.Header
	switch {
	case r.Header.Get("Log-Test") != "":
		_, _ = io.WriteString(w, "tested \u202e"+hostileHTML)
	case r.URL.Path == "/v2":
		e.bodies = append(e.bodies, string(body))
	case strings.Contains(string(body), "refund"):
		e.failed++
		w.Header().Set("Content-Type", "text/html")
		w.WriteHeader(http.StatusUnprocessableEntity)
		_, _ = io.WriteString(w, "<h1>Refunds have moved to /v2</h1>"+hostileHTML)
	}
}

func (e *webhookEndpoint) received() ([]string, http.Header) {
	e.mu.Lock()
	defer e.mu.Unlock()
	return slices.Clone(e.bodies), e.headers
}

// An operator creates a webhook queue, finds a failed webhook, reads the endpoint's error, corrects the URL and
// resends that one record.
func TestBrowserWebhooks(t *testing.T) {
	t.Parallel()
	e := new(webhookEndpoint)
	e.Server = httptest.NewServer(e)
	t.Cleanup(e.Close)
	s := startOperator(t, servertest.WithConfig(func(c *config.Config) { c.PushAllow = []string{e.Listener.Addr().String()} }))
	s.createWebhook(e)
	s.editWebhook(e)
	s.repairWebhook(e)
}

// requireNoSecrets fails if text, the URL or the browser's storage has a credential.
func (s *operator) requireNoSecrets(text string) {
	s.t.Helper()
	text += value[string](s.tab, `JSON.stringify([location.href, localStorage, sessionStorage])`)
	if strings.Contains(text, "hush") || strings.Contains(text, "whsec_") {
		s.t.Errorf("a credential is in %s", text)
	}
}

// testWebhook sends a test request, and returns the headers that the endpoint got.
func (s *operator) testWebhook(e *webhookEndpoint) http.Header {
	s.t.Helper()
	s.openDialog("Send a test request")
	s.press("Send")
	s.awaitAll("dialog .badge, dialog .response", "200 succeeded", `tested \u202e`+hostileHTML)
	s.inspect("test request")
	s.submit("Close")
	_, headers := e.received()
	return headers
}

func (s *operator) createWebhook(e *webhookEndpoint) {
	s.call("POST", "/v1/topics", `{"name":"orders","partitions":1}`)
	s.openDialog("New queue")
	s.click("[name=push]")
	for _, field := range [][2]string{
		{"name", "billing"}, {"topics", "orders, "}, {"where", "json.type !="}, {"url", e.URL + "/v1"},
		{"authorization", "Bearer hush-token"}, {"headers", "X-Tenant: hush:1\rX-Old: hush-2"},
		{"deliveries", "1"}, {"backoff", "soon"}, {"rate", "6000"}, {"period", "1m"},
	} {
		s.fill(field[0], field[1])
	}
	s.press("Create")
	s.awaitText("Backoff is not valid", "“soon”")
	s.shot("invalid backoff")
	s.fill("backoff", "0, 5, 30")
	s.press("Create")
	s.awaitText("Expected a duration with a unit", "“5”")
	s.fill("backoff", "None")
	s.fill("name", "..")
	// The form must scroll to an error as it appears. A frame later, a click that is aimed at a field would miss.
	s.do(chromedp.Evaluate[chromedp.Void](`new MutationObserver(() => {
		const dialog = document.querySelector("dialog");
		if (dialog?.textContent.includes("cannot be used")) window.scrolled ??= dialog.scrollTop;
	}).observe(document.body, {subtree: true, childList: true, characterData: true})`))
	s.press("Create")
	s.awaitText("The queue “..” cannot be used")
	s.awaitFrame()
	if late := value[float64](s.tab, `document.querySelector("dialog").scrollTop - window.scrolled`); late != 0 {
		s.t.Errorf("the form moved by %v pixels after the error had appeared", late)
	}
	s.fill("name", "billing")
	s.press("Create")
	s.await(`document.querySelector("dialog [role=alert]")?.innerText.includes("where")`)
	s.fill("where", `json.type != "internal"`)
	s.requireNoSecrets(s.command())
	s.inspect("new queue")
	s.press("Create")
	first := s.secret()
	s.awaitText(`json.type != "internal"`, "6,000 per minute", "X-Old, X-Tenant")

	s.openDialog("Rotate secret")
	s.press("Rotate")
	if second := s.secret(); !strings.HasPrefix(first, "whsec_") || !strings.HasPrefix(second, "whsec_") || first == second {
		s.t.Errorf("the secrets are %q and %q", first, second)
	}
	s.requireNoSecrets(s.text())
}

// editWebhook keeps the credentials that it does not touch, and a change that another user makes meanwhile.
func (s *operator) editWebhook(e *webhookEndpoint) {
	s.openDialog("Edit")
	s.await(`document.querySelector("dialog .main").disabled`)
	s.call("PATCH", "/v1/queues/billing", `{"max_locked":77}`)
	s.fill("lock", "2 minutes")
	s.fill("headers", "x-tenant\rX-New: hush-3")
	s.fill("secret", "whsec_"+base64.StdEncoding.EncodeToString([]byte(strings.Repeat("k", 24))))
	s.requireIn(s.command(), `'{"lock_ms":120000,"push":{"secret":"SECRET","headers":{"X-New":"VALUE","X-Old":null}}}'`)
	s.submit("Save")
	s.requireIn(s.call("GET", "/v1/queues/billing", ""), `"lock_ms":120000`, `"max_locked":77`)
	h := s.testWebhook(e)
	got := []string{h.Get("Authorization"), h.Get("X-Tenant"), h.Get("X-New"), h.Get("X-Old")}
	if !slices.Equal(got, []string{"Bearer hush-token", "hush:1", "hush-3", ""}) {
		s.t.Errorf("the endpoint got the headers %q", got)
	}
}

func (s *operator) repairWebhook(e *webhookEndpoint) {
	const refund = `{"type":"refund","order":%d}`
	s.call("POST", "/v1/topics/orders/records", fmt.Sprintf(refund, 0))
	s.call("POST", "/v1/topics/orders/records", fmt.Sprintf(refund, 1))
	wait.Until(s.t, "both refunds are dead and nothing else is left", func() bool {
		var q struct{ Dead, Waiting, Locked int }
		s.decode(s.call("GET", "/v1/queues/billing", ""), &q)
		idle := q.Waiting+q.Locked == 0
		if idle && q.Dead < 2 { // a failure counts only while the endpoint accepts other records
			s.call("POST", "/v1/topics/orders/records", `{"type":"sale"}`)
		}
		return idle && q.Dead == 2
	})

	s.press("Overview")
	s.press("billing")
	s.press("Attempts")
	s.await(`document.querySelector("[name=result]")`)
	s.choose("result", "failed")
	e.mu.Lock()
	failed := e.failed
	e.mu.Unlock()
	s.awaitAll("[data-attempt] .badge", slices.Repeat([]string{"422 failed"}, failed)...)
	s.inspect("attempts")
	s.press("orders/0/1")
	s.awaitAll("[data-state]", "dead")
	s.awaitText("422 failed", "<h1>Refunds have moved to /v2</h1>"+hostileHTML, `"order": 1`, "Deliveries omits")
	s.inspect("failed webhook")
	if os.Getenv(picturesEnv) != "" {
		// The picture shows the endpoint's message without the markup that tests escaping.
		s.do(chromedp.Evaluate[chromedp.Void](fmt.Sprintf(`document.querySelectorAll(".response").forEach((e) => {
			e.textContent = e.textContent.replace(%q, "");
		})`, hostileHTML)))
		s.do(chromedp.EmulateViewport(1280, 950))
		s.shotTo("../../docs/guides/console/job.png")
		s.do(chromedp.EmulateViewport(1280, 900))
	}
	job := value[string](s.tab, `location.hash.slice(2)`)

	s.press("billing")
	s.openDialog("Edit")
	s.fill("url", e.URL+"/v2")
	s.awaitText("A new URL discards the stored headers: Authorization, X-New, X-Tenant")
	s.inspect("edit queue")
	s.submit("Save")
	s.awaitText("The request succeeded with warnings", "discards the header Authorization;", "discards the header X-Tenant;")
	s.press("Dismiss")
	s.await(`!document.querySelector("[data-warnings]")`)

	s.show(job)
	s.openDialog("Resend")
	s.submit("Deliver again")
	s.awaitAll("[data-state], [data-attempt=succeeded] .badge", "accepted", "200 succeeded")
	bodies, headers := e.received()
	if !slices.Equal(bodies, []string{fmt.Sprintf(refund, 1)}) || headers.Get("Authorization")+headers.Get("X-Tenant") != "" {
		s.t.Errorf("the new URL got %q with %v", bodies, headers)
	}
	s.press("billing")
	s.awaitAll("[data-job=dead] th", "orders/0/0")

	e.Close()
	s.call("POST", "/v1/topics/orders/records", `{"type":"sale"}`)
	s.awaitText("Push delivery is failing")
	s.press("Overview")
	s.awaitAll(`[data-tile="Failing queues"] dd, [data-queue] [data-status]`, "1", "push failing")

	// The history outlasts the webhook.
	s.call("PATCH", "/v1/queues/billing", `{"push":null}`)
	s.press("billing")
	s.press("Attempts")
	s.awaitText("422 failed")
	s.show(job)
	s.awaitText("Webhook attempts", "422 failed")
}
