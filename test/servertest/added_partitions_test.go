package servertest

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server/backup"
	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/test/s3test"
	"github.com/chroniklog/chronik/test/wait"
)

// growTopic gives topic t so many partitions, and writes the value to each of them.
func growTopic(t *testing.T, n *Node, partitions int, value string) {
	t.Helper()
	call(t, n, "POST /v1/topics/t/partitions", fmt.Sprintf(`{"count":%d}`, partitions), jsonType).want(t, 200)
	for p := range partitions {
		put(t, n, p, value)
	}
}

// expectAll reads until the member has so many partitions and no more records.
func (w *worker) expectAll(n *Node, partitions int, want string) {
	w.t.Helper()
	got := map[int32][]string{}
	wait.Until(w.t, "the member has read its partitions", func() bool {
		page := w.done(n, 50*time.Millisecond)
		for p, values := range page.values() {
			got[p] = append(got[p], values...)
		}
		return len(page.Assignment) == partitions && len(page.Records) == 0
	})
	if fmt.Sprint(got) != want {
		w.t.Errorf("group %s has read %v, want %s", w.group, got, want)
	}
}

func TestGroupReadsAddedPartitionsFromTheirBeginning(t *testing.T) {
	parallel(t)
	n := Start(t, NoSync())
	fill(t, n, 1, 1)
	growTopic(t, n, 2, "old")
	var workers []*worker
	for name, from := range map[string]string{"present": "latest", "absent": "latest", "time": time.Now().Add(time.Hour).Format(time.RFC3339)} {
		w := newWorker(t, "from", from, "session_ms", 60_000)
		w.group = name
		w.expectAll(n, 2, "map[]")
		if name == "absent" {
			call(t, n, "DELETE /v1/groups/absent/members/"+w.member, "").want(t, 204)
			w.member = ""
		}
		workers = append(workers, w)
	}
	growTopic(t, n, 4, "new")
	for _, w := range workers {
		w.expectAll(n, 4, "map[0:[new] 1:[new] 2:[new] 3:[new]]")
	}
}

func TestRestoredGroupReadsAddedPartitions(t *testing.T) {
	parallel(t)
	store := "file://" + TempDir(t)
	n := Start(t, withStore(store, 0, time.Hour))
	fill(t, n, 1, 1)
	call(t, n, "PUT /v1/groups/g/offsets", `{"topic":"t","to":"latest"}`, jsonType).want(t, 200)
	growTopic(t, n, 3, "new")
	createPoint(t, n)
	restored := restorePoint(t, store, backup.Options{})
	call(t, n, "DELETE /v1/topics/t", "").want(t, 204)
	restoreTopic(t, n, "t", `{"groups":true}`)
	for _, n := range []*Node{restored, n} {
		newWorker(t, "from", "latest").expectAll(n, 3, "map[0:[new] 1:[new] 2:[new]]")
	}
}

func TestRestoredGroupReadsARecreatedTopic(t *testing.T) {
	parallel(t)
	store := "file://" + TempDir(t)
	n := Start(t, withStore(store, 0, time.Hour))
	fill(t, n, 1, 5)
	call(t, n, "PUT /v1/groups/g/offsets", `{"topic":"t","to":"latest"}`, jsonType).want(t, 200)
	call(t, n, "DELETE /v1/topics/t", "").want(t, 204)
	fill(t, n, 3, 2)
	call(t, n, "DELETE /v1/topics/t/partitions/1/records?before=1", "").want(t, 204)
	call(t, n, "PUT /v1/groups/g/offsets", `{"topic":"t","to":"latest","partitions":[2]}`, jsonType).want(t, 200)
	createPoint(t, n)
	for _, n := range []*Node{n, restorePoint(t, store, backup.Options{})} {
		newWorker(t, "from", "latest").expectAll(n, 3, "map[0:[0-0 0-1] 1:[1-1]]")
	}
}

func TestPollDuringATopicRestoreDoesNotStartItsGroup(t *testing.T) {
	parallel(t)
	s := s3test.Start(t)
	n := Start(t, withStore(s.URL(""), 0, time.Hour))
	fill(t, n, 1, 1)
	call(t, n, "PUT /v1/groups/g/offsets", `{"topic":"t","to":"latest"}`, jsonType).want(t, 200)
	growTopic(t, n, 3, "new")
	createPoint(t, n)
	await, resume, _ := holdDownload(t, s, "")
	startRestore(t, n, "copy", `{"source":"t","groups":true}`)
	await()
	w := newWorker(t, "topics", []string{"copy"}, "from", "latest", "session_ms", 60_000)
	w.member = client.NewMember()
	wait.Until(t, "a poll fails", func() bool { return w.try(n, 50*time.Millisecond, "").StatusCode == 503 })
	call(t, n, "DELETE /v1/groups/g/members/"+w.member, "").want(t, 204)
	resume()
	awaitRestore(t, n, "copy", "complete")
	w.member = ""
	w.expectAll(n, 3, "map[0:[new] 1:[new] 2:[new]]")
}

func TestGroupFromLatestSkipsOlderPartitionsThatAResetOmits(t *testing.T) {
	parallel(t)
	n := Start(t, NoSync())
	fill(t, n, 2, 1)
	growTopic(t, n, 4, "old")
	call(t, n, "PUT /v1/groups/g/offsets", `{"topic":"t","to":"earliest","partitions":[0]}`, jsonType).want(t, 200)
	newWorker(t, "from", "latest").expectAll(n, 4, "map[0:[0-0 old]]")
}

func TestLagCountsPartitionsWithoutACommit(t *testing.T) {
	parallel(t)
	n := Start(t, NoSync())
	fill(t, n, 3, 2)
	call(t, n, "PUT /v1/groups/g/offsets", `{"topic":"t","to":"latest","partitions":[0]}`, jsonType).want(t, 200)
	stuck := newWorker(t, "session_ms", 60_000)
	stuck.group = "stuck"
	stuck.seated(n, 3)
	if g := seeGroup(t, n); g.Lag != 4 || len(g.Partitions) != 3 {
		t.Errorf("the group without members: %+v", g)
	}
	var list struct{ Groups []struct{ Lag int64 } }
	call(t, n, "GET /v1/groups?lag=true", "").want(t, 200).decode(t, &list)
	if got := fmt.Sprint(list.Groups); got != "[{4} {6}]" {
		t.Errorf("the listed lags are %s", got)
	}
	metrics := string(call(t, n, "GET /metrics", "").want(t, 200).body)
	for name, lags := range map[string][]int{"g": {0, 2, 2}, "stuck": {2, 2, 2}} {
		for p, lag := range lags {
			if line := fmt.Sprintf("chronik_group_lag{group=%q,partition=\"%d\",topic=\"t\"} %d\n", name, p, lag); !strings.Contains(metrics, line) {
				t.Errorf("the metrics lack %s", line)
			}
		}
	}
}

func TestLagCountsATopicAfterItsConsumerLeft(t *testing.T) {
	parallel(t)
	n := Start(t, NoSync())
	expectLag := func(partitions, each int) {
		t.Helper()
		if g := seeGroup(t, n); int(g.Lag) != partitions*each {
			t.Errorf("got %+v, want a lag of %d", g, partitions*each)
		}
		line := fmt.Sprintf("chronik_group_lag{group=\"g\",partition=\"%d\",topic=\"t\"} %d\n", partitions-1, each)
		if !strings.Contains(string(call(t, n, "GET /metrics", "").want(t, 200).body), line) {
			t.Errorf("the metrics lack %s", line)
		}
	}
	fill(t, n, 2, 2)
	w := newWorker(t, "session_ms", 60_000)
	w.seated(n, 2)
	call(t, n, "DELETE /v1/groups/g/members/"+w.member, "").want(t, 204)
	expectLag(2, 2)
	call(t, n, "DELETE /v1/topics/t", "").want(t, 204)
	fill(t, n, 3, 1)
	expectLag(3, 1)
}
