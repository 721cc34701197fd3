package api_test

import (
	"cmp"
	"encoding/json"
	"net/http"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/chroniklog/chronik/server/config"
	"github.com/chroniklog/chronik/test/servertest"
)

// run runs a program that is on most machines, and returns what it prints.
func run(t *testing.T, name string, args ...string) (out string, exit int) {
	t.Helper()
	if _, err := exec.LookPath(name); err != nil {
		t.Skipf("there is no %s", name)
	}
	cmd := exec.CommandContext(t.Context(), name, args...)
	text, err := cmd.Output()
	if cmd.ProcessState == nil {
		t.Fatal(err)
	}
	return string(text), cmd.ProcessState.ExitCode()
}

// Case 14: a topic is copied by a pipe, whatever the values are written as.
func TestCopyByPipe(t *testing.T) {
	n := servertest.Start(t)
	orders(t, n)
	type kept struct {
		Key, Value string
		Headers    int
		Timestamp  int64
	}
	read := func(topic string) (list []kept) {
		for _, r := range find(t, n, "/v1/topics/"+topic+"/records", "order=time").Records {
			k := kept{Value: *r.Value, Headers: len(r.Headers), Timestamp: r.Timestamp}
			if r.Key != nil {
				k.Key = *r.Key
			}
			list = append(list, k)
		}
		slices.SortFunc(list, func(a, b kept) int { return cmp.Compare(a.Timestamp, b.Timestamp) }) // one partition keeps its own order
		return list
	}
	want := read("orders")
	for _, tt := range []struct{ topic, query, send string }{
		{"plain", "", "--data-binary @-"}, {"embedded", "&value=json", "--data-binary @-"}, {"streamed", "", "-X POST -T -"},
	} {
		create(t, n, `{"name":"`+tt.topic+`","configs":{"retention.ms":"-1"}}`)
		out, exit := run(t, "sh", "-c", `curl -sf "`+n.URL+`/v1/topics/orders/records?format=ndjson`+tt.query+
			`" | curl -sf -H 'Content-Type: application/x-ndjson' `+tt.send+` `+n.URL+`/v1/topics/`+tt.topic+`/batches`)
		if exit != 0 || strings.Count(out, `"offset":`) != len(want) || strings.Contains(out, "error") {
			t.Errorf("%s: exit code %d, %s", tt.topic, exit, out)
		}
		if got := read(tt.topic); !slices.Equal(got, want) {
			t.Errorf("%s: %+v, want %+v", tt.topic, got, want)
		}
	}
}

// Case 15: a value is text, or a document; json takes any document.
func TestValuesOfEachKind(t *testing.T) {
	n := servertest.Start(t)
	create(t, n, `{"name":"t"}`)
	body := `{"records":[{"value":{"a": 1}},{"json":"x"},{"value":"x"},{"value":null}]}`
	call(t, n, "POST /v1/topics/t/batches", []byte(body), asJSON).want(http.StatusOK)
	var pg page
	call(t, n, "GET /v1/topics/t/records", nil).want(http.StatusOK).decode(&pg)
	if got := values(pg.Records); !slices.Equal(got, []string{`{"a":1}`, `"x"`, "x"}) || len(pg.Records) != 4 || pg.Records[3].Value != nil {
		t.Errorf("%q, %+v", got, pg.Records)
	}
}

// Case 17: curl -f fails where nothing was written.
func TestCurlFailsWithTheNode(t *testing.T) {
	n := servertest.Start(t)
	create(t, n, `{"name":"t"}`)
	send := `printf '{"value":"a"}\n{"value":"b"}\n' | iconv -t CODE | curl -s OPTION -H 'Content-Type: application/x-ndjson' --data-binary @- ` +
		n.URL + "/v1/topics/t/batches"
	for _, tt := range []struct {
		code, option string
		exit         int
		says         string
	}{
		{"UTF-16", "-f", 22, ""}, {"UTF-16", "", 0, "invalid_encoding"}, {"UTF-8", "-f", 0, `"offset":1`},
	} {
		out, exit := run(t, "sh", "-c", strings.NewReplacer("CODE", tt.code, "OPTION", tt.option).Replace(send))
		if exit != tt.exit || !strings.Contains(out, tt.says) {
			t.Errorf("%s %s: exit code %d, %s", tt.code, tt.option, exit, out)
		}
	}
}

// Case 28: a change of configs is one merge patch, by either type.
func TestPatchesOfEitherType(t *testing.T) {
	n := servertest.Start(t)
	create(t, n, `{"name":"t","configs":{"segment.bytes":"1000000"}}`)
	var answers []string
	for _, as := range []header{asJSON, {"Content-Type", "application/merge-patch+json"}} {
		patch := []byte(`{"configs":{"retention.ms":"3600000","segment.bytes":null}}`)
		a := bad(t, n, "PATCH /v1/topics/t", patch, as).want(http.StatusOK) // the description has one type for generators
		answers = append(answers, string(a.body))
	}
	if answers[0] != answers[1] || !strings.Contains(answers[0], `"configs":{"retention.ms":"3600000"}`) {
		t.Errorf("%q", answers)
	}
}

// Case 29: a record with a long key and many headers is read by what people have.
func TestOtherClientsReadLargeHeads(t *testing.T) {
	t.Parallel()
	n := servertest.Start(t)
	create(t, n, `{"name":"t"}`)
	headers := make([]map[string]string, 99)
	for i := range headers {
		headers[i] = map[string]string{"name": "h", "value": strings.Repeat("x", 50)}
	}
	body, err := json.Marshal(map[string]any{"records": []any{map[string]any{"key": strings.Repeat("k", 32<<10), "value": "hello", "headers": headers}}})
	if err != nil {
		t.Fatal(err)
	}
	call(t, n, "POST /v1/topics/t/batches", body, asJSON).want(http.StatusOK)
	url := n.URL + "/v1/topics/t/partitions/0/records/0"
	for name, script := range map[string][]string{
		"python3": {"-c", `import sys, urllib.request; r = urllib.request.urlopen(sys.argv[1]); print(r.read().decode(), r.headers["Log-Headers-Omitted"])`, url},
		"node":    {"-e", `fetch(process.argv[1]).then(async (r) => console.log(await r.text(), r.headers.get("Log-Headers-Omitted")))`, url},
	} {
		t.Run(name, func(t *testing.T) {
			if out, exit := run(t, name, script...); exit != 0 || out != "hello 19\n" {
				t.Errorf("exit code %d, %q", exit, out)
			}
		})
	}
}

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

// A refusal says what helps: the flag, the unit, the option of curl, the line to
// write; and shows what was typed.
func TestRefusalsHelp(t *testing.T) {
	n := servertest.Start(t, servertest.WithConfig(func(c *config.Config) { c.MaxRecordBytes = 1000 }))
	create(t, n, `{"name":"t"}`)
	long := []byte(strings.Repeat("x", 1001))
	lines := header{"Content-Type", ndjson}
	for _, tt := range []struct {
		what string
		body []byte
		with header
		code string
		want string
	}{
		{"POST /v1/topics/t/records", long, asText, "body_too_large", "--max-record-bytes"},
		{"POST /v1/topics/t/records", []byte("x"), header{"Origin", "http://other.example"}, "cross_origin", "--allowed-origins"},
		{"GET /v1/topics/t/records?timestamp=17.12.2026", nil, asText, "invalid_parameter", "write 2026-12-17"},
		{"POST /v1/topics/t/records?timestamp=now", []byte("x"), asText, "invalid_parameter", "Unix milliseconds"},
		{"POST /v1/topics/t/batches", []byte(`{"value":"a"}{"value":"b"}`), lines, "invalid_json", "--data-binary"},
		{"POST /v1/topics/t/records", []byte("x"), header{"Log-Header", "trace: abc"}, "invalid_parameter", "write trace=abc"},
		{"GET /v1/topics/t/records?cursor=", nil, asText, "invalid_cursor", "omit it on the first request"},
		{"GET /v1/topics/t/records?from=%3Ca%26%22b%22%3E", nil, asText, "invalid_parameter", `got "<a&"b">"`},
	} {
		a := bad(t, n, tt.what, tt.body, tt.with)
		if p := a.problem(a.StatusCode, tt.code); !strings.Contains(p.Detail, tt.want) {
			t.Errorf("%s: %s, want %s", tt.what, p.Detail, tt.want)
		}
		if strings.Contains(string(a.body), `\u0026`) {
			t.Errorf("%s: %s", tt.what, a.body)
		}
	}
	r := request(t, n, "GET /v1/topics", nil)
	r.Host = "logs.example"
	if p := roundTrip(t, n, r).problem(http.StatusForbidden, "host_not_allowed"); !strings.Contains(p.Detail, "--allowed-hosts") {
		t.Error(p.Detail)
	}
}
