package main

import (
	"fmt"
	"strings"
	"testing"
)

func TestProduceReadsOrdinaryFiles(t *testing.T) {
	withNode(t)
	for i, tt := range []struct {
		flags, in, stored string
		code              int
		message           string // empty: no warning
	}{
		{`-K \t`, "a\t\"x\\ty\"\nb\t2\n", `a="x\ty" b=2 `, exitOK, ""},
		{`-K \t`, "a\\tx\ty\nb\tc\\t2\n", "a=x\ty b\tc=2 ", exitOK, ""},
		{"-K :", "a 1\n", "=a 1 ", exitOK, "line 1 has no key"},
		{"--key-field .id", `{"id":1}` + "\n" + `{".id":2,"id":3}`, `1={"id":1} 2={".id":2,"id":3} `, exitOK, ""},
		{"--key-field ID", `{"id":1}`, `={"id":1} `, exitOK, `its fields are ["id"]`},
		{"--key-field id", "{}\n{}", "={} ={} ", exitOK, "2 records have no key"},
		{"", "hello, world\n\n", "=hello, world = ", exitOK, ""},
		{"", "a\r\n", "=a\r ", exitOK, "--input text"},
		{"--input raw", "[\r\n", "=[\r ", exitOK, ""},
		{"--input text", "a\r\n\r\nb", "=a = =b ", exitOK, ""},
		{"", "[\n1\n]\n", "=[ =1 =] ", exitOK, "--input json"},
		{"--input JSON --key-field id", "\ufeff[\r\n {\r\n  \"id\": 1.0\r\n },\r\n {\"id\": 2}\r\n]", `1.0={"id":1.0} 2={"id":2} `, exitOK, ""},
		{"--input json", "{\n}\n{}\n{x}\n{}", "={} ={} ", exitFailed, "document 3: not valid JSON"},
		{"--input json", "[1,2", "=1 ", exitFailed, "ends inside the array"},
		{"--input json", "[1,", "=1 ", exitFailed, "ends inside the array"},
		{"", "id;n\n1;2\n", "=id;n =1;2 ", exitOK, "--input csv"},
		{"--input csv --key-field id", "\ufeffid;n\r\n\r\n01;\"a\r\nb\"\r\n", `01={"id":"01","n":"a\nb"} `, exitOK, ""},
		{"--input csv --delimiter tab", "a,b\tc\n1\t2\n3\n", `={"a,b":"1","c":"2"} `, exitFailed, "line 3: the row has 1 of"},
		{"--input csv --key-field id", "id,n\n,a\n ,b\n", `={"id":"","n":"a"} ={"id":" ","n":"b"} `, exitOK, "is blank\nwarning: 2 records have no key"},
		{"--key-field id", `{"id":""}`, `={"id":""} `, exitOK, ""},
		{"--input csv --file x", "", "", exitUsage, "< FILE"},
		{"--input csv -K :", "", "", exitUsage, "use --key-field"},
		{"--delimiter tab", "", "", exitUsage, "requires --input csv"},
	} {
		topic := fmt.Sprint("t", i)
		got := chronik(t, tt.in, strings.Fields("produce "+topic+" "+tt.flags)...)
		if got.code != tt.code || !strings.Contains(got.err, tt.message) || tt.message == "" && strings.Contains(got.err, "warning") {
			t.Errorf("%s with %q: %+v", tt.flags, tt.in, got)
		}
		if stored := strings.ReplaceAll(chronik(t, "", "consume", topic, "-K", "=").out, "\n", " "); stored != tt.stored {
			t.Errorf("%s with %q stored %q, want %q", tt.flags, tt.in, stored, tt.stored)
		}
	}
}

func TestProduceWarnsAboutCSVHeaders(t *testing.T) {
	for line, want := range map[string]bool{
		",a,b": true, "id,Price ($)": true, "country,2023": true, `"","a: b"`: true, "#;_id;m [kg];;": true, "Name, Vorname;Ort, Land": true,
		"hello, world": false, "Dear Ada,": false, "run();": false, "1,5": false, "a=1,b=2": false, "10:00:00,123 INFO started": false,
		`{"a":1,"b":2}`: false, "[true,false]": false, `"a,b"`: false, "<p>a,b</p>": false,
	} {
		var warnings strings.Builder
		(&lineParser{warnings: &warnings}).checkFormat([]byte(line))
		if strings.Contains(warnings.String(), "--input csv") != want {
			t.Errorf("%s: the warning is %q", line, &warnings)
		}
	}
}

func TestCSVWithoutRowsWarns(t *testing.T) {
	withNode(t)
	for in, warns := range map[string]bool{"people.csv\n": true, "id,name1,Ada": true, "id,name\n1,Ada": false} {
		if got := chronik(t, in, "produce", "t", "--input", "csv"); got.code != exitOK || strings.Contains(got.err, "only a header row") != warns {
			t.Errorf("%q: %+v", in, got)
		}
	}
}

func TestNumberSearchInImportedCSV(t *testing.T) {
	withNode(t)
	const in = "id,zip\n1,10115\n2,10117\n"
	must(t, in, "produce", "strings", "--input", "csv")
	if got := chronik(t, "", "consume", "strings", "--where", "json.id == 2"); got.code != exitOK || got.out != "" ||
		!strings.Contains(got.err, `warning: strings/0 offset 1: json.id: the string "2"`) {
		t.Errorf("%+v", got)
	}
	must(t, in, "produce", "typed", "--input", "csv", "--infer-types", "--string-columns", "zip")
	if got := chronik(t, "", "consume", "typed", "--where", "json.id == 2"); got.out != `{"id":2,"zip":"10117"}`+"\n" || got.err != "" {
		t.Errorf("%+v", got)
	}
}

func TestConsumeAsCSV(t *testing.T) {
	withNode(t)
	must(t, "id,note\n1,=1+1\n2,\"a,b\"\n", "produce", "t", "--input", "csv", "--key-field", "id")
	const want = "offset,key,note\n0,1,'=1+1\n1,2,\"a,b\"\n"
	for _, flags := range []string{"", "--decode", "--where true", "--group g"} {
		if got := must(t, "", strings.Fields("consume t -o csv --columns offset,key,note "+flags)...); got != want {
			t.Errorf("%s: %q", flags, got)
		}
	}
	if got := chronik(t, "", "consume", "t", "-o", "csv", "--columns", "id,prise"); got.code != exitOK ||
		!strings.Contains(got.err, `warning: no record has a JSON field for the column "prise"`) {
		t.Errorf("%+v", got)
	}
	for _, flag := range []string{"-K:", "--exact", "--delimiter=;"} {
		refused(t, "cannot be used with --output csv", "consume", "t", "-o", "csv", flag)
	}
	refused(t, "requires --output csv", "consume", "t", "--columns", "key")
	refused(t, "--output must be one of", "topic", "list", "-o", "csv")
}

func TestProduceWarnsOfMixedColumns(t *testing.T) {
	withNode(t)
	for _, flags := range []string{"--key-field id", "--key k --expect-key-offset=-1"} {
		got := chronik(t, "id;price\nTRUE;1.234\nb;12,50\n", strings.Fields("produce t --input csv --infer-types "+flags)...)
		if got.code != exitOK || !strings.Contains(got.err, `warning: both numbers and strings were stored in the column "price"`) {
			t.Errorf("%s: %+v", flags, got)
		}
	}
	if got := must(t, "", "consume", "t", "-K", " "); !strings.Contains(got, `TRUE {"id":"TRUE"`) {
		t.Errorf("the records are %q", got)
	}
}
