package servertest

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/backup"
	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/config"
	"github.com/chroniklog/chronik/storage/vfs"
	"github.com/chroniklog/chronik/test/s3test"
	"github.com/chroniklog/chronik/test/wait"
)

// copyOfDisk returns the option that starts another node from a copy of n's data directory.
func copyOfDisk(t *testing.T, n *Node) Option {
	t.Helper()
	dir := TempDir(t) + "/data"
	if err := os.CopyFS(dir, os.DirFS(n.o.cfg.DataDir)); err != nil {
		t.Fatal(err)
	}
	return WithConfig(func(c *config.Config) { c.DataDir = dir })
}

// awaitClaimChecks waits for far longer than a new owner must before it deletes.
func awaitClaimChecks(t *testing.T, s *s3test.Server) {
	t.Helper()
	var checks atomic.Int32
	s.Intercept(func(w http.ResponseWriter, r *http.Request, store http.Handler) {
		if strings.HasSuffix(r.URL.Query().Get("prefix"), "/claims/") {
			checks.Add(1)
		}
		store.ServeHTTP(w, r)
	})
	wait.Until(t, "the checks", func() bool { return checks.Load() > 20 })
}

// With this retention, the owner would delete nothing for five seconds after it last saw the other copy.
func withSlowChecks(s *s3test.Server) []Option {
	return append(withTiering(s), WithFS(QuickFS()), withStore(s.URL(""), 0, 500*time.Millisecond))
}

func TestOlderCopyOfADiskLeavesTheBackupAlone(t *testing.T) {
	parallel(t)
	s := s3test.Start(t)
	n := Start(t, withSlowChecks(s)...)
	createPoint(t, n)
	n.stop()
	disk := copyOfDisk(t, n)
	n.Restart()
	createTiered(t, n, "t", 1)
	fillTiered(t, n, "t", 0, 20)
	awaitEviction(t, n, "t")

	copied := Start(t, append(withSlowChecks(s), disk)...)
	wantProblem(t, call(t, copied, "POST /v1/storage/points", ""), http.StatusConflict, "object_store_taken", "another copy")
	wantStoreMetric(t, copied, "taken 1")
	awaitStorageError(t, n, "another copy of this cluster runs")
	wantStoreMetric(t, n, `problem{cause="copy"} 1`)
	awaitClaimChecks(t, s)
	createPoint(t, n)
	wantTiered(t, n, "t", numbers(0, 20))

	n.stop()
	for _, key := range objectKeys(s, "/claims/") {
		s.Set(key, nil)
	}
	wantProblem(t, call(t, copied, "POST /v1/storage/points", ""), http.StatusConflict, "another copy")
	n.Restart()

	copied.o.cfg.ObjectStore = s.URL("test")
	copied.Restart()
	createPoint(t, copied)
	awaitHealthyBackup(t, n)
}

func TestCopyThatStartsFirstDeletesNothing(t *testing.T) {
	parallel(t)
	s := s3test.Start(t)
	n, _ := backedUpTiered(t, withSlowChecks(s)...)
	n.stop()
	copied := Start(t, append(withSlowChecks(s), copyOfDisk(t, n))...)
	createPoint(t, copied)
	n.Restart()
	awaitStorageError(t, n, "chronik storage confirm owner")
	awaitStorageError(t, copied, "another copy of this cluster runs")
	call(t, copied, "DELETE /v1/topics/t", "").want(t, http.StatusNoContent)
	createPoint(t, copied)
	awaitClaimChecks(t, s)
	wantTiered(t, n, "t", numbers(0, 20))

	confirmChange(t, n, "owner")
	awaitStorageError(t, copied, "chronik storage confirm owner")
	createPoint(t, n)
	wantTiered(t, restorePoint(t, s.URL(""), backup.Options{}), "t", numbers(0, 20))
}

func TestRunningOriginalTakesItsBackupBack(t *testing.T) {
	parallel(t)
	s := s3test.Start(t)
	n := Start(t, WithFS(vfs.NewMem()), withStore(s.URL(""), 0, time.Hour))
	produce(t, n, "t", "a")
	createPoint(t, n)

	// This is the claim that a copy of the current disk writes after a restart: it sorts first, and names the running writer as replaced.
	newest := objectKeys(s, "/claims/")[0]
	dir, name, _ := strings.Cut(newest, "/claims/")
	s.Set(dir+"/claims/n9223372036854775000-COPY-RESTARTED."+strings.Split(name, "-")[1], []byte("\n"))
	createPoint(t, n)
	awaitStorageError(t, n, "another copy of this cluster runs")
	if claim := objectKeys(s, "/claims/")[0]; strings.Contains(claim, "COPY") {
		t.Errorf("the copy has or can take back the backup: %s", claim)
	}
}

func TestLostResponsesToClaimsAreNoTakeover(t *testing.T) {
	parallel(t)
	s := s3test.Start(t)
	n := Start(t, withStore(s.URL(""), 0, time.Hour))
	createPoint(t, n)
	s.Intercept(func(w http.ResponseWriter, r *http.Request, store http.Handler) {
		if r.Method == http.MethodPut {
			s3test.Record(store, r)
			s3test.Fail(w, http.StatusForbidden, "AccessDenied", "")
		} else {
			store.ServeHTTP(w, r)
		}
	})
	for range 2 {
		wantProblem(t, call(t, n, "POST /v1/storage/points", ""), http.StatusServiceUnavailable, "AccessDenied")
		n.Kill()
		n.Restart()
	}
	s.Intercept(nil)
	createPoint(t, n)
	wait.Until(t, "the old claims to be deleted", func() bool { return len(objectKeys(s, "/claims/")) == 2 })
}

func TestMoveToAnotherEndpoint(t *testing.T) {
	parallel(t)
	first, second := s3test.Start(t), s3test.Start(t)
	c := StartCluster(t, 3, withStore(first.URL(""), 0, time.Hour))
	n := c.Nodes[c.Nodes[0].Broker.Cluster().Controller%3]
	create(t, n, `{"name":"t","replication_factor":3}`)
	produce(t, n, "t", "a")
	copyObjects := func() {
		for key, data := range first.Objects() {
			second.Set(key, data)
		}
	}
	before := createPoint(t, n)
	copyObjects()
	move := func(n *Node) {
		n.o.cfg.ObjectStore = second.URL("")
		n.Restart()
		wait.Until(t, "the node to be in sync", func() bool { return len(partitions(t, n, "t")[0].ISR) == 3 })
	}
	move(n)
	awaitStorageError(t, n, "another store or an outdated copy")
	for _, other := range c.Nodes {
		if other != n {
			move(other)
		}
	}
	copyObjects()
	produce(t, n, "t", "b")
	createPoint(t, n)
	verifyBackup(t, n)
	awaitHealthyBackup(t, n)
	wantRecords(t, restorePoint(t, second.URL(""), backup.Options{At: before.Time}), "t", 0, "a")
	wantRecords(t, restorePoint(t, second.URL(""), backup.Options{}), "t", 0, "a", "b")
}

func TestEmptiedStoreIsReportedUntilItIsConfirmed(t *testing.T) {
	parallel(t)
	s := s3test.Start(t)
	n := Start(t, withStore(s.URL(""), shortest, shortest))
	produce(t, n, "t", "a")
	awaitBackup(t, n)
	n.stop()
	for key := range s.Objects() {
		s.Set(key, nil)
	}
	n.Restart()
	produce(t, n, "t", "b")
	awaitBackup(t, n)
	wantRecords(t, restorePoint(t, s.URL(""), backup.Options{}), "t", 0, "a", "b")
	wait.Until(t, "the lost points to expire", func() bool { return verifyBackup(t, n).Verification.Damaged == 0 })
	awaitStorageError(t, n, "had lost all restore points")
	wantStoreMetric(t, n, "damaged 1")
	confirmChange(t, n, "loss")
	awaitHealthyBackup(t, n)
}

func TestEmptiedStoreWithTieredRecordsOnTheDisk(t *testing.T) {
	parallel(t)
	s := s3test.Start(t)
	n := Start(t, withLastingPoints(s)...)
	create(t, n, `{"name":"t","configs":{"remote.storage.enable":"true"}}`)
	produce(t, n, "t", "a")
	createPoint(t, n)
	awaitTiered(t, n, "t", "the upload", func(v tieredView) bool { return v.RemoteEnd == 1 })
	for key := range s.Objects() {
		s.Set(key, nil)
	}
	wantProblem(t, call(t, n, "POST /v1/storage/points", ""), http.StatusServiceUnavailable, "confirm loss")
	confirmChange(t, n, "loss")
	if st := verifyBackup(t, n); !st.OK {
		t.Error(st.Error)
	}
	wantRecords(t, restorePoint(t, s.URL(""), backup.Options{}), "t", 0, "a")
}

// The clock stands still, so that the test decides how old a point is.
func TestShorterRetentionNeedsEveryNode(t *testing.T) {
	parallel(t)
	var age atomic.Int64
	s, began := s3test.Start(t), time.Now()
	c := StartCluster(t, 3, WithClock(func() time.Time { return began.Add(time.Duration(age.Load())) }), PerNode(func(id int32) []Option {
		return []Option{withStore(s.URL(""), 0, time.Duration(2-id%2)*2*shortest)}
	}))
	n := c.Nodes[0]
	awaitStorageError(t, c.Nodes[1], "node 1 has --restore-point-retention=200ms, but the cluster uses 400ms")
	if n.Broker.Cluster().Controller == 2 { // the only node with the longer retention
		call(t, n, "POST /v1/cluster/controller", `{"node":1}`, jsonType).want(t, http.StatusOK)
	}
	createPoint(t, n)
	createPoint(t, n)
	age.Store(int64(3 * shortest))
	countSweeps(t, s)()
	wantStoreMetric(t, n, `problem{cause="settings"} 1`)
	wantProblem(t, call(t, n, "POST /v1/storage/confirm", `{"change":"settings"}`, jsonType), http.StatusConflict, "different flags")
	if points := objectKeys(s, "/points/"); len(points) != 2 {
		t.Errorf("only these points remain: %v", points)
	}
	c.Nodes[1].o.cfg.RestorePointRetention = 2 * shortest
	c.Nodes[1].Restart()
	wait.Until(t, "the first point to expire", func() bool { return len(objectKeys(s, "/points/")) == 1 })
	awaitHealthyBackup(t, n)
}

func TestLostBackupFlagsNeedAConfirmation(t *testing.T) {
	parallel(t)
	n := Start(t, withStore("file://"+TempDir(t), 0, 720*time.Hour))
	createPoint(t, n)
	n.o.cfg.RestorePointRetention = config.Default().RestorePointRetention
	n.Restart()
	awaitStorageError(t, n, "the cluster uses 720h")
	wantProblem(t, call(t, n, "POST /v1/storage/confirm", `{"change":"all"}`, jsonType), http.StatusBadRequest, "settings, loss or owner")
	confirmChange(t, n, "settings")
	awaitHealthyBackup(t, n)

	n.o.cfg.ObjectStore = ""
	n.Restart()
	awaitStorageError(t, n, "node 1 has no --object-store")
	wantStoreMetric(t, n, `problem{cause="store"} 1`)
	confirmChange(t, n, "settings")
	n.Restart()
	if st := storageStatus(t, n); st.Error != "" || strings.Contains(string(call(t, n, "GET /metrics", "").body), "chronik_object_store_") {
		t.Errorf("the ended backup is still reported: %+v", st)
	}
}

func TestUnfinishedRestoreIsReported(t *testing.T) {
	parallel(t)
	n := Start(t, withStore("file://"+TempDir(t), time.Hour, time.Hour))
	createPoint(t, n)
	empty := client.ClusterBackup{Configs: map[string]string{}, Entries: []client.EntryBackup{}, Producers: []client.ProducerBackup{}}
	if _, err := checked(t, n).BeginRestore(t.Context(), "b", empty); err != nil {
		t.Fatal(err)
	}
	awaitStorageError(t, n, "is unfinished")
	wantStoreMetric(t, n, `problem{cause="restore"} 1`)
	wantProblem(t, call(t, n, "POST /v1/storage/verify", ""), http.StatusConflict, "is unfinished")
}

func TestArchivedFormatIsWrittenAgain(t *testing.T) {
	parallel(t)
	s := s3test.Start(t)
	n := Start(t, withStore(s.URL(""), 0, time.Hour))
	produce(t, n, "t", "a")
	createPoint(t, n)
	archiveObjects(s, slices.Concat(objectKeys(s, "/FORMAT"), objectKeys(s, "/claims/"))...)
	p := createPoint(t, n)
	verifyBackup(t, n)
	awaitStorage(t, n, "the verified point", func(s server.StorageStatus) bool { return s.OK && s.Verification.PointTime.Equal(p.Time) })
}

func TestMoveToAnotherPrefixKeepsTheOrderOfPoints(t *testing.T) {
	parallel(t)
	s := s3test.Start(t)
	n := Start(t, withStore(s.URL("old"), 0, time.Hour))
	copyObjects := func() {
		for _, key := range objectKeys(s, "old/") {
			s.Set(strings.Replace(key, "old/", "new/", 1), s.Objects()[key])
		}
	}
	createPoint(t, n)
	copyObjects()
	createPoint(t, n)
	createPoint(t, n)
	n.o.cfg.ObjectStore = s.URL("new")
	n.Restart()
	produce(t, n, "t", "a")
	createPoint(t, n)
	if st := verifyBackup(t, n); !strings.Contains(st.Error, "restore points 2 to 3") {
		t.Errorf("before the second copy: %q", st.Error)
	}
	copyObjects()
	if st := verifyBackup(t, n); !st.OK {
		t.Error(st.Error)
	}
	wantRecords(t, restorePoint(t, s.URL("new"), backup.Options{}), "t", 0, "a")
}

func TestReturnToAnEarlierStore(t *testing.T) {
	parallel(t)
	s := s3test.Start(t)
	n := Start(t)
	for i, prefix := range []string{"a", "b", "a"} {
		n.o.cfg.ObjectStore = s.URL(prefix)
		n.Restart()
		for range i + 1 {
			createPoint(t, n)
		}
		if st := verifyBackup(t, n); !st.OK {
			t.Errorf("store %d: %s", i, st.Error)
		}
	}
}

func TestAttachedClusterKeepsTheRetention(t *testing.T) {
	parallel(t)
	s := s3test.Start(t)
	old, p := backedUpTiered(t, withLastingPoints(s)...)
	old.o.cfg.RestorePointRetention = 720 * time.Hour
	old.Restart()
	createPoint(t, old)
	old.Kill()
	n := Start(t, withStore(s.URL(""), 0, config.Default().RestorePointRetention))
	mustAttach(t, n, s.URL(""), backup.Options{At: p.Time})
	awaitStorageError(t, n, "the cluster uses 720h")

	n.o.cfg.ObjectStore = ""
	n.Restart()
	wantProblem(t, call(t, n, "POST /v1/storage/confirm", `{"change":"settings"}`, jsonType), http.StatusConflict, "has tiered records")
}

// A copy of the disk would not know the topic, and would delete its objects.
func TestTieredTopicIsClaimedAtOnce(t *testing.T) {
	parallel(t)
	s := s3test.Start(t)
	n := Start(t, withStore(s.URL(""), 0, time.Hour))
	createPoint(t, n)
	for _, topic := range []string{"a", "b"} {
		before := objectKeys(s, "/claims/")[0]
		createTiered(t, n, topic, 1)
		wait.Until(t, "a claim", func() bool { return objectKeys(s, "/claims/")[0] != before })
	}
}

func TestPointOfACopyWithoutClaimsStopsTheCleanup(t *testing.T) {
	parallel(t)
	s := s3test.Start(t)
	n := Start(t, withStore(s.URL(""), 0, shortest))
	p := createPoint(t, n)
	at := p.Time.Add(time.Millisecond)
	var point bytes.Buffer
	w := gzip.NewWriter(&point)
	if _, err := fmt.Fprintf(w, `{"version":2,"number":2,"time":%q,"cluster_id":%q}`, at.Format(time.RFC3339Nano), p.ClusterID); err != nil || w.Close() != nil {
		t.Fatal(err)
	}
	s.Set(p.ClusterID+"/points/0000000002-"+at.Format("20060102T150405.000Z")+".json.gz", point.Bytes())
	awaitStorageError(t, n, "with release 0.4.0")
	createPoint(t, n)
	confirmChange(t, n, "owner")
	wait.Until(t, "the cleanup", func() bool { return len(objectKeys(s, "/points/")) == 1 })
}

// The original still runs release 0.4.0, so only its later points show that the upgraded disk is a copy.
func TestUpgradedCopyOfADiskLeavesTheBackupAlone(t *testing.T) {
	parallel(t)
	dir := TempDir(t)
	unpack(t, "testdata/attacheddir-v1.tar.gz", dir)
	markers, _ := filepath.Glob(dir + "/store/*/taken-by-*")
	if err := os.WriteFile(filepath.Dir(markers[0])+"/points/0000000009-20270101T000000.000Z.json.gz", nil, 0o600); err != nil {
		t.Fatal(err)
	}
	n := Start(t, withStore("file://"+dir+"/store", 0, time.Hour), WithConfig(func(c *config.Config) { c.DataDir = dir + "/data" }))
	wantProblem(t, call(t, n, "POST /v1/storage/points", ""), http.StatusConflict, "another copy")
}
