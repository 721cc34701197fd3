package compat

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chroniklog/chronik/server/backup"
	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/config"
	"github.com/chroniklog/chronik/server/controller"
	"github.com/chroniklog/chronik/server/node"
	"github.com/chroniklog/chronik/test/loopback"
	"github.com/chroniklog/chronik/test/servertest"
)

// brokers is a cluster that the matrix runs against, with a proxy in front of each broker.
type brokers struct {
	seed    string
	fetches *fetchCounter
	client  *kgo.Client
	admin   *kadm.Client
	chronik *servertest.Cluster // nil for Apache Kafka
}

func newBrokers(t *testing.T, fetches *fetchCounter, seed string, chronik *servertest.Cluster) *brokers {
	t.Helper()
	b := &brokers{seed: seed, fetches: fetches, chronik: chronik}
	b.client = b.connect(t)
	b.admin = kadm.NewClient(b.client)
	return b
}

func chronikBrokers(t *testing.T, nodes int) *brokers {
	t.Helper()
	listen, err := loopback.New().Addresses(nodes) // they stay the same across a restart
	if err != nil {
		t.Fatal(err)
	}
	fetches := newFetchCounter()
	var advertise []string
	for _, addr := range listen {
		proxy, forwardTo := fetches.proxy(t)
		forwardTo(addr)
		advertise = append(advertise, proxy)
	}
	// The drivers compete with the nodes for processors. Failover is not what the matrix tests.
	noFailover := servertest.WithTuning(node.Tuning{Controller: func(r *controller.Rules) { r.SessionMs = 30_000 }})
	cluster := servertest.StartCluster(t, nodes, servertest.Unchecked(), noFailover, servertest.WithConfig(func(c *config.Config) {
		c.Kafka, c.KafkaAdvertise = listen[c.NodeID-1], advertise[c.NodeID-1]
		c.GroupInitialDelay, c.RetentionCheckInterval = 0, 200*time.Millisecond
		c.MirrorAllow = []string{"127.0.0.1"}
	}))
	return newBrokers(t, fetches, advertise[0], cluster)
}

func apacheBrokers(t *testing.T, lib string) *brokers {
	t.Helper()
	fetches := newFetchCounter()
	proxy, forwardTo := fetches.proxy(t)
	forwardTo(startKafka(t, lib, "advertised.listeners=PLAINTEXT://"+proxy, "log.cleaner.backoff.ms=200",
		"log.cleaner.dedupe.buffer.size=2000000", "transaction.state.log.num.partitions=4"))
	return newBrokers(t, fetches, proxy, nil)
}

func (b *brokers) connect(t *testing.T, opts ...kgo.Opt) *kgo.Client {
	t.Helper()
	c, err := kgo.NewClient(append(opts, kgo.SeedBrokers(strings.Split(b.seed, ",")...), kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.ProducerBatchMaxBytes(100_000), kgo.MetadataMinAge(50*time.Millisecond))...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

// eventually polls until check returns nil, and fails the test with the last error if it never does.
// The timeout only ends a test that hangs.
func eventually(t *testing.T, check func() error) {
	t.Helper()
	deadline := time.Now().Add(3 * time.Minute)
	for err := check(); err != nil; err = check() {
		if time.Now().After(deadline) {
			t.Fatal(err)
		}
		time.Sleep(25 * time.Millisecond)
	}
}

// partition describes a partition of a topic. It bypasses the client's metadata cache.
func (b *brokers) partition(t *testing.T, topic string, number int32) (id [16]byte, p kmsg.MetadataResponseTopicPartition, err error) {
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{{Topic: &topic}}
	resp, err := req.RequestWith(t.Context(), b.client)
	if err != nil {
		return id, p, err
	}
	found := resp.Topics[0]
	for _, p := range found.Partitions {
		if p.Partition == number && p.Leader >= 0 {
			return found.TopicID, p, nil
		}
	}
	return id, p, errors.Join(fmt.Errorf("%s has no leader", topic), kerr.ErrorForCode(found.ErrorCode))
}

// stored returns the records of an untrimmed topic with one partition, up to the end for the isolation level.
func (b *brokers) stored(t *testing.T, topic string, committed bool) (records []logRecord, err error) {
	fetched, _, err := b.fetchAll(t, topic, 0, 0, committed)
	for _, r := range fetched {
		records = append(records, logRecord{r.Offset, string(r.Key), string(r.Value)})
	}
	return records, err
}

// fetchAll returns the records of a partition from an offset on, and the end for the isolation level.
func (b *brokers) fetchAll(t *testing.T, topic string, number int32, from int64, committed bool) (records []*kgo.Record, end int64, err error) {
	id, p, err := b.partition(t, topic, number)
	if err != nil {
		return nil, 0, err
	}
	req, opts := kmsg.NewPtrFetchRequest(), kgo.ProcessFetchPartitionOpts{Topic: topic, Offset: from}
	if committed {
		req.IsolationLevel, opts.IsolationLevel = 1, kgo.ReadCommitted()
	}
	for {
		part := kmsg.NewFetchRequestTopicPartition()
		part.Partition, part.FetchOffset, part.PartitionMaxBytes = number, opts.Offset, 1<<20
		req.Topics = []kmsg.FetchRequestTopic{{Topic: topic, TopicID: id, Partitions: []kmsg.FetchRequestTopicPartition{part}}}
		resp, err := req.RequestWith(t.Context(), b.client.Broker(int(p.Leader)))
		if err != nil {
			return nil, 0, err
		}
		if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
			return nil, 0, err
		}
		fetched, next := kgo.ProcessFetchPartition(opts, &resp.Topics[0].Partitions[0], kgo.DefaultDecompressor(), nil)
		if records = append(records, fetched.Records...); fetched.Err != nil || next <= opts.Offset {
			return records, opts.Offset, fetched.Err
		}
		opts.Offset = next
	}
}

// compact waits until compaction has removed from the logs what it can.
func (b *brokers) compact(t *testing.T, logs []*topicLog) {
	t.Helper()
	if b.chronik != nil { // it compacts only what a checkpoint covers, and a shutdown writes one
		b.chronik.Stop(b.chronik.Nodes...)
		if err := b.chronik.Start(); err != nil {
			t.Fatal(err)
		}
	}
	for _, l := range logs {
		if len(l.removable) == 0 {
			continue
		}
		eventually(t, func() error {
			records, err := b.stored(t, l.topic, false)
			if slices.ContainsFunc(records, func(r logRecord) bool { return slices.Contains(l.removable, r) }) {
				return fmt.Errorf("%s has %v: compaction did not remove %v", l.topic, records, l.removable)
			}
			return err
		})
	}
}

// move reassigns each log to a broker that has no copy of it.
func (b *brokers) move(t *testing.T, logs []*topicLog) {
	t.Helper()
	var req kadm.AlterPartitionAssignmentsReq
	for _, l := range logs {
		eventually(t, func() error {
			_, p, err := b.partition(t, l.topic, 0)
			req.Assign(l.topic, 0, []int32{p.Leader%int32(len(b.chronik.Nodes)) + 1})
			return err
		})
	}
	resp, err := b.admin.AlterPartitionAssignments(t.Context(), req)
	if err := errors.Join(err, resp.Error()); err != nil {
		t.Fatal(err)
	}
	for topic, target := range req {
		eventually(t, func() error {
			_, p, err := b.partition(t, topic, 0)
			if err == nil && !slices.Equal(p.Replicas, target[0]) {
				return fmt.Errorf("%s is on brokers %v, want %v", topic, p.Replicas, target[0])
			}
			return err
		})
	}
}

// restore copies the logs from source through a backup, and stops source. b must be empty.
func (b *brokers) restore(t *testing.T, source *brokers, logs []*topicLog) {
	t.Helper()
	from, fromErr := client.New(source.chronik.Nodes[0].URL)
	to, toErr := client.New(b.chronik.Nodes[0].URL)
	if err := errors.Join(fromErr, toErr); err != nil {
		t.Fatal(err)
	}
	dir, opts := filepath.Join(t.TempDir(), "backup"), backup.Options{Release: "test", Now: time.Now}
	if _, err := backup.Take(t.Context(), from, dir, opts); err != nil {
		t.Fatal(err)
	}
	source.chronik.Stop(source.chronik.Nodes...)
	if _, err := backup.Restore(t.Context(), to, dir, opts); err != nil {
		t.Fatal(err)
	}
	for _, l := range logs {
		l.brokers = b
		l.transactionEnded(kgo.TryAbort) // a restore aborts open transactions
	}
}
