package servertest

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chroniklog/chronik/server/config"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/test/wait"
)

func TestAddedHeadersKeepTheUsersText(t *testing.T) { testAddedHeaders(t, false) }

func TestAddedHeadersCanBePrintableASCII(t *testing.T) { testAddedHeaders(t, true) }

func testAddedHeaders(t *testing.T, ascii bool) {
	parallel(t)
	c := StartCluster(t, 3, Unchecked(), NoSync(), WithConfig(func(c *config.Config) { c.ASCIIHeaders = ascii }))
	for _, n := range c.Nodes {
		wait.Until(t, "the cluster agrees on its version", n.Broker.StoresKnownPartitions)
	}
	n := c.Nodes[0]
	create(t, n, `{"name":"t","partitions":1}`)
	for i, via := range c.Nodes {
		key := fmt.Sprint("Idempotency-Key: schlüssel-", i)
		call(t, via, "POST /v1/topics/t/records?delay=1s", "x", key).want(t, http.StatusCreated)
		upload(t, via, "t", uploadLines(i+1)) // stores only its last line
	}
	call(t, n, "PUT /v1/schedules/täglich", `{"cron":"0 0 1 1 *","paused":true,"topic":"t","record":{"value":"x"}}`, jsonType).want(t, http.StatusCreated)
	call(t, n, "POST /v1/schedules/täglich/run", "").want(t, http.StatusOK)

	const queue = "/v1/queues/aufträge"
	create(t, n, `{"name":"jobs","partitions":1}`)
	call(t, n, "PUT "+queue, `{"topics":["jobs"],"dead_letter_topic":"t"}`, jsonType).want(t, http.StatusCreated)
	produce(t, n, "jobs", "x")
	var received struct{ Records []struct{ Receipt string } }
	call(t, n, "POST "+queue+"/receive", `{"wait_ms":20000}`, jsonType).want(t, http.StatusOK).decode(t, &received)
	reason := strings.Repeat("x", 900) + `\nungültig` // only the dead letter has its end
	call(t, n, "POST "+queue+"/ack", `{"reject":[{"receipt":"`+received.Records[0].Receipt+`","reason":"`+reason+`"}]}`, jsonType).want(t, http.StatusOK)

	supplied := map[string]string{
		"chronik-schedule": "täglich", "chronik-dead-queue": "aufträge", "chronik-dead-reason": strings.ReplaceAll(reason, `\n`, "\n"),
	}
	consumer, err := kgo.NewClient(kgo.SeedBrokers(n.Kafka), kgo.ConsumeTopics("t"))
	n.must(err)
	defer consumer.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for count := 0; count < 2*len(c.Nodes)+2; {
		fetches := consumer.PollFetches(ctx)
		n.must(fetches.Err())
		for _, r := range fetches.Records() {
			count++
			if len(r.Headers) == 0 {
				t.Errorf("offset %d has no header", r.Offset)
			}
			for _, h := range r.Headers {
				wrong := bytes.ContainsFunc(h.Value, func(r rune) bool { return r < ' ' || r > '~' })
				if text, ok := supplied[h.Key]; ok && !ascii {
					wrong = string(h.Value) != text
				}
				if wrong {
					t.Errorf("offset %d has %s: %q", r.Offset, h.Key, h.Value)
				}
			}
		}
	}
	where := url.QueryEscape(`headers["chronik-dead-reason"].endsWith("ungültig")`)
	wait.Until(t, "the queue finds the job by its original reason", func() bool {
		return bytes.Contains(call(t, n, "GET "+queue+"/dead-letters?where="+where, "").want(t, http.StatusOK).body, []byte(`"offset":0`))
	})
}

func TestTextHeadersDoNotLowerTheSizeLimit(t *testing.T) {
	parallel(t)
	n := Start(t, NoSync())
	const limit = 2000
	create(t, n, fmt.Sprintf(`{"name":"t","partitions":1,"configs":{"max.message.bytes":"%d"}}`, limit))
	key := strings.Repeat("k", 250)
	largest := partition.RecordAppend{Value: make([]byte, 1000), IdempotencyKey: partition.LineKey(key, 0)}
	value := strings.Repeat("v", len(largest.Value)+limit-largest.Size())
	call(t, n, "POST /v1/topics/t/records", value, "Idempotency-Key: "+key).want(t, http.StatusCreated)
	call(t, n, "POST /v1/topics/t/batches", value+"\n"+value, "Idempotency-Key: "+key, "Content-Type: text/plain").want(t, http.StatusOK)
}
