package api_test

import (
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/chroniklog/chronik/server/config"
	"github.com/chroniklog/chronik/test/servertest"
)

// Python's requests writes True, and time.time() has a fraction.
func TestValuesAsPythonWritesThem(t *testing.T) {
	n := servertest.Start(t, servertest.Unchecked())
	create(t, n, `{"name":"t","configs":{"retention.ms":"-1"}}`)
	call(t, n, "POST /v1/topics/t/records?timestamp=1700000000.25", []byte("a")).want(http.StatusCreated)
	for _, line := range []string{`{"value":"b","timestamp": 1700000000.5}`, `{"timestamp":1.70000000075E9,"value":"c"}`} {
		call(t, n, "POST /v1/topics/t/batches", []byte(line+"\n"), header{"Content-Type", "application/x-ndjson"}).want(http.StatusOK)
	}
	for query, want := range map[string]string{
		"clamp=True&follow=FALSE": "abc", "clamp=1&follow=0": "abc", "timestamp=1700000000.251": "bc", "from=1700000000.75": "c",
		"until=1700000000.501": "ab", "where=timestamp==1700000000250": "a",
	} {
		got := values(call(t, n, "GET /v1/topics/t/records?format=ndjson&"+query, nil).want(http.StatusOK).lines())
		if strings.Join(got, "") != want {
			t.Errorf("%s: %q, want %s", query, got, want)
		}
	}
	var reset struct{ Offsets []struct{ To int64 } }
	call(t, n, "PUT /v1/groups/g/offsets", []byte(`{"topic":"t","to":"timestamp","timestamp" : 1700000000.6}`),
		asJSON).want(http.StatusOK).decode(&reset)
	if len(reset.Offsets) != 1 || reset.Offsets[0].To != 2 {
		t.Errorf("reset to %+v, want offset 2", reset.Offsets)
	}
}

// A cache must not reuse a response for another origin, also if it was requested without one.
func TestResponsesVaryByOrigin(t *testing.T) {
	n := servertest.Start(t, servertest.Unchecked(),
		servertest.WithConfig(func(c *config.Config) { c.AllowedOrigins = []string{"https://*.example.com"} }))
	produce(t, n, "t", "a")
	for _, path := range []string{"/v1/topics", "/v1/topics/t/records", "/v1/topics/t/partitions/0/records/0"} {
		for _, origin := range []string{"https://app.example.com", ""} {
			a := call(t, n, "GET "+path, nil, header{"Origin", origin}, header{"Accept-Encoding", "gzip"})
			vary := strings.Split(a.Header.Get("Vary"), ", ")
			if !slices.Contains(vary, "Origin") || !slices.Contains(vary, "Accept-Encoding") {
				t.Errorf("%s from %q varies by %q", path, origin, vary)
			}
			if got := a.Header.Get("Access-Control-Allow-Origin"); got != origin {
				t.Errorf("%s from %q allows %q", path, origin, got)
			}
		}
	}
}
