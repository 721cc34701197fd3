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
			Name: topic, Assignment: [][]server.NodeID{{1, 3}}, Configs: map[string]string{"min.insync.replicas": "1"},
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

		body, send := io.Pipe()
		defer send.Close()
		go fmt.Fprintln(send, lines[0])
		req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, n.URL+"/v1/topics/"+topic+"/batches", body)
		n.must(err)
		req.Header = http.Header{"Content-Type": {"application/x-ndjson"}, "Idempotency-Key": {"file"}}
		res, err := n.Client.Do(req)
		n.must(err)
		defer res.Body.Close()
		results, first := json.NewDecoder(res.Body), make([]lineAt, 2)
		n.must(results.Decode(&first[0]))
		setMinISR(t, leader, topic, 2)
		fmt.Fprintln(send, lines[1])
		n.must(results.Decode(&first[1]))
		setMinISR(t, leader, topic, 1)
		go fmt.Fprintln(send, lines[2])
		_, err = io.Copy(io.Discard, res.Body)
		if first[1].Error == nil || err == nil {
			t.Fatalf("%s: the first attempt must fail with an incomplete response: %+v, %v", topic, first, err)
		}

		retry := upload(t, n, topic, lines)
		wantRetry(t, first, retry, len(lines))
		for j, r := range retry {
			if r.Offset != int64(j) {
				t.Errorf("%s: %s is at offset %d", topic, lines[j], r.Offset)
			}
		}
		wantEndlessTextToFail(t, leader, n, topic)
	}
}

func setMinISR(t *testing.T, n *Node, topic string, count int) {
	t.Helper()
	call(t, n, "PATCH /v1/topics/"+topic, fmt.Sprintf(`{"configs":{"min.insync.replicas":"%d"}}`, count), jsonType).want(t, http.StatusOK)
}

// wantEndlessTextToFail stores a fourth record from a pipe without an Idempotency-Key, whose next line fails.
func wantEndlessTextToFail(t *testing.T, leader, via *Node, topic string) {
	t.Helper()
	body, send := io.Pipe()
	defer send.Close()
	status := make(chan string, 1)
	go func() {
		res, err := via.Client.Post(via.URL+"/v1/topics/"+topic+"/batches", "text/plain", body)
		if err != nil {
			status <- err.Error()
			return
		}
		status <- res.Status
		res.Body.Close()
	}()
	fmt.Fprintln(send, "stored")
	wait.Until(t, "the line is stored", func() bool {
		return call(t, leader, "GET /v1/topics/"+topic+"/partitions/0/records/3", "").StatusCode == http.StatusOK
	})
	setMinISR(t, leader, topic, 2)
	fmt.Fprintln(send, "failed")
	if got := <-status; got != "504 Gateway Timeout" {
		t.Errorf("%s: the pipe got %s, want 504", topic, got)
	}
}
