package nodetest

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/chroniklog/chronik/server/backup"
	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/config"
	"github.com/chroniklog/chronik/server/internal/mirror/offsetsync"
	"github.com/chroniklog/chronik/test/servertest"
	"github.com/chroniklog/chronik/test/wait"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func connect(t *testing.T, addr string, opts ...kgo.Opt) *kgo.Client {
	t.Helper()
	cl, err := kgo.NewClient(append(opts, kgo.SeedBrokers(addr), kgo.RetryBackoffFn(func(int) time.Duration { return 10 * time.Millisecond }))...)
	must(t, err)
	t.Cleanup(cl.Close)
	return cl
}

func httpClient(t *testing.T, n *servertest.Node) *client.Client {
	t.Helper()
	c, err := client.New(n.URL)
	must(t, err)
	return c.Through(n.Client.Transport)
}

// withTopics creates the topics "orders" and "other", and returns a client.
func withTopics(t *testing.T, addr string) *kgo.Client {
	t.Helper()
	cl := connect(t, addr, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	created, err := kadm.NewClient(cl).CreateTopics(t.Context(), 2, -1, nil, "orders", "other")
	must(t, errors.Join(err, created.Error()))
	return cl
}

func commit(t *testing.T, cl *kgo.Client, id, topic string, p int32, offset int64) {
	t.Helper()
	var offsets kadm.Offsets
	offsets.Add(kadm.Offset{Topic: topic, Partition: p, At: offset, LeaderEpoch: 0, Metadata: "of " + id})
	must(t, kadm.NewClient(cl).CommitAllOffsets(t.Context(), id, offsets))
}

func wantOffsets(t *testing.T, cl *kgo.Client, id string, want ...string) {
	t.Helper()
	fetched, err := kadm.NewClient(cl).FetchOffsets(t.Context(), id)
	must(t, err)
	var got []string
	for _, o := range fetched.Sorted() {
		got = append(got, fmt.Sprintf("%s/%d=%d epoch %d %s", o.Topic, o.Partition, o.At, o.LeaderEpoch, o.Metadata))
	}
	if !slices.Equal(got, want) {
		t.Errorf("group %s has %q, want %q", id, got, want)
	}
}

func matches(id string) bool { return id != "unmatched" }

// request copies partition 0 of "orders", whose local log has the offsets 2 to 10.
func request(source *kgo.Client, local *servertest.Node, since time.Time) offsetsync.Request {
	return offsetsync.Request{
		Source: source, Local: local.Node().Groups(), Match: matches, Topics: []string{"orders"},
		Logs: func(context.Context) map[offsetsync.Partition]offsetsync.Log {
			return map[offsetsync.Partition]offsetsync.Log{{Topic: "orders"}: {Start: 2, End: 10, Since: since}}
		},
	}
}

func wantSync(t *testing.T, r offsetsync.Request, want offsetsync.Result) {
	t.Helper()
	got, err := offsetsync.Sync(t.Context(), r)
	must(t, err)
	for i, s := range got.Skipped {
		got.Skipped[i], _, _ = strings.Cut(s, ": ")
	}
	if len(got.Matched) < got.Copied+len(got.Skipped) {
		t.Errorf("only %q have matched", got.Matched)
	}
	got.Matched = nil
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}

func TestSync(t *testing.T) {
	t.Parallel()
	addr := servertest.Start(t).Kafka
	nodes := servertest.StartCluster(t, 3, servertest.NoSync()).Nodes
	source, local, since := withTopics(t, addr), withTopics(t, nodes[0].Kafka), time.Now()
	for id, offset := range map[string]int64{"inside": 5, "ahead": 11, "behind": 1, "used": 12, "queue": 5, "unmatched": 5} {
		commit(t, source, id, "orders", 0, offset)
	}
	commit(t, source, "inside", "orders", 1, 5)
	commit(t, source, "inside", "other", 0, 5)
	commit(t, source, "elsewhere", "other", 0, 5)
	commit(t, local, "used", "orders", 0, 3)
	must(t, httpClient(t, nodes[0]).Call(t.Context(), http.MethodPut, "/v1/queues/queue", map[string]any{"topics": []string{"other"}}, nil))
	for _, n := range nodes {
		meta, _, _ := n.Broker.Internals()
		must(t, meta.AwaitCommitted(t.Context()))
	}

	want := offsetsync.Result{
		Copied: 3, Skipped: []string{"queue", "used"}, Omitted: []string{"inside: orders/1 is not being copied"}, Clamped: []string{"ahead"},
	}
	wantSync(t, request(source, nodes[0], since), want)
	wantOffsets(t, local, "inside", "orders/0=5 epoch -1 of inside")
	wantOffsets(t, local, "ahead", "orders/0=10 epoch -1 of ahead")
	wantOffsets(t, local, "behind", "orders/0=2 epoch -1 of behind")
	wantOffsets(t, local, "used", "orders/0=3 epoch 0 of used")
	wantOffsets(t, local, "unmatched")

	// Kafka 2.1 has no batched OffsetFetch and no group states.
	commit(t, source, "inside", "orders", 0, 4)
	wantSync(t, request(connect(t, addr, kgo.MaxVersions(kversion.V2_1_0())), nodes[1], since), want)
	wantOffsets(t, local, "inside", "orders/0=4 epoch -1 of inside")
}

func TestSyncWithOpenTransaction(t *testing.T) {
	t.Parallel()
	addr := servertest.Start(t).Kafka
	n := servertest.Start(t)
	source, local := withTopics(t, addr), withTopics(t, n.Kafka)
	commit(t, source, "open", "orders", 0, 3)
	commit(t, source, "plain", "orders", 0, 4)
	producer := connect(t, addr, kgo.TransactionalID("tx"), kgo.MaxVersions(kversion.V3_5_0()))
	id, epoch, err := producer.ProducerID(t.Context())
	must(t, err)
	added, err := (&kmsg.AddOffsetsToTxnRequest{TransactionalID: "tx", ProducerID: id, ProducerEpoch: epoch, Group: "open"}).RequestWith(t.Context(), producer)
	must(t, err)
	must(t, kerr.ErrorForCode(added.ErrorCode))
	committed, err := (&kmsg.TxnOffsetCommitRequest{
		TransactionalID: "tx", ProducerID: id, ProducerEpoch: epoch, Group: "open", Generation: -1,
		Topics: []kmsg.TxnOffsetCommitRequestTopic{{Topic: "orders", Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: 9}}}},
	}).RequestWith(t.Context(), producer)
	must(t, err)
	must(t, kerr.ErrorForCode(committed.Topics[0].Partitions[0].ErrorCode))

	r := request(source, n, time.Now())
	r.Stable = true
	if res, err := offsetsync.Sync(t.Context(), r); !errors.Is(err, kerr.UnstableOffsetCommit) || res.Copied != 1 {
		t.Errorf("a stable copy: %+v, %v", res, err)
	}
	wantOffsets(t, local, "open")
	r.Stable = false
	wantSync(t, r, offsetsync.Result{Copied: 2})
	wantOffsets(t, local, "open", "orders/0=3 epoch -1 of open")
}

func TestSyncAfterRestore(t *testing.T) {
	t.Parallel()
	from, first, second := servertest.Start(t), servertest.Start(t), servertest.Start(t)
	source, local, since := withTopics(t, from.Kafka), withTopics(t, first.Kafka), time.Now()
	for range 10 {
		must(t, local.ProduceSync(t.Context(), &kgo.Record{Topic: "orders"}).FirstErr())
	}
	commit(t, source, "copied", "orders", 0, 5)
	commit(t, source, "used", "orders", 0, 5)
	wantSync(t, request(source, first, since), offsetsync.Result{Copied: 2})
	commit(t, local, "used", "orders", 0, 6)

	dir, o := filepath.Join(t.TempDir(), "backup"), backup.Options{Release: "test", Now: time.Now}
	_, err := backup.Take(t.Context(), httpClient(t, first), dir, o)
	must(t, err)
	_, err = backup.Restore(t.Context(), httpClient(t, second), dir, o)
	must(t, err)
	commit(t, source, "copied", "orders", 0, 7)
	wantSync(t, request(source, second, since), offsetsync.Result{Copied: 1, Skipped: []string{"used"}})
	wantOffsets(t, connect(t, second.Kafka), "copied", "orders/0=7 epoch -1 of copied")
}

// consume starts a group member, and waits for its assignment.
func consume(t *testing.T, addr, id, topic string, opts ...kgo.Opt) *kgo.Client {
	t.Helper()
	assigned := make(chan struct{}, 1)
	cl := connect(t, addr, append(opts, kgo.ConsumerGroup(id), kgo.ConsumeTopics(topic), kgo.DisableAutoCommit(),
		kgo.OnPartitionsAssigned(func(context.Context, *kgo.Client, map[string][]int32) {
			select {
			case assigned <- struct{}{}:
			default:
			}
		}))...)
	wait.Until(t, id+" has an assignment", func() bool { return len(assigned) > 0 })
	return cl
}

func TestActive(t *testing.T) {
	t.Parallel()
	n := servertest.Start(t, servertest.WithConfig(func(c *config.Config) { c.GroupInitialDelay = 0 }))
	source := withTopics(t, n.Kafka)
	commit(t, source, "empty", "orders", 0, 0)
	commit(t, source, "moved", "orders", 0, 0)
	classic := consume(t, n.Kafka, "classic", "orders")
	consume(t, n.Kafka, "unmatched", "orders")
	consume(t, n.Kafka, "moved", "other")
	consume(t, n.Kafka, "classic elsewhere", "other")
	consume(t, n.Kafka, "consumer", "orders", kgo.ServerSideBalancer(), kgo.Balancers(kgo.StickyBalancer()))
	consume(t, n.Kafka, "consumer elsewhere", "other", kgo.ServerSideBalancer(), kgo.Balancers(kgo.StickyBalancer()))
	for id, topic := range map[string]string{"http": "orders", "http elsewhere": "other"} {
		poll := client.Poll{Topics: []string{topic}, Member: client.NewMember()}
		wait.Until(t, id+" has an assignment", func() bool {
			page, err := httpClient(t, n).Poll(t.Context(), id, poll)
			must(t, err)
			return len(page.Assignment) > 0
		})
	}
	if d, err := n.Node().Groups().Describe(t.Context(), "consumer"); err != nil || d.Metadata.Consumer == nil {
		t.Fatalf("the group does not use the consumer protocol: %v", err)
	}
	for _, want := range [][]string{{"classic", "consumer", "http", "moved"}, {"consumer", "http", "moved"}} {
		if got, err := offsetsync.Active(t.Context(), source, matches, []string{"orders"}); err != nil || !slices.Equal(got, want) {
			t.Errorf("active groups: %q, want %q: %v", got, want, err)
		}
		classic.Close()
	}
}

func TestUnavailableSource(t *testing.T) {
	t.Parallel()
	n := servertest.Start(t)
	source := withTopics(t, n.Kafka)
	r := request(source, n, time.Now())
	source.Close()
	if _, err := offsetsync.Sync(t.Context(), r); err == nil {
		t.Error("Sync succeeded")
	}
	if _, err := offsetsync.Active(t.Context(), source, matches, r.Topics); err == nil {
		t.Error("Active succeeded")
	}
}
