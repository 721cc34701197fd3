package api_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/chroniklog/chronik/test/servertest"
)

// Each route that takes Log-Header takes joined lines and the parameter header.
func TestRecordHeadersWithoutRepeatedLines(t *testing.T) {
	n := servertest.Start(t)
	const query = "?header=q=a,+b=c&header=q%3D:eA%3D%3D:&header=null"
	const want = `"headers":[{"name":"q","value":"a, b=c","encoding":"utf8"},{"name":"q","value":"x","encoding":"utf8"},` +
		`{"name":"null","value":null},` +
		`{"name":"source","value":"web","encoding":"utf8"},{"name":"tenant","value":"7","encoding":"utf8"}`
	for _, route := range []string{
		"POST /v1/topics/a/records", "POST /v1/topics/b/partitions/0/records", "POST /v1/topics/c/batches", "PUT /v1/topics/d/keys/k",
	} {
		call(t, n, route+query, []byte("v"), header{"Content-Type", "text/plain"}, header{"Log-Header", "source=:d2Vi:, tenant=:Nw==:"})
		topic := strings.Split(route, "/")[3]
		if got := call(t, n, "GET /v1/topics/"+topic+"/records", nil).want(http.StatusOK).body; !strings.Contains(string(got), want) {
			t.Errorf("%s: %s", route, got)
		}
	}
	for _, value := range []string{"", "a=:!:", "a:+b"} {
		got := bad(t, n, "POST /v1/topics/a/records?header="+value, []byte("v")).want(http.StatusBadRequest).body
		if !strings.Contains(string(got), `"parameter":"header"`) {
			t.Errorf("header=%s: %s", value, got)
		}
	}
	bad(t, n, "POST /v1/topics/a/batches?header=a=b", []byte(`{"value":"v"}`), header{"Content-Type", ndjson}).want(http.StatusBadRequest)
}

// The copy of a read that ended early is not a success.
func TestCopyOfAnIncompleteRead(t *testing.T) {
	n := servertest.Start(t)
	for reason, status := range map[string]int{"tail": 200, "end": 200, "limit": 200, "shutdown": 207, "slow_reader": 207} {
		lines := `{"offset":0,"value":"v"}` + "\n" + `{"end":{"reason":"` + reason + `","next_offset":1}}` + "\n"
		call(t, n, "POST /v1/topics/copy/batches", []byte(lines), header{"Content-Type", ndjson}, header{"Prefer", "return=minimal"}).want(status)
	}
}
