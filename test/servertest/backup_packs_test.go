package servertest

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/backup"
	"github.com/chroniklog/chronik/server/config"
	"github.com/chroniklog/chronik/server/node"
	"github.com/chroniklog/chronik/test/s3test"
	"github.com/chroniklog/chronik/test/wait"
)

const evictedAtOnce = `"configs":{"remote.storage.enable":"true","retention.ms":"-1","local.retention.ms":"0","segment.bytes":"65536"}`

// writeEach writes one record to each partition.
func writeEach(t testing.TB, n *Node, topic string, partitions int, value string) {
	t.Helper()
	var lines strings.Builder
	for p := range partitions {
		fmt.Fprintf(&lines, `{"partition":%d,"key":"%.4s","value":%q}`+"\n", p, value, value)
	}
	a := call(t, n, "POST /v1/topics/"+topic+"/batches", lines.String(), "Content-Type: application/x-ndjson").want(t, http.StatusOK)
	if bytes.Count(a.body, []byte(`"offset"`)) != partitions {
		t.Fatalf("%s", a.body)
	}
}

// withMerges makes every cleanup merge.
func withMerges(s *s3test.Server) []Option {
	return []Option{
		NoSync(), withStore(s.URL(""), 0, shortest), WithConfig(func(c *config.Config) { c.RetentionCheckInterval = shortest }),
		WithTuning(node.Tuning{SweepsPerMerge: 1, Broker: server.Tuning{SnapshotInterval: shortest}}),
	}
}

// storeTraffic counts the requests to a store, and delays each.
type storeTraffic struct{ requests, downloaded, delay atomic.Int64 }

func countTraffic(s *s3test.Server) *storeTraffic {
	c := &storeTraffic{}
	s.Intercept(func(w http.ResponseWriter, r *http.Request, store http.Handler) {
		c.requests.Add(1)
		time.Sleep(time.Duration(c.delay.Load()))
		res := s3test.Record(store, r)
		c.downloaded.Add(int64(res.Body.Len()))
		maps.Copy(w.Header(), res.Header())
		w.WriteHeader(res.Code)
		_, _ = res.Body.WriteTo(w)
	})
	return c
}

func inBucket(s *s3test.Server, text string) bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(s.Objects())), func(data []byte) bool { return bytes.Contains(data, []byte(text)) })
}

func TestQuietPartitionsShareOnePack(t *testing.T) {
	parallel(t)
	s := s3test.Start(t)
	n := Start(t, NoSync(), withStore(s.URL(""), 0, time.Hour))
	topics := map[string]string{"plain": `"configs":{}`, "table": `"configs":{"cleanup.policy":"compact"}`, "tiered": evictedAtOnce}
	for name, configs := range topics {
		create(t, n, fmt.Sprintf(`{"name":%q,"partitions":5,%s}`, name, configs))
	}
	var points []server.RestorePoint
	for i := range 3 {
		for name := range topics {
			writeEach(t, n, name, 5, tieredValue(i))
		}
		points = append(points, createPoint(t, n))
		if len(objectKeys(s, "/packs/")) != i+1 || len(objectKeys(s, "/logs/")) > 0 {
			t.Fatalf("point %d: %v", i, objectKeys(s, ""))
		}
		awaitTiered(t, n, "tiered", "the remote range", func(v tieredView) bool { return v.RemoteEnd == v.End })
		n.Restart()
	}
	n.Kill()
	var stored struct{ Version int }
	text, err := gzip.NewReader(bytes.NewReader(s.Objects()[objectKeys(s, "/points/")[2]]))
	if err != nil || json.NewDecoder(text).Decode(&stored) != nil || stored.Version != 3 {
		t.Errorf("version %d, %v", stored.Version, err)
	}
	for _, copies := range []int64{1, 2} {
		traffic := countTraffic(s)
		restored := restorePoint(t, s.URL(""), backup.Options{At: points[1].Time, NoTempFile: copies == 2})
		for name := range topics {
			wantRecords(t, restored, name, 4, tieredValue(0), tieredValue(1))
		}
		if got := traffic.downloaded.Load(); got > copies*30*int64(len(tieredValue(0)))*11/10 {
			t.Errorf("%d bytes were downloaded", got)
		}
	}
}

func TestDamagedPackCostsOnlyItsDamagedMembers(t *testing.T) {
	parallel(t)
	s := s3test.Start(t)
	n := Start(t, NoSync(), withStore(s.URL(""), 0, time.Hour))
	create(t, n, `{"name":"t","partitions":4}`)
	for i := range 3 {
		writeEach(t, n, "t", 4, tieredValue(i))
		createPoint(t, n)
	}
	key := objectKeys(s, "/packs/")[1]
	intact := s.Objects()[key]
	flip := func(positions ...int) []byte {
		data := slices.Clone(intact)
		for _, p := range positions {
			data[p] ^= 1
		}
		return data
	}
	repaired := int64(0)
	for name, c := range map[string]struct {
		data []byte
		lost []int32
	}{
		"first index":  {flip(30), nil},
		"member":       {flip(len(intact) / 3), []int32{1}},
		"truncated":    {intact[:len(intact)*2/3], []int32{2, 3}},
		"both indexes": {flip(30, len(intact)-6), []int32{0, 1, 2, 3}},
		"missing":      {nil, []int32{0, 1, 2, 3}},
	} {
		for _, repair := range objectKeys(s, "/logs/") {
			s.Set(repair, nil)
		}
		s.Set(key, c.data)
		var lost []int32
		_, err := backup.Verify(t.Context(), s.URL(""), backup.Options{AllowGaps: true, Damaged: func(gaps []backup.Gap) {
			for _, g := range gaps {
				if lost = append(lost, g.Partition); g.Offsets.First != 1 || g.Offsets.Last != 1 {
					t.Errorf("%s: %v", name, g)
				}
			}
		}})
		if err != nil || !slices.Equal(lost, c.lost) {
			t.Errorf("%s: gaps in %v, %v", name, lost, err)
		}
		st := verifyBackup(t, n)
		repaired += int64(len(c.lost))
		if _, err := backup.Verify(t.Context(), s.URL(""), backup.Options{}); err != nil || !st.OK || st.Verification.Repaired != repaired {
			t.Fatalf("%s: %v, %+v", name, err, st.Verification)
		}
	}
}

func TestMergesKeepRecordsAndRemoveDeletedOnes(t *testing.T) {
	parallel(t)
	s := s3test.Start(t)
	n := Start(t, withMerges(s)...)
	create(t, n, `{"name":"t","partitions":4}`)
	create(t, n, `{"name":"deleted"}`)
	create(t, n, `{"name":"tiered",`+evictedAtOnce+`}`)
	produce(t, n, "deleted", "of a deleted topic")
	var values []string
	var numbers []int
	for i := range 70 {
		values, numbers = append(values, fmt.Sprintf("record %02d", i)), append(numbers, i)
		writeEach(t, n, "t", 4, values[i])
		fillTiered(t, n, "tiered", i, i+1)
		if createPoint(t, n); i%10 == 0 { // the reader keeps listings of packs that are then merged
			read(t, n, "tiered", 0, "offset=0&limit=1")
		}
	}
	wait.UntilState(t, "the merge", func() (bool, any) {
		merged := slices.DeleteFunc(objectKeys(s, "/logs/"), func(key string) bool { return !bytes.Contains(s.Objects()[key], []byte(values[63])) })
		return len(merged) == 4 && len(objectKeys(s, "/packs/")) < 20, objectKeys(s, "")
	})
	awaitEviction(t, n, "tiered")
	wantTiered(t, n, "tiered", numbers)
	wantRecords(t, restorePoint(t, s.URL(""), backup.Options{}), "t", 3, values...)

	call(t, n, "DELETE /v1/topics/deleted", "").want(t, http.StatusNoContent)
	for p := range int32(4) {
		if err := checked(t, n).Trim(t.Context(), "t", p, 5); err != nil {
			t.Fatal(err)
		}
	}
	createPoint(t, n)
	createPoint(t, n)
	wait.Until(t, "the removal", func() bool { return !inBucket(s, values[4]) && !inBucket(s, "of a deleted topic") })
	wantRecords(t, restorePoint(t, s.URL(""), backup.Options{}), "t", 3, values[5:]...)
	if st := verifyBackup(t, n); !st.OK || st.Verification.Repaired > 0 {
		t.Errorf("%+v, %+v", st, st.Verification)
	}
}

//test:race
func TestRestoreFollowsAMerge(t *testing.T) {
	parallel(t)
	s := s3test.Start(t)
	n := Start(t, withMerges(s)...)
	create(t, n, `{"name":"t"}`)
	createPoint(t, n)
	var merges, restoring atomic.Bool
	s.Intercept(func(w http.ResponseWriter, r *http.Request, store http.Handler) {
		if r.Method == http.MethodPut && strings.Contains(r.URL.Path, "/logs/") && r.ContentLength > 250 && !merges.Load() {
			s3test.Fail(w, http.StatusForbidden, "AccessDenied", "")
			return
		}
		// Unlike the node, the restore addresses the store by name.
		if strings.HasPrefix(r.Host, "localhost") && strings.Contains(r.URL.Path, "/0000000000000000019-") && !restoring.Swap(true) {
			merges.Store(true)
			wait.Until(t, "the merge", func() bool { return len(objectKeys(s, "/0000000000000000019-0000000000000000018-")) == 0 })
		}
		store.ServeHTTP(w, r)
	})
	var values []string
	for i := range 20 {
		values = append(values, fmt.Sprint(i))
		produce(t, n, "t", values[i])
		createPoint(t, n)
	}
	wait.Until(t, "the expiry of the points", func() bool { return len(objectKeys(s, "/point")) == 2 })
	awaitStorage(t, n, "the rejected merge", func(st server.StorageStatus) bool { return strings.Contains(st.Error, "merge small objects") })
	if keys := objectKeys(s, "/logs/"); len(keys) != len(values) {
		t.Fatalf("a failed merge has left %v", keys)
	}
	wantRecords(t, restorePoint(t, strings.Replace(s.URL(""), "127.0.0.1", "localhost", 1), backup.Options{}), "t", 0, values...)
	if !restoring.Load() {
		t.Error("no merge has interrupted the restore")
	}
}

func TestPacksDoNotPileUp(t *testing.T) {
	parallel(t)
	s := s3test.Start(t)
	n := Start(t, NoSync(), withStore(s.URL(""), 0, time.Hour))
	create(t, n, `{"name":"t","partitions":4}`)
	writeEach(t, n, "t", 4, "x")
	createPoint(t, n)
	key := objectKeys(s, "/packs/")[0]
	data := s.Objects()[key]
	for i := range 500 {
		s.Set(fmt.Sprint(key, i), data)
	}
	denyRequests(s, http.MethodDelete)
	for range 17 {
		writeEach(t, n, "t", 4, "x")
		createPoint(t, n)
	}
	if packs, separate := objectKeys(s, "/packs/v"), objectKeys(s, "/logs/"); len(packs) != 516 || len(separate) != 8 {
		t.Errorf("%d packs, and %v", len(packs), separate)
	}
}

// startWithPack returns a node whose only records are in one pack.
func startWithPack(t *testing.T, s *s3test.Server, options ...Option) (_ *Node, pack string) {
	n := Start(t, options...)
	create(t, n, `{"name":"t","partitions":4}`)
	writeEach(t, n, "t", 4, "packed")
	createPoint(t, n)
	return n, objectKeys(s, "/packs/")[0]
}

func TestBrieflyUnreadablePackIsNotDeleted(t *testing.T) {
	parallel(t)
	s := s3test.Start(t)
	_, pack := startWithPack(t, s, withMerges(s)...)
	var reads atomic.Int32
	s.Intercept(func(w http.ResponseWriter, r *http.Request, store http.Handler) {
		if r.Method == http.MethodGet && strings.HasSuffix(r.URL.Path, pack) && reads.Add(1)%2 == 1 {
			s3test.Fail(w, http.StatusNotFound, "NoSuchKey", "")
		} else {
			store.ServeHTTP(w, r)
		}
	})
	wait.Until(t, "several cleanups", func() bool { return reads.Load() > 6 || s.Objects()[pack] == nil })
	if s.Objects()[pack] == nil {
		t.Error("the pack was deleted")
	}
}

func TestDeniedPackIsReplaced(t *testing.T) {
	parallel(t)
	s := s3test.Start(t)
	n, pack := startWithPack(t, s, withMerges(s)...)
	s.Intercept(func(w http.ResponseWriter, r *http.Request, store http.Handler) {
		if r.Method == http.MethodGet && strings.HasSuffix(r.URL.Path, pack) {
			s3test.Fail(w, http.StatusForbidden, "AccessDenied", "")
		} else {
			store.ServeHTTP(w, r)
		}
	})
	n.Kill()
	if _, err := backup.Verify(t.Context(), s.URL(""), acceptingGaps(t, "")); err == nil && len(objectKeys(s, "/logs/")) == 0 {
		t.Error("the point counts as verified")
	}
	n.Restart()
	createPoint(t, n)
	wait.Until(t, "the deletion", func() bool { return s.Objects()[pack] == nil })
	wantRecords(t, restorePoint(t, s.URL(""), backup.Options{}), "t", 3, "packed")
}

func TestUndeletablePacksAreCopiedOnce(t *testing.T) {
	parallel(t)
	s := s3test.Start(t)
	_, pack := startWithPack(t, s, withMerges(s)...)
	var rejected atomic.Int32
	s.Intercept(func(w http.ResponseWriter, r *http.Request, store http.Handler) {
		if r.Method == http.MethodDelete && strings.Contains(r.URL.Path, "/packs/") && rejected.Add(1) <= 3*16 {
			s3test.Fail(w, http.StatusForbidden, "AccessDenied", "")
		} else {
			store.ServeHTTP(w, r)
		}
	})
	for i := range 15 {
		s.Set(fmt.Sprint(pack, i), s.Objects()[pack])
	}
	wait.UntilState(t, "the deletion", func() (bool, any) { return len(objectKeys(s, "/packs/")) == 1, objectKeys(s, "/packs/") })
}

func TestLateDeletionNeedsTheReplacement(t *testing.T) {
	parallel(t)
	s := s3test.Start(t)
	_, pack := startWithPack(t, s, withMerges(s)...)
	var rejected atomic.Int32
	s.Intercept(func(w http.ResponseWriter, r *http.Request, store http.Handler) {
		if r.Method != http.MethodDelete || !strings.Contains(r.URL.Path, "/packs/") || rejected.Add(1) > 16 {
			store.ServeHTTP(w, r)
			return
		}
		for _, merged := range objectKeys(s, "/packs/v1_0000000001") {
			s.Set(merged, nil)
		}
		s3test.Fail(w, http.StatusForbidden, "AccessDenied", "")
	})
	for i := range 15 {
		s.Set(fmt.Sprint(pack, i), s.Objects()[pack])
	}
	wait.Until(t, "the deletion", func() bool { return len(objectKeys(s, "/packs/v1_0000000000")) == 0 })
	if keys := objectKeys(s, "/packs/"); len(keys) != 1 {
		t.Error(keys)
	}
}

func TestPackWithDeletedRecordsIsReported(t *testing.T) {
	parallel(t)
	s := s3test.Start(t)
	n, pack := startWithPack(t, s, withMerges(s)...)
	whole := fmt.Sprint("bytes=0-", len(s.Objects()[pack])-1)
	s.Intercept(func(w http.ResponseWriter, r *http.Request, store http.Handler) {
		if r.Header.Get("Range") == whole && strings.HasSuffix(r.URL.Path, pack) {
			s3test.Fail(w, http.StatusForbidden, "AccessDenied", "")
		} else {
			store.ServeHTTP(w, r)
		}
	})
	call(t, n, "DELETE /v1/topics/t", "").want(t, http.StatusNoContent)
	createPoint(t, n)
	createPoint(t, n)
	awaitStorage(t, n, "the report", func(st server.StorageStatus) bool { return strings.Contains(st.Error, "deleted records may remain") })
	s.Intercept(nil)
	awaitStorage(t, n, "the deletion", func(st server.StorageStatus) bool { return st.OK && s.Objects()[pack] == nil })
}

func TestStopInterruptsAMerge(t *testing.T) {
	parallel(t)
	s := s3test.Start(t)
	n, pack := startWithPack(t, s, append(withMerges(s), withStore(s.URL(""), time.Hour, shortest))...)
	var merging atomic.Bool
	data := s.Objects()[pack]
	s.Intercept(func(w http.ResponseWriter, r *http.Request, store http.Handler) {
		if r.Header.Get("Range") == fmt.Sprint("bytes=0-", len(data)-1) && strings.HasSuffix(r.URL.Path, pack) {
			merging.Store(true)
			<-r.Context().Done()
			return
		}
		store.ServeHTTP(w, r)
	})
	for i := range 14 {
		s.Set(fmt.Sprint(pack, i), data)
	}
	writeEach(t, n, "t", 4, "sixteenth")
	createPoint(t, n)
	wait.Until(t, "the merge", merging.Load)
	produce(t, n, "t?partition=0", "last")
	n.stop()
	wantRecords(t, restorePoint(t, s.URL(""), backup.Options{}), "t", 0, "packed", "sixteenth", "last")
}
