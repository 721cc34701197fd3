package jsontest

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"reflect"
	"regexp"
	"strings"
	"testing"
)

func FuzzReformatKeepsMeaning(f *testing.F) {
	decode := func(doc []byte) (v any) {
		dec := json.NewDecoder(bytes.NewReader(doc))
		dec.UseNumber()
		if !json.Valid(doc) || dec.Decode(&v) != nil {
			return doc
		}
		return v
	}
	Fuzz(f, []string{`{"a":[1.0,"é😀/\n\"",{}],"b":{"c":null,"c":[]}}`, `"\ud800"`}, func(t testing.TB, doc []byte) {
		if got := Reformat(string(doc), doc); !reflect.DeepEqual(decode(got), decode(doc)) {
			t.Fatalf("%q became %q", doc, got)
		}
	})
}

func TestRequestsVaryButStoreTheSameBytes(t *testing.T) {
	const (
		stored = `{"b": "\u00e9","a":1}`
		body   = `{"partition":7,"value":` + stored + "}\n"
	)
	send := func(e *Reencoder, path, media string) string {
		r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "/v1/topics/t/"+path, strings.NewReader(body))
		if err != nil {
			t.Fatal(err)
		}
		r.Header.Set("Content-Type", media)
		if r, err = e.Request(r); err != nil {
			t.Fatal(err)
		}
		sent, err := io.ReadAll(r.Body)
		if err != nil || r.ContentLength != int64(len(sent)) {
			t.Fatalf("%q with length %d: %v", sent, r.ContentLength, err)
		}
		return string(sent)
	}
	e, twin, all := NewReencoder(t), NewReencoder(t), ""
	for range 100 {
		got := send(e, "batches", "application/x-ndjson")
		if !strings.Contains(got, stored) || strings.Count(got, "\n") != 1 {
			t.Fatalf("the value or the lines changed: %q", got)
		}
		if again := send(twin, "batches", "application/x-ndjson"); again != got {
			t.Fatalf("one seed gives %q and %q", got, again)
		}
		all += got
	}
	for _, want := range []string{`: 7`, `7\s*,`, `7\s*}`, `\\u0061`} {
		if !regexp.MustCompile(want).MatchString(all) {
			t.Errorf("no body matches %s", want)
		}
	}
	for path, media := range map[string]string{"records": "application/json", "keys/k": "application/json", "batches": "text/plain"} {
		if got := send(e, path, media); got != body {
			t.Errorf("%s as %s: %q", path, media, got)
		}
	}
}
