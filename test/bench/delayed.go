package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
)

// delayedRecords precede the backlog in the delayed workload.
const delayedRecords = 50_000

func delayedGoals() []goal {
	return []goal{
		{
			id: "delayed", what: "receive and accept 100 records behind 50,000 delayed and one stuck record, over without",
			over: "delayed behind /s", under: "delayed plain /s", want: 0.9, unit: "records/s",
		},
		{id: "delayed", what: "… resident memory per delayed record", over: "delayed bytes/record", want: 100, atMost: true, unit: "B"},
	}
}

// delayed consumes the same backlog from two topics, of which one begins with records that cannot be finished.
func (b *bench) delayed(ctx context.Context, _ servers) error {
	records := 400_000
	if b.short {
		records = 40_000
	}
	node, err := b.startNode(ctx, "delayed")
	if err != nil {
		return err
	}
	defer node.kill()
	var lines bytes.Buffer
	c := rand.New(rand.NewPCG(1, 2))
	for range batchRecords {
		fmt.Fprintf(&lines, "{\"json\":%s}\n", event(c))
	}
	write := func(topic, query string, count int) (err error) {
		for i := 0; i < count && err == nil; i += batchRecords {
			err = post(ctx, node, "/v1/topics/"+topic+"/batches"+query, "application/x-ndjson", lines.Bytes())
		}
		return err
	}
	err = errors.Join(createTopic(ctx, node.address, "plain", 1), createTopic(ctx, node.address, "behind", 1),
		write("behind", "?delay=24h", delayedRecords), write("behind", "", records), write("plain", "", records))
	if err != nil {
		return err
	}
	if err := b.delayedMemory(ctx, node); err != nil {
		return err
	}
	for round := range b.rounds {
		for _, topic := range []string{"plain", "behind"} {
			q := chronikJobs(node, topic, pollLimit)
			if topic == "behind" {
				q = withStuckRecord(q, node)
			}
			rate, err := q.process(ctx, fmt.Sprint(topic, round), records*9/10)
			if err != nil {
				return err
			}
			b.add("delayed "+topic+" /s", rate)
		}
	}
	return nil
}

// delayedMemory measures the growth of resident memory over many queues. It includes the garbage collector's headroom.
func (b *bench) delayedMemory(ctx context.Context, node *process) error {
	const queues = 60
	before := residentBytes(node.PID())
	for i := range queues {
		if _, err := withStuckRecord(chronikJobs(node, "behind", 1), node).join(ctx, fmt.Sprint("idle", i)); err != nil {
			return err
		}
	}
	b.add("delayed bytes/record", float64(residentBytes(node.PID())-before)/queues/delayedRecords)
	for i := range queues {
		if _, err := send(ctx, http.MethodDelete, queueURL(node, fmt.Sprint("idle", i)), "", nil); err != nil {
			return err
		}
	}
	return nil
}

// withStuckRecord receives the first record that is due, and never acknowledges it.
func withStuckRecord(q queue, node *process) queue {
	return queue{q.name, func(ctx context.Context, name string) ([]worker, error) {
		workers, err := q.join(ctx, name)
		if err != nil {
			return nil, err
		}
		return workers, await(ctx, "a record behind the delayed ones", func(ctx context.Context) (bool, error) {
			n, err := newJobClient(ctx, node, name, 1).receive(ctx)
			return n == 1, err
		})
	}}
}
