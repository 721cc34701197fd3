package servertest

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/backup"
	"github.com/chroniklog/chronik/server/config"
	"github.com/chroniklog/chronik/server/node"
	"github.com/chroniklog/chronik/storage/vfs"
	"github.com/chroniklog/chronik/test/s3test"
	"github.com/chroniklog/chronik/test/wait"
)

// withStore creates points only on request, unless the interval is set. It verifies only on request, so that a test
// chooses when objects are read and repaired.
func withStore(url string, interval, retention time.Duration) Option {
	return WithConfig(func(c *config.Config) {
		c.ObjectStore, c.RestorePointInterval, c.RestorePointRetention = url, interval, retention
		c.RestorePointVerifyInterval, c.RestorePointVerifyBandwidth = 0, 0
	})
}

const shortest = 100 * time.Millisecond

func createPoint(t testing.TB, n *Node, header ...string) server.RestorePoint {
	t.Helper()
	var result server.RequestedPoint
	call(t, n, "POST /v1/storage/points", "", header...).want(t, http.StatusCreated).decode(t, &result)
	return *result.Point
}

func storageStatus(t *testing.T, n *Node, header ...string) (s server.StorageStatus) {
	t.Helper()
	call(t, n, "GET /v1/storage", "", header...).want(t, http.StatusOK).decode(t, &s)
	return s
}

// awaitBackup waits until a scheduled point has everything that happened before the call.
func awaitBackup(t *testing.T, n *Node) server.RestorePoint {
	t.Helper()
	var s server.StorageStatus
	since := time.Now()
	wait.UntilState(t, "a restore point", func() (bool, any) {
		s = storageStatus(t, n)
		return s.CurrentAt.After(since) && s.Newest != nil && s.Newest.StalePartitions == 0, s
	})
	return *s.Newest
}

func awaitStorageError(t *testing.T, n *Node, want string) {
	t.Helper()
	wait.UntilState(t, want, func() (bool, any) { s := storageStatus(t, n); return !s.OK && strings.Contains(s.Error, want), s })
}

func restorePoint(t *testing.T, url string, o backup.Options) *Node {
	t.Helper()
	n := Start(t)
	o.Replication = 1
	if _, err := backup.Restore(t.Context(), checked(t, n), url, o); err != nil {
		t.Fatal(err)
	}
	return n
}

func objectKeys(s *s3test.Server, part string) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(s.Objects())), func(key string) bool { return !strings.Contains(key, part) })
}

// contentKeys omits the claims, which a running cluster replaces.
func contentKeys(s *s3test.Server) []string {
	return slices.DeleteFunc(objectKeys(s, ""), func(key string) bool { return strings.Contains(key, "/claims/") })
}

func wantRecords(t *testing.T, n *Node, topic string, p int32, want ...string) {
	t.Helper()
	var got []string
	for _, r := range read(t, n, topic, p, "from=earliest").Records {
		got = append(got, r.Value)
	}
	if !slices.Equal(got, want) {
		t.Errorf("%s/%d has %q, want %q", topic, p, got, want)
	}
}

func wantFailure(t *testing.T, err error, want string) {
	t.Helper()
	if !strings.Contains(fmt.Sprint(err), want) {
		t.Errorf("got %v, want %q", err, want)
	}
}

func denyRequests(s *s3test.Server, method string) {
	s.Intercept(func(w http.ResponseWriter, r *http.Request, store http.Handler) {
		if r.Method == method {
			s3test.Fail(w, http.StatusForbidden, "AccessDenied", "")
		} else {
			store.ServeHTTP(w, r)
		}
	})
}

func TestRestorePointsThroughKillAndOutage(t *testing.T) {
	parallel(t)
	s := s3test.Start(t)
	s.Intercept(s3test.Flaky(1, 10))
	options := []Option{withStore(s.URL("a"), 300*time.Millisecond, time.Hour), WithConfig(func(c *config.Config) {
		c.RetentionCheckInterval, c.ObjectStoreObjectBytes = 200*time.Millisecond, 16<<10
	})}
	a := StartCluster(t, 3, options...)
	busyTopics(t, a)
	awaitBackup(t, a.Nodes[0])

	outage := make(chan struct{})
	s.Intercept(func(w http.ResponseWriter, r *http.Request, store http.Handler) {
		select {
		case <-outage:
			store.ServeHTTP(w, r)
		case <-t.Context().Done():
		}
	})
	_, stop := load(t, a.Nodes[1]) // writes do not wait for the store
	stop()
	controller := a.Nodes[0].Broker.Cluster().Controller
	a.Nodes[controller-1].Kill()
	close(outage)
	survivor := a.Nodes[controller%3]
	awaitBackup(t, survivor)

	b := StartCluster(t, 3, options...)
	createPoint(t, b.Nodes[0]) // its own points are no candidates
	m, err := backup.Restore(t.Context(), checked(t, b.Nodes[1]), s.URL("a"), backup.Options{})
	if err != nil {
		t.Fatal(err)
	}
	full, err := backup.Take(t.Context(), checked(t, survivor), TempDir(t), backupOptions())
	if err != nil {
		t.Fatal(err)
	}
	got, _ := json.Marshal([]any{m.Cluster, m.Groups})
	if want, _ := json.Marshal([]any{full.Cluster, full.Groups}); !bytes.Equal(got, want) {
		t.Errorf("the point has\n%s\nbut a full backup has\n%s", got, want)
	}
	sameLogs(t, full, survivor, b.Nodes[2])
	awaitBackup(t, b.Nodes[0])
	_, err = backup.Verify(t.Context(), s.URL("a"), backup.Options{})
	wantFailure(t, err, "has 2 clusters: select one with --cluster")
	again := restorePoint(t, s.URL("a"), backup.Options{Cluster: " " + strings.ToUpper(b.Nodes[0].Broker.Cluster().ClusterID)})
	sameLogs(t, full, survivor, again)
	if r := produce(t, again, "trimmed?partition=0", "remembered", "Idempotency-Key: gone"); !r.Duplicate || r.Offset != 30 {
		t.Errorf("the idempotency key was forgotten: %+v", r)
	}
}

//test:race
func TestRestorePointUnderLoadHasWholeTransactions(t *testing.T) {
	parallel(t)
	url := "file://" + TempDir(t)
	n := Start(t, Unchecked(), NoSync(), withStore(url, time.Hour, time.Hour), WithConfig(func(c *config.Config) {
		c.RetentionCheckInterval, c.ObjectStoreUploadInterval = 50*time.Millisecond, shortest
	}))
	movers := startMovers(t, n)
	for round := range int64(2) {
		began := movers[0].done.Load()
		var stop atomic.Bool
		var wg sync.WaitGroup
		for _, m := range movers {
			wg.Go(func() {
				for !stop.Load() && m.done.Load() < 150*(round+1) { // one page of records
					if err := m.step(t.Context()); err != nil {
						t.Errorf("%s: %v", m.name, err)
						return
					}
				}
			})
		}
		wait.Until(t, "a commit", func() bool { return movers[0].done.Load() > began })
		before := committedSoFar(movers)
		createPoint(t, n)
		stop.Store(true)
		wg.Wait()
		wantAtLeast(t, restoreMoved(t, url, movers), before)
	}
}

// Many records behind an open transaction are uploaded once, and not stored with every point.
func TestRestorePointWithOpenTransaction(t *testing.T) {
	parallel(t)
	for _, policy := range []string{"delete", "compact"} {
		s := s3test.Start(t)
		n := Start(t, withStore(s.URL(""), 0, time.Hour), WithConfig(func(c *config.Config) { c.ObjectStoreObjectBytes = 4 << 10 }))
		create(t, n, `{"name":"t","configs":{"compression.type":"uncompressed","cleanup.policy":"`+policy+`"}}`)
		cl, err := kgo.NewClient(kgo.SeedBrokers(n.Kafka), kgo.DefaultProduceTopic("t"), kgo.TransactionalID("open"))
		if err != nil {
			t.Fatal(err)
		}
		defer cl.Close()
		if err := errors.Join(cl.BeginTransaction(), cl.ProduceSync(t.Context(), kgo.KeyStringRecord("k", "undecided")).FirstErr()); err != nil {
			t.Fatal(err)
		}
		values, points := []string{"few", strings.Repeat("many", 1100)}, []server.RestorePoint{}
		for i, value := range values {
			produce(t, n, fmt.Sprint("t?key=", i), value)
			if points = append(points, createPoint(t, n)); len(objectKeys(s, "/logs/")) != i {
				t.Errorf("%s, point %d: %v", policy, i, objectKeys(s, "/logs/"))
			}
		}
		if err := cl.EndTransaction(t.Context(), kgo.TryCommit); err != nil {
			t.Fatal(err)
		}
		createPoint(t, n)
		for i, p := range points {
			wantRecords(t, restorePoint(t, s.URL(""), backup.Options{At: p.Time}), "t", 0, values[:i+1]...)
		}
		wantRecords(t, restorePoint(t, s.URL(""), backup.Options{}), "t", 0, "undecided", values[0], values[1])
	}
}

//test:quick
func TestRestorePointSelection(t *testing.T) {
	parallel(t)
	s := s3test.Start(t)
	n := Start(t, withStore(s.URL(""), 0, time.Hour))
	produce(t, n, "t", "old")
	first := createPoint(t, n)
	call(t, n, "DELETE /v1/topics/t", "").want(t, http.StatusNoContent)
	createPoint(t, n)
	create(t, n, `{"name":"t"}`)
	produce(t, n, "t", "new")
	n.Restart()
	createPoint(t, n)
	n.Restart()
	produce(t, n, "t", "newer")
	createPoint(t, n)
	produce(t, n, "t", "too late")
	wantRecords(t, restorePoint(t, s.URL(""), backup.Options{At: first.Time}), "t", 0, "old")
	wantRecords(t, restorePoint(t, s.URL(first.ClusterID), backup.Options{}), "t", 0, "new", "newer")
	if keys := objectKeys(s, fmt.Sprintf("/%019d-%019d-", 2, 1)); len(keys) != 1 {
		t.Errorf("the restarted leader did not continue the chain: %v", objectKeys(s, "/logs/"))
	}
	_, err := backup.Verify(t.Context(), s.URL(""), backup.Options{At: first.Time.Add(-time.Millisecond)})
	wantFailure(t, err, "no restore point at or before")

	var numbers []int64
	for token := ""; token != "&page_token="; {
		var page struct {
			Points []server.RestorePoint
			Next   string `json:"next_page_token"`
		}
		call(t, n, "GET /v1/storage/points?topic=t&limit=1"+token, "").want(t, http.StatusOK).decode(t, &page)
		numbers, token = append(numbers, page.Points[0].Number), "&page_token="+page.Next
	}
	if !slices.Equal(numbers, []int64{4, 3, 1}) {
		t.Errorf("the points with the topic are %v", numbers)
	}
}

func TestDamagedRestorePoint(t *testing.T) {
	parallel(t)
	s := s3test.Start(t)
	n := Start(t, withStore(s.URL(""), 0, time.Hour))
	for _, value := range []string{"a", "b", "c"} {
		produce(t, n, "t", value)
		createPoint(t, n)
	}
	log := objectKeys(s, "/logs/")[1]
	for key, want := range map[string]string{
		log: "offsets 1 to 1", objectKeys(s, "/point-data/")[2]: "point-data/0000000003", objectKeys(s, "/points/")[2]: "select an earlier one",
	} {
		whole := s.Objects()[key]
		for at := 12; at < len(whole)-16; at += 7 { // gzip ignores parts of its header and of its last block
			flipped := slices.Clone(whole)
			flipped[at] ^= 0xff
			for _, damaged := range [][]byte{flipped, whole[:at]} {
				s.Set(key, damaged)
				if m, err := backup.Verify(t.Context(), s.URL(""), backup.Options{}); err != nil || key == log || m.Logs[0].Records != 3 {
					wantFailure(t, err, want)
				}
			}
		}
		s.Set(key, whole)
	}
	for _, content := range [][]byte{nil, {}, make([]byte, 100)} {
		for _, key := range objectKeys(s, "/logs/")[1:] {
			s.Set(key, content)
		}
		_, err := backup.Verify(t.Context(), s.URL(""), backup.Options{})
		wantFailure(t, err, "the object with offsets 1 to 2 is ")
		createPoint(t, n)
		wantRecords(t, restorePoint(t, s.URL(""), backup.Options{}), "t", 0, "a", "b", "c")
	}
}

// countSweeps returns a function that waits for three more listings of all logs, and so for two whole sweeps.
func countSweeps(t *testing.T, s *s3test.Server) (await func()) {
	var sweeps atomic.Int32
	s.Intercept(func(w http.ResponseWriter, r *http.Request, store http.Handler) {
		if strings.HasSuffix(r.URL.Query().Get("prefix"), "/point-data/") {
			sweeps.Add(1)
		}
		store.ServeHTTP(w, r)
	})
	return func() {
		before := sweeps.Load()
		wait.Until(t, "a sweep", func() bool { return sweeps.Load() >= before+3 })
	}
}

func TestRestorePointsExpire(t *testing.T) {
	parallel(t)
	var wall, monotonic atomic.Int64
	s, began := s3test.Start(t), time.Now()
	n := Start(t, withStore(s.URL(""), 0, shortest), WithClock(func() time.Time { return began.Add(time.Duration(wall.Load())) }),
		WithTuning(node.Tuning{Monotonic: func() time.Duration { return time.Duration(monotonic.Load()) }}))
	for _, topic := range []string{"deleted", "trimmed"} {
		produce(t, n, topic, "erased")
	}
	id := createPoint(t, n).ClusterID
	s.Set(id+"/logs/README", []byte("not ours"))
	call(t, n, "DELETE /v1/topics/deleted", "").want(t, http.StatusNoContent)
	produce(t, n, "trimmed", "kept")
	call(t, n, "DELETE /v1/topics/trimmed/partitions/0/records?before=1", "").want(t, http.StatusNoContent)
	wall.Add(int64(time.Millisecond))
	createPoint(t, n)

	// Neither a wrong clock nor a point that is unreadable or not listed lets a sweep delete anything.
	awaitSweep, first := countSweeps(t, s), objectKeys(s, "/points/")[0]
	content := s.Objects()[first]
	for _, c := range []struct {
		content []byte
		want    string
	}{{[]byte("x"), "unreadable"}, {nil, "restore point 1 is missing"}} {
		s.Set(first, c.content)
		wall.Add(int64(365 * 24 * time.Hour))
		createPoint(t, n)
		awaitStorageError(t, n, c.want)
		awaitSweep()
	}
	s.Set(first, content)
	wait.Until(t, "the error to clear", func() bool { return storageStatus(t, n).OK })
	restored := restorePoint(t, s.URL(""), backup.Options{At: began})
	wantRecords(t, restored, "deleted", 0, "erased")
	wantRecords(t, restored, "trimmed", 0, "erased")

	wall.Store(int64(time.Second))
	createPoint(t, n)
	denyRequests(s, http.MethodDelete)
	wall.Add(int64(5 * time.Second))
	monotonic.Add(int64(6 * time.Second))
	awaitStorageError(t, n, "s3:DeleteObject")
	s.Intercept(nil)
	wait.UntilState(t, "only FORMAT, README and the objects of one point to remain", func() (bool, any) {
		keys := contentKeys(s)
		return len(keys) == 5 && slices.Contains(keys, id+"/logs/README"), keys
	})
	wantRecords(t, restorePoint(t, s.URL(""), backup.Options{}), "trimmed", 0, "kept")
}

func TestBackupRepairsItself(t *testing.T) {
	parallel(t)
	s := s3test.Start(t)
	n := Start(t, withStore(s.URL(""), shortest, shortest))
	produce(t, n, "t", "a")
	for i, lost := range []string{"/logs/", "/point", ""} {
		awaitBackup(t, n)
		for _, key := range objectKeys(s, lost) {
			s.Set(key, nil)
		}
		produce(t, n, "t", "b")
		wait.UntilState(t, "a whole backup", func() (bool, any) {
			m, err := backup.Verify(t.Context(), s.URL(""), backup.Options{})
			return err == nil && m.Logs[0].Records == int64(i+2), err
		})
	}
}

func TestUploadsBetweenPoints(t *testing.T) {
	parallel(t)
	for name, change := range map[string]func(*config.Config){
		"a full object": func(c *config.Config) { c.ObjectStoreObjectBytes = 1 << 10 },
		"the interval":  func(c *config.Config) { c.ObjectStoreUploadInterval = shortest },
	} {
		s := s3test.Start(t)
		n := Start(t, withStore(s.URL(""), time.Hour, time.Hour), WithConfig(change))
		createPoint(t, n)
		denyRequests(s, http.MethodPut)
		produce(t, n, "t", strings.Repeat("x", 2000))
		awaitStorageError(t, n, "upload t/0")
		if pending := storageStatus(t, n).Nodes[0].PendingBytes; pending < 2000 || pending > 2200 {
			t.Errorf("%s: %d bytes are pending", name, pending)
		}
		s.Intercept(nil)
		wait.UntilState(t, name, func() (bool, any) {
			status := storageStatus(t, n)
			return status.OK && status.Nodes[0].PendingBytes == 0 && len(objectKeys(s, "/logs/")) == 1, status
		})
	}
}

// Only the check of the claim has its own schedule.
func TestIdleClusterSendsNoRequests(t *testing.T) {
	parallel(t)
	s := s3test.Start(t)
	n := Start(t, withStore(s.URL(""), shortest, time.Hour))
	create(t, n, `{"name":"t","partitions":50}`)
	produce(t, n, "t", "a")
	awaitBackup(t, n)
	s.Intercept(func(w http.ResponseWriter, r *http.Request, store http.Handler) {
		if !strings.HasSuffix(r.URL.Query().Get("prefix"), "/claims/") {
			t.Errorf("%s %s", r.Method, r.URL)
		}
		store.ServeHTTP(w, r)
	})
	for range 3 {
		awaitBackup(t, n)
	}
	denyRequests(s, http.MethodGet)
	if r := call(t, n, "POST /v1/storage/points", "").want(t, http.StatusServiceUnavailable); r.code(t) != "object_store_unavailable" {
		t.Errorf("%s", r.body)
	}
	awaitStorageError(t, n, "s3:GetObject")
	n.Restart()
	wait.Until(t, "the node's own error", func() bool { return storageStatus(t, n).Nodes[0].Error != "" })
	s.Intercept(nil)
	wait.Until(t, "the error to clear", func() bool { return storageStatus(t, n).OK })
}

func TestOfflinePartitionsAreStale(t *testing.T) {
	parallel(t)
	url := "file://" + TempDir(t)
	c := StartCluster(t, 3, withStore(url, 0, time.Hour), WithTuning(node.Tuning{StaleAfter: time.Second}))
	n, offline := c.Nodes[0], []string{"offline", "__consumer_offsets", "__transaction_state", "__share_group_state"}
	for _, name := range offline {
		spec, ensure := server.TopicSpec{Name: name, Assignment: [][]server.NodeID{{3}}}, n.Broker.CreateTopic
		if name != "offline" {
			spec.Configs, ensure = map[string]string{"cleanup.policy": "compact"}, n.Broker.EnsureInternalTopic
		}
		if _, err := ensure(t.Context(), spec); err != nil {
			t.Fatal(err)
		}
	}
	create(t, n, `{"name":"online","replication_factor":3}`)
	call(t, n, "PUT /v1/queues/work", `{"topics":["online"]}`, jsonType).want(t, http.StatusCreated)
	const transaction = `{"id":"once","produce":[{"topic":"online","value":"a"},{"topic":"offline","value":"a"}]}`
	call(t, n, "POST /v1/transactions", transaction, jsonType).want(t, http.StatusOK)
	storedAck(t, n, `{"accept":[%q]}`, storedReceive(t, n, 1)["a"].Receipt)
	call(t, n, "PUT /v1/groups/g/offsets", `{"topic":"online","to":"offset","offset":1}`, jsonType).want(t, http.StatusOK)
	complete := createPoint(t, n)
	produce(t, n, "offline", "b")
	c.Stop(c.Nodes[2])
	produce(t, n, "online", "b")
	for range 2 {
		if p := createPoint(t, n); p.StalePartitions != len(offline) || !p.Stale[0].AsOf.Equal(complete.Time) {
			t.Fatalf("%+v", p)
		}
	}
	awaitStorageError(t, c.Nodes[1], "4 stale partition(s)")
	call(t, n, "POST /v1/topics/copy/restore", `{"source":"offline"}`, jsonType).want(t, http.StatusConflict)
	if r := restoreTopic(t, n, "copy", `{"source":"offline","allow_stale":true,"replication_factor":3}`); len(r.Warnings) != 1 {
		t.Errorf("%+v", r)
	}
	wantRecords(t, n, "copy", 0, "a")

	_, err := backup.Restore(t.Context(), checked(t, Start(t)), url, backup.Options{})
	wantFailure(t, err, "add --allow-stale")
	var warnings string
	restored := restorePoint(t, url, backup.Options{AllowStale: true, Warn: func(w string) { warnings += w }})
	call(t, restored, "POST /v1/transactions", transaction, jsonType).want(t, http.StatusOK)
	wantRecords(t, restored, "online", 0, "a", "b")
	wantRecords(t, restored, "offline", 0, "a")
	offsets, err := checked(t, restored).GroupOffsets(t.Context(), "g")
	if _, ok := storedReceive(t, restored, 1)["b"]; !ok || err != nil || offsets[0].Offset != 1 || !strings.Contains(warnings, `"offline" is as of`) {
		t.Errorf("the queue resumed: %v; offsets: %v, %v; warnings: %s", ok, offsets, err, warnings)
	}

	c.Nodes[2].Restart()
	wait.Until(t, "a complete point", func() bool { return createPoint(t, n).StalePartitions == 0 })
	wantRecords(t, restorePoint(t, url, backup.Options{}), "offline", 0, "a", "b")
}

func TestStalePartitionFallsBackToAReadablePoint(t *testing.T) {
	parallel(t)
	s := s3test.Start(t)
	n := Start(t, withStore(s.URL(""), 0, time.Hour), WithTuning(node.Tuning{StaleAfter: time.Millisecond}))
	for _, value := range []string{"a", "b", "c"} {
		produce(t, n, "t", value)
		createPoint(t, n)
	}
	call(t, n, "PUT /v1/groups/g/offsets", `{"topic":"t","to":"latest"}`, jsonType).want(t, http.StatusOK)
	s.Set(objectKeys(s, "/logs/")[1], nil)
	s.Set(objectKeys(s, "/point-data/")[2], nil)
	s.Intercept(func(w http.ResponseWriter, r *http.Request, store http.Handler) {
		if r.Method != http.MethodPut || !strings.Contains(r.URL.Path, "/logs/") { // others are acknowledged and lost
			store.ServeHTTP(w, r)
		}
	})
	if p := createPoint(t, n); p.StalePartitions != 1 || !strings.Contains(p.Stale[0].Reason, "verify the upload of offsets 1 to 2") {
		t.Fatalf("%+v", p)
	}
	restored := restorePoint(t, s.URL(""), acceptingGaps(t, "t/0 1"))
	wantRecords(t, restored, "t", 0, "a")
	if offsets, err := checked(t, restored).GroupOffsets(t.Context(), "g"); err != nil || offsets[0].Offset != 2 {
		t.Errorf("%v, %v", offsets, err)
	}
}

// A slow point has the time of its cut, unless it reflects a later deletion.
func TestSlowRestorePoint(t *testing.T) {
	parallel(t)
	for _, deletes := range []bool{false, true} {
		t.Run(fmt.Sprint("deletes=", deletes), func(t *testing.T) { t.Parallel(); slowRestorePoint(t, deletes) })
	}
}

func slowRestorePoint(t *testing.T, deletes bool) {
	s := s3test.Start(t)
	c := StartCluster(t, 2, withStore(s.URL(""), 0, time.Hour))
	n := c.Nodes[c.Nodes[0].Broker.Cluster().Controller%2]
	produce(t, n, "t", "a")
	uploading, resume := new(atomic.Bool), make(chan struct{})
	s.Intercept(func(w http.ResponseWriter, r *http.Request, store http.Handler) {
		if r.Method == http.MethodPut && strings.Contains(r.URL.Path, "/logs/") {
			uploading.Store(true)
			select {
			case <-resume:
			case <-t.Context().Done():
			}
		}
		store.ServeHTTP(w, r)
	})
	var requested server.RequestedPoint
	call(t, n, "POST /v1/storage/points", "").want(t, http.StatusAccepted).decode(t, &requested)
	wait.Until(t, "the upload", func() bool { return uploading.Load() && storageStatus(t, n).InProgress != nil })
	afterCut := time.Now().Truncate(time.Millisecond)
	if deletes {
		// Another node could respond before the controller, which creates the point, has applied the deletion.
		call(t, c.Nodes[n.Broker.Cluster().Controller-1], "DELETE /v1/topics/t", "").want(t, http.StatusNoContent)
	}
	close(resume)
	wait.Until(t, "the point", func() bool { return !storageStatus(t, n).CurrentAt.Before(requested.At) })
	if p := storageStatus(t, n).Newest; p.Time.Before(afterCut) == deletes || p.Topics == 0 != deletes {
		t.Errorf("the upload resumed at %v: %+v", afterCut, p)
	}
}

func TestRestorePointDoesNotWaitForTooFewReplicas(t *testing.T) {
	parallel(t)
	c := StartCluster(t, 3, withStore("file://"+TempDir(t), 0, time.Hour), WithTuning(node.Tuning{StaleAfter: time.Second}))
	n := c.Nodes[0]
	create(t, n, `{"name":"t","partitions":2,"replication_factor":3,"configs":{"min.insync.replicas":"3"}}`)
	c.Stop(c.Nodes[2])
	produce(t, n, "t?partition=1&acks=leader", "uncommitted")
	if p := createPoint(t, n); p.StalePartitions != 1 || !strings.Contains(p.Stale[0].Reason, "than min.insync.replicas") {
		t.Errorf("%+v", p)
	}
}

func TestCompactedValuesLeaveTheBackupOfAnIdleCluster(t *testing.T) {
	parallel(t)
	s := s3test.Start(t)
	n := Start(t, withStore(s.URL(""), shortest, shortest), WithConfig(func(c *config.Config) { c.RetentionCheckInterval = time.Hour }))
	create(t, n, `{"name":"t","configs":{"cleanup.policy":"compact","max.compaction.lag.ms":"1","compression.type":"uncompressed"}}`)
	produce(t, n, "t?key=k", strings.Repeat("superseded", 10_000))
	produce(t, n, "t?key=k", "current")
	awaitBackup(t, n)
	stored := func() bool {
		return bytes.Contains(slices.Concat(slices.Collect(maps.Values(s.Objects()))...), []byte("superseded"))
	}
	if !stored() {
		t.Fatal("the value was compacted before its upload")
	}
	wait.Until(t, "the value to leave the bucket", func() bool { return n.Node().Maintain(t.Context()) == nil && !stored() })
	if a, b := awaitBackup(t, n), awaitBackup(t, n); a.Number != b.Number {
		t.Errorf("an idle cluster creates points: %+v", b)
	}
	wantRecords(t, restorePoint(t, s.URL(""), backup.Options{}), "t", 0, "current")
}

// The node reuses a leader epoch and offsets for other records.
func TestRestorePointsAfterDiskRollback(t *testing.T) {
	parallel(t)
	url := "file://" + TempDir(t)
	n := Start(t, WithFS(vfs.NewMem()), withStore(url, 0, time.Hour))
	produce(t, n, "t", "a")
	createPoint(t, n)
	n.Kill()
	rollBack := n.SaveDataDir()
	n.Restart()
	produce(t, n, "t", "discarded")
	earlier := createPoint(t, n)
	n.Kill()
	rollBack()
	n.Restart()
	produce(t, n, "t", "replacing")
	wantProblem(t, call(t, n, "POST /v1/storage/points", ""), http.StatusConflict, "chronik storage confirm owner")
	call(t, n, "POST /v1/storage/confirm", `{"change":"owner"}`, jsonType).want(t, http.StatusNoContent)
	createPoint(t, n)
	wantRecords(t, restorePoint(t, url, backup.Options{}), "t", 0, "a", "replacing")
	wantRecords(t, restorePoint(t, url, backup.Options{At: earlier.Time}), "t", 0, "a", "discarded")
}

func TestNodesMustShareTheStore(t *testing.T) {
	parallel(t)
	a, b := s3test.Start(t), s3test.Start(t)
	for other, want := range map[string]string{a.URL("other"): "does not report the store", b.URL(""): "does not see the objects"} {
		c := StartCluster(t, 2, PerNode(func(id int32) []Option { return []Option{withStore([]string{a.URL(""), other}[id-1], 0, time.Hour)} }))
		produce(t, c.Nodes[0], "t", "a")
		if r := call(t, c.Nodes[0], "POST /v1/storage/points", "").want(t, http.StatusServiceUnavailable); !strings.Contains(string(r.body), want) {
			t.Errorf("%s", r.body)
		}
		if keys := append(objectKeys(a, ""), objectKeys(b, "")...); len(keys) > 0 {
			t.Errorf("the nodes wrote %v", keys)
		}
	}
}

func TestRestorePointOfSecuredCluster(t *testing.T) {
	parallel(t)
	endpoint := httptest.NewServer(http.NotFoundHandler())
	defer endpoint.Close()
	same, s := WithSecret(t), s3test.Start(t)
	n := Start(t, same, WithEnforced(), withStore(s.URL(""), 0, time.Hour), WithConfig(func(c *config.Config) {
		c.PushAllow = []string{endpoint.Listener.Addr().String()}
	}))
	admin, viewer := "Authorization: "+n.Administrator(), "Authorization: "+n.Login("bob")
	call(t, n, "POST /v1/acls", `{"principal":"User:bob","type":"cluster","name":"kafka-cluster","operation":"describe"}`, jsonType, admin).
		want(t, http.StatusCreated)
	produce(t, n, "jobs", "job", admin)
	spec := fmt.Sprintf(`{"topics":["jobs"],"paused":true,"push":{"url":%q,"authorization":"Bearer hidden"}}`, endpoint.URL)
	call(t, n, "PUT /v1/queues/hook", spec, jsonType, admin).want(t, http.StatusCreated)
	createPoint(t, n, admin)

	files, err := gzip.NewReader(bytes.NewReader(s.Objects()[objectKeys(s, "/point-data/")[0]]))
	if err != nil {
		t.Fatal(err)
	}
	text, _ := io.ReadAll(files)
	var stored backup.Manifest
	if err := json.Unmarshal(text[bytes.Index(text, []byte("{\n\t\"format\"")):], &stored); err != nil || stored.Queues() != 1 {
		t.Fatal(err, stored.Queues())
	}
	original, _ := n.Node().Queues().Lookup("hook")
	if all := fmt.Sprintf("%s", stored.Cluster.Entries); strings.Contains(all, "hidden") || strings.Contains(all, original.Settings.Push.Secret) {
		t.Errorf("the secrets are readable: %s", all)
	}
	restored := Start(t, same, WithEnforced())
	if _, err := backup.Restore(t.Context(), adminClient(t, restored), s.URL(""), backup.Options{}); err != nil {
		t.Fatal(err)
	}
	if q, _ := restored.Node().Queues().Lookup("hook"); q.Settings.Push.Secret != original.Settings.Push.Secret || storageStatus(t, restored, viewer).Configured {
		t.Errorf("restored %+v", q.Settings.Push)
	}

	for _, key := range objectKeys(s, "/logs/") {
		s.Set(key, nil)
	}
	call(t, n, "POST /v1/topics/copy/restore", `{"source":"jobs"}`, jsonType, admin).want(t, http.StatusAccepted)
	wait.Until(t, "the status to list the failed restore", func() bool {
		list := storageStatus(t, n, admin).TopicRestores
		return len(list) == 1 && list[0].State == "failed"
	})
	if got := storageStatus(t, n, viewer).TopicRestores; got != nil {
		t.Errorf("a user sees %+v", got)
	}

	call(t, n, "DELETE /v1/topics/jobs", "", admin).want(t, http.StatusNoContent)
	if seen := verifyBackup(t, n, admin).Error; !strings.Contains(seen, "jobs/0") {
		t.Errorf("an administrator sees %q", seen)
	}
	if seen := call(t, n, "GET /v1/storage", "", viewer).body; bytes.Contains(seen, []byte("jobs")) || !bytes.Contains(seen, []byte(`"damaged":1`)) {
		t.Errorf("a user sees %s", seen)
	}

	denyRequests(s, http.MethodGet)
	call(t, n, "POST /v1/storage/points", "", admin).want(t, http.StatusServiceUnavailable)
	call(t, n, "GET /v1/storage/points", "", viewer).want(t, http.StatusForbidden)
	if got := storageStatus(t, n, viewer).Error; !strings.HasSuffix(got, "an administrator can see its cause") {
		t.Errorf("a user sees %q", got)
	}
}

func TestRestoresStoredPoint(t *testing.T) {
	parallel(t)
	dir := TempDir(t)
	unpack(t, "testdata/restorepoints-v1.tar.gz", dir)
	n := restorePoint(t, dir+"/store", backup.Options{})
	wantRecords(t, n, "events", 0, "b", "c")
	call(t, n, "GET /v1/topics/table/keys/kept", "").want(t, http.StatusOK)
	call(t, n, "GET /v1/topics/table/keys/deleted", "").want(t, http.StatusNotFound)
	if offsets, err := checked(t, n).GroupOffsets(t.Context(), "g"); err != nil || offsets[0].Offset != 2 {
		t.Errorf("%v, %v", offsets, err)
	}
}
