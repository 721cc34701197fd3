package browser

import (
	_ "embed"
	"fmt"
	"strings"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
)

// axe is axe-core, unchanged from npm (its first lines tell version and
// licence, which is beside it). It is injected into pages under test only.
//
//go:embed testdata/axe.min.js
var axe string

// violation is what axe-core finds.
type violation struct {
	ID, Impact, Help string
	Nodes            []struct{ HTML, FailureSummary string }
}

// views are all there are, each with a text that it shows once it is loaded.
// The steps before made what is in them.
var views = map[string]string{
	"": "Nodes up", "topics": "orders", "topics?q=none": "No topics match", "topics/pages": "record 119",
	"topics/orders": "Previous",
	"topics/values?open=0&offset=0&partition=0": "12345678901234567890",
	"topics/haystack?q=needle":                  "Needle-1",
	"topics/haystack?q=nowhere":                 "No record contains",
	"topics/haystack?where=jsn":                 `try: text.contains("jsn")`,
	"topics/orders/partitions":                  "node",
	"topics/jobs/consumers":                     "workers",
	"topics/pages/consumers":                    "No consumer group reads this topic",
	"topics/orders/configs":                     "retention.ms",
	"topics/orders?tail=1":                      "Waiting for",
	"topics/none":                               "unknown_topic",
	"groups":                                    "workers",
	"groups/workers":                            "Coordinator",
	"groups/none":                               "unknown_group",
	"transactions":                              "No open transactions",
	"transactions?state=all":                    "a-shop",
	"transactions/a-shop":                       "Coordinator",
	"transactions/none":                         "unknown_transaction",
	"nodes":                                     "Voters",
	"nowhere":                                   "Page not found",
}

// dialogs are all there are: the view, and the button that opens one there.
var dialogs = map[string]string{
	"": "?", "nodes": "Copy as curl", "topics": "New topic", "topics/orders": "Write a record", "topics/pages": "Delete",
	"topics/orders/configs": "Edit", "groups/workers": "Reset offsets",
	"topics/values?open=0&offset=0&partition=0": "Replay",
}

// everyView loads each view and dialog once, on a phone, and checks it on ever larger screens.
func (s *site) everyView() {
	s.expect("404", "400")
	phone := chromedp.EmulateViewport(375, 720, chromedp.EmulateMobile)
	for view, text := range views {
		s.do(phone)
		s.show(view)
		s.awaitText(text)
		s.checkScreens(view)
	}
	for view, button := range dialogs {
		s.do(phone)
		s.show(view)
		s.press(button)
		s.await(`document.querySelector("dialog[open]")`)
		s.checkScreens(view + " " + button)
	}
}

// checkScreens checks the page's layout on a phone and a tablet, and its accessibility on a desktop in both themes.
func (s *site) checkScreens(name string) {
	s.t.Helper()
	s.checkLayout(name, 375)
	s.resize(768)
	s.checkLayout(name, 768)
	s.resize(1280)
	s.checkAccessibility(name)
	s.setTheme("dark")
	s.runAxe("dark "+name, `runOnly: ["color-contrast", "link-in-text-block"]`) // a theme changes only colors
	s.setTheme("auto")
}

// checkLayout fails if the page is wider than the screen, if a dialog's content is outside of it,
// or if the top bar wraps on a tablet.
func (p *tab) checkLayout(name string, width int64) {
	p.t.Helper()
	if w := value[int64](p, `document.documentElement.scrollWidth`); w > width {
		p.t.Errorf("%q is %d wide on %d", name, w, width)
	}
	if out := value[[]string](p, outside); len(out) > 0 {
		p.t.Errorf("%q on %d: outside of the dialog: %q", name, width, out)
	}
	if h := value[int](p, `document.querySelector("header.top").clientHeight`); h > 60 && width > 700 || h > 90 {
		p.t.Errorf("%q on %d: the bar is %d high", name, width, h)
	}
	p.shot(fmt.Sprint(width, " ", strings.NewReplacer("/", " ", "?", " ").Replace(name)))
}

// resize changes the screen's width, and waits for a whole frame so that resize observers have run.
func (p *tab) resize(width int64) {
	p.t.Helper()
	p.do(chromedp.EmulateViewport(width, 900))
	p.await(fmt.Sprint("innerWidth === ", width))
	p.awaitFrame()
}

// awaitFrame returns after the next frame and the effects that follow it.
func (p *tab) awaitFrame() {
	p.t.Helper()
	p.do(chromedp.Evaluate[chromedp.Void](`new Promise((done) => requestAnimationFrame(() => setTimeout(done)))`, chromedp.EvalAwaitPromise))
}

// setTheme applies and stores a theme. It also works while a dialog covers the theme button.
func (p *tab) setTheme(theme string) {
	p.t.Helper()
	p.do(chromedp.Evaluate[chromedp.Void](
		fmt.Sprintf(`import("/assets/ui/theme.js").then((m) => m.applyTheme(%q))`, theme), chromedp.EvalAwaitPromise))
}

// unfolded opens the menus on a telephone: what they show fits, works, and goes away.
func (s *site) unfolded() {
	const width = 375
	s.do(chromedp.EmulateViewport(width, 720, chromedp.EmulateMobile))
	defer s.do(chromedp.EmulateViewport(1280, 900))
	s.show("topics/pages")
	s.awaitText("record 119")
	for _, menu := range []string{"more", "from"} {
		sheet := fmt.Sprintf(`document.querySelector("[data-%s] .sheet")`, menu)
		s.unfold(menu)
		s.await(sheet + `.offsetParent !== null && ` + sheet + `.previousElementSibling.ariaExpanded === "true"`)
		const wide = `[...%s.querySelectorAll("*")].filter((e) => e.getBoundingClientRect().right > %d).map((e) => e.outerHTML)`
		if out := value[[]string](s.tab, fmt.Sprintf(wide, sheet, width-12)); len(out) > 0 {
			s.t.Errorf("beside the screen: %q", out)
		}
		s.shot("narrow " + menu)
		s.checkAccessibility("unfolded " + menu)
		s.do(chromedp.KeyEvent(kb.Escape))
		s.await(sheet + `.offsetParent === null && document.activeElement === ` + sheet + `.previousElementSibling`)
	}
	s.unfold("from")
	s.fill("offset", "3\r")
	s.await(`document.querySelector("[data-record]").dataset.record === "0/3"`)
	s.await(`document.querySelector("[data-from] .sheet").offsetParent === null`)
}

// long has the longest names there can be, keys of 2,000 characters and 80
// headers: on a telephone the page is no wider, and nothing lies upon another.
func (s *site) long() {
	name := strings.Repeat("long.topic_name-", 16)[:249]
	s.topic(name, 2)
	headers := make([]string, 80)
	for i := range headers {
		headers[i] = fmt.Sprintf(`{"name":"%s-%d","value":"%s"}`, strings.Repeat("h", i), i, strings.Repeat("v", 3*i))
	}
	s.call("POST", "/v1/topics/"+name+"/batches", fmt.Sprintf(
		`{"records":[{"partition":0,"key":%q,"value":"x","headers":[%s]}]}`,
		strings.Repeat("K", 2000), strings.Join(headers, ",")))
	s.do(chromedp.EmulateViewport(375, 720, chromedp.EmulateMobile))
	defer s.do(chromedp.EmulateViewport(1280, 900))
	s.call("PUT", "/v1/groups/far/offsets", fmt.Sprintf(`{"topic":%q,"to":"offset","offset":0}`, name))
	views := []string{"topics?q=long", "topics/" + name, "groups/far", "topics/" + name + "?partition=0&offset=0&open=0"}
	for _, view := range views {
		s.show(view)
		s.await(`document.querySelector("[data-row]")`)
		s.shot("narrow long")
		if w := value[int](s.tab, `document.documentElement.scrollWidth`); w > 375 {
			s.t.Errorf("%q is %d wide", view, w)
		}
		if out := value[[]string](s.tab, overflowing); len(out) > 0 {
			s.t.Errorf("%q: wider than their cells: %q", view, out)
		}
	}
	if h := value[int](s.tab, `document.querySelector(".headers").parentElement.clientHeight`); h > 420 {
		s.t.Errorf("80 headers are %d high", h)
	}
	s.show("topics?q=long")
	s.await(`document.querySelector("[data-row]")`)
	const below = `(() => {
		const name = document.querySelector("[data-row]").closest("th"), next = name.nextElementSibling;
		return name.clientWidth > 300 && next.getBoundingClientRect().top >= name.getBoundingClientRect().bottom;
	})()`
	if !value[bool](s.tab, below) {
		s.t.Error("the name has no line of its own")
	}
}

// overflowing lists headings and links of a table that are wider than they may be.
const overflowing = `[...document.querySelectorAll("table th")].filter((e) => e.scrollWidth > e.clientWidth + 1)
	.map((e) => e.outerHTML.slice(0, 200))`

// outside lists what an open dialog holds but does not show.
const outside = `(() => {
	const dialog = document.querySelector("dialog[open]"), box = dialog?.getBoundingClientRect();
	if (!dialog) return [];
	return [dialog, ...dialog.querySelectorAll(":not(option, datalist)")].filter((e) => {
		const own = e.getBoundingClientRect();
		return own.left < Math.max(0, box.left) || own.right > Math.min(innerWidth, box.right) + 1;
	}).map((e) => e.outerHTML.slice(0, 200));
})()`

// checkAccessibility fails for each violation on the page as it is.
func (p *tab) checkAccessibility(what string) {
	p.t.Helper()
	p.runAxe(what, "")
}

// runAxe is checkAccessibility with additional fields for the options of axe.run.
func (p *tab) runAxe(what, options string) {
	p.t.Helper()
	if !value[bool](p, `"axe" in window`) {
		p.do(chromedp.Evaluate[chromedp.Void](axe + "; void 0"))
	}
	ctx, cancel := p.within()
	defer cancel()
	found, err := chromedp.Run(ctx, chromedp.Evaluate[[]violation](
		`axe.run({resultTypes: ["violations"], `+options+`}).then((r) => r.violations)`, chromedp.EvalAwaitPromise))
	if err != nil {
		p.t.Fatalf("%s: %v", what, err)
	}
	for _, v := range found {
		var where strings.Builder
		for _, n := range v.Nodes[:min(3, len(v.Nodes))] {
			fmt.Fprintf(&where, "\n  %.200s\n  %s", n.HTML, n.FailureSummary)
		}
		p.t.Errorf("%s: %s (%s, %s)%s", what, v.Help, v.ID, v.Impact, where.String())
	}
}
