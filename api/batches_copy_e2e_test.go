package api_test

import (
	"bytes"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/chroniklog/chronik/server/config"
	"github.com/chroniklog/chronik/storage/record"
	"github.com/chroniklog/chronik/test/servertest"
)

// originals are records that a copy could change: the time would be taken for
// seconds, the partition is one that the copy doesn't have.
const originals = `{"key":"u1","value":{"id":"a","total":7000},"partition":0}
{"key":"u2","value":"{\"id\":\"b\"}","headers":[{"name":"source","value":"x"},{"name":"raw","value":"/w==","encoding":"base64"}],"partition":1}
{"value":"hello","offset":0,"timestamp":1234567890,"partition":2}
{"value":"again","offset":0,"timestamp":1234567891,"partition":2}
{"value":"and again","offset":0,"partition":2}
{"key":"AP8=","key_encoding":"base64","value":"AP8=","encoding":"base64","partition":1}
{"key":"u1","value":null,"partition":0}
`

// What a read gives can be written back, whatever its form, and is what it was.
func TestReadsCanBeWritten(t *testing.T) {
	t.Parallel()
	n := servertest.Start(t)
	create(t, n, `{"name":"from","partitions":3}`)
	lines := header{"Content-Type", ndjson}
	call(t, n, "POST /v1/topics/from/batches", []byte(originals), lines).want(http.StatusOK)
	read := func(topic string) (list []wire) {
		for _, w := range call(t, n, "GET /v1/topics/"+topic+"/records?format=ndjson", nil).want(http.StatusOK).lines() {
			if w.End == nil {
				list = append(list, w)
			}
		}
		return list
	}
	from := read("from")
	if len(from) != 7 {
		t.Fatalf("%d records", len(from))
	}
	for _, tt := range []struct {
		name, query string
		partitions  string
		headers     []header
	}{
		{"plain", "", "1", nil},
		{"more-partitions", "", "5", nil},
		{"json", "&value=json", "1", nil},
		{"repeatable", "", "2", []header{{"Idempotency-Key", "copy"}}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			create(t, n, `{"name":"`+tt.name+`","partitions":`+tt.partitions+`}`)
			text := call(t, n, "GET /v1/topics/from/records?format=ndjson"+tt.query, nil).want(http.StatusOK).body
			text = append([]byte(`{"heartbeat":{"cursor":"x"}}`+"\n"), text...) // as a live read begins
			for range 1 + len(tt.headers) {
				a := call(t, n, "POST /v1/topics/"+tt.name+"/batches", text, append(tt.headers, lines)...).want(http.StatusOK)
				if bytes.Count(a.body, []byte("\n")) != len(from) || bytes.Contains(a.body, []byte(`"error"`)) {
					t.Fatalf("%s", a.body)
				}
			}
			copied := read(tt.name)
			if len(copied) != len(from) {
				t.Fatalf("%d records of %d", len(copied), len(from))
			}
			var keyless []string
			for i := range copied {
				got := copied[i].record(t)
				if !slices.ContainsFunc(from, func(w wire) bool { return same(w.record(t), got) }) {
					t.Errorf("%+v is not among those that were read", got)
				}
				if got.Key == nil {
					keyless = append(keyless, string(got.Value))
				}
			}
			if !slices.Equal(keyless, []string{"hello", "again", "and again"}) {
				t.Errorf("records without a key lost their order: %q", keyless)
			}
		})
	}
}

// A page's records, too, with the members that they have there.
func TestPagesCanBeWritten(t *testing.T) {
	n := servertest.Start(t)
	create(t, n, `{"name":"t","partitions":2}`)
	call(t, n, "POST /v1/topics/t/batches", []byte(`{"records":[{"topic":"other","partition":9,"offset":4,"timestamp":5,"key":"k",
		"key_encoding":"utf8","value":"v","encoding":"utf8","headers":[]},{"json":"x"},{"value":{"a": 1}},{"json":null}]}`),
		asJSON).want(http.StatusOK)
	var pg page
	call(t, n, "GET /v1/topics/t/records", nil).want(http.StatusOK).decode(&pg)
	got := values(pg.Records)
	slices.Sort(got)
	if !slices.Equal(got, []string{`"x"`, "null", "v", `{"a":1}`}) {
		t.Errorf("%q", got)
	}
	for _, r := range pg.Records {
		if *r.Value == "v" && r.Timestamp != 5 {
			t.Errorf("the time became %d", r.Timestamp)
		}
	}
}

// A line is as long as its record, whatever it takes to write that.
func TestLinesOfEscapes(t *testing.T) {
	t.Parallel()
	n := servertest.Start(t, servertest.WithConfig(func(c *config.Config) { c.MaxRecordBytes = 128 << 10 }))
	create(t, n, `{"name":"t","configs":{"max.message.bytes":"131072"}}`) // a line without escapes may have 448 KiB
	value := bytes.Repeat([]byte{1}, 100_000)
	line := `{"value":"` + strings.Repeat(`\u0001`, len(value)) + `"}`
	call(t, n, "POST /v1/topics/t/batches", []byte(`{"records":[`+line+`]}`), asJSON).want(http.StatusOK)
	call(t, n, "POST /v1/topics/t/batches", []byte(line+"\n"+line), header{"Content-Type", ndjson}).want(http.StatusOK)
	var pg page
	call(t, n, "GET /v1/topics/t/records", nil).want(http.StatusOK).decode(&pg)
	for _, r := range pg.Records {
		if !same(r.record(t), record.Record{Value: value, Timestamp: r.Timestamp}) {
			t.Errorf("%d bytes at %d", len(*r.Value), r.Offset)
		}
	}
	if len(pg.Records) != 3 {
		t.Errorf("%d records", len(pg.Records))
	}
	for _, text := range []string{"x", `\u0001`, `\\u`} { // of the last, too, there is an end
		call(t, n, "POST /v1/topics/t/batches", []byte(`{"value":"`+strings.Repeat(text, 3<<20/len(text))),
			header{"Content-Type", ndjson}).problem(http.StatusRequestEntityTooLarge, "body_too_large")
	}
}
