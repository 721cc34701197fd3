package headertext

import (
	"bytes"
	"fmt"
	"testing"
	"unicode/utf8"

	"github.com/chroniklog/chronik/storage/record"
)

const group Group = "g"

func TestStoredForm(t *testing.T) {
	for text, want := range map[string]string{
		`"C:\new"`:      `[{g-a "C:\new"}]`,
		"\"für\"\n\\ 😀": `[{g-a \"f\u00fcr\"\n\\ \ud83d\ude00} {g-encoding json}]`,
	} {
		if got := fmt.Sprintf("%s", group.Escape([]record.HeaderKV{{Key: "g-a", Value: []byte(text)}})); got != want {
			t.Errorf("%q: %s, want %s", text, got, want)
		}
	}
}

func FuzzRoundTrip(f *testing.F) {
	f.Add(`\u00fc`, "")
	f.Add(`\u00fc`, "ü\x00\x7f\t\r\n😀")
	f.Fuzz(func(t *testing.T, a, b string) {
		headers := group.Escape([]record.HeaderKV{{Value: []byte(a)}, {Value: []byte(b)}})
		for i, want := range []string{a, b} {
			stored := headers[i].Value
			if got := group.Text(headers, stored); bytes.ContainsFunc(stored, unprintable) || got != want && utf8.ValidString(want) {
				t.Errorf("%q is stored as %q and read as %q", want, stored, got)
			}
		}
	})
}
