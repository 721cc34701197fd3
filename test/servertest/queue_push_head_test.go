package servertest

import (
	"fmt"
	"net/http"
	"net/http/httputil"
	"strconv"
	"strings"
	"testing"
)

func TestPushHeadFitsDefaultServers(t *testing.T) {
	parallel(t)
	e := newPushEndpoint(t).listen()
	e.handle(func(_ http.ResponseWriter, r *http.Request, body string) {
		head, _ := httputil.DumpRequest(r, false)
		if lines := strings.Count(string(head), "\n") - 2; len(head) > 8192-400 || lines > 90 {
			t.Errorf("%s: the head has %d bytes and %d headers, which leaves no room for a proxy", body, len(head), lines)
		}
	})
	n := Start(t, pushAllow(e.addr))
	create(t, n, `{"name":"t"}`)
	pushCreate(t, n, e, "", "")
	headers := func(count, size int) string {
		return strings.Repeat(fmt.Sprintf(`{"name":"h","value":%q},`, strings.Repeat("x", size)), count)
	}
	var state []string
	for i := range 32 {
		state = append(state, fmt.Sprintf("k%d=%s", i, strings.Repeat("v", 250)))
	}
	traced := fmt.Sprintf(`{"name":"traceparent","value":%q},{"name":"tracestate","value":%q},`, traceparent(traceOne), strings.Join(state, ","))
	long := fmt.Sprintf(`{"push":{"url":"http://%s/%s","authorization":%q,"rotate_secret":true}}`,
		e.addr, strings.Repeat("é", 300), strings.Repeat("a", 3000))

	var custom []string
	for i := range 20 {
		custom = append(custom, fmt.Sprintf(`"X-%d":%q`, i, strings.Repeat("c", 200)))
	}
	customized := fmt.Sprintf(`{"push":{"url":"http://%s/","headers":{%s}}}`, e.addr, strings.Join(custom, ","))

	var total int
	for i, tc := range []struct {
		name, patch      string
		key              int
		headers          string
		keyOmitted, kept int // kept does not include the small last header
	}{
		{name: "fits", key: 1000, headers: headers(1, 4000), kept: 1},
		{name: "long key", key: 7000, headers: headers(1, 4000), keyOmitted: 1, kept: 1},
		{name: "long header", key: 1, headers: headers(1, 9150)},
		{name: "large together", key: 1, headers: headers(12, 1100), kept: 4},
		{name: "many", key: 1, headers: headers(99, 1), kept: 69},
		{name: "long tracestate", key: 1, headers: traced, kept: 1},
		{name: "long settings", patch: long, key: 1, headers: headers(3, 1000), kept: 1},
		{name: "custom headers", patch: customized, key: 1, headers: headers(3, 1100), kept: 1},
		{name: "many with custom headers", key: 1, headers: headers(99, 1), kept: 49},
	} {
		if tc.patch != "" {
			pushAwait(t, n, "the accepts", pushQueue.finished)
			pushPatch(t, n, tc.patch)
		}
		body := fmt.Sprintf(`{"records":[{"key":%q,"value":%q,"headers":[%s{"name":"last","value":"1"}]}]}`,
			strings.Repeat("k", tc.key), tc.name, tc.headers)
		call(t, n, "POST /v1/topics/t/batches", body, jsonType).want(t, http.StatusOK)
		got := e.await(i + 1)[i]
		omitted, _ := strconv.Atoi(got.Get("Log-Headers-Omitted"))
		keyBytes, _ := strconv.Atoi(got.Get("Log-Key-Omitted"))
		if kept := len(got.Header["Log-Header"]); kept != tc.kept+1 || omitted != strings.Count(body, `"name"`)-kept ||
			keyBytes != tc.keyOmitted*tc.key || len(got.Header["Log-Key"]) != 1-tc.keyOmitted {
			t.Errorf("%s: %d headers were sent and %d omitted; the omitted key has %d bytes", tc.name, kept, omitted, keyBytes)
		}
		total += omitted + tc.keyOmitted
	}
	if got := pushMetric(t, n, `chronik_queue_push_omitted_headers_total{queue="q"}`); got != total {
		t.Errorf("the metric is %d, want %d", got, total)
	}
}
