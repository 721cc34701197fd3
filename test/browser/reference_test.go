package browser

import (
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/chroniklog/chronik/test/servertest"
)

// TestBrowserReference writes and reads a record with the API reference. The tab fails the
// test if the page violates its policy, for example by requesting another host.
func TestBrowserReference(t *testing.T) {
	t.Parallel()
	browser(t) // skip before a node is started

	t.Run("open", func(t *testing.T) {
		const query = "?url=/livez&configUrl=/livez"
		p := openTab(t, servertest.Start(t).URL)
		p.show("")
		p.await(`document.querySelector("a.reference")`)
		p.do(chromedp.Navigate(value[string](p, `document.querySelector("a.reference").href`) + query))
		p.writeRecord("201")
		p.await("location.search === " + quoted(query))
		if value[bool](p, `performance.getEntriesByType("resource").some((r) => r.name.endsWith("/livez"))`) {
			t.Error("the query string made the page load another description")
		}
	})

	t.Run("secured", func(t *testing.T) {
		n := servertest.Start(t, servertest.WithSecret(t), servertest.WithEnforced())
		s := &secured{tab: openTab(t, n.URL), node: n, admin: n.Administrator()}
		s.do(chromedp.Navigate(n.URL + "/docs"))
		s.expect("401")
		s.writeRecord("401")

		s.clickOn(".auth-wrapper .authorize")
		s.fill("username", "administrator")
		s.fill("password", s.password(s.admin))
		s.clickOn("form:has([name=username]) .authorize")
		s.clickOn(".close-modal")
		s.execute(produceOperation, "201")
		s.readRecord()
		if got := s.call("GET", "/v1/topics/greetings/partitions/0/records/0", ""); got != referenceValue {
			t.Errorf("the node stored %q, want %q", got, referenceValue)
		}
	})
}

const (
	produceOperation = "#operations-produce-produceRecord"
	readOperation    = "#operations-consume-readTopic"
	referenceValue   = "written in the reference"
)

// clickOn uses a DOM event, because Swagger UI moves elements while it resolves an operation.
func (p *tab) clickOn(selector string) {
	p.t.Helper()
	element := "document.querySelector(" + quoted(selector) + ")"
	p.await(element)
	p.do(chromedp.Evaluate[chromedp.Void](element + ".click()"))
}

// execute sends an expanded operation and waits for the status.
func (p *tab) execute(operation, status string) {
	p.t.Helper()
	p.clickOn(operation + " .execute")
	p.awaitStatus(operation, status)
}

func (p *tab) awaitStatus(operation, status string) {
	p.t.Helper()
	p.await("document.querySelector(" + quoted(operation+" .live-responses-table tbody .response-col_status") + ")" +
		"?.innerText.startsWith(" + quoted(status) + ")")
}

// writeRecord writes to the topic that the form suggests.
func (p *tab) writeRecord(status string) {
	p.t.Helper()
	p.clickOn(produceOperation + " .opblock-summary-control")
	body := "document.querySelector(" + quoted(produceOperation+" textarea") + ")"
	p.await(body + `?.value === "hello"`)
	p.do(chromedp.Evaluate[chromedp.Void](body+".focus(); "+body+".select()"),
		chromedp.Evaluate[chromedp.Void](`void document.execCommand("insertText", false, `+quoted(referenceValue)+")"))
	p.execute(produceOperation, status)
}

// readRecord leaves every parameter as the form suggests it, and clicks Execute as soon as the button appears.
func (p *tab) readRecord() {
	p.t.Helper()
	p.do(chromedp.Evaluate[chromedp.Void](`{
		const operation = document.querySelector(` + quoted(readOperation) + `);
		new MutationObserver((_, observer) => {
			const button = operation.querySelector(".execute");
			if (!button) return;
			observer.disconnect();
			button.click();
		}).observe(operation, {subtree: true, childList: true});
	}`))
	p.clickOn(readOperation + " .opblock-summary-control")
	p.awaitStatus(readOperation, "200")
	response := value[string](p, "document.querySelector("+quoted(readOperation+" .live-responses-table")+").innerText")
	if !strings.Contains(response, referenceValue) || !strings.Contains(response, "text/plain") {
		p.t.Errorf("the read does not show the record and its media type:\n%s", response)
	}
}
