package browser

import (
	"fmt"
	"net/url"
	"strings"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
	"github.com/twmb/franz-go/pkg/kgo"
)

// hung is a transactional id as only a person makes it up.
const hung = `billing/<b>7</b> it's`

// begin has a Kafka client write to two partitions of a topic, and commit nothing.
func (s *site) begin(id, topic string) *kgo.Client {
	s.t.Helper()
	cl, err := kgo.NewClient(kgo.SeedBrokers(s.cluster.Nodes[0].Kafka), kgo.TransactionalID(id),
		kgo.TransactionTimeout(10*time.Minute), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(cl.Close)
	ctx, cancel := s.within()
	defer cancel()
	if err := cl.BeginTransaction(); err != nil {
		s.t.Fatal(err)
	}
	for p := range int32(2) {
		if err := cl.ProduceSync(ctx, &kgo.Record{Topic: topic, Partition: p, Value: []byte("9.90")}).FirstErr(); err != nil {
			s.t.Fatal(err)
		}
	}
	return cl
}

// later sets the page's clock ahead, until another page is loaded.
func (s *site) later(minutes int) {
	s.t.Helper()
	s.do(chromedp.Evaluate[chromedp.Void](fmt.Sprintf(
		`(() => { const now = Date.now; Date.now = () => now() + %d * 60000; })()`, minutes)))
}

// awaitTransactions waits for a list of these ids, from top to bottom.
func (s *site) awaitTransactions(ids ...string) {
	s.t.Helper()
	s.await(`[...document.querySelectorAll("[data-transaction]")].map((e) => e.dataset.transaction).join("|") === ` +
		quoted(strings.Join(ids, "|")))
}

// transactions has one that hangs: it is found, tells whom it holds up, and is aborted.
func (s *site) transactions() {
	s.topic("paid", 2)
	s.write("paid", 1, 0, 3)
	s.show("transactions")
	s.awaitText("No open transactions", "commits consumer offsets", "curl --json")
	s.shot("no transactions")
	s.checkAccessibility("no transactions")

	first, second := s.begin(hung, "paid"), s.begin("a-shop", "paid")
	s.show("")
	s.awaitText("Nodes up")
	s.press("Transactions")
	s.awaitTransactions(hung, "a-shop") // the longest open first
	s.await(`document.querySelector("[data-transaction]").innerText.includes("paid 0, 1")`)
	s.await(`!document.querySelector("[data-hangs]")`)
	s.do(chromedp.SendKeys("[data-search]", "SHOP"))
	s.awaitTransactions("a-shop")
	s.choose("state", "ending")
	s.awaitText("No completing transactions match “SHOP”.")
	s.await(`location.hash === "#/transactions?q=SHOP&state=ending"`)

	s.show("topics/paid/partitions")
	s.await(`document.querySelector("[data-held]")?.innerText.includes("partition 0 at offset 0, and in 1 more")`)
	s.checkAccessibility("held up")
	s.press("open transaction")
	s.awaitTransactions(hung, "a-shop")
	s.later(2)
	s.choose("state", "hanging")
	s.await(`document.querySelectorAll("[data-hangs]").length === 2`)
	s.key("j")
	s.do(chromedp.KeyEvent(kb.Enter))
	s.await(`document.querySelector("[data-hanging]")?.innerText.includes("blocked at paid / 0, offset 0; paid / 1, offset 3")`)
	if n := value[int](s.tab, `document.querySelectorAll("main b").length`); n != 0 {
		s.t.Error("an id became markup")
	}
	s.shot("transaction")
	s.abort(hung)
	s.await(`document.querySelector("[data-state=CompleteAbort]") && !document.querySelector("[data-hanging]")`)
	s.await(`document.querySelector(".title .danger").disabled`)

	ctx, cancel := s.within()
	defer cancel()
	if err := first.EndTransaction(ctx, kgo.TryCommit); err == nil {
		s.t.Error("what was aborted could be committed")
	}
	if err := second.EndTransaction(ctx, kgo.TryCommit); err != nil {
		s.t.Error(err)
	}
	s.press("Transactions")
	s.awaitText("No open transactions")
	s.choose("state", "all")
	s.await(`document.querySelectorAll("[data-transaction]").length >= 2`)
	s.requested()
	got := s.call("GET", "/v1/topics/paid/partitions/0/records?offset=0", "")
	if n := strings.Count(got, `"value":"9.90"`); n != 1 {
		s.t.Errorf("%d records are there, want that of a-shop: %s", n, got)
	}
}

// requested finds out what became of a request, and where its records are.
func (s *site) requested() {
	s.call("POST", "/v1/transactions", `{"id":"order-4711","produce":[{"topic":"paid","partition":1,"value":"of a request"}]}`)
	s.show("transactions/order-4711")
	s.await(`document.querySelector("[data-request=committed]")`)
	s.checkAccessibility("request")
	s.do(chromedp.Click("[data-request] a"))
	s.await(`document.querySelector("[data-record].open, [data-record] .details")?.innerText.includes("of a request")`)
}

// abort does so on the transaction's page, which is looked at in both themes, and on a
// telephone.
func (s *site) abort(id string) {
	s.t.Helper()
	for _, theme := range []string{"dark", "light"} {
		s.do(chromedp.Evaluate[chromedp.Void](fmt.Sprintf(`document.documentElement.dataset.theme = %q; void 0`, theme)))
		s.checkAccessibility("hanging, " + theme)
	}
	s.do(chromedp.EmulateViewport(375, 720, chromedp.EmulateMobile))
	if w := value[int](s.tab, `document.documentElement.scrollWidth`); w > 375 {
		s.t.Errorf("the transaction is %d wide", w)
	}
	s.shot("narrow transaction")
	s.do(chromedp.EmulateViewport(1280, 900))
	s.press("Abort")
	s.await(`document.querySelector("dialog button.danger").disabled`)
	s.checkAccessibility("abort")
	s.do(chromedp.SendKeys("dialog input", id))
	s.press("Abort transaction")
	s.await(`!document.querySelector("dialog")`)
}

// pasted has a name that a shell would carry out: the command for the administrator
// quotes it.
func (s *secured) pasted() {
	const group = "late$(id)"
	s.call("POST", "/v1/topics", `{"name":"shipped"}`)
	s.call("PUT", "/v1/groups/"+url.PathEscape(group)+"/offsets", `{"topic":"shipped","to":"earliest"}`)
	ruth := s.user("ruth", `"operation":"describe","type":"group","name":"`+group+`"`)
	s.show("groups/" + url.PathEscape(group))
	s.enter("ruth", s.password(ruth))
	s.await(`document.querySelector(".title .danger[data-lacking=true]:not(:disabled)")`)
	s.press("Delete")
	s.await(`document.querySelector("dialog")?.innerText.includes("chronik acl allow ruth delete 'group:late$(id)'")`)
	s.leave()
}
