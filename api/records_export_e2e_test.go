package api_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/chroniklog/chronik/test/servertest"
)

func TestExportHasOnlyRecords(t *testing.T) {
	t.Parallel()
	n := servertest.Start(t)
	create(t, n, `{"name":"t","partitions":1,"configs":{"cleanup.policy":"compact"}}`)
	call(t, n, "POST /v1/topics/t/batches", []byte(`{"records":[{"key":"=a","json":{"n":-1}},{"key":"b","json":{"n":2}}]}`), asJSON).want(200)
	for _, path := range []string{
		"/v1/topics/t/records?", "/v1/topics/t/partitions/0/records?", "/v1/records?topics=t&", "/v1/topics/t/keys?",
		"/v1/topics/t/records?where=json.n<5&value=decoded&", signURL(t, n, `{"topic":"t"}`) + "&",
	} {
		if got := bad(t, n, "GET "+path+"format=records", nil).want(http.StatusOK).lines(); len(got) != 2 || *got[1].Key != "b" {
			t.Errorf("%s: %+v", path, got)
		}
		const want = "\ufeffoffset,key,n\n0,'=a,-1\n1,b,2\n"
		if got := bad(t, n, "GET "+path+"format=csv&bom&columns=offset,key,n", nil).want(http.StatusOK); string(got.body) != want {
			t.Errorf("%s: %q", path, got.body)
		}
	}
	if got := call(t, n, "GET /v1/topics/t/records?from=latest&format=records", nil).want(http.StatusOK); len(got.body) > 0 {
		t.Errorf("an empty range is %q", got.body)
	}
	got := call(t, n, "GET /v1/records?topics=t&from=latest", nil, header{"Accept", "text/csv"}).want(http.StatusOK)
	if !strings.HasPrefix(string(got.body), "topic,partition,") || strings.Count(string(got.body), "\n") != 1 || got.Header.Get("Log-Cursor") == "" {
		t.Errorf("an empty range is %q with %v", got.body, got.Header)
	}
	for _, query := range []string{"format=csv&follow", "format=records&follow", "columns=key", "format=records&bom", "format=csv&columns=a,a"} {
		bad(t, n, "GET /v1/topics/t/records?"+query, nil).problem(http.StatusBadRequest, "invalid_parameter")
	}
}
