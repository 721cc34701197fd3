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
		"-5": "-5", "-1.5e-3": "-1.5e-3", "a=b-c": "a=b-c", "": `""`, `{"a":-1,"b":2}`: `"{""a"":-1,""b"":2}"`, "a\n =1": "\"a\n '=1\"",
		"a; =1+1;b": `"a; '=1+1;b"`,
	} {
		if got := string(appendText(nil, []byte(text), false)); got != want {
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
		{"v1,v1.1", `"json":{"v1":3,"v1.1":4}}`, "v1,v1.1\n3,4\n"},
		{"a,b,c", `"json":{"a":-5,"b":"2+SUM(1)","c":7}}`, "a,b,c\n-5,\"2+SUM(1)\",7\n"},
		{"key,value", `"key":"+AAB","key_encoding":"base64","value":"+AAC","encoding":"base64"}`, "key,value\nbase64:+AAB,base64:+AAC\n"},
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
	for _, list := range []string{"a,,b", "a,a", "a.b.c.d,a.b.c,a.b,a", "\xff", strings.Repeat("a,", maxOutputColumns) + "a"} {
		if _, err := ParseColumns(list, false, false); err == nil {
			t.Errorf("%.20q is accepted", list)
		}
	}
}

func TestColumnWarnings(t *testing.T) {
	for list, want := range map[string]string{
		"": "", "offset,a,null": "", "key,json.key": "",
		"a,prise,*":  `no record has a JSON field for the columns "prise", "*"; check the spelling`,
		"offset,key": `the record's own field is in the column "key"; for the field of the JSON value, write json.key`,
	} {
		c, err := ParseColumns(list, false, false)
		if err != nil || c.Warnings() != nil {
			t.Fatalf("%q before the first row: %v, %q", list, err, c.Warnings())
		}
		for _, record := range []string{`{"value":"text"}`, `{"json":{"a":1,"key":2,"null":null}}`, `{"json":{}}`} {
			c.AppendRow(nil, "t", []byte(record))
		}
		if got := strings.Join(c.Warnings(), "\n"); got != want {
			t.Errorf("%q: got %q, want %q", list, got, want)
		}
	}
}

func FuzzCellIsNoFormula(f *testing.F) {
	f.Add("a;\"=1\n@x")
	f.Fuzz(func(t *testing.T, text string) {
		line := string(appendText([]byte("0,"), []byte(text), false)) + "\n"
		for _, delimiter := range ",;\t" {
			r := csv.NewReader(strings.NewReader(line))
			r.Comma, r.LazyQuotes, r.FieldsPerRecord = delimiter, true, -1
			rows, err := r.ReadAll()
			if err != nil || delimiter == ',' && (len(rows) != 1 || len(rows[0]) != 2) {
				t.Fatalf("%q is read as %q: %v", line, rows, err)
			}
			for _, row := range rows {
				for _, cell := range row {
					if cell = strings.TrimLeft(cell, " "); cell != "" && strings.Contains("=+-@", cell[:1]) && !number.MatchString(cell) {
						t.Errorf("%q has the cell %q", line, cell)
					}
				}
			}
		}
	})
}
