package api_test

import (
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chroniklog/chronik/test/servertest"
)

// One moment is written in many ways, and each reader of times knows them all.
func TestTimes(t *testing.T) {
	n := servertest.Start(t)
	create(t, n, `{"name":"o","configs":{"retention.ms":"-1"}}`)
	for _, at := range []string{"1797465599999", "1797465600000", "2026-12-17T01:00", "2026-12-18"} {
		call(t, n, "POST /v1/topics/o/records?timestamp="+at, []byte(at)).want(http.StatusCreated)
	}
	read := func(query string) (got []string) {
		t.Helper()
		var pg page
		call(t, n, "GET /v1/topics/o/records?"+query, nil).want(http.StatusOK).decode(&pg)
		got = values(pg.Records)
		call(t, n, "GET /v1/topics/o/partitions/0/records?"+query, nil).want(http.StatusOK).decode(&pg)
		if !slices.Equal(got, values(pg.Records)) {
			t.Errorf("%s: the topic gives %q, its partition %q", query, got, values(pg.Records))
		}
		return got
	}
	for _, query := range []string{ // case 9
		"from=2026-12-17", "from=2026-12-17+00:00", "from=2026-12-17T01:00%2B01:00", "from=2026-12-17T01:00+01:00",
		"timestamp=1797465600", "timestamp=1797465600000", "timestamp=2026-12-17",
	} {
		if got := read(query); len(got) != 3 || got[0] != "1797465600000" {
			t.Errorf("%s: %q", query, got)
		}
	}
	for query, want := range map[string]int{
		"until=2026-12-17": 1, "until=2026-12-18": 3, "from=2026-12-17&until=2026-12-17+01:00": 1, "until=2026-12-19": 4,
		"from=2026-12-17&until=2026-12-17": 0, "until=2026-12-17&wait=60": 1,
	} {
		if got := read(query); len(got) != want {
			t.Errorf("%s: %q, want %d", query, got, want)
		}
	}
	for _, tt := range []struct{ query, says string }{ // case 10
		{"from=1797465600000", "timestamp=1797465600000"}, {"from=1797465600000", "offset=N"},
		{"from=17.12.2026", "write 2026-12-17"}, {"from=1h", "write -1h"}, {"until=1797465600000", "write 2026-12-17T00:00:00Z"},
		{"from=2026-12-17&until=2026-12-16", "before the start time"}, {"follow=true&format=ndjson&until=-1d&until=-2d", "twice"},
		{"follow=true&format=ndjson&until=2999-01-01", "in the future"},
	} {
		if p := bad(t, n, "GET /v1/topics/o/records?"+tt.query, nil).problem(http.StatusBadRequest, "invalid_parameter"); !strings.Contains(p.Detail, tt.says) {
			t.Errorf("%s: %s, want %s", tt.query, p.Detail, tt.says)
		}
	}
	if p := bad(t, n, "GET /v1/topics/o/partitions/0/records?from=1797465600000", nil).problem(http.StatusBadRequest, "invalid_parameter"); !strings.Contains(p.Detail, "offset=1797465600000") {
		t.Error(p.Detail)
	}
	if a := call(t, n, "GET /v1/topics/o/partitions/0/offsets?timestamp=2026-12-17", nil).want(http.StatusOK); !strings.Contains(string(a.body), `"offset":1,`) {
		t.Errorf("%s", a.body)
	}
}

// What is written after the request is no older than its until.
func TestUntilIsAnEnd(t *testing.T) {
	n := servertest.Start(t)
	create(t, n, `{"name":"t","partitions":2}`)
	for _, value := range []string{"a", "b"} { // in an earlier millisecond than the read
		call(t, n, "POST /v1/topics/t/records?partition=0&timestamp=-1m", []byte(value)).want(http.StatusCreated)
	}
	for _, path := range []string{"/v1/topics/t/records", "/v1/topics/t/partitions/0/records"} {
		// A live stream ends there, also in a partition that has nothing.
		began := time.Now()
		a := call(t, n, "GET "+path+"?follow=true&format=ndjson&until=-0s", nil).want(http.StatusOK)
		if lines := a.lines(); len(lines) != 3 || lines[2].End == nil || lines[2].End.Reason != "end" {
			t.Errorf("%s: %s after %s", path, a.body, time.Since(began))
		}
	}
}

// A group begins at a time, and its place is fixed by the first poll.
func TestGroupTimes(t *testing.T) {
	n := servertest.Start(t)
	create(t, n, `{"name":"t","partitions":2,"configs":{"retention.ms":"-1"}}`)
	for _, at := range []string{"2026-12-16", "2026-12-17", "2026-12-18"} {
		call(t, n, "POST /v1/topics/t/records?partition=0&timestamp="+at, []byte(at)).want(http.StatusCreated)
	}
	reset := func(body string) answer { return call(t, n, "PUT /v1/groups/r/offsets", []byte(body), asJSON) }
	for _, to := range []string{`"2026-12-17"`, `"timestamp","timestamp":1797465600`, `"timestamp","timestamp":1797465600000`} {
		if a := reset(`{"topic":"t","to":` + to + `}`).want(http.StatusOK); !strings.Contains(string(a.body), `"to":1`) {
			t.Errorf("%s: %s", to, a.body)
		}
	}
	if p := reset(`{"topic":"t","to":"17.12.2026"}`).problem(http.StatusBadRequest, "invalid_field"); !strings.Contains(p.Detail, "write 2026-12-17") {
		t.Error(p.Detail)
	}
	if p := reset(`{"topic":"t","to":"2026-12-17","timestamp":5}`).problem(http.StatusBadRequest, "invalid_field"); p.Field != "timestamp" {
		t.Errorf("%+v", p)
	}

	poll := func(body string) answer { return call(t, n, "POST /v1/groups/g/poll", []byte(body), asJSON) }
	if p := poll(`{"topics":["t"],"from":"1h"}`).problem(http.StatusBadRequest, "invalid_field"); !strings.Contains(p.Detail, "write -1h") {
		t.Error(p.Detail)
	}
	var pg struct {
		Member  string
		Records []wire
	}
	poll(`{"topics":["t"],"from":"2026-12-17"}`).want(http.StatusOK).decode(&pg)
	if got := values(pg.Records); !slices.Equal(got, []string{"2026-12-17", "2026-12-18"}) {
		t.Errorf("%q", got)
	}
	// Nothing is committed of partition 1 but its place: what came since is not passed over.
	call(t, n, "POST /v1/topics/t/records?partition=1&timestamp=2026-12-01", []byte("late")).want(http.StatusCreated)
	poll(`{"topics":["t"],"from":"2026-12-17","member":"` + pg.Member + `"}`).want(http.StatusOK).decode(&pg)
	if got := values(pg.Records); !slices.Contains(got, "late") || len(got) != 3 {
		t.Errorf("%q", got)
	}
}
