package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"time"
)

// runQueues runs the workloads of queues and schedules that need no other system. before is the
// binary of an earlier build, or empty.
func (b *bench) runQueues(ctx context.Context, before string) error {
	began := time.Now()
	err := b.countingForeign(func() error {
		if before != "" && (b.wanted("jobs") || b.wanted("push")) {
			if err := b.compareQueues(ctx, before); err != nil {
				return err
			}
		}
		return b.runWanted(ctx, servers{}, []workload{
			{"filter", b.filters}, {"schedules", b.idleSchedules}, {"idle/queues", b.idleQueues}, {"idle/groups", b.idleGroups},
		})
	})
	if err != nil {
		return err
	}
	b.print(os.Stdout, time.Since(began))
	return nil
}

func beforeGoals() (goals []goal) {
	for _, w := range []struct{ id, metric, what string }{
		{"jobs", "jobs 1", "receive and accept 1 record"},
		{"jobs", "jobs 100", "receive and accept 100 records"},
		{"push", "push", "push to an endpoint, with history"},
	} {
		now, before := w.metric+" now", w.metric+" before"
		goals = append(goals,
			goal{id: w.id, what: w.what + ", over the earlier build", over: now + " /s", under: before + " /s", want: 0.95, unit: "records/s"},
			goal{id: w.id, what: "… the node's CPU time per record", over: now + " µs/record", under: before + " µs/record", unit: "µs"})
	}
	return goals
}

// compareQueues runs jobs and push on two builds. To resolve a few percent, the rounds are many
// and short, and the builds take turns to go first.
func (b *bench) compareQueues(ctx context.Context, before string) error {
	const pushed = 10_000
	rounds := 24
	if b.short {
		rounds = 4
	}
	hook, err := startEndpoint()
	if err != nil {
		return err
	}
	defer hook.server.Close()
	if before, err = filepath.Abs(before); err != nil {
		return err
	}
	var nodes [2]*process
	for i, build := range []struct{ name, binary string }{{"now", b.chronik}, {"before", before}} {
		if nodes[i], err = b.startBinary(ctx, build.binary, build.name, "--push-allow", hook.address); err != nil {
			return err
		}
		defer nodes[i].kill()
		for name, records := range map[string]int{"jobs": 200_000, "hooks": pushed} {
			topic := backlog{name: name, partitions: 1, batch: batchRecords, records: records, codec: "producer"}
			if err := topic.write(ctx, nodes[i:i+1]); err != nil {
				return err
			}
		}
	}
	receive := func(limit int) func(*process, string, int) (float64, error) {
		return func(node *process, name string, records int) (float64, error) {
			return chronikJobs(node, "jobs", limit).process(ctx, name, records)
		}
	}
	push := func(node *process, name string, records int) (float64, error) {
		return hook.receive(ctx, node, "hooks", name, records)
	}
	for i, w := range []struct {
		id, metric string
		records    int
		rate       func(node *process, queue string, records int) (float64, error)
	}{{"jobs", "jobs 1", 8000, receive(1)}, {"jobs", "jobs 100", 150_000, receive(100)}, {"push", "push", pushed, push}} {
		if !b.wanted(w.id) {
			continue
		}
		b.say("%s: %d rounds on both builds", w.metric, rounds)
		// CPU time is read after both turns, so that it includes what a node does in the background.
		var cpu, rates [2]float64
		for round := range rounds + 1 {
			for turn := range nodes {
				n := (round + turn) % 2
				if rates[n], err = w.rate(nodes[n], fmt.Sprint("q", i, "-", round), w.records); err != nil {
					return fmt.Errorf("%s %s: %w", w.metric, nodes[n].name, err)
				}
			}
			for n, node := range nodes {
				from := cpu[n]
				if cpu[n] = threadsCPU(node.PID()); round > 0 { // the first round warms up
					b.add(w.metric+" "+node.name+" /s", rates[n])
					b.add(w.metric+" "+node.name+" µs/record", (cpu[n]-from)*1e6/float64(w.records))
				}
			}
		}
		if w.id == "push" {
			return awaitHistory(ctx, nodes[0], fmt.Sprint("q", i, "-", rounds))
		}
	}
	return nil
}
