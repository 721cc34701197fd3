package browser

import (
	"fmt"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
)

// manyTopics replaces the topic list with 1,200 topics on two API pages. Topic t0007 has 7 records, except that
// a partition of t1198 is unavailable, and so are both of t1199.
const manyTopics = `(() => {
	const ask = window.fetch;
	window.fetch = async (address, options) => {
		if (!String(address).startsWith("/v1/topics")) return ask(address, options);
		window.requests = [...new Set([...window.requests ?? [], address])];
		const second = address.includes("page_token");
		const topics = Array.from({length: 1200}, (_, i) => ({
			id: String(i), name: "t" + String(i).padStart(4, "0"), partitions: 2, replication_factor: 1, configs: {}, internal: false,
			created_at: "2026-01-01T00:00:00Z", stats: {records: i, bytes: 0, unavailable_partitions: Math.max(0, i - 1197)},
		}));
		return Response.json(second ? {topics: topics.slice(1000)} : {topics: topics.slice(0, 1000), next_page_token: "more"});
	};
})()`

// earlierRelease rejects the stats parameter, as a node of an earlier release does.
const earlierRelease = `(() => {
	const ask = window.fetch;
	window.fetch = async (address, options) => (String(address).includes("stats=")
		? Response.json({code: "unknown_parameter", parameter: "stats"}, {status: 400}) : ask(address, options));
})()`

// noPermissions makes the user one who may see no topic.
const noPermissions = `(() => {
	const ask = window.fetch;
	window.fetch = async (address, options) => (String(address).startsWith("/v1/topics") ? Response.json({topics: []})
		: address === "/v1/login" ? Response.json({principal: "User:ann", roles: [], enforced: true})
		: address === "/v1/acls/check" ? Response.json({allowed: false, reason: "deny_acl"}) : ask(address, options));
})()`

// manyOffline reports 349 offline partitions in 300 topics, which are more topics than the overview examines.
const manyOffline = `(() => {
	const ask = window.fetch;
	window.fetch = async (address, options) => {
		if (address === "/v1/cluster") return Response.json({...await (await ask(address, options)).json(), offline_partitions: 349});
		if (!String(address).startsWith("/v1/topics")) return ask(address, options);
		return Response.json({
			topics: Array.from({length: 300}, (_, i) => ({name: "t" + i})), partitions: [{partition: 0, isr: [], replicas: [3]}],
		});
	};
})()`

// incompleteLists checks what the console says when it cannot show everything.
func (s *site) incompleteLists() {
	s.with(earlierRelease, func() {
		s.show("topics?q=sort-b")
		s.await(`document.querySelector("[data-topic=sort-b] [data-of=Records]")?.innerText === "–"`)
	})
	s.with(noPermissions, func() {
		s.show("topics")
		s.awaitText("No topics that you have permission to see.")
		s.do(chromedp.Evaluate[chromedp.Void](`void import("/assets/ui/permissions.js")
			.then((m) => m.requirePermission(["Read", "Topic", "a"]))
			.catch((error) => { window.denial = error.detail; })`))
		s.await(`window.denial?.startsWith('User:ann lacks Read on topic "a": an ACL denies it;')`)
	})
	s.with(manyOffline, func() {
		s.show("")
		s.awaitText("At least 200 partitions affected", "fail for at least 349 partitions")
	})
}

// topicList checks the sizes in the topic list, and sorting by each column.
func (s *site) topicList() {
	const names = `[...document.querySelectorAll("[data-topic]")].map((e) => e.dataset.topic)`
	order := func(want, column, direction string) {
		s.t.Helper()
		s.await(names + `.join() === ` + quoted(want))
		s.await(fmt.Sprintf(`[...document.querySelectorAll("[aria-sort]")].map((e) => e.innerText.split(" ")[0] + e.ariaSort).join() === %q`,
			column+direction))
	}
	s.topic("sort-b", 2)
	s.call("POST", "/v1/topics", `{"name":"sort-c","partitions":3,"replication_factor":1,"configs":{"retention.ms":"-1"}}`)
	s.topic("sort-a", 1)
	s.write("sort-a", 0, 0, 9)
	s.write("sort-b", 0, 0, 60)
	s.write("sort-b", 1, 0, 40)
	s.call("POST", "/v1/topics/sort-c/batches", fmt.Sprintf(`{"records":[{"value":"%020000d"}]}`, 0))
	s.show("topics?q=sort-")
	order("sort-a,sort-b,sort-c", "Name", "ascending")
	s.await(`document.querySelector("[data-topic=sort-b] [data-of=Records]").innerText === "100"`)
	s.await(`document.querySelector("[data-topic=sort-c] [data-of=Size]").innerText.endsWith(" KiB")`)
	for _, tc := range []struct{ column, direction, want string }{
		{"Size", "descending", "sort-c,sort-b,sort-a"}, {"Partitions", "descending", "sort-c,sort-b,sort-a"},
		{"Replicas", "descending", "sort-a,sort-b,sort-c"}, {"Configs", "ascending", "sort-c,sort-a,sort-b"},
		{"Created", "descending", "sort-a,sort-c,sort-b"}, {"Records", "descending", "sort-b,sort-a,sort-c"},
	} {
		s.press(tc.column)
		order(tc.want, tc.column, tc.direction)
	}
	s.do(chromedp.KeyEvent(kb.Enter)) // the header has kept the focus
	order("sort-c,sort-a,sort-b", "Records", "ascending")
	s.await(`location.hash === "#/topics?q=sort-&sort=records&order=asc"`)
	s.checkAccessibility("sorted topics")
	s.do(chromedp.Reload())
	order("sort-c,sort-a,sort-b", "Records", "ascending")
	s.do(chromedp.SendKeys("[data-search]", "a"))
	s.await(`location.hash.endsWith("&sort=records&order=asc") && !location.hash.includes("q=sort-&")`)

	s.with(manyTopics, func() {
		s.show("topics?sort=records")
		s.await(names + `[0] === "t1198" && document.querySelector("[data-of=Records]").innerText === "≥ 1,198"`)
		s.press("Next")
		s.await(names + `[0] === "t1098" && location.hash === "#/topics?sort=records&order=desc&page=2"`)
		s.await(`requests.length === 2`)
		s.show("topics?sort=records&order=asc&page=12")
		s.await(names + `.at(-1) === "t1199" && document.querySelector("[data-topic=t1199] [data-of=Records]").innerText === "–"`)
	})
}

// clickAt clicks the middle of an element with the mouse.
func (p *tab) clickAt(selector string, options ...chromedp.MouseOption) {
	p.t.Helper()
	element := `document.querySelector(` + quoted(selector) + `)`
	p.await(element)
	at := value[[]float64](p, `((box) => [box.x + box.width / 2, box.y + box.height / 2])(`+element+`.getBoundingClientRect())`)
	p.do(chromedp.MouseClickXY(at[0], at[1], options...))
}

// rowClicks opens rows by clicking beside their links.
func (s *site) rowClicks() {
	for _, tc := range []struct{ view, cell, want string }{
		{"topics?q=sort-b", "[data-topic] [data-of=Size]", "#/topics/sort-b"},
		{"topics/sort-b/partitions", "[data-partition='1'] td:last-child", "#/topics/sort-b?partition=1"},
		{"groups?q=workers", "[data-group] td:last-child", "#/groups/workers"},
		{"topics/jobs/consumers", "[data-consumer] td:last-child", "#/groups/workers"},
		{"transactions?state=all&q=a-shop", "[data-transaction] td:last-child", "#/transactions/a-shop"},
		{"topics/sort-a", "[data-record='0/8'] .value", "#/topics/sort-a?open=8"},
	} {
		s.show(tc.view)
		s.clickAt(tc.cell)
		s.await(`location.hash === ` + quoted(tc.want))
	}
	// Neither an open record's content nor its button is a second way to toggle it.
	s.clickAt("[data-record='0/8'] .details pre")
	s.press("7")
	s.await(`location.hash === "#/topics/sort-a?open=8.7"`)

	const cell = "[data-topic] [data-of=Size]"
	s.show("topics?q=sort-b")
	s.await(`document.querySelector("[data-topic]")`)
	s.do(chromedp.Evaluate[chromedp.Void](`(() => {
		window.opened = [];
		window.open = (address) => opened.push(address);
		const cell = document.querySelector("` + cell + `");
		getSelection().selectAllChildren(cell); // dragging over text ends with a click
		cell.click();
		getSelection().removeAllRanges();
	})()`))
	s.clickAt(cell, chromedp.ButtonModifiers(kb.ModifierCtrl))
	s.clickAt(cell, chromedp.ButtonMiddle)
	s.await(`opened.join() === "#/topics/sort-b,#/topics/sort-b" && location.hash === "#/topics?q=sort-b"`)
}
