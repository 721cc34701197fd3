package main

import (
	"context"
	"fmt"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// Sizes of the cluster's workloads.
const (
	idlePartitions = 1000
	settleIdle     = 5 * time.Second
)

// clusterServers are the processes of the cluster's rounds.
type clusterServers struct {
	one          *process
	three        *trio
	always, lazy *natsTrio
}

// clusterGoals are the rows of the cluster's table.
func clusterGoals() []goal {
	const mb, us = 1e-6, 1e-3
	return append([]goal{
		{"write", "one node: 100 B per POST, 64 connections", "write chronik /s", "", 0, false, 0, "req/s", 0},
		{"replicated", "the same on three nodes, synced on all, over one node", "replicated leader /s", "write chronik /s", 0.65, false, 0,
			"req/s", 0},
		{"replicated", "… over NATS R3 sync always", "replicated leader /s", "replicated nats always /s", 2.5, false, 0, "req/s", 0},
		{"replicated", "… over NATS R3 default (not synced)", "replicated leader /s", "replicated nats default /s", 2.5, false, 0, "req/s", 0},
		{"replicated", "through a follower, over through the leader", "replicated follower /s", "replicated leader /s",
			0.8, false, 0, "req/s", 0},
		{"batch", "three nodes: 100 × 1 KB batches, over disk 1 MiB append+fdatasync", "batch three /s", "disk 1024K bytes/s",
			0.28, false, batchRecords * largeValue * mb, "MB/s", batchRecords * largeValue},
		{"batch", "… CPU per batch, over one node", "batch three cpu", "batch one cpu", 3, true, 1e6, "µs", 0},
		{"latency", "three nodes: open loop 1k/s, p50 over fdatasync p50", "latency three p50", "disk 4K p50", 4.5, true, us, "µs", 0},
		{"latency", "… p99, ms", "latency three p99", "", 3, true, us, "µs", 1e-6},
		{"latency", "… p99 over that of three appends that are synced concurrently", "latency three p99", "disk three p99",
			1.5, true, us, "µs", 0},
		{"latency", "… p50 over NATS R3 sync always", "latency three p50", "latency nats always p50", 0, true, us, "µs", 0},
		{"latency", "… p50 over NATS R3 default (not synced)", "latency three p50", "latency nats default p50", 0, true, us, "µs", 0},
		{"failover", "leader killed, until a produce is acknowledged, s: median", "failover seconds", "", 1, true, 0, "s", 0},
		{"failover", "… worst", "failover worst seconds", "", 2.5, true, 0, "s", 0},
		{"failover", "… over NATS R3 sync always", "failover seconds", "failover nats always seconds", 0, true, 0, "s", 0},
		{"failover", "… over NATS R3 default", "failover seconds", "failover nats default seconds", 0, true, 0, "s", 0},
		{"idle", "three nodes with 1,000 partitions, % of a core", "idle share", "", 3, true, 100, "%", 100},
		{"lag", "a restarted follower's catch-up, over disk 1 MiB append+fdatasync", "lag bytes/s", "lag disk bytes/s",
			0.5, false, mb, "MB/s", 0},
	}, followerReadGoals()...)
}

// runCluster measures three nodes.
func (b *bench) runCluster(ctx context.Context) error {
	b.goals = clusterGoals()
	b.say("three nodes, %d rounds of %v in %s", b.rounds, b.length, b.dir)
	began := time.Now()
	s, err := b.startClusters(ctx)
	if err != nil {
		return err
	}
	if err := b.inRounds(began, func() error { return b.clusterRound(ctx, s) }); err != nil {
		return err
	}
	for _, w := range []struct {
		name string
		run  func(context.Context, clusterServers) error
	}{{"follower", b.followerReads}, {"failover", b.failovers}, {"lag", b.catchUps}, {"idle", b.idle}} {
		if !b.wanted(w.name) {
			continue
		}
		b.say("%s, %.0f s so far", w.name, time.Since(began).Seconds())
		if err := w.run(ctx, s); err != nil {
			return fmt.Errorf("%s: %w", w.name, err)
		}
	}
	b.print(os.Stdout, time.Since(began))
	return nil
}

func (b *bench) startClusters(ctx context.Context) (clusterServers, error) {
	var s clusterServers
	err := b.writeBodies()
	if err != nil {
		return s, err
	}
	if s.one, err = b.startNode(ctx, "one"); err != nil {
		return s, err
	}
	for _, topic := range []string{"w1", "w2"} {
		if err := createTopic(ctx, s.one.address, topic, 1); err != nil {
			return s, err
		}
	}
	if s.three, err = b.startTrio(ctx, b.chronik, "three"); err != nil {
		return s, err
	}
	for topic, partitions := range map[string]int{"w2": 1, "w3": 1, "w4": 1, "w10": clusterSize, "lag": 1} {
		if err := s.three.create(ctx, topic, partitions); err != nil {
			return s, err
		}
	}
	if s.always, err = b.startNatsTrio(ctx, nil, "always", "always"); err != nil {
		return s, err
	}
	s.lazy, err = b.startNatsTrio(ctx, nil, "default", "2m")
	return s, err
}

// clusterRound runs every workload of the rounds once.
func (b *bench) clusterRound(ctx context.Context, s clusterServers) error {
	for _, w := range []struct {
		name string
		run  func(context.Context, clusterServers) error
	}{{"latency", b.latencyThree}, {"replicated", b.rateThree}, {"batch", b.batchesThree}} {
		if !b.wanted(w.name) {
			continue
		}
		if err := b.disk(ctx, servers{}); err != nil {
			return fmt.Errorf("disk: %w", err)
		}
		if err := w.run(ctx, s); err != nil {
			return fmt.Errorf("%s: %w", w.name, err)
		}
	}
	return nil
}

func (b *bench) rateThree(ctx context.Context, s clusterServers) error {
	leader, follower, err := s.three.leader(ctx, "w3")
	if err != nil {
		return err
	}
	plan := loadPlan{Connections: connections, Path: "/v1/topics/w1/records", BodyFile: b.file("one")}
	if err := b.load(ctx, "write chronik", s.one, plan); err != nil {
		return err
	}
	plan.Path = "/v1/topics/w3/records"
	if err := b.load(ctx, "replicated leader", s.three.nodes[leader], plan); err != nil {
		return err
	}
	if err := b.load(ctx, "replicated follower", s.three.nodes[follower], plan); err != nil {
		return err
	}
	peer := natsPlan{action: "sync", clients: connections, size: smallValue}
	return b.natsThree(ctx, "replicated", s, peer)
}

// natsThree runs a load on both clusters of NATS, through the stream's leader.
func (b *bench) natsThree(ctx context.Context, id string, s clusterServers, plan natsPlan) error {
	plan.replicas = clusterSize
	for _, t := range []struct {
		name string
		trio *natsTrio
	}{{"always", s.always}, {"default", s.lazy}} {
		leader, err := t.trio.leader(ctx)
		if err != nil {
			return err
		}
		if err := b.natsLoad(ctx, id+" nats "+t.name, t.trio.nodes[leader], plan); err != nil {
			return err
		}
	}
	return nil
}

func (b *bench) batchesThree(ctx context.Context, s clusterServers) error {
	leader, _, err := s.three.leader(ctx, "w2")
	if err != nil {
		return err
	}
	if err := b.load(ctx, "batch one", s.one, b.batchPlan("w2")); err != nil {
		return err
	}
	return b.load(ctx, "batch three", s.three.nodes[leader], b.batchPlan("w2"))
}

// batchPlan is the load of batches of 1 KB records.
func (b *bench) batchPlan(topic string) loadPlan {
	return loadPlan{
		Connections: natsClients, Type: batchType, BodyFile: b.file("large"),
		Path: "/v1/topics/" + topic + "/batches?partition=0",
	}
}

func (b *bench) latencyThree(ctx context.Context, s clusterServers) error {
	leader, _, err := s.three.leader(ctx, "w4")
	if err != nil {
		return err
	}
	unix.Sync() // what others wrote would be written meanwhile
	p99, err := measureAtOnce(b.dir, clusterSize, openLoopRate, b.length)
	if err != nil {
		return err
	}
	b.add("disk three p99", float64(p99))
	plan := loadPlan{Connections: 16, Path: "/v1/topics/w4/records", BodyFile: b.file("one"), Rate: openLoopRate}
	if err := b.load(ctx, "latency three", s.three.nodes[leader], plan); err != nil {
		return err
	}
	return b.natsThree(ctx, "latency", s, natsPlan{action: "sync", clients: 16, size: smallValue, rate: openLoopRate})
}

// idle looks at the CPU of a cluster that has partitions and nothing to do.
func (b *bench) idle(ctx context.Context, s clusterServers) error {
	s.three.kill()
	s.always.kill()
	s.lazy.kill()
	t, err := b.startTrio(ctx, b.chronik, "idle")
	if err != nil {
		return err
	}
	defer t.kill()
	if err := t.create(ctx, "idle", idlePartitions); err != nil {
		return err
	}
	time.Sleep(settleIdle)
	length := time.Minute
	if b.short {
		length = 20 * time.Second
	}
	from, cpu := time.Now(), t.nodes[0].cpu()
	time.Sleep(length)
	b.add("idle share", (t.nodes[0].cpu()-cpu)/time.Since(from).Seconds())
	return nil
}
