package servertest

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/backup"
	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/node"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/schema"
	"github.com/chroniklog/chronik/test/wait"
)

func TestStandbySwitchLetsKafkaTransactionsEnd(t *testing.T) {
	source, n := startStandby(t)
	cl := openKafkaTransaction(t, source, "t", "first")
	ctx, stop := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	want, open := []string{}, []string{"first"}
	wg.Go(func() {
		for cl.EndTransaction(t.Context(), kgo.TryCommit) == nil {
			want, open = append(want, open...), nil
			err := cl.BeginTransaction()
			for range 5 {
				open = append(open, fmt.Sprint(len(want)+len(open)))
				err = errors.Join(err, cl.ProduceSync(ctx, &kgo.Record{Topic: "t", Value: []byte(open[len(open)-1])}).FirstErr())
			}
			if err != nil {
				return
			}
		}
	})
	promoteStandby(t, n, false)
	stop()
	cl.Close()
	wg.Wait()
	if got := readGapped(t, n, "t", "from=earliest"); len(got) != len(want) {
		t.Errorf("%d of %d committed records were copied", len(got), len(want))
	}
}

func TestClientsLeaveAFencedSource(t *testing.T) {
	source, n := startStandby(t)
	var wg sync.WaitGroup
	wg.Go(func() {
		wantProblem(t, call(t, source, "POST /v1/queues/work/receive", `{"wait_ms":25000}`, jsonType), http.StatusServiceUnavailable, "read_only")
	})
	wg.Go(func() {
		wantProblem(t, call(t, source, "GET /v1/topics/t/records", "", "Accept: text/event-stream"), http.StatusOK, "shutdown")
	})
	promoteStandby(t, n, false)
	wg.Wait()
	if !call(t, source, "GET /v1/topics/t", "").Close || call(t, n, "GET /v1/topics/t", "").Close {
		t.Error("only the fenced cluster must close its connections")
	}
}

// snapshotDisks returns a function that restarts a node with the data that it has now.
func snapshotDisks(t *testing.T, n *Node) (restore func()) {
	t.Helper()
	dir := TempDir(t)
	n.stop()
	if err := os.CopyFS(dir, os.DirFS(n.o.cfg.DataDir)); err != nil {
		t.Fatal(err)
	}
	n.start()
	return func() {
		n.stop()
		if err := errors.Join(os.RemoveAll(n.o.cfg.DataDir), os.CopyFS(n.o.cfg.DataDir, os.DirFS(dir))); err != nil {
			t.Fatal(err)
		}
		n.start()
	}
}

func TestStandbyKeepsWhatARestoredSourceHasLost(t *testing.T) {
	source, n := startStandby(t)
	produceValues(t, source, "t", "kept")
	restore := snapshotDisks(t, source)
	produceValues(t, source, "t", "lost")
	produce(t, source, "recent", "only here")
	pauseStandby(t, n)
	n.Restart()
	restore()
	for i := range 30 { // its metadata log passes the index that the standby knew
		createSourceTopic(t, source, fmt.Sprint("other", i), 1, nil)
	}
	produceValues(t, source, "t", "new")
	call(t, n, "POST /v1/mirrors/m/resume", "").want(t, http.StatusOK)
	awaitMirror(t, n, "the halt", func(m client.Mirror) bool { return strings.HasPrefix(m.Error, "the source's metadata is older") })

	putMirror(t, n, standbySettings(true, source)).want(t, http.StatusOK)
	if got := setAside(t, n, awaitStandby(t, n), "t"); got != "lost" {
		t.Errorf("%q is set aside", got)
	}
	wantValues(t, n, "t", "kept", "new")
	wantValues(t, n, "recent", "only here")
}

func TestStandbyResumesADivergedPartition(t *testing.T) {
	source, n := startStandby(t)
	produceValues(t, source, "t", "kept")
	acceptJobs(t, source, wantJobValues(t, source, "kept"))
	awaitStandby(t, n)
	restore := snapshotDisks(t, source)
	produceValues(t, source, "t", "lost")
	acceptJobs(t, source, wantJobValues(t, source, "lost"))
	pauseStandby(t, n)
	restore()
	for i := range 30 {
		createSourceTopic(t, source, fmt.Sprint("other", i), 1, nil)
	}
	produceValues(t, source, "t", "new")
	call(t, n, "POST /v1/mirrors/m/resume", "").want(t, http.StatusOK)
	awaitStop(t, n, "t", "diverged")
	call(t, n, "POST /v1/mirrors/m/resume", "").want(t, http.StatusOK)
	if got := setAside(t, n, awaitStandby(t, n), "t"); got != "lost" {
		t.Errorf("%q is set aside", got)
	}
	promoteStandby(t, n, true)
	wantJobValues(t, n, "new")
}

func TestStandbyAfterADrill(t *testing.T) {
	source, n := startStandby(t)
	produceValues(t, source, "t", "a", "b")
	produce(t, source, "grown", "copied")
	copied := addVersion(t, source, "s", schema.Avro, `"int"`)
	awaitStandby(t, n)
	promoteStandby(t, n, true)
	if own := addVersion(t, n, "drill", schema.Avro, `"long"`); own.ID <= copied.ID+10_000 {
		t.Errorf("the id %d may be one of the source's", own.ID)
	}
	acceptJobs(t, n, wantJobValues(t, n, "a", "b"))
	cursor := readFromCursor(t, n, "", "a b")
	call(t, n, "DELETE /v1/topics/t/partitions/0/records?before=1", "")
	if _, err := n.Broker.AddPartitions(t.Context(), "grown", server.Growth{Total: 2}); err != nil {
		t.Fatal(err)
	}
	produce(t, n, "grown?partition=1", "drill")
	produce(t, n, "later", "drill")
	wantProblem(t, call(t, n, "POST /v1/mirrors/m/promote", ""), http.StatusConflict, "has copied nothing since")
	call(t, n, "DELETE /v1/mirrors/m", "").want(t, http.StatusNoContent)

	createMirror(t, n, standbySettings(true, source))
	if got := setAside(t, n, awaitStandby(t, n), "__schemas"); !strings.Contains(got, "long") || strings.Contains(got, "int") {
		t.Errorf("%q is set aside", got)
	}
	produce(t, source, "later", "copied")
	call(t, n, "PUT /v1/groups/g/offsets", `{"topic":"t","to":"earliest"}`, jsonType).want(t, http.StatusOK)
	call(t, source, "PUT /v1/groups/g/offsets", `{"topic":"t","to":"latest"}`, jsonType).want(t, http.StatusOK)
	m := awaitStandby(t, n)
	wantProblem(t, call(t, n, "GET /v1/topics/t/records?cursor="+cursor, ""), http.StatusBadRequest, "promoted standby")
	promoteStandby(t, n, false)
	wantJobValues(t, n, "a", "b")
	for _, topic := range []string{"grown", "later"} {
		wantValues(t, n, topic, "copied")
		if got := setAside(t, n, m, topic); got != "drill" {
			t.Errorf("%s has %q set aside", topic, got)
		}
	}
	if got := committed(t, n, "g"); got != "[2]" {
		t.Errorf("the group is at %s", got)
	}
}

func TestPlainMirrorNamesWhatOnlyAStandbyCopies(t *testing.T) {
	parallel(t)
	source, n := Start(t, NoSync()), Start(t, withMirrors(t), NoSync())
	createWorkQueue(t, source)
	putSchedule(t, source, "nightly", everyMinute)
	createMirror(t, n, mirrorSettings([]*Node{source}, "t"))
	awaitStandby(t, n, "topics")
	source.Kill()
	if got := fmt.Sprint(promoteStandby(t, n, true).Warnings); !strings.Contains(got, "queue work on t; schedule nightly on t") {
		t.Error(got)
	}
}

func TestAckOfTheFormerSourceSkipsNothing(t *testing.T) {
	source, n := startStandby(t)
	produceValues(t, source, "t", "copied")
	pauseStandby(t, n)
	produceValues(t, source, "t", "lost")
	var old struct{ Member, Ack string }
	call(t, source, "POST /v1/groups/g/poll", `{"topics":["t"]}`, jsonType).want(t, http.StatusOK).decode(t, &old)
	promoteStandby(t, n, true)
	produceValues(t, n, "t", "new")
	poll := fmt.Sprintf(`{"topics":["t"],"member":%q`, old.Member)
	call(t, n, "POST /v1/groups/g/poll", poll+"}", jsonType).want(t, http.StatusOK) // the member has its old generation again
	wantProblem(t, call(t, n, "POST /v1/groups/g/poll", poll+`,"ack":"`+old.Ack+`"}`, jsonType), http.StatusConflict, "fenced_generation")
}

func TestStandbyCopiesATrimOfAnIdlePartition(t *testing.T) {
	source, n := startStandby(t)
	produceValues(t, source, "t", "erased", "kept")
	pauseStandby(t, n)
	call(t, source, "DELETE /v1/topics/t/partitions/0/records?before=1", "")
	call(t, n, "POST /v1/mirrors/m/resume", "").want(t, http.StatusOK)
	wait.UntilState(t, "the trim", func() (bool, any) {
		o, err := n.Broker.Offsets(t.Context(), "t", 0)
		return o.LogStart == 1, err
	})
}

func TestReceiptOfAPartitionAddedAfterAPromotion(t *testing.T) {
	_, n := startStandby(t)
	promoteStandby(t, n, false)
	if _, err := n.Broker.AddPartitions(t.Context(), "t", server.Growth{Total: 2}); err != nil {
		t.Fatal(err)
	}
	produce(t, n, "t?partition=1", "job")
	jobs := wantJobValues(t, n, "job")
	n.Restart()
	acceptJobs(t, n, jobs)
	wantJobValues(t, n)
}

func TestFailbackRestoresAValueThatTheTailHasReplaced(t *testing.T) {
	old, n := startStandby(t)
	createSourceTopic(t, old, "table", 1, map[string]string{"cleanup.policy": "compact", "max.compaction.lag.ms": "1", "min.cleanable.dirty.ratio": "0"})
	produceValues(t, old, "table", "replaced", "kept")
	pauseStandby(t, n)
	produce(t, old, "table?key=replaced", "uncopied")
	wait.Until(t, "the compaction", func() bool {
		return old.Node().Maintain(t.Context()) == nil && values(t, old, "table", 0, "")[0] == "kept"
	})
	promoteStandby(t, n, true)
	createMirror(t, old, standbySettings(true, n))
	awaitStandby(t, old)
	wantValues(t, old, "table", "replaced", "kept")
}

func TestRestoreOfAStandbyNeverAcceptsAWrite(t *testing.T) {
	_, n := startStandby(t)
	awaitStandby(t, n)
	dir, nodes := TempDir(t), StartCluster(t, 3, NoSync(), WithLongSession(), WithNetwork(new(Network))).Nodes
	if _, err := backup.Take(t.Context(), checked(t, n), dir, backupOptions()); err != nil {
		t.Fatal(err)
	}
	var ends atomic.Int32
	target, _ := url.Parse(nodes[0].URL)
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodDelete && r.URL.Path == "/v1/cluster/restore" {
			ends.Add(1)
			w.WriteHeader(http.StatusNoContent)
			return
		}
		httputil.NewSingleHostReverseProxy(target).ServeHTTP(w, r)
	}))
	defer proxy.Close()
	c, err := client.New(proxy.URL)
	if err == nil {
		_, err = backup.Restore(t.Context(), c, dir, backupOptions())
	}
	if err != nil || ends.Load() != 1 {
		t.Fatalf("%d requests to end the restore: %v", ends.Load(), err)
	}
	wantProblem(t, call(t, nodes[0], "POST /v1/topics/t/records", "1"), http.StatusConflict, "mirror m copies")
	if _, err := nodes[0].Broker.AddPartitions(t.Context(), "t", server.Growth{Total: 2}); !errors.Is(err, partition.ErrMirrored) {
		t.Errorf("add a partition: %v", err)
	}

	controller := nodes[0].Node().MetadataStatus().Leader
	broker, resume := nodes[controller-1].Broker, nodes[controller%3].Pause()
	ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
	defer cancel()
	if broker.EndRestore(ctx) == nil {
		t.Error("the restore has ended without a live node")
	}
	resume()
	if err := broker.EndRestore(t.Context()); err != nil {
		t.Fatal(err)
	}
	for i, n := range nodes {
		if topic, err := n.Broker.Topic("t"); err != nil || n.Broker.TopicLimits(topic).ReadOnly == nil {
			t.Errorf("node %d has not applied the end of the restore: %v", i+1, err)
		}
	}
}

// A node that was offline from a topic's deletion until its id returned would keep the old log.
func TestStandbyReplacesATopicOnlyWithEveryNode(t *testing.T) {
	parallel(t)
	for _, drill := range []string{"deleted", "grown"} {
		t.Run(drill, func(t *testing.T) {
			source, c := Start(t, withMirrors(t), NoSync()), StartCluster(t, 3, withMirrors(t), NoSync())
			n, offline := c.Nodes[0], c.Nodes[2]
			produce(t, source, "t", "copied")
			createMirror(t, n, standbySettings(false, source))
			awaitStandby(t, n)
			promoteStandby(t, n, true)
			produce(t, n, "t", "drill")
			if _, err := n.Broker.AddPartitions(t.Context(), "t", server.Growth{Total: 2}); err != nil {
				t.Fatal(err)
			}
			call(t, n, "DELETE /v1/mirrors/m", "").want(t, http.StatusNoContent)
			c.Stop(offline)
			if drill == "deleted" {
				call(t, n, "DELETE /v1/topics/t", "").want(t, http.StatusNoContent)
			}

			createMirror(t, n, standbySettings(true, source))
			awaitMirror(t, n, "the error", func(m client.Mirror) bool { return strings.Contains(m.Error, "every node must be running") })
			if drill == "grown" {
				wantValues(t, n, "t", "copied", "drill")
			}
			offline.Restart()
			awaitStandby(t, n)
			wantValues(t, offline, "t", "copied")
		})
	}
}

func TestStandbySwitchWaitsForTransactionalOffsets(t *testing.T) {
	source, n := startStandby(t, func(o *options) { o.tuning.FenceLease = time.Hour }) // The test ends the wait, not a timer.
	produce(t, source, "in", "a")
	commitOffset(t, source, "g", "in", 0)
	cl := kafkaClient(t, []*Node{source}, kgo.TransactionalID("x"))
	if err := promise(t.Context(), cl, "x", 1, -1); err != nil {
		t.Fatal(err)
	}
	beginPromotion(t, n, client.MirrorPromoteOptions{})
	wait.Until(t, "the rejection of Kafka commits", func() bool { return errors.Is(commitOnce(t, source, "g"), kerr.CoordinatorLoadInProgress) })
	end := kmsg.NewPtrEndTxnRequest()
	end.TransactionalID, end.Commit = "x", true
	end.ProducerID, end.ProducerEpoch, _ = cl.ProducerID(t.Context())
	if resp, err := end.RequestWith(t.Context(), cl); err != nil || resp.ErrorCode != 0 {
		t.Fatalf("%+v, %v", resp, err)
	}
	awaitPromotion(t, n, "complete")
	if at := committedOffset(t, n, "g", "in"); at != 1 {
		t.Errorf("the group continues at %d", at)
	}
}

// commitOnce commits offset 2 of the topic t without a retry.
func commitOnce(t *testing.T, n *Node, group string) error {
	t.Helper()
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Group, req.Topics = group, []kmsg.OffsetCommitRequestTopic{{Topic: "t", Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: 2}}}}
	cl := kafkaClient(t, []*Node{n}, kgo.MaxVersions(kversion.V2_8_0()))
	defer cl.Close()
	resp, err := req.RequestWith(t.Context(), cl.SeedBrokers()[0])
	if err != nil {
		t.Fatal(err)
	}
	return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
}

// A Kafka consumer commits on a timer, even if the fence has rejected what it produced.
func TestKafkaCommitAfterASwitchSkipsNothing(t *testing.T) {
	source, n := startStandby(t)
	produceValues(t, source, "t", "a", "b")
	commitOffset(t, source, "g", "t", 1)
	promoteStandby(t, n, false)
	if err := commitOnce(t, source, "g"); !errors.Is(err, kerr.CoordinatorLoadInProgress) {
		t.Errorf("a commit at the fenced source: %v", err)
	}
	wantStart(t, n, "g", 1)
	call(t, source, "PUT /v1/groups/http/offsets", `{"topic":"t","to":"latest"}`, jsonType).want(t, http.StatusOK)
	wantStart(t, n, "http", 2)

	createMirror(t, source, standbySettings(true, n))
	awaitStandby(t, source)
	pauseStandby(t, source)
	commitOffset(t, source, "g", "t", 2)
	wantStart(t, n, "g", 1)
}

func TestReadingAGroupKeepsItBehindItsOutput(t *testing.T) {
	source, n := startStandby(t)
	produce(t, source, "out", "first")
	produceValues(t, source, "t", "input")
	commitOffset(t, source, "g", "t", 0)
	awaitStandby(t, n)
	openKafkaTransaction(t, source, "out", "open") // It delays the copy of the result.
	produce(t, source, "out", "result")
	commitOffset(t, source, "g", "t", 1)
	wantStart(t, n, "g", 0)
	promoteStandby(t, n, true)
	wantStart(t, n, "g", 0)
}

func TestGroupDeletedAfterASwitchStaysDeleted(t *testing.T) {
	source, n := startStandby(t)
	produceValues(t, source, "t", "a", "b")
	commitOffset(t, source, "g", "t", 2)
	promoteStandby(t, n, false)
	call(t, n, "DELETE /v1/groups/g", "").want(t, http.StatusNoContent)
	call(t, n, "DELETE /v1/groups/other", "").want(t, http.StatusNotFound)
	n.Restart()
	call(t, source, "PUT /v1/groups/other/offsets", `{"topic":"t","to":"latest"}`, jsonType).want(t, http.StatusOK)
	committedOffset(t, n, "g", "t") // This waits for the coordinator.
	wantStart(t, n, "g", -1)
	committedOffset(t, n, "other", "t")
	wantStart(t, n, "other", 2)
}

func TestSecondStandbyReportsASwitch(t *testing.T) {
	source, first := startStandby(t)
	second := Start(t, withMirrors(t), NoSync())
	createMirror(t, second, standbySettings(false, source))
	awaitStandby(t, second)
	promoteStandby(t, first, false)
	produceValues(t, first, "t", "new")
	awaitMirror(t, second, "the error", func(m client.Mirror) bool { return strings.Contains(m.Error, "has taken over from the source") })

	putMirror(t, second, standbySettings(true, first)).want(t, http.StatusOK)
	awaitStandby(t, second)
	wantValues(t, second, "t", "new")
}

func TestPartitionAddedWithinTheLag(t *testing.T) {
	source, n := startStandby(t)
	grow := func(n *Node, value string) map[string]storedJob {
		if _, err := n.Broker.AddPartitions(t.Context(), "t", server.Growth{Total: 2}); err != nil {
			t.Fatal(err)
		}
		produce(t, n, "t?partition=1", value)
		return wantJobValues(t, n, value)
	}
	pauseStandby(t, n)
	lost := grow(source, "lost")["lost"]
	cursor := readFromCursor(t, source, "", "lost")
	promoteStandby(t, n, true)
	cursor = readFromCursor(t, n, cursor, "")

	grow(n, "new")
	readFromCursor(t, n, cursor, "new")
	call(t, n, "POST /v1/queues/work/ack", fmt.Sprintf(`{"accept":[%q]}`, lost.Receipt), jsonType)
	wantProblem(t, call(t, n, "GET /v1/queues/work/jobs/t/1/0", ""), http.StatusOK, `"locked"`)
}

func TestStandbyDeletesOffsetsThatItsSourceLacks(t *testing.T) {
	source, n := startStandby(t)
	produceValues(t, source, "t", "a")
	produce(t, source, "replayed", "a")
	commitOffset(t, source, "g", "replayed", 1)
	pauseStandby(t, n)
	call(t, source, "DELETE /v1/groups/g", "").want(t, http.StatusNoContent)
	commitOffset(t, source, "g", "t", 1)
	call(t, n, "POST /v1/mirrors/m/resume", "").want(t, http.StatusOK)
	promoteStandby(t, n, false)
	if kept, deleted := committedOffset(t, n, "g", "t"), committedOffset(t, n, "g", "replayed"); kept != 1 || deleted != -1 {
		t.Errorf("the offsets are %d and %d", kept, deleted)
	}
}

func TestStandbyCopiesAFenceWhoseRecordIsDeleted(t *testing.T) {
	parallel(t)
	source, c := Start(t, withMirrors(t), NoSync()), StartCluster(t, 3, withMirrors(t), NoSync())
	n := c.Nodes[0]
	fence := func(topic, token string, deletedAfter int) {
		call(t, source, "PUT /v1/topics/"+topic+"/partitions/0/fence", `{"token":"`+token+`"}`, jsonType).want(t, http.StatusNoContent)
		for range deletedAfter {
			produce(t, source, topic, "deleted")
		}
		o, err := source.Broker.Offsets(t.Context(), topic, 0)
		if err != nil {
			t.Fatal(err)
		}
		trimSource(t, source, topic, o.HighWatermark)
	}
	for _, topic := range []string{"before", "meanwhile"} {
		produce(t, source, topic, "deleted")
	}
	fence("before", "new", 2)
	fence("meanwhile", "old", 1)
	createMirror(t, n, standbySettings(false, source))
	pauseStandby(t, n)
	fence("meanwhile", "new", 0)
	call(t, n, "POST /v1/mirrors/m/resume", "").want(t, http.StatusOK)
	promoteStandby(t, n, false)

	leader := partitions(t, n, "before")[0].Leader
	c.Stop(c.Nodes[leader-1])
	for _, topic := range []string{"before", "meanwhile"} {
		for token, status := range map[string]int{"old": http.StatusPreconditionFailed, "new": http.StatusCreated} {
			call(t, c.Nodes[leader%3], "POST /v1/topics/"+topic+"/records?partition=0&fence="+token, "x").want(t, status)
		}
	}
}

func TestAdoptionCopiesAgainWhatADrillHasCompacted(t *testing.T) {
	source, n := startStandby(t)
	createSourceTopic(t, source, "history", 1, nil)
	produce(t, source, "history?key=k", "first")
	produce(t, source, "history?key=k", "second")
	awaitStandby(t, n)
	promoteStandby(t, n, true)
	call(t, n, "PATCH /v1/topics/history", `{"configs":{"cleanup.policy":"compact","max.compaction.lag.ms":"1","min.cleanable.dirty.ratio":"0"}}`, "Content-Type: application/merge-patch+json").want(t, http.StatusOK)
	wait.Until(t, "the compaction", func() bool {
		return n.Node().Maintain(t.Context()) == nil && values(t, n, "history", 0, "")[0] == "second"
	})
	call(t, n, "DELETE /v1/mirrors/m", "").want(t, http.StatusNoContent)
	createMirror(t, n, standbySettings(true, source))
	awaitStandby(t, n)
	wantValues(t, n, "history", "first", "second")
}

func TestFailbackAfterASwitchKeepsAFormerlyCompactedTopic(t *testing.T) {
	old, n := startStandby(t)
	createSourceTopic(t, old, "history", 1, map[string]string{"cleanup.policy": "compact"})
	call(t, old, "PATCH /v1/topics/history", `{"configs":{"cleanup.policy":"delete"}}`, "Content-Type: application/merge-patch+json").want(t, http.StatusOK)
	produceValues(t, old, "history", "kept")
	promoteStandby(t, n, false)
	createMirror(t, old, standbySettings(true, n))
	awaitStandby(t, old)
	if o, err := old.Broker.Offsets(t.Context(), "history", 0); err != nil || o.LeaderEpoch != 0 { // A truncation raises the epoch.
		t.Errorf("%+v, %v", o, err)
	}
}

// After a restart, followers remember the high watermark, and would take the truncated logs for stale disks.
func TestAdoptedLogsSurviveTheLossOfTheirLeader(t *testing.T) {
	parallel(t)
	c, n := StartCluster(t, 3, withMirrors(t), NoSync()), Start(t, withMirrors(t), NoSync())
	old := c.Nodes[0]
	produce(t, old, "t", "copied")
	createMirror(t, n, standbySettings(false, c.Nodes...))
	pauseStandby(t, n)
	promoteStandby(t, n, true)
	for _, node := range c.Nodes {
		node.Kill()
	}
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	produceValues(t, old, "t", "lost", "lost too")

	createMirror(t, old, standbySettings(true, n))
	awaitStandby(t, old)
	leader := partitions(t, old, "t")[0].Leader
	c.Nodes[leader-1].Kill()
	produceValues(t, n, "t", "new")
	awaitCopied(t, n, c.Nodes[leader%3], "t")
}

func groupSync(m client.Mirror) client.MirrorSync {
	return m.Sync[slices.IndexFunc(m.Sync, func(s client.MirrorSync) bool { return s.Kind == "groups" })]
}

// The first success must include the offsets, because an operator may fail over at once.
func TestFirstCopyOfGroupsHasTheOffsets(t *testing.T) {
	for _, kind := range []string{"mirror", "standby", "adoption"} {
		t.Run(kind, func(t *testing.T) {
			parallel(t)
			opts := []Option{withMirrors(t), NoSync(), WithTuning(node.Tuning{MirrorInterval: time.Second})}
			source, n := Start(t, opts...), Start(t, opts...)
			createSourceTopic(t, source, "t", 1, nil)
			produceValues(t, source, "t", "a", "b")
			call(t, source, "PUT /v1/groups/g/offsets", `{"topic":"t","to":"earliest"}`, jsonType).want(t, http.StatusOK)
			settings := standbySettings(kind == "adoption", source)
			settings.Standby = kind != "mirror"
			if kind == "adoption" {
				createMirror(t, n, standbySettings(false, source))
				awaitStandby(t, n)
				promoteStandby(t, n, true)
				call(t, n, "PUT /v1/groups/g/offsets", `{"topic":"t","to":"latest"}`, jsonType).want(t, http.StatusOK)
				call(t, n, "DELETE /v1/mirrors/m", "").want(t, http.StatusNoContent)
			}
			createMirror(t, n, settings)
			m := awaitMirror(t, n, "a copy of the groups", func(m client.Mirror) bool { return !groupSync(m).SyncedAt.IsZero() })
			if count := groupSync(m).Count; count != 1 {
				t.Fatalf("%d groups are copied", count)
			}
			if got := committed(t, n, "g"); got != "[0]" {
				t.Errorf("the group is at %s", got)
			}
		})
	}
}

func TestForcedPromotionBeforeTheFirstCopyOfGroups(t *testing.T) {
	parallel(t)
	source, n := Start(t, withMirrors(t), NoSync()), Start(t, withMirrors(t), NoSync())
	createSourceTopic(t, source, "t", 1, nil)
	call(t, source, "PUT /v1/groups/g/offsets", `{"topic":"t","to":"earliest"}`, jsonType).want(t, http.StatusOK)
	openKafkaTransaction(t, source, "t", "open")
	createMirror(t, n, standbySettings(false, source))
	awaitMirror(t, n, "the cause", func(m client.Mirror) bool { return strings.Contains(m.Error, "waiting for the records of t/0") })
	warnings := promoteStandby(t, n, true).Warnings
	wantListed(t, warnings, "it is unknown when group offsets were last copied")
	wantListed(t, warnings, "without copied offsets may skip records")
}

func TestDrillLeavesNoOffsets(t *testing.T) {
	source, n := startStandby(t, WithTuning(node.Tuning{MirrorInterval: time.Second}))
	produceValues(t, source, "t", "a", "b", "c")
	awaitStandby(t, n)
	promoteStandby(t, n, true)
	call(t, n, "DELETE /v1/topics/t/partitions/0/records?before=1", "").want(t, http.StatusNoContent)
	commitOffset(t, n, "idle", "t", 3)
	polled, acked := newWorker(t, "session_ms", 60_000), newWorker(t, "session_ms", 60_000)
	polled.group, acked.group = "polled", "acked"
	for _, w := range []*worker{polled, acked} {
		if got := w.poll(n, 20*time.Second).values()[0]; !slices.Equal(got, []string{"b", "c"}) {
			t.Fatalf("group %s has read %q", w.group, got)
		}
	}
	acked.done(n, 0)
	call(t, n, "DELETE /v1/mirrors/m", "").want(t, http.StatusNoContent)

	createMirror(t, n, standbySettings(true, source))
	awaitStandby(t, n)
	promoteStandby(t, n, true)
	for _, group := range []string{"idle", "acked"} {
		if at := committedOffset(t, n, group, "t"); at != -1 {
			t.Errorf("group %s is still at %d", group, at)
		}
	}
	if got := polled.poll(n, 20*time.Second).values()[0]; !slices.Equal(got, []string{"a", "b", "c"}) {
		t.Errorf("the group that has only polled reads %q", got)
	}
}

func TestEmptyStandbyReportsNoCopyOfALostSource(t *testing.T) {
	parallel(t)
	source, n := Start(t, withMirrors(t), NoSync()), Start(t, withMirrors(t), NoSync())
	createMirror(t, n, standbySettings(false, source))
	awaitStandby(t, n)
	source.Kill()
	awaitMirror(t, n, "an error of the groups", func(m client.Mirror) bool { return groupSync(m).Error != "" })
}

func TestStandbyRedrivesFromTheLettersOfARenamedQueue(t *testing.T) {
	parallel(t)
	source, n := Start(t, withMirrors(t), NoSync()), Start(t, withMirrors(t), NoSync())
	createSourceTopic(t, source, "t", 1, nil)
	call(t, source, "PUT /v1/queues/old", `{"topics":["t"]}`, jsonType).want(t, http.StatusCreated)
	produceValues(t, source, "t", "dead")
	var page struct{ Records []storedJob }
	call(t, source, "POST /v1/queues/old/receive", `{"wait_ms":20000}`, jsonType).want(t, http.StatusOK).decode(t, &page)
	call(t, source, "POST /v1/queues/old/ack", fmt.Sprintf(`{"reject":[{"receipt":%q}]}`, page.Records[0].Receipt), jsonType).want(t, http.StatusOK)
	wait.Until(t, "the job is dead", func() bool {
		var job struct{ State string }
		call(t, source, "GET /v1/queues/old/jobs/t/0/0", "").want(t, http.StatusOK).decode(t, &job)
		return job.State == "dead"
	})
	call(t, source, "PUT /v1/queues/work", `{"topics":["t"],"state_from":"old","dead_letter_topic":"old.dead"}`, jsonType).want(t, http.StatusCreated)

	createMirror(t, n, standbySettings(false, source)) // its topics are newer than the letter
	awaitStandby(t, n)
	promoteStandby(t, n, false)
	call(t, n, "DELETE /v1/topics/t/partitions/0/records?before=1", "").want(t, http.StatusNoContent)
	call(t, n, "POST /v1/queues/work/redrive", "").want(t, http.StatusOK)
	wantJobValues(t, n, "dead")
}
