package browser

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/input"
	"github.com/chromedp/cdproto/log"
	"github.com/chromedp/cdproto/network"
	"github.com/chromedp/cdproto/runtime"
	"github.com/chromedp/chromedp"

	"github.com/chroniklog/chronik/test/internal/chromium"

	"github.com/chroniklog/chronik/api"
	"github.com/chroniklog/chronik/test/servertest"
)

// browserEnv turns the tests in a browser on: 1, or the path of a Chromium.
const browserEnv = chromium.Env

// patience bounds every wait for a page to become as it should be.
const patience = 30 * time.Second

// browser is the executable, found under the names that it usually has.
func browser(t *testing.T) string {
	t.Helper()
	if os.Getenv(browserEnv) == "" {
		t.Skip(browserEnv + " is not set: see make browser")
	}
	return chromium.Path(t)
}

// tab is a page in the browser. What the page itself complains of (exceptions,
// a broken policy, files that are missing) fails the test.
type tab struct {
	t     *testing.T
	ctx   context.Context
	base  string
	shown int // views so far
	effort

	mu       sync.Mutex
	expected []string // parts of complaints that the test provokes
}

// openTab starts a browser on the console at base.
func openTab(t *testing.T, base string) *tab {
	t.Helper()
	ctx := chromium.Open(t, browser(t))
	p := &tab{t: t, ctx: ctx, base: base}
	if err := chromedp.Listen(ctx, p.complaint); err != nil {
		t.Fatal(err)
	}
	p.do(chromedp.EmulateViewport(1280, 900), chromedp.Func(disableNetworkEvents))
	return p
}

// disableNetworkEvents saves several events per request. Failed requests still appear in the page's log.
func disableNetworkEvents(ctx context.Context, t *chromedp.Target) error {
	_, err := cdp.Call(ctx, t, network.Disable, cdp.Empty{})
	return err
}

// withCachedAssets lets the browser reuse the console's scripts without revalidation, which takes a
// hundred requests per page load. Tests that load few pages keep the production headers.
func withCachedAssets() servertest.Option {
	return servertest.WithAPIDeps(func(d *api.Deps) { d.Console = cachedAssets{d.Console} })
}

type cachedAssets struct{ api.Console }

func (c cachedAssets) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if strings.HasPrefix(r.URL.Path, "/assets/") {
		w = cacheableResponse{w}
	}
	c.Console.ServeHTTP(w, r)
}

type cacheableResponse struct{ http.ResponseWriter }

func (w cacheableResponse) WriteHeader(status int) {
	w.Header().Set("Cache-Control", "max-age=3600")
	w.ResponseWriter.WriteHeader(status)
}

// complaint hears what goes wrong in the page.
func (p *tab) complaint(ev any) {
	text := ""
	switch ev := ev.(type) {
	case *runtime.EventExceptionThrown:
		text = fmt.Sprintf("exception: %s %+v", ev.ExceptionDetails.Text, ev.ExceptionDetails.Exception)
	case *log.EventEntryAdded:
		if ev.Entry.Level == log.EntryLevelError || ev.Entry.Level == log.EntryLevelWarning {
			text = fmt.Sprintf("%s: %s %s", ev.Entry.Source, ev.Entry.Text, ev.Entry.URL)
		}
	}
	if strings.Contains(text, "404") && strings.HasSuffix(text, "/v1/login/oidc") {
		return // there is no identity provider, which the page can't know before
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, part := range p.expected {
		if strings.Contains(text, part) {
			return
		}
	}
	if text != "" {
		p.t.Error("the page: " + text)
	}
}

// expect says which complaints are meant to come from now on.
func (p *tab) expect(parts ...string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.expected = parts
}

// within bounds one step.
func (p *tab) within() (context.Context, context.CancelFunc) {
	return context.WithTimeout(p.ctx, patience)
}

func (p *tab) do(steps ...chromedp.Action[chromedp.Void]) {
	p.t.Helper()
	ctx, cancel := p.within()
	defer cancel()
	if err := chromedp.Do(ctx, steps...); err != nil {
		p.shot("failed")
		p.t.Fatalf("%v\nthe page shows:\n%s", err, p.text())
	}
}

// show opens a view: what follows "/#/" in the URL. The number makes it another
// page each time, which is loaded anew, by one navigation: after two, the end of
// the first could be taken for that of the second.
func (p *tab) show(fragment string) {
	p.t.Helper()
	p.shown++
	p.point(0, 0) // where nothing is: lists hold still under the pointer
	p.do(chromedp.Navigate(fmt.Sprintf("%s/?%d#/%s", p.base, p.shown, fragment)))
}

// text is what the page shows.
func (p *tab) text() string {
	ctx, cancel := p.within()
	defer cancel()
	text, err := chromedp.Run(ctx, chromedp.Evaluate[string](`document.body?.innerText ?? ""`))
	if err != nil {
		return err.Error()
	}
	return text
}

// await waits until a JavaScript expression is true.
func (p *tab) await(expression string) {
	p.t.Helper()
	ctx, cancel := p.within()
	defer cancel()
	if _, err := chromedp.Run(ctx, chromedp.Poll[bool]("!!("+expression+")")); err != nil {
		p.shot("failed")
		p.t.Fatalf("%s: %v\nthe page shows:\n%s", expression, err, p.text())
	}
}

// awaitText waits until the page shows each text.
func (p *tab) awaitText(texts ...string) {
	p.t.Helper()
	for _, text := range texts {
		p.await("document.body.innerText.includes(" + quoted(text) + ")")
	}
}

// awaitLoaded waits until the view has its data, or the reason why there is none.
func (p *tab) awaitLoaded() {
	p.t.Helper()
	p.await(`document.querySelector("main") && !document.querySelector("main [aria-busy=true]")`)
}

// value is that of a JavaScript expression, through JSON.
func value[T any](p *tab, expression string) T {
	p.t.Helper()
	ctx, cancel := p.within()
	defer cancel()
	v, err := chromedp.Run(ctx, chromedp.Evaluate[T](expression))
	if err != nil {
		p.t.Fatalf("%s: %v", expression, err)
	}
	return v
}

// effort is what a person has to do: clicks, a key for one, too, and texts to enter.
type effort struct{ clicks, entries int }

// task fails if a person has more to do for it than that.
func (p *tab) task(most effort, do func()) {
	p.t.Helper()
	before := p.effort
	do()
	if took := (effort{p.clicks - before.clicks, p.entries - before.entries}); took.clicks > most.clicks || took.entries > most.entries {
		p.t.Errorf("it took %+v, at most %+v", took, most)
	}
}

// press clicks on the button or link with that name, once it can be pressed: in a
// dialog, if one is open.
func (p *tab) press(name string) {
	p.t.Helper()
	path := fmt.Sprintf(`//*[self::button or self::a][normalize-space()=%s][not(@disabled)]`, quoted(name))
	if value[bool](p, `document.querySelector("dialog[open]") !== null`) {
		path = "//dialog" + path
	}
	p.clicks++
	p.do(chromedp.Click(path, chromedp.NodeVisible))
}

// unfold opens a menu of a topic's records: "from" or "more".
func (p *tab) unfold(menu string) {
	p.t.Helper()
	p.clicks++
	p.do(chromedp.Click("[data-"+menu+"] > button", chromedp.NodeVisible))
}

// point moves the pointer.
func (p *tab) point(x, y float64) {
	p.t.Helper()
	p.do(chromedp.Func(func(ctx context.Context, t *chromedp.Target) error {
		_, err := cdp.Call(ctx, t, input.DispatchMouseEvent,
			input.DispatchMouseEventParams{Type: input.DispatchMouseEventTypeMouseMoved, X: x, Y: y})
		return err
	}))
}

// fill puts text into the field with that name, as typed.
func (p *tab) fill(name, text string) {
	p.t.Helper()
	p.entries++
	selector := fmt.Sprintf(`[name=%s]`, quoted(name))
	field := chromedp.CSS(selector)
	p.do(chromedp.Click(field), chromedp.Evaluate[chromedp.Void](`document.querySelector(`+quoted(selector)+`).select?.()`),
		chromedp.SendKeys(field, text))
}

// choose takes an option of a select.
func (p *tab) choose(name, option string) {
	p.t.Helper()
	p.clicks++
	p.do(chromedp.Evaluate[chromedp.Void](fmt.Sprintf(`(() => {
		const field = document.querySelector('select[name=%s]');
		field.value = %s;
		field.dispatchEvent(new Event('change', {bubbles: true}));
	})()`, quoted(name), quoted(option))))
}

// key presses keys that the console acts on. They come without the character
// that would follow in a field: whoever takes the first event stops the second,
// which two separate events can't show.
func (p *tab) key(keys string) {
	p.t.Helper()
	for _, r := range keys {
		p.strike(string(r))
	}
}

// strike presses one such key, by its name.
func (p *tab) strike(key string) {
	p.t.Helper()
	p.clicks++
	p.do(chromedp.Func(func(ctx context.Context, t *chromedp.Target) error {
		for _, kind := range []input.DispatchKeyEventType{
			input.DispatchKeyEventTypeRawKeyDown, input.DispatchKeyEventTypeKeyUp,
		} {
			event := input.DispatchKeyEventParams{Type: kind, Key: key}
			if _, err := cdp.Call(ctx, t, input.DispatchKeyEvent, event); err != nil {
				return err
			}
		}
		return nil
	}))
}

// shot saves a screenshot among the test's artifacts, if "go test -artifacts" keeps them.
func (p *tab) shot(name string) {
	p.t.Helper()
	if flag.Lookup("test.artifacts").Value.String() == "true" {
		p.shotTo(filepath.Join(p.t.ArtifactDir(), name+".png"))
	}
}

// shotTo keeps it in a file.
func (p *tab) shotTo(name string) {
	p.t.Helper()
	ctx, cancel := p.within()
	defer cancel()
	png, err := chromedp.Run(ctx, chromedp.CaptureScreenshot())
	if err != nil {
		p.t.Logf("no picture of %s: %v", name, err)
		return
	}
	if err := os.WriteFile(name, png, 0o644); err != nil {
		p.t.Error(err)
	}
}

// quoted is a string of JavaScript, and of XPath as long as it has no quotes.
func quoted(s string) string {
	b, err := json.Marshal(s)
	if err != nil {
		panic(err) // a string is always valid
	}
	return string(b)
}
