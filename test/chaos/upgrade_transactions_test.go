package chaos

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/chroniklog/chronik/test/internal/httpcall"
)

// While a cluster is upgraded, the nodes that know transactions refuse them and say
// why. Once the last one does, they move what was written all the time.
func TestUpgradeToTransactions(t *testing.T) {
	old := startOld(t, firstRelease)
	ctx, c := old.ctx, old.cluster
	o := newOrders(t, c, seedFromEnv(t))
	watched, taken := begin(t, o.Watch), begin(t, o.Take)
	for i, m := range c.Members {
		old.renew(m, ordersTopics()...)
		for _, upgraded := range c.Members[:i+1] {
			if i == len(c.Members)-1 {
				break
			}
			status, said := tryTransaction(ctx, t, upgraded)
			if status != http.StatusServiceUnavailable || !strings.Contains(said, "every node of the cluster is upgraded") ||
				!strings.Contains(said, `"not_applied"`) {
				t.Errorf("%d nodes are new, and node %d answers a transaction with %d %s", i+1, upgraded.ID, status, said)
			}
		}
	}
	began := time.Now()
	err := Await(ctx, func() error {
		if status, said := tryTransaction(ctx, t, c.Members[0]); status != http.StatusOK {
			return fmt.Errorf("all nodes are new, and a transaction is answered %d %s", status, said)
		}
		return nil
	})
	if err != nil {
		t.Fatalf("%v\n%s", err, c.Logs())
	}
	t.Logf("transactions began %v after the last node was in sync", time.Since(began))
	expectMoved(t, c, o, taken, begin(t, o.Move), watched)
}

// tryTransaction sends one that writes to a topic that nobody reads.
func tryTransaction(ctx context.Context, t *testing.T, m *Member) (status int, said string) {
	t.Helper()
	defer http.DefaultClient.CloseIdleConnections()
	body := strings.NewReader(`{"id":"first","produce":[{"topic":"` + scrapsTopic + `","value":"first"}]}`)
	resp, text, err := httpcall.Do(http.DefaultClient, httpcall.New(ctx, "POST "+m.URL+"/v1/transactions", body, httpcall.JSON))
	if err != nil {
		t.Fatal(err)
	}
	return resp.StatusCode, string(text)
}
