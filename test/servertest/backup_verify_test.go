package servertest

import (
	"bytes"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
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
	"github.com/chroniklog/chronik/test/s3test"
	"github.com/chroniklog/chronik/test/wait"
)

func withVerification(interval time.Duration) Option {
	return WithConfig(func(c *config.Config) { c.RestorePointVerifyInterval = interval })
}

func awaitStorage(t *testing.T, n *Node, what string, holds func(server.StorageStatus) bool, header ...string) (s server.StorageStatus) {
	t.Helper()
	wait.UntilState(t, what, func() (bool, any) {
		s = storageStatus(t, n, header...)
		return holds(s), []any{s, s.Verification}
	})
	return s
}

func awaitHealthyBackup(t *testing.T, n *Node) {
	t.Helper()
	awaitStorage(t, n, "the status to be ok", func(s server.StorageStatus) bool { return s.OK })
}

// verifyBackup returns the status after a whole pass.
func verifyBackup(t *testing.T, n *Node, header ...string) server.StorageStatus {
	t.Helper()
	var requested server.RequestedPass
	call(t, n, "POST /v1/storage/verify", "", header...).want(t, http.StatusAccepted).decode(t, &requested)
	return awaitStorage(t, n, "the pass", func(s server.StorageStatus) bool { return s.Verification.CompletedPass >= requested.Pass }, header...)
}

func confirmChange(t *testing.T, n *Node, change string) {
	t.Helper()
	call(t, n, "POST /v1/storage/confirm", fmt.Sprintf(`{"change":%q}`, change), jsonType).want(t, http.StatusNoContent)
}

func wantStoreMetric(t *testing.T, n *Node, sample string) {
	t.Helper()
	if !bytes.Contains(call(t, n, "GET /metrics", "").body, []byte("\nchronik_object_store_"+sample+"\n")) {
		t.Errorf("the metrics lack %s", sample)
	}
}

func flipBit(s *s3test.Server, key string) {
	data := s.Objects()[key]
	data[len(data)/3] ^= 1
	s.Set(key, data)
}

// archiveObjects rejects reads of objects until they are written again.
func archiveObjects(s *s3test.Server, keys ...string) {
	var written sync.Map
	s.Intercept(func(w http.ResponseWriter, r *http.Request, store http.Handler) {
		key := strings.TrimPrefix(r.URL.Path, "/"+s3test.Bucket+"/")
		if r.Method == http.MethodPut {
			written.Store(key, true)
		}
		if _, current := written.Load(key); r.Method == http.MethodGet && !current && slices.Contains(keys, key) {
			s3test.Fail(w, http.StatusForbidden, "InvalidObjectState", "")
		} else {
			store.ServeHTTP(w, r)
		}
	})
}

// damageObjects flips, truncates, deletes or archives each object with a chance of 1 in n.
func damageObjects(s *s3test.Server, rng *rand.Rand, n int, keys []string) {
	var archived []string
	for _, key := range keys {
		switch data := s.Objects()[key]; rng.IntN(4 * n) {
		case 0:
			flipBit(s, key)
		case 1:
			s.Set(key, data[:rng.IntN(len(data))])
		case 2:
			s.Set(key, nil)
		case 3:
			archived = append(archived, key)
		}
	}
	archiveObjects(s, archived...)
}

func TestVerificationRepairsEveryPoint(t *testing.T) {
	parallel(t)
	s := s3test.Start(t)
	n := StartCluster(t, 3, withStore(s.URL(""), 0, time.Hour)).Nodes[0]
	create(t, n, `{"name":"plain"}`)
	create(t, n, `{"name":"compacted","configs":{"cleanup.policy":"compact"}}`)
	create(t, n, `{"name":"tiered","configs":{"remote.storage.enable":"true"}}`)
	topics, values := []string{"plain", "compacted", "tiered"}, []string{"a", "b", "c", "d", "e"}
	var points []server.RestorePoint
	for _, value := range values {
		for _, topic := range topics {
			produce(t, n, topic+"?key="+value, value)
		}
		points = append(points, createPoint(t, n))
	}
	for seed := range uint64(6) {
		damageObjects(s, rand.New(rand.NewPCG(seed, 0)), 1+int(seed%3), objectKeys(s, "/logs/"))
		if st := verifyBackup(t, n); !st.OK || st.Verification.Repaired == 0 || !st.Verification.PointTime.Equal(st.Newest.Time) {
			t.Fatalf("seed %d: %s, %+v", seed, st.Error, st.Verification)
		}
		for _, p := range points {
			if _, err := backup.Verify(t.Context(), s.URL(""), backup.Options{At: p.Time}); err != nil {
				t.Fatalf("seed %d: %v", seed, err)
			}
		}
	}
	restored := restorePoint(t, s.URL(""), backup.Options{At: points[2].Time})
	for _, topic := range topics {
		wantRecords(t, restored, topic, 0, values[:3]...)
	}
}

// Nothing can be repaired here. A point must be marked exactly if its restore fails.
func TestVerificationAgreesWithRestores(t *testing.T) {
	parallel(t)
	s := s3test.Start(t)
	n := Start(t, withStore(s.URL(""), 0, time.Hour))
	var points []server.RestorePoint
	for _, topic := range []string{"a", "b", "c"} {
		for range 3 {
			produce(t, n, topic, "x")
			points = append(points, createPoint(t, n))
		}
		call(t, n, "DELETE /v1/topics/"+topic, "").want(t, http.StatusNoContent)
	}
	whole := s.Objects()
	keys := append(objectKeys(s, "/logs/"), objectKeys(s, "/point")...)
	for seed := range uint64(12) {
		damageObjects(s, rand.New(rand.NewPCG(seed, 0)), 10, keys)
		st := verifyBackup(t, n)
		newest, intact := time.Time{}, true
		for _, p := range points {
			var selected time.Time
			_, err := backup.Verify(t.Context(), s.URL(""), backup.Options{At: p.Time, Selected: func(_ string, at time.Time) { selected = at }})
			restores, marked := err == nil && selected.Equal(p.Time), false
			for _, d := range st.Verification.Damage {
				marked = marked || d.Points.Contains(p.Number)
			}
			if marked == restores {
				t.Fatalf("seed %d: point %d: %v, but %+v", seed, p.Number, err, st.Verification)
			} else if restores {
				newest = p.Time
			}
			intact = intact && restores
		}
		if st.OK != intact || !st.Verification.PointTime.Equal(newest) {
			t.Fatalf("seed %d: the newest intact point is %v: %q, %+v", seed, newest, st.Error, st.Verification)
		}
		for _, key := range keys {
			s.Set(key, whole[key])
		}
	}
}

// The log has only the end of the damaged object, so the next point needs a new chain.
func TestVerificationReplacesTheNewestPoint(t *testing.T) {
	parallel(t)
	s := s3test.Start(t)
	n := Start(t, withStore(s.URL(""), time.Hour, time.Hour), withVerification(shortest))
	createPoint(t, n)
	produce(t, n, "t", "trimmed")
	produce(t, n, "t", "kept")
	createPoint(t, n)
	call(t, n, "DELETE /v1/topics/t/partitions/0/records?before=1", "").want(t, http.StatusNoContent)
	damaged := createPoint(t, n)
	flipBit(s, objectKeys(s, "/logs/")[0])
	st := awaitStorage(t, n, "a verified replacement", func(s server.StorageStatus) bool { return s.Verification.PointTime.After(damaged.Time) })
	if want := fmt.Sprintf("offsets 0 to 1 of t/0 in restore points %d to %d", damaged.Number-1, damaged.Number); !strings.Contains(st.Error, want) {
		t.Errorf("got %q, want %q", st.Error, want)
	}
	wantRecords(t, restorePoint(t, s.URL(""), backup.Options{}), "t", 0, "kept")
	n.Restart()
	wantStoreMetric(t, n, "damaged 1")
	confirmChange(t, n, " Loss ")
	if st := verifyBackup(t, n); !st.OK {
		t.Error(st.Error)
	}
	wantProblem(t, call(t, n, "GET /v1/storage/points", ""), http.StatusOK, `"damage"`)
}

func TestVerificationReportsLostTieredRecords(t *testing.T) {
	parallel(t)
	s := s3test.Start(t)
	n, _ := backedUpTiered(t, withLastingPoints(s)...)
	key := objectKeys(s, "/logs/")[0]
	flipBit(s, key)
	if v := verifyBackup(t, n).Verification; len(v.Damage) != 1 || !v.Damage[0].Tiered || !v.PointTime.IsZero() {
		t.Fatalf("%+v", v)
	}
	confirmChange(t, n, "loss")
	if p := createPoint(t, n); p.Damage == "" || verifyBackup(t, n).OK {
		t.Errorf("a confirmation has hidden the damage: %+v", p)
	}
	flipBit(s, key)
	if st := verifyBackup(t, n); !st.OK || st.Newest.Damage != "" {
		t.Errorf("after the object was brought back: %+v", st)
	}
}

func TestVerificationCountsDamageBeyondItsList(t *testing.T) {
	parallel(t)
	s := s3test.Start(t)
	n := Start(t, NoSync(), withStore(s.URL(""), 0, time.Hour), WithConfig(func(c *config.Config) { c.ObjectStoreObjectBytes = 1 << 10 }))
	name := strings.Repeat("t", 249)
	create(t, n, `{"name":"`+name+`","partitions":100}`)
	for p := range 100 {
		produce(t, n, fmt.Sprint(name, "?partition=", p), strings.Repeat("x", 300)) // too large for a pack
	}
	createPoint(t, n)
	call(t, n, "DELETE /v1/topics/"+name, "").want(t, http.StatusNoContent)
	keys := objectKeys(s, "/logs/")
	for _, archived := range [][]string{keys, keys[90:], keys, nil} {
		archiveObjects(s, archived...)
		st := verifyBackup(t, n)
		if v := st.Verification; v.Damaged != len(archived) || len(v.Damage) != min(len(archived), 30) || !st.OK && v.Damage[0].Records.Topic != name {
			t.Fatalf("%d are archived: %+v", len(archived), v)
		}
		n.Restart()
	}

	createPoint(t, n)
	newest := createPoint(t, n)
	archiveObjects(s, keys...)
	verifyBackup(t, n)
	n.Restart()
	confirmChange(t, n, "loss")
	awaitStorage(t, n, "the intact point", func(s server.StorageStatus) bool { return s.OK && s.Verification.PointTime.Equal(newest.Time) })
	if list := call(t, n, "GET /v1/storage/points", "").body; bytes.Count(list, []byte(`"damage"`)) != 1 {
		t.Errorf("intact points were given up: %s", list)
	}
}

func TestPointThatIsReadableAgainIsReadWhole(t *testing.T) {
	parallel(t)
	s := s3test.Start(t)
	n := Start(t, withStore(s.URL(""), 0, time.Hour))
	produce(t, n, "t", "a")
	createPoint(t, n)
	flipBit(s, objectKeys(s, "/logs/")[0])
	var failed atomic.Bool
	s.Intercept(func(w http.ResponseWriter, r *http.Request, store http.Handler) {
		if strings.Contains(r.URL.Path, "/points/") && !failed.Swap(true) {
			s3test.Fail(w, http.StatusNotFound, "NoSuchKey", "")
		} else {
			store.ServeHTTP(w, r)
		}
	})
	if st := verifyBackup(t, n); !st.OK || st.Verification.Repaired != 1 {
		t.Errorf("%q, %+v", st.Error, st.Verification)
	}
}

// A lifecycle rule deletes the oldest objects, of which the log has only some. After a compaction, it has other batches.
func TestVerificationRepairsTheStartOfATrimmedLog(t *testing.T) {
	parallel(t)
	for _, compacts := range []bool{false, true} {
		s := s3test.Start(t)
		n := Start(t, withStore(s.URL(""), 0, time.Hour))
		produce(t, n, "t?key=a", "a")
		createPoint(t, n)
		var points []server.RestorePoint
		for _, key := range []string{"b", "c", "b"} {
			produce(t, n, "t?key="+key, key)
			createPoint(t, n) // before the trim, so that the chain continues
			call(t, n, "DELETE /v1/topics/t/partitions/0/records?before=1", "").want(t, http.StatusNoContent)
			points = append(points, createPoint(t, n))
		}
		if compacts {
			alterConfigs(t, n, "t", `"cleanup.policy":"compact","max.compaction.lag.ms":"1"`).want(t, http.StatusOK)
			wait.Until(t, "the compaction", func() bool {
				return n.Node().Maintain(t.Context()) == nil && len(read(t, n, "t", 0, "from=earliest").Records) == 2
			})
		}
		keys := objectKeys(s, "/logs/")
		for _, key := range keys[:3] {
			s.Set(key, nil)
		}
		if v := verifyBackup(t, n).Verification; (v.Repaired == 0) != compacts {
			t.Errorf("compacted: %v, but %+v", compacts, v)
		} else if !compacts {
			wantRecords(t, restorePoint(t, s.URL(""), backup.Options{At: points[1].Time}), "t", 0, "b", "c")
		}
	}
}

func TestRestartedLeaderAvoidsADamagedChain(t *testing.T) {
	parallel(t)
	s := s3test.Start(t)
	n := Start(t, withStore(s.URL(""), 0, time.Hour))
	produce(t, n, "t", "trimmed")
	produce(t, n, "t", "kept")
	createPoint(t, n)
	flipBit(s, objectKeys(s, "/logs/")[0])
	denyRequests(s, http.MethodPut)
	if st := verifyBackup(t, n); !strings.Contains(st.Error, "the repair failed") {
		t.Error(st.Error)
	}
	s.Intercept(nil)
	wantProblem(t, call(t, n, "POST /v1/storage/confirm", `{"change":"loss"}`, jsonType), http.StatusConflict, "may still have")
	call(t, n, "DELETE /v1/topics/t/partitions/0/records?before=1", "").want(t, http.StatusNoContent)
	n.Restart()
	createPoint(t, n)
	wantRecords(t, restorePoint(t, s.URL(""), backup.Options{}), "t", 0, "kept")
}

func TestCleanupHasTruncatedObjectsVerified(t *testing.T) {
	parallel(t)
	s := s3test.Start(t)
	n := Start(t, withStore(s.URL(""), 0, shortest))
	produce(t, n, "t", "a")
	createPoint(t, n)
	s.Set(objectKeys(s, "/logs/")[0], nil)
	awaitStorage(t, n, "the repair", func(s server.StorageStatus) bool { return s.OK && s.Verification.Repaired == 1 })
	s.Set(objectKeys(s, "/point-data/")[0], []byte{})
	awaitStorageError(t, n, "restore point 1: point-data/")
}

// countReads returns how often each object below a directory was downloaded whole since the last call.
func countReads(s *s3test.Server, dir string, fail func() bool) (take func() map[string]int) {
	var mu sync.Mutex
	reads := map[string]int{}
	s.Intercept(func(w http.ResponseWriter, r *http.Request, store http.Handler) {
		if r.Method == http.MethodGet && strings.Contains(r.URL.Path, dir) && r.Header.Get("Range") == "" {
			if fail() {
				s3test.Fail(w, http.StatusServiceUnavailable, "SlowDown", "")
				return
			}
			mu.Lock()
			reads[r.URL.Path]++
			mu.Unlock()
		}
		store.ServeHTTP(w, r)
	})
	return func() map[string]int {
		mu.Lock()
		defer mu.Unlock()
		defer clear(reads)
		return maps.Clone(reads)
	}
}

// There are more points than one scan holds. Each trim leaves an object that only older points need.
func TestVerificationReadsEachObjectOnce(t *testing.T) {
	parallel(t)
	s := s3test.Start(t)
	n := Start(t, NoSync(), withStore(s.URL(""), 0, time.Hour))
	const points = 140
	for i := range points {
		produce(t, n, "t", "x")
		call(t, n, fmt.Sprint("DELETE /v1/topics/t/partitions/0/records?before=", i/2), "").want(t, http.StatusNoContent)
		createPoint(t, n)
	}
	take := countReads(s, "/logs/", func() bool { return false })
	verifyBackup(t, n)
	if reads := slices.Collect(maps.Values(take())); len(reads) != points || slices.Max(reads) != 1 {
		t.Errorf("the objects were read %v times", reads)
	}

	// The next controller continues after the newest point, which has the later half.
	var started atomic.Int32
	countReads(s, "/logs/", func() bool { return started.Add(1) > points/2+1 })
	call(t, n, "POST /v1/storage/verify", "").want(t, http.StatusAccepted)
	wait.Until(t, "the older points", func() bool { return started.Load() > points/2+1 })
	n.Kill()
	take = countReads(s, "/logs/", func() bool { return false })
	n.o.cfg.RestorePointVerifyInterval = time.Hour
	n.Restart()
	awaitStorage(t, n, "the pass", func(s server.StorageStatus) bool { return s.Verification.CompletedPass == 2 })
	if reads := take(); len(reads) != points/2-1 {
		t.Errorf("%d objects were read after the restart", len(reads))
	}

	produce(t, n, "t", "x")
	p := createPoint(t, n)
	confirmChange(t, n, "loss") // it has no effect but to end the wait for the next step
	awaitStorage(t, n, "the new point", func(s server.StorageStatus) bool { return s.Verification.PointTime.Equal(p.Time) })
	if reads := take(); len(reads) != 1 {
		t.Errorf("a new point caused these reads: %v", reads)
	}
}

func TestStalledVerificationIsReported(t *testing.T) {
	parallel(t)
	var ahead atomic.Int64
	s := s3test.Start(t)
	n := Start(t, withStore(s.URL(""), 0, time.Hour), withVerification(shortest), WithClock(func() time.Time { return time.Now().Add(time.Duration(ahead.Load())) }))
	var stalled atomic.Bool
	countReads(s, "/logs/", func() bool { stalled.Store(true); return true })
	produce(t, n, "t", "a")
	createPoint(t, n)
	wait.Until(t, "the read", stalled.Load)
	ahead.Store(int64(2 * time.Minute))
	awaitStorageError(t, n, "has not been read back")
	wantStoreMetric(t, n, "damaged 0")
	s.Intercept(nil)
	awaitHealthyBackup(t, n)
}

func TestObjectThatAloneFailsIsDamaged(t *testing.T) {
	parallel(t)
	s := s3test.Start(t)
	n := Start(t, withStore(s.URL(""), 0, time.Hour))
	produce(t, n, "t", "a")
	createPoint(t, n)
	var written atomic.Bool
	s.Intercept(func(w http.ResponseWriter, r *http.Request, store http.Handler) {
		isLog := strings.Contains(r.URL.Path, "/logs/")
		written.CompareAndSwap(false, isLog && r.Method == http.MethodPut)
		if isLog && !written.Load() {
			s3test.Fail(w, http.StatusBadRequest, "KMS.DisabledException", "")
		} else {
			store.ServeHTTP(w, r)
		}
	})
	if st := verifyBackup(t, n); !st.OK || st.Verification.Repaired != 1 {
		t.Errorf("%q, %+v", st.Error, st.Verification)
	}
}

func TestDamageInAStoreThatRejectsOverwrites(t *testing.T) {
	parallel(t)
	s := s3test.Start(t)
	n := Start(t, withStore(s.URL(""), 0, time.Hour))
	produce(t, n, "t", "a")
	createPoint(t, n)
	key := objectKeys(s, "/logs/")[0]
	flipBit(s, key)
	s.Intercept(func(w http.ResponseWriter, r *http.Request, store http.Handler) {
		if r.Method == http.MethodPut && strings.HasSuffix(r.URL.Path, key) {
			s3test.Fail(w, http.StatusForbidden, "AccessDenied", "")
		} else {
			store.ServeHTTP(w, r)
		}
	})
	verifyBackup(t, n)
	createPoint(t, n)
	wantRecords(t, restorePoint(t, s.URL(""), backup.Options{}), "t", 0, "a")
}

// The index of a repaired object has only upper limits of the timestamps.
func TestTimeLookupsInARepairedObject(t *testing.T) {
	parallel(t)
	s := s3test.Start(t)
	n := Start(t, append(withLastingPoints(s), WithConfig(func(c *config.Config) { c.ObjectStoreObjectBytes = 4 << 20 }))...)
	create(t, n, `{"name":"t","configs":{"segment.bytes":"65536"}}`)
	const records = 60
	cl, first := tieredClient(t, n, kgo.ProducerBatchCompression(kgo.NoCompression())), time.Now().Add(-time.Second).UnixMilli()
	for i := range records {
		if err := cl.ProduceSync(t.Context(), &kgo.Record{Value: []byte(tieredValue(i)), Timestamp: time.UnixMilli(first + int64(i))}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	alterConfigs(t, n, "t", `"remote.storage.enable":"true"`).want(t, http.StatusOK)
	awaitTiered(t, n, "t", "the upload", func(v tieredView) bool { return v.RemoteEnd == records })
	flipBit(s, objectKeys(s, "/logs/")[0])
	if v := verifyBackup(t, n).Verification; v.Repaired != 1 {
		t.Fatalf("%+v", v)
	}
	alterConfigs(t, n, "t", `"local.retention.ms":"0"`).want(t, http.StatusOK)
	awaitEviction(t, n, "t")
	wantTiered(t, n, "t", numbers(0, records))
	for i := range int64(records) {
		if got := listOffset(t, cl, first+i); got.Offset != i {
			t.Fatalf("the time of offset %d leads to %+v", i, got)
		}
	}
}
