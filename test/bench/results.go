package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"
)

// sampleResult has 200 bytes.
func sampleResult() string { return `{"text":"` + strings.Repeat("one word ", 21) + `"}` }

func resultGoals() []goal {
	return []goal{
		{
			id: "results", what: "receive and accept 1 record with a result of 200 B, over without",
			over: "results 1 true /s", under: "results 1 false /s", want: 0.7, unit: "records/s",
		},
		{id: "results", what: "… 100 records", over: "results 100 true /s", under: "results 100 false /s", want: 0.7, unit: "records/s"},
		{
			id: "results", what: "write a job, run it and get its result, p50, over one synced write",
			over: "results round trip p50", under: "results write p50", want: 4, atMost: true, scale: 1e-3, unit: "µs",
		},
		{
			id: "joblist", what: "CPU of a page of 100 delayed jobs, with ten million over 10,000",
			over: "joblist delayed many µs", under: "joblist delayed few µs", want: 3, atMost: true, unit: "µs",
		},
		{
			id: "joblist", what: "… of 100 waiting jobs behind them",
			over: "joblist waiting many µs", under: "joblist waiting few µs", want: 3, atMost: true, unit: "µs",
		},
	}
}

// results compares the jobs workload with and without results, and then follows single jobs.
func (b *bench) results(ctx context.Context, _ servers) error {
	ctx, cancel := context.WithCancel(ctx) // closes the connections
	defer cancel()
	records := 300_000
	if b.short {
		records = 30_000
	}
	node, err := b.startNode(ctx, "results")
	if err != nil {
		return err
	}
	defer node.kill()
	topic := backlog{name: "jobs", partitions: 1, batch: batchRecords, records: records, codec: "producer"}
	err = errors.Join(topic.write(ctx, []*process{node}), createTopic(ctx, node.address, "calls", 1), createTopic(ctx, node.address, "writes", 1),
		putQueue(ctx, node, "calls", map[string]any{"topics": []string{"calls"}, "result_ttl_ms": time.Hour.Milliseconds()}))
	if err != nil {
		return err
	}
	for round := range b.rounds {
		for limit, count := range map[int]int{1: records / 10, 100: records * 9 / 10} {
			for _, keeps := range []bool{round%2 == 0, round%2 != 0} {
				q := chronikJobs(node, "jobs", limit)
				if keeps {
					q = chronikJobsWith(node, "jobs", limit, sampleResult())
				}
				rate, err := q.process(ctx, fmt.Sprint("workers-", limit, "-", round, "-", keeps), count)
				if err != nil {
					return err
				}
				b.add(fmt.Sprintf("results %d %t /s", limit, keeps), rate)
			}
		}
		if err := b.roundTrips(ctx, node); err != nil {
			return err
		}
	}
	return nil
}

// roundTrips has one caller and one worker, which waits for the next job with the request that accepts the previous job.
func (b *bench) roundTrips(ctx context.Context, node *process) error {
	working, stop := context.WithCancel(ctx)
	defer stop()
	worker := newJobClient(working, node, "calls", 1)
	worker.result, worker.wait = sampleResult(), time.Minute
	var running errgroup.Group
	running.Go(func() (err error) {
		for err == nil {
			_, err = worker.receive(working)
		}
		return err
	})
	write := func(topic string) (written struct{ Offset int64 }, err error) {
		body, err := send(ctx, http.MethodPost, "http://"+node.address+"/v1/topics/"+topic+"/records", "text/plain", []byte("job"))
		return written, errors.Join(err, json.Unmarshal(body, &written))
	}
	writes, writeErr := quantiles(func() error {
		_, err := write("writes")
		return err
	})
	calls, err := quantiles(func() error {
		job, err := write("calls")
		if err != nil {
			return err
		}
		body, err := send(ctx, http.MethodGet, fmt.Sprintf("%s/jobs/calls/0/%d?wait=30", queueURL(node, "calls"), job.Offset), "", nil)
		if err == nil && !bytes.Contains(body, []byte(worker.result)) {
			err = fmt.Errorf("a job has no result: %s", body)
		}
		return err
	})
	stop()
	if workErr := running.Wait(); !errors.Is(workErr, context.Canceled) {
		err = errors.Join(err, workErr)
	}
	b.add("results write p50", writes[0])
	b.add("results round trip p50", calls[0])
	return errors.Join(writeErr, err)
}

// jobLists uses a node for each backlog, so that the CPU time includes what the backlog costs in the background.
func (b *bench) jobLists(ctx context.Context, _ servers) error {
	const batch, pages = 10_000, 100
	sizes, nodes := map[string]int{"few": batch, "many": 10_000_000}, map[string]*process{}
	if b.short {
		sizes["many"] = 1_000_000
	}
	lines := func(n int) []byte { return bytes.Repeat([]byte(`{"value":"job"}`+"\n"), n) }
	for name, size := range sizes {
		node, err := b.startNode(ctx, "joblist-"+name)
		if err != nil {
			return err
		}
		defer node.kill()
		nodes[name] = node
		err = errors.Join(createTopic(ctx, node.address, "jobs", 1), putQueue(ctx, node, "q", map[string]any{"topics": []string{"jobs"}}))
		for i, body := 0, lines(batch/10); i < size && err == nil; i += batch / 10 {
			err = post(ctx, node, "/v1/topics/jobs/batches?delay=24h", "application/x-ndjson", body)
		}
		err = errors.Join(err, post(ctx, node, "/v1/topics/jobs/batches", "application/x-ndjson", lines(200)),
			await(ctx, "the counts of the queue", func(ctx context.Context) (bool, error) {
				var counts struct{ Delayed int }
				err := getJSON(ctx, queueURL(node, "q"), &counts)
				return counts.Delayed == size, err
			}))
		if err != nil {
			return err
		}
	}
	for range b.rounds {
		for _, state := range []string{"delayed", "waiting"} {
			for name, node := range nodes {
				from := threadsCPU(node.PID())
				if err := listPages(ctx, node, state, pages); err != nil {
					return err
				}
				b.add(fmt.Sprintf("joblist %s %s µs", state, name), (threadsCPU(node.PID())-from)*1e6/pages)
			}
		}
	}
	return nil
}

// listPages begins again after the last page.
func listPages(ctx context.Context, node *process, state string, pages int) error {
	for token := ""; pages > 0; pages-- {
		var page struct {
			Jobs []struct{}
			Next string `json:"next_page_token"`
		}
		if err := getJSON(ctx, queueURL(node, "q")+"/jobs?limit=100&state="+state+token, &page); err != nil || len(page.Jobs) != 100 {
			return errors.Join(err, fmt.Errorf("a page has %d %s jobs", len(page.Jobs), state))
		}
		token = ""
		if page.Next != "" {
			token = "&page_token=" + page.Next
		}
	}
	return nil
}
