package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"time"
)

// natsRows are compared with synced NATS.
func (c *cloudBench) natsRows() []cloudRow {
	const floor = "profile round trip and sync p50"
	peers := []string{natsName}
	rows := []cloudRow{
		{"latency", peers, c.cloudLatency, []goal{
			{what: "1,000 writes/s, over one round trip plus one sync: p50", over: "latency chronik p50", under: floor,
				want: 1.25, atMost: true, scale: 1e-3, unit: "µs"},
			{what: "… p99", over: "latency chronik p99", under: floor, want: 2, atMost: true, scale: 1e-3, unit: "µs"},
		}},
		{"write", peers, func(ctx context.Context, metric string, s *cloudCluster) error {
			return c.smallWrites(ctx, metric, s, connections, 0)
		}, []goal{
			{what: "100 B writes, 64 connections, over NATS sync always", over: "write chronik /s", under: "write nats always /s", want: 2.5, unit: "req/s"},
		}},
	}
	for _, limit := range []int{1, 100} {
		name := fmt.Sprint("jobs/", limit)
		rows = append(rows, cloudRow{name, peers, func(ctx context.Context, metric string, s *cloudCluster) error {
			return c.cloudJobs(ctx, metric, s, limit)
		}, []goal{{
			what: fmt.Sprintf("jobs, %d per request, 64 workers, over NATS sync always", limit),
			over: name + " chronik /s", under: name + " nats always /s", want: 1.5, unit: "records/s",
		}}})
	}
	return rows
}

// onLeader calls run with a new topic of one partition, and deletes the topic.
func (c *cloudBench) onLeader(ctx context.Context, s *cloudCluster, run func(topic string, leader *process) error) error {
	c.topics++
	topic := fmt.Sprint("t", c.topics)
	leader, err := s.trio.createWith(ctx, topic, nil)
	if err != nil {
		return err
	}
	if err := run(topic, leader); err != nil {
		return err
	}
	return deleteTopic(ctx, leader, topic)
}

func deleteTopic(ctx context.Context, node *process, topic string) error {
	_, err := send(ctx, http.MethodDelete, "http://"+node.address+"/v1/topics/"+topic, "", nil)
	return err
}

// generated runs the HTTP or NATS generator, and records the latency.
func (c *cloudBench) generated(ctx context.Context, metric string, args []string, size int) (work, error) {
	var r loadResult
	err := child(ctx, &r, args...)
	if err := noFailures(r, err); err != nil {
		return work{}, err
	}
	c.add(metric+" p50", float64(r.P50))
	c.add(metric+" p99", float64(r.P99))
	return work{float64(r.Requests), float64(size), r.Seconds, true}, nil
}

func (c *cloudBench) cloudLatency(ctx context.Context, metric string, s *cloudCluster) error {
	if s.name == chronikName { // It is the first of each round.
		if err := c.probe(ctx); err != nil {
			return err
		}
	}
	return c.smallWrites(ctx, metric, s, 16, openLoopRate)
}

// smallWrites sends single records to the leader. The warm-up is a run of its own, so that it is not metered.
func (c *cloudBench) smallWrites(ctx context.Context, metric string, s *cloudCluster, clients int, rate float64) error {
	measure := func(args func(time.Duration) []string) error {
		if err := child(ctx, new(loadResult), args(c.warmup/2)...); err != nil {
			return err
		}
		return c.metered(ctx, metric, s, func() (work, error) { return c.generated(ctx, metric, args(c.length), smallValue) })
	}
	if s.nats != nil {
		leader, err := s.nats.leader(ctx)
		if err != nil {
			return err
		}
		return measure(func(length time.Duration) []string {
			return natsPlan{
				url: "nats://" + s.nodes[leader].address, action: "sync", clients: clients, size: smallValue, rate: rate,
				replicas: clusterSize, duration: length,
			}.args()
		})
	}
	return c.onLeader(ctx, s, func(topic string, leader *process) error {
		return measure(func(length time.Duration) []string { return c.smallPlan(leader, topic, clients, rate, length).args() })
	})
}

func (c *cloudBench) smallPlan(leader *process, topic string, clients int, rate float64, length time.Duration) loadPlan {
	return loadPlan{
		Address: leader.address, Connections: clients, Rate: rate, Duration: length,
		Path: "/v1/topics/" + topic + "/records", BodyFile: c.file("one"),
	}
}

// cloudJobs spreads the workers over the nodes, because neither system lets them choose who leads their queue.
func (c *cloudBench) cloudJobs(ctx context.Context, metric string, s *cloudCluster, limit int) error {
	ctx, cancel := context.WithCancel(ctx) // closes the connections
	defer cancel()
	records := 200_000
	if c.short {
		records = 80_000
	}
	q, fill := natsJobs(s.nodes[0], limit), func() error { return fillNats(ctx, s.nodes[0], records) }
	if s.trio != nil {
		topic := backlog{name: "jobs", partitions: 1, batch: batchRecords, records: records, codec: "producer"}
		q, fill = chronikJobs(s.nodes[0], "jobs", limit), func() error { return topic.write(ctx, s.nodes) }
	}
	if !s.hasJobs {
		s.hasJobs = true
		if err := fill(); err != nil {
			return err
		}
	}
	count := records * 9 / 10
	if limit == 1 {
		count = records / 10
	}
	c.topics++
	workers, err := q.join(ctx, fmt.Sprint("workers-", c.topics))
	if err != nil {
		return err
	}
	q.join = func(context.Context, string) ([]worker, error) { return workers, nil } // Joining is not metered.
	return c.metered(ctx, metric, s, func() (work, error) {
		rate, err := q.process(ctx, "", count)
		return work{count: float64(count), size: float64(len(event(rand.New(rand.NewPCG(1, 2))))), seconds: float64(count) / rate}, err
	})
}

// kafkaRows are compared with Apache Kafka.
func (c *cloudBench) kafkaRows() (rows []cloudRow) {
	for _, shape := range kafkaCells {
		name := fmt.Sprintf("produce/%dx%d", shape.size, shape.partitions)
		row := cloudRow{name, []string{flushName}, func(ctx context.Context, metric string, s *cloudCluster) error {
			return c.cloudProduce(ctx, metric, s, shape)
		}, []goal{{
			what: "Kafka produce, " + shape.String() + ", over Kafka flush=1",
			over: name + " chronik /s", under: name + " " + flushName + " /s", want: 2, unit: "records/s",
		}}}
		if shape.size == largeValue {
			row.peers = append(row.peers, defaultName)
			row.goals = append(row.goals, goal{
				what: "… sustained, over Kafka's default (not synced)",
				over: name + " chronik sustained bytes/s", under: name + " kafka sustained bytes/s", want: 0.95, scale: 1e-6, unit: "MB/s",
			}, goal{
				what: "… sustained, over a node's disk bandwidth, which Kafka's default reaches with enough CPU",
				over: name + " chronik sustained bytes/s", scale: 1e-6, unit: "MB/s", factor: 1 / float64(c.bandwidth),
			})
		}
		rows = append(rows, row)
	}
	return rows
}

// onKafkaTopic calls run with a plan for a new topic, and deletes the topic.
func (c *cloudBench) onKafkaTopic(ctx context.Context, s *cloudCluster, shape cell, run func(kafkaPlan) error) error {
	c.topics++
	// A server that does not sync gets no more than its disk can write in the length of a run.
	plan := kafkaPlan{
		topic: fmt.Sprint("t", c.topics), action: "produce", size: shape.size, duration: c.length,
		count: int64(c.length.Seconds()*float64(c.bandwidth)) / int64(shape.size),
	}
	if err := s.kafka.create(ctx, plan.topic, shape.partitions); err != nil {
		return err
	}
	if err := run(plan); err != nil {
		return err
	}
	return s.kafka.remove(ctx, plan.topic)
}

// warmKafka lets the JVMs compile what they will run.
func (c *cloudBench) warmKafka(ctx context.Context, s *cloudCluster) error {
	for _, shape := range []cell{{smallValue, 100}, {largeValue, 1}} {
		err := c.onKafkaTopic(ctx, s, shape, func(plan kafkaPlan) error {
			plan.duration, plan.count = 3*c.length, kafkaBytes/int64(shape.size*clusterSize)
			_, err := c.generate(ctx, s.kafka, plan)
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func (c *cloudBench) cloudProduce(ctx context.Context, metric string, s *cloudCluster, shape cell) error {
	return c.onKafkaTopic(ctx, s, shape, func(plan kafkaPlan) error {
		// Followers begin to fetch, and servers open their files, before the measurement.
		if err := s.kafka.touch(ctx, plan.topic, shape.partitions); err != nil {
			return err
		}
		return c.metered(ctx, metric, s, func() (work, error) {
			r, err := c.generate(ctx, s.kafka, plan)
			return work{float64(r.Total), float64(shape.size), r.Whole, true}, err
		})
	})
}

func (c *cloudBench) batchRows() (rows []cloudRow) {
	for _, clients := range []int{4, 16} {
		name := fmt.Sprint("batch/", clients)
		rows = append(rows, cloudRow{name, nil, func(ctx context.Context, metric string, s *cloudCluster) error {
			return c.onLeader(ctx, s, func(topic string, leader *process) error {
				plan := c.batchPlan(topic)
				plan.Address, plan.Connections, plan.Duration = leader.address, clients, c.length
				return c.metered(ctx, metric, s, func() (work, error) {
					return c.generated(ctx, metric, plan.args(), batchRecords*largeValue)
				})
			})
		}, []goal{{
			what: fmt.Sprintf("100 × 1 KB batches, %d connections, sustained, over a node's disk bandwidth", clients),
			over: name + " chronik sustained bytes/s", want: 0.85, scale: 1e-6, unit: "MB/s", factor: 1 / float64(c.bandwidth),
		}}})
	}
	return rows
}

// The catch-up has faster disks than the other rows, whose disks would hide the delay.
const (
	catchUpRoundTrip = 30 * time.Millisecond
	catchUpBandwidth = 250e6
)

func (c *cloudBench) catchUpRows() []cloudRow {
	return []cloudRow{{"catchup", nil, func(ctx context.Context, metric string, s *cloudCluster) error {
		return errors.Join(c.cloudCatchUp(ctx, metric+" near", s, 0), c.cloudCatchUp(ctx, metric+" far", s, catchUpRoundTrip))
	}, []goal{{
		what: "catch-up of one partition at a 30 ms round trip, over the same without delay (250 MB/s disks)",
		over: "catchup chronik far /s", under: "catchup chronik near /s", want: 0.7, scale: 1e-6, unit: "MB/s",
	}}}}
}

// cloudCatchUp measures how fast a restarted follower's log grows. It counts from the first tenth, because the
// round trips of a node's start are no part of the rate.
func (c *cloudBench) cloudCatchUp(ctx context.Context, metric string, s *cloudCluster, roundTrip time.Duration) error {
	size := int64(192 << 20)
	if c.short {
		size /= 2
	}
	return c.onLeader(ctx, s, func(topic string, leader *process) error {
		at, follower, err := s.trio.leader(ctx, topic)
		if err != nil {
			return err
		}
		s.nodes[follower].stop()
		if err := s.trio.waitInSync(ctx, at, topic, clusterSize-1); err != nil {
			return err
		}
		if err := c.fillExactly(leader, topic, size, 16); err != nil {
			return err
		}
		// Every node has a replica of every topic, so the follower's logs grow to the size of the leader's.
		const logBytes = "chronik_store_log_bytes"
		whole, err := nodeMetric(ctx, leader, logBytes)
		if err != nil {
			return err
		}
		s.profile.bandwidth.Store(catchUpBandwidth)
		defer s.profile.bandwidth.Store(0)
		s.profile.setRoundTrip(roundTrip)
		defer s.profile.setRoundTrip(cloudRoundTrip)
		if err := c.startMember(s.trio, follower); err != nil {
			return err
		}
		reach := func(missing int64) (got float64, err error) {
			err = await(ctx, "the follower's catch-up", func(ctx context.Context) (bool, error) {
				time.Sleep(10 * time.Millisecond) // Scraping more often would take CPU from the nodes.
				got, err = nodeMetric(ctx, s.nodes[follower], logBytes)
				return got >= whole-float64(missing), err
			})
			return got, err
		}
		first, err := reach(size * 9 / 10)
		if err != nil {
			return err
		}
		from := time.Now()
		err = c.meter(ctx, metric, s, func() (work, error) {
			last, err := reach(size / 100)
			return work{count: last - first, size: 1, seconds: time.Since(from).Seconds()}, err
		})
		return errors.Join(err, s.trio.waitInSync(ctx, at, topic, clusterSize), s.nodes[follower].readyHTTP(ctx, "/readyz"))
	})
}

// fillExactly appends at least size bytes of values, and hardly more.
func (c *cloudBench) fillExactly(leader *process, topic string, size int64, clients int) error {
	plan := c.batchPlan(topic)
	plan.Address, plan.Connections, plan.Duration = leader.address, clients, 10*time.Minute
	plan.StopAfter = size/(batchRecords*largeValue) + 1
	return noFailures(applyLoad(plan, requestMaker(plan, recordBatch(batchRecords, make([]byte, largeValue)))))
}

// noFailures turns failed requests, or a load without any response, into an error.
func noFailures(r loadResult, err error) error {
	if err == nil && (r.Errors > 0 || r.Requests == 0) {
		err = fmt.Errorf("%d of %d requests failed: %s", r.Errors, r.Errors+r.Requests, r.First)
	}
	return err
}
