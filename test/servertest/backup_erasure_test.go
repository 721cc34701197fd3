package servertest

import (
	"bytes"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/backup"
	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/config"
	"github.com/chroniklog/chronik/test/s3test"
	"github.com/chroniklog/chronik/test/wait"
)

// storeErasure is the progress of an erasure.
type storeErasure struct {
	URL       string
	State     string
	Remaining []struct {
		Kind  string
		Until time.Time
	}
}

func purgeKey(t *testing.T, n *Node, topic, key string) (e storeErasure) {
	t.Helper()
	call(t, n, "DELETE /v1/topics/"+topic+"/records?purge=true&key="+key, "").want(t, http.StatusAccepted).decode(t, &e)
	return e
}

// await waits until exactly these kinds of holders remain.
func (e storeErasure) await(t *testing.T, n *Node, kinds ...string) (now storeErasure) {
	t.Helper()
	wait.UntilState(t, fmt.Sprint("the holders ", kinds), func() (bool, any) {
		now = storeErasure{}
		call(t, n, "GET "+e.URL, "").want(t, http.StatusOK).decode(t, &now)
		var got []string
		for _, h := range now.Remaining {
			got = append(got, h.Kind)
		}
		return slices.Equal(slices.Compact(got), kinds), fmt.Sprint(now, storageStatus(t, n).Error)
	})
	return now
}

func wantNotInBucket(t *testing.T, s *s3test.Server, text string) {
	t.Helper()
	for key, data := range s.Objects() {
		if bytes.Contains(data, []byte(text)) {
			t.Errorf("%s has %.20q", key, text)
		}
	}
}

func without(list []int, erased ...int) []int {
	return slices.DeleteFunc(list, func(i int) bool { return slices.Contains(erased, i) })
}

func takeToFiles(t *testing.T, n *Node) (dir string) {
	t.Helper()
	dir = t.TempDir()
	if _, err := backup.Take(t.Context(), checked(t, n), dir, backupOptions()); err != nil {
		t.Fatal(err)
	}
	return dir
}

// watchDownloads returns which of the first tiered values the store has sent.
func watchDownloads(s *s3test.Server, values int) (downloaded func() []int) {
	seen := make([]atomic.Bool, values)
	s.Intercept(func(w http.ResponseWriter, r *http.Request, store http.Handler) {
		res := s3test.Record(store, r)
		for i := range seen {
			if bytes.Contains(res.Body.Bytes(), []byte(tieredValue(i))) {
				seen[i].Store(true)
			}
		}
		maps.Copy(w.Header(), res.Header())
		w.WriteHeader(res.Code)
		_, _ = res.Body.WriteTo(w)
	})
	return func() []int {
		return slices.DeleteFunc(numbers(0, values), func(i int) bool { return !seen[i].Load() })
	}
}

// withShortPoints lets each point expire as soon as there is a newer point.
func withShortPoints(s *s3test.Server) []Option {
	return []Option{NoSync(), withStore(s.URL(""), 0, shortest), WithConfig(func(c *config.Config) { c.RetentionCheckInterval = shortest })}
}

func TestErasureRewritesOnlyAffectedTieredObjects(t *testing.T) {
	parallel(t)
	s := s3test.Start(t)
	// Only objects of at least half this size get a key list. On a slow machine, an object may have a single record.
	c := StartCluster(t, 3, append(withTiering(s), WithConfig(func(c *config.Config) { c.ObjectStoreObjectBytes = 32 << 10 }))...)
	n := c.Nodes[2]
	createTiered(t, n, "t", 1, 2)
	fillTiered(t, n, "t", 0, 30)
	awaitEviction(t, n, "t")
	wantTiered(t, n, "t", numbers(0, 30)) // it fills the reader's cache
	before := objectKeys(s, "/logs/")
	purgeKey(t, n, "t", "k7").await(t, n)
	wantNotInBucket(t, s, tieredValue(7))
	wantTiered(t, n, "t", without(numbers(0, 30), 7))
	if gone := slices.DeleteFunc(before, func(key string) bool { return s.Objects()[key] != nil }); len(gone) != 1 {
		t.Errorf("these objects were replaced: %v", gone)
	}

	// Later erasures use the key lists, also under another leader.
	call(t, n, "PUT /v1/topics/t/partitions/0/replicas", `{"replicas":[2,3]}`, jsonType).want(t, http.StatusAccepted)
	wait.Until(t, "the move", func() bool { return slices.Equal(partitions(t, n, "t")[0].Replicas, []int32{2, 3}) })
	fillTiered(t, n, "t", 30, 40)
	awaitEviction(t, n, "t")
	purgeKey(t, n, "t", "k8")
	purgeKey(t, n, "t", "k39").await(t, n)
	wantNotInBucket(t, s, tieredValue(8))
	wantNotInBucket(t, s, tieredValue(39))
	for _, replica := range c.Nodes[1:] {
		wait.Until(t, "the key index, which also downloads objects", func() bool {
			return metricValue(t, replica, "chronik_key_index_bytes") > 0 && metricValue(t, replica, "chronik_key_index_backlog_records") == 0
		})
	}
	downloaded := watchDownloads(s, 25) // the key index may read the newest records again
	purgeKey(t, n, "t", "k20").await(t, n)
	if got := downloaded(); !slices.Equal(without(slices.Clone(got), 19, 21), []int{20}) { // an object has at most two records
		t.Errorf("these records were downloaded: %v", got)
	}
	want := without(numbers(0, 40), 7, 8, 20, 39)
	wantTiered(t, n, "t", want)
	createPoint(t, n)
	if status := verifyBackup(t, n); !status.OK {
		t.Error(status.Error)
	}
	wantTiered(t, restorePoint(t, s.URL(""), backup.Options{}), "t", want)

	call(t, n, "DELETE /v1/topics/t", "").want(t, http.StatusNoContent)
	wait.Until(t, "the deletion of the key lists", func() bool { createPoint(t, n); return len(objectKeys(s, "/keys/")) == 0 })
}

func TestOlderPointsKeepErasedRecords(t *testing.T) {
	parallel(t)
	s := s3test.Start(t)
	n, older := backedUpTiered(t, withLastingPoints(s)...)
	e := purgeKey(t, n, "t", "k3")
	fillTiered(t, n, "t", 20, 30)
	awaitEviction(t, n, "t")
	createPoint(t, n)
	if until := e.await(t, n, "tiered_storage", "restore_points").Remaining[1].Until; until.Before(older.Time.Add(time.Hour)) {
		t.Errorf("the points have the records until %v", until)
	}
	wantErased := func(n *Node, topic string) {
		t.Helper()
		if len(read(t, n, topic, 0, "from=earliest&key=k3").Records) != 0 || len(read(t, n, topic, 0, "from=earliest&key=k4").Records) != 1 {
			t.Errorf("%s does not hide exactly the erased key", topic)
		}
	}
	wantTiered(t, restorePoint(t, s.URL(""), backup.Options{At: older.Time}), "t", numbers(0, 20))
	wantErased(restorePoint(t, s.URL(""), backup.Options{}), "t")
	restoreTopic(t, n, "copy", `{"source":"t"}`)
	wantErased(n, "copy")
	n.Kill()
	attached := Start(t, withLastingPoints(s)...)
	mustAttach(t, attached, s.URL(""), backup.Options{})
	wantErased(attached, "t")
}

func TestErasedRecordsLeavePacksAndCopiesOfCompactedLogs(t *testing.T) {
	parallel(t)
	s := s3test.Start(t)
	n := Start(t, withShortPoints(s)...)
	var erasures []storeErasure
	topics := map[string]string{"plain": `"retention.ms":"-1"`, "table": `"cleanup.policy":"compact"`}
	for name, configs := range topics {
		create(t, n, fmt.Sprintf(`{"name":%q,"partitions":4,"configs":{"compression.type":"uncompressed",%s}}`, name, configs))
	}
	for i := range 3 {
		for name := range topics {
			writeEach(t, n, name, 4, tieredValue(i))
		}
		createPoint(t, n)
	}
	for name := range topics {
		erasures = append(erasures, purgeKey(t, n, name, "0001"))
	}
	if erasures[0].await(t, n, "backup", "restore_points"); !inBucket(s, tieredValue(1)) || len(objectKeys(s, "/packs/")) == 0 {
		t.Fatalf("the point has lost its records: %v", objectKeys(s, ""))
	}
	createPoint(t, n)
	for _, e := range erasures {
		e.await(t, n)
	}
	wantNotInBucket(t, s, tieredValue(1))
	restored := restorePoint(t, s.URL(""), backup.Options{})
	for name := range topics {
		wantRecords(t, restored, name, 3, tieredValue(0), tieredValue(2))
	}
}

func TestBackupsContinueWithinAPurgedRange(t *testing.T) {
	parallel(t)
	s := s3test.Start(t)
	n := Start(t, NoSync(), withStore(s.URL(""), 0, time.Hour))
	create(t, n, `{"name":"t","partitions":1}`)
	produce(t, n, "t?key=bob", "first")
	produce(t, n, "t?key=ada", "a")
	createPoint(t, n)
	produce(t, n, "t?key=ada", "b") // the purge joins its gap with the end of the uploaded object
	produce(t, n, "t?key=bob", "last")
	purgeKey(t, n, "t", "ada").await(t, n, "backup", "restore_points")
	n.Restart()
	createPoint(t, n)
	if keys := objectKeys(s, "/logs/"); len(keys) != 2 || !strings.Contains(keys[1], fmt.Sprintf("-%019d-", 2)) {
		t.Errorf("the chain was not continued: %v", keys)
	}
	for _, url := range []string{s.URL(""), takeToFiles(t, n)} {
		restored := restorePoint(t, url, backup.Options{})
		if got := read(t, restored, "t", 0, "from=earliest&key=ada").values() + read(t, restored, "t", 0, "from=earliest&key=bob").values(); got != "first last" {
			t.Errorf("%s has %q", url, got)
		}
	}
}

func TestRecordsOfATrimmedMarkerLeaveTheBucket(t *testing.T) {
	parallel(t)
	s := s3test.Start(t)
	n := Start(t, withShortPoints(s)...)
	create(t, n, `{"name":"t","partitions":1,"configs":{"compression.type":"uncompressed","chronik.erase.max.lag.ms":"1000"}}`)
	fillTiered(t, n, "t", 0, 3)
	createPoint(t, n)
	e := purgeKey(t, n, "t", "k1")
	fillTiered(t, n, "t", 3, 5)
	call(t, n, "DELETE /v1/topics/t/partitions/0/records?before=5", "").want(t, http.StatusNoContent)
	e.await(t, n, "backup", "restore_points")
	createPoint(t, n)
	e.await(t, n)
	wantNotInBucket(t, s, tieredValue(1))
	wantTiered(t, restorePoint(t, s.URL(""), backup.Options{}), "t", []int{4})
}

func TestErasureWaitsForAStoreThatRejectsDeletions(t *testing.T) {
	parallel(t)
	s := s3test.Start(t)
	n := Start(t, withTiering(s)...)
	createTiered(t, n, "t", 1)
	fillTiered(t, n, "t", 0, 10)
	awaitEviction(t, n, "t")
	denyRequests(s, http.MethodDelete)
	e := purgeKey(t, n, "t", "k1")
	awaitStorageError(t, n, "AccessDenied")
	e.await(t, n, "tiered_storage")
	denyRequests(s, "none")
	e.await(t, n)
	wantNotInBucket(t, s, tieredValue(1))
	awaitStorage(t, n, "a healthy status", func(s server.StorageStatus) bool { return s.OK })
}

func TestTieredObjectsAreRepairedFromAPurgedLog(t *testing.T) {
	parallel(t)
	for name, damage := range map[string]func(*s3test.Server, string){
		"damaged": flipBit,
		"missing": func(s *s3test.Server, key string) { s.Set(key, nil) },
	} {
		t.Run(name, func(t *testing.T) {
			s := s3test.Start(t)
			n := Start(t, withLastingPoints(s)...)
			create(t, n, `{"name":"t","partitions":1,"configs":{"remote.storage.enable":"true","compression.type":"uncompressed"}}`)
			fillTiered(t, n, "t", 0, 6)
			createPoint(t, n)
			purgeKey(t, n, "t", "k0").await(t, n, "tiered_storage", "restore_points")
			damage(s, objectKeys(s, "/logs/")[0])
			verifyBackup(t, n)
			awaitHealthyBackup(t, n)
			createPoint(t, n)
			wantTiered(t, restorePoint(t, s.URL(""), backup.Options{}), "t", numbers(1, 6))
		})
	}
}

// The backups are taken before the purge, and the first records of the tiered topic are only in the store.
func TestRestoresKeepTheEndsOfStreams(t *testing.T) {
	parallel(t)
	s := s3test.Start(t)
	n := Start(t, withTiering(s)...)
	createTiered(t, n, "t", 1)
	skipFirstPurge(t, n, "t")
	createSourceTopic(t, n, "plain", 1, nil)
	skipFirstPurge(t, n, "plain")
	for _, topic := range []string{"t", "plain"} {
		produce(t, n, topic+"?key=ada", "SECRET")
		requestErasure(t, n, topic+"/records?key=ada")
		produce(t, n, topic+"?key=ada", "again")
		produce(t, n, topic+"?key=chat&close=true", "bye")
		produce(t, n, topic+"?key=timed&ttl=1h", "TIMED")
	}
	fillTiered(t, n, "t", 0, 20)
	awaitEviction(t, n, "t")
	createPoint(t, n)
	dir := takeToFiles(t, n)
	if !inBucket(s, "SECRET") {
		t.Fatal("the records were purged, so the test proves nothing")
	}
	wantStreams := func(n *Node, topics ...string) {
		t.Helper()
		for _, topic := range topics {
			wantKeyValues(t, n, topic, "ada", "again")
			wantKeyValues(t, n, topic, "timed", "TIMED")
			wantProblem(t, call(t, n, "POST /v1/topics/"+topic+"/records?key=chat", "more"), http.StatusConflict, "stream_closed")
		}
	}
	for _, topic := range []string{"t", "plain"} {
		restoreTopic(t, n, topic+"-copy", fmt.Sprintf(`{"source":%q}`, topic))
		wantStreams(n, topic+"-copy")
	}
	n.Kill()
	for _, kind := range []string{"files", "point", "attach"} {
		var ahead atomic.Int64
		options := []Option{WithClock(func() time.Time { return time.Now().Add(time.Duration(ahead.Load())) })}
		url, o := s.URL(""), backup.Options{Replication: 1, Attach: kind == "attach"}
		if kind == "files" {
			url = dir
		} else if o.Attach {
			options = append(options, withTiering(s)...)
		}
		restored := Start(t, options...)
		if _, err := backup.Restore(t.Context(), checked(t, restored), url, o); err != nil {
			t.Fatal(kind, err)
		}
		wantStreams(restored, "t", "plain")
		wait.Until(t, "the purge after "+kind, func() bool { return filesWithText("SECRET", restored) == nil })
		if o.Attach {
			wait.Until(t, "the purge of the bucket", func() bool { createPoint(t, restored); return !inBucket(s, "SECRET") })
		}
		if filesWithText("TIMED", restored) == nil {
			t.Fatal("the search finds nothing after ", kind)
		}
		ahead.Store(int64(25 * time.Hour))
		wait.Until(t, "the expiry after "+kind, func() bool { return filesWithText("TIMED", restored) == nil })
		wantKeyValues(t, restored, "t", "timed", "")
	}
}

// Release 0.5.0 would store the marker, and still return the key's records.
func TestErasuresAreNotRestoredIntoAnOlderRelease(t *testing.T) {
	parallel(t)
	s := s3test.Start(t)
	n := Start(t, withShortPoints(s)...)
	produce(t, n, "t?key=ada", "erased")
	requestErasure(t, n, "t/records?key=ada")
	createPoint(t, n)
	older := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = fmt.Fprint(w, `{"max_format_version":8,"nodes":[{"id":1}]}`)
	}))
	defer older.Close()
	c, err := client.New(older.URL)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	for _, url := range []string{s.URL(""), takeToFiles(t, n)} {
		_, err := backup.Restore(t.Context(), c, url, backup.Options{})
		wantFailure(t, err, "the backup has erased keys")
	}
}

func TestErasureWaitsForTheObjectsOfDeadLetters(t *testing.T) {
	parallel(t)
	s := s3test.Start(t)
	n := Start(t, withShortPoints(s)...)
	createSourceTopic(t, n, "jobs", 1, nil)
	call(t, n, "PUT /v1/queues/work", `{"topics":["jobs"],"lock_ms":600000,"dead_letter_topic":"dead"}`, jsonType).want(t, http.StatusCreated)
	produce(t, n, "jobs?key=ada", "SECRET")
	storedAck(t, n, `{"reject":[{"receipt":%q}]}`, storedReceive(t, n, 1)["SECRET"].Receipt)
	createPoint(t, n)
	letters, err := n.Broker.Topic("dead")
	if err != nil {
		t.Fatal(err)
	}
	s.Intercept(func(w http.ResponseWriter, r *http.Request, store http.Handler) {
		if r.Method == http.MethodDelete && strings.Contains(r.URL.Path, uuid.UUID(letters.ID).String()) {
			s3test.Fail(w, http.StatusForbidden, "AccessDenied", "")
		} else {
			store.ServeHTTP(w, r)
		}
	})
	progress := requestErasure(t, n, "jobs/records?key=ada&purge=true")
	wait.Until(t, "the rejection", func() bool { createPoint(t, n); return strings.Contains(storageStatus(t, n).Error, "AccessDenied") })
	awaitProgress(t, n, progress, "topic dead has data about the key's jobs: The objects")
	denyRequests(s, "none")
	awaitDone(t, n, progress)
	wantNotInBucket(t, s, "SECRET")
}
