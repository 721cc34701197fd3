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

// withLastingPoints is withTiering, except that no point expires.
func withLastingPoints(s *s3test.Server) []Option {
	return append(withTiering(s), withStore(s.URL(""), 0, time.Hour))
}

func attach(t *testing.T, n *Node, url string, o backup.Options) (attached backup.Attached, err error) {
	t.Helper()
	o.Attach, o.Attached = true, func(a backup.Attached) { attached = a }
	_, err = backup.Restore(t.Context(), checked(t, n), url, o)
	return attached, err
}

func mustAttach(t *testing.T, n *Node, url string, o backup.Options) backup.Attached {
	t.Helper()
	attached, err := attach(t, n, url, o)
	if err != nil {
		t.Fatal(err)
	}
	return attached
}

// backedUpTiered returns a node whose topic t has 20 records in a restore point.
func backedUpTiered(t *testing.T, options ...Option) (*Node, server.RestorePoint) {
	t.Helper()
	n := Start(t, options...)
	createTiered(t, n, "t", 1)
	fillTiered(t, n, "t", 0, 20)
	awaitEviction(t, n, "t")
	return n, createPoint(t, n)
}

func TestAttachDownloadsNoTieredRecords(t *testing.T) {
	parallel(t)
	s := s3test.Start(t)
	old := Start(t, withLastingPoints(s)...)
	createTiered(t, old, "t", 1)
	fillTiered(t, old, "t", 0, 11)
	old.Restart()
	fillTiered(t, old, "t", 11, 20)
	if _, err := old.Broker.Trim(t.Context(), "t", 0, 1); err != nil {
		t.Fatal(err)
	}
	if _, err := checked(t, old).ResetGroup(t.Context(), "g", client.OffsetReset{Topic: "t", To: "offset", Offset: new(int64(5))}); err != nil {
		t.Fatal(err)
	}
	produce(t, old, "plain", "copied")
	awaitEviction(t, old, "t")
	first, lastEpoch := createPoint(t, old), partitions(t, old, "t")[0].LeaderEpoch
	topic, _ := old.Broker.Topic("t")
	old.Kill()

	var downloads atomic.Int32
	s.Intercept(func(w http.ResponseWriter, r *http.Request, store http.Handler) {
		if strings.Contains(strings.ReplaceAll(r.URL.Path, "-", ""), fmt.Sprintf("%x", topic.ID[:])) {
			downloads.Add(1)
		}
		store.ServeHTTP(w, r)
	})
	c := StartCluster(t, 3, withLastingPoints(s)...)
	n := c.Nodes[1]
	createPoint(t, n)                                                                                                                                          // of the empty cluster, in its own directory
	if a := mustAttach(t, n, s.URL(""), backup.Options{Replication: 3}); a.Partitions != 1 || a.Offsets != 19 || a.Bytes < 18*20_000 || downloads.Load() > 1 { // one trailer
		t.Errorf("attached %+v with %d downloads", a, downloads.Load())
	}
	for _, n := range c.Nodes {
		wantTiered(t, n, "t", numbers(1, 20))
	}
	wantRecords(t, n, "plain", 0, "copied")
	if offsets, err := checked(t, n).GroupOffsets(t.Context(), "g"); err != nil || offsets[0].Offset != 5 {
		t.Errorf("%v, %v", offsets, err)
	}
	cl := tieredClient(t, n)
	if got := listOffset(t, cl, 0); got.Offset != 1 {
		t.Errorf("the oldest time is at %+v", got)
	}
	for epoch, atLeast := range map[int32]int64{0: 11, lastEpoch: 20} { // a lower end would tell a consumer that the log was truncated
		req := kmsg.NewPtrOffsetForLeaderEpochRequest()
		req.Topics = []kmsg.OffsetForLeaderEpochRequestTopic{{Topic: "t", Partitions: []kmsg.OffsetForLeaderEpochRequestTopicPartition{{CurrentLeaderEpoch: -1, LeaderEpoch: epoch}}}}
		if res, err := req.RequestWith(t.Context(), cl); err != nil || res.Topics[0].Partitions[0].EndOffset < atLeast || res.Topics[0].Partitions[0].EndOffset > 20 {
			t.Errorf("epoch %d: %+v, %v", epoch, res, err)
		}
	}

	// The history continues: its points can be copied, restored as a topic, and attached again.
	leader := partitions(t, n, "t")[0].Leader
	c.Nodes[leader-1].Kill()
	n = c.Nodes[leader%3]
	wait.Until(t, "an election", func() bool { return !slices.Contains([]int32{0, leader}, partitions(t, n, "t")[0].Leader) })
	wantTiered(t, n, "t", numbers(1, 20))
	c.Nodes[leader-1].Restart()
	fillTiered(t, n, "t", 20, 30)
	awaitEviction(t, n, "t")
	second := createPoint(t, n)
	if status := storageStatus(t, n); second.Number != first.Number+1 || second.ClusterID == first.ClusterID || !status.OK || status.Directory != first.ClusterID {
		t.Errorf("point %+v after %+v: %+v", second, first, status)
	}
	wantTiered(t, restorePoint(t, s.URL(""), backup.Options{Cluster: second.ClusterID}), "t", numbers(1, 30))
	restoreTopic(t, n, "copy", fmt.Sprintf(`{"source":"t","at":%q}`, first.Time.Format(time.RFC3339Nano)))
	wantTiered(t, n, "copy", numbers(1, 20))
	third := Start(t, withLastingPoints(s)...)
	mustAttach(t, third, s.URL(""), backup.Options{Replication: 1})
	third.Restart()
	wantTiered(t, third, "t", numbers(1, 30))
	wantProblem(t, call(t, n, "POST /v1/storage/points", ""), http.StatusConflict, "object_store_taken")
	createPoint(t, third)
}

// The controller notices the new directory only after a moment, and its work in the previous one fails until then.
func TestAttachEndsTheProblemsOfThePreviousDirectory(t *testing.T) {
	parallel(t)
	s := s3test.Start(t)
	old, first := backedUpTiered(t, withLastingPoints(s)...)
	old.Kill()
	n := Start(t, withLastingPoints(s)...)
	own := n.Broker.Cluster().ClusterID + "/points/"
	s.Intercept(func(w http.ResponseWriter, r *http.Request, store http.Handler) {
		if r.Method == http.MethodPut && strings.Contains(r.URL.Path, own) {
			s3test.Fail(w, http.StatusForbidden, "AccessDenied", "the previous directory is full")
			return
		}
		store.ServeHTTP(w, r)
	})
	call(t, n, "POST /v1/storage/points", "").want(t, http.StatusGatewayTimeout)
	if status := storageStatus(t, n); !strings.Contains(status.Error, "the previous directory is full") {
		t.Fatalf("before the restore: %+v", status)
	}

	mustAttach(t, n, s.URL(""), backup.Options{})
	if status := storageStatus(t, n); !status.OK {
		t.Errorf("after the restore: %+v", status)
	}
	if p := createPoint(t, n); p.Number != first.Number+1 {
		t.Errorf("point %d follows point %d", p.Number, first.Number)
	}
}

// The old cluster commits a transaction after the point, and its objects have the same batches as the new cluster's.
func TestAttachAbortsOpenTransactions(t *testing.T) {
	parallel(t)
	s := s3test.Start(t)
	old, _ := backedUpTiered(t, withLastingPoints(s)...)
	cl := tieredClient(t, old, kgo.TransactionalID("open"))
	err := cl.BeginTransaction()
	for i := 20; i < 30; i++ {
		err = errors.Join(err, cl.ProduceSync(t.Context(), kgo.StringRecord(tieredValue(i))).FirstErr())
	}
	fillTiered(t, old, "t", 30, 32)
	withoutObjects := createPoint(t, old)

	// The uploads of a fill the controller's slots after it has chosen the ends. So t is uploaded after its commit.
	create(t, old, `{"name":"a","partitions":32}`)
	for p := range 32 {
		produce(t, old, fmt.Sprint("a?partition=", p), tieredValue(0)) // too large for a pack
	}
	held, release := make(chan struct{}, 32), make(chan struct{})
	s.Intercept(func(w http.ResponseWriter, r *http.Request, store http.Handler) {
		if r.Method == http.MethodPut && strings.Contains(r.URL.Path, "/0000000000000000001-") {
			held <- struct{}{}
			select {
			case <-release:
			case <-t.Context().Done():
			}
		}
		store.ServeHTTP(w, r)
	})
	var withObjects server.RestorePoint
	var wg sync.WaitGroup
	wg.Go(func() { withObjects = createPoint(t, old) })
	<-held
	if err = errors.Join(err, cl.EndTransaction(t.Context(), kgo.TryCommit)); err != nil {
		t.Fatal(err)
	}
	awaitTiered(t, old, "t", "the marker", func(v tieredView) bool { return v.End == 33 })
	close(release)
	wg.Wait()
	fillTiered(t, old, "t", 32, 40)
	awaitEviction(t, old, "t")
	s.Intercept(func(w http.ResponseWriter, r *http.Request, store http.Handler) { store.ServeHTTP(w, r) })
	createPoint(t, old)

	for _, p := range []server.RestorePoint{withoutObjects, withObjects} {
		n := Start(t, withLastingPoints(s)...)
		if a := mustAttach(t, n, s.URL(""), backup.Options{At: p.Time}); a.Offsets != 20 {
			t.Errorf("%+v", a)
		}
		fillTiered(t, n, "t", 50, 60)
		awaitEviction(t, n, "t")
		wantTiered(t, n, "t", slices.Concat(numbers(0, 20), numbers(30, 32), numbers(50, 60)))
		wantTiered(t, old, "t", numbers(0, 40))
		n.Kill()
		s.Set(objectKeys(s, "taken-by-")[0], nil)
	}
}

// A reader may replace a missing object with one that has the same epoch, but not with the old cluster's.
func TestAttachDoesNotReviveAnAbortedTransaction(t *testing.T) {
	parallel(t)
	s := s3test.Start(t)
	old := Start(t, withLastingPoints(s)...)
	createTiered(t, old, "t", 1)
	cl := tieredClient(t, old, kgo.TransactionalID("open"))
	err := cl.BeginTransaction()
	for i := range 10 {
		err = errors.Join(err, cl.ProduceSync(t.Context(), kgo.StringRecord(tieredValue(i))).FirstErr())
	}
	createPoint(t, old)
	if err = errors.Join(err, cl.EndTransaction(t.Context(), kgo.TryCommit)); err != nil {
		t.Fatal(err)
	}
	fillTiered(t, old, "t", 10, 20)
	awaitEviction(t, old, "t")
	old.Kill()
	before := s.Objects()
	n := Start(t, withLastingPoints(s)...)
	mustAttach(t, n, s.URL(""), backup.Options{})
	fillTiered(t, n, "t", 50, 60)
	awaitEviction(t, n, "t")
	wantTiered(t, n, "t", numbers(50, 60))
	s.Set(slices.DeleteFunc(objectKeys(s, "/logs/"), func(key string) bool { return before[key] != nil })[0], nil)
	n.Restart()
	wantProblem(t, call(t, n, "GET /v1/topics/t/partitions/0/records?offset=0", ""), http.StatusInternalServerError, "corrupt_log")
}

// interruptedAfterAttach stops a restore when a partition has its remote range, but no log.
type interruptedAfterAttach struct{}

func (interruptedAfterAttach) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.Method == http.MethodPut && strings.HasSuffix(r.URL.Path, "/restore") {
		return nil, errors.New("interrupted")
	}
	return http.DefaultTransport.RoundTrip(r)
}

//test:quick
//test:race
func TestAttachResumes(t *testing.T) {
	parallel(t)
	s, incomplete := s3test.Start(t), s3test.Start(t)
	old, _ := backedUpTiered(t, withLastingPoints(s)...)
	old.Kill()
	for key, data := range s.Objects() {
		if !strings.Contains(key, "/logs/") {
			incomplete.Set(key, data)
		}
	}
	_, err := attach(t, Start(t, withLastingPoints(incomplete)...), s.URL(""), backup.Options{})
	wantFailure(t, err, "the nodes use another copy")

	n := Start(t, withLastingPoints(s)...)
	_, err = backup.Restore(t.Context(), checked(t, n).Through(interruptedAfterAttach{}), s.URL(""), backup.Options{Attach: true})
	wantFailure(t, err, "interrupted")
	wantProblem(t, call(t, n, "PUT /v1/topics/t/partitions/0/restore/remote", "x", "Content-Type: application/octet-stream"), http.StatusBadRequest, "malformed")
	n.Restart()
	_, err = backup.Restore(t.Context(), checked(t, n), s.URL(""), backup.Options{})
	wantFailure(t, err, "and --attach if it had that")
	marker := objectKeys(s, "taken-by-")[0]
	s.Set(marker, nil)
	_, err = attach(t, n, s.URL(""), backup.Options{})
	wantFailure(t, err, marker+" is missing")
	s.Set(marker, []byte("x"))
	mustAttach(t, n, s.URL(""), backup.Options{})
	wantTiered(t, n, "t", numbers(0, 20))
}

func TestAttachWhileTheOldClusterRuns(t *testing.T) {
	parallel(t)
	s := s3test.Start(t)
	old, p := backedUpTiered(t, withTiering(s)...)
	n := Start(t, withTiering(s)...)
	mustAttach(t, n, s.URL(""), backup.Options{})

	// Without the marker, the old cluster would replace the point, and then delete the topic's objects.
	before := contentKeys(s)
	fillTiered(t, old, "t", 20, 25)
	awaitStorageError(t, old, "has taken over")
	call(t, old, "DELETE /v1/topics/t", "").want(t, http.StatusNoContent)
	wantProblem(t, call(t, old, "POST /v1/storage/points", ""), http.StatusConflict, "object_store_taken", n.Broker.Cluster().ClusterID)
	wantProblem(t, call(t, old, "GET /metrics", ""), http.StatusOK, "chronik_object_store_taken 1")
	if after := contentKeys(s); !slices.Equal(before, after) {
		t.Errorf("the store has changed from %v to %v", before, after)
	}

	other := Start(t, withTiering(s)...)
	_, err := attach(t, other, s.URL(""), backup.Options{At: p.Time})
	wantFailure(t, err, "did not write this restore point")
	if _, err := backup.Restore(t.Context(), checked(t, other), s.URL(""), backup.Options{}); err != nil {
		t.Errorf("a copy after the rejection: %v", err)
	}

	// The new cluster expires the old one's point and objects.
	wantTiered(t, n, "t", numbers(0, 20))
	if _, err := n.Broker.Trim(t.Context(), "t", 0, 15); err != nil {
		t.Fatal(err)
	}
	createPoint(t, n)
	wait.UntilState(t, "the cleanup", func() (bool, any) {
		keys := objectKeys(s, p.ClusterID+"/logs/")
		return !strings.Contains(keys[0], "-0000000000000000000-") && len(objectKeys(s, p.ClusterID+"/points/")) == 1, keys
	})
	n.Restart()
	wantTiered(t, n, "t", numbers(15, 20))
	s.Set(p.ClusterID+"/taken-by-"+n.Broker.Cluster().ClusterID, nil)
	awaitStorageError(t, n, "is missing, so this cluster no longer uploads")
}

// A deletion that was chosen before the takeover, and is executed after it, removes the point but none of its objects.
func TestAttachWhileTheOldClusterIsPaused(t *testing.T) {
	parallel(t)
	s := s3test.Start(t)
	old, p := backedUpTiered(t, withTiering(s)...)
	paused, resumed := make(chan struct{}), make(chan struct{})
	var pause sync.Once
	s.Intercept(func(w http.ResponseWriter, r *http.Request, store http.Handler) {
		if r.Method == http.MethodDelete && strings.Contains(r.URL.Path, "/points/") {
			pause.Do(func() {
				close(paused)
				select {
				case <-resumed:
				case <-t.Context().Done():
				}
			})
		}
		store.ServeHTTP(w, r)
	})
	call(t, old, "DELETE /v1/topics/t", "").want(t, http.StatusNoContent)
	createPoint(t, old)
	<-paused
	n := Start(t, withLastingPoints(s)...)
	mustAttach(t, n, s.URL(""), backup.Options{At: p.Time})
	close(resumed)
	awaitStorageError(t, old, "has taken over")
	wantTiered(t, n, "t", numbers(0, 20))
}

//test:race
func TestOnlyOneClusterAttaches(t *testing.T) {
	parallel(t)
	s := s3test.Start(t)
	old, _ := backedUpTiered(t, withLastingPoints(s)...)
	old.Kill()
	var arrived atomic.Int32
	both := make(chan struct{})
	s.Intercept(func(w http.ResponseWriter, r *http.Request, store http.Handler) {
		if r.Method == http.MethodPut && strings.Contains(r.URL.Path, "/taken-by-") {
			if arrived.Add(1) == 2 {
				close(both)
			}
			select {
			case <-both:
			case <-t.Context().Done():
			}
		}
		store.ServeHTTP(w, r)
	})
	nodes, errs := []*Node{Start(t, withLastingPoints(s)...), Start(t, withLastingPoints(s)...)}, make([]error, 2)
	var wg sync.WaitGroup
	for i, n := range nodes {
		wg.Go(func() { _, errs[i] = attach(t, n, s.URL(""), backup.Options{}) })
	}
	wg.Wait()
	winner := slices.Index(errs, nil)
	if winner < 0 { // a retry resumes
		winner = 0
		mustAttach(t, nodes[0], s.URL(""), backup.Options{})
	}
	wantFailure(t, errs[1-winner], "has taken over")
	wantTiered(t, nodes[winner], "t", numbers(0, 20))
	createPoint(t, nodes[winner])
}

func TestAttachIsRejected(t *testing.T) {
	parallel(t)
	s := s3test.Start(t)
	old, _ := backedUpTiered(t, withLastingPoints(s)...)
	used := Start(t, withLastingPoints(s)...)
	produce(t, used, "other", "x")
	full := TempDir(t)
	if _, err := backup.Take(t.Context(), checked(t, used), full, backupOptions()); err != nil {
		t.Fatal(err)
	}
	empty := Start(t, withLastingPoints(s)...)
	for want, c := range map[string]struct {
		target *Node
		url    string
	}{
		"no object store is configured":    {Start(t), s.URL("")},
		"do not find this restore point":   {Start(t, withStore(s.URL("elsewhere"), 0, time.Hour)), s.URL("")},
		"it has topics":                    {used, s.URL("")},
		"the target cluster's own":         {old, s.URL("")},
		"--attach do not apply to a full ": {empty, full},
	} {
		_, err := attach(t, c.target, c.url, backup.Options{})
		wantFailure(t, err, want)
	}
	wantProblem(t, call(t, old, "PUT /v1/topics/t/partitions/0/restore/remote", "x", "Content-Type: application/octet-stream"), http.StatusConflict, "not_restoring")
	for _, data := range [][]byte{make([]byte, 1000), nil} {
		s.Set(objectKeys(s, "/logs/")[0], data)
		_, err := attach(t, empty, s.URL(""), backup.Options{})
		wantFailure(t, err, "the object with offsets 0 to")
	}
	if len(objectKeys(s, "taken-by")) > 0 {
		t.Error("a rejected restore has left its marker")
	}
}

func TestAttachCopiesWhatTieringLeavesOnDisk(t *testing.T) {
	parallel(t)
	s := s3test.Start(t)
	old, _ := backedUpTiered(t, withLastingPoints(s)...)
	alterConfigs(t, old, "t", `"remote.log.copy.disable":"true"`).want(t, http.StatusOK)
	fillTiered(t, old, "t", 20, 30)
	createPoint(t, old)
	n := Start(t, withLastingPoints(s)...)
	mustAttach(t, n, s.URL(""), backup.Options{})
	wantTiered(t, n, "t", numbers(0, 30))
	alterConfigs(t, n, "t", `"remote.storage.enable":"false","remote.log.delete.on.disable":"true"`).want(t, http.StatusOK)
	awaitTiered(t, n, "t", "the end of tiering", func(v tieredView) bool { return v.LogStart > 0 })
	wantTiered(t, n, "t", numbers(20, 30))
}

func TestUndoneTakeoverLeavesNoRecords(t *testing.T) {
	parallel(t)
	s := s3test.Start(t)
	options := []Option{withStore(s.URL(""), 0, time.Hour), WithTuning(node.Tuning{StaleAfter: shortest})}
	c := StartCluster(t, 3, options...)
	old := c.Nodes[0]
	if _, err := old.Broker.CreateTopic(t.Context(), server.TopicSpec{Name: "t", Assignment: [][]server.NodeID{{3}}}); err != nil {
		t.Fatal(err)
	}
	produce(t, old, "t", "real")
	first := createPoint(t, old)
	trial := Start(t, options...)
	mustAttach(t, trial, s.URL(""), backup.Options{Replication: 1})
	produce(t, trial, "t", "trial")
	abandoned := createPoint(t, trial)
	trial.Kill()
	s.Set(objectKeys(s, "taken-by-")[0], nil)

	_, err := backup.Verify(t.Context(), s.URL(""), backup.Options{})
	wantFailure(t, err, "no longer owns it: add --cluster")
	_, err = backup.Restore(t.Context(), checked(t, old), s.URL(first.ClusterID), backup.Options{Cluster: first.ClusterID})
	wantFailure(t, err, "the target cluster's own")
	wantRecords(t, restorePoint(t, s.URL(""), backup.Options{Cluster: first.ClusterID}), "t", 0, "real")
	restoreTopic(t, old, "copy", `{"source":"t"}`)
	wantRecords(t, old, "copy", 0, "real")
	c.Nodes[2].Kill()
	wait.Until(t, "the partition is offline", func() bool { return partitions(t, old, "t")[0].Leader == 0 })
	if p := createPoint(t, old); p.StalePartitions == 0 {
		t.Errorf("%+v", p)
	}
	wantRecords(t, restorePoint(t, s.URL(""), backup.Options{}), "t", 0, "real")
	createPoint(t, old)
	damaged := slices.Max(objectKeys(s, "/points/"))
	s.Set(damaged, []byte("damaged"))
	wantRecords(t, restorePoint(t, s.URL(""), backup.Options{At: abandoned.Time}), "t", 0, "real")
	s.Set(damaged, nil)
	wantRecords(t, restorePoint(t, s.URL(first.ClusterID), backup.Options{Cluster: abandoned.ClusterID}), "t", 0, "real", "trial")
	next := Start(t, options...)
	mustAttach(t, next, s.URL(""), backup.Options{Replication: 1})
	restoreTopic(t, next, "earlier", fmt.Sprintf(`{"source":"t","at":%q,"replication_factor":1}`, abandoned.Time.Format(time.RFC3339Nano)))
	wantRecords(t, next, "earlier", 0, "real")
}

func TestPointOfAnUndoneTakeoverReplacesNoPoint(t *testing.T) {
	parallel(t)
	s := s3test.Start(t)
	old, _ := backedUpTiered(t, withTiering(s)...)
	trial := Start(t, withLastingPoints(s)...)
	mustAttach(t, trial, s.URL(""), backup.Options{})
	createPoint(t, trial)
	trial.Kill()
	awaitSweeps := countSweeps(t, s)
	s.Set(objectKeys(s, "taken-by-")[0], nil)
	awaitSweeps()
	restoreTopic(t, old, "copy", `{"source":"t"}`)
	wantTiered(t, old, "copy", numbers(0, 20))
}

func TestAttachRenewsExpiredRecords(t *testing.T) {
	parallel(t)
	s := s3test.Start(t)
	old, _ := backedUpTiered(t, withLastingPoints(s)...)
	old.Kill()
	n := Start(t, append(withLastingPoints(s), WithClock(func() time.Time { return time.Now().Add(30 * 24 * time.Hour) }))...)
	mustAttach(t, n, s.URL(""), backup.Options{})
	fillTiered(t, n, "t", 20, 30)
	awaitEviction(t, n, "t")
	wantTiered(t, n, "t", numbers(0, 30))
	alterConfigs(t, n, "t", `"retention.ms":"1"`).want(t, http.StatusOK)
	awaitTiered(t, n, "t", "retention", func(v tieredView) bool { return v.LogStart >= 20 })
}

// The old cluster counts the retention of a backfill from its arrival, which the keys of its objects do not show.
func TestAttachKeepsBackfilledRecords(t *testing.T) {
	parallel(t)
	const day = 24 * time.Hour
	s := s3test.Start(t)
	old := Start(t, withLastingPoints(s)...)
	createTiered(t, old, "t", 1)
	cl := tieredClient(t, old)
	for i := range 20 {
		r := &kgo.Record{Value: []byte(tieredValue(i)), Timestamp: time.Now().Add(-30 * day)}
		if i < 4 {
			r.Timestamp = time.Now().Add(-6 * day)
		}
		if err := cl.ProduceSync(t.Context(), r).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	awaitEviction(t, old, "t")
	createPoint(t, old)
	n := Start(t, withLastingPoints(s)...)
	mustAttach(t, n, s.URL(""), backup.Options{})
	alterConfigs(t, n, "t", `"retention.ms":"86400000"`).want(t, http.StatusOK)
	fillTiered(t, n, "t", 20, 30)
	awaitEviction(t, n, "t") // the leader applies retention when it extends the remote range
	wantTiered(t, n, "t", numbers(0, 30))
}

// The remote range of a deleted topic stays until the next cleanup, and a restore uses the topic's id again.
func TestRestoreAfterATrialRestore(t *testing.T) {
	parallel(t)
	s := s3test.Start(t)
	old, p := backedUpTiered(t, withLastingPoints(s)...)
	old.Kill()
	n := Start(t, withLastingPoints(s)...)
	for _, attach := range []bool{false, false, true} {
		if _, err := backup.Restore(t.Context(), checked(t, n), s.URL(""), backup.Options{Attach: attach, Cluster: p.ClusterID}); err != nil {
			t.Fatal(err)
		}
		wantTiered(t, n, "t", numbers(0, 20))
		fillTiered(t, n, "t", 20, 30)
		awaitEviction(t, n, "t")
		wantTiered(t, n, "t", numbers(0, 30))
		call(t, n, "DELETE /v1/topics/t", "").want(t, http.StatusNoContent)
	}
}

func TestOpensStoredAttachedCluster(t *testing.T) {
	parallel(t)
	dir := TempDir(t)
	unpack(t, "testdata/attacheddir-v1.tar.gz", dir)
	n := Start(t, withStore("file://"+dir+"/store", 0, time.Hour), WithConfig(func(c *config.Config) { c.DataDir = dir + "/data" }))
	p := createPoint(t, n)
	wantTiered(t, n, "t", numbers(0, 30))
	next := Start(t, withStore("file://"+dir+"/store", 0, time.Hour))
	if a := mustAttach(t, next, "file://"+dir+"/store", backup.Options{Cluster: p.ClusterID}); a.Offsets != 30 {
		t.Errorf("%+v", a)
	}
	wantTiered(t, next, "t", numbers(0, 30))
}
