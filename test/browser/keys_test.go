package browser

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"

	"github.com/chromedp/chromedp"
)

// keyHistory opens a key's records, and adds one with a condition and a TTL.
func (s *site) keyHistory() {
	s.call("POST", "/v1/topics", `{"name":"leases","partitions":1,"configs":{"cleanup.policy":"compact"}}`)
	defer s.call("DELETE", "/v1/topics/leases", "")
	s.call("POST", "/v1/topics/leases/batches", `{"records":[{"key":"a&é","value":"1"},{"key":"b","value":"2"},{"key":"a&é","value":"3"}]}`)
	s.show("topics/leases")
	s.do(chromedp.Click(chromedp.CSS(`[data-record="0/2"] .key a`), chromedp.NodeVisible)) // press would escape the ampersand
	s.awaitRows("0/2", "0/0", 2)
	s.press("Write a record")
	s.fill("key", "a&é")
	s.fill("ttl", "1h")
	s.fill("expected", "0")
	s.expect("status of 412")
	s.press("Write")
	s.awaitText("key_precondition")
	s.shot("key-conflict")
	s.fill("expected", "2")
	s.press("Write")
	s.press("3")
	s.awaitText("TTL", "Expiry time")
	s.shot("key-expiry")
	s.press("Replay")
	s.awaitText("keeps the expiry time")
	s.press("Close")
	s.show("topics/leases")
	s.press("Values")
	s.awaitRows("0/1", "0/3", 2)
	s.shot("key-values")
	s.show("topics/leases/values?prefix=b")
	s.awaitRows("0/1", "0/1", 1)
	s.keyStream()
	s.show("topics")
}

// keyStream closes a key whose history is cut, and erases it.
func (s *site) keyStream() {
	s.topic("chats", 1)
	defer s.call("DELETE", "/v1/topics/chats", "")
	s.call("POST", "/v1/topics/chats/batches", `{"records":[{"key":"c-7","value":"1"},{"key":"c-7","value":"2"}]}`)
	s.call("DELETE", "/v1/topics/chats/partitions/0/records?before=1", "")
	s.show("topics/chats?key=c-7&tail=1")
	s.awaitText("Live")
	s.press("Write a record")
	s.fill("key", "c-7")
	s.do(chromedp.Click(chromedp.CSS(`[name="closes"]`)))
	s.press("Write")
	s.awaitText("Written to partition 0", "The stream of this key is closed")
	s.press("Close")
	s.show("topics/chats?key=c-7")
	s.awaitText("takes no more records", "history may have been deleted")
	s.shot("key-closed")
	s.press("Erase key")
	s.do(chromedp.Click(chromedp.CSS(`[name="purge"]`)), chromedp.SendKeys(chromedp.CSS(`dialog .field input`), "c-7"))
	s.shot("key-erase")
	s.press("Erase permanently")
	s.await(`document.querySelector("[data-erasure]")?.innerText === "done"`)
	s.shot("key-erased")
	s.show("topics/chats")
	s.awaitText("No records to show")
	s.show("topics")
}

// guideChat runs the page of the guide to keys, and reloads it in the middle of an answer.
func (s *site) guideChat() {
	guide, err := os.ReadFile("../../docs/guides/KEYS.md")
	if err != nil {
		s.t.Fatal(err)
	}
	_, source, _ := strings.Cut(string(guide), "```html\n")
	source, _, _ = strings.Cut(source, "```")
	write := func(key, value string) { s.call("POST", "/v1/topics/answers/records?key="+key, value) }
	s.topic("answers", 2)
	defer s.call("DELETE", "/v1/topics/answers", "")
	var signed struct{ URL string }
	body := s.call("POST", "/v1/signed-urls", `{"topic":"answers","key":"a","operation":"follow"}`)
	if err := json.Unmarshal([]byte(body), &signed); err != nil {
		s.t.Fatal(err)
	}
	page := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, "<!doctype html>"+strings.Replace(source, "SIGNED_URL", signed.URL, 1))
	}))
	defer page.Close()
	write("a", `{"text":"one"}`)
	for range 2 {
		s.do(chromedp.Navigate(page.URL))
		s.await(`document.body.innerText === "one"`)
	}
	write("b", `{"text":" other"}`)
	write("a&close=true", `{"text":" two"}`)
	s.await(`document.body.innerText === "one two" && stream.readyState === EventSource.CLOSED`)
	s.show("topics")
}
