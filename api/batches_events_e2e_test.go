package api_test

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/chroniklog/chronik/server/config"
	"github.com/chroniklog/chronik/test/servertest"
)

var asLines = header{"Content-Type", ndjson}

func postEvents(t *testing.T, n *servertest.Node, topic, query, body string, headers ...header) answer {
	t.Helper()
	r := request(t, n, "POST /v1/topics/"+topic+"/batches?format=value"+query, []byte(body), headers...)
	return roundTrip(t, n, r.WithContext(servertest.Verbatim(servertest.Bad(r.Context()))))
}

func firstPage(t *testing.T, n *servertest.Node, topic string) []wire {
	t.Helper()
	var pg page
	call(t, n, "GET /v1/topics/"+topic+"/records", nil).decode(&pg)
	return pg.Records
}

func wantInBody(t *testing.T, a answer, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !bytes.Contains(a.body, []byte(part)) {
			t.Errorf("%s lacks %s", a.body, part)
		}
	}
}

func gzipText(text string) string {
	var b bytes.Buffer
	w := gzip.NewWriter(&b)
	_, _ = io.WriteString(w, text)
	_ = w.Close()
	return b.String()
}

func TestEventsAreStoredAsSentUnderEitherType(t *testing.T) {
	n := servertest.Start(t)
	const a, b, indented = `{"value": 1.0, "é":"\u00e9"}`, `{"end":{}}`, "{\n  \"resourceLogs\": [\n    {}\n  ]\n}"
	var all []string
	for _, tt := range []struct {
		body string
		want []string
	}{
		{a + "\n" + b, []string{a, b}},
		{"\ufeff" + a + "\r\n\r\n" + b + "\r\n", []string{a, b}},
		{a + b, []string{a, b}},
		{"[" + a + ", " + b + "]\n", []string{a, b}},
		{"[\n" + indented + ",\nnull\n]", []string{indented, "null"}},
		{indented + "\n", []string{indented}},
		{"7", []string{"7"}},
		{"[]", nil},
	} {
		for _, as := range []string{ndjson, "application/jsonl", "application/json; charset=utf-8"} {
			summary := fmt.Sprintf(`{"results":[],"failed":0,"written":%d}`, len(tt.want))
			wantInBody(t, postEvents(t, n, "t", "", tt.body, header{"Content-Type", as}).want(http.StatusOK), summary)
			all = append(all, tt.want...)
		}
		postEvents(t, n, "t", "", gzipText(tt.body), asJSON, header{"Content-Encoding", "gzip"}).want(http.StatusOK)
		all = append(all, tt.want...)
	}
	if got := values(firstPage(t, n, "t")); !slices.Equal(got, all) {
		t.Errorf("%q, want %q", got, all)
	}
	for _, order := range []binary.AppendByteOrder{binary.LittleEndian, binary.BigEndian} {
		for _, marked := range []bool{true, false} {
			postEvents(t, n, "t", "", string(asUTF16("["+a+"]", order, marked)), asJSON).problem(http.StatusBadRequest, "invalid_encoding")
		}
	}
}

func TestBodyWithoutEventsIsRejected(t *testing.T) {
	n := servertest.Start(t)
	bad(t, n, "POST /registry/subjects/t-value/versions", []byte(`{"schema":"\"int\""}`), asJSON).want(http.StatusOK)
	for _, query := range []string{"", "&schema=latest"} {
		for _, headers := range [][]header{{asJSON}, {asLines}, {asLines, {"Accept", ndjson}}} {
			for _, body := range []string{"", " ", "\ufeff\r\n\n"} {
				wantInBody(t, postEvents(t, n, "t", query, body, headers...).want(http.StatusBadRequest), "the body is empty", `"written":0`)
			}
			postEvents(t, n, "t", query, " [ ]\n", headers...).want(http.StatusOK)
		}
		postEvents(t, n, "t", query, gzipText(""), asJSON, header{"Content-Encoding", "gzip"}).problem(http.StatusBadRequest, "invalid_json")
		postEvents(t, n, "t", query, "", asText).want(http.StatusBadRequest)
	}
}

func TestAnyFailedEventFailsTheRequest(t *testing.T) {
	n := servertest.Start(t, servertest.WithConfig(func(c *config.Config) { c.MaxBatchBytes, c.MaxRecordBytes = 1<<20, 1<<20 }))
	huge := `{"a":"` + strings.Repeat("x", 3<<20) + `"}`
	for i, tt := range []struct {
		body   string
		status int
		has    string
		want   []string
	}{
		{"1\n\n{\"a\":\n{}\n", 400, `"line":3,"written":2,"failed":1`, []string{"1", "{}"}},
		{"started\nstopped", 400, `"line":1,"written":0,"failed":2`, nil},
		{"1\n" + huge + "\n2", 413, `"line":2,"written":2,"failed":1`, []string{"1", "2"}},
		{"[1," + huge + ",2]", 413, `"index":1,"written":2,"failed":1`, []string{"1", "2"}},
		{"[1,NaN,2]", 400, `"index":1,"written":1`, []string{"1"}},
		{"[1,{}", 400, "the body ends inside the array", []string{"1", "{}"}},
	} {
		topic, outcome := fmt.Sprint("t", i), `"outcome":"unknown"`
		if tt.want == nil {
			outcome = `"outcome":"not_applied"`
		}
		wantInBody(t, postEvents(t, n, topic, "", tt.body, asJSON).want(tt.status), tt.has, outcome)
		if got := values(firstPage(t, n, topic)); !slices.Equal(got, tt.want) {
			t.Errorf("%.40q: %q, want %q", tt.body, got, tt.want)
		}
	}
	wantInBody(t, postEvents(t, n, "text", "", "a\n"+huge[:3<<19], asText).want(http.StatusRequestEntityTooLarge), `"written":1`)
}

// A client that sends the whole body before it reads would get a broken pipe instead of the error.
func TestUnreadableEventsAreReceivedToTheEnd(t *testing.T) {
	n := servertest.Start(t, servertest.Unchecked())
	padding := strings.Repeat(" ", 32<<20)
	for start, want := range map[string]string{"[1,NaN": `"index":1,"written":1`, "\xff\xfe": "UTF-16"} {
		r := request(t, n, "POST /v1/topics/t/batches?format=value", []byte(start+padding), asJSON)
		conn, err := net.Dial("tcp", r.URL.Host)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = conn.Close() })
		if err := r.Write(conn); err != nil {
			t.Fatal(err)
		}
		resp, err := http.ReadResponse(bufio.NewReader(conn), r)
		if err != nil {
			t.Fatal(err)
		}
		body, err := io.ReadAll(resp.Body)
		if _ = resp.Body.Close(); err != nil || resp.StatusCode != http.StatusBadRequest || !bytes.Contains(body, []byte(want)) {
			t.Errorf("%q: %d %s, %v", start, resp.StatusCode, body, err)
		}
	}
}

func TestCompressedEventsNeedContentEncoding(t *testing.T) {
	n := servertest.Start(t)
	for name, body := range map[string]string{"gzip": gzipText("{}") + "\n1\n", "zstd": "\x28\xb5\x2f\xfd\n1\n"} {
		wantInBody(t, postEvents(t, n, "t", "", body, asLines).want(http.StatusBadRequest), "Content-Encoding: "+name, `"written":0`)
	}
}

func TestKeyField(t *testing.T) {
	n := servertest.Start(t)
	const events = `{"user":{"id":"\u00e9"}}{"user.id":7}{"user":{"id":null}}{}`
	postEvents(t, n, "t", "&key_field=user.id&header=from=web", events, asJSON).want(http.StatusOK)
	var keys []string
	for _, r := range firstPage(t, n, "t") {
		if keys = append(keys, "none"); r.Key != nil {
			keys[len(keys)-1] = *r.Key
		}
		if len(r.Headers) == 0 || r.Headers[0].Name != "from" {
			t.Errorf("headers %v", r.Headers)
		}
	}
	if want := []string{"é", "7", "none", "none"}; !slices.Equal(keys, want) {
		t.Errorf("%q, want %q", keys, want)
	}
	create(t, n, `{"name":"users","partitions":5,"configs":{"cleanup.policy":"compact"}}`)
	wantInBody(t, postEvents(t, n, "users", "&key_field=user.id", events, asJSON).want(http.StatusBadRequest), "key_field", `"written":2`)
	wantInBody(t, call(t, n, "GET /v1/topics/users/keys/7", nil).want(http.StatusOK), `{"user.id":7}`)
	postEvents(t, n, "t", "&key_field=a", `{"a":"`+strings.Repeat("x", 33<<10)+`"}`, asJSON).problem(413, "record_too_large")
	for query, as := range map[string]header{"&key_field=": asJSON, "&key_field=a&key=b": asJSON, "&key_field=a": asText} {
		postEvents(t, n, "t", query, "{}", as).problem(http.StatusBadRequest, "invalid_parameter")
	}
	bad(t, n, "POST /v1/topics/t/batches?format=json", []byte("{}"), asJSON).problem(http.StatusBadRequest, "invalid_parameter")
}

func TestRetryOfEvents(t *testing.T) {
	n := servertest.Start(t)
	key := header{"Idempotency-Key", "k"}
	postEvents(t, n, "t", "", "{\"a\":1}\n{\"a\":\n", asLines, key).want(http.StatusBadRequest)
	const lines = "{\"a\":1}\n{\"a\":2}\n"
	postEvents(t, n, "t", "", lines, asLines, key).want(http.StatusOK)
	postEvents(t, n, "t", "", `[{"a":1},{"a":2}]`, asJSON, key).want(http.StatusOK)
	for _, query := range []string{"&key_field=a", "&key_field=missing"} {
		postEvents(t, n, "t", query, lines, asLines, key).problem(http.StatusUnprocessableEntity, "idempotency_mismatch")
	}
	call(t, n, "POST /v1/topics/t/batches", []byte(lines), asText, key).problem(http.StatusUnprocessableEntity, "idempotency_mismatch")
	if got := values(firstPage(t, n, "t")); !slices.Equal(got, strings.Fields(lines)) {
		t.Errorf("%q", got)
	}
}

func TestEventsWithSchemas(t *testing.T) {
	n := servertest.Start(t)
	for subject, schema := range map[string]string{
		"t-value": `{"type":"record","name":"Sale","fields":[{"name":"id","type":"string"}]}`, "t-key": `"string"`,
	} {
		bad(t, n, "POST /registry/subjects/"+subject+"/versions", fmt.Appendf(nil, `{"schema":%q}`, schema), asJSON).want(http.StatusOK)
	}
	const query = "&schema=latest&key_schema=latest&key_field=id"
	wantInBody(t, postEvents(t, n, "t", query, `[{"id":"a"},{"id":"b","x":1}]`, asJSON).want(422), `"index":1`, `"written":0`)
	wantInBody(t, postEvents(t, n, "t", query, `[{"id":"a"},`, asJSON).want(400), `"written":0`)
	postEvents(t, n, "t", query, `[{"id":"a"},{"id":"b"}]`, asJSON).want(http.StatusOK)
	got := firstPage(t, n, "t")
	if len(got) != 2 {
		t.Fatalf("%d records", len(got))
	}
	if r := got[1].record(t); string(r.Key[5:]) != "\x02b" || string(r.Value[5:]) != "\x02b" {
		t.Errorf("%q: %q", r.Key, r.Value)
	}
}

// An array is stored while it arrives, and may be larger than a JSON batch.
func TestArrayOfEventsStreams(t *testing.T) {
	n := servertest.Start(t, servertest.Unchecked(), servertest.WithConfig(func(c *config.Config) {
		c.MaxBatchBytes, c.MaxRecordBytes = 1<<20, 1<<20
	}))
	event := `{"a":"` + strings.Repeat("x", 1000) + `"}`
	wantInBody(t, postEvents(t, n, "t", "", "["+strings.Repeat(event+",", 2999)+event+"]", asLines).want(http.StatusOK), `"written":3000`)
	wantInBody(t, postEvents(t, n, "t", "", "["+strings.Repeat(event+",", 1999)+event+"]", asJSON).want(http.StatusOK), `"written":2000`)

	body, in := io.Pipe()
	defer in.Close()
	r := request(t, n, "POST /v1/topics/t/batches?format=value", nil, asJSON, header{"Accept", ndjson})
	r.Body = body
	go func() { _, _ = io.WriteString(in, `[{"a":1}`) }()
	resp, err := n.Client.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	out := bufio.NewScanner(resp.Body)
	for _, step := range []struct{ want, next string }{{`"offset":5000`, `,{"a":2}`}, {`"offset":5001`, ",x]"}, {`"index":2`, ""}} {
		if !out.Scan() || !strings.Contains(out.Text(), step.want) {
			t.Fatalf("%q, want %s", out.Text(), step.want)
		}
		_, _ = io.WriteString(in, step.next)
	}
}

func TestErrorForAPlainEventNamesTheOption(t *testing.T) {
	n := servertest.Start(t)
	for _, as := range []header{asJSON, asLines} {
		for _, body := range []string{
			`{"log":"started"}`, `{"timestamp":"yesterday","value":1,"sensor":"a"}`, `{"key":"a"}`, `[{"log":"started"}]`, "{\n  \"a\": 1\n}",
		} {
			wantInBody(t, bad(t, n, "POST /v1/topics/t/batches", []byte(body), as).want(http.StatusBadRequest), "format=value")
		}
	}
	for _, what := range []string{"records?format=value", "records?key_field=a", "batches?key_field=a"} {
		wantInBody(t, bad(t, n, "POST /v1/topics/t/"+what, []byte("{}"), asJSON).want(http.StatusBadRequest), "batches?format=value")
	}
	if a := bad(t, n, "POST /v1/topics/t/batches", []byte(`{"value":"a","key":1}`), asLines); bytes.Contains(a.body, []byte("format=value")) {
		t.Errorf("%s", a.body)
	}
}

func TestSummaryCountsEventsWithoutTheirKey(t *testing.T) {
	t.Parallel()
	n := servertest.Start(t)
	for field, want := range map[string]string{"id": "", "n": `,"missing_keys":1`, "idd": `,"missing_keys":2`, ".id": `,"missing_keys":2`} {
		got := postEvents(t, n, "t", "&key_field="+field, `[{"id":1,"n":null},{"id":"","n":1}]`, asJSON)
		wantInBody(t, got.want(http.StatusOK), `"written":2`+want+"}")
	}
}
