package web

import (
	"net/http"
	"os"
	"regexp"
	"strings"
	"testing"
)

func TestManualIsServed(t *testing.T) {
	for target, want := range map[string]struct{ mediaType, text string }{
		"/manual/":                           {"text/html", "The Chronik manual"},
		"/manual/guides/TUTORIAL.html":       {"text/html", `<h1 id="tutorial">`},
		"/manual/guides/TUTORIAL.md":         {"text/plain", "# Tutorial\n"},
		"/manual/project/CHANGELOG.html":     {"text/html", "Needs attention"},
		"/manual/guides/console/records.png": {"image/png", "PNG"},
		"/llms.txt":                          {"text/plain", "- [Tutorial](/manual/guides/TUTORIAL.md): "},
	} {
		w := ask(t, "GET", target)
		if w.Code != 200 || !strings.HasPrefix(w.Header().Get("Content-Type"), want.mediaType) || !strings.Contains(w.Body.String(), want.text) {
			t.Errorf("GET %s: %d, %s, want %s with %q", target, w.Code, w.Header().Get("Content-Type"), want.mediaType, want.text)
		}
		if got := w.Header().Get("Content-Security-Policy"); got != manualPolicy {
			t.Errorf("GET %s has the policy %q", target, got)
		}
	}
	for _, target := range []string{"/manuals", "/manual/missing.html", "/manual/../go.mod", "/docs/no page.md", "/manual/guides"} {
		if sharedConsole().Has(target) {
			t.Errorf("%s exists", target)
		}
	}
}

func TestOnlyItsOwnPathsRenderTheManual(t *testing.T) {
	c := New()
	c.manual = func() map[string]*file { t.Error("the manual was rendered"); return nil }
	for _, target := range []string{"/", "/assets/app.js", "/docs", "/v1/missing"} {
		c.Has(target)
	}
}

// checkOpens fails unless a URL leads to a page that has the URL's anchor.
func checkOpens(t *testing.T, target string) {
	t.Helper()
	page, anchor, _ := strings.Cut(target, "#")
	w := ask(t, "GET", page)
	if w.Code == http.StatusFound {
		w = ask(t, "GET", w.Header().Get("Location"))
	}
	if w.Code != 200 || !strings.Contains(w.Body.String(), "<h1") || anchor != "" && !strings.Contains(w.Body.String(), ` id="`+anchor+`"`) {
		t.Errorf("%s leads to no page or no anchor: status %d", target, w.Code)
	}
}

// The help texts, log messages, alerts, chart and sample settings of the releases name these paths.
func TestPathsOfReleasesLeadToAPage(t *testing.T) {
	printed, err := os.ReadFile("testdata/released-paths.txt")
	if err != nil {
		t.Fatal(err)
	}
	for target := range strings.FieldsSeq(string(printed)) {
		checkOpens(t, "/docs/"+target)
	}
	for _, target := range []string{"/manual", "/manual/guides/QUEUES", "/manual/docs/guides/QUEUES.md"} {
		checkOpens(t, target)
	}
}

func TestLinksToTheManualLeadToAPage(t *testing.T) {
	var console strings.Builder
	for _, text := range sources(t) {
		console.WriteString(text)
	}
	alerts, err := os.ReadFile("../deploy/prometheus/alerts.yml")
	if err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct{ text, pattern, prefix string }{
		{console.String(), `'(\w+/[A-Z-]+\.html)'`, manualPrefix},
		{console.String(), `["'](Chronik[A-Z]\w+)["']`, manualPrefix + "OPERATIONS.html#"},
		{string(alerts), `runbook_url: 'https://chroniklog.github.io/chronik/(.+)'`, manualPrefix},
		{string(alerts), `runbook: '(.+)'`, "/"},
	} {
		found := regexp.MustCompile(tt.pattern).FindAllStringSubmatch(tt.text, -1)
		if len(found) < 5 {
			t.Errorf("only %d links match %s", len(found), tt.pattern)
		}
		for _, match := range found {
			if strings.HasSuffix(tt.prefix, "#") {
				match[1] = strings.ToLower(match[1])
			}
			checkOpens(t, tt.prefix+match[1])
		}
	}
}
