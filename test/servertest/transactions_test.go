package servertest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/chroniklog/chronik/server/config"
	"github.com/chroniklog/chronik/test/wait"
)

// kafkaClient is a client of all nodes.
func kafkaClient(t *testing.T, nodes []*Node, opts ...kgo.Opt) *kgo.Client {
	t.Helper()
	seeds := make([]string, len(nodes))
	for i, n := range nodes {
		seeds[i] = n.Kafka
	}
	cl, err := kgo.NewClient(append([]kgo.Opt{kgo.SeedBrokers(seeds...), kgo.RecordPartitioner(kgo.ManualPartitioner())}, opts...)...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cl.Close)
	return cl
}

// transact writes a value to each of the partitions in one transaction.
func transact(ctx context.Context, cl *kgo.Client, topic, value string, partitions int32, commit kgo.TransactionEndTry) error {
	var records []*kgo.Record
	for p := range partitions {
		records = append(records, &kgo.Record{Topic: topic, Partition: p, Value: []byte(value)})
	}
	return transactRecords(ctx, cl, commit, records...)
}

func transactRecords(ctx context.Context, cl *kgo.Client, commit kgo.TransactionEndTry, records ...*kgo.Record) error {
	if err := cl.BeginTransaction(); err != nil {
		return err
	}
	err := cl.ProduceSync(ctx, records...).FirstErr()
	if err != nil {
		commit = kgo.TryAbort
	}
	return errors.Join(err, cl.EndTransaction(ctx, commit))
}

// settled reads a partition once all of its transactions are decided: the markers
// come after the answer to the client.
func settled(t *testing.T, n *Node, topic string, p int) []string {
	t.Helper()
	wait.Until(t, fmt.Sprintf("no open transaction in %s/%d", topic, p), func() bool {
		o, err := n.Broker.Offsets(t.Context(), topic, int32(p))
		return err == nil && o.LastStable == o.HighWatermark
	})
	return values(t, n, topic, p, "")
}

// values reads a topic's partition over HTTP.
func values(t *testing.T, n *Node, topic string, p int, query string) []string {
	t.Helper()
	var page struct {
		Records []struct{ Value string }
		Next    int64 `json:"next_offset"`
	}
	call(t, n, fmt.Sprintf("GET /v1/topics/%s/partitions/%d/records?offset=0&limit=1000%s", topic, p, query), "").want(t, 200).decode(t, &page)
	list := make([]string, len(page.Records))
	for i := range page.Records {
		list[i] = page.Records[i].Value
	}
	return list
}

// Readers see all of what was committed and nothing of what was aborted, through
// either protocol, from any node.
//
//test:quick
func TestTransactions(t *testing.T) {
	parallel(t)
	c := StartCluster(t, 3)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	call(t, c.Nodes[0], "POST /v1/topics", `{"name":"paid","partitions":3}`, jsonType).want(t, 201)
	cl := kafkaClient(t, c.Nodes, kgo.TransactionalID("billing"))
	var want []string
	for i := range 20 {
		value := strconv.Itoa(i)
		commit := kgo.TransactionEndTry(i%3 != 0)
		if err := transact(ctx, cl, "paid", value, 3, commit); err != nil {
			t.Fatalf("transaction %d: %v", i, err)
		}
		if commit {
			want = append(want, value)
		}
	}
	for i, n := range c.Nodes {
		for p := range 3 {
			if got := settled(t, n, "paid", p); !slices.Equal(got, want) {
				t.Errorf("node %d, partition %d: %v, want %v", i+1, p, got, want)
			}
		}
		if got := values(t, n, "paid", 0, "&isolation=read_uncommitted"); len(got) != 20 {
			t.Errorf("node %d: %d records are there, want 20", i+1, len(got))
		}
	}
	reader := kafkaClient(t, c.Nodes, kgo.ConsumeTopics("paid"), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	seen := 0
	for seen < 3*len(want) {
		fetches := reader.PollFetches(ctx)
		if err := fetches.Err0(); err != nil {
			t.Fatalf("after %d records: %v", seen, err)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			if !slices.Contains(want, string(r.Value)) {
				t.Errorf("%s was aborted", r.Value)
			}
			seen++
		})
	}
}

// A second producer with the same id fences the first one, whose transaction is
// aborted; neither it nor its client sees an error.
func TestTakeover(t *testing.T) {
	parallel(t)
	c := StartCluster(t, 3)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	call(t, c.Nodes[0], "POST /v1/topics", `{"name":"paid","partitions":1}`, jsonType).want(t, 201)
	first := kafkaClient(t, c.Nodes, kgo.TransactionalID("billing"))
	if err := first.BeginTransaction(); err != nil {
		t.Fatal(err)
	}
	if err := first.ProduceSync(ctx, &kgo.Record{Topic: "paid", Value: []byte("lost")}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	second := kafkaClient(t, c.Nodes, kgo.TransactionalID("billing"))
	began := time.Now()
	if err := transact(ctx, second, "paid", "kept", 1, kgo.TryCommit); err != nil {
		t.Fatal(err)
	}
	t.Logf("the second producer's first transaction took %v", time.Since(began))
	err := first.EndTransaction(ctx, kgo.TryCommit)
	if !errors.Is(err, kerr.ProducerFenced) && !errors.Is(err, kerr.InvalidProducerEpoch) {
		t.Errorf("the first producer is told %v", err)
	}
	if got := settled(t, c.Nodes[1], "paid", 0); !slices.Equal(got, []string{"kept"}) {
		t.Errorf("readers see %v", got)
	}
}

// A partition's leader is lost in the middle of a transaction, which goes on with the
// next one.
//
//test:race
func TestLeaderLostInTransaction(t *testing.T) {
	parallel(t)
	c := StartCluster(t, 3)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	call(t, c.Nodes[0], "POST /v1/topics", `{"name":"paid","partitions":1}`, jsonType).want(t, 201)
	cl := kafkaClient(t, c.Nodes, kgo.TransactionalID("billing"))
	if err := cl.BeginTransaction(); err != nil {
		t.Fatal(err)
	}
	var left *Node
	for i, value := range []string{"a", "b", "c"} {
		if err := cl.ProduceSync(ctx, &kgo.Record{Topic: "paid", Value: []byte(value)}).FirstErr(); err != nil {
			t.Fatalf("%s: %v", value, err)
		}
		if i == 0 {
			info, err := c.Nodes[0].Broker.PartitionState("paid", 0)
			if err != nil {
				t.Fatal(err)
			}
			c.Nodes[info.Leader-1].Kill()
			left = c.Nodes[info.Leader%3]
		}
	}
	if err := cl.EndTransaction(ctx, kgo.TryCommit); err != nil {
		t.Fatal(err)
	}
	if got := settled(t, left, "paid", 0); !slices.Equal(got, []string{"a", "b", "c"}) {
		t.Errorf("readers see %v", got)
	}
}

// Records are moved from topic to topic exactly once, though nodes die.
func TestExactlyOnce(t *testing.T) {
	parallel(t)
	c := StartCluster(t, 3, withFixedKafkaAddress(t)) // franz-go retries an EndTxn at its coordinator's old address.
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	for _, topic := range []string{"in", "out"} {
		call(t, c.Nodes[0], "POST /v1/topics", `{"name":"`+topic+`","partitions":3}`, jsonType).want(t, 201)
	}
	const total = 300
	source := kafkaClient(t, c.Nodes)
	for i := range total {
		source.Produce(ctx, &kgo.Record{Topic: "in", Partition: int32(i % 3), Value: []byte(strconv.Itoa(i))}, nil)
	}
	if err := source.Flush(ctx); err != nil {
		t.Fatal(err)
	}
	moving, stop := context.WithCancel(ctx)
	var wg sync.WaitGroup
	for w := range 2 {
		wg.Go(func() {
			for moving.Err() == nil {
				if err := move(moving, c.Nodes, fmt.Sprint("mover-", w)); err != nil && moving.Err() == nil {
					t.Logf("mover %d begins anew: %v", w, err)
				}
			}
		})
	}
	counts := map[string]int{}
	reader := kafkaClient(t, c.Nodes, kgo.ConsumeTopics("out"), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	killed := 0
	for len(counts) < total {
		fetches := reader.PollFetches(ctx)
		if ctx.Err() != nil {
			t.Fatalf("%d of %d records were moved", len(counts), total)
		}
		fetches.EachRecord(func(r *kgo.Record) { counts[string(r.Value)]++ })
		if len(counts) > total/3 && killed == 0 {
			n := c.Nodes[killed]
			n.Kill()
			n.Restart()
			killed++
		}
	}
	stop()
	wg.Wait()
	var twice []string
	for value, n := range counts {
		if n > 1 {
			twice = append(twice, value)
		}
	}
	if len(twice) > 0 {
		t.Errorf("moved more than once: %s", strings.Join(twice, " "))
	}
}

// move copies records from one topic to the other in transactions, until one's end
// is in doubt: then its producer has to be made anew.
func move(ctx context.Context, nodes []*Node, id string) error {
	seeds := make([]string, len(nodes))
	for i := range nodes {
		seeds[i] = nodes[i].Kafka
	}
	s, err := kgo.NewGroupTransactSession(
		kgo.SeedBrokers(seeds...), kgo.TransactionalID(id), kgo.ConsumerGroup("movers"), kgo.ConsumeTopics("in"),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.SessionTimeout(6*time.Second), kgo.FetchMaxBytes(2000), kgo.FetchMaxPartitionBytes(1000),
	)
	if err != nil {
		return err
	}
	defer s.Close()
	for ctx.Err() == nil {
		fetches := s.PollRecords(ctx, 20)
		if fetches.NumRecords() == 0 {
			continue
		}
		if err := s.Begin(); err != nil {
			return err
		}
		e := kgo.AbortingFirstErrPromise(s.Client())
		fetches.EachRecord(func(r *kgo.Record) {
			s.Produce(ctx, &kgo.Record{Topic: "out", Key: r.Value, Value: r.Value}, e.Promise())
		})
		if _, err := s.End(ctx, kgo.TransactionEndTry(e.Err() == nil)); err != nil {
			return err
		}
	}
	return nil
}

// Clients of before KIP-890 keep one epoch over their transactions.
func TestClassicTransactions(t *testing.T) {
	parallel(t)
	n := Start(t)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	call(t, n, "POST /v1/topics", `{"name":"paid","partitions":1}`, jsonType).want(t, 201)
	cl := kafkaClient(t, []*Node{n}, kgo.TransactionalID("old"), kgo.MaxVersions(kversion.V3_7_0()))
	var want []string
	for i := range 10 {
		if err := transact(ctx, cl, "paid", strconv.Itoa(i), 1, kgo.TransactionEndTry(i%2 == 0)); err != nil {
			t.Fatalf("transaction %d: %v", i, err)
		}
		if i%2 == 0 {
			want = append(want, strconv.Itoa(i))
		}
	}
	if got := settled(t, n, "paid", 0); !slices.Equal(got, want) {
		t.Errorf("readers see %v, want %v", got, want)
	}
}

// Java clients before Kafka 3.9 can't read a feature that may be off. They ask in
// version 3.
func TestFeaturesOfOlderClients(t *testing.T) {
	parallel(t)
	n := Start(t)
	// All nodes have to be heard once before there are transactions.
	call(t, n, "POST /v1/transactions", `{"produce":[{"topic":"others","value":""}]}`, jsonType).want(t, 200)
	features := []string{"metadata.version", "transaction.version", "share.version"}
	for versions, want := range map[*kversion.Versions][]string{kversion.V3_7_0(): features[:1], kversion.V4_0_0(): features} {
		cl := kafkaClient(t, []*Node{n}, kgo.MaxVersions(versions))
		resp, err := kmsg.NewPtrApiVersionsRequest().RequestWith(t.Context(), cl)
		if err != nil {
			t.Fatal(err)
		}
		var supported, finalized []string
		for _, f := range resp.SupportedFeatures {
			supported = append(supported, f.Name)
		}
		for _, f := range resp.FinalizedFeatures {
			finalized = append(finalized, f.Name)
		}
		if !slices.Equal(supported, want) || !slices.Equal(finalized, features) {
			t.Errorf("version %d: supported %q, finalized %q; want %q, %q", resp.Version, supported, finalized, want, features)
		}
	}
}

// Kafka's tools see what is open, and end it for good: the client can't commit the
// rest.
func TestTransactionTools(t *testing.T) {
	parallel(t)
	n := Start(t)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	call(t, n, "POST /v1/topics", `{"name":"paid","partitions":2}`, jsonType).want(t, 201)
	cl := kafkaClient(t, []*Node{n}, kgo.TransactionalID("billing"))
	if err := cl.BeginTransaction(); err != nil {
		t.Fatal(err)
	}
	if err := cl.ProduceSync(ctx, &kgo.Record{Topic: "paid", Partition: 1, Value: []byte("x")}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	adm := kadm.NewClient(kafkaClient(t, []*Node{n}))
	open := func(what string, want ...string) {
		t.Helper()
		var page struct{ Transactions []struct{ ID string } }
		call(t, n, "GET /v1/transactions?open=true", "").want(t, 200).decode(t, &page)
		if len(page.Transactions) != len(want) || len(want) > 0 && page.Transactions[0].ID != want[0] {
			t.Errorf("%s: %+v are open, want %v", what, page, want)
		}
	}
	open("before its end", "billing")
	list, err := adm.ListTransactions(ctx, nil, nil)
	if err != nil || list["billing"].State != "Ongoing" {
		t.Fatalf("%+v %v", list, err)
	}
	described, err := adm.DescribeTransactions(ctx, "billing")
	if d := described["billing"]; err != nil || d.Err != nil || !d.Topics.Lookup("paid", 1) || d.StartTimestamp == 0 {
		t.Fatalf("%+v %v", described, err)
	}
	producers, err := adm.DescribeProducers(ctx, kadm.TopicsSet{"paid": {1: {}}})
	if err != nil {
		t.Fatal(err)
	}
	var found kadm.DescribedProducer
	producers.EachProducer(func(p kadm.DescribedProducer) { found = p })
	if found.CurrentTxnStartOffset != 0 {
		t.Fatalf("%+v", found)
	}
	if _, err := adm.WriteTxnMarkers(ctx, kadm.TxnMarkers{
		ProducerID: found.ProducerID, ProducerEpoch: found.ProducerEpoch, Commit: false, CoordinatorEpoch: found.CoordinatorEpoch,
		Topics: kadm.TopicsSet{"paid": {1: {}}},
	}); err != nil {
		t.Fatal(err)
	}
	if err := cl.EndTransaction(ctx, kgo.TryCommit); err == nil {
		t.Error("the client could commit what was aborted")
	}
	if got := settled(t, n, "paid", 1); len(got) != 0 {
		t.Errorf("readers see %v", got)
	}
	open("after it")
}

// A client that wants a transaction for longer is refused, and the name that its
// message has for the limit is among the node's configs.
func TestTransactionMaxTimeout(t *testing.T) {
	parallel(t)
	n := Start(t, WithConfig(func(cfg *config.Config) { cfg.TransactionMaxTimeout = time.Minute }))
	for timeout, want := range map[time.Duration]error{time.Minute: nil, time.Hour: kerr.InvalidTransactionTimeout} {
		cl := kafkaClient(t, []*Node{n}, kgo.TransactionalID(timeout.String()), kgo.TransactionTimeout(timeout))
		if _, _, err := cl.ProducerID(t.Context()); !errors.Is(err, want) {
			t.Errorf("%s: %v, want %v", timeout, err, want)
		}
	}
	configs, err := kadm.NewClient(kafkaClient(t, []*Node{n})).DescribeBrokerConfigs(t.Context(), 1)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range configs[0].Configs {
		if c.Key == "transaction.max.timeout.ms" && c.MaybeValue() == "60000" {
			return
		}
	}
	t.Errorf("the limit is not in %+v", configs)
}

// Offsets that a transaction has committed count when it commits; until then who
// wants to know for certain has to wait.
func TestOffsetsInTransactions(t *testing.T) {
	parallel(t)
	n := Start(t)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	call(t, n, "POST /v1/topics", `{"name":"in","partitions":1}`, jsonType).want(t, 201)
	fetch := func(stable bool) (int64, error) {
		t.Helper()
		req := kmsg.NewPtrOffsetFetchRequest()
		g := kmsg.NewOffsetFetchRequestGroup()
		topic := kmsg.NewOffsetFetchRequestGroupTopic()
		g.Group, topic.Topic, topic.Partitions, req.RequireStable = "g", "in", []int32{0}, stable
		g.Topics = append(g.Topics, topic)
		req.Groups = append(req.Groups, g)
		cl := kafkaClient(t, []*Node{n}, kgo.MaxVersions(kversion.V3_7_0()))
		resp, err := req.RequestWith(ctx, cl)
		if err != nil {
			t.Fatal(err)
		}
		p := resp.Groups[0].Topics[0].Partitions[0]
		return p.Offset, kerr.ErrorForCode(p.ErrorCode)
	}
	for i, commit := range []kgo.TransactionEndTry{kgo.TryAbort, kgo.TryCommit} {
		cl := kafkaClient(t, []*Node{n}, kgo.TransactionalID("mover"))
		if err := cl.BeginTransaction(); err != nil {
			t.Fatal(err)
		}
		id, epoch, err := cl.ProducerID(ctx)
		if err != nil {
			t.Fatal(err)
		}
		if err := promise(ctx, cl, "mover", 7, -1); err != nil {
			t.Fatalf("round %d: %v", i, err)
		}
		if at, err := fetch(false); at != -1 || err != nil {
			t.Errorf("round %d: %d is committed before the transaction is: %v", i, at, err)
		}
		if _, err := fetch(true); !errors.Is(err, kerr.UnstableOffsetCommit) {
			t.Errorf("round %d: an undecided offset is %v", i, err)
		}
		end := kmsg.NewPtrEndTxnRequest()
		end.TransactionalID, end.ProducerID, end.ProducerEpoch, end.Commit = "mover", id, epoch, bool(commit)
		ended, err := end.RequestWith(ctx, cl)
		if err != nil || ended.ErrorCode != 0 {
			t.Fatalf("round %d: %+v %v", i, ended, err)
		}
		at := int64(-1)
		for {
			if at, err = fetch(true); !errors.Is(err, kerr.UnstableOffsetCommit) {
				break
			}
		}
		if want := map[kgo.TransactionEndTry]int64{kgo.TryAbort: -1, kgo.TryCommit: 7}[commit]; at != want || err != nil {
			t.Errorf("round %d: %d is committed, want %d: %v", i, at, want, err)
		}
	}
}

// An order goes from topic to topic exactly once with two requests, though the nodes
// that lead are lost between them.
//
//test:race
func TestExactlyOnceOverHTTP(t *testing.T) {
	parallel(t)
	c := StartCluster(t, 3)
	call(t, c.Nodes[0], "POST /v1/topics", `{"name":"orders","partitions":1}`, jsonType).want(t, 201)
	call(t, c.Nodes[0], "POST /v1/topics", `{"name":"paid","partitions":1}`, jsonType).want(t, 201)
	call(t, c.Nodes[0], "POST /v1/topics/orders/records", "order 17").want(t, 201)
	// All nodes have to be heard once before there are transactions.
	call(t, c.Nodes[0], "POST /v1/transactions", `{"produce":[{"topic":"others","value":""}]}`, jsonType).want(t, 200)
	w := newWorker(t, "topics", []string{"orders"})
	w.group = "shop"
	var page groupPage
	for len(page.Records) == 0 {
		page = w.poll(c.Nodes[1], time.Second)
	}
	info, err := c.Nodes[1].Broker.PartitionState("paid", 0)
	if err != nil {
		t.Fatal(err)
	}
	lost := c.Nodes[info.Leader-1]
	lost.Kill()
	left := c.Nodes[info.Leader%3]
	body := fmt.Sprintf(`{"id":"order-17","produce":[{"topic":"paid","value":"order 17"}],"commit":{"ack":%q}}`, page.Ack)
	for {
		a := call(t, left, "POST /v1/transactions", body, jsonType)
		if a.StatusCode == 200 {
			break
		}
		if a.StatusCode < 429 && a.StatusCode != 409 {
			t.Fatalf("%d %s", a.StatusCode, a.body)
		}
	}
	lost.Restart()
	for i, n := range c.Nodes {
		if got := settled(t, n, "paid", 0); !slices.Equal(got, []string{"order 17"}) {
			t.Errorf("node %d has %v", i+1, got)
		}
		if page := w.poll(n, 0); len(page.Records) > 0 {
			t.Errorf("node %d gives the order again: %+v", i+1, page.Records)
		}
	}
}
