package compat

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/test/chaos"
)

// operator runs the chronik command against one cluster.
type operator struct {
	bin string
	env []string
}

// run returns standard output, and after a failure also standard error.
func (o operator) run(t *testing.T, args ...string) (string, error) {
	t.Helper()
	return command{env: o.env, only: true, limit: 6 * time.Minute}.run(t, o.bin, args...)
}

func (o operator) must(t *testing.T, args ...string) string {
	t.Helper()
	return command{env: o.env, only: true, limit: 6 * time.Minute}.must(t, o.bin, args...)
}

// await polls "mirror describe" until the status is as wanted.
func (o operator) await(t *testing.T, name, what string, wanted func(*client.Mirror) bool) (m client.Mirror) {
	t.Helper()
	pace := time.Tick(200 * time.Millisecond) // each poll starts a process
	eventually(t, func() error {
		out, err := o.run(t, "mirror", "describe", name, "--output", "json")
		if m = (client.Mirror{}); err == nil {
			noError(t, json.Unmarshal([]byte(out), &m))
		}
		if err == nil && wanted(&m) {
			return nil
		}
		<-pace
		return fmt.Errorf("waiting for %s: %s", what, out)
	})
	return m
}

func topicStatus(m *client.Mirror, name string) client.MirrorTopic {
	if i := slices.IndexFunc(m.Topics, func(t client.MirrorTopic) bool { return t.Name == name }); i >= 0 {
		return m.Topics[i]
	}
	return client.MirrorTopic{}
}

// awaitEnds waits until the local partitions have reached the offsets, and fails if one of them stops.
func (o operator) awaitEnds(t *testing.T, name string, ends kadm.ListedOffsets) {
	t.Helper()
	o.await(t, name, fmt.Sprint("the offsets ", ends.KOffsets()), func(m *client.Mirror) bool {
		reached := true
		ends.Each(func(end kadm.ListedOffset) {
			topic := topicStatus(m, end.Topic)
			if topic.State == "stopped" {
				t.Fatalf("the mirror has stopped: %+v", topic)
			}
			reached = reached && int(end.Partition) < len(topic.Partitions) && topic.Partitions[end.Partition].LocalEnd >= end.Offset
		})
		return reached
	})
}

func (o operator) awaitStop(t *testing.T, name, topic, reason string) client.MirrorTopic {
	t.Helper()
	m := o.await(t, name, topic+" to stop", func(m *client.Mirror) bool { return topicStatus(m, topic).State == "stopped" })
	status := topicStatus(&m, topic)
	if status.Reason != reason {
		t.Fatalf("want the reason %s, got %+v", reason, status)
	}
	return status
}

func (o operator) promote(t *testing.T, name string, flags ...string) (p client.MirrorPromotion) {
	t.Helper()
	out := o.must(t, append([]string{"mirror", "promote", name, "--quiet-for", "1s", "--timeout", "3m", "--output", "json"}, flags...)...)
	noError(t, json.Unmarshal([]byte(out), &p))
	return p
}

// verify repeats the command only if a leader has moved during it, which a restarted node causes.
func (o operator) verify(t *testing.T, name string, partitions int) {
	t.Helper()
	eventually(t, func() error {
		out, err := o.run(t, "mirror", "verify", name, "--output", "json")
		if strings.Contains(out, `"result":"failed"`) && !strings.Contains(out, `"result":"different"`) {
			t.Log(out)
			return errors.New(out)
		} else if err != nil || strings.Count(out, `"result":"equal"`) != partitions {
			t.Fatalf("verify: want %d equal partitions, got %v:\n%s", partitions, err, out)
		}
		return nil
	})
}

// processCluster is three nodes, each a process.
type processCluster struct {
	*chaos.Cluster
	*brokers
	operator
}

func startProcessCluster(t *testing.T, bin string) *processCluster {
	t.Helper()
	c, err := chaos.NewDirectCluster(bin, t.TempDir(), 3, "--mirror-allow", "127.0.0.0/8", "--group-initial-delay", "0s")
	noError(t, err)
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(c.Logs())
		}
		c.Close()
	})
	p := &processCluster{Cluster: c, operator: operator{bin, []string{"CHRONIK_SERVER=" + strings.Join(c.URLs(), ",")}}}
	p.brokers = newBrokers(t, nil, strings.Join(c.KafkaAddrs(), ","), nil)
	p.recover(t)
	return p
}

// recover starts the nodes that are down, and waits until the replicas of the topics are in sync.
func (c *processCluster) recover(t *testing.T, topics ...string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	noError(t, c.Start(ctx))
	noError(t, c.Healthy(ctx, topics...))
}

// createTopic takes configs as NAME=VALUE.
func (b *brokers) createTopic(t *testing.T, topic string, partitions int32, configs ...string) {
	t.Helper()
	values := map[string]*string{}
	for _, config := range configs {
		name, value, _ := strings.Cut(config, "=")
		values[name] = &value
	}
	_, err := b.admin.CreateTopic(t.Context(), partitions, -1, values, topic)
	noError(t, err)
}

// ends returns the high watermarks, as soon as all partitions have a leader.
func (b *brokers) ends(t *testing.T, topics ...string) (ends kadm.ListedOffsets) {
	t.Helper()
	eventually(t, func() (err error) {
		if ends, err = b.admin.ListEndOffsets(t.Context(), topics...); err == nil && len(ends) != len(topics) {
			err = fmt.Errorf("of the topics %v, found only %v", topics, ends)
		}
		return errors.Join(err, ends.Error())
	})
	return ends
}

// fullRecord has everything that a mirror must keep.
type fullRecord struct {
	Offset, Timestamp int64
	AppendTime        bool
	Codec             uint8
	Key, Value        string
	Tombstone         bool
	Headers           []kgo.RecordHeader
}

// logs are committed records by TOPIC/PARTITION.
type logs map[string][]fullRecord

// readAll reads idle topics to their end. It fetches on its own, because a consumer does not show when it has passed a final gap.
func (b *brokers) readAll(t *testing.T, topics ...string) logs {
	t.Helper()
	all := logs{}
	b.ends(t, topics...).Each(func(end kadm.ListedOffset) {
		name := fmt.Sprintf("%s/%d", end.Topic, end.Partition)
		eventually(t, func() error {
			starts, err := b.admin.ListStartOffsets(t.Context(), end.Topic)
			start, found := starts.Lookup(end.Topic, end.Partition)
			if err := errors.Join(err, start.Err); err != nil || !found {
				return fmt.Errorf("the start of %s is unknown: %v", name, err)
			}
			records, next, err := b.fetchAll(t, end.Topic, end.Partition, start.Offset, true)
			if all[name] = nil; err == nil && next < end.Offset {
				return fmt.Errorf("%s is readable up to offset %d of %d", name, next, end.Offset)
			}
			for _, r := range records {
				all[name] = append(all[name], fullRecord{
					r.Offset, r.Timestamp.UnixMilli(), r.Attrs.TimestampType() == 1, r.Attrs.CompressionType(),
					string(r.Key), string(r.Value), r.Value == nil, r.Headers,
				})
			}
			return err
		})
	})
	return all
}

// The topics of a workload.
const (
	plainTopic         = "shop.plain"
	appendTimeTopic    = "shop.append-time"
	compactedTopic     = "shop.compacted"
	transactionalTopic = "shop.transactional"
	workloadPartitions = 2
)

func workloadTopics() []string {
	return []string{plainTopic, appendTimeTopic, compactedTopic, transactionalTopic}
}

func (b *brokers) createWorkloadTopics(t *testing.T) {
	t.Helper()
	b.createTopic(t, plainTopic, workloadPartitions)
	b.createTopic(t, appendTimeTopic, workloadPartitions, "message.timestamp.type=LogAppendTime")
	b.createTopic(t, compactedTopic, workloadPartitions, "cleanup.policy=compact", "segment.ms=1000", "min.cleanable.dirty.ratio=0.01")
	b.createTopic(t, transactionalTopic, workloadPartitions)
}

// compacted returns what no further compaction changes: the last record of each key.
func (l logs) compacted() logs {
	l = maps.Clone(l)
	for name, records := range l {
		if strings.HasPrefix(name, compactedTopic+"/") {
			last := map[string]int64{}
			for _, r := range records {
				last[r.Key] = r.Offset
			}
			l[name] = slices.DeleteFunc(slices.Clone(records), func(r fullRecord) bool { return r.Offset != last[r.Key] })
		}
	}
	return l
}

func wantSameLogs(t *testing.T, want, got logs) {
	t.Helper()
	if diff := cmp.Diff(want.compacted(), got.compacted()); diff != "" {
		t.Fatalf("the copy differs (-source +copy):\n%.4000s", diff)
	}
}

// workload writes to all partitions of workloadTopics: with every codec, with tombstones, and in transactions of which a third abort.
type workload struct {
	rounds [2]atomic.Int64 // of the plain and the transactional writer
	stop   func()          // finishes the current rounds
	abort  func()          // does not wait for the brokers
}

const abortedValue = "aborted"

func startWorkload(t *testing.T, b *brokers) *workload {
	t.Helper()
	connect := func(opts ...kgo.Opt) *kgo.Client {
		c, err := kgo.NewClient(append(opts, kgo.SeedBrokers(strings.Split(b.seed, ",")...), kgo.MetadataMinAge(100*time.Millisecond),
			kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.UnknownTopicRetries(-1))...)
		if err != nil {
			t.Error(err)
		}
		return c
	}
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Minute)
	write := func(c *kgo.Client, round int64, value string, topics ...string) error {
		var records []*kgo.Record
		for _, topic := range topics {
			for i := range int64(3 * workloadPartitions) {
				r := &kgo.Record{
					Topic: topic, Partition: int32(i % workloadPartitions), Key: fmt.Appendf(nil, "k%d", (round+i*i)%23),
					Value:   fmt.Appendf(nil, "%s %d.%d %s", value, round, i, strings.Repeat("x", 40)),
					Headers: []kgo.RecordHeader{{Key: "round", Value: fmt.Append(nil, round)}, {Key: "null"}},
				}
				if topic == compactedTopic && i < workloadPartitions {
					r.Value = nil
				}
				records = append(records, r)
			}
		}
		return c.ProduceSync(ctx, records...).FirstErr()
	}

	var producers []*kgo.Client
	for _, codec := range []kgo.CompressionCodec{
		kgo.NoCompression(), kgo.GzipCompression(), kgo.SnappyCompression(), kgo.Lz4Compression(), kgo.ZstdCompression(),
	} {
		producers = append(producers, connect(kgo.ProducerBatchCompression(codec)))
	}
	transactional := connect(kgo.TransactionalID("workload"))
	steps := []func(round int64) error{
		func(round int64) error {
			return write(producers[round%int64(len(producers))], round, "plain", plainTopic, appendTimeTopic, compactedTopic)
		},
		func(round int64) error {
			value, end := "committed", kgo.TryCommit
			if round%3 == 1 {
				value, end = abortedValue, kgo.TryAbort
			}
			err := transactional.BeginTransaction()
			if err == nil {
				err = write(transactional, round, value, transactionalTopic)
			}
			if err == nil {
				err = transactional.EndTransaction(ctx, end)
			}
			if err != nil { // the next producer with this id ends the transaction
				transactional.Close()
				transactional = connect(kgo.TransactionalID("workload"))
			}
			return err
		},
	}

	w := &workload{}
	var writers sync.WaitGroup
	var stopping atomic.Bool
	for i, step := range steps {
		writers.Go(func() {
			for pace := time.Tick(50 * time.Millisecond); ctx.Err() == nil; <-pace {
				if err := step(w.rounds[i].Load()); err != nil {
					t.Logf("a write is retried: %v", err)
				} else if w.rounds[i].Add(1); stopping.Load() {
					return
				}
			}
		})
	}
	w.stop = func() { stopping.Store(true); writers.Wait() }
	w.abort = func() {
		cancel()
		for _, c := range producers { // a cancellation does not fail records that were sent
			c.Close()
		}
		writers.Wait()
		transactional.Close()
	}
	w.abort = sync.OnceFunc(w.abort)
	t.Cleanup(w.abort)
	return w
}

// advance waits until every codec has been used again, and transactions have committed and aborted.
func (w *workload) advance(t *testing.T) {
	t.Helper()
	plain, transactions := w.rounds[0].Load()+6, w.rounds[1].Load()+4
	eventually(t, func() error {
		if w.rounds[0].Load() < plain || w.rounds[1].Load() < transactions {
			return errors.New("the producers make no progress")
		}
		return nil
	})
}

// consumers are groups of one library, one for each protocol, that read workloadTopics and move between clusters.
type consumers struct {
	library string
	command []string
	driver  *driver
	// earlier is what the groups have read on earlier clusters, by GROUP/TOPIC/PARTITION.
	earlier map[string][]logRecord
}

func (c *consumers) groups() []string {
	return []string{c.library + "-classic", c.library + "-consumer"}
}

func (c *consumers) join(t *testing.T, b *brokers) {
	t.Helper()
	c.driver = startDriver(t, c.command, b.seed)
	for _, group := range c.groups() {
		c.driver.send(t, "join", group, strings.TrimPrefix(group, c.library+"-"), strings.Join(workloadTopics(), ","))
	}
}

// awaitRecords waits until each group has read, in each partition, a record with at least the given offset.
func (c *consumers) awaitRecords(t *testing.T, lastOffsets map[string]int64) {
	t.Helper()
	for _, group := range c.groups() {
		for name, offset := range lastOffsets {
			eventually(t, func() error {
				_, err := c.driver.result(group)
				noError(t, err)
				if got, _ := c.driver.result(group + "/" + name); len(got) == 0 || got[len(got)-1].offset < offset {
					return fmt.Errorf("%s has read %d records of %s, but not offset %d", group, len(got), name, offset)
				}
				return nil
			})
		}
	}
}

// leave closes the consumers. If their cluster has crashed, they may have read records again, from their last commit on.
func (c *consumers) leave(t *testing.T, crashed bool) {
	t.Helper()
	for _, group := range c.groups() {
		c.driver.send(t, "leave", group)
	}
	for _, group := range c.groups() {
		eventually(t, func() error {
			_, err := c.driver.result(group)
			noError(t, err)
			c.driver.mu.Lock()
			defer c.driver.mu.Unlock()
			if !c.driver.left[group] {
				return fmt.Errorf("%s has not left", group)
			}
			return nil
		})
	}
	if c.earlier == nil {
		c.earlier = map[string][]logRecord{}
	}
	for name, received := range c.driver.received {
		var kept []logRecord
		for _, r := range received {
			for crashed && len(kept) > 0 && kept[len(kept)-1].offset >= r.offset {
				kept = kept[:len(kept)-1]
			}
			kept = append(kept, r)
		}
		c.earlier[name] = append(c.earlier[name], kept...)
	}
}

// finish has the consumers read to the end of the logs and leave. Over all clusters, they must have read each record once.
func (c *consumers) finish(t *testing.T, want logs) {
	t.Helper()
	last := map[string]int64{}
	for name, records := range want {
		last[name] = records[len(records)-1].Offset
	}
	c.awaitRecords(t, last)
	c.leave(t, false)
	for _, group := range c.groups() {
		for name, records := range want.compacted() {
			got := c.earlier[group+"/"+name]
			for i := 1; i < len(got); i++ {
				if got[i].offset <= got[i-1].offset {
					t.Fatalf("%s has read %v after %v in %s", group, got[i], got[i-1], name)
				}
			}
			if strings.HasPrefix(name, compactedTopic+"/") {
				got = newestPerKey(slices.Clone(got))
			}
			var expected []logRecord
			for _, r := range records {
				expected = append(expected, logRecord{r.Offset, r.Key, r.Value})
			}
			if diff := cmp.Diff(expected, got, cmp.AllowUnexported(logRecord{})); diff != "" {
				t.Errorf("%s has read other records of %s (-want +got):\n%.2000s", group, name, diff)
			}
		}
	}
}

// awaitProgress waits until the groups have read, in each partition, a record that is written after the call.
func awaitProgress(t *testing.T, b *brokers, all ...*consumers) {
	t.Helper()
	next := map[string]int64{}
	b.ends(t, workloadTopics()...).Each(func(end kadm.ListedOffset) { next[fmt.Sprintf("%s/%d", end.Topic, end.Partition)] = end.Offset })
	for _, c := range all {
		c.awaitRecords(t, next)
	}
}

// committed returns a group's offsets by TOPIC/PARTITION.
func (b *brokers) committed(t *testing.T, group string) (offsets map[string]int64) {
	t.Helper()
	eventually(t, func() error {
		offsets = map[string]int64{}
		resp, err := b.admin.FetchOffsets(t.Context(), group)
		if errors.Is(err, kerr.GroupIDNotFound) {
			return nil
		}
		resp.Each(func(o kadm.OffsetResponse) { offsets[fmt.Sprintf("%s/%d", o.Topic, o.Partition)] = o.At })
		return errors.Join(err, resp.Error())
	})
	return offsets
}
