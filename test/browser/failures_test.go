package browser

import (
	"testing"

	"github.com/chromedp/chromedp"
)

// doubleClickPause clicks Pause, and clicks again as soon as the button says Resume. Only the first may send a request.
func (s *operator) doubleClickPause() {
	s.t.Helper()
	s.await(`[...document.querySelectorAll("button:enabled")].some((b) => b.innerText === "Pause")`)
	changes, err := chromedp.Run(s.ctx, chromedp.Evaluate[int](`new Promise((resolve) => {
		const button = [...document.querySelectorAll("button")].find((b) => b.innerText === "Pause"), send = fetch;
		let changes = 0;
		window.fetch = (url, init) => { changes += init.method === "PATCH"; return send(url, init); };
		new MutationObserver((_, observer) => {
			if (button.innerText !== "Resume") return;
			observer.disconnect();
			button.click();
			window.fetch = send;
			resolve(changes);
		}).observe(button, {subtree: true, characterData: true, childList: true});
		button.click();
	})`, chromedp.EvalAwaitPromise))
	if err != nil || changes != 1 {
		s.t.Errorf("a double click sent %d changes: %v", changes, err)
	}
}

// An operator finds a filter, a redrive and a schedule that fail.
func TestBrowserFailures(t *testing.T) {
	t.Parallel()
	s := startOperator(t)
	s.killJobs()
	s.call("POST", "/v1/topics/jobs/records", `{"n":60}`)
	s.call("PUT", "/v1/queues/typo", `{"topics":["jobs"],"where":"json.typo > 1"}`)
	s.call("POST", "/v1/queues/typo/receive", `{}`)
	s.show("queues/typo")
	s.awaitText("The filter is failing", "json has no typo")
	s.inspect("failing filter")
	s.press("Overview")
	s.awaitAll(`[data-tile="Failing queues"] dd, [data-queue] [data-status]`, "1", "filter failing", "active")

	s.show("queues/workers?where=json.n%3D%3D1||json.typo%3D%3D1")
	s.awaitCount("[data-job=dead]", 1)
	s.openDialog("Redrive all matches")
	s.submit("Deliver again")
	s.awaitText("Redriven records: 1. Records for which the expression could not be evaluated: 59. The first: ")
	s.doubleClickPause()

	// A run that fails takes a minute of the node's clock, so the list is given to the page.
	s.do(chromedp.Evaluate[chromedp.Void](`{
		const send = fetch, runs = {cron: "@daily", topic: "jobs", next_runs: [], last_runs: []};
		const schedules = [{...runs, name: "good"}, {...runs, name: "bad", error: "e"}, {...runs, name: "off", error: "e", paused: true}];
		window.fetch = async (url, init) => (url.startsWith("/v1/schedules?") ? Response.json({schedules}) : send(url, init));
	}`))
	s.press("Overview")
	s.awaitAll("[data-schedule] th, [data-schedule] [data-status]", "bad", "failing")
	s.inspect("overview with failures")
}
