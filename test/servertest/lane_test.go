package servertest

import (
	"bufio"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"
)

// Two nodes get the same requests, good and bad, cut anywhere: one in server/http1, the
// other in net/http. They answer the same, and store the same.
func TestRecordsWithAndWithoutNetHTTP(t *testing.T) {
	parallel(t)
	ours, theirs := writeAnything(t, ""), writeAnything(t, "TE: trailers\r\n")
	for i := range ours {
		if ours[i] != theirs[i] {
			t.Fatalf("request %d:\n%s\nnet/http:\n%s", i, ours[i], theirs[i])
		}
	}
	all := strings.Join(ours, "\n")
	for _, want := range []string{"201 Created", "400 Bad", "403 Forbidden", "404 Not", "422 Un", `"duplicate":true`, `"value":"hello"`} {
		if !strings.Contains(all, want) {
			t.Errorf("no answer has %s", want)
		}
	}
}

// writeAnything returns the answers of a new node, last the records that it has then.
func writeAnything(t *testing.T, header string) (answers []string) {
	n := Start(t, Unchecked(), NoSync())
	c, err := net.Dial("tcp", strings.TrimPrefix(n.URL, "http://"))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	read := bufio.NewReader(c)
	random := rand.New(rand.NewPCG(1, 0))
	pick := func(list ...string) string { return list[random.IntN(len(list))] }
	varying := regexp.MustCompile(`[0-9a-f-]{32,36}|\d{13}|Date:\[[^]]*\]|(url=|"cursor":)"[^"]*"`) // ids, times, addresses
	ask := func(line, headers, body string) {
		_ = c.SetDeadline(time.Now().Add(endTimeout))
		text := fmt.Sprintf("%s HTTP/1.1\r\nHost: localhost\r\n%s%sContent-Length: %d\r\n\r\n%s", line, header, headers, len(body), body)
		at := min(len(text), int(random.Float64()*20*float64(len(text)))) // most are whole, as a loop wants them
		for _, part := range []string{text[:at], text[at:]} {
			if _, err := io.WriteString(c, part); err != nil {
				t.Fatal(err)
			}
		}
		resp, err := http.ReadResponse(read, nil)
		if err != nil {
			t.Fatal(err)
		}
		got, err := io.ReadAll(resp.Body)
		if err != nil {
			t.Fatal(err)
		}
		answers = append(answers, varying.ReplaceAllString(fmt.Sprintf("%s %q: %s %v %s", line, headers, resp.Status, resp.Header, got), ""))
	}
	for range 300 {
		line := "POST /v1/topics/" + pick("t", "t", "t", "t", "no~name") + "/records" +
			pick("", "", "?key=a%20b", "?partition=0", "?partition=7", "?acks=leader", "?partition=0&expect_offset=3", "?kye=1")
		headers := pick("", "Content-Type: text/plain\r\n", "content-type: application/json\r\n", "Accept-Encoding: gzip\r\n") +
			pick("", "", "", "Idempotency-Key: 1\r\n", "Idempotency-Key: 2\r\n", "Sec-Fetch-Site: cross-site\r\n")
		for range 1 + random.IntN(3) { // the head is parsed once
			ask(line, headers, pick("hello", "hello", "", `{"a":1}`, "\xff\r\n\r\n", strings.Repeat("x", 900)))
		}
	}
	for i, size := range []int{0, 900, 40_000, 700_000} {
		ask(fmt.Sprint("PUT /v1/topics/kv/keys/a%2F", i), "Content-Type: text/plain\r\n", strings.Repeat("x", size))
	}
	for range 100 {
		path := pick("t/partitions/0/records/", "kv/partitions/0/records/", "kv/keys/a%2F", "kv/keys/", "t/keys/", "none/keys/")
		ask(fmt.Sprint("GET /v1/topics/", path, random.IntN(5), pick("", "", "?format=json", "?kye=1")),
			pick("", "Accept-Encoding: identity\r\n", "Prefer: redirect\r\n"), "")
	}
	ask("GET /v1/topics/t/partitions/0/records?offset=0&limit=1000", "", "")
	return answers
}
