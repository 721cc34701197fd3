package csvjson

import (
	"encoding/csv"
	"strings"
	"testing"
)

func TestNoCellBeginsAFormula(t *testing.T) {
	for text, want := range map[string]string{
		"=1+1": "'=1+1", "+49151": "'+49151", "-1+1": "'-1+1", "@SUM(A1)": "'@SUM(A1)", "＝1": "'＝1", "  =1": "  '=1", "\x00=1": "\x00'=1",
		"\t=1": "\"\t'=1\"", "a;=1": `"a;'=1"`, "a\n=1": "\"a\n'=1\"", `a;"=1`: `"a;""'=1"`,
		"-5": "-5", "-1.5e-3": "-1.5e-3", "a=b-c": "a=b-c", "": `""`, `{"a":-1,"b":2}`: `"{""a"":-1,""b"":2}"`, "[\n -1]": "\"[\n -1]\"",
	} {
		if got := string(appendText(nil, []byte(text))); got != want {
			t.Errorf("%q is %q, want %q", text, got, want)
		}
	}
}

func TestColumns(t *testing.T) {
	const start = `{"partition":1,"offset":2,"timestamp":1767225600000,"key":null,`
	for _, tt := range []struct{ list, record, want string }{
		{"", `"value":"","encoding":"utf8","headers":[]}`,
			"partition,offset,timestamp,key,value,headers,key_encoding,encoding\n1,2,2026-01-01T00:00:00.000Z,,\"\",[],,utf8\n"},
		{"topic, key,json.key,a.b,=x", `"value":"{\"key\":\"k\",\"a\":{\"b\":[1, 2]}}"}`, "topic,key,json.key,a.b,'=x\nt,,k,\"[1,2]\",\n"},
		{"value,n", `"json":{"n": 9007199254740993}}`, "value,n\n\"{\"\"n\"\":9007199254740993}\",9007199254740993\n"},
		{"value", `"json":"a"}`, "value\n\"\"\"a\"\"\"\n"},
		{"n", `"value":"{\"n\":"}`, "n\n\"\"\n"},
	} {
		c, err := ParseColumns(tt.list, false, false)
		if err != nil {
			t.Fatal(err)
		}
		if got := string(c.AppendRow(c.AppendHeader(nil), "t", []byte(start+tt.record))); got != tt.want {
			t.Errorf("%q: got %q, want %q", tt.list, got, tt.want)
		}
	}
	for _, list := range []string{"a,,b", "a,a", "a.b,a", "\xff", strings.Repeat("a,", maxOutputColumns) + "a"} {
		if _, err := ParseColumns(list, false, false); err == nil {
			t.Errorf("%.20q is accepted", list)
		}
	}
}

func FuzzCellIsNoFormula(f *testing.F) {
	f.Add("a;\"=1\n@x")
	f.Fuzz(func(t *testing.T, text string) {
		line := string(appendText([]byte("0,"), []byte(text))) + "\n"
		for _, delimiter := range ",;\t" {
			r := csv.NewReader(strings.NewReader(line))
			r.Comma, r.LazyQuotes, r.FieldsPerRecord = delimiter, true, -1
			rows, err := r.ReadAll()
			if err != nil || delimiter == ',' && (len(rows) != 1 || len(rows[0]) != 2) {
				t.Fatalf("%q is read as %q: %v", line, rows, err)
			}
			for _, row := range rows {
				for _, cell := range row {
					if cell != "" && strings.Contains("=+-@", cell[:1]) && !negativeNumber.MatchString(cell) {
						t.Errorf("%q has the cell %q", line, cell)
					}
				}
			}
		}
	})
}
