package api_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httputil"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chroniklog/chronik/test/servertest"
)

// searched is a page of a search.
type searched struct {
	page
	More   *bool
	Search *struct {
		Records int64  `json:"scanned_records"`
		Bytes   int64  `json:"scanned_bytes"`
		Left    int64  `json:"left_records"`
		Failed  int64  `json:"failed"`
		First   string `json:"first_failure"`
	}
}

// orders makes the topic of which the cases of a search are told: A, B and C, in
// three partitions, a second apart.
func orders(t testing.TB, n *servertest.Node) {
	t.Helper()
	create(t, n, `{"name":"orders","partitions":3,"configs":{"retention.ms":"-1"}}`)
	for i, r := range []struct{ key, value string }{
		{"&key=u1", `{"id":"a","total":7000}`}, {"&key=u2", `{"id":"b","total":50}`}, {"&partition=2", "hello"},
	} {
		what := fmt.Sprintf("POST /v1/topics/orders/records?timestamp=%d%s", 1797465600000+1000*i, r.key)
		call(t, n, what, []byte(r.value)).want(http.StatusCreated)
	}
}

// Each request has a new connection. Pragma makes the listener hand that connection to net/http.
func TestKeyPagesAreTheSameOnTheFastPath(t *testing.T) {
	n := servertest.Start(t)
	orders(t, n)
	call(t, n, "POST /v1/topics/orders/records?key=large", bytes.Repeat([]byte("x"), 300_000)).want(http.StatusCreated)
	client := &http.Client{Transport: &http.Transport{}}
	get := func(query, header string) string {
		defer client.CloseIdleConnections()
		r := request(t, n, "GET /v1/topics/orders/records?"+query, nil)
		r.Header.Set(header, "x")
		resp, err := client.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		resp.Header.Del("Date")
		dump, err := httputil.DumpResponse(resp, false)
		body, bodyErr := io.ReadAll(resp.Body)
		if err != nil || bodyErr != nil {
			t.Fatal(err, bodyErr)
		}
		return regexp.MustCompile(`"trace_id":"\w+"`).ReplaceAllString(string(dump)+string(body), "")
	}
	for query, want := range map[string]string{
		"key=u1&from=earliest&value=json": `"total":7000`, "key=u2&isolation=read_uncommitted&tail=5&max_bytes=1000": `"key":"u2"`,
		"key=u1&timestamp=1797465600001": `"records":[]`, "key=large&value=decoded": `"key":"large"`, "key=u1&until=never": "400 Bad Request",
	} {
		get(query, "X-Any") // The first read builds the index.
		if fast, slow := get(query, "X-Any"), get(query, "Pragma"); fast != slow || !strings.Contains(fast, want) {
			t.Errorf("%s:\n%.1000s\nnet/http responds with\n%.1000s", query, fast, slow)
		}
	}
}

func find(t testing.TB, n *servertest.Node, path, query string) (pg searched) {
	t.Helper()
	call(t, n, "GET "+path+"?"+query, nil).want(http.StatusOK).decode(&pg)
	if pg.More == nil || pg.Cursor == "" {
		t.Errorf("%s: the page lacks cursor or more: %+v", query, pg)
	}
	return pg
}

const ordersPath = "/v1/topics/orders/records"

func TestSearch(t *testing.T) {
	n := servertest.Start(t)
	orders(t, n)
	a, b := `{"id":"a","total":7000}`, `{"id":"b","total":50}`
	for _, tt := range []struct {
		name   string
		query  string
		want   []string
		failed int64
		first  string
	}{
		{"case 1", "key=u1", []string{a}, 0, ""},
		{"case 3", "where=json.total%20%3E%206000", []string{a}, 1, "orders/2 offset 0: "},
		{"case 3, plus", "where=json.total+%3E+6000", []string{a}, 1, "orders/2 offset 0: "},
		{"case 4", "where=json.totl+%3E+1", nil, 3, "json has no totl"},
		{"no key", "where=key+%3D%3D+null", []string{"hello"}, 0, ""},
		{"both", "key=u2&where=json.total+%3C+100", []string{b}, 0, ""},
		{"empty key", "key=", nil, 0, ""},
		{"bounds", "where=true&from=2026-12-17&until=2026-12-17T00:00:01", []string{a}, 0, ""},
	} {
		pg := find(t, n, ordersPath, tt.query)
		if got := values(pg.Records); !slices.Equal(got, tt.want) || *pg.More {
			t.Errorf("%s: %q, more %v", tt.name, got, *pg.More)
		}
		if s := pg.Search; s == nil || s.Failed != tt.failed || s.Left != 0 || !strings.Contains(s.First, tt.first) ||
			tt.name != "bounds" && s.Records != 3 || s.Bytes == 0 {
			t.Errorf("%s: %+v", tt.name, s)
		}
	}

	// Case 2: the key also lies where it doesn't hash to.
	home := find(t, n, ordersPath, "key=u1").Records[0].Partition
	call(t, n, fmt.Sprintf("POST %s?key=u1&partition=%d", ordersPath, (home+1)%3), []byte("elsewhere")).want(http.StatusCreated)
	if got := values(find(t, n, ordersPath, "key=u1").Records); !slices.Equal(got, []string{a, "elsewhere"}) {
		t.Errorf("case 2: %q", got)
	}
	for _, key := range []string{"", "%00%01", "%ff"} { // what names it in the write, names it in the read
		call(t, n, "POST "+ordersPath+"?key="+key, []byte("key "+key)).want(http.StatusCreated)
		if got := values(find(t, n, ordersPath, "key="+key).Records); !slices.Equal(got, []string{"key " + key}) {
			t.Errorf("key=%s: %q", key, got)
		}
	}
	one := fmt.Sprintf("/v1/topics/orders/partitions/%d/records", home)
	if got := values(find(t, n, one, "key=u1").Records); !slices.Equal(got, []string{a}) {
		t.Errorf("one partition: %q", got)
	}
	if got := call(t, n, "GET "+one+"?offset=0&end=1&key=nobody", nil).want(http.StatusOK); got.Header.Get("ETag") != "" {
		t.Errorf("a search has the tag of its range: %v", got.Header)
	}

	for _, tt := range []struct{ query, parameter, says string }{
		{"where=jsn.total+%3E+1", "where", "did you mean json?"}, // case 4
		{"where=", "where", "empty"},
		{"format=json&follow=true", "follow", "json"},
		{"where=true&format=recordbatch", "where", "recordbatch"}, // case 13
		{"key=u1&format=recordbatch", "key", "recordbatch"},
	} {
		p := call(t, n, "GET "+ordersPath+"?"+tt.query, nil).problem(http.StatusBadRequest, "invalid_parameter")
		if p.Parameter != tt.parameter || !strings.Contains(p.Detail, tt.says) {
			t.Errorf("%s: %+v", tt.query, p)
		}
	}
}

// Pages are joined by their cursor; it goes before where the URL says to start.
func TestSearchPages(t *testing.T) {
	n := servertest.Start(t)
	orders(t, n)
	for _, path := range []string{ordersPath, "/v1/topics/orders/partitions/2/records"} {
		call(t, n, "POST /v1/topics/orders/records?partition=2", []byte("second")).want(http.StatusCreated)
		whole := find(t, n, path, "from=earliest")
		var got []wire
		loop := "limit=1&from=earliest&where=true"
		for query := loop; ; { // case 11
			pg := find(t, n, path, query)
			got = append(got, pg.Records...)
			if !*pg.More {
				break
			}
			query = loop + "&cursor=" + url.QueryEscape(pg.Cursor)
		}
		if len(got) != len(whole.Records) || *whole.More {
			t.Errorf("%s: %d records in pages, %d at once", path, len(got), len(whole.Records))
		}
		bad(t, n, "GET "+path+"?cursor=", nil).problem(http.StatusBadRequest, "invalid_cursor")
	}
	pg := find(t, n, "/v1/topics/orders/partitions/2/records", "offset=0&limit=1")
	if !*pg.More || pg.Search != nil {
		t.Errorf("%+v", pg)
	}
	for _, start := range []string{"offset=0", "from=earliest", "from=latest", "timestamp=0", "tail=9"} {
		next := find(t, n, "/v1/topics/orders/partitions/2/records", start+"&cursor="+pg.Cursor)
		if len(next.Records) == 0 || next.Records[0].Offset != 1 {
			t.Errorf("%s goes before the cursor: %+v", start, next.Records)
		}
	}
}

// Case 5: who waits for a record gets it, and nothing else.
func TestSearchWaits(t *testing.T) {
	n := servertest.Start(t)
	orders(t, n)
	where := "where=" + url.QueryEscape(`json.id == "z"`)
	for _, form := range []string{"json", "ndjson"} {
		began := time.Now()
		a := call(t, n, "GET "+ordersPath+"?from=latest&wait=0.2&format="+form+"&"+where, nil).want(http.StatusOK)
		if took := time.Since(began); bytes.Contains(a.body, []byte(`"value"`)) || took < 200*time.Millisecond {
			t.Errorf("%s: %s after %s", form, a.body, took)
		}
		found := make(chan []byte, 1)
		r := request(t, n, "GET "+ordersPath+"?from=latest&wait=60&format="+form+"&"+where, nil)
		go func() {
			defer close(found)
			if resp, err := n.Client.Do(r); err == nil {
				defer resp.Body.Close()
				var b bytes.Buffer
				_, _ = b.ReadFrom(resp.Body)
				found <- b.Bytes()
			}
		}()
		var body []byte
		for body == nil { // the reader may come after any of them
			call(t, n, "POST "+ordersPath, []byte(`{"id":"y"}`)).want(http.StatusCreated)
			call(t, n, "POST "+ordersPath, []byte(`{"id":"z"}`)).want(http.StatusCreated)
			select {
			case body = <-found:
			case <-time.After(50 * time.Millisecond):
			}
		}
		if !bytes.Contains(body, []byte(`\"z\"`)) || bytes.Contains(body, []byte(`\"y\"`)) {
			t.Errorf("%s: %s", form, body)
		}
	}
}

// Case 12, and a live search: only matches come, and each heartbeat tells what was
// searched and where to go on.
func TestSearchLive(t *testing.T) {
	n := servertest.Start(t)
	orders(t, n)
	l := follow(t, n, "GET "+ordersPath+"?follow=true&key=u1", header{"Accept", "*/*"})
	if got := l.resp.Header.Get("Content-Type"); got != ndjson {
		t.Errorf("it is %s", got)
	}
	next := func() (w wire) {
		t.Helper()
		for l.lines.Scan() {
			if err := json.Unmarshal(l.lines.Bytes(), &w); err != nil {
				t.Fatal(err)
			}
			if w.Heartbeat == nil {
				return w
			}
			if !strings.Contains(l.lines.Text(), `"scanned_records":`) || w.Heartbeat.Cursor == "" {
				t.Errorf("%s", l.lines.Text())
			}
			w = wire{}
		}
		t.Fatal("the stream has ended")
		return w
	}
	if w := next(); w.Key == nil || *w.Key != "u1" {
		t.Errorf("%+v", w)
	}
	call(t, n, "POST "+ordersPath+"?key=u2", []byte("other")).want(http.StatusCreated)
	call(t, n, "POST "+ordersPath+"?key=u1", []byte("more")).want(http.StatusCreated)
	if w := next(); w.Value == nil || *w.Value != "more" {
		t.Errorf("%+v", w)
	}
}
