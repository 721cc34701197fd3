package servertest

import (
	"cmp"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/backup"
	"github.com/chroniklog/chronik/server/node"
	"github.com/chroniklog/chronik/storage/vfs"
	"github.com/chroniklog/chronik/test/s3test"
	"github.com/chroniklog/chronik/test/wait"
)

// withSchedule enables scheduled points, although none is due during a test.
func withSchedule(s *s3test.Server) Option { return withStore(s.URL(""), time.Hour, 72*time.Hour) }

func mustDelete(t *testing.T, n *Node, topic string) {
	t.Helper()
	call(t, n, "DELETE /v1/topics/"+topic, "").want(t, http.StatusNoContent)
}

func awaitPendingDeletions(t *testing.T, n *Node, want int) {
	t.Helper()
	awaitStorage(t, n, "the deleted topics", func(s server.StorageStatus) bool { return s.PendingDeletions == want })
}

//test:quick
func TestDeletedTopicIsRestoredWhole(t *testing.T) {
	parallel(t)
	s := s3test.Start(t)
	n := Start(t, withSchedule(s))
	produce(t, n, "t", "a")
	before := createPoint(t, n)
	call(t, n, "POST /v1/topics/t/records", "b", "Idempotency-Key: once").want(t, http.StatusCreated)
	call(t, n, "PUT /v1/groups/g/offsets", `{"topic":"t","to":"latest"}`, jsonType).want(t, http.StatusOK)
	clients := map[string]*kgo.Client{}
	for _, value := range []string{"open", "aborted", "c"} {
		cl := tieredClient(t, n, kgo.TransactionalID(value))
		clients[value] = cl
		if err := cmp.Or(cl.BeginTransaction(), cl.ProduceSync(t.Context(), kgo.StringRecord(value)).FirstErr()); err != nil {
			t.Fatal(err)
		}
	}
	flipBit(s, objectKeys(s, "/logs/")[0])
	denyRequests(s, http.MethodPut)
	mustDelete(t, n, "t")
	if err := cmp.Or(clients["c"].EndTransaction(t.Context(), kgo.TryCommit), clients["aborted"].EndTransaction(t.Context(), kgo.TryAbort)); err != nil {
		t.Fatal(err)
	}
	early := startRestore(t, n, "early", fmt.Sprintf(`{"source":"t","at":%q}`, before.Time.Format(time.RFC3339Nano)))
	if !strings.Contains(fmt.Sprint(early.Warnings), "for its last records too") {
		t.Error(early.Warnings)
	}
	awaitRestore(t, n, "early", "failed")
	wait.Until(t, "the skipped markers", func() bool {
		var page struct{ Transactions []struct{} }
		call(t, n, "GET /v1/transactions?open=true", "").want(t, http.StatusOK).decode(t, &page)
		return len(page.Transactions) == 1
	})
	create(t, n, `{"name":"t"}`) // as a consumer may do
	mustDelete(t, n, "t")
	n.Restart()
	wantProblem(t, call(t, n, "POST /v1/topics/t/restore", ""), http.StatusServiceUnavailable, "not in the backup yet", "--at")
	s.Intercept(nil)
	r := restoreTopic(t, n, "t", `{"groups":true}`)
	if r.DeletedAt.IsZero() || len(r.Warnings) != 1 || !strings.Contains(r.Warnings[0], "transaction from offset 2 ") {
		t.Errorf("%+v", r)
	}
	call(t, n, "POST /v1/topics/t/records", "b", "Idempotency-Key: once").want(t, http.StatusOK)
	wantRecords(t, n, "t", 0, "a", "b", "c")
	if offsets, err := checked(t, n).GroupOffsets(t.Context(), "g"); err != nil || len(offsets) != 1 || offsets[0].Offset != 2 {
		t.Errorf("%v, %v", offsets, err)
	}
	if status := verifyBackup(t, n); !status.OK || status.PendingDeletions > 0 || status.Newest.Partitions > 0 {
		t.Errorf("%+v", status)
	}
	call(t, restorePoint(t, s.URL(""), backup.Options{}), "GET /v1/topics/t", "").want(t, http.StatusNotFound)

	produce(t, n, "t", "d")
	createPoint(t, n)
	const layout = "2006-01-02T15:04:05.000Z"
	deletedAt := r.DeletedAt.Format(layout)
	for at, want := range map[string]string{before.Time.Format(layout): "a", deletedAt: "abc", "latest": "abcd"} {
		r := restoreTopic(t, n, want, fmt.Sprintf(`{"source":"t","at":%q}`, at))
		wantRecords(t, n, want, 0, strings.Split(want, "")...)
		if strings.Contains(fmt.Sprint(r.Warnings), "--at "+deletedAt) == (at == deletedAt) {
			t.Errorf("at %s: %v", at, r.Warnings)
		}
	}
}

func TestDeletedTopicIsRestoredFromItsNewestReplica(t *testing.T) {
	parallel(t)
	s := s3test.Start(t)
	c := StartCluster(t, 3, withSchedule(s))
	n := c.Nodes[0]
	createTiered(t, n, "t", 3, 2)
	createTiered(t, n, "single", 3)
	produce(t, n, "single", "a")
	fillTiered(t, n, "t", 0, 10)
	createPoint(t, n)
	fillTiered(t, n, "t", 10, 12)
	produce(t, n, "single", "b")
	mustDelete(t, n, "t")
	mustDelete(t, n, "single")
	c.Nodes[2].Kill()
	awaitStorage(t, n, "the failure", func(s server.StorageStatus) bool { return !s.Nodes[2].Alive })
	restoreTopic(t, n, "t", `{}`)
	wantTiered(t, n, "t", numbers(0, 12))
	wantProblem(t, call(t, n, "POST /v1/topics/single/restore", ""), http.StatusServiceUnavailable, "the nodes [3] are down")
	awaitStorageError(t, n, `deleted topic "single"`)
	if err := c.Nodes[2].Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	awaitStorage(t, n, "the start", func(s server.StorageStatus) bool { return s.Nodes[2].Alive })
	restoreTopic(t, n, "single", `{}`)
	wantRecords(t, n, "single", 0, "a", "b")
}

func TestDeletedTopicLeavesTheDiskAndTheStore(t *testing.T) {
	parallel(t)
	s := s3test.Start(t)
	n := Start(t, withStore(s.URL(""), shortest, shortest), WithFS(vfs.NewMem()))
	produce(t, n, "t", strings.Repeat(".", 900_000)) // bypasses the journal
	awaitBackup(t, n)
	used := n.Disk().Used()
	mustDelete(t, n, "t")
	wait.Until(t, "the removal from the store", func() bool { return len(objectKeys(s, "/logs/")) == 0 })
	wait.Until(t, "the removal from the disk", func() bool { return n.Node().Maintain(t.Context()) == nil && n.Disk().Used() < used-800_000 })
}

func TestLimitsOfDeletedTopicsInAStoreOutage(t *testing.T) {
	parallel(t)
	var ahead atomic.Int64
	var log logBuffer
	s, began := s3test.Start(t), time.Now()
	n := Start(t, withSchedule(s), WithLog(&log), WithFS(vfs.NewMem()),
		WithClock(func() time.Time { return time.Now().Add(time.Duration(ahead.Load())) }),
		WithTuning(node.Tuning{Monotonic: func() time.Duration { return time.Since(began) + time.Duration(ahead.Load()) }}))
	produce(t, n, "t", "a")
	createPoint(t, n)
	denyRequests(s, http.MethodPut)
	produce(t, n, "t", "b")
	mustDelete(t, n, "t")
	for range 1000 {
		_, err := n.Broker.CreateTopic(t.Context(), server.TopicSpec{Name: "other", Partitions: 1})
		if err := cmp.Or(err, n.Broker.DeleteTopic(t.Context(), "other")); err != nil {
			t.Fatal(err)
		}
	}
	awaitPendingDeletions(t, n, 1000)
	if got := strings.Count(log.String(), "are not backed up"); got != 1 {
		t.Errorf("%d warnings", got)
	}
	ahead.Store(int64(26 * time.Hour))
	awaitPendingDeletions(t, n, 0)
	if r := restoreTopic(t, n, "t", `{"at":"-1m"}`); !strings.Contains(fmt.Sprint(r.Warnings), "are missing") {
		t.Error(r.Warnings)
	}
	wantRecords(t, n, "t", 0, "a")

	mustDelete(t, n, "t")
	awaitPendingDeletions(t, n, 1)
	n.Disk().SetCapacity(n.Disk().Used() + 1<<40)
	n.Disk().SetCapacity(n.Disk().Used() + n.Broker.State().DiskReserve/2)
	wait.Until(t, "the space is freed", func() bool {
		ahead.Add(int64(time.Second))
		return storageStatus(t, n).PendingDeletions == 0
	})
}

func TestCleanStopEndsWithARestorePoint(t *testing.T) {
	parallel(t)
	for _, size := range []int{1, 3} {
		s := s3test.Start(t)
		c := StartCluster(t, size, withSchedule(s))
		create(t, c.Nodes[0], `{"name":"t"}`)
		createPoint(t, c.Nodes[0])
		var acknowledged atomic.Int64
		var wg sync.WaitGroup
		for _, n := range c.Nodes {
			url := n.URL + "/v1/topics/t/records"
			wg.Go(func() {
				for {
					res, err := http.Post(url, "text/plain", strings.NewReader("x"))
					if err != nil || res.Body.Close() != nil || res.StatusCode != http.StatusCreated {
						return
					}
					acknowledged.Add(1)
				}
			})
		}
		wait.Until(t, "writes", func() bool { return acknowledged.Load() > 10 })
		c.Stop(c.Nodes...)
		wg.Wait()
		m, err := backup.Verify(t.Context(), s.URL(""), backup.Options{})
		if err != nil || m.Logs[0].End < acknowledged.Load() {
			t.Errorf("%d node(s) have acknowledged %d records, and the point is %+v, %v", size, acknowledged.Load(), m, err)
		}
	}
}

func TestStopOneByOneKeepsTheCompleteRestorePoint(t *testing.T) {
	parallel(t)
	var log logBuffer
	s := s3test.Start(t)
	c := StartCluster(t, 3, withSchedule(s), WithLog(&log))
	createTiered(t, c.Nodes[0], "t", 1)
	produce(t, c.Nodes[0], "t", "a")
	for _, n := range c.Nodes {
		c.Stop(n)
	}
	wantRecords(t, restorePoint(t, s.URL(""), backup.Options{Warn: func(w string) { t.Error(w) }}), "t", 0, "a")
	if got := strings.Count(log.String(), "stopping without a new restore point"); got != 2 {
		t.Errorf("%d nodes have warned", got)
	}
}
