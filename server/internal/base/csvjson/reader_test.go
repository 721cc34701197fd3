package csvjson

import (
	"encoding/csv"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/iotest"
	"unicode/utf8"
)

const testRowBytes = 100_000

// convert also checks that the result does not depend on the sizes of reads.
func convert(t *testing.T, text string, o Options) (string, error) {
	t.Helper()
	o.MaxRowBytes = testRowBytes
	whole, err := io.ReadAll(NewReader(iotest.DataErrReader(strings.NewReader(text)), o))
	pieces, piecesErr := io.ReadAll(iotest.OneByteReader(NewReader(iotest.OneByteReader(strings.NewReader(text)), o)))
	if string(whole) != string(pieces) || fmt.Sprint(err) != fmt.Sprint(piecesErr) {
		t.Errorf("%.80q gives %.80q, %v, but byte by byte %.80q, %v", text, whole, err, pieces, piecesErr)
	}
	return string(whole), err
}

func TestSavedFilesGiveTheSameObjects(t *testing.T) {
	const want = `{"a":"007","b":"ü"}`
	for _, text := range []string{
		"a,b\n007,ü", "\ufeff\"a\";\"b\"\r\n\"007\";\"ü\"\r\n", "a\tb\r007\tü\r", "a|b\n007|ü\n", "sep=;\na;b\n007;ü\n",
		"\n;;\n a ;; b ;\n\n;;\n007;;ü;;\n \n", "a, \"b\"\n007, \"ü\"\n", "a,b\n\ufeffa,b\n007,ü\n",
		"\xff\xfea\x00,\x00b\x00\n\x000\x000\x007\x00,\x00\xfc\x00",
	} {
		if got, err := convert(t, text, Options{KeyColumn: "a"}); strings.TrimSpace(got) != want || err != nil {
			t.Errorf("%q: %q, %v", text, got, err)
		}
	}
}

func TestObjectsStayOnTheLinesOfTheirRows(t *testing.T) {
	got, err := convert(t, ";b,c\r\n\"x\r\n\"\"y\"\"\";1,5\r\n\r\n z;\r\n", Options{Delimiter: ';'})
	if want := "\n" + `{"":"x\n\"y\"","b,c":"1,5"}` + "\n\n\n" + `{"":" z","b,c":""}` + "\n"; got != want || err != nil {
		t.Errorf("%q, %v", got, err)
	}
}

func TestQuotedDelimitersAreNotDetected(t *testing.T) {
	got, err := convert(t, "\"a,b,c\";d\n1,5;2\n", Options{})
	if strings.TrimSpace(got) != `{"a,b,c":"1,5","d":"2"}` || err != nil {
		t.Errorf("%q, %v", got, err)
	}
}

func TestErrorsNameTheLineAndCause(t *testing.T) {
	for _, tt := range [][2]string{
		{"\n", "line 1: the CSV is empty"},
		{"a,b;c\n", "line 1: the columns may be separated by ',' or by ';'"},
		{"Name, Vorname;Ort, Land\n", "line 1: the columns may be separated by ',' or by ';'"},
		{"a\tb|c|d\n", `line 1: the columns may be separated by '\t' or by '|'`},
		{"a\nsubtitle\nb;c\n", "line 3: the row has ';', but the header has one column"},
		{"a,a\n", `line 1: the header has the column "a" twice`},
		{"A,b\n", `line 1: the key field "a" is not a column: the header has ["A" "b"]`},
		{"a\nb;c\n", "line 2: the row has ';', but the header has one column"},
		{"a,\nb,c\n", "line 2: cell 2 has no name"},
		{"a,b\n\"\n\",1\n2\n", "line 4: the row has 1 of the header's 2 cells"},
		{"a,b\n1,\"2\n3,4\n", `line 2: extraneous or missing "`},
		{"a,b\n1,5\" disk\n3,4\n", `line 2: bare "`},
		{"a\nM\xfcller\n", "line 2: the row is not UTF-8"},
		{"a\n" + strings.Repeat("x", testRowBytes) + "\n" + strings.Repeat("x", testRowBytes+1), "line 3: the row is too long"},
		{"a" + strings.Repeat(",", maxColumns), "line 1: the row is too long"},
		{strings.Repeat("a", maxHeaderBytes+1), "line 1: the row is too long"},
	} {
		if _, err := convert(t, tt[0], Options{KeyColumn: "a"}); !strings.HasPrefix(fmt.Sprint(err), tt[1]) {
			t.Errorf("%.40q: %v, want %s", tt[0], err, tt[1])
		}
	}
}

func TestInterruptedRowIsNotReturned(t *testing.T) {
	failure := errors.New("failure")
	for _, rest := range []io.Reader{iotest.ErrReader(failure), strings.NewReader(strings.Repeat("2", readBytes))} {
		o := Options{MaxRowBytes: testRowBytes, Reserve: func(int) error { return failure }}
		got, err := io.ReadAll(NewReader(io.MultiReader(strings.NewReader("a\n1\n2"), rest), o))
		if string(got) != "\n{\"a\":\"1\"}\n" || !errors.Is(err, failure) {
			t.Errorf("%.40q, %v", got, err)
		}
	}
}

func TestRowsDoNotWaitForLaterInput(t *testing.T) {
	later, out := strings.NewReader(`"`), make([]byte, 100)
	n, err := NewReader(io.MultiReader(strings.NewReader("id\n1\n\"2\n"), later), Options{MaxRowBytes: 100}).Read(out)
	if string(out[:n]) != "\n{\"id\":\"1\"}\n" || err != nil || later.Len() == 0 {
		t.Errorf("%q, %v, with %d bytes unread", out[:n], err, later.Len())
	}
}

func FuzzReader(f *testing.F) {
	for _, seed := range []string{"a,b\n1,2\n", "sep=;\r\n;a\r\"x\r\n\"\"\";\\\x01", "\xfe\xff\x00a\x00\n\x001", "a\n\""} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		var object map[string]string
		out, _ := convert(t, text, Options{})
		for line := range strings.Lines(out) {
			if line != "\n" && json.Unmarshal([]byte(line), &object) != nil {
				t.Fatalf("%q is not an object of strings", line)
			}
		}
		if !utf8.ValidString(text) || strings.Contains(text, "\x00") || len(text) > testRowBytes/3 {
			return
		}
		var file strings.Builder
		_ = csv.NewWriter(&file).WriteAll([][]string{{"id", "text"}, {"1", text}})
		out, err := convert(t, file.String(), Options{})
		if err != nil || json.Unmarshal([]byte(out), &object) != nil || object["text"] != strings.ReplaceAll(text, "\r\n", "\n") {
			t.Errorf("the cell %q became %q, %v", text, out, err)
		}
	})
}
