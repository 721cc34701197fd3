package jsonscan

import (
	"encoding/json"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/chroniklog/chronik/test/jsontest"
)

func agreesWithEncodingJSON(t testing.TB, doc []byte) {
	start := Space(doc, 0)
	entries, end := Index(nil, len(doc), doc, start)
	valid := end >= 0 && Space(doc, end) == len(doc)
	if valid != json.Valid(doc) || end != Value(doc, start) {
		t.Fatalf("%.200q: ends at %d, but valid for encoding/json: %v", doc, end, json.Valid(doc))
	}
	fields, ok := jsontest.Fields(doc)
	if !ok || !utf8.Valid(doc) {
		return
	}
	if len(entries) != len(fields) {
		t.Fatalf("%.200q: %d fields, want %d", doc, len(entries), len(fields))
	}
	for i, e := range entries {
		name, n := AppendUnescaped(nil, doc[e.Name.From:], utf8.AppendRune)
		value := doc[e.Value.From:e.Value.To]
		if string(name) != fields[i].Name || n != int(e.Name.To-e.Name.From) || string(value) != string(fields[i].Value) {
			t.Fatalf("%.200q: field %q is %s, want %q", doc, name, value, fields[i])
		}
	}
}

func FuzzScan(f *testing.F) {
	jsontest.Fuzz(f, []string{
		`{"a":[1,-0.5e+3,{"b":[]}],"é\n\/\u00e9\ud83d\ude00":null,"\ud83d\u0041\ude00":true}`, `["12345678\"9",false,{}]`, `0`,
	}, agreesWithEncodingJSON)
}

func TestDepthLimit(t *testing.T) {
	for _, depth := range []int{MaxDepth, MaxDepth + 1} {
		agreesWithEncodingJSON(t, []byte(strings.Repeat("[", depth)+strings.Repeat("]", depth)))
		agreesWithEncodingJSON(t, []byte(strings.Repeat(`{"a":`, depth)+"1"+strings.Repeat("}", depth)))
	}
}
