package servertest

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"testing"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/test/wait"
)

// Partition 0 lacks an in-sync replica while the second line arrives, and has it again for the third.
func TestRetriedUploadKeepsTheOrderOfAKey(t *testing.T) {
	parallel(t)
	c := StartCluster(t, 3, Unchecked(), NoSync())
	leader, topics := c.Nodes[0], []string{"local", "forwarded"}
	for _, topic := range topics {
		_, err := leader.Broker.CreateTopic(t.Context(), server.TopicSpec{
			Name: topic, Assignment: [][]server.NodeID{{1, 3}, {1, 2}}, Configs: map[string]string{"min.insync.replicas": "1"},
		})
		leader.must(err)
	}
	c.Stop(c.Nodes[2])
	for i, topic := range topics {
		wait.Until(t, "node 3 leaves the ISR", func() bool {
			info, err := leader.Broker.PartitionState(topic, 0)
			return err == nil && len(info.ISR) == 1
		})
		n := c.Nodes[i]
		var lines []string
		for _, value := range []string{"created", "paid", "shipped"} {
			lines = append(lines, fmt.Sprintf(`{"partition":0,"key":"order","value":%q}`, value))
		}
		lines = append(lines, `{"partition":1,"value":"unrelated"}`)

		body, send := io.Pipe()
		defer send.Close()
		go fmt.Fprintln(send, lines[0])
		req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, n.URL+"/v1/topics/"+topic+"/batches", body)
		n.must(err)
		req.Header = http.Header{"Content-Type": {"application/x-ndjson"}, "Idempotency-Key": {"file"}}
		res, err := n.Client.Do(req)
		n.must(err)
		defer res.Body.Close()
		results, first := json.NewDecoder(res.Body), make([]lineAt, len(lines))
		n.must(results.Decode(&first[0]))
		for j, minISR := range []string{"2", "1", "1"} {
			call(t, leader, "PATCH /v1/topics/"+topic, `{"configs":{"min.insync.replicas":"`+minISR+`"}}`, jsonType).want(t, http.StatusOK)
			fmt.Fprintln(send, lines[j+1])
			n.must(results.Decode(&first[j+1]))
		}
		if first[1].Error == nil || first[3].Error != nil {
			t.Fatalf("%s: the first attempt: %+v", topic, first)
		}

		retry := upload(t, n, topic, lines)
		wantRetry(t, first, retry, len(lines))
		for j, r := range retry[:3] {
			if r.Offset != int64(j) {
				t.Errorf("%s: %s is at offset %d", topic, lines[j], r.Offset)
			}
		}
	}
}
