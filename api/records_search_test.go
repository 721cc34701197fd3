package api

import (
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/chroniklog/chronik/api/internal/problem"
)

// searchServer has 20,000 records in one partition, and a clock that each look at
// it moves on by a fifth of a second.
func searchServer(t *testing.T, limits Limits) (*Server, http.Handler) {
	broker := newLogBroker(t)
	broker.add("t", 1)
	broker.fill("t", 20_000, 200, 16<<10)
	c := newClock()
	d := testDeps(t, broker)
	d.Limits = limits
	d.Now = func() time.Time {
		c.advance(200 * time.Millisecond)
		return c.now()
	}
	s := newServer(d)
	h, _ := s.router(d)
	return s, h
}

const lastOf = "where=offset+%3D%3D+19999"

// Case 6, as lines: found once, with a heartbeat each second, although nobody
// follows.
func TestSearchProgress(t *testing.T) {
	s, h := searchServer(t, Limits{})
	w := httptest.NewRecorder()
	h.ServeHTTP(w, get(recordsPath+"?format=ndjson&"+lastOf))
	body := w.Body.String()
	if strings.Count(body, `{"heartbeat":`) < 2 || strings.Count(body, `"offset":19999,`) != 1 ||
		!strings.Contains(body, `"scanned_records":20000,`) || !strings.HasPrefix(body[strings.LastIndex(body, "\n{"):], "\n{\"end\":") {
		t.Errorf("%.2000s", body)
	}
	if len(s.scans.places) != 0 {
		t.Error("the search has kept its place")
	}
}

// Case 6, as pages: each ends after its time, and the loop finds the record once.
func TestSearchPagesEnd(t *testing.T) {
	_, h := searchServer(t, Limits{ScanTime: time.Second})
	var pg struct {
		Records []json.RawMessage
		Cursor  string
		More    bool
		Search  struct {
			Records int64 `json:"scanned_records"`
			Bytes   int64 `json:"scanned_bytes"`
		}
	}
	pages, found, records, size, query := 0, 0, int64(0), int64(0), lastOf
	for pg.More = true; pg.More; pages++ {
		w := httptest.NewRecorder()
		h.ServeHTTP(w, get(recordsPath+"?"+query))
		if err := json.Unmarshal(w.Body.Bytes(), &pg); err != nil {
			t.Fatalf("%v: %s", err, w.Body)
		}
		found += len(pg.Records)
		records += pg.Search.Records
		size += pg.Search.Bytes
		query = lastOf + "&cursor=" + pg.Cursor
	}
	if found != 1 || pages < 2 || records != 20_000 || size < 20_000*200 {
		t.Errorf("found %d in %d pages, %d records, %d bytes", found, pages, records, size)
	}
}

// What was found is shown soon: its page goes on for two seconds only.
func TestSearchShowsItsFirstMatch(t *testing.T) {
	_, h := searchServer(t, Limits{})
	w := httptest.NewRecorder()
	h.ServeHTTP(w, get(recordsPath+"?where=offset+%3D%3D+0+||+offset+%3D%3D+19999"))
	if body := w.Body.String(); strings.Count(body, `"offset":`) != 1 || !strings.Contains(body, `"more":true`) {
		t.Errorf("%s", body)
	}
}

// leaver is a client that leaves when the first part of the answer comes.
type leaver struct {
	httptest.ResponseRecorder
	leave func()
}

func (w *leaver) Write(p []byte) (int, error) {
	w.leave()
	return w.ResponseRecorder.Write(p)
}

func TestSearchEndsWithItsClient(t *testing.T) {
	s, h := searchServer(t, Limits{})
	ctx, cancel := context.WithCancel(t.Context())
	w := &leaver{ResponseRecorder: *httptest.NewRecorder(), leave: cancel}
	h.ServeHTTP(w, get(recordsPath+"?format=ndjson&"+lastOf).WithContext(ctx))
	if body := w.Body.String(); strings.Contains(body, `"end"`) || strings.Contains(body, `"offset":19999,`) {
		t.Errorf("it went on: %.1000s", body)
	}
	if len(s.scans.places) != 0 {
		t.Error("the search has kept its place")
	}
}

// A fifth scan waits in line, then it is told to come again. Who searches near the
// end of the log needs no place.
func TestSearchPlaces(t *testing.T) {
	s, h := searchServer(t, Limits{MaxScans: 1, ScanWait: time.Millisecond})
	s.scans.places <- struct{}{}
	w := httptest.NewRecorder()
	if h.ServeHTTP(w, get(recordsPath+"?"+lastOf)); w.Code != http.StatusTooManyRequests || !strings.Contains(w.Body.String(), problem.CodeThrottled) {
		t.Errorf("%d %s", w.Code, w.Body)
	}
	w = httptest.NewRecorder()
	if h.ServeHTTP(w, get(recordsPath+"?tail=100&"+lastOf)); w.Code != http.StatusOK || !strings.Contains(w.Body.String(), `"offset":19999,`) {
		t.Errorf("%d %s", w.Code, w.Body)
	}
	<-s.scans.places
	w = httptest.NewRecorder()
	if h.ServeHTTP(w, get(recordsPath+"?"+lastOf)); w.Code != http.StatusOK {
		t.Errorf("%d %s", w.Code, w.Body)
	}
}

// Who has read the log and follows what comes leaves the place to the next one.
func TestLiveSearchLeavesItsPlace(t *testing.T) {
	_, h := searchServer(t, Limits{MaxScans: 1, ScanWait: time.Minute})
	srv := httptest.NewServer(h)
	defer srv.Close()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, srv.URL+recordsPath+"?follow=true&"+lastOf, nil)
	if err != nil {
		t.Fatal(err)
	}
	resp, err := srv.Client().Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	w := httptest.NewRecorder()
	if h.ServeHTTP(w, get(recordsPath+"?"+lastOf)); w.Code != http.StatusOK {
		t.Errorf("%d %s", w.Code, w.Body)
	}
}
