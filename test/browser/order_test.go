package browser

import (
	"context"
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
)

// ordersEnv is how many orders there are to find one among: 500000 takes some minutes.
const ordersEnv = "CHRONIK_ORDERS"

// writeOrders appends orders of 3 KB, which have one of three partitions each.
func (s *site) writeOrders(topic string, from, to int) {
	s.t.Helper()
	note := strings.Repeat("Leave it with the neighbours. ", 95)
	for at := from; at < to; at += 500 {
		var list []string
		for i := at; i < min(at+500, to); i++ {
			list = append(list, fmt.Sprintf(`{"partition":%d,"key":"c%d","json":{"id":"o-%07d","number":%d,"customer":{"id":"c%d"},"note":%q}}`,
				i%3, i%1000, i, 4_000_000+i, i%1000, note))
		}
		s.call("POST", "/v1/topics/"+topic+"/batches", `{"records":[`+strings.Join(list, ",")+`]}`)
	}
}

// order finds one of very many by a member of its value, while others are written: by
// one entry, and the link to it finds it for others.
func (s *site) order() {
	orders := 5000
	if n, err := strconv.Atoi(os.Getenv(ordersEnv)); err == nil {
		orders = n
	}
	s.topic("sales", 3)
	s.writeOrders("sales", 0, orders)
	ctx, cancel := context.WithCancel(s.t.Context())
	var writer sync.WaitGroup
	writer.Go(func() {
		for i := orders; ctx.Err() == nil; i += 10 {
			s.writeOrders("sales", i, i+10)
		}
	})
	defer writer.Wait()
	defer cancel()
	const found = `document.querySelectorAll("[data-record]").length === 1 && document.querySelector("[data-record='2/2']")`
	s.show("topics/sales")
	s.awaitLoaded()
	began := time.Now()
	s.task(effort{entries: 1}, func() {
		s.fill("q", "json.id == \"o-0000008\"\r")
		s.await(found)
		s.await(`document.querySelector("[data-search-state=done]")`)
	})
	s.t.Logf("one of %d orders was found after %v", orders, time.Since(began))
	link := value[string](s.tab, `location.hash.slice(2)`)
	s.show(link)
	s.await(found)
	s.task(effort{entries: 1}, func() {
		s.fill("q", "json.number == 4000008\r")
		s.await(`location.hash.includes("number")`)
		s.await(found)
	})
}

// expressions are told from text while they are typed, know the fields there are, and
// have what is wrong with them said at the field.
func (s *site) expressions() {
	kind := func(want string) {
		s.t.Helper()
		s.await(`document.querySelector("[name=kind]").value === ` + quoted(want))
	}
	s.show("topics/sales")
	s.awaitLoaded()
	s.fill("q", "late")
	kind("q")
	s.fill("q", "custom")
	s.await(`document.querySelector("#fields").innerText.includes("json.customer.id")`)
	s.checkAccessibility("fields")
	s.strike("ArrowDown")
	s.strike("Enter")
	s.await(`document.querySelector("[name=q]").value === 'json.customer.id == ""'`)
	kind("where")
	s.do(chromedp.KeyEvent("c8"))
	s.do(chromedp.KeyEvent(kb.End), chromedp.KeyEvent(" && json.nu"))
	s.await(`document.querySelector("#fields").innerText.startsWith("json.number")`)
	s.strike("Escape")
	s.await(`document.querySelector("#fields").hidden && document.activeElement.name === "q"`)
	s.do(chromedp.KeyEvent("mber == 4000008\r"))
	s.await(`document.querySelector("[data-record='2/2']") && document.querySelectorAll("[data-record]").length === 1`)

	s.expect("400")
	s.fill("q", "total = 5 + 1\r")
	s.await(`document.querySelector("#fault")?.innerText.includes("try: json.total == 5 + 1")`)
	s.await(`document.querySelector("[name=q]").getAttribute("aria-describedby") === "fault"`)
	s.choose("kind", "q") // it was meant as text
	s.do(chromedp.KeyEvent(kb.Enter))
	s.awaitText("No record contains “total = 5 + 1”.")
	s.await(`location.hash === "#/topics/sales?q=total+%3D+5+%2B+1"`)
	s.do(chromedp.Reload())
	s.awaitText("No record contains “total = 5 + 1”.")
	kind("q")
	s.fill("q", "json.totl == 5\r")
	s.awaitText("could not be evaluated for any record", "json has no totl")
	s.checkAccessibility("a wrong name")

	// What is shown is what is exported, and what the commands find.
	s.show("topics/sales?where=json.customer.id+%3D%3D+%22c8%22+%26%26+offset+%3C+1000")
	s.await(`document.querySelector("[data-search-state=done]") && document.querySelector("[data-record='2/2']")`)
	shown := len(s.rows())
	target := value[string](s.tab, `document.querySelector("[data-export]").getAttribute("href")`)
	if n := strings.Count(s.call("GET", target, ""), `"offset":`); n != shown {
		s.t.Errorf("%d records are exported of %d: %s", n, shown, target)
	}
	s.unfold("more")
	s.press("Copy as curl")
	s.awaitText(`chronik consume sales`, `--where 'json.customer.id == "c8" && offset < 1000'`,
		`--data-urlencode 'where=json.customer.id == "c8" && offset < 1000'`)
}

// ofKey finds what one key has, from one of its records or by the key.
func (s *site) ofKey() {
	s.topic("accounts", 3)
	s.call("POST", "/v1/topics/accounts/batches", `{"records":[{"partition":0,"key":"a/1","value":"opened"},
		{"partition":2,"key":"a/1","value":"closed"},{"partition":1,"key":"a/12","value":"a/1"}]}`)
	both := func() {
		s.t.Helper()
		s.await(`document.querySelector("[data-search-state=done]") && document.querySelectorAll("[data-record]").length === 2 &&
			!document.querySelector("[data-record='1/0']")`)
		s.await(`location.hash === "#/topics/accounts?key=a%2F1"`)
	}
	s.show("topics/accounts")
	s.awaitLoaded()
	s.task(effort{clicks: 2}, func() {
		s.press("0 / 0")
		s.press("Find this key")
		both()
	})
	s.show("topics/accounts")
	s.awaitLoaded()
	s.task(effort{clicks: 1, entries: 1}, func() {
		s.choose("kind", "key")
		s.fill("q", "a/1\r")
		both()
	})
}

// yesterday shows what came at some time of the day before, and what came before that.
func (s *site) yesterday() {
	s.topic("visits", 2)
	day := time.Now().AddDate(0, 0, -1)
	at := time.Date(day.Year(), day.Month(), day.Day(), 10, 15, 0, 0, time.Local)
	var list []string
	for i := range 120 { // from 9:15 to 11:14
		list = append(list, fmt.Sprintf(`{"partition":%d,"value":"visit %d","timestamp":%d}`,
			i%2, i, at.Add(time.Duration(i-60)*time.Minute).UnixMilli()))
	}
	s.call("POST", "/v1/topics/visits/batches", `{"records":[`+strings.Join(list, ",")+`]}`)
	s.show("topics/visits")
	s.awaitRows("1/59", "0/35", 50)
	s.task(effort{clicks: 1, entries: 1}, func() {
		s.unfold("from")
		s.entries++
		s.do(chromedp.Evaluate[chromedp.Void](fmt.Sprintf(`(() => {
			const field = document.querySelector('input[name="time"]');
			field.value = %q;
			field.form.requestSubmit();
		})()`, at.Format("2006-01-02T15:04"))))
		s.awaitRows("0/30", "1/54", 50)
	})
	s.await(`document.querySelectorAll(".day").length === 1`)
	s.await(`[...document.querySelectorAll("tbody td.when")].every((e) => /^\d\d:\d\d:\d\d\.\d{3}$/.test(e.innerText))`)
	// The time holds for one partition, too.
	s.choose("partition", "0")
	s.awaitRows("0/30", "0/59", 30)
	s.choose("partition", "all")
	s.awaitRows("0/30", "1/54", 50)
	s.press("Previous")
	s.awaitRows("0/5", "1/29", 50)
	s.press("Previous")
	s.awaitRows("0/0", "1/4", 10)
	s.press("Next")
	s.awaitRows("0/5", "1/29", 50)
	s.press("Next")
	s.awaitRows("0/30", "1/54", 50)
	s.press("Next")
	s.awaitRows("0/55", "1/59", 10)
}
