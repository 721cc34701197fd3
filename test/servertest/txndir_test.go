package servertest

import (
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chroniklog/chronik/server/config"
	"github.com/chroniklog/chronik/test/wait"
)

// openTxns starts a node on the directory of testdata/make-txndir, later by so much
// than when it was made.
func openTxns(t *testing.T, later func(made time.Time) time.Time) *Node {
	t.Helper()
	dir := TempDir(t)
	unpack(t, "testdata/txndir-v1.tar.gz", dir)
	text, err := os.ReadFile(filepath.Join(dir, "made"))
	if err != nil {
		t.Fatal(err)
	}
	made, err := time.Parse(time.RFC3339, strings.TrimSpace(string(text)))
	if err != nil {
		t.Fatal(err)
	}
	return Start(t, WithClock(clockFrom(later(made))), WithConfig(func(c *config.Config) { c.DataDir = filepath.Join(dir, "data") }))
}

// orderOne is the request that testdata/make-txndir has sent.
const orderOne = `{"id":"order-1","produce":[{"topic":"paid","partition":0,"value":"order 1"},{"topic":"mail","value":"order 1"}],
	"commit":{"group":"shop","offsets":[{"topic":"orders","partition":0,"offset":1}]}}`

// expectValues reads the committed records of a partition, and all that are there.
func expectValues(t *testing.T, n *Node, topic string, p int, committed, all []string) {
	t.Helper()
	if got := values(t, n, topic, p, ""); !slices.Equal(got, committed) {
		t.Errorf("%s/%d has committed %q, want %q", topic, p, got, committed)
	}
	if got := values(t, n, topic, p, "&isolation=read_uncommitted"); !slices.Equal(got, all) {
		t.Errorf("%s/%d has %q, want %q", topic, p, got, all)
	}
}

// Transactions that an earlier binary has left are what they were: committed, aborted,
// or open until their producer returns. A request is still known by its id.
func TestOpensTransactions(t *testing.T) {
	parallel(t)
	var made time.Time // the node's clock goes on from there, a client's has to
	n := openTxns(t, func(at time.Time) time.Time { made = at; return at })
	orders := []string{"order 1", "order 2"}
	for range 2 {
		expectValues(t, n, "paid", 0, orders, []string{"order 1", "aborted", "order 2"})
		expectValues(t, n, "mail", 0, orders, []string{"order 1", "aborted", "order 2", "open"})
		expectValues(t, n, "paid", 1, []string{}, []string{"open", "behind"})
		if got := committed(t, n, "shop"); got != "[2]" {
			t.Errorf("shop has committed %s", got)
		}
		var again struct {
			Duplicate bool
			Records   []struct{ Offset int64 }
		}
		call(t, n, "POST /v1/transactions", orderOne, jsonType, verbatim).want(t, http.StatusOK).decode(t, &again)
		if !again.Duplicate || len(again.Records) != 2 || again.Records[0].Offset != 0 {
			t.Errorf("the repeated request is answered %+v", again)
		}
		call(t, n, "POST /v1/transactions", strings.Replace(orderOne, "order 1", "order 7", 1), jsonType, verbatim).
			want(t, http.StatusUnprocessableEntity)
		n.Restart()
	}
	ledger := kafkaClient(t, []*Node{n}, kgo.TransactionalID("ledger"))
	order := func(p int32) *kgo.Record {
		return &kgo.Record{Topic: "paid", Partition: p, Value: []byte("order 3"), Timestamp: made}
	}
	if err := transactRecords(t.Context(), ledger, kgo.TryCommit, order(0), order(1)); err != nil {
		t.Fatal(err)
	}
	if got := settled(t, n, "paid", 1); !slices.Equal(got, []string{"behind", "order 3"}) {
		t.Errorf("once the producer is back, readers see %q", got)
	}
	if got := settled(t, n, "mail", 0); !slices.Equal(got, orders) {
		t.Errorf("once the producer is back, readers of mail see %q", got)
	}
	if a := call(t, n, "GET /v1/groups/audit/offsets", ""); a.StatusCode != http.StatusNotFound {
		t.Errorf("audit has offsets of an aborted transaction: %s %s", a.Status, a.body)
	}
}

// Years later, the open transaction is aborted by itself, and transactions go on.
//
//test:race
func TestOpensTransactionsYearsLater(t *testing.T) {
	parallel(t)
	n := openTxns(t, func(made time.Time) time.Time { return made.AddDate(7, 3, 4) })
	// A coordinator that takes over leaves every producer ten seconds to come back.
	wait.Until(t, "a record in paid/1", func() bool { return len(values(t, n, "paid", 1, "")) > 0 })
	if got := settled(t, n, "paid", 1); !slices.Equal(got, []string{"behind"}) {
		t.Errorf("readers see %q", got)
	}
	for _, id := range []string{"billing", "ledger"} {
		if err := transact(t.Context(), kafkaClient(t, []*Node{n}, kgo.TransactionalID(id)), "paid", id, 2, kgo.TryCommit); err != nil {
			t.Errorf("%s: %v", id, err)
		}
	}
	if got := settled(t, n, "paid", 0); !slices.Equal(got, []string{"order 1", "order 2", "billing", "ledger"}) {
		t.Errorf("readers see %q", got)
	}
}
