package browser

import (
	"fmt"
	"io"
	"net/http"
	"strings"

	"github.com/chromedp/chromedp"

	"github.com/chroniklog/chronik/test/servertest"
)

const (
	reportsPath = "/v1/queues/reports"
	// exactJSON has a number that a float cannot hold, markup, and a field that the console treats specially in a record.
	exactJSON = `{"id":12345678901234567891,"json":"<img src=x onerror=window.hacked=1>"}`
)

// createReports creates a queue with results and a priority. Topic bulk has 60 delayed jobs, and topic urgent 6 due jobs.
func (s *operator) createReports() {
	for topic, jobs := range map[string]struct {
		count int
		more  string
	}{"bulk": {60, `,"delay":"1h"`}, "urgent": {6, ""}} {
		var records []string
		for i := range jobs.count {
			records = append(records, fmt.Sprintf(`{"key":"customer-%d","json":{"report":"sales","n":%[1]d}%s}`, i, jobs.more))
		}
		s.call("POST", "/v1/topics", fmt.Sprintf(`{"name":%q,"partitions":1}`, topic))
		s.call("POST", "/v1/topics/"+topic+"/batches", `{"records":[`+strings.Join(records, ",")+`]}`)
	}
	s.call("PUT", reportsPath, `{"topics":["bulk","urgent"],"lock_ms":600000,"backoff_ms":[3600000]}`)
	s.show("queues/reports/waiting")
	s.awaitText("No worker is connected")
	s.openDialog("Edit")
	s.choose("priority", "topics") // The request also needs the topics, although they are unchanged.
	s.fill("resultTTL", "1 day")
	s.click("dialog [name=latest]")
	s.shot("job settings")
	s.press("Save")
	s.awaitText("permanently skips those whose key has a later job")
	s.submit("Save anyway")
	s.awaitText("bulk, then urgent", "1 day")
	s.openDialog("Edit")
	s.fill("topics", "urgent, bulk")
	s.submit("Save")
	s.awaitText("urgent, then bulk")
	s.requireIn(s.call("GET", reportsPath, ""),
		`"topics":["urgent","bulk"]`, `"priority":"topics"`, `"latest_per_key":true`, `"result_ttl_ms":86400000`)
}

// work sends a worker's request byte for byte, so that a result keeps the order of its fields.
func (s *operator) work(worker, path, body string) string {
	s.t.Helper()
	r, err := http.NewRequestWithContext(servertest.Verbatim(s.t.Context()), "POST", s.node.URL+reportsPath+path, strings.NewReader(body))
	if err != nil {
		s.t.Fatal(err)
	}
	r.Header = http.Header{"Authorization": {s.admin}, "Content-Type": {"application/json"}, "Log-Worker": {worker}}
	resp, err := s.node.Client.Do(r)
	if err != nil {
		s.t.Fatal(err)
	}
	defer func() { _ = resp.Body.Close() }()
	text, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode >= 300 {
		s.t.Fatalf("%s: %d %s %v", path, resp.StatusCode, text, err)
	}
	return string(text)
}

// receiveReports returns the receipts of the next jobs.
func (s *operator) receiveReports(worker string, count int) (receipts []string) {
	s.t.Helper()
	var page struct{ Records []struct{ Receipt string } }
	s.decode(s.work(worker, "/receive", fmt.Sprintf(`{"limit":%d,"wait_ms":20000}`, count)), &page)
	if len(page.Records) != count {
		s.t.Fatalf("%d jobs, want %d", len(page.Records), count)
	}
	for _, r := range page.Records {
		receipts = append(receipts, r.Receipt)
	}
	return receipts
}

// watchWorkers leaves the jobs of topic urgent accepted (0 and 1), retrying (2), locked (3) and waiting (4 and 5).
func (s *operator) watchWorkers() {
	receipts := s.receiveReports(hostileHTML, 4)
	s.work(hostileHTML, "/ack", fmt.Sprintf(`{"accept_results":[{"receipt":%q,"result":%s},{"receipt":%q,"result_error":%q}],`+
		`"release":[{"receipt":%q,"reason":%[4]q}],"renew":[{"receipt":%[6]q,"progress":%[2]s}]}`,
		receipts[0], exactJSON, receipts[1], hostileHTML, receipts[2], receipts[3]))
	s.show("queues/reports/locked")
	s.awaitText("2 completed and 1 failed in the last hour")
	s.awaitAll("[data-worker] > *", hostileHTML, "1")
	s.awaitAll("[data-job] :is(th, [data-of=Worker], [data-of=Progress])", "urgent/0/3", hostileHTML, exactJSON)
	s.awaitCount("[data-of=Started] time, .activity canvas", 2)
	s.inspectThemes("locked jobs")
	s.press("urgent/0/3")
	s.awaitText("Started", hostileHTML)
	s.awaitAll("[data-document=Progress] .number", "12345678901234567891")
	s.visit("queues/reports/jobs/urgent/0/0")
	s.awaitAll("[data-document=Result]", `{ "id": 12345678901234567891, "json": "<img src=x onerror=window.hacked=1>" }`)
	s.inspectThemes("result")
	s.visit("queues/reports/jobs/urgent/0/1")
	s.await(`document.querySelector("[data-result-error]")?.innerText.includes(` + quoted(hostileHTML) + `)`)
	s.press("reports")
	s.awaitText("No dead letters")
	s.press("Retrying")
	s.awaitAll("[data-job] :is(th, [data-of=Reason])", "urgent/0/2", hostileHTML)
	s.press("Waiting")
	s.awaitAll("[data-job] th", "urgent/0/4", "urgent/0/5")
}

// visit changes the view without the cost of a page load.
func (s *operator) visit(fragment string) {
	s.t.Helper()
	s.do(chromedp.Evaluate[chromedp.Void](`location.hash = ` + quoted("#/"+fragment) + `; void 0`))
}

// inspectThemes is inspect with the colors of the dark theme.
func (s *operator) inspectThemes(name string) {
	s.t.Helper()
	s.inspect(name)
	s.setTheme("dark")
	s.runAxe("dark "+name, `runOnly: ["color-contrast", "link-in-text-block"]`)
	s.shot("dark " + name)
	s.setTheme("auto")
}

// shortPages makes the responses of lists and of cancellations by search as short as those of a queue with a long backlog.
const shortPages = `{
	const send = fetch;
	window.fetch = async (address, options) => {
		const url = new URL(address, location), body = JSON.parse(options.body ?? "{}"), params = url.searchParams;
		if (url.pathname.endsWith("/cancel") && !body.jobs) {
			if (body.page_token !== "start") return Response.json({changed: 0, next_page_token: "start"});
			options = {...options, body: JSON.stringify({...body, page_token: undefined})};
		} else if (url.pathname.endsWith("/jobs")) {
			if (!params.has("page_token")) return Response.json({jobs: [], next_page_token: "start"});
			if (params.get("page_token") === "start") params.delete("page_token");
			params.set("limit", Math.min(20, params.get("limit")));
		}
		return send(url, options);
	};
}`

// runDelayedJob finds the delayed job bulk/0/57, which is not on the first page, and lets a worker have it.
func (s *operator) runDelayedJob() {
	s.do(chromedp.Evaluate[chromedp.Void](shortPages + "; void 0"))
	s.press("Delayed")
	s.awaitCount("[data-job=delayed]", 50)
	s.press("Next")
	s.awaitCount("[data-job=delayed]", 11) // with the job that waits for its retry
	s.task(effort{clicks: 2, entries: 1}, func() {
		s.fill("q", "n=57\r")
		s.awaitAll("[data-job] th", "bulk/0/57")
		s.await(`location.hash.startsWith("#/queues/reports/delayed?where=")`)
		s.openDialog("Deliver all matches now")
		s.submit("Deliver")
	})
	s.awaitText("Jobs that were made due: 1", "No delayed job matches")
	s.press("Waiting") // The search applies to the other tabs too.
	s.awaitAll("[data-job=waiting] th", "bulk/0/57")
	for _, receipt := range s.receiveReports("worker-1", 2) { // The urgent jobs come first.
		s.work("worker-1", "/ack", fmt.Sprintf(`{"reject":[{"receipt":%q}]}`, receipt))
	}
	s.receiveReports("worker-2", 1)
	s.press("Locked")
	s.awaitAll("[data-job] :is(th, [data-of=Worker])", "bulk/0/57", "worker-2")
}

func (s *operator) cancelJobs() {
	s.visit("queues/reports/delayed")
	s.click(`[aria-label="Select bulk/0/1"]`)
	s.click(`[aria-label="Select bulk/0/2"]`)
	s.call("POST", reportsPath+"/jobs/bulk/0/2/cancel", "")
	s.openDialog("Cancel selected")
	s.awaitText("This cancels 2 delayed jobs")
	s.submit("Cancel the jobs")
	s.awaitText("Canceled jobs: 1. The change did not apply to the other selected jobs")
	s.fill("q", "n>=5\r") // more than a page
	s.await(`document.querySelector("[data-job] th")?.innerText.includes("bulk/0/5")`)
	s.openDialog("Cancel all matches")
	s.await(`document.querySelector("dialog button.danger").disabled`)
	s.inspect("cancel matches")
	s.confirm("reports", "Cancel the jobs")
	s.awaitText("Canceled jobs: 54", "No delayed job matches")
	s.click(`[aria-label="Clear search"]`)
	s.awaitAll("[data-job] th", "bulk/0/0", "bulk/0/3", "bulk/0/4", "urgent/0/2")
	s.awaitAll("[data-count=Locked] dd", "2") // bulk/0/57 matches, but is not delayed
	s.press("Dead letters")
	s.awaitCount("[data-job=dead]", 2)
	s.openDialog("Cancel all")
	s.confirm("reports", "Cancel the jobs")
	s.awaitText("Canceled jobs: 2", "No dead letters")

	// A worker may cancel the jobs that it names, but not those of a search.
	worker := s.user("worker", `"operation":"read","type":"group","name":"reports"`,
		`"operation":"read","type":"topic","name":"urgent"`, `"operation":"read","type":"topic","name":"bulk"`)
	s.switchUser("worker", worker)
	s.visit("queues/reports/retrying")
	s.awaitAll("[data-job] th", "urgent/0/2")
	s.awaitAll(".tabbed [data-lacking=true]", "Cancel all")
	s.click("[name=all]")
	s.openDialog("Deliver selected now")
	s.submit("Deliver")
	s.awaitAll("[data-job=waiting] [data-of=Due]", "now")
}

// duringUpgrade gets the responses of a cluster that has a node of an earlier release.
func (s *operator) duringUpgrade() {
	s.visit("queues")
	s.do(chromedp.Evaluate[chromedp.Void](`{
		const send = fetch;
		window.fetch = async (address, options) => /\/(activity|jobs)\b/.test(address)
			? Response.json({code: "not_upgraded", detail: "not until every node is upgraded"}, {status: 409}) : send(address, options);
	}; void 0`))
	s.press("reports")
	s.awaitText("No dead letters")
	s.awaitCount(".activity, [role=alert]", 0)
	s.press("Waiting")
	s.awaitText("not until every node is upgraded")
}
