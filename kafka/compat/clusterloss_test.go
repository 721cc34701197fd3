package compat

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/backup"
	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/config"
	"github.com/chroniklog/chronik/server/node"
	"github.com/chroniklog/chronik/test/long"
	"github.com/chroniklog/chronik/test/loopback"
	"github.com/chroniklog/chronik/test/s3test"
	"github.com/chroniklog/chronik/test/servertest"
	"github.com/chroniklog/chronik/test/wait"
)

const (
	localRetention = 64 << 10
	// The tiered topic gets at least five times writesPerPhase values. Its disk keeps up to two segments, of eight each.
	writesPerPhase, lossValueBytes = 40, 8 << 10
	compactedKeys                  = 8
)

// TestS3ServersClusterLoss runs three nodes under load through kills and an outage of the store, deletes their data
// directories, and compares the old cluster with one that is copied from the bucket, and one that is attached to it.
func TestS3ServersClusterLoss(t *testing.T) {
	var java []string
	if os.Getenv("CHRONIK_TEST_MINIO")+os.Getenv("CHRONIK_TEST_WEED") != "" {
		java = javaDriver(t)
	}
	s3test.EachProgram(t, func(t *testing.T, address string, store *os.Process) {
		if strings.HasSuffix(t.Name(), "/WEED") && !long.Repeats() {
			t.Skip("repeats the run on MinIO: set CHRONIK_TEST_REPEATS=1")
		}
		admin, err := minio.New(address, &minio.Options{Creds: credentials.NewEnvAWS(), Region: "us-east-1", MaxRetries: 1})
		noError(t, err)
		wait.Until(t, "the server to store an object", func() bool {
			_ = admin.MakeBucket(t.Context(), s3test.Bucket, minio.MakeBucketOptions{}) // an earlier attempt may have created it
			_, err := admin.PutObject(t.Context(), s3test.Bucket, "ready", strings.NewReader("x"), 1, minio.PutObjectOptions{})
			return err == nil
		})
		loseCluster(t, fmt.Sprintf("s3://%s?endpoint=http://%s&credentials=env", s3test.Bucket, address), store, java)
	})
}

func loseCluster(t *testing.T, url string, store *os.Process, java []string) {
	freezeStore := func() {
		noError(t, store.Signal(syscall.SIGSTOP))
		_, err := syscall.Wait4(store.Pid, nil, syscall.WUNTRACED, nil)
		noError(t, err)
	}
	old := startStoreCluster(t, url)
	oldID := old.Nodes[0].Broker.Cluster().ClusterID
	for topic, configs := range map[string]string{
		"plain": "", "debits": "", "credits": "", "compacted": `,"cleanup.policy":"compact","min.cleanable.dirty.ratio":"0"`,
		"tiered": fmt.Sprintf(`,"remote.storage.enable":"true","local.retention.bytes":"%d"`, localRetention),
	} {
		old.must("POST /v1/topics", fmt.Sprintf(`{"name":%q,"replication_factor":3,`+
			`"configs":{"segment.bytes":"65536","compression.type":"uncompressed"%s}}`, topic, configs), nil)
	}
	old.must("PUT /v1/queues/work", `{"topics":["plain"],"from":"earliest","lock_ms":600000}`, nil)
	beginTransaction := func() *kgo.Client {
		producer, err := kgo.NewClient(kgo.SeedBrokers(old.Nodes[0].Kafka), kgo.TransactionalID("never-commits"))
		noError(t, err)
		t.Cleanup(producer.Close)
		noError(t, producer.BeginTransaction())
		noError(t, producer.ProduceSync(t.Context(), &kgo.Record{Topic: "debits"}, &kgo.Record{Topic: "tiered"}).FirstErr())
		return producer
	}
	noError(t, beginTransaction().EndTransaction(t.Context(), kgo.TryAbort))

	awaitWrites, stopLoad := old.startLoad()
	finished, fields := map[int64]bool{}, ""
	phase := func() {
		awaitWrites()
		job := old.receive(2)[0] // the other one stays locked
		old.accept(job.Receipt)
		finished[job.Offset] = true
		fields += fmt.Sprintf(`,{"name":"f%d","type":"int","default":0}`, len(finished))
		old.must("POST /registry/subjects/orders/versions", fmt.Sprintf(`{"schema":%q}`, `{"type":"record","name":"o","fields":[`+fields[1:]+`]}`), nil)
	}
	phase()
	old.awaitPoint()
	victim := old.Nodes[old.Nodes[0].Broker.Cluster().Controller-1]
	victim.Kill()
	phase()
	old.restart(victim)
	freezeStore()
	victim = old.Nodes[old.partition("tiered").Leader-1]
	awaitWrites() // its uploads hang by now
	victim.Kill()
	phase()
	old.restart(victim)
	noError(t, store.Signal(syscall.SIGCONT))
	phase()
	written := stopLoad()

	wait.UntilState(t, "nine tenths of the tiered topic to leave the disk, and a compaction", func() (bool, any) {
		p := old.partition("tiered")
		return p.RemoteBytes >= 10*localRetention && 10*p.LocalStart >= 9*p.End && old.read("compacted")[0].offset > 0, p
	})
	want := old.content(java)
	for topic, count := range written {
		var values []logRecord
		for i := range count {
			values = append(values, logRecord{key: lossKey(i), value: lossValue(i)})
		}
		if topic == "compacted" {
			values = newestPerKey(values)
		}
		if !slices.EqualFunc(want.Records[topic], values, func(a, b logRecord) bool { return a.key == b.key && a.value == b.value }) {
			t.Fatalf("after %d writes, %s has %v", count, topic, want.Records[topic])
		}
	}

	// The last point has an open transaction, and the records after it never reach the store.
	beginTransaction()
	old.awaitPoint()
	freezeStore()
	old.must("POST /v1/topics/plain/records", `"too late"`, nil)
	for _, n := range old.Nodes {
		n.Kill()
		n.RemoveDataDir()
	}
	noError(t, store.Signal(syscall.SIGCONT))

	var restored *storeCluster
	for _, attach := range []bool{false, true} {
		restored = startStoreCluster(t, url)
		target, err := client.New(restored.Nodes[0].URL)
		noError(t, err)
		_, err = backup.Restore(t.Context(), target, url, backup.Options{Attach: attach, Cluster: oldID})
		noError(t, err)
		if diff := cmp.Diff(want, restored.content(java), cmp.Comparer(func(a, b logRecord) bool { return a == b })); diff != "" {
			t.Fatalf("old (-) and restored (+) with attach=%t:\n%.4000s", attach, diff)
		}
		if !attach {
			for _, n := range restored.Nodes {
				n.Kill()
			}
		}
	}
	for len(finished) < written["plain"] {
		var receipts []string
		for _, job := range restored.receive(100) {
			if finished[job.Offset] {
				t.Fatalf("the queue delivers offset %d again", job.Offset)
			}
			finished[job.Offset], receipts = true, append(receipts, job.Receipt)
		}
		restored.accept(receipts...)
	}
}

func lossKey(i int) string   { return fmt.Sprint("k", i%compactedKeys) }
func lossValue(i int) string { return fmt.Sprintf("%-*d", lossValueBytes, i) }

// newestPerKey removes what compaction may remove at any time.
func newestPerKey(records []logRecord) (newest []logRecord) {
	for _, r := range records {
		newest = append(slices.DeleteFunc(newest, func(older logRecord) bool { return older.key == r.key }), r)
	}
	return newest
}

// storeCluster is three nodes with an object store. They keep their HTTP addresses when they restart.
type storeCluster struct {
	*servertest.Cluster
	t         *testing.T
	addresses []string
}

func startStoreCluster(t *testing.T, url string) *storeCluster {
	const often = 200 * time.Millisecond
	addresses, err := loopback.New().Addresses(3)
	noError(t, err)
	return &storeCluster{t: t, addresses: addresses, Cluster: servertest.StartCluster(t, 3,
		servertest.WithTuning(node.Tuning{Broker: server.Tuning{SnapshotInterval: often}}), servertest.WithConfig(func(c *config.Config) {
			c.HTTP, c.ObjectStore = addresses[c.NodeID-1], url
			c.RestorePointInterval, c.RetentionCheckInterval, c.ObjectStoreUploadInterval = 5*often, often, often
		}))}
}

// call sends "METHOD /path" to any node. Like a client, it retries if the node is down or the error is retryable.
func (c *storeCluster) call(request, body string, response any) error {
	ctx, cancel := context.WithTimeout(c.t.Context(), time.Minute)
	defer cancel()
	method, path, _ := strings.Cut(request, " ")
	for {
		req, err := http.NewRequestWithContext(ctx, method, "http://"+c.addresses[rand.IntN(3)]+path, strings.NewReader(body))
		if err != nil {
			return err
		}
		if req.Header.Set("Content-Type", "application/json"); strings.Contains(path, "/records?key=") {
			req.Header.Set("Idempotency-Key", strings.TrimSpace(body))
		}
		var text []byte
		resp, err := http.DefaultClient.Do(req)
		if err == nil {
			text, err = io.ReadAll(resp.Body)
			resp.Body.Close()
		}
		switch {
		case err != nil:
		case resp.StatusCode < 300 && response == nil:
			return nil
		case resp.StatusCode < 300:
			return json.Unmarshal(text, response)
		default:
			err = fmt.Errorf("%s: %s: %s", request, resp.Status, text)
			if resp.StatusCode < http.StatusServiceUnavailable && !strings.Contains(string(text), `"retryable":true`) {
				return err
			}
		}
		select {
		case <-ctx.Done():
			return errors.Join(err, ctx.Err())
		case <-time.After(10 * time.Millisecond):
		}
	}
}

func (c *storeCluster) must(request, body string, response any) {
	c.t.Helper()
	noError(c.t, c.call(request, body, response))
}

// startLoad writes to all topics, exactly once per value. stop returns how many values each topic has.
func (c *storeCluster) startLoad() (awaitWrites func(), stop func() map[string]int) {
	counts := map[string]*atomic.Int64{"plain": {}, "compacted": {}, "tiered": {}, "debits": {}}
	var writers sync.WaitGroup
	var stopped atomic.Bool
	for topic, count := range counts {
		writers.Go(func() {
			pace := time.Tick(20 * time.Millisecond) // limits the amount of data on a fast machine
			for i := 0; !stopped.Load(); i++ {
				request, body := "POST /v1/topics/"+topic+"/records?key="+lossKey(i), lossValue(i)
				if topic == "debits" {
					request, body = "POST /v1/transactions", fmt.Sprintf(`{"id":"t%d","produce":[`+
						`{"topic":"debits","key":%[2]q,"value":%[3]q},{"topic":"credits","key":%[2]q,"value":%[3]q}]}`, i, lossKey(i), body)
				}
				if err := c.call(request, body, nil); err != nil {
					c.t.Error(err)
					return
				}
				count.Add(1)
				<-pace
			}
		})
	}
	c.t.Cleanup(writers.Wait)
	awaitWrites = func() {
		goals := map[string]int64{}
		for topic, count := range counts {
			goals[topic] = count.Load() + writesPerPhase
		}
		for topic, goal := range goals {
			wait.Until(c.t, "writes to "+topic, func() bool { return counts[topic].Load() >= goal })
		}
	}
	return awaitWrites, func() map[string]int {
		stopped.Store(true)
		writers.Wait()
		written := map[string]int{"credits": int(counts["debits"].Load())}
		for topic, count := range counts {
			written[topic] = int(count.Load())
		}
		return written
	}
}

type tieredPartition struct {
	Leader      int
	End         int64 `json:"high_watermark"`
	LocalStart  int64 `json:"local_start_offset"`
	RemoteBytes int64 `json:"remote_bytes"`
}

func (c *storeCluster) partition(topic string) (p tieredPartition) {
	c.must("GET /v1/topics/"+topic+"/partitions/0", "", &p)
	return p
}

// restart returns when the node is in sync again, so that the next kill leaves two replicas.
func (c *storeCluster) restart(n *servertest.Node) {
	n.Restart()
	wait.UntilState(c.t, "all replicas to be in sync", func() (bool, any) {
		var state map[string]any
		c.must("GET /v1/cluster", "", &state)
		return state["under_replicated_partitions"] == 0.0, state
	})
}

// awaitPoint waits until a scheduled restore point has everything that happened before the call.
func (c *storeCluster) awaitPoint() {
	since := time.Now()
	wait.UntilState(c.t, "a restore point", func() (bool, any) {
		var s server.StorageStatus
		c.must("GET /v1/storage", "", &s)
		return s.CurrentAt.After(since) && s.Newest != nil && s.Newest.StalePartitions == 0, s
	})
}

type queuedJob struct {
	Offset  int64
	Receipt string
}

func (c *storeCluster) receive(limit int) []queuedJob {
	var page struct{ Records []queuedJob }
	if c.must("POST /v1/queues/work/receive", fmt.Sprintf(`{"limit":%d,"wait_ms":20000}`, limit), &page); len(page.Records) == 0 {
		c.t.Fatal("the queue delivers nothing")
	}
	return page.Records
}

// accept sends the receipts again after a retryable error, such as a change of the leader.
func (c *storeCluster) accept(receipts ...string) {
	wait.UntilState(c.t, "the queue to accept the records", func() (bool, any) {
		var response json.RawMessage
		c.must("POST /v1/queues/work/ack", `{"accept":["`+strings.Join(receipts, `","`)+`"]}`, &response)
		accepted := strings.Count(string(response), `"status":"ok"`) == len(receipts)
		if !accepted && !strings.Contains(string(response), `"retryable":true`) {
			c.t.Fatalf("accept: %s", response)
		}
		return accepted, string(response)
	})
}

// read returns the committed records of a topic over HTTP.
func (c *storeCluster) read(topic string) (records []logRecord) {
	for next, end := int64(0), c.partition(topic).End; next < end; {
		var page struct {
			Next    int64 `json:"next_offset"`
			Records []struct {
				Offset     int64
				Key, Value string
			}
		}
		if c.must(fmt.Sprintf("GET /v1/topics/%s/partitions/0/records?wait=20s&offset=%d", topic, next), "", &page); page.Next <= next {
			c.t.Fatalf("%s is readable up to offset %d of %d", topic, next, end)
		}
		for _, r := range page.Records {
			records = append(records, logRecord{r.Offset, r.Key, r.Value})
		}
		next = page.Next
	}
	return records
}

type clusterContent struct {
	Records map[string][]logRecord
	Configs map[string]any
	Schemas []any
}

// content reads the cluster over HTTP, and checks that a Java consumer gets the same records.
func (c *storeCluster) content(java []string) clusterContent {
	all := clusterContent{Records: map[string][]logRecord{}, Configs: map[string]any{}}
	consumer := startDriver(c.t, java, c.Nodes[0].Kafka)
	for _, topic := range []string{"plain", "compacted", "debits", "credits", "tiered"} {
		consumer.send(c.t, "read", topic, "any-rack") // without a group, whose offsets would be restored
		var described struct{ Configs any }
		c.must("GET /v1/topics/"+topic, "", &described)
		all.Records[topic], all.Configs[topic] = c.read(topic), described.Configs
	}
	all.Records["compacted"] = newestPerKey(all.Records["compacted"])
	for topic, want := range all.Records {
		wait.UntilState(c.t, "the Java consumer to read "+topic, func() (bool, any) {
			got, err := consumer.result(topic)
			if noError(c.t, err); topic == "compacted" {
				got = newestPerKey(got)
			}
			return slices.Equal(got, want), got
		})
	}
	noError(c.t, consumer.stdin.(io.Closer).Close()) // ends the driver
	if c.must("GET /registry/schemas", "", &all.Schemas); len(all.Schemas) != 4 {
		c.t.Fatalf("the registry has %v, want a schema from each phase", all.Schemas)
	}
	return all
}
