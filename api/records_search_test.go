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
	"github.com/chroniklog/chronik/api/internal/read"
)

// searchServer has 20,000 records in one partition, and a clock that advances by 200 ms each time it is read.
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
	h := s.router(d)
	return s, h
}

// takeScanSlot starts a scan, which fails unless a slot is free.
func takeScanSlot(t *testing.T, s *Server) *read.Reader {
	t.Helper()
	opts := read.DefaultOptions()
	opts.Query.HasKey = true
	topic, _ := s.broker.Topic("t")
	reader, err := s.reads.Open(t.Context(), opts, topic)
	if err == nil {
		err = reader.Start(t.Context())
	}
	if err != nil {
		t.Fatal(err)
	}
	return reader
}

const lastOf = "where=offset+%3D%3D+19999"

// A finite NDJSON search finds the record once, and sends a heartbeat each second.
func TestSearchProgress(t *testing.T) {
	s, h := searchServer(t, Limits{MaxScans: 1})
	w := httptest.NewRecorder()
	h.ServeHTTP(w, get(recordsPath+"?format=ndjson&"+lastOf))
	body := w.Body.String()
	if strings.Count(body, `{"heartbeat":`) < 2 || strings.Count(body, `"offset":19999,`) != 1 ||
		!strings.Contains(body, `"scanned_records":20000,`) || !strings.HasPrefix(body[strings.LastIndex(body, "\n{"):], "\n{\"end\":") {
		t.Errorf("%.2000s", body)
	}
	takeScanSlot(t, s)
}

// Each page of a search ends after ScanTime, and a loop over the pages finds the record once.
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

// A page ends two seconds after its first match.
func TestSearchShowsItsFirstMatch(t *testing.T) {
	_, h := searchServer(t, Limits{})
	w := httptest.NewRecorder()
	h.ServeHTTP(w, get(recordsPath+"?where=offset+%3D%3D+0+||+offset+%3D%3D+19999"))
	if body := w.Body.String(); strings.Count(body, `"offset":`) != 1 || !strings.Contains(body, `"more":true`) {
		t.Errorf("%s", body)
	}
}

// leaver is a client that disconnects at the first write.
type leaver struct {
	httptest.ResponseRecorder
	leave func()
}

func (w *leaver) Write(p []byte) (int, error) {
	w.leave()
	return w.ResponseRecorder.Write(p)
}

func TestSearchEndsWithItsClient(t *testing.T) {
	s, h := searchServer(t, Limits{MaxScans: 1})
	ctx, cancel := context.WithCancel(t.Context())
	w := &leaver{ResponseRecorder: *httptest.NewRecorder(), leave: cancel}
	h.ServeHTTP(w, get(recordsPath+"?format=ndjson&"+lastOf).WithContext(ctx))
	if body := w.Body.String(); strings.Contains(body, `"end"`) || strings.Contains(body, `"offset":19999,`) {
		t.Errorf("it went on: %.1000s", body)
	}
	takeScanSlot(t, s)
}

// A scan without a free slot waits and is then rejected. A search near the end of the log needs no slot.
//
//test:race
func TestSearchPlaces(t *testing.T) {
	s, h := searchServer(t, Limits{MaxScans: 1, ScanWait: time.Millisecond})
	other := takeScanSlot(t, s)
	w := httptest.NewRecorder()
	h.ServeHTTP(w, get(recordsPath+"?"+lastOf))
	if w.Code != http.StatusTooManyRequests || !strings.Contains(w.Body.String(), problem.CodeThrottled) {
		t.Errorf("%d %s", w.Code, w.Body)
	}
	w = httptest.NewRecorder()
	if h.ServeHTTP(w, get(recordsPath+"?tail=100&"+lastOf)); w.Code != http.StatusOK || !strings.Contains(w.Body.String(), `"offset":19999,`) {
		t.Errorf("%d %s", w.Code, w.Body)
	}
	other.Close()
	w = httptest.NewRecorder()
	if h.ServeHTTP(w, get(recordsPath+"?"+lastOf)); w.Code != http.StatusOK {
		t.Errorf("%d %s", w.Code, w.Body)
	}
}

// A live search releases its slot when it has caught up.
func TestLiveSearchReleasesItsSlot(t *testing.T) {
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
