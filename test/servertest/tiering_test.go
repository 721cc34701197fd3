package servertest

import (
	"bytes"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/backup"
	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/config"
	"github.com/chroniklog/chronik/server/node"
	"github.com/chroniklog/chronik/test/s3test"
	"github.com/chroniklog/chronik/test/wait"
)

// withTiering uploads, deletes and cleans up quickly. Restore points are created only on request.
func withTiering(s *s3test.Server) []Option {
	return []Option{
		withStore(s.URL(""), 0, shortest), WithTuning(node.Tuning{Broker: server.Tuning{SnapshotInterval: shortest}}),
		WithConfig(func(c *config.Config) {
			c.RetentionCheckInterval, c.ObjectStoreUploadInterval, c.ObjectStoreObjectBytes = shortest, shortest, 50<<10
		}),
	}
}

func createTiered(t *testing.T, n *Node, topic string, replicas ...server.NodeID) {
	t.Helper()
	_, err := n.Broker.CreateTopic(t.Context(), server.TopicSpec{Name: topic, Assignment: [][]server.NodeID{replicas}, Configs: map[string]string{
		"remote.storage.enable": "true", "local.retention.ms": "0", "segment.bytes": "65536", "compression.type": "uncompressed",
	}})
	if err != nil {
		t.Fatal(err)
	}
}

// tieredValue has 20 KB, so that a segment has three records.
func tieredValue(i int) string { return fmt.Sprintf("%04d%s", i, strings.Repeat(".", 20_000)) }

func fillTiered(t *testing.T, n *Node, topic string, from, to int) {
	t.Helper()
	for i := from; i < to; i++ {
		produce(t, n, fmt.Sprintf("%s?key=k%d", topic, i), tieredValue(i))
	}
}

type tieredView struct {
	LogStart    int64  `json:"log_start_offset"`
	End         int64  `json:"high_watermark"`
	LocalStart  *int64 `json:"local_start_offset"`
	RemoteEnd   int64  `json:"remote_end_offset"`
	RemoteBytes int64  `json:"remote_bytes"`
}

func awaitTiered(t *testing.T, n *Node, topic, what string, holds func(tieredView) bool) (v tieredView) {
	t.Helper()
	wait.UntilState(t, what, func() (bool, any) {
		v = tieredView{}
		a := call(t, n, "GET /v1/topics/"+topic+"/partitions/0", "").want(t, http.StatusOK)
		a.decode(t, &v)
		return v.End > 0 && holds(v), string(a.body)
	})
	return v
}

// awaitEviction waits until everything is uploaded, and at most the last segment is on the leader's disk.
func awaitEviction(t *testing.T, n *Node, topic string) tieredView {
	t.Helper()
	return awaitTiered(t, n, topic, "local retention", func(v tieredView) bool {
		return v.LocalStart != nil && v.RemoteEnd == v.End && *v.LocalStart >= v.End-6
	})
}

// wantTiered reads a whole partition, and expects the values with the given numbers.
func wantTiered(t *testing.T, n *Node, topic string, want []int) {
	t.Helper()
	var got []int
	for query := "from=earliest"; ; {
		records := read(t, n, topic, 0, query).Records
		if len(records) == 0 {
			break
		}
		for _, r := range records {
			i := -1
			if fmt.Sscanf(r.Value, "%4d", &i); r.Value != tieredValue(i) {
				t.Fatalf("offset %d has %.20q", r.Offset, r.Value)
			}
			got, query = append(got, i), fmt.Sprint("offset=", r.Offset+1)
		}
	}
	if !slices.Equal(got, want) {
		t.Fatalf("%s has %v, want %v", topic, got, want)
	}
}

func numbers(from, to int) (list []int) {
	for i := from; i < to; i++ {
		list = append(list, i)
	}
	return list
}

func alterConfigs(t *testing.T, n *Node, topic, configs string) answer {
	t.Helper()
	return call(t, n, "PATCH /v1/topics/"+topic, `{"configs":{`+configs+`}}`, "Content-Type: application/merge-patch+json")
}

func wantProblem(t *testing.T, a answer, status int, texts ...string) {
	t.Helper()
	for _, text := range texts {
		if a.StatusCode != status || !bytes.Contains(a.body, []byte(text)) {
			t.Errorf("got %s %.400s, want %d with %q", a.Status, a.body, status, text)
		}
	}
}

func tieredClient(t *testing.T, n *Node, opts ...kgo.Opt) *kgo.Client {
	t.Helper()
	cl, err := kgo.NewClient(append(opts, kgo.SeedBrokers(n.Kafka), kgo.DefaultProduceTopic("t"))...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cl.Close)
	return cl
}

func listOffset(t *testing.T, cl *kgo.Client, timestamp int64) kmsg.ListOffsetsResponseTopicPartition {
	t.Helper()
	req := kmsg.NewPtrListOffsetsRequest()
	req.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: "t", Partitions: []kmsg.ListOffsetsRequestTopicPartition{{CurrentLeaderEpoch: -1, Timestamp: timestamp}}}}
	res, err := req.RequestWith(t.Context(), cl)
	if err != nil {
		t.Fatal(err)
	}
	return res.Topics[0].Partitions[0]
}

func TestTieredTopicIsOneLog(t *testing.T) {
	parallel(t)
	s := s3test.Start(t)
	c := StartCluster(t, 3, withTiering(s)...)
	leader, follower, other := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	createTiered(t, leader, "t", 1, 2)
	cl := tieredClient(t, leader, kgo.TransactionalID("writer"), kgo.ConsumeTopics("t"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	var committed []int
	began := time.Now().Add(-time.Hour).Truncate(time.Millisecond)
	offsets := map[int]int64{}
	at := func(ms time.Duration) string { return began.Add(ms * time.Millisecond).UTC().Format(time.RFC3339Nano) }
	for first := 0; first < 60; first += 5 { // each transaction spans several objects
		err := cl.BeginTransaction()
		for i := first; i < first+5; i++ {
			r := &kgo.Record{Key: fmt.Append(nil, "k", i), Value: []byte(tieredValue(i)), Timestamp: began.Add(time.Duration(i) * time.Second)}
			err, offsets[i] = errors.Join(err, cl.ProduceSync(t.Context(), r).FirstErr()), r.Offset
		}
		if first%15 != 5 {
			committed = append(committed, numbers(first, first+5)...)
		}
		if err = errors.Join(err, cl.EndTransaction(t.Context(), first%15 != 5)); err != nil {
			t.Fatal(err)
		}
	}
	awaitTiered(t, other, "t", "the last marker", func(v tieredView) bool { return v.End == 72 })
	v := awaitEviction(t, other, "t")
	if v.LogStart != 0 || v.RemoteBytes < 60*20_000 || v.RemoteBytes > 61*20_200 {
		t.Errorf("%+v", v)
	}
	for _, n := range []*Node{leader, follower, other} {
		wantTiered(t, n, "t", committed)
		for query, want := range map[string]int{
			"from=earliest&key=k33": 33, "offset=6": 10, "offset=6&isolation=read_uncommitted": 5,
			"from=" + at(2500): 3, "from=" + at(21_000): 25,
		} {
			if got := read(t, n, "t", 0, query+"&limit=1").Records; len(got) != 1 || got[0].Offset != offsets[want] {
				t.Errorf("%s: %.60v, want offset %d", query, got, offsets[want])
			}
		}
	}
	for timestamp, want := range map[int64]int64{-2: 0, -5: 71, -6: 72, began.UnixMilli() + 4000: 4} {
		if got := listOffset(t, cl, timestamp); got.ErrorCode != 0 || got.Offset != want || want < 72 && got.LeaderEpoch != 0 {
			t.Errorf("ListOffsets %d: %+v, want offset %d", timestamp, got, want)
		}
	}
	if got := listOffset(t, cl, -4); got.Offset < *v.LocalStart || got.Offset > 71 {
		t.Errorf("the first local offset is %+v, after %d", got, *v.LocalStart)
	}

	// A consumer continues in remote records after its leader has moved to a replica that never had them.
	consumer := tieredClient(t, other, kgo.ConsumeTopics("t"), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.FetchMaxPartitionBytes(30_000),
		kgo.ConsumeStartOffset(kgo.NewOffset().AtStart()), kgo.ConsumeResetOffset(kgo.NoResetOffset()), kgo.MetadataMinAge(shortest))
	for i, want := range committed {
		if i == 7 {
			call(t, leader, "PUT /v1/topics/t/partitions/0/replicas", `{"replicas":[3]}`, jsonType).want(t, http.StatusAccepted)
			wait.Until(t, "the move", func() bool { return slices.Equal(partitions(t, other, "t")[0].Replicas, []int32{3}) })
		}
		fetched := consumer.PollRecords(t.Context(), 1)
		for fetched.Err() == nil && fetched.NumRecords() == 0 {
			fetched = consumer.PollRecords(t.Context(), 1)
		}
		if fetched.Err() != nil || fetched.Records()[0].Offset != offsets[want] {
			t.Fatalf("record %d: %v", want, fetched.Err())
		}
	}

	call(t, leader, "PUT /v1/queues/q", `{"topics":["t"],"from":"earliest","lock_ms":600000}`, jsonType).want(t, http.StatusCreated)
	for received := 0; received < len(committed); {
		var page struct{ Records []struct{ Offset int64 } }
		call(t, follower, "POST /v1/queues/q/receive", `{"limit":10,"wait_ms":20000}`, jsonType).want(t, http.StatusOK).decode(t, &page)
		for _, r := range page.Records {
			if received++; r.Offset != offsets[committed[received-1]] {
				t.Fatalf("delivery %d has offset %d", received, r.Offset)
			}
		}
	}
	createPoint(t, leader)
	wantTiered(t, restorePoint(t, s.URL(""), backup.Options{}), "t", committed)
	restoreTopic(t, leader, "copy", `{"source":"t"}`)
	wantTiered(t, leader, "copy", committed)
}

func TestTieredTopicDuringAnOutage(t *testing.T) {
	parallel(t)
	s := s3test.Start(t)
	n := Start(t, withTiering(s)...)
	createTiered(t, n, "t", 1)
	fillTiered(t, n, "t", 0, 20)
	produce(t, n, "plain", "local")
	before := awaitEviction(t, n, "t")
	recovered := make(chan struct{})
	s.Intercept(func(w http.ResponseWriter, r *http.Request, store http.Handler) {
		select {
		case <-recovered:
			store.ServeHTTP(w, r)
		case <-t.Context().Done():
		}
	})
	fillTiered(t, n, "t", 20, 40)
	cl := tieredClient(t, n)
	fetch := func(maxWait time.Duration, topics ...string) []kmsg.FetchResponseTopic {
		req := kmsg.NewPtrFetchRequest()
		req.MinBytes, req.MaxBytes, req.MaxWaitMillis = 1, 1<<20, int32(maxWait.Milliseconds())
		for _, name := range topics {
			topic, _ := n.Broker.Topic(name)
			p := kmsg.NewFetchRequestTopicPartition()
			p.PartitionMaxBytes = 1 << 20
			req.Topics = append(req.Topics, kmsg.FetchRequestTopic{Topic: name, TopicID: topic.ID, Partitions: []kmsg.FetchRequestTopicPartition{p}})
		}
		res, err := req.RequestWith(t.Context(), cl.Broker(1))
		if err != nil {
			t.Fatal(err)
		}
		return res.Topics
	}
	// A fetch that had waited for the store would have its error.
	if got := fetch(time.Minute, "t", "plain"); got[0].Partitions[0].ErrorCode != 0 || len(got[1].Partitions[0].RecordBatches) == 0 {
		t.Errorf("a fetch of a remote and a local partition: %+v", got)
	}
	wantProblem(t, call(t, n, "GET /v1/topics/t/partitions/0/records?offset=1", ""), http.StatusServiceUnavailable, "object_store_unavailable", "offset 1")
	if code := fetch(shortest, "t")[0].Partitions[0].ErrorCode; code != kerr.KafkaStorageError.Code {
		t.Errorf("a fetch during the outage has the code %d", code)
	}
	awaitStorageError(t, n, "read t/0")
	if got := read(t, n, "t", 0, "offset=20").Records; len(got) == 0 || got[0].Offset != 20 {
		t.Error("local records are not readable")
	}
	if v := awaitTiered(t, n, "t", "the offsets", func(tieredView) bool { return true }); *v.LocalStart > before.RemoteEnd || v.RemoteEnd != before.RemoteEnd {
		t.Errorf("records left the disk without an upload: %+v", v)
	}
	close(recovered)
	awaitEviction(t, n, "t")
	n.Restart()
	cl = tieredClient(t, n)
	if p := fetch(time.Minute, "t")[0].Partitions[0]; len(p.RecordBatches) == 0 { // each download ends the wait
		t.Errorf("a fetch after the outage: %+v", p)
	}
	wantTiered(t, n, "t", numbers(0, 40))
}

// The controller records the store in the metadata before it writes the FORMAT object. If that write
// fails, it or a later controller must retry it, long before any restore point or cleanup is due.
func TestInterruptedInitializationIsFinished(t *testing.T) {
	parallel(t)
	for _, c := range []struct {
		interval time.Duration
		cause    string
		then     string
	}{{0, "topic", "wait"}, {0, "topic", "restart"}, {0, "topic", "request"}, {0, "request", "restart"}, {time.Hour, "schedule", "restart"}} {
		t.Run(fmt.Sprintf("%+v", c), func(t *testing.T) {
			s := s3test.Start(t)
			var denied atomic.Bool
			s.Intercept(func(w http.ResponseWriter, r *http.Request, store http.Handler) {
				if r.Method == http.MethodPut && strings.HasSuffix(r.URL.Path, "/FORMAT") {
					denied.Store(true)
					s3test.Fail(w, http.StatusForbidden, "AccessDenied", "")
				} else {
					store.ServeHTTP(w, r)
				}
			})
			n := Start(t, append(withTiering(s), withStore(s.URL(""), c.interval, 24*time.Hour))...)
			switch c.cause { // with a schedule, the cluster stays empty, so that it needs no restore point
			case "topic":
				createTiered(t, n, "first", 1)
			case "request":
				wantProblem(t, call(t, n, "POST /v1/storage/points", ""), http.StatusServiceUnavailable, "AccessDenied")
			}
			wait.Until(t, "the initialization fails", denied.Load)
			if c.then == "restart" {
				n.Restart()
			}
			awaitStorageError(t, n, "AccessDenied")
			s.Intercept(nil)
			if c.then == "request" { // it overtakes the retry, and must clear its error
				createPoint(t, n)
			}
			wait.Until(t, "the store is initialized", func() bool { return len(objectKeys(s, "/FORMAT")) > 0 })
			createTiered(t, n, "t", 1)
			fillTiered(t, n, "t", 0, 12)
			awaitEviction(t, n, "t")
			wantTiered(t, n, "t", numbers(0, 12))
			wait.UntilState(t, "the status has no error", func() (bool, any) { st := storageStatus(t, n); return st.OK, st })
		})
	}
}

func TestTieredTopicWithDamagedObjects(t *testing.T) {
	parallel(t)
	s := s3test.Start(t)
	n := Start(t, withTiering(s)...)
	createTiered(t, n, "t", 1)
	fillTiered(t, n, "t", 0, 20)
	awaitEviction(t, n, "t")
	key := objectKeys(s, "/logs/")[1]
	var next, first int
	fmt.Sscanf(key[strings.LastIndex(key, "/")+1:], "%d-%d", &next, &first)
	whole := s.Objects()[key]
	flipped := bytes.Clone(whole)
	flipped[100] ^= 1
	for _, data := range [][]byte{flipped, whole[:len(whole)-1], nil} {
		s.Set(key, data)
		n.Restart()
		wantProblem(t, call(t, n, fmt.Sprint("GET /v1/topics/t/partitions/0/records?offset=", first), ""),
			http.StatusInternalServerError, "corrupt_log", fmt.Sprintf("offsets %d to %d", first, next-1))
		for _, offset := range []int{first - 1, next} {
			if got := read(t, n, "t", 0, fmt.Sprint("limit=1&offset=", offset)).Records; len(got) != 1 || got[0].Value != tieredValue(offset) {
				t.Errorf("offset %d is not readable", offset)
			}
		}
	}
	n.Restart()
	awaitStorageError(t, n, "a tiered topic has lost records")
	if stale := createPoint(t, n).Stale; len(stale) != 1 || !stale[0].HasGaps {
		t.Errorf("the point has the stale partitions %+v", stale)
	}
	gap := acceptingGaps(t, fmt.Sprintf("t/0 %d to %d", first, next-1))
	wantTiered(t, restorePoint(t, s.URL(""), gap), "t", append(numbers(0, first), numbers(next, 20)...))
	_, err := backup.Take(t.Context(), checked(t, n), TempDir(t), backupOptions())
	wantFailure(t, err, fmt.Sprintf("offsets %d to %d", first, next-1))
	s.Set(key, whole)
	wait.Until(t, "the node forgets the damage", func() bool {
		return call(t, n, fmt.Sprint("GET /v1/topics/t/partitions/0/records?limit=1&offset=", first), "").StatusCode == http.StatusOK
	})
	wantTiered(t, n, "t", numbers(0, 20))
	if p := createPoint(t, n); p.StalePartitions > 0 {
		t.Errorf("after the repair: %+v", p)
	}
	m, err := backup.TakeCopies(t.Context(), []*client.Client{checked(t, n)}, TempDir(t), backupOptions())
	if err != nil || !strings.Contains(fmt.Sprint(m.Skipped), "only tiered storage has") {
		t.Errorf("a backup of the disks: %+v, %v", m, err)
	}
}

// In each case, all objects are lost or truncated while the disk still has their records.
func TestTieredObjectsAreUploadedAgain(t *testing.T) {
	parallel(t)
	for name, repair := range map[string]func(*Node){
		"a restore point": func(n *Node) { createPoint(t, n) },
		"a new leader":    (*Node).Restart,
		"starting over": func(n *Node) {
			alterConfigs(t, n, "t", `"remote.storage.enable":"false","remote.log.delete.on.disable":"true"`).want(t, http.StatusOK)
			alterConfigs(t, n, "t", `"remote.storage.enable":"true"`).want(t, http.StatusOK)
		},
		"the cleanup": nil,
	} {
		s := s3test.Start(t)
		options := withTiering(s)
		if repair != nil {
			options = append(options, withStore(s.URL(""), 0, time.Hour))
		}
		n := Start(t, options...)
		create(t, n, `{"name":"t","configs":{"remote.storage.enable":"true","segment.bytes":"65536","compression.type":"uncompressed"}}`)
		fillTiered(t, n, "t", 0, 20)
		awaitTiered(t, n, "t", "the upload", func(v tieredView) bool { return v.RemoteEnd == 20 })
		for i, key := range objectKeys(s, "/logs/") {
			s.Set(key, [][]byte{nil, make([]byte, 1000)}[i%2])
		}
		if repair != nil {
			repair(n)
		}
		wait.Until(t, name, func() bool {
			stored := 0
			for key, data := range s.Objects() {
				if strings.Contains(key, "/logs/") && len(data) > 1000 {
					stored += len(data)
				}
			}
			return stored > 20*20_000
		})
		alterConfigs(t, n, "t", `"local.retention.ms":"0"`).want(t, http.StatusOK)
		awaitEviction(t, n, "t")
		wantTiered(t, n, "t", numbers(0, 20))
	}
}

// With more objects than a range has spans, a span has several gaps. The backup's chain has the same offsets.
func TestTieredSpansAreRepaired(t *testing.T) {
	parallel(t)
	s := s3test.Start(t)
	n := Start(t, append(withTiering(s), NoSync(), withStore(s.URL(""), 0, time.Hour), WithConfig(func(c *config.Config) { c.ObjectStoreObjectBytes = 1 << 10 }))...)
	create(t, n, `{"name":"t","configs":{"segment.bytes":"65536","compression.type":"uncompressed"}}`)
	fillTiered(t, n, "t", 0, 200)
	createPoint(t, n)
	backedUp := s.Objects()
	alterConfigs(t, n, "t", `"remote.storage.enable":"true"`).want(t, http.StatusOK)
	awaitTiered(t, n, "t", "the upload", func(v tieredView) bool { return v.RemoteEnd == 200 })
	if _, err := n.Broker.Trim(t.Context(), "t", 0, 1); err != nil {
		t.Fatal(err)
	}
	for i, key := range slices.DeleteFunc(objectKeys(s, "/logs/"), func(key string) bool { return backedUp[key] != nil }) {
		if i > 0 && i%2 == 0 {
			s.Set(key, [][]byte{nil, make([]byte, 1000)}[i/2%2])
		}
	}
	if p := createPoint(t, n); p.StalePartitions > 0 {
		t.Fatalf("%+v", p)
	}
	for key := range backedUp {
		if strings.Contains(key, "/logs/") {
			s.Set(key, nil)
		}
	}
	alterConfigs(t, n, "t", `"local.retention.ms":"0"`).want(t, http.StatusOK)
	awaitEviction(t, n, "t")
	wantTiered(t, n, "t", numbers(1, 200))
	wantTiered(t, restorePoint(t, s.URL(""), backup.Options{}), "t", numbers(1, 200))
}

func TestTieredObjectThatIsPartlyOnDisk(t *testing.T) {
	parallel(t)
	s := s3test.Start(t)
	n := Start(t, append(withTiering(s), withStore(s.URL(""), 0, time.Hour), WithConfig(func(c *config.Config) { c.ObjectStoreObjectBytes = 1 << 20 }))...)
	create(t, n, `{"name":"t","configs":{"segment.bytes":"65536","compression.type":"uncompressed"}}`)
	fillTiered(t, n, "t", 0, 20)
	alterConfigs(t, n, "t", `"remote.storage.enable":"true","local.retention.bytes":"200000"`).want(t, http.StatusOK)
	v := awaitTiered(t, n, "t", "local retention", func(v tieredView) bool { return v.RemoteEnd == 20 && *v.LocalStart >= 8 })
	lost := objectKeys(s, "/logs/")
	if len(lost) != 1 {
		t.Fatalf("%v", lost)
	}
	s.Set(lost[0], nil)
	if stale := createPoint(t, n).Stale; len(stale) != 1 || !stale[0].HasGaps {
		t.Fatalf("the disk begins at %d, and the point has the stale partitions %+v", *v.LocalStart, stale)
	}
	fillTiered(t, n, "t", 20, 30)
	alterConfigs(t, n, "t", `"local.retention.ms":"0"`).want(t, http.StatusOK)
	awaitEviction(t, n, "t")
	createPoint(t, n)
	wantTiered(t, restorePoint(t, s.URL(""), acceptingGaps(t, fmt.Sprint("t/0 0 to ", *v.LocalStart-1))), "t", numbers(int(*v.LocalStart), 30))
	wantProblem(t, call(t, n, "GET /v1/topics/t/partitions/0/records?offset=0", ""), http.StatusInternalServerError, fmt.Sprint("offsets 0 to ", *v.LocalStart-1))
	if _, err := n.Broker.Trim(t.Context(), "t", 0, *v.LocalStart); err != nil {
		t.Fatal(err)
	}
	wantTiered(t, n, "t", numbers(int(*v.LocalStart), 30))
}

//test:race
func TestTieredTrimRetentionAndDisabling(t *testing.T) {
	parallel(t)
	s := s3test.Start(t)
	c := StartCluster(t, 3, withTiering(s)...)
	n := c.Nodes[2]
	createTiered(t, n, "t", 1, 2)
	fillTiered(t, n, "t", 0, 40)
	awaitEviction(t, n, "t")
	awaitObjects := func(start int64) {
		t.Helper()
		wait.UntilState(t, "the cleanup", func() (bool, any) {
			keys := objectKeys(s, "/logs/")
			return !slices.ContainsFunc(keys, func(key string) bool { return key[strings.LastIndex(key, "/")+1:] < fmt.Sprintf("%019d~", start) }), keys
		})
	}
	if start, err := n.Broker.Trim(t.Context(), "t", 0, 7); start != 7 || err != nil {
		t.Fatalf("trim: %d, %v", start, err)
	}
	c.Stop(c.Nodes[0])
	wantTiered(t, n, "t", numbers(7, 40))
	call(t, n, "GET /v1/topics/t/partitions/0/records?offset=6", "").want(t, http.StatusGone)
	awaitObjects(7)

	alterConfigs(t, n, "t", `"retention.bytes":"400000"`).want(t, http.StatusOK)
	v := awaitTiered(t, n, "t", "retention.bytes", func(v tieredView) bool { return v.LogStart > 15 })
	awaitObjects(v.LogStart)
	wantTiered(t, n, "t", numbers(int(v.LogStart), 40))
	if v.LogStart > 20 {
		t.Errorf("retention.bytes has deleted too much: %+v", v)
	}

	alterConfigs(t, n, "t", `"retention.bytes":"-1","remote.log.copy.disable":"true"`).want(t, http.StatusOK)
	wait.Until(t, "the leader knows", func() bool {
		topic, _ := c.Nodes[1].Broker.Topic("t")
		return topic.Configs["remote.log.copy.disable"] == "true"
	})
	fillTiered(t, n, "t", 40, 50)
	createPoint(t, n)
	wantTiered(t, restorePoint(t, s.URL(""), backup.Options{}), "t", numbers(int(v.LogStart), 50))
	if suspended := awaitTiered(t, n, "t", "the offsets", func(v tieredView) bool { return v.LocalStart != nil }); suspended.RemoteEnd != 40 {
		t.Errorf("tiering has continued: %+v", suspended)
	}

	wantProblem(t, alterConfigs(t, n, "t", `"remote.storage.enable":null`), http.StatusBadRequest, "remote.log.delete.on.disable=true")
	alterConfigs(t, n, "t", `"remote.storage.enable":"false","remote.log.delete.on.disable":"true","remote.log.copy.disable":null`).want(t, http.StatusOK)
	v = awaitTiered(t, n, "t", "the end of tiering", func(v tieredView) bool { return v.LocalStart == nil && v.LogStart >= 34 })
	wantTiered(t, n, "t", numbers(int(v.LogStart), 50))

	alterConfigs(t, n, "t", `"remote.storage.enable":"true"`).want(t, http.StatusOK)
	awaitEviction(t, n, "t")
	wantTiered(t, n, "t", numbers(int(v.LogStart), 50))
	alterConfigs(t, n, "t", `"retention.ms":"1"`).want(t, http.StatusOK)
	awaitTiered(t, n, "t", "retention.ms", func(v tieredView) bool { return v.LogStart == 50 && v.RemoteBytes == 0 })
	createPoint(t, n)
	awaitObjects(50)
}

// Records that arrive past retention.ms get that period from their arrival, as they do on the disk.
//
//test:quick
//test:race
func TestTieredBackfill(t *testing.T) {
	parallel(t)
	n := Start(t, withTiering(s3test.Start(t))...)
	createTiered(t, n, "t", 1)
	cl := tieredClient(t, n)
	for i := range 20 {
		if err := cl.ProduceSync(t.Context(), &kgo.Record{Value: []byte(tieredValue(i)), Timestamp: time.Unix(1000, 0)}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	awaitEviction(t, n, "t")
	fillTiered(t, n, "t", 20, 30) // the leader applies retention whenever it adds objects
	awaitEviction(t, n, "t")
	wantTiered(t, n, "t", numbers(0, 30))
}

func TestUncleanElectionKeepsTieredRecords(t *testing.T) {
	parallel(t)
	c := StartCluster(t, 3, withTiering(s3test.Start(t))...)
	front, leader, lagging := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	createTiered(t, front, "t", 2, 3)
	fillTiered(t, front, "t", 0, 2)
	c.Stop(lagging)
	fillTiered(t, front, "t", 2, 20)
	awaitEviction(t, front, "t")
	leader.Kill()
	if err := lagging.tryStart(); err != nil {
		t.Fatal(err)
	}
	wait.Until(t, "the partition is offline", func() bool {
		n, err := front.Broker.Node(3)
		return err == nil && n.Alive && partitions(t, front, "t")[0].Leader == 0
	})
	call(t, front, "POST /v1/cluster/elections", `{"topic":"t","partition":0,"unclean":true}`, jsonType).want(t, http.StatusOK)
	fillTiered(t, front, "t", 20, 30)
	if err := leader.tryStart(); err != nil {
		t.Fatal(err)
	}
	wait.Until(t, "both replicas are in sync", func() bool { return len(partitions(t, front, "t")[0].ISR) == 2 })
	awaitEviction(t, front, "t")
	c.Stop(lagging)
	wantTiered(t, front, "t", numbers(0, 30))
}

func TestStoreWithoutTheTieredRecordsIsNotAdopted(t *testing.T) {
	parallel(t)
	s := s3test.Start(t)
	n := Start(t, withTiering(s)...)
	createTiered(t, n, "t", 1)
	fillTiered(t, n, "t", 0, 20)
	awaitEviction(t, n, "t")
	n.o.cfg.ObjectStore = ""
	n.Restart()
	wantProblem(t, call(t, n, "GET /v1/topics/t/partitions/0/records?offset=0", ""), http.StatusServiceUnavailable, "--object-store")
	n.o.cfg.ObjectStore = s.URL("moved")
	n.Restart()
	awaitStorageError(t, n, "t/0 is tiered, but the object with offsets")
	wantProblem(t, call(t, n, "GET /v1/topics/t/partitions/0/records?offset=0", ""), http.StatusServiceUnavailable, "the same --object-store")
	for key, data := range s.Objects() {
		if !strings.HasPrefix(key, "moved/") {
			s.Set("moved/"+key, data)
		}
	}
	fillTiered(t, n, "t", 20, 30)
	awaitEviction(t, n, "t")
	wantTiered(t, n, "t", numbers(0, 30))
}

func TestOpensStoredTieredTopic(t *testing.T) {
	parallel(t)
	dir := TempDir(t)
	unpack(t, "testdata/tiereddir-v1.tar.gz", dir)
	n := Start(t, withStore("file://"+dir+"/store", 0, time.Hour), WithConfig(func(c *config.Config) { c.DataDir = dir + "/data" }))
	if v := awaitEviction(t, n, "t"); v.LogStart != 2 {
		t.Errorf("%+v", v)
	}
	wantTiered(t, n, "t", numbers(2, 20))
}

func TestTieringConfigsAreChecked(t *testing.T) {
	parallel(t)
	plain, n := Start(t), Start(t, withTiering(s3test.Start(t))...)
	spec := func(configs string) string {
		return `{"name":"t","configs":{"remote.storage.enable":"true"` + configs + `}}`
	}
	wantProblem(t, call(t, plain, "POST /v1/topics", spec(""), jsonType), http.StatusBadRequest, "invalid_config", "--object-store")
	for configs, want := range map[string]string{
		`,"cleanup.policy":"compact,delete"`:                    "cleanup.policy=delete",
		`,"local.retention.ms":"2592000000"`:                    "exceeds retention.ms=604800000",
		`,"local.retention.bytes":"-1","retention.bytes":"100"`: "exceeds retention.bytes=100",
	} {
		wantProblem(t, call(t, n, "POST /v1/topics", spec(configs), jsonType), http.StatusBadRequest, "invalid_config", want)
	}
	create(t, n, spec(`,"local.retention.ms":"2592000000","retention.ms":"-1"`))
	wantProblem(t, alterConfigs(t, n, "t", `"cleanup.policy":"compact"`), http.StatusBadRequest, "cannot be tiered")
}

//test:race
func TestTieredReadOutlastsAShutdown(t *testing.T) {
	parallel(t)
	s := s3test.Start(t)
	n := Start(t, withTiering(s)...)
	createTiered(t, n, "t", 1)
	fillTiered(t, n, "t", 0, 20)
	awaitEviction(t, n, "t")
	requested, draining := make(chan struct{}), make(chan struct{})
	note := sync.OnceFunc(func() { close(requested) })
	s.Intercept(func(w http.ResponseWriter, r *http.Request, store http.Handler) {
		if r.Header.Get("Range") != "" {
			note()
			<-draining
		}
		store.ServeHTTP(w, r)
	})
	var wg sync.WaitGroup
	defer wg.Wait()
	defer close(draining)
	address := strings.TrimPrefix(n.URL, "http://")
	wg.Go(func() {
		wantProblem(t, call(t, n, "GET /v1/topics/t/partitions/0/records?offset=1&limit=1", ""), http.StatusOK, "0001.")
	})
	<-requested
	wg.Go(n.stop)
	wait.Until(t, "the listener is closed", func() bool {
		conn, err := net.Dial("tcp", address)
		if err == nil {
			_ = conn.Close()
		}
		return err != nil
	})
}
