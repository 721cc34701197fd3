package servertest

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/backup"
	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/config"
	"github.com/chroniklog/chronik/server/node"
	"github.com/chroniklog/chronik/storage/vfs"
	"github.com/chroniklog/chronik/test/s3test"
	"github.com/chroniklog/chronik/test/wait"
)

func startRestore(t *testing.T, n *Node, topic, body string) (r server.TopicRestore) {
	t.Helper()
	call(t, n, "POST /v1/topics/"+topic+"/restore", body, jsonType).want(t, http.StatusAccepted).decode(t, &r)
	return r
}

// awaitRestore waits until the state or the error contains want.
func awaitRestore(t *testing.T, n *Node, topic, want string) (r server.TopicRestore) {
	t.Helper()
	wait.UntilState(t, "the restore of "+topic+": "+want, func() (bool, any) {
		r = server.TopicRestore{}
		call(t, n, "GET /v1/topics/"+topic+"/restore", "").want(t, http.StatusOK).decode(t, &r)
		return r.State == want || r.State == "running" && strings.Contains(r.Error, want), r
	})
	return r
}

func restoreTopic(t *testing.T, n *Node, topic, body string) server.TopicRestore {
	t.Helper()
	startRestore(t, n, topic, body)
	return awaitRestore(t, n, topic, "complete")
}

// holdDownload delays the downloads of one object until resume is called, and counts those of all log objects.
func holdDownload(t *testing.T, s *s3test.Server, key string) (await, resume func(), downloads *atomic.Int32) {
	held, resumed, downloads := new(atomic.Bool), make(chan struct{}), new(atomic.Int32)
	s.Intercept(func(w http.ResponseWriter, r *http.Request, store http.Handler) {
		if r.Method == http.MethodGet && strings.Contains(r.URL.Path, "/logs/") {
			if downloads.Add(1); strings.HasSuffix(r.URL.Path, key) {
				held.Store(true)
				select {
				case <-resumed:
				case <-t.Context().Done():
				}
			}
		}
		store.ServeHTTP(w, r)
	})
	return func() { wait.Until(t, "the download", held.Load) }, sync.OnceFunc(func() { close(resumed) }), downloads
}

func TestRestoreDeletedTopics(t *testing.T) {
	parallel(t)
	c := StartCluster(t, 3, withStore("file://"+TempDir(t), 0, time.Hour), WithConfig(func(c *config.Config) {
		c.RetentionCheckInterval = 200 * time.Millisecond
	}))
	busyTopics(t, c)
	n := c.Nodes[0]
	create(t, n, `{"name":"emptied","configs":{"retention.bytes":"0"}}`)
	produce(t, n, "emptied", "a")
	call(t, n, "DELETE /v1/topics/emptied/partitions/0/records?before=1", "").want(t, http.StatusNoContent)
	call(t, n, "PUT /v1/groups/idle/offsets", `{"topic":"cut","to":"offset","offset":15}`, jsonType).want(t, http.StatusOK)
	topics := []string{"plain", "empty", "emptied", "trimmed", "cut", "compacted"}
	contents := func(n *Node) map[string]any {
		all := map[string]any{}
		for _, name := range topics {
			topic, _ := n.Broker.Topic(name)
			all[name] = n.Broker.DescribeConfigs(topic)
			for p := range topic.Partitions {
				records := read(t, n, name, p, "from=earliest").Records
				if name == "compacted" {
					records = records[len(records)-4:]
				}
				o, err := n.Broker.Offsets(t.Context(), name, p)
				all[fmt.Sprint(name, p)] = fmt.Sprint(o.LogStart, o.HighWatermark, err, records)
			}
		}
		return all
	}
	want, point := contents(n), createPoint(t, n)
	for _, name := range topics {
		call(t, n, "DELETE /v1/topics/"+name, "").want(t, http.StatusNoContent)
	}
	createPoint(t, n)
	for i, name := range topics {
		startRestore(t, c.Nodes[i%3], name, `{"groups":true}`)
	}
	for _, name := range topics {
		if r := awaitRestore(t, n, name, "complete"); !r.PointTime.Equal(point.Time) || len(partitions(t, n, name)[0].ISR) != 3 {
			t.Errorf("%+v: %+v", r, partitions(t, n, name))
		}
	}
	if d := cmp.Diff(want, contents(n)); d != "" {
		t.Errorf("original (-) and restored (+):\n%.3000s", d)
	}
	if offsets, err := checked(t, n).GroupOffsets(t.Context(), "idle"); err != nil || offsets[0].Offset != 15 {
		t.Errorf("%v, %v", offsets, err)
	}
	if r := produce(t, n, "trimmed?partition=0", "remembered", "Idempotency-Key: gone"); !r.Duplicate {
		t.Errorf("the idempotency key was forgotten: %+v", r)
	}
	createPoint(t, n)
	c.Stop(n)
	if d := cmp.Diff(want, contents(c.Nodes[1])); d != "" {
		t.Errorf("after a failover:\n%.3000s", d)
	}
}

// Node 3 gets no snapshot, and derives the producers from the batches.
func TestRestoredTopicForgetsProducers(t *testing.T) {
	parallel(t)
	c := StartCluster(t, 3, withStore("file://"+TempDir(t), 0, time.Hour))
	n, sequence := c.Nodes[0], []string{"Producer-Id: p", "Producer-Epoch: 0", "Producer-Seq: 0"}
	create(t, n, `{"name":"t","partitions":2,"replication_factor":3}`)
	for p := range 2 {
		produce(t, n, fmt.Sprint("t?partition=", p), "old", sequence...)
	}
	createPoint(t, n)
	c.Stop(c.Nodes[2])
	restoreTopic(t, n, "copy", `{"source":"t"}`)
	c.Nodes[2].Restart()
	inSyncAgain(t, c, "copy")
	call(t, n, "PUT /v1/topics/copy/partitions/1/replicas", `{"replicas":[3]}`, jsonType)
	wait.Until(t, "the move", func() bool { return partitions(t, n, "copy")[1].Leader == 3 })
	for p := range int32(2) {
		produce(t, n, fmt.Sprint("copy?partition=", p), "new", sequence...)
		wantRecords(t, n, "copy", p, "old", "new")
	}
}

func TestRestoredTopicHasWholeTransactions(t *testing.T) {
	parallel(t)
	n := Start(t, withStore("file://"+TempDir(t), 0, time.Hour))
	create(t, n, `{"name":"t"}`)
	cl, err := kgo.NewClient(kgo.SeedBrokers(n.Kafka), kgo.TransactionalID("x"))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	transact := func(topic, value string, commit kgo.TransactionEndTry) {
		err := errors.Join(cl.BeginTransaction(), cl.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Value: []byte(value)}).FirstErr())
		if value == "open" {
			produce(t, n, "t", "plain")
			createPoint(t, n)
		}
		if err := errors.Join(err, cl.EndTransaction(t.Context(), commit)); err != nil {
			t.Fatal(err)
		}
	}
	transact("t", "committed", true)
	transact("t", "aborted", false)
	transact("t", "open", true)
	restoreTopic(t, n, "copy", `{"source":"t"}`)
	transact("copy", "later", true)
	createPoint(t, n)
	restoreTopic(t, n, "again", `{"source":"copy"}`)
	n.Restart()
	dir := TempDir(t)
	if _, err := backup.TakeCopies(t.Context(), []*client.Client{checked(t, n)}, dir, backupOptions()); err != nil {
		t.Fatal(err)
	}
	for _, n := range []*Node{n, restorePoint(t, dir, backup.Options{})} {
		wantRecords(t, n, "copy", 0, "committed", "plain", "later")
		wantRecords(t, n, "again", 0, "committed", "plain", "later")
	}
}

func TestRunningRestoreDelaysNoTransaction(t *testing.T) {
	parallel(t)
	s := s3test.Start(t)
	n := Start(t, withStore(s.URL(""), 0, time.Hour))
	create(t, n, `{"name":"other"}`)
	produce(t, n, "t", "a")
	createPoint(t, n)
	cl, err := kgo.NewClient(kgo.SeedBrokers(n.Kafka), kgo.TransactionalID("x"))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	records := []*kgo.Record{{Topic: "t", Value: []byte("deleted")}, {Topic: "other", Value: []byte("kept")}}
	if err := errors.Join(cl.BeginTransaction(), cl.ProduceSync(t.Context(), records...).FirstErr()); err != nil {
		t.Fatal(err)
	}
	call(t, n, "DELETE /v1/topics/t", "").want(t, http.StatusNoContent)
	await, resume, _ := holdDownload(t, s, "")
	startRestore(t, n, "t", `{}`)
	await()
	if err := cl.EndTransaction(t.Context(), kgo.TryCommit); err != nil {
		t.Fatal(err)
	}
	wait.Until(t, "the transaction to complete", func() bool {
		return strings.Contains(string(call(t, n, "GET /v1/transactions/x", "").body), "CompleteCommit")
	})
	resume()
	awaitRestore(t, n, "t", "complete")
	wantRecords(t, n, "t", 0, "a")
	wantRecords(t, n, "other", 0, "kept")
}

func TestRestoredTopicFollowsItsPredecessor(t *testing.T) {
	parallel(t)
	var elapsed atomic.Int64
	s, began := s3test.Start(t), time.Now()
	n := Start(t, withStore(s.URL(""), 0, 24*time.Hour), WithClock(func() time.Time { return began.Add(time.Duration(elapsed.Load())) }),
		WithTuning(node.Tuning{Monotonic: func() time.Duration { return time.Duration(elapsed.Load()) }}))
	create(t, n, `{"name":"t","configs":{"retention.ms":"3600000"}}`)
	produce(t, n, "t", "old")
	at := createPoint(t, n).Time.Format("2006-01-02T15:04:05.000Z")
	n.Restart()
	n.Restart()
	elapsed.Add(int64(time.Minute))
	replace := func(takes time.Duration) server.TopicRestore {
		before, _ := n.Broker.PartitionState("t", 0)
		call(t, n, "DELETE /v1/topics/t", "").want(t, http.StatusNoContent)
		await, resume, _ := holdDownload(t, s, "")
		startRestore(t, n, "t", `{}`)
		await()
		elapsed.Add(int64(takes))
		resume()
		r := awaitRestore(t, n, "t", "complete")
		if after, _ := n.Broker.PartitionState("t", 0); after.LeaderEpoch <= before.LeaderEpoch {
			t.Errorf("leader epoch %d follows %d", after.LeaderEpoch, before.LeaderEpoch)
		}
		return r
	}
	if r := replace(0); len(r.Warnings) != 1 || !strings.Contains(r.Warnings[0], "after "+at+" are missing") {
		t.Error(r.Warnings)
	}
	createPoint(t, n)
	if r := replace(50 * time.Minute); !strings.Contains(fmt.Sprint(r.Warnings), "--at "+at) {
		t.Errorf("the earlier topic is not named: %v", r.Warnings)
	}
	for _, want := range [][]string{{"old"}, nil} {
		elapsed.Add(int64(40 * time.Minute))
		if err := n.Node().Maintain(t.Context()); err != nil {
			t.Fatal(err)
		}
		wantRecords(t, n, "t", 0, want...)
	}
}

//test:race
func TestTopicRestoreResumes(t *testing.T) {
	parallel(t)
	s := s3test.Start(t)
	c := StartCluster(t, 3, Unchecked(), withStore(s.URL(""), 0, time.Hour), WithConfig(func(c *config.Config) { c.ObjectStoreObjectBytes = 512 << 10 }))
	controller := c.Nodes[0].Broker.Cluster().Controller
	n, value := c.Nodes[controller%3], func(i int) string { return strings.Repeat(fmt.Sprint(i), 900_000) }
	create(t, n, `{"name":"t","replication_factor":3,"configs":{"compression.type":"uncompressed"}}`)
	for i := range 7 {
		produce(t, n, "t", value(i))
	}
	createPoint(t, n)
	await, resume, downloads := holdDownload(t, s, objectKeys(s, "/logs/")[6])
	startRestore(t, n, "copy", `{"source":"t"}`)
	await()
	wait.Until(t, "progress", func() bool { return awaitRestore(t, n, "copy", "running").CopiedOffsets == 5 })
	c.Nodes[controller-1].Kill()
	resume()
	if awaitRestore(t, n, "copy", "complete"); downloads.Load() != 7+3 {
		t.Errorf("%d downloads", downloads.Load())
	}
	for i := range 7 {
		if got := read(t, n, "copy", 0, fmt.Sprint("limit=1&offset=", i)).values(); got != value(i) {
			t.Errorf("offset %d has %.10s", i, got)
		}
	}
}

func TestTopicRestoreRefillsALostDisk(t *testing.T) {
	parallel(t)
	s := s3test.Start(t)
	c := StartCluster(t, 3, withStore(s.URL(""), 0, time.Hour), PerNode(func(int32) []Option { return []Option{WithFS(vfs.NewMem())} }))
	controller := c.Nodes[0].Broker.Cluster().Controller
	n, lost := c.Nodes[controller-1], c.Nodes[controller%3]
	create(t, n, `{"name":"t","partitions":4,"replication_factor":1}`)
	for p := range 4 {
		produce(t, n, fmt.Sprint("t?partition=", p), "a")
	}
	createPoint(t, n)
	_, resume, _ := holdDownload(t, s, objectKeys(s, "/logs/")[3])
	startRestore(t, n, "copy", `{"source":"t"}`)
	wait.Until(t, "progress", func() bool { return awaitRestore(t, n, "copy", "running").CopiedOffsets == 3 })
	lost.Kill()
	lost.RemoveLogs()
	lost.Restart()
	resume()
	awaitRestore(t, n, "copy", "complete")
	for p := range int32(4) {
		wantRecords(t, n, "copy", p, "a")
	}
}

func TestTopicRestoreWaitsForMinInsyncReplicas(t *testing.T) {
	parallel(t)
	c := StartCluster(t, 3, withStore("file://"+TempDir(t), 0, time.Hour))
	controller := c.Nodes[0].Broker.Cluster().Controller
	n, away := c.Nodes[controller-1], c.Nodes[controller%3]
	create(t, n, `{"name":"t","replication_factor":3,"configs":{"min.insync.replicas":"3"}}`)
	produce(t, n, "t", "a")
	createPoint(t, n)
	c.Stop(away)
	for _, name := range []string{"lowered", "unchanged"} {
		startRestore(t, n, name, `{"source":"t"}`)
		awaitRestore(t, n, name, "min.insync.replicas is 3")
	}
	startRestore(t, n, "lowered", `{"source":"t","replication_factor":3}`)
	call(t, n, "POST /v1/topics/lowered/restore", `{"source":"t","replication_factor":2}`, jsonType).want(t, http.StatusConflict)
	stalled := func(count string) bool {
		return strings.Contains(string(call(t, n, "GET /metrics", "").body), "\nchronik_object_store_topic_restores_stalled "+count+"\n")
	}
	list := storageStatus(t, c.Nodes[(controller+1)%3]).TopicRestores
	if len(list) != 2 || list[0].Topic != "lowered" || !strings.Contains(list[1].Error, "min.insync.replicas") || !stalled("2") {
		t.Errorf("the status has %+v; both count as stalled: %t", list, stalled("2"))
	}
	call(t, n, "PATCH /v1/topics/lowered", `{"configs":{"min.insync.replicas":"2"}}`, "Content-Type: application/merge-patch+json").want(t, http.StatusOK)
	awaitRestore(t, n, "lowered", "complete")
	wantRecords(t, n, "lowered", 0, "a")
	away.Restart()
	awaitRestore(t, n, "unchanged", "complete")
	wantRecords(t, n, "unchanged", 0, "a")
	if list := storageStatus(t, n).TopicRestores; len(list) > 0 || !stalled("0") {
		t.Errorf("the status still has %+v; none counts as stalled: %t", list, stalled("0"))
	}
}

func TestTopicRestoreIsRepeatedAfterAReassignment(t *testing.T) {
	parallel(t)
	s := s3test.Start(t)
	n := StartCluster(t, 2, withStore(s.URL(""), 0, time.Hour)).Nodes[0]
	produce(t, n, "t", "a")
	createPoint(t, n)
	await, resume, _ := holdDownload(t, s, "")
	const request = `{"source":"t","replication_factor":1}`
	startRestore(t, n, "copy", request)
	await()
	state, _ := n.Broker.PartitionState("copy", 0)
	call(t, n, "PUT /v1/topics/copy/partitions/0/replicas", fmt.Sprintf(`{"replicas":[%d]}`, 3-state.Replicas[0]), jsonType).want(t, http.StatusAccepted)
	startRestore(t, n, "copy", request)
	resume()
	awaitRestore(t, n, "copy", "complete")
	wantRecords(t, n, "copy", 0, "a")
}

func TestRunningTopicRestore(t *testing.T) {
	parallel(t)
	s := s3test.Start(t)
	n := Start(t, withStore(s.URL(""), 0, shortest))
	produce(t, n, "t", "a")
	call(t, n, "PUT /v1/queues/work", `{"topics":["t"]}`, jsonType).want(t, http.StatusCreated)
	produce(t, n, "other", "a")
	call(t, n, "PUT /v1/groups/busy/offsets", `{"topic":"t","to":"latest"}`, jsonType).want(t, http.StatusOK)
	first := createPoint(t, n)
	call(t, n, "POST /v1/groups/busy/poll", `{"topics":["other"]}`, jsonType).want(t, http.StatusOK)
	call(t, n, "DELETE /v1/topics/t", "").want(t, http.StatusNoContent)
	topic, _ := checked(t, n).Topic(t.Context(), "other")
	object := slices.DeleteFunc(objectKeys(s, "/logs/"), func(key string) bool { return strings.Contains(key, topic.ID) })[0]
	await, resume, _ := holdDownload(t, s, object)
	canceled := startRestore(t, n, "t", `{}`)
	await()
	call(t, n, "DELETE /v1/topics/t", "").want(t, http.StatusNoContent)
	if a, b := startRestore(t, n, "t", `{"groups":true}`), startRestore(t, n, "t", `{"groups":true}`); a.TopicID != b.TopicID || a.TopicID == canceled.TopicID {
		t.Errorf("the ids are %s, %s and %s", canceled.TopicID, a.TopicID, b.TopicID)
	}
	call(t, n, "POST /v1/topics/t/restore", `{"source":"other"}`, jsonType).want(t, http.StatusConflict)
	_, err := n.Broker.AddPartitions(t.Context(), "t", server.Growth{Total: 2})
	wantFailure(t, err, "being restored")
	for leader := range int32(2) {
		wantFailure(t, n.Broker.ElectUnclean(t.Context(), "t", 0, leader), "being restored")
	}
	wantFailure(t, checked(t, n).EndPartitionRestore(t.Context(), "t", 0, 0), "only the controller")
	for range 2 {
		if p := createPoint(t, n); p.Topics != first.Topics-1 || p.StalePartitions+n.Broker.Cluster().OfflinePartitions > 0 {
			t.Errorf("%+v, %+v", p, n.Broker.Cluster())
		}
	}
	wait.Until(t, "the second point to expire", func() bool { return len(objectKeys(s, "/0000000002-")) == 0 })
	startRestore(t, n, "second", `{"source":"t"}`)
	n.Restart()
	resume()
	if r := awaitRestore(t, n, "t", "complete"); len(r.Warnings) != 3 || r.RestoredGroups != 0 {
		t.Errorf("%+v", r)
	}
	if _, ok := storedReceive(t, n, 1)["a"]; !ok {
		t.Error("the queue did not deliver the record")
	}
	wait.Until(t, "the first point to expire", func() bool { return len(objectKeys(s, object))+len(objectKeys(s, "/0000000001-")) == 0 })
}

func TestTopicRestoreErrors(t *testing.T) {
	parallel(t)
	s := s3test.Start(t)
	n := Start(t, WithFS(vfs.NewMem()), withStore(s.URL(""), 0, time.Hour))
	produce(t, n, "t", "a")
	first := createPoint(t, n)
	produce(t, n, "t", "b")
	wait.Until(t, "a later point", func() bool { return createPoint(t, n).Time.After(first.Time) })
	for _, c := range []struct{ name, body, code string }{
		{"t", `{}`, "topic_exists"},
		{"typo", `{}`, "unknown_restore_point"},
		{"copy", `{"source":"t","at":"-1d"}`, "unknown_restore_point"},
		{"copy", `{"source":"t","at":""}`, "invalid_field"},
		{"copy", `{"source":""}`, "invalid_topic"},
		{"copy", `{"source":"t","replication_factor":2}`, "not_enough_brokers"},
		{"__consumer_offsets", `{"source":"t"}`, "reserved_topic"},
		{"copy", `{"source":"__consumer_offsets"}`, "reserved_topic"},
	} {
		if r := call(t, n, "POST /v1/topics/"+c.name+"/restore", c.body, jsonType); r.code(t) != c.code {
			t.Errorf("%v: %s", c, r.body)
		}
	}
	call(t, n, "GET /v1/topics/t/restore", "").want(t, http.StatusConflict)
	call(t, n, "GET /v1/topics/copy/restore", "").want(t, http.StatusNotFound)

	key := objectKeys(s, "/logs/")[1]
	damaged := slices.Clone(s.Objects()[key])
	damaged[12] ^= 0x80 // the batch's CRC does not cover its epoch
	for _, content := range [][]byte{damaged, nil} {
		s.Set(key, content)
		startRestore(t, n, "copy", `{"source":"t"}`)
		if r := awaitRestore(t, n, "copy", "failed"); !strings.Contains(r.Error, "offsets 1 to 1") || n.Broker.Cluster().OfflinePartitions != 1 {
			t.Errorf("%+v", r)
		}
		call(t, n, "DELETE /v1/topics/copy", "").want(t, http.StatusNoContent)
	}

	n.Disk().SetCapacity(n.Disk().Used() + 1<<40)
	n.Disk().SetCapacity(n.Disk().Used() + n.Broker.State().DiskReserve*3/2)
	startRestore(t, n, "copy", fmt.Sprintf(`{"source":" t ","at":%q}`, first.Time.Format(time.RFC3339Nano)))
	awaitRestore(t, n, "copy", "add space")
	produce(t, n, "t", "c")
	denyRequests(s, http.MethodGet)
	awaitRestore(t, n, "copy", "s3:")
	n.Disk().SetCapacity(0)
	s.Intercept(nil)
	awaitRestore(t, n, "copy", "complete")
	wantRecords(t, n, "copy", 0, "a")
}
