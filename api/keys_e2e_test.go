package api_test

import (
	"bytes"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/chroniklog/chronik/test/servertest"
)

// table makes a compacted topic of five users, one overwritten and one deleted, and of
// another key.
func table(t testing.TB, n *servertest.Node, partitions int) {
	t.Helper()
	create(t, n, fmt.Sprintf(`{"name":"users","partitions":%d,"configs":{"cleanup.policy":"compact"}}`, partitions))
	for i := range 5 {
		call(t, n, fmt.Sprintf("PUT /v1/topics/users/keys/user-%d", i), fmt.Appendf(nil, `{"id":%d}`, i)).want(http.StatusCreated)
	}
	call(t, n, "PUT /v1/topics/users/keys/other", []byte("x")).want(http.StatusCreated)
	call(t, n, "PUT /v1/topics/users/keys/user-1", []byte(`{"id":1,"again":true}`)).want(http.StatusOK)
	call(t, n, "DELETE /v1/topics/users/keys/user-3", nil).want(http.StatusNoContent)
}

// Case 23: the table page by page, then its next change.
func TestKeysAreATable(t *testing.T) {
	n := servertest.Start(t)
	table(t, n, 1)
	const path = "/v1/topics/users/keys"
	pages := 0
	records, last := all(t, n, path+"?prefix=user-&limit=2", func(searched) { pages++ })
	want := []string{`{"id":0}`, `{"id":2}`, `{"id":4}`, `{"id":1,"again":true}`}
	if got := values(records); !slices.Equal(got, want) || pages != 2 {
		t.Errorf("%q on %d pages", got, pages)
	}
	call(t, n, "PUT /v1/topics/users/keys/user-2", []byte("newer")).want(http.StatusOK)
	l := follow(t, n, "GET /v1/topics/users/records?follow=true&cursor="+last)
	if l.lines.Scan(); !strings.Contains(l.lines.Text(), `"value":"newer"`) {
		t.Errorf("after the table comes %s", l.lines.Text())
	}
	for query, want := range map[string][]string{
		"?where=json.again": {`{"id":1,"again":true}`}, "?prefix=nobody": nil, "?prefix=o": {"x"}, "?prefix=user-2": {"newer"},
	} {
		if records, _ := all(t, n, path+query, noCheck); !slices.Equal(values(records), want) {
			t.Errorf("%s: %q", query, values(records))
		}
	}
	lines := call(t, n, "GET "+path+"?format=ndjson&value=json", nil).want(http.StatusOK).lines()
	if len(lines) != 6 || string(lines[0].JSON) != `{"id":0}` || lines[5].End == nil || lines[5].End.Reason != "tail" {
		t.Errorf("%+v", lines)
	}
}

// What is deleted after it was listed is among the changes that the last cursor leads to,
// and those of a cursor in the middle.
func TestKeysDeletedWhileListed(t *testing.T) {
	n := servertest.Start(t)
	table(t, n, 2)
	const path = "/v1/topics/users/keys"
	for _, stop := range []bool{false, true} {
		deleted, cursor := "", ""
		_, last := all(t, n, path+"?limit=1", func(pg searched) {
			if deleted == "" {
				deleted = *pg.Records[0].Key
				call(t, n, "DELETE "+path+"/"+deleted, nil).want(http.StatusNoContent)
			} else if cursor == "" {
				cursor = pg.Cursor
			}
		})
		if stop {
			last = cursor
		}
		lines := call(t, n, "GET /v1/topics/users/records?format=ndjson&cursor="+last, nil).want(http.StatusOK).lines()
		if !slices.ContainsFunc(lines, func(w wire) bool { return w.Key != nil && *w.Key == deleted && w.Value == nil }) {
			t.Errorf("stopped in the middle %v: nothing tells that %s was deleted: %+v", stop, deleted, lines)
		}
	}
}

// More partitions than a cursor has room for are listed one after the other.
func TestKeysOfManyPartitions(t *testing.T) {
	n := servertest.Start(t, servertest.Unchecked())
	const partitions, keys = 300, 900
	create(t, n, fmt.Sprintf(`{"name":"users","partitions":%d,"configs":{"cleanup.policy":"compact"}}`, partitions))
	for range 2 {
		var b bytes.Buffer
		for i := range keys {
			fmt.Fprintf(&b, "{\"key\":\"k%d\",\"value\":\"%d\"}\n", i, i)
		}
		call(t, n, "POST /v1/topics/users/batches", b.Bytes(), header{"Content-Type", ndjson}, minimal).want(http.StatusOK)
	}
	middle := ""
	records, last := all(t, n, "/v1/topics/users/keys?limit=70", func(pg searched) {
		if len(pg.Cursor) >= 100 || len(pg.Partitions) != 0 {
			t.Errorf("cursor %q, %d partitions", pg.Cursor, len(pg.Partitions))
		}
		if middle == "" {
			middle = pg.Cursor
		}
	})
	got := values(records)
	slices.Sort(got)
	if len(slices.Compact(got)) != keys || len(records) != keys || last != "" {
		t.Errorf("%d records, the last cursor is %q", len(records), last)
	}
	for query, says := range map[string]string{
		"records?cursor=" + middle: "users/keys", "keys?cursor=" + find(t, n, "/v1/topics/users/records", "limit=1").Cursor: "order",
	} {
		if p := bad(t, n, "GET /v1/topics/users/"+query, nil).problem(400, "invalid_cursor"); !strings.Contains(p.Detail, says) {
			t.Errorf("%s: %s", query, p.Detail)
		}
	}
}

func TestKeysAreRefused(t *testing.T) {
	n := servertest.Start(t)
	table(t, n, 1)
	create(t, n, `{"name":"log"}`)
	for _, tt := range []struct {
		query, code, says string
		status            int
	}{
		{"log/keys", "not_compacted", "records?key=", 409},
		{"nope/keys", "unknown_topic", "nope", 404},
		{"users/keys?follow=true", "unknown_parameter", "records?follow&cursor=", 400},
		{"users/keys?format=sse", "not_acceptable", "application/x-ndjson", 406},
		{"users/keys?where=jsn.x", "invalid_parameter", "json", 400},
	} {
		if p := bad(t, n, "GET /v1/topics/"+tt.query, nil).problem(tt.status, tt.code); !strings.Contains(p.Detail, tt.says) {
			t.Errorf("%s: %s", tt.query, p.Detail)
		}
	}
}

// Keys that are written while they are listed are in the table, or among the changes
// after it: nobody who reads both misses one.
//
//test:quick
//test:race
func TestKeysWhileWritten(t *testing.T) {
	n := servertest.Start(t, servertest.Unchecked())
	create(t, n, `{"name":"users","partitions":3,"configs":{"cleanup.policy":"compact"}}`)
	const keys = 3000
	write := func(round int) {
		var b bytes.Buffer
		for i := range keys {
			fmt.Fprintf(&b, "{\"key\":\"k%d\",\"value\":\"%d\"}\n", i, round)
		}
		a := call(t, n, "POST /v1/topics/users/batches", b.Bytes(), header{"Content-Type", ndjson}, header{"Prefer", "return=minimal"}).want(http.StatusOK)
		if !strings.Contains(string(a.body), `"failed":0`) {
			t.Fatalf("%s", a.body)
		}
	}
	write(0)
	seen, round := map[string]string{}, 1
	note := func(records []wire) {
		for _, r := range records {
			if r.Key != nil {
				seen[*r.Key] = *r.Value
			}
		}
	}
	records, last := all(t, n, "/v1/topics/users/keys?limit=700", func(searched) {
		if round <= 3 {
			write(round)
			round++
		}
	})
	note(records)
	if len(seen) != keys {
		t.Errorf("the table has %d keys of %d", len(seen), keys)
	}
	write(round)
	note(call(t, n, "GET /v1/topics/users/records?format=ndjson&cursor="+last, nil).want(http.StatusOK).lines())
	for key, value := range seen {
		if value != fmt.Sprint(round) {
			t.Fatalf("%s is %s after its changes, want %d", key, value, round)
		}
	}
	lines := call(t, n, "GET /v1/topics/users/keys?format=ndjson", nil).want(http.StatusOK).lines()
	if len(lines) != keys+1 {
		t.Errorf("%d lines", len(lines))
	}
}
