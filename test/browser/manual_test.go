package browser

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"sync"
	"testing"

	"github.com/chromedp/cdproto/page"
	"github.com/chromedp/chromedp"

	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/test/servertest"
)

// TestBrowserManual reads the manual of a node that requires authentication, without logging in.
// The tab fails the test if a page requests a missing file or another host.
func TestBrowserManual(t *testing.T) {
	t.Parallel()
	browser(t) // skip before a node is started
	n := servertest.Start(t, servertest.WithSecret(t), servertest.WithEnforced())
	p := openTab(t, n.URL)

	p.do(chromedp.Navigate(n.URL + "/manual"))
	p.checkManualPage("home page")
	p.searchManual("offset_conflict")
	p.checkAccessibility("search results")
	p.followFirstResult("/manual/reference/ERRORS.html#offset_conflict")
	p.await(`document.querySelector("tr:target").cells[0].textContent === "offset_conflict"`)
	p.checkManualPage("errors")
	p.checkNamesAreFound()

	anonymous, err := client.New(n.URL)
	if err != nil {
		t.Fatal(err)
	}
	_, err = anonymous.Topic(t.Context(), "a")
	problem, ok := errors.AsType[*client.Problem](err)
	if !ok {
		t.Fatalf("a request without credentials returned %v", err)
	}
	p.do(chromedp.Navigate(n.URL + problem.DocURL))
	p.await(`document.querySelector("tr:target").cells[0].textContent === ` + quoted(problem.Code))

	p.do(chromedp.Navigate(n.URL + "/docs/guides/CONSOLE.md"))
	p.await(`document.images.length > 3 && [...document.images].every((image) => image.naturalWidth > 0)`)
	p.checkManualPage("console")

	p.do(chromedp.Navigate(n.URL + "/manual/guides/TUTORIAL.html"))
	p.checkManualPage("tutorial")
	p.checkCopy()
}

// TestBrowserManualFromADirectory searches the site of a release archive, which no server serves.
func TestBrowserManualFromADirectory(t *testing.T) {
	t.Parallel()
	browser(t)
	dir := t.TempDir()
	write := exec.CommandContext(t.Context(), "go", "run", "./web/internal/writemanual", dir)
	write.Dir = "../.."
	if out, err := write.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	p := openTab(t, "")
	p.do(chromedp.Navigate("file://" + dir + "/manual/guides/QUEUES.html"))
	p.searchManual("--data-dir")
	p.followFirstResult("/manual/reference/SETTINGS.html#--data-dir")
}

func (p *tab) searchManual(query string) {
	p.t.Helper()
	p.strike("/")
	p.await(`document.activeElement.type === "search"`)
	p.do(chromedp.KeyEvent(query))
	p.await(`document.querySelector(".results strong")?.textContent.startsWith(` + quoted(query) + `)`)
}

func (p *tab) followFirstResult(url string) {
	p.t.Helper()
	ctx, cancel := p.within()
	defer cancel()
	loaded := make(chan struct{})
	done := sync.OnceFunc(func() { close(loaded) })
	err := chromedp.Listen(ctx, func(event any) {
		if _, ok := event.(*page.EventLoadEventFired); ok {
			done()
		}
	})
	if err != nil {
		p.t.Fatal(err)
	}
	p.do(chromedp.KeyEvent("\r"))
	select {
	case <-loaded:
	case <-ctx.Done():
		p.t.Fatal("Enter opened no page")
	}
	p.await(`location.href.endsWith(` + quoted(url) + `)`)
}

// checkManualPage checks the layout on a phone, and the accessibility in both themes.
func (p *tab) checkManualPage(name string) {
	p.t.Helper()
	p.resize(375)
	if width := value[int](p, `document.documentElement.scrollWidth`); width > 375 {
		p.t.Errorf("%s is %d wide on a phone", name, width)
	}
	if value[bool](p, `[...document.querySelectorAll("tr:target td")].some((cell) => cell.getBoundingClientRect().right > innerWidth)`) {
		p.t.Errorf("%s: a part of the linked row is outside of a phone's screen", name)
	}
	p.shot("phone " + name)
	p.resize(1280)
	p.clickOn(".theme")
	p.await(`getComputedStyle(document.documentElement).colorScheme === "light"`)
	p.checkAccessibility(name)
	p.shot(name)
	p.clickOn(".theme")
	p.await(`getComputedStyle(document.documentElement).colorScheme === "dark"`)
	p.runAxe("dark "+name, `runOnly: ["color-contrast", "link-in-text-block"]`)
	p.shot("dark " + name)
	p.clickOn(".theme")
}

// checkNamesAreFound searches for every error code, node flag, topic config, metric and alert, and for other spellings.
func (p *tab) checkNamesAreFound() {
	p.t.Helper()
	want := map[string]string{ // the first result, as a pattern, by query
		`"code":"unknown_topic",`:              "ERRORS.html#unknown_topic",
		" Unknown_Topic ":                      "ERRORS.html#unknown_topic",
		"CHRONIK_DATA_DIR":                     "SETTINGS.html#--data-dir",
		"--data-dir=/var/lib/chronik":          "SETTINGS.html#--data-dir",
		"--max-deliveries":                     "CLI.html#chronik-queue-create",
		`chronik_append_bytes_total{kind="a"}`: "METRICS.html#chronik_append_bytes_total",
		"chronik_http_request_seconds_bucket":  "METRICS.html#chronik_http_request_seconds",
		"CHRONIK_AUTO_CREATE_TOPICS":           "SETTINGS.html#--auto-create-topics",
		"--no-auto-create-topics":              "SETTINGS.html#--auto-create-topics",
		"data-dir":                             "SETTINGS.html#--data-dir",
		`chronik: unknown topic: "nope" (unknown_topic; trace 2631)`:                         "ERRORS.html#unknown_topic",
		`{"type":"/openapi.json#/components/x-problems/offset_conflict","current_offset":1}`: "ERRORS.html#offset_conflict",
		`alertname="ChronikDiskFull"`:                                                        "OPERATIONS.html#chronikdiskfull",
		"rate(chronik_append_bytes_total[5m])":                                               "METRICS.html#chronik_append_bytes_total",
		"docs/operations/PROXIES.md":                                                         "PROXIES.html#.*",
		"backup":                                                                             "operations/BACKUP.html#.*",
		"queue":                                                                              "guides/QUEUES.html#.*",
		"topic":                                                                              "guides/TOPICS.html#.*",
		"standby":                                                                            "operations/STANDBY.html#.*",
		"acl":                                                                                "ACCESS-CONTROL.html#.*",
		"gdpr":                                                                               "ERASURE.html#.*",
		"integration test":                                                                   "TESTING-APPLICATIONS.html#.*",
		"group.protocol=classic":                                                             "KAFKA.html#kafka-streams",
		`{"code":"forbidden"}`:                                                               "ERRORS.html#forbidden",
		"chronik: log in first (unauthenticated; trace 2631)": "ERRORS.html#unauthenticated",
		"chronik produce --key":                               "CLI.html#chronik-produce",
		"chronik serve --http":                                "SETTINGS.html#--http",
		"how do I create a topic":                             "TOPICS.html#create-a-topic",
		"forgot password":                                     "CREDENTIAL-RECOVERY.html#.*",
		"data-dir=/var/lib/x":                                 "SETTINGS.html#--data-dir",
		"--data-d":                                            "SETTINGS.html#--data-dir",
		"sso":                                                 "IDENTITY-PROVIDERS.html#.*",
		"create topic":                                        "TOPICS.html#create-a-topic",
		"docs/README.md":                                      "manual/index.html#.*",
		"docs/examples/README.md":                             "examples/README.html#.*",
		"docs/OPERATIONS.md#chronikdiskfull":                  "OPERATIONS.html#chronikdiskfull",
		"erasing a customer":                                  "ERASURE.html#erase-a-customer",
	}
	for _, source := range []struct{ file, pattern, result string }{
		{"reference/ERRORS", "(?m)^\\| `(\\w+)` \\| \\d{3} \\|", "ERRORS.html#%s"},
		{"reference/SETTINGS", "(?m)^\\| `(--[\\w-]+)", "(SETTINGS|CLI).html#%s"},
		{"reference/TOPIC-CONFIGS", "(?m)^\\| `(\\w+\\.[\\w.]+)` \\| [a-z]+ \\|", "TOPIC-CONFIGS.html#%s"},
		{"reference/METRICS", "(?m)^\\| `(chronik_\\w+)`", "METRICS.html#%s"},
		{"OPERATIONS", `(?m)^### (Chronik\w+)$`, "OPERATIONS.html#%s"},
	} {
		text, err := os.ReadFile("../../docs/" + source.file + ".md")
		names := regexp.MustCompile(source.pattern).FindAllSubmatch(text, -1)
		if err != nil || len(names) < 10 {
			p.t.Fatalf("%s has %d names: %v", source.file, len(names), err)
		}
		for _, name := range names {
			want[string(name[1])] = fmt.Sprintf(source.result, name[1])
		}
	}
	encoded, _ := json.Marshal(want)
	ctx, cancel := p.within()
	defer cancel()
	wrong, err := chromedp.Run(ctx, chromedp.Evaluate[[]string](`(async () => {
		const input = document.querySelector(".finder input"), wrong = [];
		for (const [query, want] of Object.entries(`+string(encoded)+`)) {
			input.value = query;
			input.dispatchEvent(new Event("input"));
			await new Promise((done) => new MutationObserver((_, observer) => {
				observer.disconnect();
				done();
			}).observe(document.querySelector(".results p"), {childList: true}));
			const got = document.querySelector(".results a")?.href;
			if (!new RegExp(want + "$", "i").test(got)) wrong.push(query + " finds " + got);
		}
		return wrong;
	})()`, chromedp.EvalAwaitPromise))
	if err != nil || len(wrong) > 0 {
		p.t.Errorf("%v: %q", err, wrong)
	}
}

// checkCopy copies an example with the clipboard API, and without it, as on a page that is served over plain HTTP.
func (p *tab) checkCopy() {
	p.t.Helper()
	p.do(chromedp.Evaluate[chromedp.Void](`navigator.clipboard.writeText = async (text) => { window.copied = text; }; void 0`))
	p.press("Copy")
	p.await(`window.copied === document.querySelector("pre").textContent`)
	p.awaitText("Copied")
	p.do(chromedp.Evaluate[chromedp.Void](`delete Navigator.prototype.clipboard;
		addEventListener("copy", () => { window.copied = String(getSelection()); })`))
	p.do(chromedp.Evaluate[chromedp.Void](`window.copied = ""; document.querySelector(".example").remove()`))
	p.press("Copy")
	p.await(`window.copied.trim() === document.querySelector("pre").textContent.trim()`)
}
