package api_test

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/chroniklog/chronik/test/servertest"
)

// Each tag that the server gave is good for a condition, that of a compressed
// answer too.
func TestTagsOfCompressedAnswers(t *testing.T) {
	n := servertest.Start(t, servertest.Unchecked()) // the check can't read compressed answers
	create(t, n, `{"name":"t","configs":{"cleanup.policy":"compact"}}`)
	const key = " /v1/topics/t/keys/k"
	value := []byte(`"` + strings.Repeat("abc ", 1000) + `"`)
	for _, coding := range []string{"gzip", "zstd", "identity"} {
		call(t, n, "PUT"+key, value, asJSON)
		accept := header{"Accept-Encoding", coding}
		tag := call(t, n, "GET"+key, nil, accept).want(http.StatusOK).Header.Get("ETag")
		if strings.Contains(tag, coding) != (coding != "identity") {
			t.Errorf("%s: ETag %s", coding, tag)
		}
		if got := call(t, n, "HEAD"+key, nil, accept).want(http.StatusOK).Header.Get("ETag"); got != tag {
			t.Errorf("%s: HEAD has the tag %s, GET %s", coding, got, tag)
		}
		current := call(t, n, "GET"+key, nil, accept, header{"If-None-Match", tag}).want(http.StatusNotModified)
		if got := current.Header.Get("ETag"); got != tag {
			t.Errorf("%s: the 304 has the tag %s, the 200 %s", coding, got, tag)
		}
		call(t, n, "PUT"+key, value, header{"If-Match", "W/" + tag}).problem(http.StatusPreconditionFailed, "key_precondition")
		call(t, n, "PUT"+key, value, header{"If-Match", tag}).want(http.StatusOK)
		call(t, n, "PUT"+key, value, header{"If-Match", tag}).problem(http.StatusPreconditionFailed, "key_precondition")
	}
	tag := call(t, n, "GET"+key, nil, header{"Accept-Encoding", "gzip"}).Header.Get("ETag")
	call(t, n, "DELETE"+key, nil, header{"If-Match", tag}).want(http.StatusNoContent)
}

// HEAD works wherever GET does, and has its head.
func TestHeadWhereverGet(t *testing.T) {
	n := servertest.Start(t, servertest.Unchecked())
	produce(t, n, "greetings", "hello", "world")
	call(t, n, "PUT /v1/topics/profiles", []byte(`{"configs":{"cleanup.policy":"compact"}}`), asJSON)
	call(t, n, "PUT /v1/topics/profiles/keys/u1", []byte("x")).want(http.StatusCreated)
	call(t, n, "POST /v1/groups/workers/poll", []byte(`{"topics":["greetings"],"wait_ms":0}`), asJSON).want(http.StatusOK)
	var paths []string
	for path, methods := range operations(t, "../openapi.yaml") {
		if op, ok := methods["GET"]; ok {
			paths = append(paths, fill(path, op))
		}
	}
	const records = "/v1/topics/greetings/partitions/0/records?"
	paths = append(paths, records+"offset=0&end=2", records+"offset=9", "/v1/topics/none/records",
		records+"format=ndjson", records+"format=value", records+"format=recordbatch")
	for _, path := range paths {
		plain := header{"Accept-Encoding", "identity"} // Go asks for gzip in a GET only
		get, head := call(t, n, "GET "+path, nil, plain), call(t, n, "HEAD "+path, nil, plain)
		if head.StatusCode != get.StatusCode || len(head.body) > 0 {
			t.Errorf("%s: HEAD %s %q, GET %s", path, head.Status, head.body, get.Status)
		}
		for _, name := range []string{"Content-Type", "ETag", "Cache-Control", "Log-Offset"} {
			got, want := head.Header.Get(name), get.Header.Get(name)
			if got != want && (name != "Content-Type" || got != "") { // that a partition exists has no type
				t.Errorf("%s: HEAD has %s %q, GET %q", path, name, got, want)
			}
		}
	}
	// Live streams would have no end.
	n.Client.Timeout = 30 * time.Second
	for _, query := range []string{"format=sse", "format=ndjson&follow=true&from=latest", "format=ndjson&wait=60&from=latest"} {
		a := call(t, n, "HEAD /v1/topics/greetings/records?"+query, nil).want(http.StatusOK)
		if a.Header.Get("Content-Type") == "" {
			t.Errorf("%s: %v", query, a.Header)
		}
	}
}
