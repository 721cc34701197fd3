// Package browser tests the console in headless Chromium: make browser.
package browser

import (
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/chroniklog/chronik/server/topicconfig"
	"github.com/chroniklog/chronik/test/servertest"
)

// TestBrowser drives every screen in a real browser against a live cluster.
// The steps share both, but each has its own topics and groups. The last one
// kills a node.
func TestBrowser(t *testing.T) {
	t.Parallel()
	browser(t) // skip before a cluster is started
	c := servertest.StartCluster(t, 3, withCachedAssets())
	s := &site{tab: openTab(t, c.Nodes[0].URL), cluster: c}
	for _, step := range []struct {
		name string
		run  func(*site)
	}{
		{"no login", (*site).noLogin},
		{"topics", (*site).topics},
		{"records", (*site).records},
		{"values", (*site).values},
		{"all partitions", (*site).allPartitions},
		{"words", (*site).words},
		{"columns", (*site).columns},
		{"produce", (*site).produce},
		{"configs", (*site).configs},
		{"figures", (*site).figures},
		{"groups", (*site).groups},
		{"search", (*site).search},
		{"order", (*site).order},
		{"expressions", (*site).expressions},
		{"field searches", (*site).fieldSearches},
		{"field search form", (*site).fieldSearchForm},
		{"of a key", (*site).ofKey},
		{"key history", (*site).keyHistory},
		{"chat of the guide", (*site).guideChat},
		{"yesterday", (*site).yesterday},
		{"trace", (*site).trace},
		{"replay", (*site).replay},
		{"returned", (*site).returned},
		{"consumers", (*site).consumers},
		{"behind", (*site).behind},
		{"standing", (*site).standing},
		{"transactions", (*site).transactions},
		{"overview", (*site).overview},
		{"history", (*site).history},
		{"lag history", (*site).lagHistory},
		{"nodes", (*site).nodes},
		{"problems", (*site).problems},
		{"keyboard", (*site).keyboard},
		{"steady", (*site).steady},
		{"full disk", (*site).crammed},
		{"sorted", (*site).sorted},
		{"topic list", (*site).topicList},
		{"incomplete lists", (*site).incompleteLists},
		{"row clicks", (*site).rowClicks},
		{"opened", (*site).opened},
		{"focused", (*site).focused},
		{"curl", (*site).curl},
		{"export", (*site).export},
		{"import", (*site).importCSV},
		{"kcat", (*site).kcat},
		{"pictures", (*site).pictures},
		{"dark", (*site).dark},
		{"unfolded", (*site).unfolded},
		{"long", (*site).long},
		{"every view", (*site).everyView},
		{"tail", (*site).tail},
		{"busy tail", (*site).busyTail},
		{"curl of the tail", (*site).curlTail},
		{"recovers", (*site).recovers},
		{"tail through cuts", (*site).tailThroughCuts},
		{"tail through a failover", (*site).tailThroughFailover},
	} {
		if !t.Run(step.name, func(t *testing.T) {
			outer := s.tab.t
			s.tab.t = t
			defer func() { s.tab.t = outer; s.expect() }()
			step.run(s)
		}) {
			return
		}
	}
}

// site is the console of a cluster.
type site struct {
	*tab
	cluster *servertest.Cluster
}

// call sends a request to the first node, with header pairs, and returns the answer's body.
func (s *site) call(method, path, body string, header ...string) string {
	s.t.Helper()
	n := s.cluster.Nodes[0]
	r, err := http.NewRequestWithContext(s.t.Context(), method, n.URL+path, strings.NewReader(body))
	if err != nil {
		s.t.Fatal(err)
	}
	r.Header.Set("Content-Type", "application/json")
	for i := 0; i < len(header); i += 2 {
		r.Header.Set(header[i], header[i+1])
	}
	resp, err := n.Client.Do(r)
	if err != nil {
		s.t.Fatal(err)
	}
	defer func() { _ = resp.Body.Close() }()
	answer, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode >= 300 {
		s.t.Fatalf("%s %s: %d %s %v", method, path, resp.StatusCode, answer, err)
	}
	return string(answer)
}

// topic creates one, with three replicas.
func (s *site) topic(name string, partitions int) {
	s.t.Helper()
	s.call("POST", "/v1/topics", fmt.Sprintf(`{"name":%q,"partitions":%d,"replication_factor":3}`, name, partitions))
}

// write appends records "from" to "to", without it, to a partition.
func (s *site) write(topic string, partition, from, to int) {
	s.t.Helper()
	var list []string
	for i := from; i < to; i++ {
		list = append(list, fmt.Sprintf(`{"partition":%d,"key":"k%d","value":"record %d"}`, partition, i%7, i))
	}
	s.call("POST", "/v1/topics/"+topic+"/batches", `{"records":[`+strings.Join(list, ",")+`]}`)
}

// rows are the places ("0/42") of the records shown, from top to bottom.
func (s *site) rows() []string {
	return value[[]string](s.tab, `[...document.querySelectorAll("[data-record]")].map((e) => e.dataset.record)`)
}

// awaitRows waits for a page that begins and ends with these records.
func (s *site) awaitRows(first, last string, n int) {
	s.t.Helper()
	s.await(fmt.Sprintf(`(() => {
		const rows = [...document.querySelectorAll("[data-record]")].map((e) => e.dataset.record);
		return rows.length === %d && rows[0] === %q && rows.at(-1) === %q;
	})()`, n, first, last))
}

// noLogin: while there are no users, nothing speaks of them.
func (s *site) noLogin() {
	s.show("")
	s.awaitText("Nodes up")
	s.await(`performance.getEntriesByType("resource").some((e) => e.name.endsWith("/v1/login") && e.responseEnd > 0)`)
	if bar := value[string](s.tab, `document.querySelector("header.top").innerText`); strings.Contains(bar, "Log") ||
		strings.Contains(bar, "Access") || strings.Contains(bar, "ANONYMOUS") {
		s.t.Errorf("the bar has %s", bar)
	}
}

func (s *site) topics() {
	s.show("topics")
	s.awaitText("No topics yet")
	s.task(effort{clicks: 2, entries: 3}, func() {
		s.press("New topic")
		s.fill("name", "orders")
		s.fill("partitions", "3")
		s.fill("keep", "7 days")
		s.press("Create")
		s.await(`location.hash === "#/topics/orders"`)
	})
	s.awaitText("No records to show.")
	got := s.call("GET", "/v1/topics/orders", "")
	if !strings.Contains(got, `"partitions":3`) || !strings.Contains(got, `"retention.ms":"604800000"`) {
		s.t.Errorf("the topic that was made: %s", got)
	}
	s.topic("doomed", 1)
	s.show("topics")
	s.await(`document.querySelectorAll("[data-row]").length === 2`)
	s.do(chromedp.SendKeys("[data-search]", "OOM"))
	s.await(`document.querySelectorAll("[data-row]").length === 1 && location.hash === "#/topics?q=OOM"`)
	s.press("doomed")
	s.awaitText("No records to show.")
	s.write("doomed", 0, 0, 3) // which the page sees by itself
	s.awaitRows("0/2", "0/0", 3)
	s.press("Empty")
	s.awaitText("permanently deletes 3 records")
	s.do(chromedp.SendKeys("dialog input", "doomed"))
	s.press("Delete records")
	s.awaitText("No records to show.")
	s.press("Delete")
	s.awaitText("Only a backup can restore it")
	s.do(chromedp.SendKeys("dialog input", "doom"))
	s.await(`document.querySelector("dialog button.danger").disabled`)
	s.do(chromedp.SendKeys("dialog input", "ed"))
	s.expect("404") // the page may be looking for new records
	s.press("Delete permanently")
	s.await(`location.hash === "#/topics" && document.querySelectorAll("[data-row]").length === 1`)
	if got := s.call("GET", "/v1/topics", ""); strings.Contains(got, "doomed") {
		s.t.Errorf("the topic is still there: %s", got)
	}
}

func (s *site) records() {
	s.topic("pages", 1)
	s.write("pages", 0, 0, 120)
	s.show("topics/pages")
	s.awaitRows("0/119", "0/70", 50)
	s.await(`document.querySelector(".button.off").innerText === "Previous"`)
	s.press("Next")
	s.awaitRows("0/69", "0/20", 50)
	s.press("Next")
	s.awaitRows("0/19", "0/0", 20)
	s.await(`document.activeElement.innerText === "Next"`) // which leads nowhere now
	s.await(`document.querySelector("[data-range]").innerText === "0 – 19 of 0 – 119"`)
	s.await(`document.querySelector(".button.off").innerText === "Next"`)
	s.press("Previous")
	s.awaitRows("0/69", "0/20", 50)
	s.await(`document.querySelector("[data-from] button").innerText === "From: before offset 70"`)
	s.press("Previous")
	s.awaitRows("0/119", "0/70", 50)
	s.do(chromedp.NavigateBack())
	s.awaitRows("0/69", "0/20", 50)
	s.unfold("from")
	s.fill("offset", "1,17\r") // as it is shown
	s.awaitRows("0/117", "0/119", 3)
	s.await(`document.querySelector("[data-from] button").innerText === "From: offset 117"`)
	s.unfold("from")
	s.press("Oldest")
	s.awaitRows("0/0", "0/49", 50)
	s.press("Next")
	s.awaitRows("0/50", "0/99", 50)
	s.press("Previous")
	s.awaitRows("0/0", "0/49", 50)

	late := time.Now().Add(30 * time.Minute)
	s.call("POST", "/v1/topics/pages/batches", fmt.Sprintf(`{"records":[{"value":"late","timestamp":%d}]}`, late.UnixMilli()))
	when := late.Add(-time.Minute).Format("2006-01-02T15:04:05")
	s.do(chromedp.Evaluate[chromedp.Void](fmt.Sprintf(`(() => {
		const field = document.querySelector('input[name="time"]');
		field.value = %q;
		field.form.requestSubmit();
	})()`, when)))
	s.awaitRows("0/120", "0/120", 1)
	s.do(chromedp.Reload())
	s.await(fmt.Sprintf(`+new Date(document.querySelector('input[name="time"]')?.value) === +new Date(%q)`, when))
}

// pixel is a PNG of one.
const pixel = "iVBORw0KGgoAAAANSUhEUgAAAAEAAAABCAYAAAAfFcSJAAAADUlEQVR42mNk+M9QDwADhgGAWjR9awAAAABJRU5ErkJggg=="

func (s *site) values() {
	s.topic("values", 1)
	s.call("POST", "/v1/topics/values/batches", `{"records":[
		{"key":"u1","value":"{\"id\":12345678901234567890,\"tags\":[\"a\",\"b\"],\"none\":{},\"text\":\"<b>no markup</b>\"}",
		 "headers":[{"name":"Trace","value":"abc"},{"name":"Raw","value":"AAEC/w==","encoding":"base64"}]},
		{"value":"AAECaGVsbG//","encoding":"base64"},
		{"key":"u1","value":null},
		{"value":"<img src=x onerror=alert(1)>"},
		{"value":"`+pixel+`","encoding":"base64"}]}`)
	s.show("topics/values")
	s.awaitRows("0/4", "0/0", 5)
	s.awaitText("<img src=x onerror=alert(1)>", "tombstone", "00 01 02 68 65 6c 6c 6f ff")
	s.press("0")
	// The numbers of a document are shown as they were written.
	s.awaitText("\"id\": 12345678901234567890,\n", "\"tags\": [\n    \"a\",\n    \"b\"\n  ],", `"none": {},`, "Trace", "00 01 02 ff")
	s.await(`[...document.querySelectorAll(".json.name")].some((e) => e.innerText === '"id"')`)
	s.await(`document.querySelector(".json.number").innerText === "12345678901234567890"`)
	s.await(`document.querySelector("[data-download]").download === "values-0-0"`)
	s.shot("records")
	s.do(chromedp.Click(`//*[@aria-label="Value as"]/button[.="Hex"]`))
	s.awaitText("00000000  7b 22 69 64 22 3a 31 32")
	s.do(chromedp.Click(`//*[@aria-label="Value as"]/button[.="Text"]`))
	s.awaitText(`{"id":12345678901234567890,"tags"`)
	s.press("0")
	s.press("1")
	s.awaitText("00000000  00 01 02 68 65 6c 6c 6f ff", "...hello.")
	s.do(chromedp.Evaluate[chromedp.Void](`Object.defineProperty(navigator, "clipboard",
		{value: {writeText: async (text) => { window.copied = text; }}}); void 0`))
	s.press("Copy link")
	const link = "#/topics/values?partition=0&offset=1&open=1"
	s.await(`window.copied === location.origin + location.pathname + location.search + ` + quoted(link))
	s.press("Copied")
	s.do(chromedp.Click(`.facts a[title="Read from this record"]`))
	s.await(`location.hash === ` + quoted(link))
	s.awaitRows("0/1", "0/4", 4)
	s.await(`document.querySelector("[data-record='0/1'] [aria-expanded=true]")`)
	if n := value[int](s.tab, `document.querySelectorAll("main img, main b").length`); n != 0 {
		s.t.Error("a record became markup")
	}
	s.press("4")
	s.await(`document.querySelector("[data-picture]")?.innerText === "1 × 1"`)
}

func (s *site) allPartitions() {
	s.topic("wide", 3)
	for p := range 3 {
		s.write("wide", p, 0, 40)
	}
	s.show("topics/wide")
	s.await(`document.querySelectorAll("[data-record]").length === 50`)
	s.await(`document.querySelector("a[role=link]").innerText === "Previous"`)
	seen := make(map[string]int)
	var pages [][]string
	for range 10 {
		s.await(`!document.querySelector(".stale")`)
		rows := s.rows()
		pages = append(pages, rows)
		for _, row := range rows {
			seen[row]++
		}
		if !value[bool](s.tab, `document.querySelector("a[data-next]") !== null`) {
			break
		}
		s.press("Next")
		s.await(fmt.Sprintf(`document.querySelector("[data-record]")?.dataset.record !== %q`, rows[0]))
	}
	for p := range 3 {
		for i := range 40 {
			if row := fmt.Sprintf("%d/%d", p, i); seen[row] != 1 {
				s.t.Errorf("%s was shown %d times", row, seen[row])
			}
		}
	}
	s.backThrough(pages)
	// What came after the newest page was shown is on the one before it.
	s.press("Previous")
	s.awaitText("No records to show.")
	s.write("wide", 1, 40, 43)
	s.awaitRows("1/42", "1/40", 3)
	s.press("Next")
	s.awaitRows(pages[0][0], pages[0][49], 50)
	s.unfold("from")
	s.press("Oldest")
	s.await(`document.querySelector("[data-record]")?.dataset.record.endsWith("/0")`)
	// A link of the first release takes the partitions in turns.
	s.show("topics/wide?from=earliest")
	s.await(`document.querySelector("[data-record]")?.dataset.record === "0/0"`)
	s.press("Next")
	s.await(`location.hash.startsWith("#/topics/wide?cursor=")`)
	s.await(`document.querySelector("[data-from] button").innerText === "From: a later page"`)
	s.choose("partition", "2")
	s.awaitRows("2/39", "2/0", 40)
	s.press("Partitions")
	s.await(`document.querySelectorAll("[data-partition]").length === 3`)
	for p := range 3 {
		s.await(fmt.Sprintf(`(() => {
			const row = document.querySelector("[data-partition='%d']").innerText;
			return /node \d/.test(row) && /\t4[03]\t/.test(row);
		})()`, p))
	}
}

// backThrough pages back from the last of these pages, by key and by button, and
// across a reload.
func (s *site) backThrough(pages [][]string) {
	s.t.Helper()
	if len(pages) < 3 {
		s.t.Fatalf("%d pages are not enough to go back through", len(pages))
	}
	for i := len(pages) - 2; i >= 0; i-- {
		if i == 0 {
			s.do(chromedp.Reload())
			s.awaitText("Previous")
			s.key("[")
		} else {
			s.press("Previous")
		}
		s.awaitRows(pages[i][0], pages[i][len(pages[i])-1], len(pages[i]))
		s.await(`!document.querySelector(".stale")`)
	}
}

func (s *site) produce() {
	s.topic("letters", 2)
	s.show("topics/letters")
	s.press("Write a record")
	s.fill("value", `{"n":1`)
	s.awaitText("Not valid JSON")
	s.fill("value", `{"n":1}`)
	s.await(`document.querySelector("[data-json]").innerText === ""`)
	s.choose("partition", "1")
	s.fill("key", "a key")
	s.fill("value", `{"n":1}`)
	s.fill("headers", "Kind: test")
	s.press("Write")
	s.awaitText("Written to partition 1 at offset 0")
	s.press("Write")
	s.awaitText("Written to partition 1 at offset 1")
	got := s.call("GET", "/v1/topics/letters/partitions/1/records?offset=0", "")
	if !strings.Contains(got, `"key":"a key"`) || !strings.Contains(got, `"value":"{\"n\":1}"`) ||
		!strings.Contains(got, `"name":"Kind","value":"test"`) {
		s.t.Errorf("what was written: %s", got)
	}
	s.do(chromedp.Click(chromedp.CSS("dialog input[name=none]")))
	s.press("Write")
	s.awaitText("at offset 2")
	s.press("2")
	s.awaitRows("1/2", "1/2", 1)
	s.awaitText("tombstone, which deletes its key")
}

func (s *site) configs() {
	s.show("topics/orders/configs")
	s.await(`document.querySelector("[data-config='retention.ms']")?.querySelector("[data-source=topic]")`)
	s.do(chromedp.Click(`[aria-label="Edit max.message.bytes"]`))
	s.fill("value", "nonsense")
	s.expect("400")
	s.press("Save")
	s.awaitText("invalid_config", "Nothing was changed")
	s.fill("value", "2000000")
	s.press("Save")
	s.await(`document.querySelector("[data-config='max.message.bytes']")?.innerText.includes("2000000")`)
	// What was set comes first, and the largest number is no limit.
	s.await(`document.querySelectorAll("[data-config]")[2].querySelector("[data-source=default]") &&
		document.querySelectorAll("[data-source=topic]").length === 2`)
	s.await(`[...document.querySelectorAll("tbody tr")].slice(0, 6).map((e) => e.dataset.config ?? e.textContent).join() ===
		"Changed,retention.ms,max.message.bytes,Common,retention.bytes,cleanup.policy"`)
	// Each of the 11 common configs exists, so the others follow them and two headings.
	s.await(`document.querySelectorAll("tbody tr")[13].textContent === "Other"`)
	s.await(`[...document.querySelectorAll("[data-config]")].every((e) => e.querySelector(".description").innerText)`)
	s.awaitText(topicconfig.Doc("retention.ms"))
	s.awaitFigure("Retention", "7 days")
	s.shot("configs")
	s.await(`document.querySelector("[data-config='flush.ms']").innerText.includes("unlimited")`)
	s.do(chromedp.Click(`[aria-label="Edit retention.ms"]`))
	s.press("Reset to default")
	s.await(`document.querySelector("[data-config='retention.ms'] [data-source=default]")`)
	if got := s.call("GET", "/v1/topics/orders", ""); !strings.Contains(got, `"configs":{"max.message.bytes":"2000000"}`) {
		s.t.Errorf("the configs: %s", got)
	}
	s.confirmConfig()
}

// confirmConfig checks that a change with a warning waits for a confirmation, unless the node cannot validate it.
func (s *site) confirmConfig() {
	const edit = `[aria-label="Edit chronik.partitioner"]`
	s.do(chromedp.Click(edit))
	s.fill("value", "crc32")
	s.press("Save")
	s.await(`document.querySelector("dialog .notice")?.innerText.includes("can go to another partition")`)
	if got := s.call("GET", "/v1/topics/orders", ""); !strings.Contains(got, `"configs":{"max.message.bytes":"2000000"}`) ||
		value[bool](s.tab, `document.querySelector("[data-warnings]") !== null`) {
		s.t.Errorf("the change is stored or reported before its confirmation: %s", got)
	}
	s.press("Save anyway")
	s.await(`document.querySelector("[data-config='chronik.partitioner'] [data-source=topic]")`)

	// The next validation gets the response of a 0.4.0 node.
	s.do(chromedp.Evaluate[chromedp.Void](`{
		const ask = fetch;
		window.fetch = async (address, options) => {
			if (!options?.body?.includes("validate_only")) return ask(address, options);
			window.fetch = ask;
			return Response.json({code: "unknown_field"}, {status: 400});
		};
	}`), chromedp.Click(edit))
	s.press("Reset to default")
	s.await(`document.querySelector("[data-config='chronik.partitioner'] [data-source=default]")`)
	s.press("Dismiss")
}

func (s *site) overview() {
	s.show("")
	s.await(`document.querySelector('[data-tile="Nodes up"]')?.innerText.includes("3 of 3")`)
	s.await(`document.querySelector('[data-tile="Controller"]').innerText.match(/node [123]/)`)
	s.await(`document.querySelectorAll("[data-node]").length === 3`)
	s.await(`document.querySelectorAll(".plot canvas").length === 4`)
	// Two readings make a rate; what is written between them shows in it, and
	// as that of the node that leads the partition, whichever node is asked.
	const label = `(document.querySelector(".plot [role=img]")?.getAttribute("aria-label") ?? "")`
	s.await(label + `.match(/appended \d/)`)
	s.awaitText("Cluster, last 5 minutes")
	s.topic("away", 3)
	leader := s.leader("away")
	partition := s.ledBy("away", leader)
	appended := func() { s.write("away", partition, 0, 500) }
	appended()
	s.await(label + `.match(/appended [1-9]/)`)
	s.choose("node", fmt.Sprint(leader))
	s.await(fmt.Sprintf(`location.hash === "#/?node=%d"`, leader))
	s.awaitText(fmt.Sprintf("Node %d, last 5 minutes", leader))
	s.do(chromedp.Reload())
	s.awaitText(fmt.Sprintf("Node %d, last 5 minutes", leader))
	s.await(label + `.match(/appended \d/)`)
	appended()
	s.await(label + `.match(/appended [1-9]/)`)
	s.await(`document.querySelectorAll(".plot [role=img]")[3].getAttribute("aria-label").match(/lag \d/)`)
	s.show("")
	s.await(label + `.match(/appended \d/)`)
	s.shot("overview")
}

func (s *site) nodes() {
	s.show("nodes")
	s.await(`document.querySelectorAll("[data-node]").length === 3`)
	for i, n := range s.cluster.Nodes {
		s.awaitText(strings.TrimPrefix(n.URL, "http://"), n.Kafka)
		s.awaitDisk(i+1, someBytes, someBytes+" of "+someBytes)
	}
	s.await(`/Voters\s*1, 2, 3/.test(document.querySelector("[data-raft]").innerText)`)
	s.shot("nodes")
}

func (s *site) problems() {
	s.expect("404")
	s.show("topics/none")
	s.awaitText("unknown_topic", "Try again")
	s.await(`document.querySelector('.notice a[href="/manual/reference/ERRORS.html#unknown_topic"]')`)
	s.await(`document.querySelector('.top a[href="/manual/guides/TOPICS.html"]')`)
	s.show("groups/none")
	s.awaitText("unknown_group")
	s.show("nowhere")
	s.awaitText("Page not found")
	s.show("topics")
	s.press("New topic")
	s.fill("name", "orders")
	s.expect("409")
	s.press("Create")
	s.awaitText("topic_exists", "Nothing was changed")
}

func (s *site) keyboard() {
	s.show("topics")
	s.awaitText("orders")
	s.key("/")
	s.await(`document.activeElement.matches("[data-search]")`)
	s.do(chromedp.KeyEvent("pages"))
	s.await(`document.querySelectorAll("[data-row]").length === 1`)
	s.do(chromedp.KeyEvent(kb.Escape))
	s.await(`document.activeElement === document.body`)
	s.key("j")
	s.do(chromedp.KeyEvent(kb.Enter))
	s.await(`location.hash === "#/topics/pages"`)
	s.awaitRows("0/120", "0/71", 50)
	s.key("]")
	s.awaitRows("0/70", "0/21", 50)
	s.key("jjjk")
	s.await(`document.activeElement.innerText === "69"`)
	s.do(chromedp.KeyEvent(kb.Enter))
	s.await(`document.querySelector("[data-record='0/69'] .details")`)
	s.key("[")
	s.awaitRows("0/120", "0/71", 50)
	s.key("?")
	s.awaitText("Next or previous row")
	s.do(chromedp.KeyEvent(kb.Escape))
	s.await(`!document.querySelector("dialog")`)
}

// curl runs what the console shows.
func (s *site) curl() {
	sh, err := exec.LookPath("curl")
	if err != nil {
		s.t.Skip("no curl")
	}
	for view, what := range map[string]string{
		"": `"cluster_id"`, "topics": `"topics"`, "topics/pages/partitions": `"isr":[1,2,3]`, "groups": `"groups"`,
		"nodes": `"raft"`, "topics?q=pag": `"name":"pages"`, "topics/pages?offset=60": `"offset":60,`,
		"topics/orders/configs": `"effective_configs"`, "topics/jobs/consumers": `"groups"`,
		"groups/workers": `"group":"workers"`, "topics/pages?time=1&partition=0": `"offset":0,`,
	} {
		s.show(view)
		s.awaitLoaded()
		if value[bool](s.tab, `document.querySelector("[data-more]") !== null`) {
			s.unfold("more")
		}
		s.press("Copy as curl")
		s.await(`document.querySelector("dialog pre")`)
		command := value[string](s.tab, `document.querySelector("dialog pre").innerText`)
		if !strings.HasPrefix(command, "curl ") {
			s.t.Fatalf("%s shows %q", view, command)
		}
		command = sh + " -s " + strings.TrimPrefix(command, "curl ")
		got, err := exec.CommandContext(s.t.Context(), "sh", "-c", command).CombinedOutput()
		if err != nil || !strings.Contains(string(got), what) {
			s.t.Errorf("%s: %v, %.300s", command, err, got)
		}
	}
}

func (s *site) dark() {
	background := `getComputedStyle(document.body).backgroundColor`
	s.show("")
	s.awaitText("Nodes up")
	light := value[string](s.tab, background)
	s.press("Theme: auto")
	s.press("Theme: light")
	s.awaitText("Theme: dark")
	dark := value[string](s.tab, background)
	s.show("")
	s.awaitText("Theme: dark")
	s.await(`document.querySelectorAll(".plot canvas").length === 4`)
	if again := value[string](s.tab, background); again != dark || dark == light {
		s.t.Errorf("background: light %s, dark %s, after a reload %s", light, dark, again)
	}
	s.await(`document.querySelector(".plot [role=img]").getAttribute("aria-label").match(/appended \d/)`)
	s.shot("dark")
	s.press("Theme: dark")
	s.await(fmt.Sprintf(`%s === %q`, background, light))
}
