package browser

import (
	"fmt"

	"github.com/chromedp/chromedp"
)

// module evaluates an expression as text. In it, m is the script at a path below static, without ".js".
func (p *tab) module(name, expression string) string {
	p.t.Helper()
	ctx, cancel := p.within()
	defer cancel()
	text, err := chromedp.Run(ctx, chromedp.Evaluate[string](
		fmt.Sprintf(`import("/assets/%s.js").then((m) => String(%s))`, name, expression), chromedp.EvalAwaitPromise))
	if err != nil {
		p.t.Fatalf("%s of %s.js: %v", expression, name, err)
	}
	return text
}

// words compares what is computed for people with what they should read.
func (s *site) words() {
	s.show("nodes")
	const query, completion = "records/search/query", "records/search/completion"
	for _, tc := range []struct{ module, expression, want string }{
		{"ui/units", `m.valueText("retention.ms", "604800000")`, "7 days"},
		{"ui/units", `m.valueText("retention.ms", "3600000")`, "1 hour"},
		{"ui/units", `m.valueText("retention.ms", "1500")`, "1500 ms"},
		{"ui/units", `m.valueText("retention.ms", "-1")`, "unlimited"},
		{"ui/units", `m.valueText("local.retention.ms", "-2")`, "-2"},
		{"ui/units", `m.valueText("flush.messages", "9223372036854775807")`, "unlimited"},
		{"ui/units", `m.valueText("segment.bytes", "268435456")`, "256 MiB"},
		{"ui/units", `m.valueText("max.message.bytes", "1048588")`, "1048588 bytes"},
		{"ui/units", `m.valueText("cleanup.policy", "compact")`, "compact"},
		{"ui/units", `m.parseValue("retention.ms", " 7 Days ")`, "604800000"},
		{"ui/units", `m.parseValue("retention.ms", "1.5h")`, "5400000"},
		{"ui/units", `m.parseValue("retention.ms", "30 min")`, "1800000"},
		{"ui/units", `m.parseValue("retention.ms", "604800000")`, "604800000"},
		{"ui/units", `m.parseValue("retention.bytes", "unlimited")`, "-1"},
		{"ui/units", `m.parseValue("flush.ms", "unlimited")`, "9223372036854775807"},
		{"ui/units", `m.parseValue("retention.bytes", "10 GiB")`, "10737418240"},
		{"ui/units", `m.parseValue("retention.bytes", "10 GB")`, "10000000000"},
		{"ui/units", `m.parseValue("segment.bytes", "1048588 bytes")`, "1048588"},
		{"ui/units", `m.parseValue("compression.type", "lz4")`, "lz4"},
		{"ui/units", `m.parseValue("retention.ms", "7 moons")`, "7 moons"}, // which the API refuses

		{"groups/lag", `m.lagStatus(m.summarize({members: [], partitions: [{committed: 3}], lag: 5}))`, "bad,no active consumers"},
		{"groups/lag", `m.lagStatus(m.summarize({members: [1], partitions: [{committed: 3}], lag: 0}))`, "good,caught up"},
		{"groups/lag", `m.lagStatus(m.summarize({members: [1], partitions: [{}], lag: 5}))`, "warn,no commits yet"},
		{"groups/lag", `m.lagStatus(m.summarize({members: [1], partitions: [{committed: 3}], lag: 5}))`, ",checking progress…"},
		{"groups/lag", `(() => { // member b has never committed, and has had lag since the second minute
			const tracker = new m.LagTracker(), at = (minute) => m.summarize({group: "g", members: [1, 2], lag: 5,
				partitions: [{member: "a", committed: 1000 * minute, lag: 4}, {partition: 1, member: "b", lag: minute < 2 ? 0 : 1}]});
			for (let minute = 0; minute <= 7; minute++) tracker.add([at(minute)], 60000 * minute);
			return [m.lagStatus(at(7), tracker.of("g")), tracker.of("g").idleMember];
		})()`, "bad,stalled for at least 5 min,b"},
		{"groups/lag", `(() => { // a consumer in a crash loop is absent, or has a new id
			const tracker = new m.LagTracker(), at = (minute) => m.summarize({group: "g", members: [1], lag: 5,
				partitions: [{member: minute % 2 ? "m" + minute : undefined, committed: 3, lag: 5}]});
			for (let minute = 0; minute <= 7; minute++) tracker.add([at(minute)], 60000 * minute);
			return [m.lagStatus(at(7), tracker.of("g")), tracker.of("g").idleMember];
		})()`, "bad,stalled for at least 7 min,m7"},
		{"groups/lag", `(() => { // a consumer works on one of its partitions at a time
			const tracker = new m.LagTracker(), at = (minute) => m.summarize({group: "g", members: [1], lag: 5,
				partitions: [{member: "a", committed: minute, lag: 4}, {partition: 1, member: "a", lag: 1}]});
			for (let minute = 0; minute <= 7; minute++) tracker.add([at(minute)], 60000 * minute);
			return [tracker.of("g").idleSeconds];
		})()`, "0"},
		{"groups/lag", `m.lagStatus({members: 1, committed: 9, topics: ["a"], lag: 7200}, {commitRate: 30, catchUpRate: 10})`,
			"good,catching up, 12 min left"},
		{"groups/lag", `m.lagStatus({members: 1, committed: 9, topics: ["a"], lag: 7200}, {commitRate: 30, catchUpRate: -10})`,
			"warn,falling behind"},
		{"groups/lag", `m.lagStatus({members: 1, committed: 9, topics: ["a"], lag: 72}, {commitRate: 30, catchUpRate: -1})`,
			"good,keeping up"},
		{"groups/lag", `m.lagStatus({members: 1, committed: 9, topics: ["a"], lag: 72}, {idleSeconds: 60, commitRate: 0, catchUpRate: -1})`,
			"bad,stalled for at least 60 s"},
		{"groups/lag", `(() => {
			const tracker = new m.LagTracker(), at = (committed, lag) => [{group: "g", committed, lag}];
			tracker.add(at(0, 1000), 0);
			const early = tracker.of("g");
			tracker.add(at(200, 900), 10000);
			const {commitRate, catchUpRate} = tracker.of("g");
			tracker.add(at(100, 1000), 12000); // reset
			return [early, commitRate, catchUpRate, tracker.of("g")];
		})()`, ",20,10,"},

		{"records/columns", `m.withPaths([["", "{"], ["name", '"a"'], ["", ":{"], ["name", '"b"'], ["", "},"], ["name", '"c"'],
			["", ":[{"], ["name", '"d"'], ["", "}],"], ["name", '"e.f"'], ["", "}"]]).flatMap((t) => t[0] ? [t[2]] : [])`,
			"a,a.b,c,,"},
		{"records/columns", `m.fieldOf({value: '{"a":{"b":12345678901234567890}}'}, "a.b")`, "12345678901234567890"},
		{"records/columns", `m.fieldOf({value: '{"a":{"b":[1,true]}}'}, "a")`, `{"b":[1,true]}`},
		{"records/columns", `m.fieldOf({value: 'text'}, "a")`, "undefined"},

		{query, `["o-4711", "json.id == 1", "!has(json.id)", "total = 5", "total > 5", "value.contains('x')", '"a" in json.tags',
			"a=b", "json", "value: 5", "<b>", "text messages", "GET /a?b=c"].map(m.kindOf)`,
			"q,where,where,where,where,where,where,where,q,q,q,q,q"},
		{query, `m.filterParams({kind: "q", text: 'Say "HI" 張'}).where`, `text.lowerAscii().contains("say \"hi\" 張")`},
		{query, `m.filterParams({kind: "q", text: "MÜLLER.1"}).where`, `text.matches("(?i)MÜLLER\\.1")`},
		{query, `JSON.stringify([m.searchOf({q: ""}), m.searchOf({key: "a"}), m.filterParams({kind: "key", text: "a"})])`,
			`[null,{"kind":"key","text":"a"},{"key":"a"}]`},
		{completion, `JSON.stringify(m.fieldsOf([{value: '{"id":12345678901234567890,"in":{"a b":"x"},"list":[1]}',
			headers: [{name: "content-type", value: "json"}]}, {value: "text", headers: []}]).map((f) => f.path + " " + f.sample))`,
			`["json.id 12345678901234567890","json[\"in\"][\"a b\"] \"x\"","headers[\"content-type\"] \"json\""]`},
		{completion, `JSON.stringify(m.completions([{path: "json.total"}, {path: "json.id"}], "json.id == 1 && json.t", "where"))`,
			`{"from":16,"fields":[{"path":"json.total"}]}`},
		{completion, `m.completions([{path: "json.total"}], "json.total", "where").fields.length`, "0"},

		{"transactions/state", `[59, 60].map((s) => m.isHanging({state: "Ongoing", started: 1000}, 1000 + s * 1000))`, "false,true"},
		{"transactions/state", `["PrepareAbort", "CompleteAbort"].map((state) => m.isHanging({state, started: 0}, 90000))`, "true,false"},
		{"transactions/state", `(() => {
			const at = (...stable) => stable.map((n, i) => ({partition: i, last_stable_offset: n, high_watermark: 9}));
			return m.stillBlocked([...at(3, 4, 9), {partition: 3}], at(3, 2, 9, 9)).map((p) => p.partition);
		})()`, "0"},

		{"ui/format", `JSON.stringify(["86,855", "2 / 117", "0/7", "x", ""].map(m.parseOffset))`,
			`[{"offset":"86855"},{"partition":"2","offset":"117"},{"partition":"0","offset":"7"},null,null]`},
	} {
		if got := s.module(tc.module, tc.expression); got != tc.want {
			s.t.Errorf("%s: %q, want %q", tc.expression, got, tc.want)
		}
	}
}

// columns makes fields of JSON values columns, by a click or by name, and keeps the
// view.
func (s *site) columns() {
	s.topic("fields", 1)
	s.call("POST", "/v1/topics/fields/batches", `{"records":[
		{"value":"{\"id\":12345678901234567890,\"customer\":{\"name\":\"Ada\"},\"lines\":[{\"sku\":1}]}"},{"value":"no document"}]}`)
	s.show("topics/fields?open=0")
	s.await(`document.querySelectorAll("a.json").length === 4`) // not what is in the list
	s.do(chromedp.Evaluate[chromedp.Void](`document.querySelector("a.json").click()`))
	s.await(`[...document.querySelectorAll("td.field")].some((e) => e.innerText === "12345678901234567890")`)
	s.await(`location.hash === "#/topics/fields?cols=id&open=0"`)
	s.checkAccessibility("columns")
	s.unfold("more")
	s.fill("cols", "id, customer.name\r")
	s.await(`[...document.querySelectorAll("td.field")].map((e) => e.innerText).join() === "–,–,12345678901234567890,Ada"`)
	s.unfold("more")
	s.fill("saved", "names\r")
	s.show("topics/fields")
	s.awaitText("no document")
	s.unfold("more")
	s.press("names")
	s.await(`document.querySelectorAll("td.field").length === 4`)
}
