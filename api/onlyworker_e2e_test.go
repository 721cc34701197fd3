package api_test

import (
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server/config"
	"github.com/chroniklog/chronik/test/servertest"
	"github.com/chroniklog/chronik/test/wait"
)

// A poll that finds only a transaction marker commits the offset after it, and then
// waits. That commit is not another worker's acknowledgement of the next record.
func TestOnlyWorkerIsNotToldAcknowledged(t *testing.T) {
	n := servertest.Start(t, servertest.Unchecked(), servertest.WithConfig(func(c *config.Config) { c.GroupInitialDelay = time.Millisecond }))
	type page struct{ Member, Ack string }
	order := func() {
		if status, a := transact(t, n, `{"produce":[{"topic":"orders","value":"o"}]}`); status != http.StatusOK {
			t.Fatalf("order: %d %+v", status, a)
		}
	}
	acknowledge := func(ack string) string {
		status, a := transact(t, n, fmt.Sprintf(`{"produce":[{"topic":"paid","value":"p"}],"commit":{"ack":%q}}`, ack))
		return fmt.Sprint(status, a.Code)
	}
	order()
	var first, second page
	post(t, n, "/v1/groups/movers/poll", `{"topics":["orders"],"limit":1,"wait_ms":20000}`, &first)
	if got := acknowledge(first.Ack); got != "200" {
		t.Fatalf("first ack: %s", got)
	}
	polled := make(chan struct{})
	go func() {
		defer close(polled)
		post(t, n, "/v1/groups/movers/poll", fmt.Sprintf(`{"topics":["orders"],"limit":1,"wait_ms":20000,"member":%q}`, first.Member), &second)
	}()
	wait.Until(t, "the poll has committed the offset after the marker", func() bool {
		return get[struct{ Offsets []struct{ Offset int64 } }](t, n, "/v1/groups/movers/offsets").Offsets[0].Offset == 2
	})
	order()
	<-polled
	if got := acknowledge(second.Ack); got != "200" {
		t.Errorf("second ack: %s, want 200", got)
	}
	if got := acknowledge(second.Ack); got != "409acknowledged" {
		t.Errorf("second ack again: %s, want 409 acknowledged", got)
	}
}
