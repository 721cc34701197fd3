package search

import (
	"encoding/json"
	"testing"
	"unicode/utf8"

	"github.com/chroniklog/chronik/storage/record"
)

func TestTextFindsEscapedJSON(t *testing.T) {
	part := []byte(`{"name":"M\u00fcller \u5F35 \ud83d\ude00","url":"a\/b?c\u0026d","say":"\"hi\"","dir":"C:\\u00e9"}`)
	for where, want := range map[string]bool{
		`text.contains("Müller")`: true, `text.lowerAscii().contains("müller")`: true, `text.matches("(?i)MÜLLER")`: true,
		`text.contains("張")`: true, `text.matches("😀")`: true, `text.contains("a/b")`: true, `text.contains("c&d")`: true,
		`text.contains('"hi"')`: true, `text.contains(r"M\u00fcller")`: true,
		`text.contains("é")`: false, `text.contains("Möller")`: false, `!text.contains("Müller")`: false,
	} {
		e, err := Compile(where)
		if err != nil {
			t.Fatal(err)
		}
		for i, r := range []*record.Record{{Key: part}, {Value: part}, {Headers: []record.HeaderKV{{Key: "h", Value: part}}}} {
			f := (&Query{Where: e}).Filter("t")
			f.evaluated, f.succeeded = prefilterAfter, true
			if got, err := f.Match(0, r); got != want || err != nil {
				t.Errorf("%s in part %d: %v, %v", where, i, got, err)
			}
			if want && f.Skip(0, append(make([]byte, record.HeaderLen), part...), &record.Header{}) {
				t.Errorf("%s skips the batch", where)
			}
		}
	}
}

func FuzzUnescape(f *testing.F) {
	for _, seed := range []string{`M\u00fcller`, `\\u0041\n`, `\ud83d\ude00\ud83d`, `"\x\u12\`} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		got := unescape([]byte(text))
		if got == nil {
			got = []byte(text)
		}
		var want string
		if json.Unmarshal([]byte(`"`+text+`"`), &want) == nil && utf8.ValidString(text) && string(got) != want {
			t.Errorf("%q is %q, want %q", text, got, want)
		}
	})
}
