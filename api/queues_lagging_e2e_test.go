package api_test

import (
	"context"
	"net/http"
	"sync/atomic"
	"testing"

	"github.com/chroniklog/chronik/api"
	"github.com/chroniklog/chronik/server/queue"
	"github.com/chroniklog/chronik/test/servertest"
)

// laggingQueues returns an old definition, as a node that is behind does until it catches up.
type laggingQueues struct {
	api.Queues
	old atomic.Pointer[queue.Queue]
}

func (l *laggingQueues) Get(ctx context.Context, name string) (*queue.Queue, error) {
	if q := l.old.Load(); q != nil {
		return q, nil
	}
	return l.Queues.Get(ctx, name)
}

func TestQueueRequestsAtALaggingNode(t *testing.T) {
	t.Parallel()
	lagging := new(laggingQueues)
	n := servertest.Start(t, servertest.WithAPIDeps(func(d *api.Deps) { lagging.Queues, d.Queues = d.Queues, lagging }))
	call(t, n, "POST /v1/topics/added/records", []byte("a")).want(http.StatusCreated)
	for _, name := range []string{"extended", "recreated"} {
		lagging.old.Store(nil)
		q := queueClient{t: t, n: n, name: name}
		q.send("PUT", `{"topics":["first"]}`).want(http.StatusCreated)
		old, _ := n.Node().Queues().Lookup(name)
		if name == "recreated" {
			q.send("DELETE", "").want(http.StatusNoContent)
		}
		q.send("PUT", `{"topics":["first","added"],"lock_ms":3600000}`)
		receipt := q.receive("a#1", `{"wait_ms":20000}`).Records[0].Receipt

		lagging.old.Store(old)
		q.ack("ok", `{"reject":[{"receipt":%q}]}`, receipt)
		q.send("POST /redrive", "").wantFields("1", "redriven")
		receipt = q.receive("a#1", `{"topics":["first","added"],"wait_ms":20000}`).Records[0].Receipt
		q.receive("", `{"accept":[%q]}`, receipt)
		q.send("DELETE", "").want(http.StatusNoContent)
		q.headers = []header{{"If-None-Match", "*"}}
		q.send("PUT", `{"topics":["first"]}`).want(http.StatusCreated)
	}
}
