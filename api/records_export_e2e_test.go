package api_test

import (
	"errors"
	"io"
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
	got = call(t, n, "GET /v1/topics/t/records?format=csv&columns=n,prise", nil).want(http.StatusOK)
	if !strings.Contains(got.Header.Get("Log-Warning"), `the column "prise"`) {
		t.Errorf("the headers for an unknown column are %v", got.Header)
	}
	for _, query := range []string{"format=csv&follow", "format=records&follow", "columns=key", "format=records&bom", "format=csv&columns=a,a"} {
		bad(t, n, "GET /v1/topics/t/records?"+query, nil).problem(http.StatusBadRequest, "invalid_parameter")
	}
}

// The cursor of a wide read moves past deleted records and only reports them, but an export must fail.
func TestExportFromAWideCursorFailsAfterATrim(t *testing.T) {
	n := servertest.Start(t, servertest.Unchecked())
	create(t, n, `{"name":"t","partitions":257}`)
	writeLate(t, n)
	next := func() string {
		return "/v1/topics/t/records?cursor=" + find(t, n, "/v1/topics/t/records", "limit=5").Cursor + "&format="
	}
	short := next()
	trim(t, n, 1, 1)
	for _, format := range []string{"csv", "records"} {
		call(t, n, "GET "+short+format, nil).problem(http.StatusGone, "offset_trimmed")
		bad(t, n, "GET "+short+format+"&clamp=true", nil).want(http.StatusOK)
	}

	writeLines(t, n, 100, func(int) string { return `"partition":0,"value":"` + strings.Repeat("x", 10000) + `"` })
	long := next()
	trim(t, n, 1, 20)
	resp, err := http.Get(n.URL + long + "csv")
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if _, err := io.Copy(io.Discard, resp.Body); resp.StatusCode != http.StatusOK || !errors.Is(err, io.ErrUnexpectedEOF) {
		t.Errorf("a long export has the status %d and ends with %v", resp.StatusCode, err)
	}
}
