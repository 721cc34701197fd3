package search

import (
	"encoding/json"
	"testing"
	"unicode/utf8"

	"github.com/chroniklog/chronik/storage/record"
)

func TestTextFindsEscapedJSON(t *testing.T) {
	part := []byte(`{"name":"M\u00fcller \u5F35 \ud83d\ude00","url":"a\/b?c\u0026d","say":"\"hi\"","dir":"C:\\u00e9"}`)
	checkTextSearches(t, part, map[string]bool{
		`text.contains("Müller")`: true, `text.lowerAscii().contains("müller")`: true, `text.matches("(?i)MÜLLER")`: true,
		`text.contains("張")`: true, `text.matches("😀")`: true, `text.contains("a/b")`: true, `text.contains("c&d")`: true,
		`text.contains('"hi"')`: true, `text.contains(r"M\u00fcller")`: true,
		`text.contains(r"C:\u00e9")`: true, `text.contains("Möller")`: false, `!text.contains("Müller")`: false,
	})
}

func TestTextFindsNestedJSON(t *testing.T) {
	part := []byte(`{"name":"M\u00fcller \ud83d\ude00","url":"a\/b"}`)
	for depth := 2; depth <= maxEscapeDepth+1; depth++ {
		part, _ = json.Marshal(map[string]string{"log": string(part)})
		want := depth <= maxEscapeDepth
		checkTextSearches(t, part, map[string]bool{
			`text.contains("Müller")`: want, `text.matches("(?i)MÜLLER")`: want, `text.contains("😀")`: want,
			`text.contains('"url":"a/b"')`: want, `text.contains("Möller")`: false,
		})
	}
	for _, spelling := range []string{`\u005cu00fc`, `\\\u007500fc`, `\\u00\u0046c`, `\\u005Cu00fc`} {
		checkTextSearches(t, []byte(spelling), map[string]bool{`text.contains("ü")`: true})
	}
}

// checkTextSearches tries part as a key, a value and a header, with the prefilters on.
func checkTextSearches(t *testing.T, part []byte, searches map[string]bool) {
	t.Helper()
	for where, want := range searches {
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
