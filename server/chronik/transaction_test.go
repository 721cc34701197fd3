package main

import (
	"net/http"
	"os"
	"strings"
	"testing"
)

// Who has lost the answer to a request finds out where its records are.
func TestDescribeRequest(t *testing.T) {
	withNode(t)
	const order = `{"id":"order-17","produce":[{"topic":"t","value":"1"},{"topic":"t","value":"2"}]}`
	resp, err := http.Post(os.Getenv("CHRONIK_SERVER")+"/v1/transactions", "application/json", strings.NewReader(order))
	if err != nil || resp.StatusCode != http.StatusOK {
		t.Fatal(resp, err)
	}
	resp.Body.Close()
	got := must(t, "", "transaction", "describe", "order-17")
	for _, want := range []string{"state        CompleteCommit\n", "\nrequest      committed, 20", "TOPIC  PARTITION  OFFSET\nt      0          0\nt      0          1\n"} {
		if !strings.Contains(got, want) {
			t.Errorf("%q is missing in\n%s", want, got)
		}
	}
	if got := must(t, "", "transaction", "describe", "order-17", "-o", "json"); !strings.Contains(got, `"request":{"state":"committed"`) {
		t.Error(got)
	}
	if got := must(t, "", "transaction", "list", "--owner", "ANONYMOUS"); !strings.Contains(got, "order-17") {
		t.Error(got)
	}
	for _, command := range []string{"describe", "abort"} {
		if r := chronik(t, "", "transaction", command, "order-17", "--owner", "alice"); !strings.Contains(r.err, "unknown_transaction") {
			t.Errorf("%s: %+v", command, r)
		}
	}
	must(t, "", "transaction", "abort", "order-17") // nothing is open
	if r := chronik(t, "", "transaction", "describe", "order-18"); r.code != exitFailed || !strings.Contains(r.err, "unknown_transaction") {
		t.Errorf("%+v", r)
	}
}
