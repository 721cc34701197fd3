package browser

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/chroniklog/chronik/server/config"
	"github.com/chroniklog/chronik/test/servertest"
)

// TestBrowserSchemas drives the schema screens and decoded records. Each step builds on the data of those before it.
func TestBrowserSchemas(t *testing.T) {
	t.Parallel()
	browser(t) // skip before a node is started
	endpoint := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	t.Cleanup(endpoint.Close)
	n := servertest.Start(t, servertest.WithSecret(t), servertest.WithEnforced(), withCachedAssets(),
		servertest.WithConfig(func(c *config.Config) { c.PushAllow = []string{endpoint.Listener.Addr().String()} }))
	s := &schemaSite{&secured{tab: openTab(t, n.URL), node: n, admin: n.Administrator()}}
	s.expect("401", "403", "404", "409", "422")
	s.show("schemas")
	s.enter("administrator", s.password(s.admin))
	for _, step := range []struct {
		name string
		run  func()
	}{
		{"register", s.registerVersions},
		{"references", s.references},
		{"delete", s.deleteSubject},
		{"line diff", s.lineDiff},
		{"large", s.largeSchemas},
		{"write", s.writeOrders},
		{"search", s.findOrder},
		{"replay", s.replayBytes},
		{"errors", s.schemaErrors},
		{"queue", func() { s.queue(endpoint.URL) }},
		{"screens", s.screens},
		{"permissions", s.permissions},
	} {
		if !t.Run(step.name, func(inner *testing.T) {
			s.t = inner
			defer func() { s.t = t }()
			step.run()
		}) {
			return
		}
	}
}

// schemaSite is the console of a secured node with schemas.
type schemaSite struct{ *secured }

const (
	oddSubject = `a/b%2F é?#<i>.proto`
	bigOrder   = `{"id":9007199254740993,"total":250.5,"tags":[],"currency":"EUR"}`
)

func orderSchema(moreFields string) string {
	return `{"type":"record","name":"Order","fields":[{"name":"id","type":"long","default":9007199254740993},` +
		`{"name":"total","type":"double"},{"name":"tags","type":{"type":"array","items":"string"}}` + moreFields + `]}`
}

func (s *schemaSite) register(subject, schemaType, text string) {
	s.t.Helper()
	s.call("POST", "/registry/subjects/"+url.PathEscape(subject)+"/versions",
		fmt.Sprintf(`{"schemaType":%q,"schema":%s}`, schemaType, quoted(text)))
}

// paste replaces the text of a field in one step.
func (s *schemaSite) paste(selector, text string) {
	s.t.Helper()
	field := "document.querySelector(" + quoted(selector) + ")"
	s.await(field)
	value[bool](s.tab, fmt.Sprintf(`Object.assign(%s, {value: %s}).dispatchEvent(new Event("input"))`, field, quoted(text)))
}

// openDialog presses a button and waits for its dialog.
func (s *schemaSite) openDialog(button string) {
	s.t.Helper()
	s.await(`!document.querySelector("dialog")`)
	s.press(button)
	s.await(`document.querySelector("dialog[open]")`)
}

// awaitAll waits until the elements of a selector have exactly these texts, apart from whitespace.
func (s *schemaSite) awaitAll(selector string, texts ...string) {
	s.t.Helper()
	s.await(fmt.Sprintf(`[...document.querySelectorAll(%s)].map((e) => e.innerText.trim().replace(/\s+/g, " ")).join("\n") === %s`,
		quoted(selector), quoted(strings.Join(texts, "\n"))))
}

func (s *schemaSite) registerVersions() {
	s.awaitText("No schemas yet", "schema.registry.url="+s.base+"/registry")
	s.shot("no schemas")
	s.openDialog("Register a schema")
	s.paste("[name=subject]", "orders-value")
	s.paste("[name=schema]", `{"type":"recrod"}`)
	s.press("Check")
	s.await(`document.querySelector("dialog [role=alert]")?.innerText.includes("recrod")`)
	s.paste("[name=schema]", orderSchema(""))
	s.press("Check")
	s.awaitText("no versions to compare")
	s.press("Register")
	s.awaitText(`"default": 9007199254740993`)

	s.openDialog("New version")
	s.paste("[name=schema]", orderSchema(`,{"name":"currency","type":"string"}`))
	s.press("Register")
	s.await(`document.querySelector("[data-incompatible] li")?.innerText.includes("currency")`)
	s.checkAccessibility("incompatible")
	s.shot("incompatible")
	s.paste("[name=schema]", orderSchema(`,{"name":"currency","type":"string","default":"EUR"}`))
	s.awaitAll("[data-incompatible]")
	s.press("Register")
	s.awaitAll("[data-id]", "2")
	s.choose("compare", "1")
	s.awaitAll("ins, del", "+ },", "+ {", `+ "name": "currency",`, `+ "type": "string",`, `+ "default": "EUR"`)
	if os.Getenv(picturesEnv) != "" {
		s.do(chromedp.EmulateViewport(1280, 660))
		s.shotTo("../../docs/guides/console/schema-diff.png")
		s.do(chromedp.EmulateViewport(1280, 900))
	}

	for _, level := range []struct{ chosen, shown string }{{"FULL", "FULL"}, {"", "BACKWARD"}} {
		s.openDialog("Change")
		s.choose("level", level.chosen)
		s.press("Save")
		s.awaitAll("[data-level]", level.shown)
	}
}

func (s *schemaSite) references() {
	const comment = "// <img src=x>&amp;"
	s.register(oddSubject, "PROTOBUF", "syntax = \"proto3\";\n"+comment+"\nmessage Money { int32 cents = 1; }\n")
	s.show("schemas")
	s.openDialog("Register a schema")
	s.paste("[name=subject]", "bills-value")
	s.choose("type", "PROTOBUF")
	s.paste("[name=schema]", `syntax = "proto3"; import "money.proto"; message Empty {} message Bill { Money due = 1; }`)
	s.press("Add a reference")
	s.paste("[name=reference_name_0]", "money.proto")
	s.paste("[name=reference_subject_0]", oddSubject)
	s.press("Register")
	s.awaitAll("h1", "bills-value")
	s.do(chromedp.Click(chromedp.CSS(".facts code + a")))
	s.awaitAll("h1", oddSubject)
	s.awaitText(comment, "Protobuf")

	s.call("POST", "/v1/topics", `{"name":"bills"}`)
	s.show("topics/bills")
	s.openDialog("Write a record")
	s.paste("[name=message]", "Bill")
	s.paste("[name=value]", `{"due": {"cents": 5}}`)
	s.press("Write")
	s.awaitAll("td.value", `{"due":{"cents":5}}`)
}

func (s *schemaSite) deleteSubject() {
	const subject = "old/100%"
	s.register(subject, "AVRO", `"int"`)
	s.register(subject, "AVRO", `"long"`)
	confirm := func(action, button string) {
		s.openDialog(action)
		s.paste("dialog input", subject)
		s.press(button)
	}
	s.show("schemas?q=OLD")
	s.awaitAll("[data-subject]", subject+" – 2 2")
	s.press(subject)
	confirm("Delete version", "Delete")
	s.awaitAll("[name=version] option", "2 (deleted)", "1 (latest)")
	s.choose("version", "2")
	s.awaitText("This version is soft-deleted")
	confirm("Delete version", "Delete permanently")
	s.awaitAll("[name=version] option", "1 (latest)")
	confirm("Delete subject", "Delete")
	s.awaitAll("[data-subject] th", oddSubject, "bills-value", "orders-value")
	s.do(chromedp.Click(chromedp.CSS("[name=deleted]")))
	s.press(subject)
	s.awaitText("This subject is soft-deleted")
	confirm("Delete subject", "Delete permanently")
	s.awaitAll("h1", "Schemas")
	if got := s.call("GET", "/registry/subjects?deleted=true", ""); strings.Contains(got, subject) {
		s.t.Errorf("subjects: %s", got)
	}
}

// lineDiff compares all short lists of two distinct lines. A diff has both lists, and keeps as many lines as possible.
func (s *schemaSite) lineDiff() {
	value[bool](s.tab, `import("/assets/schemas/linediff.js").then((m) => { window.diffLines = m.diffLines; }), true`)
	s.await(`window.diffLines`)
	wrong := value[[]string](s.tab, `(() => {
		const lists = Array.from({length: 127}, (_, i) => (i + 1).toString(2).slice(1));
		const common = (a, b) => !a || !b ? 0 : a[0] === b[0] ? 1 + common(a.slice(1), b.slice(1))
			: Math.max(common(a.slice(1), b), common(a, b.slice(1)));
		return lists.flatMap((a) => lists.filter((b) => {
			const {lines} = diffLines([...a], [...b]);
			const only = (signs) => lines.filter((line) => signs.includes(line.sign)).map((line) => line.text).join("");
			return only(" -") !== a || only(" +") !== b || only(" ").length !== common(a, b);
		}).map((b) => a + " to " + b)).slice(0, 5);
	})()`)
	if len(wrong) > 0 {
		s.t.Errorf("wrong diffs: %q", wrong)
	}
}

// largeSchemas compares versions of almost 1 MiB and 70,000 lines.
func (s *schemaSite) largeSchemas() {
	for _, v := range []struct{ ends, middle string }{{"1", "a"}, {"2", "a"}, {"2", "b"}} {
		middle := strings.Repeat(`[],"`+strings.Repeat(v.middle, 22)+`",`, 35_000)
		s.register("large", "JSON", `{"examples":[`+v.ends+","+middle+v.ends+`]}`)
	}
	s.show("schemas/large?version=1")
	s.awaitText("Show all 70,006 lines")
	s.choose("compare", "2")
	s.awaitAll("ins, del", "- 1,", "+ 2,", "- 1", "+ 2")
	s.choose("compare", "3")
	s.awaitText("differ too much", "Show more")
	s.await(`document.querySelector(".diff").children.length === 2000`)
}

func (s *schemaSite) writeOrders() {
	s.register("orders-key", "AVRO", `"long"`)
	s.call("POST", "/v1/topics", `{"name":"orders","partitions":1}`)
	s.show("topics/orders?tail=1")
	s.await(`document.querySelector("[data-state=live]")`)
	s.openDialog("Write a record")
	s.paste("dialog [name=key]", "9007199254740995")
	s.paste("[name=value]", `{"total":"much","tags":[]}`)
	s.press("Write")
	s.awaitText("invalid_schema")
	s.shot("write")
	s.paste("[name=value]", bigOrder)
	s.press("Write")
	s.awaitAll("td.key, td.value", "9007199254740995", bigOrder)
	// This order's bytes are valid UTF-8, and include a carriage return.
	s.call("POST", "/v1/topics/orders/records?schema=1", `{"id":-7,"total":2,"tags":["\\\",\"json\":}"]}`)
}

func (s *schemaSite) findOrder() {
	s.show("topics/orders?cols=id")
	s.awaitAll("td.field", "-7", "9007199254740993")
	s.fill("q", "tot")
	s.awaitAll("[role=option] code", "json.total")
	for _, input := range []string{"total>100", "id=9007199254740993", bigOrder} {
		s.show("topics/orders")
		s.paste("[name=q]", input)
		s.do(chromedp.SendKeys("[data-search]", kb.Enter))
		s.await(`document.querySelector("[data-search-state=done]")`)
		s.awaitAll("td.value", bigOrder)
	}
	s.press("0")
	s.awaitText(`"id": 9007199254740993`, "Key schema")
	s.do(chromedp.Click(chromedp.CSS(`[aria-label="Value as"] [aria-pressed=false]`)))
	s.awaitText("00 00 00 00 02 82 80")
	s.press("ID 2")
	s.await(`location.hash === "#/schemas/orders-value?version=2"`)
}

// replayBytes checks that a replay writes the stored bytes, not the JSON that the page shows.
func (s *schemaSite) replayBytes() {
	s.call("POST", "/v1/topics/orders/records", " {\r\n  \"plain\": 1.0\r\n}\n")
	s.call("POST", "/v1/topics", `{"name":"copies","partitions":1}`)
	for offset := range 3 {
		s.show(fmt.Sprintf("topics/orders?open=%d", offset))
		s.openDialog("Replay")
		s.paste("[name=target]", "copies")
		s.press("Replay")
		s.awaitText("Written to partition")
	}
	var original, copied struct {
		Records [3]struct{ Key, Value string }
	}
	s.decode(s.call("GET", "/v1/topics/orders/records?from=earliest", ""), &original)
	s.decode(s.call("GET", "/v1/topics/copies/records?from=earliest", ""), &copied)
	if copied != original {
		s.t.Errorf("replayed %q, want %q", copied, original)
	}
}

// schemaErrors writes the unknown schema ID 999 and plain text, to topics with and without a subject.
func (s *schemaSite) schemaErrors() {
	s.call("POST", "/v1/topics", `{"name":"binary","partitions":1}`)
	for _, topic := range []string{"orders", "binary"} {
		s.call("POST", "/v1/topics/"+topic+"/batches", `{"records":[{"value":"AAAAA+cB","encoding":"base64"},{"value":"text"}]}`)
	}
	s.show("topics/orders?offset=3&open=3")
	s.awaitAll(".badge.warn", "not decoded", "not decoded")
	s.await(`document.querySelector(".warn[data-schema-error]")?.innerText.includes("999")`)
	s.call("POST", "/v1/topics/guids/batches",
		`{"records":[{"value":"T","headers":[{"name":"__value_schema_id","value":"\u00010123456789abcdef"}]}]}`)
	s.show("topics/guids")
	s.awaitAll("td.value", "not decoded T")
	s.show("topics/binary?open=0.1")
	s.awaitText("Copy value")
	s.awaitAll(".records .warn, [data-record='0/1'] [data-schema-error]")
	s.await(`document.querySelector(".muted[data-schema-error]")?.innerText.includes("999")`)
}

func (s *schemaSite) queue(endpoint string) {
	var received struct{ Records [1]struct{ Receipt string } }
	s.decode(s.call("POST", "/v1/queues/packers/receive", `{"topics":["orders"],"wait_ms":60000}`), &received)
	s.call("POST", "/v1/queues/packers/ack", fmt.Sprintf(`{"reject":[{"receipt":%q}]}`, received.Records[0].Receipt))
	s.call("PATCH", "/v1/queues/packers", fmt.Sprintf(`{"push":{"url":%q}}`, endpoint))
	s.show("queues/packers")
	s.awaitAll("[data-job=dead] .clip", "9007199254740995", bigOrder)
	s.openDialog("Edit")
	s.choose("value", "decoded")
	s.press("Save")
	s.await(`[...document.querySelectorAll(".facts dd")].some((e) => e.innerText === "decoded")`)
	s.shot("queue")
}

// screens checks accessibility and width, on a desktop and on a phone with the dark theme.
func (s *schemaSite) screens() {
	defer s.do(chromedp.EmulateViewport(1280, 900))
	for theme, width := range map[string]int64{"light": 1280, "dark": 375} {
		s.do(chromedp.EmulateViewport(width, 900))
		s.do(chromedp.Evaluate[chromedp.Void](fmt.Sprintf(`localStorage.setItem("chronik.theme", %q)`, theme)))
		for _, screen := range []struct{ name, view, text, dialog string }{
			{"list", "schemas", "orders-key", ""},
			{"subject", "schemas/orders-value", "currency", ""},
			{"diff", "schemas/orders-value?compare=1", "5 lines added", ""},
			{"form", "schemas/bills-value", "money.proto", "New version"},
			{"record", "topics/orders?open=0", "Value schema", ""},
		} {
			s.show(screen.view)
			s.awaitText(screen.text, "Log out")
			if screen.dialog != "" {
				s.openDialog(screen.dialog)
			}
			s.checkAccessibility(theme + " " + screen.name)
			s.fits(screen.name, width)
		}
	}
}

func (s *schemaSite) permissions() {
	reader := s.user("reader", `"operation":"read","type":"topic","name":"orders"`)
	s.leave()
	s.show("schemas")
	s.enter("reader", s.password(reader))
	s.awaitAll("[data-subject] th", "orders-key", "orders-value")
	s.press("orders-key")
	s.awaitAll("[data-level]", "BACKWARD")
	s.awaitAll("[data-lacking=true]", "Delete subject", "Change", "Delete version")
	s.openDialog("New version")
	s.paste("[name=schema]", `"double"`)
	s.press("Check")
	s.awaitText("valid and compatible")
	s.press("Register")
	s.awaitText("Permission denied", "chronik acl allow reader write topic:orders")
	s.shot("denied")
	s.show("schemas/bills-value")
	s.awaitText("Permission denied", "chronik acl allow reader describe topic:bills")

	// A reference needs no permission of its own.
	s.call("POST", "/v1/acls", `{"principal":"User:reader","operation":"read","type":"topic","name":"bills"}`)
	s.show("schemas")
	s.press("bills-value")
	s.do(chromedp.Click(chromedp.CSS(".facts code + a")))
	s.awaitText("message Money")

	// A writer can encode with a required subject, even without access to it or to the topic's configs.
	s.call("POST", "/v1/topics", `{"name":"returns","configs":{"chronik.value.schema":"orders-value"}}`)
	writer := s.user("writer", `"operation":"write","type":"topic","name":"returns"`)
	s.leave()
	s.show("topics/returns")
	s.enter("writer", s.password(writer))
	s.openDialog("Write a record")
	s.do(chromedp.Click(chromedp.CSS("[name=encode_value]")))
	s.paste("[name=value]", bigOrder)
	s.press("Write")
	s.awaitText("Written to partition")
}
