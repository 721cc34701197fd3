// Command bench compares a node's speed with NATS JetStream and with two limits of the machine (an HTTP handler that
// does nothing, and plain appends and syncs to the disk), and prints one Markdown table of ratios.
//
//	make bench                         one node; BENCH_SHORT=1 shortens this and most other targets
//	go run . -cloud -only latency      one row of "make bench-cloud"; an unknown name lists the rows
//	go run . -standby                  a standby against a plain mirror: about four minutes
//
// docs/internals/BENCHMARKS.md lists the targets and how long each takes.
//
// Absolute figures of a shared machine say little, so every workload is run
// beside its limits (a handler that does nothing, the disk's own append and
// sync) and its peers, in interleaved rounds; the table gives medians, their
// spread, and how much CPU others took meanwhile. Servers and generators are
// separate processes. Everything runs on loopback and in a temporary directory,
// which is removed.
//
// The program is a module of its own so that the libraries it needs stay out of
// Chronik's. Its processes are itself under other names: "bench noop" is the
// handler, "bench load" the HTTP generator, "bench nats" and "bench kafka" those
// for NATS and Kafka. What only bench-kafka needs is a JDK and, until Apache
// Kafka's jars are in bin/kafka, Maven.
package main

import (
	"context"
	"flag"
	"os"

	"github.com/chroniklog/chronik/test/internal/proc"
)

func main() { proc.Main("bench", run) }

func run(ctx context.Context) error {
	args := os.Args[1:]
	if len(args) > 0 {
		switch args[0] {
		case "noop":
			return serveNoop(ctx, args[1:])
		case "broadcast":
			return serveBroadcast(ctx, args[1:])
		case "load":
			return loadMain(args[1:])
		case "nats":
			return natsMain(ctx, args[1:])
		case "kafka":
			return kafkaMain(ctx, args[1:])
		case "tls":
			return serveTLS(ctx, args[1:])
		case "fetch":
			return fetchMain(args[1:])
		case "post":
			return postMain(ctx, args[1:])
		case "relay":
			return relayMain(ctx, args[1:])
		case "ondisk":
			return onDiskMain(args[1:])
		case "supervise":
			return superviseMain(args[1:])
		case "probe":
			return probeMain(args[1:])
		case "failover":
			return failoverMain(ctx, args[1:])
		case "trial":
			return trialMain(ctx, args[1:])
		case "unpack":
			return unpackMain(args[1:])
		}
	}
	flags := flag.NewFlagSet("bench", flag.ContinueOnError)
	chronik := flags.String("chronik", "../../bin/chronik", "the binary to measure")
	nats := flags.String("nats", "../../bin/nats-server", "nats-server's binary; built when it is missing")
	only := flags.String("only", "", "comma-separated workloads, such as write,latency; empty is all")
	keep := flags.Bool("keep", false, "keep the temporary directory")
	three := flags.Bool("cluster", false, "measure three nodes instead of one; with -before, writes with an Idempotency-Key on both binaries")
	kafka := flags.Bool("kafka", false, "measure the Kafka listener against Apache Kafka")
	jars := flags.String("jars", "../../bin/kafka", "Apache Kafka's jars; fetched by Maven when they are missing")
	pom := flags.String("pom", "../../kafka/compat/testdata/pom.xml", "what Maven fetches")
	tracing := flags.Bool("tracing", false, "measure what tracing costs")
	before := flags.String("before", "", "the binary of another release: compare what records cost both")
	queues := flags.Bool("queues", false, "measure only filter, schedules and idle; with -before, also jobs and push on both binaries")
	keys := flags.Bool("keys", false, "measure only the keys workloads; with -before, also reads, and writes without an index, on both binaries")
	accounts := flags.Bool("accounts", false, "measure what users, rights and TLS cost")
	standby := flags.Bool("standby", false, "compare a standby with a plain mirror")
	cloud := flags.Bool("cloud", false, "measure three nodes with a cloud's links and disks; -before adds that binary to each row")
	bandwidth := flags.Float64("bandwidth", 20, "with -cloud, the disk bandwidth of a node in MB/s")
	peers := flags.Bool("peers", true, "with -cloud, also measure NATS and Apache Kafka")
	rounds := flags.Int("rounds", 0, "with -cloud, the number of rounds; 0 is the default")
	length := flags.Duration("length", 0, "with -cloud, the length of a measurement; 0 is the default")
	if err := flags.Parse(args); err != nil {
		return err
	}
	b, err := newBench(*chronik)
	if err != nil {
		return err
	}
	b.only, b.keep = *only, *keep
	defer b.close()
	if *cloud {
		c := &cloudBench{bench: b, bandwidth: int64(*bandwidth * 1e6), peers: *peers, natsPath: *nats, jarsPath: *jars, pom: *pom}
		return c.run(ctx, *before, *rounds, *length)
	}
	if *standby {
		return b.runStandby(ctx)
	}
	if *keys {
		return b.runKeys(ctx, *nats, *before)
	}
	if *queues {
		return b.runQueues(ctx, *before)
	}
	if *three && *before != "" {
		return b.runIdempotent(ctx, *before)
	}
	if *before != "" {
		return b.runBefore(ctx, *before)
	}
	if *tracing {
		return b.runTracing(ctx)
	}
	if *accounts {
		return b.runAccounts(ctx)
	}
	if *kafka {
		if err := b.fetchJars(ctx, *jars, *pom); err != nil {
			return err
		}
		return b.runKafka(ctx)
	}
	if err := b.buildNats(*nats); err != nil {
		return err
	}
	if *three {
		return b.runCluster(ctx)
	}
	return b.run(ctx)
}
