package servertest

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/queue"
	"github.com/chroniklog/chronik/test/long"
)

// Both nodes still reach the controller, so no leader moves.
func TestReadsDoNotLookEmptyBehindACutLink(t *testing.T) {
	long.Only(t)
	parallel(t)
	network := new(Network)
	c := startServiceCluster(t, WithNetwork(network), WithLongSession())
	controller := c.Nodes[0].Broker.Cluster().Controller
	near, far := controller%3+1, (controller+1)%3+1
	_, err := c.Nodes[0].Broker.CreateTopic(t.Context(), server.TopicSpec{Name: "split", Assignment: [][]server.NodeID{{near}, {far}}})
	c.must(err)
	c.configure(catalogTopics("split"))
	c.expect(c.receive(int(near), queue.ReceiveRequest{}), "")
	n := c.Nodes[near-1]
	network.CutOneWay(n, c.Nodes[far-1])
	call(t, c.Nodes[far-1], "POST /v1/topics/split/records?partition=1", "job").want(t, http.StatusCreated)

	for name, result := range map[string]func() (int, string){
		"receive":         inBackground(t, n, "POST /v1/queues/q/receive", `{"wait_ms":0}`, jsonType),
		"waiting receive": inBackground(t, n, "POST /v1/queues/q/receive", `{"wait_ms":500}`, jsonType),
		"page":            inBackground(t, n, "GET /v1/topics/split/records?from=earliest", ""),
		"search":          inBackground(t, n, "GET /v1/topics/split/records?where=true", ""),
		"stream":          inBackground(t, n, "GET /v1/topics/split/records?from=earliest&format=sse", ""),
	} {
		if status, body := result(); !strings.Contains(body, `"retryable":true`) {
			t.Errorf("%s: %d %s", name, status, body)
		}
	}
	if body := call(t, n, "GET /v1/queues/q", "").want(t, http.StatusOK).body; !strings.Contains(string(body), `"incomplete":true`) {
		t.Errorf("the queue's counts look complete: %s", body)
	}
	network.Mend()
	c.expect(c.receive(int(near), queue.ReceiveRequest{Wait: time.Minute}), "split/1@0")
}
