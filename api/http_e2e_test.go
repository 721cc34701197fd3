package api_test

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server/config"
	"github.com/chroniklog/chronik/test/servertest"
)

// bodyTimeout is how long a request body may be idle in these tests.
const bodyTimeout = time.Second

func withLinesTimeout(lines time.Duration) servertest.Option {
	return servertest.WithConfig(func(c *config.Config) { c.BodyTimeout, c.LinesTimeout = bodyTimeout, lines })
}

// trickle returns a body in parts. Each pause is shorter than bodyTimeout, but their sum is longer.
type trickle struct {
	rest []byte
	part int
}

func (r *trickle) Read(p []byte) (int, error) {
	if len(r.rest) == 0 {
		return 0, io.EOF
	}
	time.Sleep(bodyTimeout / 5)
	n := copy(p, r.rest[:min(r.part, len(r.rest))])
	r.rest = r.rest[n:]
	return n, nil
}

// The timeout of a body applies to each pause, not to the total time.
func TestSlowBodies(t *testing.T) {
	n := servertest.Start(t, servertest.Unchecked(), withLinesTimeout(time.Hour))
	produce(t, n, "t", "first")
	text := func(s string) []byte { return []byte(s + strings.Repeat(" ", 200)) }
	for _, tt := range []struct {
		what   string
		body   []byte
		as     header
		status int
	}{
		{"POST /v1/topics/t/records", text("x"), header{"Content-Type", "text/plain"}, http.StatusCreated},
		{"POST /v1/topics/t/batches", text(`{"records":[{"value":"x"}]}`), asJSON, http.StatusOK},
		{"POST /v1/topics", text(`{"name":"u"}`), asJSON, http.StatusCreated},
		{"PUT /v1/topics/t/partitions/0/fence", text(`{"token":""}`), asJSON, http.StatusNoContent},
		{"POST /v1/groups/g/poll", text(`{"topics":["t"],"wait_ms":0}`), asJSON, http.StatusOK},
	} {
		for _, way := range []string{"sized", "chunked", "gzip"} {
			t.Run(tt.what+" "+way, func(t *testing.T) {
				t.Parallel()
				body, headers := tt.body, []header{tt.as}
				if way == "gzip" {
					var b bytes.Buffer
					w := gzip.NewWriter(&b)
					if _, err := w.Write(body); err != nil || w.Close() != nil {
						t.Fatal(err)
					}
					body, headers = b.Bytes(), append(headers, header{"Content-Encoding", "gzip"})
				}
				r := request(t, n, tt.what, nil, headers...)
				r.Body = io.NopCloser(&trickle{rest: body, part: len(body)/8 + 1})
				if way != "chunked" {
					r.ContentLength = int64(len(body))
				}
				a := roundTrip(t, n, r)
				if strings.HasSuffix(tt.what, "topics") && a.StatusCode == http.StatusConflict {
					return // another way was first
				}
				a.want(tt.status)
			})
		}
	}
}

// A stream of lines may be idle for a long time, as one from tail -F is.
func TestSilentLines(t *testing.T) {
	t.Parallel()
	n := servertest.Start(t, servertest.Unchecked(), withLinesTimeout(time.Hour))
	in, resp := startUpload(t, n, `{"value":"a"}`)
	defer resp.Body.Close()
	out := bufio.NewScanner(resp.Body)
	for i := range 2 {
		if !out.Scan() || !strings.HasPrefix(out.Text(), `{"partition":0,`) {
			t.Fatalf("line %d: %q %v", i+1, out.Text(), out.Err())
		}
		if i > 0 {
			break
		}
		time.Sleep(2 * bodyTimeout)
		if _, err := io.WriteString(in, "{\"value\":\"b\"}\n"); err != nil {
			t.Fatal(err)
		}
	}
	_ = in.Close()
}

// A body that is cut for its silence is no success.
func TestCutLines(t *testing.T) {
	t.Parallel()
	n := servertest.Start(t, servertest.Unchecked(), withLinesTimeout(bodyTimeout))
	for _, tt := range []struct {
		name, sent string
		as         header
		status     int
		want       int // lines of the answer
	}{
		{"nothing came", "", header{"Content-Type", ndjson}, http.StatusRequestTimeout, 1},
		{"half a line", `{"value":`, header{"Content-Type", ndjson}, http.StatusRequestTimeout, 1},
		{"a line", "{\"value\":\"a\"}\n{", header{"Content-Type", ndjson}, http.StatusOK, 2},
		{"no text", "", asText, http.StatusRequestTimeout, 1},
		{"a line of text", "a\nb", asText, http.StatusMultiStatus, 1},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			body, in := io.Pipe()
			defer in.Close()
			r := request(t, n, "POST /v1/topics/t/batches", nil, tt.as)
			r.Body = body
			go func() { _, _ = io.WriteString(in, tt.sent) }()
			a := roundTrip(t, n, r).want(tt.status)
			var last string
			count := 0
			for line := range strings.Lines(string(a.body)) {
				last = line
				count++
			}
			if count != tt.want || !strings.Contains(last, `"code":"request_timeout"`) {
				t.Errorf("%s", a.body)
			}
		})
	}
}

func TestMalformedChunksAreTheClientsError(t *testing.T) {
	t.Parallel()
	n := servertest.Start(t)
	create(t, n, `{"name":"t"}`)
	for _, path := range []string{"/v1/topics/t/records", "/v1/topics/t/batches", "/v1/topics"} {
		for _, body := range []string{
			"2\n{}\n0\n\n", "x\r\n{}\r\n0\r\n\r\n", "1\r\n{}\r\n0\r\n\r\n",
			`{"not chunked":"` + strings.Repeat("x", 5000) + "\"}\r\n", "2\r\n{}\r\n0\r\nno colon\r\n\r\n",
		} {
			conn, err := net.Dial("tcp", strings.TrimPrefix(n.URL, "http://"))
			if err != nil {
				t.Fatal(err)
			}
			fmt.Fprintf(conn, "POST %s HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nTransfer-Encoding: chunked\r\n\r\n%s", path, body)
			resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
			if err != nil || resp.StatusCode != http.StatusBadRequest || !resp.Close {
				t.Errorf("%s with %.40q: %+v, %v", path, body, resp, err)
			}
			_ = conn.Close()
		}
	}
}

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
