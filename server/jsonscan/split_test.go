package jsonscan

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"testing"
)

// split passes text to a splitter in pieces of the given size, and describes the items.
func split(t testing.TB, s Splitter, text []byte, piece int) (items []string) {
	var pending []byte
	for final := false; !final; {
		n := min(piece, len(text))
		pending, text, final = append(pending, text[:n]...), text[n:], n == 0
		for ok := true; ok; {
			var item Item
			switch item, pending, ok = s.Next(pending, final); {
			case !ok:
			case item.Err == nil && json.Valid(item.Text):
				items = append(items, fmt.Sprintf("%d %s", item.Number, item.Text))
			case item.Err == nil || errors.Is(item.Err, ErrInvalid) && json.Valid(item.Text) && !(final && s.Broken()):
				t.Fatalf("%q: %v, but encoding/json disagrees", item.Text, item.Err)
			default:
				items = append(items, fmt.Sprintf("%d! %v", item.Number, item.Err))
			}
		}
		if len(pending) > max(s.MaxBytes, len(byteOrderMark)) || final && len(pending) > 0 {
			t.Fatalf("%d bytes are left unconsumed", len(pending))
		}
	}
	if s.Unclosed() {
		items = append(items, "unclosed")
	}
	return items
}

const invalid, tooLong = "! not valid JSON", "! the value is too long"

var splitCases = []struct {
	name, text string
	want       []string
	asLines    []string // if Lines changes the result
}{
	{name: "nothing", text: " \r\n"},
	{name: "lines", text: "{\"a\": 1.0}\n\"b\"\n12\nnull", want: []string{`1 {"a": 1.0}`, `2 "b"`, "3 12", "4 null"}},
	{name: "Windows files, concatenated", text: "\ufeff{}\r\n\r\n\ufeff {} \r\n", want: []string{"1 {}", "3 {}"}},
	{name: "back to back", text: `{"a":"}{"}{} {}`, want: []string{`1 {"a":"}{"}`, "1 {}", "1 {}"}},
	{name: "indented", text: "{\n  \"a\": [\n    {}\n  ]\n}\n{\n}", want: []string{"1 {\n  \"a\": [\n    {}\n  ]\n}", "6 {\n}"}},
	{name: "not indented", text: "{\"a\":[\n{},\n{}],\"b\":\n{}}", want: []string{"1 {\"a\":[\n{},\n{}],\"b\":\n{}}"}},
	{
		name: "truncated lines", text: "{\"a\":\n{}\n{\"a\":\"x\\\n{}\n{\"a\":1,\n[1]\n{",
		want: []string{"1" + invalid, "2 {}", "3" + invalid, "4 {}", "5" + invalid, "6 [1]", "7" + invalid},
	},
	{
		name: "lines truncated inside an array", text: "{\"a\":[1,\n{}\n\n{\"a\":[\r\n{\"b\":[\n[2]\r\n{\"a\":[\n{}",
		want: []string{"1" + invalid, "2 {}", "4" + invalid, "6 [2]", "7" + invalid, "8 {}"},
	},
	{
		name: "truncated files, concatenated", text: "{\"a\":\n\n{}\n{\"a\":1,\n\ufeff{}\n{\"a\":\"x\n {}\n1",
		want: []string{"1" + invalid, "3 {}", "4" + invalid, "5 {}", "6" + invalid, "7 {}", "8 1"},
	},
	{name: "a truncated document is one item", text: "{\n \"a\": [\n  {}", want: []string{"1" + invalid}},
	{name: "Windows files without line ends", text: "\ufeff{}\ufeff{\n}\ufeff{}", want: []string{"1 {}", "1 {\n}", "2 {}"}},
	{name: "a broken document is one item", text: "{\n \"a\": [x,\n  {}\n ]\n}\n1", want: []string{"1" + invalid, "6 1"}},
	{
		name: "other text", text: "2026-01-01 started\n{} x {}\n{},\n1 2\n\xef\xbb",
		want: []string{"1" + invalid, "2" + invalid, "3" + invalid, "4" + invalid, "5" + invalid},
	},
	{name: "long lines", text: `{"a":"` + long + "\"}\n1\n" + long, want: []string{"1" + tooLong, "2 1", "3" + tooLong}},
	{name: "empty array", text: "\ufeff [ ]\r\n"},
	{name: "array", text: `[{"a":"],\""} , [1],"b",-1e3,null]` + "\n", want: []string{`1 {"a":"],\""}`, "2 [1]", `3 "b"`, "4 -1e3", "5 null"}},
	{name: "indented array", text: "\n[\r\n  1,\r\n  {\r\n  }\r\n]", want: []string{"1 1", "2 {\r\n  }"}},
	{name: "element per line", text: "[{},\n{}]", want: []string{"1 {}", "2 {}"}},
	{name: "long element", text: `[{},"` + long + `",2]`, want: []string{"1 {}", "2" + tooLong, "3 2"}},
	{name: "arrays", text: "[{}]\n[2]", want: []string{"1 {}", "2 2"}, asLines: []string{"1 [{}]", "2 [2]"}},
	{name: "row", text: "[1,2]", want: []string{"1 1", "2 2"}, asLines: []string{"1 [1,2]"}},
	{name: "invalid element", text: `[{},NaN,{}]`, want: []string{"1 {}", "2" + invalid}},
	{name: "trailing comma", text: `[{},]`, want: []string{"1 {}", "2" + invalid}},
	{name: "missing comma", text: `[{}{}]`, want: []string{"1 {}", "2! " + ErrSeparator.Error()}},
	{name: "text after the array", text: `[{}] x`, want: []string{"1 {}", "2! " + ErrAfterEnd.Error()}},
	{name: "truncated element", text: `[{},{"a"`, want: []string{"1 {}", "2" + invalid}},
	{name: "truncated number", text: `[{},12`, want: []string{"1 {}", "2" + invalid}},
	{name: "truncated array", text: `[{},`, want: []string{"1 {}", "unclosed"}},
}

const (
	maxSplit = 40
	long     = "0123456789012345678901234567890123456789x"
)

func TestSplitter(t *testing.T) {
	for _, c := range splitCases {
		for _, lines := range []bool{false, true} {
			want := c.want
			if lines && c.asLines != nil {
				want = c.asLines
			}
			for piece := 1; piece <= len(c.text); piece++ {
				if got := split(t, Splitter{MaxBytes: maxSplit, Lines: lines}, []byte(c.text), piece); !slices.Equal(got, want) {
					t.Errorf("%s, lines %v, pieces of %d: %q, want %q", c.name, lines, piece, got, want)
					break
				}
			}
		}
	}
}

func FuzzSplit(f *testing.F) {
	for _, c := range splitCases {
		f.Add([]byte(c.text), uint8(2), false)
		f.Add([]byte(c.text), uint8(0), true)
	}
	f.Fuzz(func(t *testing.T, text []byte, piece uint8, lines bool) {
		s := Splitter{MaxBytes: maxSplit, Lines: lines}
		if whole, pieces := split(t, s, text, len(text)), split(t, s, text, int(piece)+1); !slices.Equal(whole, pieces) {
			t.Fatalf("%q as a whole, but %q in pieces", whole, pieces)
		}
		var elements []json.RawMessage
		if json.Unmarshal(text, &elements) != nil || !bytes.Contains(text, []byte("[")) {
			return
		}
		var want []string
		for i, e := range elements {
			want = append(want, fmt.Sprintf("%d %s", i+1, []byte(e)))
		}
		if got := split(t, Splitter{MaxBytes: len(text)}, text, int(piece)+1); !slices.Equal(got, want) {
			t.Fatalf("%q, want %q", got, want)
		}
	})
}
