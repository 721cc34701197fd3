package browser

import (
	"fmt"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/chroniklog/chronik/test/servertest"
)

// hostileHTML runs a script if a page inserts it as markup.
const hostileHTML = `<img src=x onerror="window.hacked=1"><script>window.hacked=1</script>&amp;`

// operator is the console of a secured node, with its administrator logged in.
type operator struct{ *schemaSite }

func startOperator(t *testing.T, options ...servertest.Option) *operator {
	t.Helper()
	browser(t) // skip before a node is started
	n := servertest.Start(t, append(options, servertest.WithSecret(t), servertest.WithEnforced(), withCachedAssets())...)
	s := &operator{&schemaSite{&secured{tab: openTab(t, n.URL), node: n, admin: n.Administrator()}}}
	s.expect("400", "401", "404", "412")
	s.show("queues")
	s.enter("administrator", s.password(s.admin))
	return s
}

// submit presses a dialog's button, and waits until the dialog has closed.
func (s *operator) submit(button string) {
	s.t.Helper()
	s.press(button)
	s.await(`!document.querySelector("dialog")`)
}

func (s *operator) click(selector string) {
	s.t.Helper()
	s.do(chromedp.Click(chromedp.CSS(selector), chromedp.NodeVisible))
}

// confirm types the name that a destructive dialog asks for.
func (s *operator) confirm(name, button string) {
	s.t.Helper()
	s.do(chromedp.SendKeys(chromedp.CSS("dialog .field input"), name))
	s.submit(button)
}

func (s *operator) awaitCount(selector string, n int) {
	s.t.Helper()
	s.await(fmt.Sprintf(`document.querySelectorAll(%s).length === %d`, quoted(selector), n))
}

// command returns the "Copy as curl" text of the open dialog.
func (s *operator) command() string {
	s.t.Helper()
	s.press("Copy as curl")
	s.await(`document.querySelector("dialog dialog[open] pre")`)
	text := value[string](s.tab, `document.querySelector("dialog dialog pre").innerText`)
	s.click(`dialog dialog [aria-label=Close]`)
	s.awaitCount("dialog", 1)
	return text
}

// requireIn fails unless text has all parts.
func (s *operator) requireIn(text string, parts ...string) {
	s.t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			s.t.Errorf("%s is missing in %s", part, text)
		}
	}
}

// inspect checks that the page fits a phone, is accessible, and has run no injected script.
func (s *operator) inspect(name string) {
	s.t.Helper()
	s.resize(375)
	s.fits(name, 375)
	s.resize(1280)
	s.fits(name, 1280)
	s.checkAccessibility(name)
	if value[bool](s.tab, `"hacked" in window || document.querySelector("main img, main script") !== null`) {
		s.t.Errorf("%s has inserted text as markup", name)
	}
}

// An operator finds dead jobs, redrives some, changes single jobs, and purges and deletes the queue. In a second
// queue, the operator watches the workers, reads results, runs a delayed job and cancels others.
func TestBrowserJobs(t *testing.T) {
	t.Parallel()
	s := startOperator(t)
	s.killJobs()
	s.findQueue()
	s.replayDeadLetters()
	s.replayOne()
	s.redriveSome()
	s.changeJobs()
	s.denyJobs()
	s.purgeAndDelete()
	s.createReports()
	s.watchWorkers()
	s.runDelayedJob()
	s.cancelJobs()
	s.duringUpgrade()
}

// killJobs makes offsets 0 to 59 of topic jobs dead in queue workers, and adds a delayed job at offset 60.
func (s *operator) killJobs() {
	const dead = 60
	var records []string
	for i := range dead {
		records = append(records, fmt.Sprintf(
			`{"key":"k%d","json":{"n":%d},"headers":[{"name":"original-name","value":"a.png"}]}`, i, i))
	}
	s.call("POST", "/v1/topics", `{"name":"jobs","partitions":1}`)
	s.call("POST", "/v1/topics/jobs/batches", `{"records":[`+strings.Join(records, ",")+`,{"value":"later","delay":"1h"}]}`)
	for rejected := 0; rejected < dead; {
		var page struct{ Records []struct{ Receipt string } }
		s.decode(s.call("POST", "/v1/queues/workers/receive", `{"topics":["jobs"],"limit":100,"wait_ms":20000}`), &page)
		var rejects []string
		for _, r := range page.Records {
			rejects = append(rejects, fmt.Sprintf(`{"receipt":%q,"reason":%q,"traceback":%[2]q}`, r.Receipt, hostileHTML))
		}
		s.call("POST", "/v1/queues/workers/ack", `{"reject":[`+strings.Join(rejects, ",")+`]}`)
		rejected += len(rejects)
	}
}

func (s *operator) findQueue() {
	s.show("")
	s.awaitAll(`[data-tile="Dead letters"] dd, [data-queue] th`, "60", "workers")
	s.inspect("overview")
	for _, width := range []int64{768, 1001, 1071, 1121, 1381} { // the top bar is fullest just above each breakpoint
		s.resize(width)
		s.fits("top bar", width)
	}
	s.resize(1280)
	s.show("topics/jobs/consumers")
	s.awaitAll("[data-queue] th", "workers")
	s.inspect("consumers")
	s.show("topics/workers.dead/consumers")
	s.awaitText("No consumer group")
	s.awaitCount("[data-queue]", 0)
}

// replayDeadLetters writes offset 61, with the producer's headers only.
func (s *operator) replayDeadLetters() {
	s.show("topics/workers.dead?key=k7")
	s.awaitCount("[data-record]", 1)
	s.unfold("more")
	s.press("Replay dead letters")
	s.awaitAll("[data-back=jobs] td, [data-redrive] a", "1", "workers")
	s.shot("replay")
	s.press("Replay")
	s.awaitText("1 of 1 records were written")
	got := s.call("GET", "/v1/topics/jobs/partitions/0/records?offset=61", "")
	if !strings.Contains(got, "original-name") || strings.Contains(got, "chronik-") {
		s.t.Errorf("replayed %s", got)
	}

	// A record that has failed in a queue and in a framework returns to where it failed last.
	const queue, spring = `{name: "chronik-dead-topic", value: "q"}`, `{name: "kafka_dlt-original-topic", value: "s"}`
	for headers, want := range map[string]string{
		spring + "," + queue: "q,kafka_dlt-original-topic",
		queue + "," + spring: "s,chronik-dead-topic",
	} {
		got, err := chromedp.Run(s.ctx, chromedp.Evaluate[string](fmt.Sprintf(`import("/assets/records/deadletterheaders.js").then((m) =>
			String([m.originalTopic({headers: [%s]}), m.withoutErrorHeaders([%[1]s]).map((h) => h.name)]))`, headers), chromedp.EvalAwaitPromise))
		if err != nil || got != want {
			s.t.Errorf("the topic and the kept headers of %s are %q, want %q: %v", headers, got, want, err)
		}
	}
}

// replayOne writes offset 62. It warns and removes headers as the replay of many does.
func (s *operator) replayOne() {
	s.show("topics/workers.dead?partition=0&offset=0&open=0")
	s.openDialog("Replay")
	s.awaitAll("[data-redrive] a", "workers")
	s.press("Replay")
	s.awaitText("Written to partition 0")
	got := s.call("GET", "/v1/topics/jobs/partitions/0/records?offset=62", "")
	if !strings.Contains(got, "original-name") || strings.Contains(got, "chronik-") {
		s.t.Errorf("replayed %s", got)
	}
}

func (s *operator) redriveSome() {
	const row, dead = "[data-job=dead]", "[data-count=Dead] dd"
	s.show("queues/workers")
	s.awaitCount(row, 50)
	s.awaitText(hostileHTML)
	s.press("Older")
	s.awaitCount(row, 10)
	s.inspect("dead letters")
	s.click(`[aria-label="Select jobs/0/3"]`)
	s.click(`[aria-label="Select jobs/0/5"]`)
	s.openDialog("Redrive selected")
	s.submit("Deliver again")
	s.awaitText("Redriven records: 2")
	s.awaitCount(row, 8)

	s.fill("q", "json.n >= \r")
	s.await(`document.querySelector("#fault")`)
	s.awaitCount(row, 0)
	s.choose("kind", "key")
	s.fill("q", "k9\r")
	s.awaitAll(row+" th", "jobs/0/9")
	s.click(`[aria-label="Clear search"]`)
	s.awaitCount(row, 50)
	s.fill("q", "n>=8\r") // more than a page
	s.await(`location.hash.includes("where=")`)
	s.openDialog("Redrive all matches")
	s.submit("Deliver again")
	s.awaitText("Redriven records: 52", "No dead letter matches")
	s.awaitAll(dead, "6")
}

func (s *operator) changeJobs() {
	s.openDialog("Look up a job")
	s.fill("offset", " 60")
	s.submit("Look up")
	s.awaitAll("h1, [data-state], .panel pre", "jobs/0/60", "delayed", "later")
	for _, step := range [][3]string{
		{"Deliver now", "Deliver", "waiting"}, {"Cancel job", "Cancel the job", "canceled"}, {"Resend", "Deliver again", "waiting"},
	} {
		s.openDialog(step[0])
		s.submit(step[1])
		s.awaitAll("[data-state]", step[2])
	}
	s.show("queues/workers/jobs/jobs/0/1")
	s.awaitAll("[data-state], [data-traceback]", "dead", hostileHTML)
	s.awaitText(hostileHTML, "original-name")
	if text := s.text(); strings.Contains(text, "Replay") || strings.Contains(text, "Webhook attempts") {
		s.t.Errorf("a worker's job offers a replay or attempts: %s", text)
	}
	s.inspect("job")
	s.show("queues/workers/jobs/jobs/0/999")
	s.await(`document.querySelector("[role=alert]")?.innerText.includes("999")`)
}

// denyJobs looks at the queue as a user who may only describe it.
func (s *operator) denyJobs() {
	viewer := s.user("viewer", `"operation":"describe","type":"group","name":"workers"`, `"operation":"describe","type":"topic","name":"jobs"`)
	s.switchUser("viewer", viewer)
	for view, buttons := range map[string]int{"": 10, "/attempts": 6, "/jobs/jobs/0/1": 3} {
		s.show("queues/workers" + view)
		s.awaitText("chronik acl allow viewer read group:workers")
		s.awaitCount("[data-lacking=true]", buttons)
	}
	for _, r := range s.node.Node().Security().Refusals() {
		if r.Principal == "User:viewer" {
			s.t.Errorf("the console caused a denial: %+v", r)
		}
	}
	s.switchUser("administrator", s.admin)
}

func (s *operator) switchUser(name, header string) {
	s.t.Helper()
	s.press("Log out")
	s.enter(name, s.password(header))
}

func (s *operator) purgeAndDelete() {
	s.show("queues/workers")
	s.openDialog("Purge")
	s.click("dialog [name=dead]")
	s.inspect("purge")
	s.confirm("workers", "Cancel all jobs")
	s.awaitText("Canceled jobs: 63", "No dead letters")
	s.awaitAll("[data-count=Waiting] dd, [data-count=Dead] dd", "0", "0")
	s.openDialog("Delete")
	s.confirm("workers", "Delete permanently")
	s.awaitText("No queues yet")
}
