package servertest

import (
	"fmt"
	"net/http"
	"slices"
	"testing"

	"github.com/chroniklog/chronik/server/queue"
	"github.com/chroniklog/chronik/test/wait"
)

const httpQueueJSON = "Content-Type: application/json"

// Each request can go to another node, and the status never counts an unavailable partition as empty.
//
//test:quick
func TestHTTPQueueInACluster(t *testing.T) {
	parallel(t)
	c := StartCluster(t, 3)
	first, second, third := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	create(t, first, `{"name":"jobs","partitions":3,"replication_factor":1}`)
	for p := range 3 {
		call(t, first, fmt.Sprintf("POST /v1/topics/jobs/records?partition=%d", p), "job").want(t, http.StatusCreated)
	}
	call(t, first, "PUT /v1/queues/workers", `{"topics":["jobs"],"lock_ms":600000}`, httpQueueJSON).want(t, http.StatusCreated)
	receipts := map[int32]string{}
	for range 3 {
		var page struct {
			Records []struct {
				Partition int32
				Receipt   string
			}
		}
		call(t, second, "POST /v1/queues/workers/receive", `{"wait_ms":20000}`, httpQueueJSON).want(t, http.StatusOK).decode(t, &page)
		for _, r := range page.Records {
			receipts[r.Partition] = r.Receipt
		}
	}
	if len(receipts) != 3 {
		t.Fatalf("received %v", receipts)
	}
	lost := int32(slices.IndexFunc(partitions(t, first, "jobs"), func(p partitionView) bool { return p.Leader == 3 }))
	accept := fmt.Sprintf(`{"accept":[%q]}`, receipts[(lost+1)%3])
	call(t, third, "POST /v1/queues/workers/ack", accept, httpQueueJSON).want(t, http.StatusOK)

	c.Stop(third)
	type status struct {
		Waiting, Locked int64
		Incomplete      bool
		Partitions      []struct {
			Locked      *int64
			Unavailable bool
		}
	}
	wait.UntilState(t, "an incomplete status", func() (bool, any) {
		var q status
		call(t, first, "GET /v1/queues/workers", "").want(t, http.StatusOK).decode(t, &q)
		p := q.Partitions[lost]
		return q.Incomplete && q.Waiting == 0 && q.Locked == 1 && p.Unavailable && p.Locked == nil, q
	})
	var list struct{ Queues []status }
	if call(t, second, "GET /v1/queues", "").want(t, http.StatusOK).decode(t, &list); !list.Queues[0].Incomplete {
		t.Errorf("the list has %+v", list.Queues)
	}
}

func TestHTTPWorkerSetsTheTopicsOfAnEmptyShareGroup(t *testing.T) {
	parallel(t)
	n := Start(t)
	catalogMustPut(t, n, "q", func(s *queue.Settings) { *s = queue.KafkaDefaults() })
	call(t, n, "POST /v1/queues/q/receive", `{"topics":["jobs"]}`, httpQueueJSON).want(t, http.StatusOK)
	call(t, n, "POST /v1/queues/q/receive", `{"topics":["other"]}`, httpQueueJSON).want(t, http.StatusBadRequest)
	if q, _ := n.Node().Queues().Lookup("q"); !slices.Equal(q.Settings.Topics, []string{"jobs"}) || !q.Settings.From.Latest {
		t.Errorf("settings %+v, want Kafka's defaults with the topic jobs", q.Settings)
	}
}
