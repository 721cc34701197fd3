package servertest

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chroniklog/chronik/test/wait"
)

// shareLedger checks the deliveries and confirmed accepts of all workers.
type shareLedger struct {
	t                   *testing.T
	delivered, accepted map[string]bool
}

// accept notes a confirmed accept. A second one proves that the record was locked again. A second
// delivery does not, because a consumer may have prefetched the record from the lost leader.
func (l *shareLedger) accept(value string) {
	l.t.Helper()
	if l.accepted[value] {
		l.t.Errorf("%s was delivered after its accept was confirmed", value)
	}
	l.accepted[value] = true
}

// overHTTP receives a few records at a node and accepts them.
func (l *shareLedger) overHTTP(n *Node) (accepted int) {
	l.t.Helper()
	const asJSON = "Content-Type: application/json"
	var page struct {
		Records []struct{ Value, Receipt string }
	}
	resp := call(l.t, n, "POST /v1/queues/workers/receive", `{"limit":5}`, asJSON)
	if resp.StatusCode == http.StatusServiceUnavailable {
		return 0
	}
	if err := json.Unmarshal(resp.body, &page); err != nil || resp.StatusCode != http.StatusOK {
		l.t.Fatalf("receive: %s %s", resp.Status, resp.body)
	}
	for _, r := range page.Records {
		l.delivered[r.Value] = true
		if call(l.t, n, "POST /v1/queues/workers/ack", fmt.Sprintf(`{"accept":[%q]}`, r.Receipt), asJSON).StatusCode == http.StatusOK {
			l.accept(r.Value)
			accepted++
		}
	}
	return accepted
}

// overKafka polls a share consumer and accepts its records. results has the outcome of each request.
func (l *shareLedger) overKafka(cl *kgo.Client, results <-chan error) (accepted int) {
	l.t.Helper()
	ctx, cancel := context.WithTimeout(l.t.Context(), 100*time.Millisecond)
	defer cancel()
	records := cl.PollFetches(ctx).Records()
	for _, r := range records {
		l.delivered[string(r.Value)] = true
		r.Ack(kgo.AckAccept)
	}
	confirmed := cl.FlushAcks(l.t.Context()) == nil
	for len(results) > 0 {
		confirmed = <-results == nil && confirmed
	}
	if !confirmed {
		return 0
	}
	for _, r := range records {
		l.accept(string(r.Value))
	}
	return len(records)
}

// HTTP and Kafka workers share one queue. After the loss of a node, both continue, no record is
// lost, and none whose accept was confirmed is delivered again.
//
//test:race
func TestHTTPAndKafkaWorkersShareAQueue(t *testing.T) {
	parallel(t)
	c := StartCluster(t, 3)
	n := c.Nodes[0]
	for _, step := range [][2]string{
		{"PUT /v1/topics/jobs", `{"partitions":3,"replication_factor":3}`},
		{"PUT /v1/queues/workers", `{"topics":["jobs"],"backoff_ms":[],"max_deliveries":100}`},
	} {
		if resp := call(t, n, step[0], step[1], "Content-Type: application/json"); resp.StatusCode != http.StatusCreated {
			t.Fatalf("%s: %s %s", step[0], resp.Status, resp.body)
		}
	}
	producer := kafkaClient(t, c.Nodes, kgo.DefaultProduceTopic("jobs"), kgo.MetadataMinAge(10*time.Millisecond))
	results := make(chan error, 1000)
	consumer := kafkaClient(t, c.Nodes, kgo.ShareGroup("workers"), kgo.ConsumeTopics("jobs"), kgo.ShareMaxRecords(5),
		kgo.ShareMaxRecordsStrict(), kgo.FetchMaxWait(20*time.Millisecond), kgo.MetadataMinAge(10*time.Millisecond),
		kgo.ShareAckCallback(func(_ *kgo.Client, r kgo.ShareAckResults) { results <- r.Error() }))
	ledger := &shareLedger{t: t, delivered: map[string]bool{}, accepted: map[string]bool{}}
	var written []string
	write := func(phase string) {
		var records []*kgo.Record
		for i := range int32(60) {
			written = append(written, fmt.Sprint(phase, "-", i))
			records = append(records, &kgo.Record{Partition: i % 3, Value: []byte(written[len(written)-1])})
		}
		if err := producer.ProduceSync(t.Context(), records...).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	bothWork := func() {
		wait.Until(t, "the Kafka worker accepts records", func() bool { return ledger.overKafka(consumer, results) > 0 })
		wait.Until(t, "the HTTP worker accepts records", func() bool { return ledger.overHTTP(n) > 0 })
	}

	write("before")
	bothWork()
	c.Nodes[2].Kill()
	write("after")
	bothWork()
	for empty := false; !empty && !t.Failed(); { // only a lack of progress is a failure, not a low rate
		wait.UntilState(t, "a record is accepted, or the queue is empty", func() (bool, any) {
			if ledger.overKafka(consumer, results)+ledger.overHTTP(n) > 0 {
				return true, nil
			}
			status := string(call(t, n, "GET /v1/queues/workers", "").body)
			var q struct{ Waiting, Locked, Delayed int }
			complete := json.Unmarshal([]byte(status), &q) == nil && !strings.Contains(status, `"unavailable":true`)
			empty = complete && q.Waiting+q.Locked+q.Delayed == 0
			return empty, status
		})
	}
	for _, value := range written {
		if !ledger.delivered[value] {
			t.Errorf("%s was never delivered", value)
		}
	}
}
