package api

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"strconv"
	"strings"
	"testing"

	"github.com/chroniklog/chronik/api/internal/logheader"
	"github.com/chroniklog/chronik/api/internal/read"
	"github.com/chroniklog/chronik/api/internal/response"
)

func TestStreamHeaders(t *testing.T) {
	broker := newLogBroker(t)
	broker.add("t", 1)
	broker.fill("t", 1, 1, 16<<10)
	h := testHandler(t, broker, nil)
	for query, want := range map[string][2]string{
		"format=sse":               {"text/event-stream; charset=utf-8", "no"},
		"format=messages":          {"text/event-stream; charset=utf-8", "no"},
		"follow":                   {response.TypeNDJSON, "no"},
		"format=ndjson&where=true": {response.TypeNDJSON, "no"},
		"format=ndjson":            {response.TypeNDJSON, ""},
	} {
		w := httptest.NewRecorder()
		h.ServeHTTP(w, get(recordsPath+"?limit=1&"+query))
		if got := [2]string{w.Header().Get("Content-Type"), w.Header().Get("X-Accel-Buffering")}; got != want {
			t.Errorf("%s: Content-Type and X-Accel-Buffering are %q, want %q", query, got, want)
		}
	}
}

// Over HTTP/1.0 the response headers fit nginx's default buffer, and what is omitted is counted.
func TestHTTP10HeadersFitOnePage(t *testing.T) {
	broker := newLogBroker(t)
	broker.add("t", 1)
	h := testHandler(t, broker, nil)
	write := post("/v1/topics/t/records", "text/plain", []byte("v"), logheader.Key, "k")
	const count = 70
	for i := range count {
		write.Header.Add(logheader.Header, fmt.Sprintf("h%d=%s", i, strings.Repeat("x", 60)))
	}
	h.ServeHTTP(httptest.NewRecorder(), write)
	for minor := range 2 {
		r, w := get(recordsPath+"/0"), httptest.NewRecorder()
		r.ProtoMajor, r.ProtoMinor = 1, minor
		h.ServeHTTP(w, r)
		head, err := httputil.DumpResponse(w.Result(), false)
		omitted, _ := strconv.Atoi(w.Header().Get("Log-Headers-Omitted"))
		if err != nil || w.Header().Get(logheader.Key) == "" || len(w.Header()[logheader.Header])+omitted != count+1 || // and content-type
			(omitted > 0) != (minor == 0) || minor == 0 && len(head) > response.ProxyHeadBytes-100 {
			t.Errorf("HTTP/1.%d: %d bytes, %v:\n%s", minor, len(head), err, head)
		}
	}

	r, head := get("/"), http.Header{"Log-Cursor": {strings.Repeat("c", 2800)}}
	r.ProtoMajor, r.ProtoMinor = 1, 0
	new(renderer).addMissedHeaders(head, make([]read.Gap, count), false)
	fitMissedHeaders(r, head)
	if omitted, _ := strconv.Atoi(head.Get(logMissedOmitted)); response.HeaderRoom(r, head) < 0 || len(head[logMissed])+omitted != count {
		t.Errorf("%v", head)
	}
}
