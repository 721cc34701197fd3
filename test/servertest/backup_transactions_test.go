package servertest

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/chroniklog/chronik/server/backup"
	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/config"
	"github.com/chroniklog/chronik/storage/record"
	"github.com/chroniklog/chronik/test/wait"
)

// mover commits numbered transactions. Number i writes "NAME i" to both partitions of
// "out" and to its key in the compacted topic "table", and moves its group to offset i+1 of "in".
type mover struct {
	name  string
	n     *Node
	kafka *kgo.Client // nil: it uses HTTP
	done  atomic.Int64
}

const moverInput = 3000

// startMovers creates the topics and returns an HTTP, a Kafka and a classic Kafka mover.
func startMovers(t *testing.T, n *Node) []*mover {
	t.Helper()
	create(t, n, `{"name":"out","partitions":2}`)
	create(t, n, `{"name":"table","partitions":1,"configs":{"cleanup.policy":"compact"}}`)
	create(t, n, `{"name":"in","partitions":1}`)
	call(t, n, "POST /v1/topics/in/batches", `{"records":[`+strings.Repeat(`{"value":"x"},`, moverInput-1)+`{"value":"x"}]}`, jsonType)
	movers := []*mover{
		{name: "http", n: n},
		{name: "kafka", kafka: kafkaClient(t, []*Node{n}, kgo.TransactionalID("kafka"), kgo.ProducerLinger(0))},
		{name: "classic", kafka: kafkaClient(t, []*Node{n}, kgo.TransactionalID("classic"), kgo.ProducerLinger(0),
			kgo.MaxVersions(kversion.V3_7_0()))},
	}
	stepAll(t, movers)
	return movers
}

func stepAll(t *testing.T, movers []*mover) {
	for _, m := range movers {
		if err := m.step(t.Context()); err != nil {
			t.Errorf("%s: %v", m.name, err)
		}
	}
}

// post sends transaction i over HTTP.
func (m *mover) post(ctx context.Context, n *Node, i int64) (duplicate bool, err error) {
	body := fmt.Sprintf(`{"id":"%s-%d","produce":[{"topic":"out","partition":0,"value":"%[1]s %[2]d"},`+
		`{"topic":"out","partition":1,"value":"%[1]s %[2]d"},{"topic":"table","key":"%[1]s","value":"%[1]s %[2]d"}],`+
		`"commit":{"group":"%[1]s","offsets":[{"topic":"in","partition":0,"offset":%[3]d}]}}`, m.name, i, i+1)
	c, err := client.New(n.URL)
	if err != nil {
		return false, err
	}
	var response struct{ Duplicate bool }
	err = c.Through(n.Client.Transport).Call(ctx, http.MethodPost, client.Path("transactions"), json.RawMessage(body), &response)
	return response.Duplicate, err
}

// write begins a Kafka transaction and writes everything.
func (m *mover) write(ctx context.Context, value string, offset int64) error {
	if err := m.kafka.BeginTransaction(); err != nil {
		return err
	}
	v := []byte(value)
	err := m.kafka.ProduceSync(ctx, &kgo.Record{Topic: "out", Value: v}, &kgo.Record{Topic: "out", Partition: 1, Value: v},
		&kgo.Record{Topic: "table", Key: []byte(m.name), Value: v}).FirstErr()
	if err != nil {
		return err
	}
	id, epoch, err := m.kafka.ProducerID(ctx)
	if err != nil {
		return err
	}
	add := kmsg.NewPtrAddOffsetsToTxnRequest()
	add.TransactionalID, add.Group, add.ProducerID, add.ProducerEpoch = m.name, m.name, id, epoch
	added, err := add.RequestWith(ctx, m.kafka)
	if err != nil || added.ErrorCode != 0 {
		return fmt.Errorf("add the group: %+v, %w", added, err)
	}
	req, p := kmsg.NewPtrTxnOffsetCommitRequest(), kmsg.NewTxnOffsetCommitRequestTopicPartition()
	p.Offset = offset
	req.TransactionalID, req.Group, req.ProducerID, req.ProducerEpoch, req.Generation = m.name, m.name, id, epoch, -1
	req.Topics = []kmsg.TxnOffsetCommitRequestTopic{{Topic: "in", Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{p}}}
	resp, err := req.RequestWith(ctx, m.kafka)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
}

// step commits the next transaction. Kafka movers abort one before every third.
func (m *mover) step(ctx context.Context) (err error) {
	i := m.done.Load()
	if m.kafka == nil {
		_, err = m.post(ctx, m.n, i)
	} else {
		if i%3 == 1 {
			err = errors.Join(m.write(ctx, m.name+" aborted", moverInput), m.kafka.EndTransaction(ctx, kgo.TryAbort))
		}
		err = errors.Join(err, m.write(ctx, fmt.Sprint(m.name, " ", i), i+1), m.kafka.EndTransaction(ctx, kgo.TryCommit))
	}
	if err == nil {
		m.done.Add(1)
	}
	return err
}

func committedSoFar(movers []*mover) (counts []int64) {
	for _, m := range movers {
		counts = append(counts, m.done.Load())
	}
	return counts
}

// restoreMoved restores a backup into a new node, checks that each mover's transactions
// are there completely up to some number and not at all beyond, and returns those numbers.
func restoreMoved(t *testing.T, dir string, movers []*mover) (counts []int64) {
	t.Helper()
	n := Start(t, Unchecked(), NoSync())
	if _, err := backup.Restore(t.Context(), checked(t, n), dir, backupOptions()); err != nil {
		t.Fatal(err)
	}
	logs := map[string][]string{}
	for _, p := range []client.TopicPartition{{Topic: "out"}, {Topic: "out", Partition: 1}, {Topic: "table"}} {
		if o, err := n.Broker.Offsets(t.Context(), p.Topic, p.Partition); err != nil || o.LastStable != o.HighWatermark {
			t.Fatalf("%v has an open transaction: %+v, %v", p, o, err)
		}
		logs[fmt.Sprint(p)] = values(t, n, p.Topic, int(p.Partition), "")
	}
	for _, m := range movers {
		offsets, err := checked(t, n).GroupOffsets(t.Context(), m.name)
		if err != nil || len(offsets) != 1 {
			t.Fatalf("group %s: %v, %v", m.name, offsets, err)
		}
		count := offsets[0].Offset
		counts = append(counts, count)
		var want []string
		for i := range count {
			want = append(want, fmt.Sprint(m.name, " ", i))
		}
		for p, all := range logs {
			got := slices.DeleteFunc(slices.Clone(all), func(v string) bool { return !strings.HasPrefix(v, m.name+" ") })
			if !slices.Equal(got, want) {
				t.Errorf("group %s is at %d, but %s has %q", m.name, count, p, got)
			}
		}
		if m.kafka != nil {
			continue
		}
		for _, i := range []int64{0, count - 1, count} {
			if duplicate, err := m.post(t.Context(), n, i); err != nil || duplicate != (i < count) {
				t.Errorf("retry of %d with %d restored: duplicate %v, %v", i, count, duplicate, err)
			}
		}
	}
	return counts
}

func wantAtLeast(t *testing.T, got, least []int64) {
	t.Helper()
	for i := range got {
		if got[i] < least[i] {
			t.Errorf("restored %v transactions, but %v were committed before the backup", got, least)
		}
	}
}

// intercepted is a client that shows every successful response to fn first.
func intercepted(t *testing.T, n *Node, fn func(*http.Request, *http.Response)) *client.Client {
	return checked(t, n).Through(interceptor{n.Client.Transport, fn})
}

type interceptor struct {
	next http.RoundTripper
	fn   func(*http.Request, *http.Response)
}

func (i interceptor) RoundTrip(req *http.Request) (*http.Response, error) {
	resp, err := i.next.RoundTrip(req)
	if err == nil && resp.StatusCode == http.StatusOK {
		i.fn(req, resp)
	}
	return resp, err
}

//test:race
func TestBackupUnderLoadRestoresWholeTransactions(t *testing.T) {
	parallel(t)
	n := Start(t, Unchecked(), NoSync(), WithConfig(func(c *config.Config) { c.RetentionCheckInterval = 50 * time.Millisecond }))
	movers := startMovers(t, n)
	var stop atomic.Bool
	var wg sync.WaitGroup
	for _, m := range movers {
		wg.Go(func() {
			for !stop.Load() && m.done.Load() < 300 { // one page of records
				if err := m.step(t.Context()); err != nil {
					t.Errorf("%s: %v", m.name, err)
					return
				}
			}
		})
	}
	dirs, before, errs := []string{TempDir(t), TempDir(t)}, [][]int64{}, []error{}
	for _, dir := range dirs {
		before = append(before, committedSoFar(movers))
		_, err := backup.Take(t.Context(), checked(t, n), dir, backupOptions())
		errs = append(errs, err)
	}
	stop.Store(true)
	wg.Wait()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
	for i, dir := range dirs {
		wantAtLeast(t, restoreMoved(t, dir, movers), before[i])
	}
}

// Transactions commit after every end that the backup takes of a topic, one stays open,
// and compaction removes a record from a tail.
func TestBackupWithTransactionsBetweenItsSteps(t *testing.T) {
	parallel(t)
	n := Start(t, Unchecked(), NoSync())
	movers := startMovers(t, n)
	open := &mover{name: "open", kafka: kafkaClient(t, []*Node{n}, kgo.TransactionalID("open"))}
	if err := open.write(t.Context(), "http open", 1); err != nil {
		t.Fatal(err)
	}
	tablePoints := 0
	c := intercepted(t, n, func(req *http.Request, resp *http.Response) {
		path := req.URL.Path
		if strings.HasSuffix(path, "/table/partitions/0/backup") {
			tablePoints++
		}
		if strings.HasSuffix(path, "/table/partitions/0/records") && tablePoints == 2 {
			batches, _ := io.ReadAll(resp.Body)
			_, rest, _ := record.Split(batches)
			resp.Body = io.NopCloser(bytes.NewReader(rest))
		}
		if strings.HasSuffix(path, "/backup") && strings.HasPrefix(path, "/v1/topics/") && !strings.Contains(path, "__") {
			stepAll(t, movers)
		}
	})
	before, dir, o := committedSoFar(movers), TempDir(t), backupOptions()
	o.Parallel = 1
	if _, err := backup.Take(t.Context(), c, dir, o); err != nil {
		t.Fatal(err)
	}
	if tablePoints != 4 {
		t.Errorf("the end of the compacted topic was taken %d times, want a point and a tail in each of two attempts", tablePoints)
	}
	got := restoreMoved(t, dir, movers)
	wantAtLeast(t, got, before)
	if got[0] == before[0] || got[0] == movers[0].done.Load() {
		t.Errorf("%d of %d transactions were restored: want the cut among those of the backup's time", got[0], movers[0].done.Load())
	}
}

// copyByBackup takes a backup one partition at a time, and restores it to a node.
func copyByBackup(t *testing.T, from *client.Client, to *Node) {
	t.Helper()
	dir, o := TempDir(t), backupOptions()
	o.Parallel, o.Replication = 1, 1
	if _, err := backup.Take(t.Context(), from, dir, o); err != nil {
		t.Fatal(err)
	}
	if _, err := backup.Restore(t.Context(), checked(t, to), dir, o); err != nil {
		t.Fatal(err)
	}
}

// Between the ends of two topics, one transaction writes to the first, and another moves that record to the second.
func TestBackupIncludesWhatATransactionConsumed(t *testing.T) {
	parallel(t)
	a, b := Start(t, NoSync()), Start(t, NoSync())
	create(t, a, `{"name":"first","partitions":1}`)
	create(t, a, `{"name":"second","partitions":1}`)
	var once sync.Once
	c := intercepted(t, a, func(req *http.Request, _ *http.Response) {
		if !strings.HasSuffix(req.URL.Path, "/first/partitions/0/backup") {
			return
		}
		once.Do(func() {
			call(t, a, "POST /v1/transactions", `{"id":"a","produce":[{"topic":"first","value":"order"}]}`, jsonType)
			call(t, a, "POST /v1/transactions", `{"id":"b","produce":[{"topic":"second","value":"parcel"}],`+
				`"commit":{"group":"g","offsets":[{"topic":"first","partition":0,"offset":1}]}}`, jsonType)
		})
	})
	copyByBackup(t, c, b)
	offsets, err := checked(t, b).GroupOffsets(t.Context(), "g")
	if got := fmt.Sprint(values(t, b, "first", 0, ""), values(t, b, "second", 0, ""), offsets); got != "[order] [parcel] [{{first 0} 1  false}]" {
		t.Errorf("restored %s: %v", got, err)
	}
}

// The commit is decided, but one partition has too few replicas to accept its marker.
func TestBackupCommitsTransactionWithoutMarker(t *testing.T) {
	parallel(t)
	c := StartCluster(t, 3, Unchecked(), NoSync())
	n := c.Nodes[0]
	create(t, n, `{"name":"paid","partitions":1,"replication_factor":3,"configs":{"min.insync.replicas":"3"}}`)
	cl := kafkaClient(t, c.Nodes[:2], kgo.TransactionalID("payer"), kgo.RetryBackoffFn(func(int) time.Duration { return time.Millisecond }),
		kgo.MetadataMinAge(10*time.Millisecond))
	if err := cl.BeginTransaction(); err != nil {
		t.Fatal(err)
	}
	if err := cl.ProduceSync(t.Context(), &kgo.Record{Topic: "paid", Value: []byte("7 EUR")}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	c.Stop(c.Nodes[2])
	wait.Until(t, "two in-sync replicas", func() bool { return len(partitions(t, n, "paid")[0].ISR) == 2 })
	if err := cl.EndTransaction(t.Context(), kgo.TryCommit); err != nil {
		t.Fatal(err)
	}
	o := backupOptions()
	o.Replication = 1
	for name, take := range map[string]func(string) (*backup.Manifest, error){
		"backup": func(dir string) (*backup.Manifest, error) { return backup.Take(t.Context(), checked(t, n), dir, o) },
		"copies": func(dir string) (*backup.Manifest, error) {
			return backup.TakeCopies(t.Context(), []*client.Client{checked(t, n)}, dir, o)
		},
	} {
		dir, restored := TempDir(t), Start(t, NoSync())
		_, err := take(dir)
		if err == nil {
			_, err = backup.Restore(t.Context(), checked(t, restored), dir, o)
		}
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if got := values(t, restored, "paid", 0, ""); !slices.Equal(got, []string{"7 EUR"}) {
			t.Errorf("%s: restored %q", name, got)
		}
	}
}

func awaitMarkers(t *testing.T, n *Node) {
	t.Helper()
	wait.Until(t, "all markers", func() bool {
		var page struct{ Transactions []struct{} }
		call(t, n, "GET /v1/transactions?open=true", "").want(t, http.StatusOK).decode(t, &page)
		return len(page.Transactions) == 0
	})
}

// The copies of one topic end earlier than the others, as those of a replica that fell behind do.
func TestCopiesAbortTransactionsThatTheyHaveInPart(t *testing.T) {
	parallel(t)
	n := Start(t, Unchecked(), NoSync())
	movers := startMovers(t, n)
	stepAll(t, movers)
	ends := map[string]int64{}
	awaitMarkers(t, n)
	_, err := backup.TakeCopies(t.Context(), []*client.Client{intercepted(t, n, func(req *http.Request, resp *http.Response) {
		ends[req.URL.Path], _ = strconv.ParseInt(resp.Header.Get("Log-End-Offset"), 10, 64)
	})}, TempDir(t), backup.Options{Now: time.Now, Parallel: 1})
	if err != nil {
		t.Fatal(err)
	}
	want := committedSoFar(movers)
	stepAll(t, movers)
	stepAll(t, movers)
	awaitMarkers(t, n)
	for _, behind := range []string{"/out/partitions/1/", "/__consumer_offsets/", "/__transaction_state/"} {
		c := intercepted(t, n, func(req *http.Request, resp *http.Response) {
			if strings.Contains(req.URL.Path, behind) {
				resp.Header.Set("Log-End-Offset", fmt.Sprint(ends[req.URL.Path]))
			}
		})
		dir := TempDir(t)
		m, err := backup.TakeCopies(t.Context(), []*client.Client{c}, dir, backupOptions())
		if err != nil {
			t.Fatal(err)
		}
		if len(m.Skipped) != 1 || !strings.HasPrefix(m.Skipped[0], "6 committed transaction(s)") {
			t.Errorf("%s is behind: the backup reports %q", behind, m.Skipped)
		}
		if got := restoreMoved(t, dir, movers); !slices.Equal(got, want) {
			t.Errorf("%s is behind: restored %v transactions, want %v", behind, got, want)
		}
	}
}

// A producer that got its id after the backup may still run when the restored cluster serves.
func TestRestoredClusterSkipsLaterProducerIDs(t *testing.T) {
	parallel(t)
	a, b, dir := Start(t), Start(t), TempDir(t)
	if _, err := backup.Take(t.Context(), checked(t, a), dir, backupOptions()); err != nil {
		t.Fatal(err)
	}
	if _, err := backup.Restore(t.Context(), checked(t, b), dir, backupOptions()); err != nil {
		t.Fatal(err)
	}
	old, _, errOld := a.Broker.AllocateProducerID(t.Context())
	id, _, err := b.Broker.AllocateProducerID(t.Context())
	if err := errors.Join(errOld, err); err != nil || id <= old {
		t.Errorf("the old cluster gave out %d, the restored one %d: %v", old, id, err)
	}
}

// A queue is trimmed behind its consumer, also between the steps of the backup.
func TestBackupOfAPartitionThatIsTrimmedMeanwhile(t *testing.T) {
	parallel(t)
	a, b := Start(t, NoSync()), Start(t, NoSync())
	for _, topic := range []string{"queue", "sent", "written"} {
		create(t, a, `{"name":"`+topic+`","partitions":1}`)
	}
	orders := 0
	c := intercepted(t, a, func(req *http.Request, _ *http.Response) {
		if !strings.HasSuffix(req.URL.Path, "/queue/partitions/0/backup") {
			return
		}
		orders++
		call(t, a, "POST /v1/transactions", `{"produce":[{"topic":"queue","value":"order"},{"topic":"written","value":"order"}]}`, jsonType)
		call(t, a, "POST /v1/transactions", fmt.Sprintf(`{"produce":[{"topic":"sent","value":"parcel"}],`+
			`"commit":{"group":"g","offsets":[{"topic":"queue","partition":0,"offset":%d}]}}`, 2*orders-1), jsonType)
		call(t, a, fmt.Sprint("DELETE /v1/topics/queue/partitions/0/records?before=", 2*orders), "").want(t, http.StatusNoContent)
	})
	copyByBackup(t, c, b)
	offsets, err := checked(t, b).GroupOffsets(t.Context(), "g")
	queue := strings.Fields(read(t, b, "queue", 0, "from=earliest").values())
	got := fmt.Sprint(queue, values(t, b, "written", 0, ""), values(t, b, "sent", 0, ""), offsets)
	if got != "[] [order] [parcel] [{{queue 0} 2  false}]" { // the group continues where the trimmed log starts
		t.Errorf("restored %s: %v", got, err)
	}
}

// The only batch that a trim has left of the producer belongs to its next transaction.
func TestCopiesKeepTransactionsWhoseMarkersWereTrimmed(t *testing.T) {
	parallel(t)
	for name, versions := range map[string]*kversion.Versions{"classic": kversion.V3_7_0(), "KIP-890": kversion.Stable()} {
		a, b := Start(t, NoSync()), Start(t, NoSync())
		create(t, a, `{"name":"queue","partitions":1}`)
		create(t, a, `{"name":"ledger","partitions":1}`)
		cl := kafkaClient(t, []*Node{a}, kgo.TransactionalID("payer"), kgo.ProducerLinger(0), kgo.MaxVersions(versions))
		begin := func(records ...*kgo.Record) error {
			return errors.Join(cl.BeginTransaction(), cl.ProduceSync(t.Context(), records...).FirstErr())
		}
		err := errors.Join(begin(&kgo.Record{Topic: "queue"}, &kgo.Record{Topic: "ledger", Value: []byte("paid")}),
			cl.EndTransaction(t.Context(), kgo.TryCommit))
		awaitMarkers(t, a)
		call(t, a, "DELETE /v1/topics/queue/partitions/0/records?before=2", "").want(t, http.StatusNoContent)
		err = errors.Join(err, begin(&kgo.Record{Topic: "queue"}))
		dir := TempDir(t)
		if err == nil {
			_, err = backup.TakeCopies(t.Context(), []*client.Client{checked(t, a)}, dir, backupOptions())
		}
		if err == nil {
			_, err = backup.Restore(t.Context(), checked(t, b), dir, backupOptions())
		}
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if got := values(t, b, "ledger", 0, ""); !slices.Equal(got, []string{"paid"}) {
			t.Errorf("%s: restored %q", name, got)
		}
	}
}

// The transaction commits between the ends of its two topics.
func TestRestoreSkipsTheOffsetsOfATransactionThatWasTrimmedMeanwhile(t *testing.T) {
	parallel(t)
	a, b := Start(t, NoSync()), Start(t, NoSync())
	for _, topic := range []string{"a", "b"} {
		create(t, a, `{"name":"`+topic+`","partitions":1}`)
	}
	done := false
	c := intercepted(t, a, func(req *http.Request, _ *http.Response) {
		if done || !strings.HasSuffix(req.URL.Path, "/a/partitions/0/backup") {
			return
		}
		done = true
		call(t, a, "POST /v1/transactions", `{"produce":[{"topic":"a","value":"v"},{"topic":"b","value":"v"}]}`, jsonType).want(t, http.StatusOK)
		call(t, a, "DELETE /v1/topics/a/partitions/0/records?before=1", "").want(t, http.StatusNoContent)
	})
	copyByBackup(t, c, b)
	start, end, err := checked(t, b).Offsets(t.Context(), "a", 0)
	if got := fmt.Sprint(start, end, values(t, b, "b", 0, "")); err != nil || got != "1 1 [v]" {
		t.Errorf("start and end of a, and the records of b: %s, %v", got, err)
	}
}
