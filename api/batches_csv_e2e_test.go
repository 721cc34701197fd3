package api_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/chroniklog/chronik/test/servertest"
)

func postCSV(t *testing.T, n *servertest.Node, query, body string, headers ...header) answer {
	t.Helper()
	return bad(t, n, "POST /v1/topics/t/batches"+query, []byte(body), append(headers, header{"Content-Type", "text/csv; charset=utf-8"})...)
}

func TestCorrectedCSVStoresEachRowOnce(t *testing.T) {
	t.Parallel()
	n := servertest.Start(t)
	const start, query = "\ufeffid;note\r\n007;\"a\r\nb\"\r\n;\r\n", "?key_field=id"
	key := header{"Idempotency-Key", "import"}
	wantInBody(t, postCSV(t, n, query, start+"8\r\n9;\r\n", key).want(http.StatusBadRequest), `"line":5`, `"written":1`)
	wantInBody(t, postCSV(t, n, query, start+"8;1,5\r\n9;", key).want(http.StatusOK), `"written":3`)
	postCSV(t, n, query, gzipText("id,note\n007,\"a\nb\"\n8,\"1,5\"\n9,\n"), key, header{"Content-Encoding", "gzip"}).want(http.StatusOK)
	postCSV(t, n, query, start+"8;other\r\n9;", key).want(http.StatusUnprocessableEntity)
	var stored struct{ Records []struct{ Key, Value string } }
	call(t, n, "GET /v1/topics/t/records", nil).decode(&stored)
	const want = `[{007 {"id":"007","note":"a\nb"}} {8 {"id":"8","note":"1,5"}} {9 {"id":"9","note":""}}]`
	if got := fmt.Sprint(stored.Records); got != want {
		t.Error(got)
	}
}

func TestCSVOptionsAndLimits(t *testing.T) {
	t.Parallel()
	n := servertest.Start(t)
	for _, tt := range []struct {
		query, body string
		status      int
		want        string
	}{
		{"", "", http.StatusBadRequest, "the CSV is empty"},
		{"", "a,b\n", http.StatusOK, `"written":0`},
		{"?key_field=ID", "id\n1\n", http.StatusBadRequest, "is not a column"},
		{"", "a;b,c\n1;2\n", http.StatusBadRequest, "set the delimiter"},
		{"?delimiter=semicolon", "a;b,c\n1;2\n", http.StatusOK, `"written":1`},
		{"?delimiter=x", "a\n1\n", http.StatusBadRequest, `"parameter":"delimiter"`},
		{"", "a\n" + strings.Repeat("x", 900<<10), http.StatusOK, `"written":1`},
		{"", "a\n\"" + strings.Repeat("x\n", 1<<20), http.StatusRequestEntityTooLarge, "quote that is not closed"},
	} {
		wantInBody(t, postCSV(t, n, tt.query, tt.body).want(tt.status), tt.want)
	}
}

func TestCSVWithoutHeaderIsRejected(t *testing.T) {
	t.Parallel()
	n := servertest.Start(t)
	post := func(params string) answer {
		return bad(t, n, "POST /v1/topics/t/batches", []byte("1,Ada\n2,Grace\n"), header{"Content-Type", "text/csv;" + params})
	}
	for _, params := range []string{"header=absent", ` charset=utf-8; Header="Absent"`, "header=false", "header=absent; x"} {
		post(params).problem(http.StatusBadRequest, "invalid_parameter")
	}
	post("header=Present").want(http.StatusOK)
	if got := firstPage(t, n, "t"); len(got) != 1 {
		t.Errorf("%d records", len(got))
	}
}

func TestBlankCSVCellIsNoKey(t *testing.T) {
	t.Parallel()
	n := servertest.Start(t)
	const body = "id,n\n1,Ada\n,Bob\n \t,Cy\n"
	wantInBody(t, postCSV(t, n, "?key_field=id", body).want(http.StatusOK), `"written":3`, `"missing_keys":2`)
	if got := firstPage(t, n, "t"); got[0].Key == nil || got[1].Key != nil || got[2].Key != nil {
		t.Errorf("%+v", got)
	}
	call(t, n, "PUT /v1/topics/c", []byte(`{"configs":{"cleanup.policy":"compact"}}`), asJSON).want(http.StatusCreated)
	rejected := bad(t, n, "POST /v1/topics/c/batches?key_field=id", []byte(body), header{"Content-Type", "text/csv"})
	wantInBody(t, rejected.want(http.StatusBadRequest), "is blank", `"line":3`, `"failed":2`)
}

func TestCSVWithSchemas(t *testing.T) {
	t.Parallel()
	n := servertest.Start(t)
	for subject, schema := range map[string]string{
		"t-value": `{"type":"record","name":"Sale","fields":[{"name":"id","type":"string"},` +
			`{"name":"size","type":{"type":"enum","name":"Size","symbols":["S","L"]}}]}`,
		"t-key": `"string"`,
	} {
		bad(t, n, "POST /registry/subjects/"+subject+"/versions", fmt.Appendf(nil, `{"schema":%q}`, schema), asJSON).want(http.StatusOK)
	}
	const query, start = "?schema=latest&key_schema=latest&key_field=id", "id;size\r\n07;L\r\n\r\n"
	wantInBody(t, postCSV(t, n, query, start+"8;XL\r\n").want(http.StatusUnprocessableEntity), `"line":4`, `"written":0`)
	wantInBody(t, postCSV(t, n, query, start+"8\r\n").want(http.StatusBadRequest), `"line":4`, `"written":0`)
	wantInBody(t, postCSV(t, n, query, start+";S\r\n").want(http.StatusOK), `"missing_keys":1`)
	got := firstPage(t, n, "t")
	if len(got) != 2 || got[1].record(t).Key != nil {
		t.Fatalf("%+v", got)
	}
	if r := got[0].record(t); string(r.Key[5:]) != "\x0407" || string(r.Value[5:]) != "\x0407\x02" {
		t.Errorf("%q: %q", r.Key, r.Value)
	}
}

func TestUploadNamesTheMistakeOfCurl(t *testing.T) {
	t.Parallel()
	n := servertest.Start(t)
	const breaks, at, curl = "curl -d removes them", "put @ before its name", "curl/8.5.0"
	for _, tt := range []struct {
		mediaType, query, agent, body string
		status                        int
		want                          string
	}{
		{"text/csv", "", "", "id,name1,Ada2,Grace", 200, breaks},
		{"text/csv", "", "", "my people.csv", 200, at},
		{"text/csv", "", "", "id,name\n", 200, "only a header row"},
		{"text/csv", "", "", "id,name\n1,Ada", 200, ""},
		{"text/csv", "?key_field=id", "", "people.csv", 400, at},
		{"text/csv", "", "", "id,a,b1,x,y2,x,z", 400, breaks},
		{"text/csv", "", "", strings.Repeat("1,Ada", 20_000), 413, breaks},
		{"text/plain", "", curl, "onetwo", 200, breaks},
		{"text/plain", "", curl, "one\n", 200, ""},
		{"text/plain", "", "", "one", 200, ""},
		{"text/plain", "", "", "logs/app.log", 200, at},
		{"text/plain", "", "", "", 200, "the body has none"},
		{ndjson, "", curl, `{"value":"a"}{"value":"b"}`, 400, breaks},
		{ndjson, "", curl, "records.ndjson", 400, at},
		{ndjson, "?format=value", curl, `{"a":1}{"a":2}`, 200, ""},
		{"application/json", "", curl, "records.json", 400, at},
		{"application/json", "?format=value", curl, "events.json", 400, at},
		{"application/json", "?format=value", curl, "[]", 200, ""},
	} {
		got := bad(t, n, "POST /v1/topics/t/batches"+tt.query, []byte(tt.body), header{"Content-Type", tt.mediaType}, header{"User-Agent", tt.agent})
		switch got.want(tt.status); {
		case tt.status != http.StatusOK:
			wantInBody(t, got, tt.want)
		case tt.want == "":
			got.wantWarnings()
		default:
			got.wantWarnings(tt.want)
		}
	}
	if got := postCSV(t, n, "", "people.csv", header{"Accept", ndjson}).want(http.StatusOK); !strings.Contains(got.Header.Get("Log-Warning"), at) {
		t.Errorf("the headers are %v", got.Header)
	}
}

func TestCSVWithInferredTypes(t *testing.T) {
	t.Parallel()
	n := servertest.Start(t)
	const body = "id,zip,paid,note\n2,10115,TRUE,\n"
	postCSV(t, n, "?string_columns=zip", body).problem(http.StatusBadRequest, "invalid_parameter")
	postCSV(t, n, "?infer_types=maybe", body).problem(http.StatusBadRequest, "invalid_parameter")
	wantInBody(t, postCSV(t, n, "?infer_types&string_columns=zap", body).want(http.StatusBadRequest), "is not a column")
	postCSV(t, n, "?infer_types=true&string_columns=zip&key_field=id", body).want(http.StatusOK)
	if got := firstPage(t, n, "t"); len(got) != 1 || *got[0].Key != "2" || *got[0].Value != `{"id":2,"zip":"10115","paid":true,"note":null}` {
		t.Errorf("%q", values(got))
	}
}

func TestSearchReportsAMismatchOfTypes(t *testing.T) {
	t.Parallel()
	n := servertest.Start(t)
	postCSV(t, n, "", "id\n1\n2\n3\n").want(http.StatusOK)
	const search, want = "GET /v1/topics/t/records?where=json.id==2", "t/0 offset 1: json.id: the string"
	call(t, n, search, nil).wantWarnings(want).wantFields("[]", "records")
	call(t, n, search+"||json.id=='2'", nil).wantWarnings()
	wantInBody(t, call(t, n, search+"&format=ndjson", nil), `"failed":0,"type_mismatch":"`+want)
	if got := call(t, n, search+"&format=value", nil); !strings.HasPrefix(got.Header.Get("Log-Warning"), want) {
		t.Errorf("the headers are %v", got.Header)
	}
	bad(t, n, "GET "+signURL(t, n, `{"topic":"t","where":"json.id == 2"}`), nil).wantWarnings() // it would describe a hidden record
}

func TestInferenceWarnsOfMixedColumnsAndKeepsKeys(t *testing.T) {
	t.Parallel()
	n := servertest.Start(t)
	const query, want = "?infer_types=true&key_field=id", "import again with string_columns"
	const body = "id;price\nTRUE;1.234\nfalse;12,50\n"
	postCSV(t, n, query, body).want(http.StatusOK).wantWarnings(want)
	if got := firstPage(t, n, "t"); len(got) != 2 || *got[0].Key != "TRUE" || *got[1].Key != "false" {
		t.Errorf("%+v", got)
	}
	postCSV(t, n, query+"&string_columns=price", body).want(http.StatusOK).wantWarnings()
	for _, rows := range []int{0, 20000} {
		got := postCSV(t, n, query, body+strings.Repeat("a;1\n", rows), header{"Accept", ndjson}).want(http.StatusOK)
		if !strings.Contains(got.Header.Get("Log-Warning")+got.Trailer.Get("Log-Warning"), want) {
			t.Errorf("%d rows: the headers are %v, and the trailers %v", rows, got.Header, got.Trailer)
		}
	}
}
