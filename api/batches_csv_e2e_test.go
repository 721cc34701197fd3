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
