package api_test

import (
	"bufio"
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/chroniklog/chronik/server/config"
	"github.com/chroniklog/chronik/test/jsontest"
	"github.com/chroniklog/chronik/test/servertest"
)

func TestReformattedRetryIsDuplicate(t *testing.T) {
	t.Parallel()
	n := servertest.Start(t)
	const (
		record = `"headers": [{"name": "h", "value": "é"}], "json": {"to": "Zo\u00eb", "at": 1.50}}`
		order  = `{"id": "order-17", "produce": [{"topic": "mail", ` + record + `]}`
	)
	if status, a := transact(t, n, order); status != http.StatusOK || a.Duplicate {
		t.Fatalf("%d %+v", status, a)
	}
	for i := range 5 {
		retry := jsontest.Reformat(fmt.Sprint(i), []byte(order))
		if status, a := transact(t, n, string(retry)); status != http.StatusOK || !a.Duplicate {
			t.Errorf("%s: %d %+v", retry, status, a)
		}
		// The client reformats all but the nested value.
		batch := `{"records": [{` + strings.ReplaceAll(record, " ", strings.Repeat(" ", i)) + `]}`
		var got struct{ Results []produced }
		call(t, n, "POST /v1/topics/copy/batches", []byte(batch), asJSON, header{"Idempotency-Key", "k"}).want(http.StatusOK).decode(&got)
		if len(got.Results) != 1 || got.Results[0].Duplicate != (i > 0) {
			t.Errorf("batch %d: %+v", i, got)
		}
	}
	for _, topic := range []string{"mail", "copy"} {
		got := get[valuesPage](t, n, "/v1/topics/"+topic+"/records?from=earliest").Records
		if len(got) != 1 || got[0].Value != `{"to":"Zo\u00eb","at":1.50}` {
			t.Errorf("%s has %+v", topic, got)
		}
	}
	bad(t, n, "POST /v1/transactions", []byte(`{"produce":[{"topic":xmail","value":"v"}]}`), asJSON).problem(http.StatusBadRequest, "invalid_json")
}

func TestTransactionHasTheBodyLimitOfBatches(t *testing.T) {
	t.Parallel()
	const limit = 2 << 20
	n := servertest.Start(t, servertest.WithConfig(func(c *config.Config) { c.MaxBatchBytes = limit }))
	value := strings.Repeat("v", 600<<10)
	body := fmt.Sprintf(`{"produce":[{"topic":"a","value":%q},{"topic":"b","value":%q}]}`, value, value)
	body += strings.Repeat(" ", limit-len(body))
	if status, _ := transact(t, n, body); status != http.StatusOK {
		t.Errorf("a body at the limit: %d", status)
	}
	// No body is sent: writing it would race with the rejection, which closes the connection.
	conn, err := net.Dial("tcp", strings.TrimPrefix(n.URL, "http://"))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	fmt.Fprintf(conn, "POST /v1/transactions HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\n"+
		"Expect: 100-continue\r\nContent-Length: %d\r\n\r\n", limit+1)
	if resp, err := http.ReadResponse(bufio.NewReader(conn), nil); err != nil || resp.StatusCode != http.StatusRequestEntityTooLarge {
		t.Errorf("a body above the limit: %+v, %v", resp, err)
	}
	for _, topic := range []string{"a", "b"} {
		if got := get[valuesPage](t, n, "/v1/topics/"+topic+"/records?from=earliest").Records; len(got) != 1 || got[0].Value != value {
			t.Errorf("%s has %d records", topic, len(got))
		}
	}
}
