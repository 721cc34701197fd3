package servertest

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chroniklog/chronik/server/backup"
	"github.com/chroniklog/chronik/test/wait"
)

const workJobs = "/v1/queues/work/jobs/jobs/"

// wantJobs checks "STATE DELIVERIES LAST_ERROR" of the jobs at "PARTITION/OFFSET".
func wantJobs(t *testing.T, n *Node, want map[string]string) {
	t.Helper()
	for id := range want {
		var job struct {
			State      string
			Deliveries int
			LastError  string `json:"last_error"`
		}
		call(t, n, "GET "+workJobs+id, "").want(t, http.StatusOK).decode(t, &job)
		if got := strings.TrimSpace(fmt.Sprint(job.State, " ", job.Deliveries, " ", job.LastError)); got != want[id] {
			t.Errorf("job %s is %q, want %q", id, got, want[id])
		}
	}
}

// Each node leads a partition, so that every kind of request and rejection crosses nodes.
func TestJobsSurviveFailoverAndRestore(t *testing.T) {
	parallel(t)
	c := StartCluster(t, 3)
	n := c.Nodes[0]
	create(t, n, `{"name":"jobs","partitions":3,"replication_factor":3}`)
	call(t, n, "PUT /v1/queues/work", `{"topics":["jobs"],"lock_ms":600000,"backoff_ms":[3600000]}`, jsonType).want(t, http.StatusCreated)
	want := map[string]string{}
	for p := range 3 {
		for _, value := range []string{"trimmed", "accepted", "retried", "dead", "canceled"} {
			produce(t, n, fmt.Sprint("jobs?partition=", p), fmt.Sprint(value, p))
		}
		jobs := storedReceive(t, n, 5)
		receipt := func(value string) string { return jobs[fmt.Sprint(value, p)].Receipt }
		storedAck(t, n, `{"accept":[%q,%q],"release":[{"receipt":%q,"reason":"busy"}],"reject":[{"receipt":%q,"reason":"bad"}]}`,
			receipt("trimmed"), receipt("accepted"), receipt("retried"), receipt("dead"))
		call(t, n, fmt.Sprintf("DELETE /v1/topics/jobs/partitions/%d/records?before=1", p), "").want(t, http.StatusNoContent)
		for offset, status := range map[int]int{0: http.StatusGone, 1: http.StatusConflict, 4: http.StatusOK, 5: http.StatusNotFound} {
			a := call(t, n, fmt.Sprintf("POST %s%d/%d/cancel", workJobs, p, offset), "").want(t, status)
			if body := string(a.body); status != http.StatusOK &&
				(!strings.Contains(body, fmt.Sprintf("jobs/%d/%d", p, offset)) || !strings.Contains(body, "not_applied")) {
				t.Errorf("cancel of %d/%d: %s", p, offset, body)
			}
		}
		for i, state := range []string{"accepted 1", "delayed 1 busy", "dead 1 bad", "canceled 1"} {
			want[fmt.Sprint(p, "/", i+1)] = state
		}
	}
	c.Nodes[2].Kill()
	wantJobs(t, n, want)

	dir, restored := TempDir(t), Start(t)
	if _, err := backup.Take(t.Context(), checked(t, n), dir, backupOptions()); err != nil {
		t.Fatal(err)
	}
	storedRestore(t, dir, restored)
	for _, node := range []*Node{c.Nodes[1], restored} {
		wantJobs(t, node, want)
		var page struct {
			Jobs []struct{ Record struct{ Value string } }
		}
		call(t, node, "GET /v1/queues/work/dead-letters", "").want(t, http.StatusOK).decode(t, &page)
		if got := fmt.Sprint(page.Jobs); got != "[{{dead2}} {{dead1}} {{dead0}}]" {
			t.Errorf("the dead letters are %s", got)
		}
		call(t, node, "POST /v1/queues/work/redrive", `{"where":"value != 'dead1'"}`, jsonType).want(t, http.StatusOK)
		call(t, node, "POST "+workJobs+"1/1/resend", "").want(t, http.StatusOK)
		if got := storedReceive(t, node, 3); got["dead0"].Delivery+got["dead2"].Delivery+got["accepted1"].Delivery != 3 {
			t.Errorf("received %+v", got)
		}
		if a := call(t, node, "POST /v1/queues/work/purge", "").want(t, http.StatusOK); !strings.Contains(string(a.body), `"purged":6`) {
			t.Errorf("purge: %s", a.body)
		}
	}
}

func TestJobsOfAShareConsumer(t *testing.T) {
	parallel(t)
	n := Start(t)
	create(t, n, `{"name":"jobs","partitions":1}`)
	call(t, n, "PUT /v1/queues/work", `{"topics":["jobs"],"lock_ms":600000}`, jsonType).want(t, http.StatusCreated)
	producer := kafkaClient(t, []*Node{n}, kgo.DefaultProduceTopic("jobs"), kgo.TransactionalID("t"), kgo.ProducerLinger(10*time.Millisecond))
	for _, commit := range []kgo.TransactionEndTry{kgo.TryAbort, kgo.TryCommit} { // offsets 0 to 2, and 4 to 6
		err := producer.BeginTransaction()
		if err == nil {
			err = producer.ProduceSync(t.Context(), kgo.StringRecord("a"), kgo.StringRecord("b"), kgo.StringRecord("c")).FirstErr()
		}
		if err == nil {
			err = producer.EndTransaction(t.Context(), commit)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	wait.Until(t, "the commit", func() bool { return call(t, n, "GET "+workJobs+"0/4", "").StatusCode == http.StatusOK })
	for _, offset := range []string{"1", "3", "7"} {
		call(t, n, "POST "+workJobs+"0/"+offset+"/resend", "").want(t, http.StatusNotFound)
	}
	call(t, n, "POST "+workJobs+"0/5/cancel", "").want(t, http.StatusOK)

	results := make(chan error, 100)
	consumer := kafkaClient(t, []*Node{n}, kgo.ShareGroup("work"), kgo.ConsumeTopics("jobs"), kgo.FetchMaxWait(20*time.Millisecond),
		kgo.ShareAckCallback(func(_ *kgo.Client, r kgo.ShareAckResults) { results <- r.Error() }))
	accept := func(want string, beforeAck func()) error {
		t.Helper()
		got := ""
		var records []*kgo.Record
		wait.UntilState(t, "the records "+want, func() (bool, any) {
			ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
			defer cancel()
			records = append(records, consumer.PollFetches(ctx).Records()...)
			return len(records) >= len(want), string(call(t, n, "GET /v1/queues/work", "").body)
		})
		beforeAck()
		for _, r := range records {
			got += string(r.Value)
			r.Ack(kgo.AckAccept)
		}
		if err := consumer.FlushAcks(t.Context()); err != nil || got != want {
			t.Fatalf("received %q, want %q: %v", got, want, err)
		}
		return <-results
	}
	if accept("ac", func() { call(t, n, "POST "+workJobs+"0/6/cancel", "").want(t, http.StatusOK) }) == nil {
		t.Error("the consumer accepted a canceled job")
	}
	wantJobs(t, n, map[string]string{"0/4": "accepted 1", "0/5": "canceled 0", "0/6": "canceled 1"})
	call(t, n, "POST "+workJobs+"0/5/resend", "").want(t, http.StatusOK)
	if err := accept("b", func() {}); err != nil {
		t.Error(err)
	}
	wantJobs(t, n, map[string]string{"0/5": "accepted 1"})
}
