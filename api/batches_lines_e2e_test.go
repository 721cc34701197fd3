package api_test

import (
	"bufio"
	"encoding/binary"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
	"unicode/utf16"

	"github.com/chroniklog/chronik/test/servertest"
)

// asUTF16 is text as Windows writes it, with a byte-order mark or without.
func asUTF16(text string, order binary.AppendByteOrder, marked bool) (b []byte) {
	if marked {
		b = order.AppendUint16(b, 0xfeff)
	}
	for _, unit := range utf16.Encode([]rune(text)) {
		b = order.AppendUint16(b, unit)
	}
	return b
}

// A byte-order mark costs nothing, and UTF-16 is named, wherever JSON is read.
func TestMarksBeforeJSON(t *testing.T) {
	n := servertest.Start(t)
	create(t, n, `{"name":"t"}`)
	lines := header{"Content-Type", ndjson}
	for _, tt := range []struct {
		what, body string
		as         header
		status     int
	}{
		{"POST /v1/topics/t/batches", "{\"value\":\"a\"}\n{\"value\":\"b\"}\n", lines, http.StatusOK},
		{"POST /v1/topics/t/batches", `{"value":"c"}`, lines, http.StatusOK},
		{"POST /v1/topics/t/batches", `{"records":[{"value":"d"}]}`, asJSON, http.StatusOK},
		{"POST /v1/topics", `{"name":"u"}`, asJSON, http.StatusCreated},
		{"PUT /v1/topics/t/partitions/0/fence", `{"token":""}`, asJSON, http.StatusNoContent},
		{"POST /v1/groups/g/poll", `{"topics":["t"],"wait_ms":0}`, asJSON, http.StatusOK},
	} {
		for _, order := range []binary.AppendByteOrder{binary.LittleEndian, binary.BigEndian} {
			for _, marked := range []bool{true, false} {
				p := bad(t, n, tt.what, asUTF16(tt.body, order, marked), tt.as).problem(http.StatusBadRequest, "invalid_encoding")
				if !strings.Contains(p.Detail, "iconv -f UTF-16 -t UTF-8") {
					t.Errorf("%s: %s", tt.what, p.Detail)
				}
			}
		}
		if a := bad(t, n, tt.what, []byte("\ufeff"+tt.body), tt.as).want(tt.status); strings.Contains(string(a.body), `"error"`) {
			t.Errorf("%s: %s", tt.what, a.body)
		}
	}
	var pg page
	call(t, n, "GET /v1/topics/t/records", nil).want(http.StatusOK).decode(&pg)
	if got := values(pg.Records); !slices.Equal(got, []string{"a", "b", "c", "d"}) {
		t.Errorf("%q were written", got)
	}
}

// Lines of which none was written are no success; one that was makes the others
// errors among the answers.
func TestRefusedLinesAreNoSuccess(t *testing.T) {
	n := servertest.Start(t)
	create(t, n, `{"name":"t"}`)
	const bad1, bad2, good = `{"valeu":"a"}`, "a;b;c", `{"value":"x"}`
	for _, tt := range []struct {
		name, query string
		lines       []string
		status      int
		code        string
		line        int64
	}{
		{"all wrong", "", []string{"", bad1, bad2}, 400, "unknown_field", 2},
		{"a file of another kind", "", slices.Repeat([]string{"1;2;3", "4;5;6"}, 10_000), 400, "invalid_field", 1},
		{"refused by the partition", "?partition=0&fence=old", []string{good, good}, 412, "fenced", 1},
		{"one is good", "", []string{bad1, good}, 200, "", 0},
		{"nothing", "", []string{"", ""}, 200, "", 0},
	} {
		t.Run(tt.name, func(t *testing.T) {
			a := call(t, n, "POST /v1/topics/t/batches"+tt.query, []byte(strings.Join(tt.lines, "\n")), header{"Content-Type", ndjson})
			if a.want(tt.status); tt.status == http.StatusOK {
				if refused := strings.Count(string(a.body), `"error"`); refused > 0 && !strings.Contains(string(a.body), `"line":1}`) ||
					(refused > 0) != (tt.lines[0] == bad1) {
					t.Errorf("%s", a.body)
				}
				return
			}
			var p struct {
				problem
				Line int64
			}
			if a.decode(&p); p.Code != tt.code || p.Line != tt.line {
				t.Errorf("%s, want %s of line %d", a.body, tt.code, tt.line)
			}
		})
	}
}

// The results of rejected lines follow as soon as a line is stored, also if there are many.
func TestRejectionsAreSentWithTheFirstStoredLine(t *testing.T) {
	n := servertest.Start(t)
	create(t, n, `{"name":"t"}`)
	const rejected = 2000
	in, resp := startUpload(t, n, strings.Repeat("nonsense\n", rejected)+`{"value":"a"}`)
	defer resp.Body.Close()
	defer in.Close()
	if resp.StatusCode != http.StatusOK {
		t.Fatal(resp.Status)
	}
	out := bufio.NewScanner(resp.Body)
	for i := range rejected {
		if !out.Scan() || !strings.HasSuffix(out.Text(), `"line":`+strconv.Itoa(i+1)+"}") {
			t.Fatalf("result %d: %q", i+1, out.Text())
		}
	}
	if !out.Scan() || !strings.HasPrefix(out.Text(), `{"partition":0,"offset":0`) {
		t.Errorf("%q", out.Text())
	}
}

var asText = header{"Content-Type", "text/plain; charset=utf-8"}

// Each line of a text is a record, and the answer is the short one.
func TestLinesOfText(t *testing.T) {
	n := servertest.Start(t)
	create(t, n, `{"name":"small","configs":{"max.message.bytes":"200"}}`)
	long := strings.Repeat("x", 300)
	for _, tt := range []struct {
		name, body string
		status     int
		answer     string
		want       []string
	}{
		{"lines", "a\r\n\nb", 200, `{"results":[],"failed":0,"written":3}`, []string{"a\r", "", "b"}},
		{"ended", "a\nb\n", 200, `{"results":[],"failed":0,"written":2}`, []string{"a", "b"}},
		{"empty", "\n\n", 200, `{"results":[],"failed":0,"written":2}`, []string{"", ""}},
		{"nothing", "", 200, `{"results":[],"failed":0,"written":0,"warnings":["no record was written, because the body has none"]}`, nil},
		{"json", "{\"end\":{}}\n\\u0061", 200, `"written":2}`, []string{`{"end":{}}`, `\u0061`}},
		{"marked", "\xef\xbb\xbfa\n\xef\xbb\xbfb", 200, `"written":2}`, []string{"a", "b"}},
		{"bytes", "a\xff\x00b\nc", 200, `"written":2}`, []string{"Yf8AYg==", "c"}},
		{"small", "a\n\n" + long + "\nb", 207, `"line":3}],"failed":1,"written":3}`, []string{"a", "", "b"}},
		{"small", long + "\n" + long, 413, `"line":1`, []string{"a", "", "b"}},
		{"none", string(asUTF16("a\nb", binary.LittleEndian, true)), 400, `"code":"invalid_encoding"`, nil},
		{"none", string(asUTF16("ab\nc", binary.BigEndian, false)), 400, `iconv -f UTF-16 -t UTF-8`, nil},
	} {
		t.Run(tt.name, func(t *testing.T) {
			a := call(t, n, "POST /v1/topics/"+tt.name+"/batches", []byte(tt.body), asText).want(tt.status)
			if !strings.Contains(string(a.body), tt.answer) {
				t.Errorf("%s, want %s", a.body, tt.answer)
			}
			var pg page
			read := call(t, n, "GET /v1/topics/"+tt.name+"/records", nil)
			if read.decode(&pg); !slices.Equal(values(pg.Records), tt.want) {
				t.Errorf("%q, want %q", values(pg.Records), tt.want)
			}
			for _, r := range pg.Records {
				if r.Key != nil || len(r.Headers) > 0 {
					t.Errorf("%+v", r)
				}
			}
		})
	}
	call(t, n, "POST /v1/topics/one/records", []byte("a\r\n\nb"), asText).want(http.StatusCreated)
	if got := call(t, n, "GET /v1/topics/one/partitions/0/records/0", nil).want(http.StatusOK); string(got.body) != "a\r\n\nb" {
		t.Errorf("%q", got.body)
	}
}

// Key and headers of the request are those of each line, and a repeat is known.
func TestKeyOfLines(t *testing.T) {
	n := servertest.Start(t)
	create(t, n, `{"name":"t","partitions":3}`)
	const path = "POST /v1/topics/t/batches"
	source := header{"Log-Header", "source=app"}
	for range 2 {
		a := call(t, n, path+"?key=web-1", []byte("a\nb\n"), asText, source, header{"Idempotency-Key", "upload"}).want(200)
		if !strings.Contains(string(a.body), `"written":2}`) {
			t.Errorf("%s", a.body)
		}
	}
	call(t, n, path, []byte("c"), asText, source, header{"Log-Key", ":d2ViLTE=:"}).want(200)
	var pg page
	call(t, n, "GET /v1/topics/t/records", nil).decode(&pg)
	if got := values(pg.Records); !slices.Equal(got, []string{"a", "b", "c"}) {
		t.Errorf("%q", got)
	}
	for _, r := range pg.Records {
		if *r.Key != "web-1" || len(r.Headers) == 0 || r.Headers[0].Name != "source" || *r.Headers[0].Value != "app" {
			t.Errorf("%+v", r)
		}
	}
	p := call(t, n, path+"?key=k", []byte(`{"value":"x"}`), header{"Content-Type", ndjson}).problem(400, "unknown_parameter")
	if !strings.Contains(p.Detail, "each record has its own key") {
		t.Error(p.Detail)
	}
	for _, as := range []header{{"X-None", ""}, {"Content-Type", "application/x-www-form-urlencoded"}} {
		p := bad(t, n, path, []byte("x"), as).problem(http.StatusUnsupportedMediaType, "unsupported_media_type")
		if !strings.Contains(p.Detail, "--json") || !strings.Contains(p.Detail, "--data-binary @FILE -H 'Content-Type: text/plain'") {
			t.Error(p.Detail)
		}
	}
}

// A page elsewhere can send text without asking first: its origin is looked at.
func TestForeignPagesSendNoLines(t *testing.T) {
	n := servertest.Start(t)
	for _, foreign := range []header{{"Origin", "http://elsewhere.example"}, {"Sec-Fetch-Site", "cross-site"}} {
		call(t, n, "POST /v1/topics/t/batches", []byte("x"), asText, foreign).problem(http.StatusForbidden, "cross_origin")
	}
	call(t, n, "GET /v1/topics/t", nil).want(http.StatusNotFound)
}

// Lines are appended as they come, and may be silent for long: it is the way of
// tail -F.
func TestSilentText(t *testing.T) {
	t.Parallel()
	n := servertest.Start(t, servertest.Unchecked(), withLinesTimeout(time.Hour))
	create(t, n, `{"name":"t"}`)
	body, in := io.Pipe()
	r := request(t, n, "POST /v1/topics/t/batches", nil, asText)
	r.Body = body
	answered := make(chan answer)
	go func() { answered <- roundTrip(t, n, r) }()
	for i, line := range []string{"a", "b"} {
		if _, err := io.WriteString(in, line+"\n"); err != nil {
			t.Fatal(err)
		}
		a := call(t, n, "GET /v1/topics/t/partitions/0/records?wait=30&offset="+string(rune('0'+i)), nil)
		if !strings.Contains(string(a.body), `"value":"`+line+`"`) {
			t.Errorf("%s", a.body)
		}
		if i == 0 {
			time.Sleep(2 * bodyTimeout) // longer than any other body may be silent
		}
	}
	_ = in.Close()
	if a := (<-answered).want(http.StatusOK); !strings.Contains(string(a.body), `"written":2}`) {
		t.Errorf("%s", a.body)
	}
}
