package api_test

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/chroniklog/chronik/api"
	"github.com/chroniklog/chronik/server/queue"
	"github.com/chroniklog/chronik/test/servertest"
)

// interceptedQueues calls first once, when the first Receive has locked its records.
type interceptedQueues struct {
	api.Queues
	once  sync.Once
	first func(ctx context.Context)
}

func (o *interceptedQueues) Receive(ctx context.Context, q *queue.Queue, r queue.ReceiveRequest) ([]queue.Received, []error, error) {
	records, acks, err := o.Queues.Receive(ctx, q, r)
	o.once.Do(func() { o.first(ctx) })
	return records, acks, err
}

// A receive takes the fast path. If its worker is gone before the response, the job returns without counting a delivery.
func TestJobOfADisconnectedWorkerReturns(t *testing.T) {
	t.Parallel()
	worker, gone := make(chan *net.TCPConn, 1), make(chan struct{})
	intercepted := &interceptedQueues{first: func(ctx context.Context) {
		defer close(gone)
		if ctx.Value(http.ServerContextKey) != nil {
			t.Error("net/http serves the request")
		}
		c := <-worker
		_ = c.SetLinger(20) // Close waits until the node's socket has seen the end
		_ = c.Close()
	}}
	n := servertest.Start(t, servertest.WithAPIDeps(func(d *api.Deps) { intercepted.Queues, d.Queues = d.Queues, intercepted }))
	q := queueClient{t: t, n: n, name: "workers"}
	q.send("PUT", `{"topics":["jobs"],"lock_ms":600000}`).want(http.StatusCreated)
	produce(t, n, "jobs", "a")
	q.awaitCounts(queueCounts{Waiting: 1})

	c, err := net.Dial("tcp", strings.TrimPrefix(n.URL, "http://"))
	if err != nil {
		t.Fatal(err)
	}
	const body = `{"wait_ms":20000}`
	_, err = fmt.Fprintf(c, "POST /v1/queues/workers/receive HTTP/1.1\r\nHost: localhost\r\n"+
		"Content-Type: application/json\r\nContent-Length: %d\r\n\r\n%s", len(body), body)
	if err != nil {
		t.Fatal(err)
	}
	worker <- c.(*net.TCPConn)
	<-gone
	q.receive("a#1", `{"wait_ms":5000}`)
}
