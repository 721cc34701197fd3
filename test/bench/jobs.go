package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"golang.org/x/sync/errgroup"

	"github.com/chroniklog/chronik/test/internal/httpcall"
)

// jobWorkers share a queue in the jobs workload.
const jobWorkers = 64

func jobGoals() []goal {
	return []goal{
		{
			id: "jobs", what: "receive and accept 1 record, 64 workers, over NATS sync always with confirmed acks",
			over: "jobs 1 chronik /s", under: "jobs 1 nats /s", want: 1, unit: "records/s",
		},
		{id: "jobs", what: "… 100 records", over: "jobs 100 chronik /s", under: "jobs 100 nats /s", want: 2, unit: "records/s"},
	}
}

// jobs measures queues with one partition, as a NATS stream has one sequence.
func (b *bench) jobs(ctx context.Context, s servers) error {
	ctx, cancel := context.WithCancel(ctx) // closes the connections
	defer cancel()
	records := 300_000
	if b.short {
		records = 30_000
	}
	node, err := b.startNode(ctx, "jobs")
	if err != nil {
		return err
	}
	defer node.kill()
	topic := backlog{name: "jobs", partitions: 1, batch: batchRecords, records: records, codec: "producer"}
	if err := errors.Join(topic.write(ctx, []*process{node}), fillNats(ctx, s.always, records)); err != nil {
		return err
	}
	for round := range b.rounds {
		for limit, count := range map[int]int{1: records / 10, 100: records * 9 / 10} {
			for _, q := range []queue{chronikJobs(node, "jobs", limit), natsJobs(s.always, limit)} {
				rate, err := q.process(ctx, fmt.Sprint("workers-", limit, "-", round), count)
				if err != nil {
					return fmt.Errorf("%s: %w", q.name, err)
				}
				b.add(fmt.Sprintf("jobs %d %s /s", limit, q.name), rate)
			}
		}
	}
	return nil
}

// process returns the records per second with which a new group consumes a part of the backlog.
func (q queue) process(ctx context.Context, group string, records int) (float64, error) {
	ctx, cancel := context.WithCancel(ctx) // closes the connections
	defer cancel()
	workers, err := q.join(ctx, group)
	if err != nil {
		return 0, err
	}
	running, ctx := errgroup.WithContext(ctx)
	var total atomic.Int64
	began := time.Now()
	deadline := began.Add(time.Minute)
	for _, next := range workers {
		running.Go(func() error {
			for total.Load() < int64(records) {
				n, err := next(ctx)
				if total.Add(int64(n)); err != nil {
					return err
				}
				if time.Now().After(deadline) {
					return fmt.Errorf("consumed %d of %d records", total.Load(), records)
				}
			}
			return nil
		})
	}
	err = running.Wait()
	return float64(total.Load()) / time.Since(began).Seconds(), err
}

// jobClient is a worker with its own connection. It finds receipts without decoding the records.
type jobClient struct {
	url       string
	limit     int
	wait      time.Duration
	result    string // of each accept; empty: none
	receipts  []byte // of the last response, as the elements of a JSON array
	body      bytes.Buffer
	transport http.Transport
}

func newJobClient(ctx context.Context, node *process, name string, limit int) *jobClient {
	c := &jobClient{url: queueURL(node, name) + "/receive", limit: limit}
	c.transport.DisableCompression = true
	context.AfterFunc(ctx, c.transport.CloseIdleConnections)
	return c
}

func queueURL(node *process, name string) string {
	return "http://" + node.address + "/v1/queues/" + name
}

// receive accepts the previous records, and returns the number of new ones.
func (c *jobClient) receive(ctx context.Context) (n int, err error) {
	body := fmt.Appendf(nil, `{"limit":%d,"wait_ms":%d,"accept":[%s]}`, c.limit, c.wait.Milliseconds(), c.receipts)
	resp, err := c.transport.RoundTrip(httpcall.New(ctx, "POST "+c.url, bytes.NewReader(body), httpcall.JSON))
	if err != nil {
		return 0, err
	}
	defer resp.Body.Close()
	c.body.Reset()
	if _, err = c.body.ReadFrom(resp.Body); err != nil {
		return 0, err
	}
	if resp.StatusCode != http.StatusOK || len(c.receipts) > 0 && !bytes.Contains(c.body.Bytes(), []byte(`"failed":0`)) {
		return 0, fmt.Errorf("%s: %s: %.300s", c.url, resp.Status, c.body.Bytes())
	}
	c.receipts = c.receipts[:0]
	// A record's receipt follows its delivery count; the results of accepts have receipts too.
	for rest, found := c.body.Bytes(), true; ; n++ {
		if _, rest, found = bytes.Cut(rest, []byte(`"delivery":`)); !found {
			c.receipts = bytes.TrimSuffix(c.receipts, []byte(","))
			return n, nil
		}
		_, rest, _ = bytes.Cut(rest, []byte(`"receipt":"`))
		receipt, _, _ := bytes.Cut(rest, []byte(`"`))
		if c.result == "" {
			c.receipts = append(append(append(c.receipts, '"'), receipt...), '"', ',')
		} else {
			c.receipts = append(append(c.receipts, `{"receipt":"`...), receipt...)
			c.receipts = append(append(append(c.receipts, `","result":`...), c.result...), '}', ',')
		}
	}
}

func putQueue(ctx context.Context, node *process, name string, settings map[string]any) error {
	body, err := json.Marshal(settings)
	if err == nil {
		_, err = send(ctx, http.MethodPut, queueURL(node, name), "application/json", body)
	}
	return err
}

// chronikJobs lets all workers hold records at the same time, as NATS does without MaxAckPending.
func chronikJobs(node *process, topic string, limit int) queue {
	return chronikJobsWith(node, topic, limit, "")
}

// chronikJobsWith keeps a result for each job, unless that is empty.
func chronikJobsWith(node *process, topic string, limit int, result string) queue {
	return queue{"chronik", func(ctx context.Context, name string) (workers []worker, err error) {
		for i := range jobWorkers {
			c := newJobClient(ctx, node.mate(i), name, limit)
			c.result = result
			workers = append(workers, c.receive)
		}
		settings := map[string]any{"topics": []string{topic}, "max_locked": 10_000, "lock_ms": 600_000}
		if result != "" {
			settings["result_ttl_ms"] = time.Hour.Milliseconds()
		}
		return workers, putQueue(ctx, node, name, settings)
	}}
}

// natsJobs uses a durable pull consumer. A worker sends all its acks, and then waits for their confirmations.
func natsJobs(server *process, limit int) queue {
	return queue{"nats", func(ctx context.Context, name string) (workers []worker, err error) {
		for i := range jobWorkers {
			js, err := dialNats(ctx, server.mate(i))
			if err != nil {
				return nil, err
			}
			config := jetstream.ConsumerConfig{Durable: name, AckPolicy: jetstream.AckExplicitPolicy, MaxAckPending: -1}
			consumer, err := js.CreateOrUpdateConsumer(ctx, "jobs", config)
			if err != nil {
				return nil, err
			}
			confirmations, err := js.Conn().SubscribeSync(nats.NewInbox())
			if err != nil {
				return nil, err
			}
			workers = append(workers, func(ctx context.Context) (n int, err error) {
				batch, err := consumer.FetchNoWait(limit)
				if err != nil {
					return 0, err
				}
				for message := range batch.Messages() {
					err = errors.Join(err, js.Conn().PublishRequest(message.Reply(), confirmations.Subject, []byte("+ACK")))
					n++
				}
				for i := 0; i < n && err == nil; i++ {
					_, err = confirmations.NextMsgWithContext(ctx)
				}
				return n, errors.Join(err, batch.Error())
			})
		}
		return workers, nil
	}}
}
