package main

import (
	"context"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"
)

func keyIdleGoals() []goal {
	return []goal{
		cpuGoal("keys/streams", "CPU per write at 1,000/s with 10,000 idle key streams (short: 500), over none", "idle", "none", 1.3),
		cpuGoal("keys/queues", "CPU per write at 1,000/s with 1,000 idle filtered queues (short: 50), over none", "idle", "none", 1.3),
	}
}

func (b *bench) idleKeyStreams(ctx context.Context) error {
	node, err := b.startKeySet(ctx, "streams", keySet{})
	if err != nil {
		return err
	}
	count := int(b.scaled(10_000))
	readers, err := openReaders(node.address, keyTopic+"/records?from=latest&format=sse&key=c{}", count)
	if err != nil {
		return err
	}
	defer readers.close()
	if err := b.besideIdle(ctx, "streams", node, count); err != nil {
		return err
	}
	return readers.await(1)
}

// idleFilteredQueues are webhooks, which need no worker to be active. They filter by key, header and field in equal parts.
func (b *bench) idleFilteredQueues(ctx context.Context) error {
	hook, err := startEndpoint()
	if err != nil {
		return err
	}
	defer hook.server.Close()
	node, err := b.startKeySet(ctx, "queues", keySet{}, "--push-allow", hook.address)
	if err != nil {
		return err
	}
	count := int(b.scaled(1000))
	hook.left.Store(int64(count))
	var clients errgroup.Group
	clients.SetLimit(createClients)
	for i := range count {
		clients.Go(func() error {
			where := fmt.Sprintf(`%s == "c%d"`, []string{"key", "headers.customer", "json.customer"}[i%3], i)
			return putQueue(ctx, node, fmt.Sprint("c", i), map[string]any{"topics": []string{"t"}, "where": where, "push": map[string]any{"url": hook.url()}})
		})
	}
	if err := clients.Wait(); err != nil {
		return err
	}
	if err := b.besideIdle(ctx, "queues", node, count); err != nil {
		return err
	}
	return await(ctx, "one webhook per queue", func(context.Context) (bool, error) {
		left := hook.left.Load()
		return left == 0, fmt.Errorf("%d are missing", left)
	})
}

// besideIdle writes records that none of a node's readers selects, and the same to a node without readers. Finally it writes
// one record for each reader.
func (b *bench) besideIdle(ctx context.Context, name string, node *process, readers int) error {
	none, err := b.startKeySet(ctx, "no-"+name, keySet{})
	if err == nil {
		err = b.compareWrites(name, node, none, loadPlan{Path: keyTopic + "/records?header=customer:other&key=order-{}", Modulo: writtenKeys})
	}
	if err != nil {
		return err
	}
	const line = `{"key":"c%d","headers":[{"name":"customer","value":"c%[1]d"}],"json":{"customer":"c%[1]d","note":%q}}`
	var lines []byte
	for i := range readers {
		lines = fmt.Appendf(lines, line+"\n", i, sseMarker)
	}
	return post(ctx, node, keyTopic+"/batches", "application/x-ndjson", lines)
}

// compareWrites measures the CPU per write to the path of a plan. The rate is fixed, because a saturated node wakes its readers
// once for many writes.
func (b *bench) compareWrites(name string, node, none *process, plan loadPlan) error {
	period := 15 * time.Second // A median of short periods would hide periodic work, such as the heartbeats of streams.
	if b.short {
		period = b.length
	}
	writer := func(side string, node *process) contender {
		plan.Address, plan.Connections, plan.Rate, plan.Verify, plan.Type = node.address, 16, openLoopRate, succeeded, "application/json"
		body := fmt.Appendf(nil, `{"customer":"other","note":"%70s"}`, sseMarker)
		return httpContender("keys/"+name+" "+side, node, plan, requestMaker(plan, body))
	}
	var writers errgroup.Group
	var cpu [2]float64
	contenders := []contender{writer("idle", node), writer("none", none)}
	for i, c := range contenders {
		writers.Go(func() error {
			_, _, err := c.measure(3 * b.warmup)
			if err == nil {
				_, cpu[i], err = c.measure(period)
			}
			return err
		})
	}
	if err := writers.Wait(); err != nil {
		return err
	}
	for i, c := range contenders {
		b.add(c.metric+" cpu", cpu[i])
	}
	return nil
}
