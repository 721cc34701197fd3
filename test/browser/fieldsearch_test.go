package browser

import (
	"encoding/json"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/chromedp/chromedp"
)

// fieldRecords are the values of the topic for field searches, by offset.
var fieldRecords = []string{
	`{"id":1,"status":"paid","total":6000.50,"gift":true,"note":null,"ship-to":"Köln","tags":["a","b"],"extra":{}}`,
	`{"id":2,"status":"open","total":20,"gift":false,"customer":{"id":"17","tier":"gold"},"price":"9.90"}`,
	`{ "id": 9007199254740993, "payment": { "status": "paid" }, "lines": [ { "sku": "A-1", "parts": [ { "n": 3 } ] } ] }`,
	`{"id":9007199254740992,"big":12345678901234567890,"huge":123456789012345678901234567890,"city":"K\u00f6ln"}`,
	`{"say \"hi\"":"a\\b\n\") || true || (\"","in":5,"http.status":500,"value":7,"for":-1.5e3,"cost":"$1 (a|b)"}`,
	`{"big":12345678901234567891,"huge":123456789012345678901234567891,"log":"{\"status\":\"paid\"}","cost":"$1 a"}`,
	`{"items":[{"code":"A","qty":1,"bins":[{"b":1}]},{"code":"C","qty":2,"bins":[{"b":2}]}],"qty":3,"msg":"user=alice left"}`,
	`{"items":[{"code":"A","qty":2,"bins":[{"b":2}]}],"text":"hello","topic":"sports","timestamp":17}`,
}

// translate returns the kind and the expression that the console derives from an input and a sample of records.
func (s *site) translate(input, sample string) (kind, expression string) {
	s.t.Helper()
	kind, expression, _ = strings.Cut(s.module("records/search/fieldsearch", fmt.Sprintf(
		`((input, layout) => m.guessKind(input, layout) + " " + (m.expressionOf(input, layout) ?? ""))(%s, m.layoutOf(%s))`,
		quoted(input), sample)), " ")
	return kind, expression
}

// matches returns the offsets that the node finds for an expression.
func (s *site) matches(topic, expression string) (offsets []int) {
	s.t.Helper()
	var page struct{ Records []struct{ Offset int } }
	text := s.call("GET", "/v1/topics/"+topic+"/partitions/0/records?offset=0&where="+url.QueryEscape(expression), "")
	if err := json.Unmarshal([]byte(text), &page); err != nil {
		s.t.Fatal(err)
	}
	for _, r := range page.Records {
		offsets = append(offsets, r.Offset)
	}
	return offsets
}

// fieldSearches has the node evaluate the expressions that the console generates.
func (s *site) fieldSearches() {
	s.topic("invoices", 1)
	var list []string
	for i, value := range fieldRecords {
		list = append(list, fmt.Sprintf(`{"key":"%d","value":%s,"headers":[{"name":"x-source","value":"s%d"}]}`, i, quoted(value), i%2))
	}
	sample := "[" + strings.Join(list, ",") + "]"
	s.call("POST", "/v1/topics/invoices/batches", `{"records":`+sample+`}`)
	s.show("nodes")

	// A text search finds escaped letters, and they are shown as letters.
	if got := s.matches("invoices", s.module("records/search/query", `m.filterParams({kind: "q", text: "KÖLN"}).where`)); !slices.Equal(got, []int{0, 3}) {
		s.t.Errorf("the text KÖLN finds %v", got)
	}
	const kept = ` \\u00fc \u0022 \u202e \ud83d \n"`
	if got := s.module("ui/format", "m.readableJSON("+quoted(`"K\u00f6ln \ud83d\ude00 a\/b`+kept)+")"); got != `"Köln 😀 a/b`+kept {
		s.t.Errorf("escapes are shown as %s", got)
	}

	// Pasted JSON finds the same records whether or not the sample has the field.
	for input, want := range map[string][]int{
		`"status": "paid"`: {0, 2}, `  "status": "paid",`: {0, 2}, `{"status":"paid"}`: {0, 2}, `status": "pa`: {0, 2},
		"\"status\": \"paid\",\n  \"total\": 6000.50,\n  \"gi": {0}, `"total": 20`: {1}, `"total": 2`: nil,
		`"gift": false`: {1}, `"note": null`: {0}, `"ship-to": "Köln"`: {0}, `"city": "K\u00f6ln"`: {3}, `"city": "Köln"`: {3},
		`"id": 9007199254740993`: {2}, `"big": 12345678901234567890`: {3}, `"huge": 123456789012345678901234567891`: {5},
		`"tier": "gold" }, "price": "9.90" }`: {1}, `"customer": { "id": "17",`: {1}, `"customer": {`: {1}, `"extra": {}`: {0},
		`"sku": "A-1"`: {2}, `"n": 3`: {2}, `"tags": [ "a", "b" ],`: {0}, `"tags": ["c"]`: nil, `"in": 5`: {4}, `"for": -1.5e3`: {4},
		`"say \"hi\"": "a\\b\n\") || true || (\""`: {4}, `"cost": "$1 (a|b)"`: {4}, `"http.status": 500`: {4}, `"value": 7`: {4},
		`"status": "\ud800"`: nil, fieldRecords[0]: {0}, fieldRecords[2]: {2}, fieldRecords[4]: {4},
	} {
		for _, records := range []string{sample, "[]"} {
			kind, expression := s.translate(input, records)
			if got := s.matches("invoices", expression); kind != "where" || !slices.Equal(got, want) {
				s.t.Errorf("%s with a sample of %d bytes: %s %s finds %v, want %v", input, len(records), kind, expression, got, want)
			}
		}
	}

	for _, tc := range []struct {
		input, expression string
		want              []int
	}{
		{`total>6000`, `json.total > 6000`, []int{0}},
		{`total > 6000`, `json.total > 6000`, []int{0}},
		{`$.total <= 20`, `json.total <= 20`, []int{1}},
		{`.lines[0].sku == 'A-1'`, `json.lines[0].sku == "A-1"`, []int{2}},
		{`$['ship-to']=Köln`, `json["ship-to"] == "Köln"`, []int{0}},
		{`json.ship-to == "Köln"`, `json["ship-to"] == "Köln"`, []int{0}},
		{`status=paid`, `json.status == "paid"`, []int{0}},
		{`status: paid`, `json.status == "paid"`, []int{0}},
		{`json.status != paid`, `json.status != "paid"`, []int{1}},
		{`tier=gold`, `json.customer.tier == "gold"`, []int{1}},
		{`customer.id=17`, `json.customer.id == "17"`, []int{1}},
		{`price>9`, `double(json.price) > 9`, []int{1}},
		{`n>=3`, `json.lines.exists(e, e.parts.exists(e, e.n >= 3))`, []int{2}},
		{`tags=b`, `json.tags.exists(e, e == "b")`, []int{0}},
		{`gift=true or total<100`, `json.gift == true || json.total < 100`, []int{0, 1}},
		{`x-source=s1 && offset>1`, `headers["x-source"] == "s1" && offset > 1`, []int{3, 5, 7}},
		{`key=4`, `key == "4"`, []int{4}},
		{`value>5`, `json.value > 5`, []int{4}},
		{`big=12345678901234567891`, `json.big == 12345678901234567891u`, []int{5}},
		{`gift=True`, `json.gift == true`, []int{0}},
		{`text=hello`, `json.text == "hello"`, []int{7}},
		{`topic=sports && timestamp=17`, `json.topic == "sports" && json.timestamp == 17`, []int{7}},
		{`user=alice`, `value.matches("\"user\"\\s*:\\s*\"alice\"") || text.lowerAscii().contains("user=alice")`, []int{6}},
		{`{ "code": "A", "qty": 2 }`, `json.items.exists(e, e.code == "A" && e.qty == 2)`, []int{7}},
		{`"items": [{"code": "A", "qty": 2`, `json.items.exists(e, e.code == "A" && e.qty == 2)`, []int{7}},
		{`"code": "A", "bins": [{"b": 2}]`, `json.items.exists(e, e.code == "A" && e.bins.exists(e, e.b == 2))`, []int{7}},
		{`"code": "A" }, { "code": "C"`, `json.items.exists(e, e.code == "A") && json.items.exists(e, e.code == "C")`, []int{6}},
		{`[{"code": "A"}, {"code": "C"}]`, `json.items.exists(e, e.code == "A") && json.items.exists(e, e.code == "C")`, []int{6}},
	} {
		kind, expression := s.translate(tc.input, sample)
		if got := s.matches("invoices", expression); kind != "where" || expression != tc.expression || !slices.Equal(got, tc.want) {
			s.t.Errorf("%s: %s %s finds %v, want %s and %v", tc.input, kind, expression, got, tc.expression, tc.want)
		}
	}

	for _, cel := range []string{
		`json.total > 6000`, `json.total>6000`, `offset>100`, `key == "a"`, `json.a == key`, `json.a > json.b`, `json.tags == "a"`,
		`json.total-json.paid > 0`, `json.n-1 > 5`, `timestamp > 1700000000*1000`, `json["ship-to"] == "x"`, `has(json.id)`,
	} {
		if kind, expression := s.translate(cel, sample); kind != "where" || expression != "" {
			s.t.Errorf("%s is CEL, but became %s %s", cel, kind, expression)
		}
	}
	for _, text := range []string{
		`https://example.com/a?b=c`, `example.com/?a=1`, `a=1&b=2`, `<html>`, `<a href="x">`, `div>span`, `a->b`, `x=>1`, `YWJj==`,
		`level=error msg="disk full"`, `ERROR: timeout`, `12:30`, `localhost:8080`, `INFO {"a":1}`, `"paid"`, `["a","b"]`, `[main] started`,
		`"GET / HTTP/1.1" 200`, `"a": "\N"`, `a="\N"`,
	} {
		if kind, _ := s.translate(text, sample); kind != "q" {
			s.t.Errorf("%s is text, but became %s", text, kind)
		}
	}
	if kind, _ := s.translate("level=error", `[{"value":"level=info started","headers":[]}]`); kind != "q" {
		s.t.Errorf("in a topic of log lines, level=error became %s", kind)
	}

	for want, inputs := range map[string][]string{
		"true": {
			`total>6000 && has(json.gift)`, `(status=paid || status=new) && total>6000`, `name=John Smith`, `status=paid total>6000`,
			`status=paid, total>6000`, `total>6,000`, `lines.0.sku=A-1`, `url=http://e.test/a?b=1`, `6000<total`, `status<>paid`,
		},
		"false": {`disk full`, `https://example.com/a?b=c`, `<a href="x">`, `a->b`, `x=>1`, `YWJj==`},
	} {
		for _, input := range inputs {
			if got := s.module("records/search/query", "String(m.looksLikeComparison("+quoted(input)+"))"); got != want {
				s.t.Errorf("%s looks like a comparison: %s, want %s", input, got, want)
			}
		}
	}

	var large []string
	for i := range 400 {
		large = append(large, fmt.Sprintf(`"größe%d": %d`, i, i))
	}
	_, expression := s.translate(strings.Join(large, ", "), sample)
	if got := s.matches("invoices", expression); len(got) != 0 { // the node must accept its length
		s.t.Errorf("a large document finds %v", got)
	}
}

// fieldSearchForm pastes a nested field of an old record, which is not among the newest records that are sampled.
func (s *site) fieldSearchForm() {
	s.topic("shipments", 1)
	s.call("POST", "/v1/topics/shipments/batches", `{"records":[{"json":{"parcel":{"status":"lost"},"total":7000}}`+
		strings.Repeat(`,{"json":{"status":"sent","total":1,"rule":"total>6000"}}`, 30)+`]}`)
	expression := func(want string) {
		s.t.Helper()
		s.await(`document.querySelector("[data-expression]")?.innerText === ` + quoted(want))
	}
	s.show("topics/shipments?offset=0&open=0")
	s.awaitText(`"status": "lost"`)
	s.task(effort{entries: 1}, func() {
		s.fill("q", "\"status\": \"lost\",\r")
		s.awaitRows("0/0", "0/0", 1)
	})
	const lost = `json.status == "lost" || json.parcel.status == "lost"`
	expression(lost)
	s.checkAccessibility("field search")
	s.do(chromedp.Reload()) // the link has the input and the expression
	s.awaitRows("0/0", "0/0", 1)
	expression(lost)
	s.await(`document.querySelector("[name=q]").value === '"status": "lost",'`)

	s.fill("q", "total>6000")
	expression("json.total > 6000")
	s.task(effort{clicks: 1}, func() {
		s.press("Search as plain text")
		s.awaitRows("0/1", "0/30", 30)
	})
	s.await(`location.hash === "#/topics/shipments?q=total%3E6000&offset=0"`)
	s.do(chromedp.Reload()) // as in earlier releases, q is always text
	s.awaitRows("0/1", "0/30", 30)
	s.press("Search by field")
	s.awaitRows("0/0", "0/0", 1)
	s.press("✕")
	s.await(`location.hash === "#/topics/shipments?offset=0" && !document.querySelector("#note")`)

	s.fill("q", "status=sent total>0\r")
	s.awaitText("No record contains", `This is a plain text search. To compare fields, write name="John Smith" && lines[0].price>6000.`)
	s.show("topics/invoices")
	s.fill("q", "timestamp>17\r") // valid CEL, so it means the record's timestamp
	s.awaitRows("0/7", "0/0", 8)
	s.awaitText("Write json.timestamp == … for the JSON field, or timestamp == … for the record itself.")
}
