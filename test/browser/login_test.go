package browser

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/chroniklog/chronik/test/servertest"
)

// TestBrowserLogin drives what a cluster with users adds: the steps share a node
// that asks for a login, and its administrator.
func TestBrowserLogin(t *testing.T) {
	t.Parallel()
	browser(t) // skip before a node is started
	n := servertest.Start(t, servertest.WithSecret(t), servertest.WithEnforced(), withCachedAssets())
	s := &secured{tab: openTab(t, n.URL), node: n, admin: n.Administrator()}
	for _, step := range []struct {
		name string
		run  func(*secured)
	}{
		{"login", (*secured).login},
		{"token", (*secured).token},
		{"rights", (*secured).rights},
		{"pasted", (*secured).pasted},
		{"tail", (*secured).tail},
		{"ended", (*secured).ended},
		{"half", (*secured).half},
		{"tls", (*secured).tls},
		{"users", (*secured).users},
		{"own password", (*secured).ownPassword},
		{"tokens", (*secured).tokens},
		{"unconfirmed", (*secured).unconfirmed},
		{"rules", (*secured).rules},
		{"quotas", (*secured).quotas},
		{"looks", (*secured).looks},
		{"little", (*secured).little},
		{"opened", (*secured).opened},
	} {
		if !t.Run(step.name, func(t *testing.T) {
			outer := s.tab.t
			s.tab.t = t
			defer func() { s.tab.t = outer }()
			s.expect("401", "403")
			step.run(s)
			s.do(chromedp.Navigate("about:blank")) // or the next step would hear what this one provokes
		}) {
			return
		}
	}
}

// secured is the console of a node that asks for a login.
type secured struct {
	*tab
	node  *servertest.Node
	admin string // the Authorization header of its administrator
}

// password is that of a header for Basic.
func (s *secured) password(header string) string {
	s.t.Helper()
	pair, err := base64.StdEncoding.DecodeString(strings.TrimPrefix(header, "Basic "))
	if err != nil {
		s.t.Fatal(err)
	}
	_, password, _ := strings.Cut(string(pair), ":")
	return password
}

// call sends a request as the administrator and returns the answer's body.
func (s *secured) call(method, path, body string) string {
	s.t.Helper()
	status, answer := s.as(s.admin, method, path, body)
	if status >= 300 {
		s.t.Fatalf("%s %s: %d %s", method, path, status, answer)
	}
	return answer
}

func (s *secured) as(header, method, path, body string) (status int, answer string) {
	s.t.Helper()
	r, err := http.NewRequestWithContext(s.t.Context(), method, s.node.URL+path, strings.NewReader(body))
	if err != nil {
		s.t.Fatal(err)
	}
	r.Header.Set("Content-Type", "application/json")
	r.Header.Set("Authorization", header)
	resp, err := s.node.Client.Do(r)
	if err != nil {
		s.t.Fatal(err)
	}
	defer func() { _ = resp.Body.Close() }()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		s.t.Fatal(err)
	}
	return resp.StatusCode, string(text)
}

// enter logs in on the page that asks for it.
func (s *secured) enter(user, password string) {
	s.t.Helper()
	s.await(`document.querySelector(".enter [name=user]")`)
	s.fill("user", user)
	s.fill("password", password)
	s.press("Log in")
	s.await(fmt.Sprintf(`document.querySelector("[data-user]")?.innerText === %q`, user))
}

// user makes one with rules such as {"operation":"read",…} and returns his header.
func (s *secured) user(name string, rules ...string) string {
	s.t.Helper()
	header := s.node.Login(name)
	for _, rule := range rules {
		s.call("POST", "/v1/acls", fmt.Sprintf(`{"principal":"User:%s",%s}`, name, rule))
	}
	return header
}

// leave forgets the login, as far as there is one.
func (s *secured) leave() {
	s.t.Helper()
	s.show("")
	s.do(chromedp.Evaluate[chromedp.Void](`localStorage.removeItem("chronik.login")`))
}

// login asks for one, keeps it across pages, and comes back to where it ended.
func (s *secured) login() {
	s.call("POST", "/v1/topics", `{"name":"orders"}`)
	s.show("topics/orders/partitions")
	s.await(`document.querySelector(".enter [name=user]") === document.activeElement`)
	s.fill("user", "administrator")
	s.fill("password", "wrong")
	s.press("Log in")
	s.awaitText("The username or password is incorrect")
	s.enter("administrator", s.password(s.admin))
	s.await(`location.hash === "#/topics/orders/partitions" && document.querySelector("[data-partition]")`)
	s.do(chromedp.Reload())
	s.await(`document.querySelector("[data-partition]") && document.querySelector("[data-user]")`)
	if cookies := value[string](s.tab, `document.cookie`); cookies != "" {
		s.t.Errorf("there are cookies: %s", cookies)
	}

	bob := s.user("bob", `"operation":"all","type":"topic","name":"orders"`)
	s.press("Log out")
	s.await(`document.querySelector(".enter") && localStorage.getItem("chronik.login") === null`)
	s.enter("bob", s.password(bob))
	s.await(`document.querySelector("[data-partition]")`)
	made := struct{ Password string }{}
	s.decode(s.call("PUT", "/v1/users/bob/password", `{}`), &made) // which ends his logins
	s.awaitText("Your session has expired")
	s.enter("bob", made.Password)
	s.await(`location.hash === "#/topics/orders/partitions" && document.querySelector("[data-partition]")`)
	s.leave()
}

func (s *secured) decode(text string, into any) {
	s.t.Helper()
	if err := json.Unmarshal([]byte(text), into); err != nil {
		s.t.Fatalf("%s: %v", text, err)
	}
}

// token logs in with what a program has.
func (s *secured) token() {
	var made struct{ ID, Token string }
	s.decode(s.call("POST", "/v1/tokens", `{"scope":[{"operations":["Describe"],"type":"Topic","name":"orders"}]}`), &made)
	s.show("account")
	s.press("Use an API token")
	s.fill("token", made.Token+"x")
	s.press("Log in")
	s.awaitText("The token is incorrect")
	s.fill("token", made.Token)
	s.press("Log in")
	s.awaitText("token " + made.ID)
	s.await(`[...document.querySelectorAll("button")].find((e) => e.innerText === "New token").disabled`)
	// The token may not do what its owner may.
	s.show("topics/orders")
	s.await(`document.querySelector("[data-lacking=true]")?.innerText === "Delete"`)
	s.unfold("more")
	s.press("Copy as curl")
	s.awaitText(`curl -H "Authorization: Bearer $TOKEN" 'http`)
	s.call("DELETE", "/v1/tokens/"+made.ID, "")
	s.show("topics/orders")
	s.awaitText("Your session is no longer valid")
}

// rights: what one may not see is not there, a refusal says who can help, and so
// does a button, until the right is there.
func (s *secured) rights() {
	s.call("POST", "/v1/topics", `{"name":"hidden"}`)
	s.call("POST", "/v1/topics/orders/batches", `{"records":[{"value":"one"},{"value":"two"}]}`)
	carol := s.user("carol", `"operation":"describe","type":"topic","name":"orders"`)
	s.show("topics")
	s.enter("carol", s.password(carol))
	s.await(`document.querySelectorAll("[data-row]").length === 1`)
	s.press("orders")
	s.await(`document.querySelector("[data-refused]")?.innerText.includes("chronik acl allow carol read topic:orders")`)
	s.await(`document.querySelectorAll("[data-lacking=true]").length === 4`)
	s.checkAccessibility("refused")
	s.press("Write a record")
	s.await(`document.querySelector("dialog")?.innerText.includes("chronik acl allow carol write topic:orders")`)
	s.shot("lacking")
	s.checkAccessibility("lacking")
	_, refusal := s.as(carol, "POST", "/v1/topics/orders/records", `"x"`)
	var problem struct{ Detail string }
	s.decode(refusal, &problem)
	s.await(`document.body.innerText.replace(/\s+/g, " ").includes(` + quoted(problem.Detail) + `)`) // the console says what the API does
	s.do(chromedp.KeyEvent(kb.Escape))
	s.await(`!document.querySelector("dialog")`)
	s.call("POST", "/v1/acls", `{"principal":"User:carol","operation":"write","type":"topic","name":"orders"}`)
	s.press("Write a record")
	s.await(`document.querySelector("dialog [name=value]")`)
	s.show("topics/hidden")
	s.awaitText("lacks Describe on topic")
	s.show("")
	s.awaitText("Nodes up", "lacks Describe on cluster")
	if nav := value[string](s.tab, `document.querySelector("nav").innerText`); strings.Contains(nav, "Access") {
		s.t.Errorf("carol sees %s", nav)
	}
	s.show("access")
	s.awaitText("lacks Describe on cluster")
	s.leave()
}

// tls logs in and follows over TLS, which brings HTTP/2.
func (s *secured) tls() {
	plain := s.tab.base
	s.tab.base = strings.Replace(plain, "http:", "https:", 1)
	defer func() { s.tab.base = plain }()
	s.call("POST", "/v1/topics", `{"name":"sealed"}`)
	s.show("topics/sealed?tail=1")
	s.enter("administrator", s.password(s.admin))
	s.awaitState("live")
	s.call("POST", "/v1/topics/sealed/batches", `{"records":[{"value":"one"},{"value":"two"}]}`)
	s.awaitSeen(2)
	s.unfold("more")
	s.press("Copy as curl")
	s.awaitText("curl -u administrator -N ", "security.protocol=SASL_SSL", "--cacert ca.crt")
	s.leave()
}

// ended watches a tail while its user is deleted.
func (s *secured) ended() {
	heidi := s.user("heidi", `"operation":"read","type":"topic","name":"orders"`)
	s.show("topics/orders?tail=1")
	s.enter("heidi", s.password(heidi))
	s.awaitState("live")
	s.call("DELETE", "/v1/users/heidi", "")
	s.awaitText("Your session has expired")
	s.await(`location.hash === "#/topics/orders?tail=1" && !document.querySelector(".tailing")`)
}

// half ends a login while a form is half filled in: its user goes on with it, and
// another one does not see it.
func (s *secured) half() {
	const create = `"operation":"create","type":"cluster","name":"kafka-cluster"`
	ivan, judy := s.user("ivan", create), s.user("judy", create)
	s.show("topics")
	s.enter("ivan", s.password(ivan))
	s.press("New topic")
	s.fill("name", "begun")
	s.fill("configs", "retention.ms=3600000")
	for _, next := range []struct{ user, header string }{{"ivan", ivan}, {"judy", judy}} {
		s.call("DELETE", "/v1/login", "") // somebody else's: his goes on
		made := struct{ Password string }{}
		s.decode(s.call("PUT", "/v1/users/ivan/password", `{}`), &made)
		s.awaitText("Your session has expired")
		s.await(`document.elementFromPoint(640, 450).closest("dialog.over")`)
		s.checkAccessibility("half")
		s.shot("half")
		if next.user == "ivan" {
			next.header = basic("ivan", made.Password)
		}
		s.enterOver(next.user, s.password(next.header))
	}
	s.await(`!document.querySelector("dialog") && document.querySelector("[data-user]")?.innerText === "judy"`)
	s.leave()
}

// enterOver logs in over a form that is half filled in.
func (s *secured) enterOver(user, password string) {
	s.t.Helper()
	s.do(chromedp.SendKeys(".over [name=user]", user), chromedp.SendKeys(".over [name=password]", password),
		chromedp.Click(".over .main"))
	s.await(`!document.querySelector(".over")`)
	if user != "ivan" {
		return
	}
	s.await(`document.querySelector("dialog [name=configs]").value === "retention.ms=3600000" && document.title.startsWith("Topics")`)
}

// tail follows with a login, which EventSource can't send, and comes back after
// cuts; downloads have it, too. No address has the login in it.
func (s *secured) tail() {
	node := s.tab.base
	gate := newGate(s.t, strings.TrimPrefix(node, "http://"))
	s.tab.base = "http://" + gate.addr()
	defer func() { s.tab.base = node }()
	s.expect("401", "ERR_")
	s.call("POST", "/v1/topics", `{"name":"live","partitions":2}`)
	write := func(from int) {
		s.t.Helper()
		for i := from; i < from+10; i++ {
			s.call("POST", "/v1/topics/live/batches", fmt.Sprintf(`{"records":[{"partition":%d,"value":"%d"}]}`, i%2, i))
		}
	}
	s.show("topics/live?tail=1")
	s.enter("administrator", s.password(s.admin))
	s.awaitState("live")
	s.point(1, 1) // it was on the button, where the list is now, which would hold still
	for round := range 3 {
		write(10 * round)
		s.awaitSeen(10*round + 10)
		gate.shut()
		s.awaitState("waiting")
		gate.open()
		s.awaitState("live")
	}
	if rows := value[int](s.tab, `new Set([...document.querySelectorAll("[data-record]")].map((e) => e.dataset.record)).size`); rows != 30 {
		s.t.Errorf("%d of 30 records are shown", rows)
	}
	asked := value[[]string](s.tab, `performance.getEntriesByType("resource").map((e) => e.name)`)
	if at := strings.Join(asked, " "); strings.Contains(at, "chronik-login") || !strings.Contains(at, "format=sse") {
		s.t.Errorf("the page asked for %s", at)
	}

	s.show("topics/live?partition=0&from=earliest")
	s.await(`document.querySelector("[data-export]")`)
	// The file is saved while it comes, not first read by the page, which stays.
	saved := s.saves()
	s.unfold("more")
	s.do(chromedp.Evaluate[chromedp.Void](`const real = window.realFetch = fetch;
		window.fetch = async (address, options) => (address.includes("format=records")
			? Response.json({code: "unknown_topic"}, {status: 404}) : real(address, options))`))
	s.press("Export")
	s.awaitText("unknown_topic") // a failed download shows the API's error
	s.do(chromedp.Evaluate[chromedp.Void](`window.fetch = realFetch`))
	s.press("Export")
	if text := s.awaitFile(saved, "live-0.ndjson"); !strings.Contains(text, `"offset":14,`) || strings.Contains(text, `"end":`) {
		s.t.Errorf("saved: %s", text)
	}
	s.await(`document.querySelector("[data-export]") && !performance.getEntriesByType("resource").some((e) =>
		e.name.includes("format=records") && e.decodedBodySize > 0)`)
	s.do(chromedp.Navigate("about:blank")) // before the gate is closed for good
}
