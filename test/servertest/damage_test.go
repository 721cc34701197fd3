package servertest

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/backup"
	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/test/s3test"
	"github.com/chroniklog/chronik/test/wait"
)

// changeSegments calls change with the bytes of a stopped node's segments, from each of the texts on.
func changeSegments(t *testing.T, n *Node, change func(from []byte), texts ...string) {
	t.Helper()
	found := 0
	err := filepath.WalkDir(filepath.Join(n.o.cfg.DataDir, "logs", "logs"), func(name string, _ fs.DirEntry, err error) error {
		if err != nil || filepath.Ext(name) != ".seg" {
			return err
		}
		data, err := os.ReadFile(name)
		for _, text := range texts {
			if at := bytes.Index(data, []byte(text)); at >= 0 {
				change(data[at:])
				found++
			}
		}
		return errors.Join(err, os.WriteFile(name, data, 0o600))
	})
	if err != nil || found != len(texts) {
		t.Fatalf("found %d of %q: %v", found, texts, err)
	}
}

func flipFirstBit(from []byte) { from[0] ^= 1 }

// restartDamaged flips a bit in each of the values.
func restartDamaged(t *testing.T, n *Node, values ...string) {
	t.Helper()
	(&Cluster{t: t}).Stop(n)
	changeSegments(t, n, flipFirstBit, values...)
	if err := n.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
}

// recoverDamage returns the lost and the aborted ranges.
func recoverDamage(t *testing.T, n *Node, o client.RecoveryOptions) string {
	t.Helper()
	r, err := checked(t, n).Recover(t.Context(), o)
	if err != nil || r.StillDamaged > 0 {
		t.Fatalf("%+v, %v", r, err)
	}
	var list []string
	for _, d := range r.Damage {
		list = append(list, fmt.Sprint(d.Topic, d.Lost, d.Aborted))
	}
	return strings.Join(list, " ")
}

// pagesOf returns the values and the missed ranges of a topic, in the order of their pages.
func pagesOf(t *testing.T, n *Node, topic, query string) string {
	t.Helper()
	var all []string
	for cursor := ""; ; {
		var page struct {
			Records []struct{ Value string }
			Missed  []client.Missed
			Cursor  string
		}
		call(t, n, "GET /v1/topics/"+topic+"/records?limit=1"+query+cursor, "").want(t, http.StatusOK).decode(t, &page)
		for _, m := range page.Missed {
			all = append(all, fmt.Sprintf("[%d-%d]", m.Offset, m.LogStartOffset-1))
		}
		if len(page.Records) == 0 {
			return strings.Join(all, " ")
		}
		all, cursor = append(all, page.Records[0].Value), "&cursor="+page.Cursor
	}
}

func wantEqual(t *testing.T, what, got, want string) {
	t.Helper()
	if got != want {
		t.Errorf("%s: got %q, want %q", what, got, want)
	}
}

func TestDamageOnASingleNode(t *testing.T) {
	parallel(t)
	n := Start(t)
	for _, value := range []string{"first", "second", "third"} {
		produce(t, n, "orders", value)
	}
	restartDamaged(t, n, "second")

	produce(t, n, "orders", "fourth") // the damage is newer than any snapshot
	wantEqual(t, "before the damage", read(t, n, "orders", 0, "offset=0&limit=1").values(), "first")
	wantEqual(t, "after the damage", read(t, n, "orders", 0, "offset=2").values(), "third fourth")
	wantEqual(t, "at the damage", call(t, n, "GET /v1/topics/orders/partitions/0/records?offset=1", "").code(t), "corrupt_log")
	n.Restart()
	wait.Until(t, "the status names the damage without another read", func() bool {
		s, _ := checked(t, n).Cluster(t.Context())
		return fmt.Sprint(s.DamagedRanges, s.Damage) == "1 [{1 orders 0 {1 1} false}]"
	})
	if metrics := string(call(t, n, "GET /metrics", "").body); !strings.Contains(metrics, `chronik_damaged_offsets{offsets="1 to 1",partition="0",topic="orders"} 1`) {
		t.Error("no metric names the damage")
	}

	o := backupOptions()
	_, err := backup.Take(t.Context(), checked(t, n), t.TempDir(), o)
	wantFailure(t, err, "--allow-gaps")
	o.AllowGaps = true
	dir := t.TempDir()
	m, err := backup.Take(t.Context(), checked(t, n), dir, o)
	if err != nil {
		t.Fatal(err)
	}
	const gap = "orders/0: the records at offsets 1 to 1, which were lost to damage"
	wantEqual(t, "the backup's gaps", strings.Join(m.Skipped, "\n"), gap)
	restored := Start(t)
	if _, err := backup.Restore(t.Context(), checked(t, restored), dir, backupOptions()); err != nil {
		t.Fatal(err)
	}
	wantEqual(t, "restored", pagesOf(t, restored, "orders", ""), "first [1-1] third fourth")

	wantEqual(t, "dry run", recoverDamage(t, n, client.RecoveryOptions{DryRun: true}), "orders[{1 1}] []")
	wantEqual(t, "recovery", recoverDamage(t, n, client.RecoveryOptions{AcceptDataLoss: true}), "orders[{1 1}] []")
	wantEqual(t, "second recovery", recoverDamage(t, n, client.RecoveryOptions{AcceptDataLoss: true}), "")
	n.Restart()
	wantEqual(t, "pages", pagesOf(t, n, "orders", ""), "first [1-1] third fourth")
	if kept, _ := filepath.Glob(n.o.cfg.DataDir + "/logs/quarantine/*.damaged"); len(kept) != 1 {
		t.Errorf("the damaged bytes are in %v", kept)
	}
	m, err = backup.Take(t.Context(), checked(t, n), t.TempDir(), backupOptions())
	if err != nil || strings.Join(m.Skipped, "\n") != gap {
		t.Errorf("a later backup: %+v, %v", m, err)
	}

	call(t, n, "PUT /v1/queues/workers", `{"topics":["orders"],"from":"earliest"}`, jsonType).want(t, http.StatusCreated)
	var jobs struct{ Records []struct{ Offset int } }
	call(t, n, "POST /v1/queues/workers/receive", `{"wait_ms":10000,"limit":10}`, jsonType).decode(t, &jobs)
	wantEqual(t, "jobs", fmt.Sprint(jobs.Records), "[{0} {2} {3}]")
	if status := string(call(t, n, "GET /v1/queues/workers", "").body); !strings.Contains(status, `"expired":1`) || !strings.Contains(status, "lost to damage") {
		t.Errorf("the queue does not report the lost job: %s", status)
	}
}

func TestKeyWhoseNewestRecordIsLost(t *testing.T) {
	parallel(t)
	n := Start(t)
	create(t, n, `{"name":"settings","configs":{"cleanup.policy":"compact"}}`)
	key := func(method, key, value string) answer {
		return call(t, n, method+" /v1/topics/settings/keys/"+key, value)
	}
	for _, write := range [][2]string{{"older", "a"}, {"changed", "stale"}, {"changed", "newest"}, {"added", "only"}, {"newer", "b"}} {
		key("PUT", write[0], write[1])
	}
	restartDamaged(t, n, "newest", "only")
	wantEqual(t, "before the recovery", key("GET", "changed", "").code(t), "corrupt_log")
	wantEqual(t, "recovery", recoverDamage(t, n, client.RecoveryOptions{AcceptDataLoss: true}), "settings[{2 2} {3 3}] []")

	wantEqual(t, "an overwritten key", key("GET", "changed", "").code(t), "record_lost")
	wantEqual(t, "a new key", key("GET", "added", "").code(t), "record_lost")
	for name, want := range map[string]int{"older": 2, "unknown": 2, "newer": 0} {
		if got := key("GET", name, "").Header["Log-Missed"]; len(got) != want {
			t.Errorf("the key %s has the notices %q, want %d", name, got, want)
		}
	}
	var notices []string
	app := client.NewApp(checked(t, n), client.AppOptions{OnError: func(err error) { notices = append(notices, err.Error()) }})
	for range 2 {
		if _, err := app.Topic("settings").Key("older").Get(t.Context()); err != nil {
			t.Error(err)
		}
	}
	if len(notices) != 2 || !strings.Contains(notices[0], "outdated values: offsets 2 to 2 of settings/0") {
		t.Errorf("the Go client reports %q", notices)
	}
	wantEqual(t, "the key's stream", pagesOf(t, n, "settings", "&key=changed"), "stale [2-3]")
	key("PUT", "changed", "again")
	wantEqual(t, "written again", string(key("GET", "changed", "").want(t, http.StatusOK).body), "again")
}

func TestTransactionWhoseMarkerIsLost(t *testing.T) {
	parallel(t)
	n := Start(t)
	produce(t, n, "orders", "before")
	call(t, n, "POST /v1/transactions", `{"id":"a","produce":[{"topic":"orders","value":"undecided"}]}`, jsonType).want(t, http.StatusOK)
	wait.Until(t, "the marker is written", func() bool { return read(t, n, "orders", 0, "offset=0").values() == "before undecided" })
	produce(t, n, "orders", "after")
	(&Cluster{t: t}).Stop(n)
	changeSegments(t, n, func(from []byte) { clear(from[:20]) }, "chronik-txn")
	if err := n.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	wantEqual(t, "before the recovery", call(t, n, "GET /v1/topics/orders/records", "").code(t), "corrupt_log")
	wantEqual(t, "a write", call(t, n, "POST /v1/topics/orders/records", "x").code(t), "corrupt_log")
	wantEqual(t, "recovery", recoverDamage(t, n, client.RecoveryOptions{AcceptDataLoss: true}), "orders[{2 2}] [{1 1}]")
	wantEqual(t, "pages", pagesOf(t, n, "orders", ""), "before [1-2] after")
}

func TestReplicasRepairEachOther(t *testing.T) {
	parallel(t)
	c := stoppedReplicas(t)
	for i, values := range [][]string{{"first", "second"}, {"second", "third"}, {"third", "first"}} {
		changeSegments(t, c.Nodes[i], flipFirstBit, values...)
	}
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	wantEqual(t, "pages", pagesOf(t, c.Nodes[0], "t", ""), "first second third fourth")
	wait.Until(t, "every replica is intact", func() bool {
		for _, n := range c.Nodes {
			if strings.Contains(string(call(t, n, "GET /metrics", "").body), "\nchronik_store_corrupt_total 0") || len(n.Broker.Integrity().Damage) > 0 {
				return false
			}
		}
		return true
	})
	c.Stop(c.Nodes...)
	for _, n := range c.Nodes {
		changeSegments(t, n, func([]byte) {}, "first", "second", "third", "fourth")
	}
}

func TestRepairFromTheContinuousBackup(t *testing.T) {
	parallel(t)
	n := Start(t, withStore(s3test.Start(t).URL(""), time.Hour, 24*time.Hour))
	for _, value := range []string{"first", "second", "third"} {
		produce(t, n, "orders", value)
	}
	createPoint(t, n)
	restartDamaged(t, n, "second")
	wantEqual(t, "pages", pagesOf(t, n, "orders", ""), "first second third")
}

func TestLostQueueStateRepeatsJobs(t *testing.T) {
	parallel(t)
	n := Start(t)
	const total = 520 // the last jobs are in another page of the state than the first job
	call(t, n, "POST /v1/topics/jobs/batches", `{"records":[`+strings.Repeat(`{"value":"a"},`, total-1)+`{"value":"a"}]}`, jsonType)
	call(t, n, "PUT /v1/queues/workers", `{"topics":["jobs"],"from":"earliest","backoff_ms":[3600000]}`, jsonType).want(t, http.StatusCreated)
	receive := func(n *Node, limit int) (receipts []string) {
		var jobs struct{ Records []struct{ Receipt string } }
		call(t, n, "POST /v1/queues/workers/receive", fmt.Sprintf(`{"wait_ms":5000,"limit":%d}`, limit), jsonType).want(t, http.StatusOK).decode(t, &jobs)
		for _, job := range jobs.Records {
			receipts = append(receipts, `"`+job.Receipt+`"`)
		}
		return receipts
	}
	ack := func(receipts []string, more string) {
		call(t, n, "POST /v1/queues/workers/ack", `{"accept":[`+strings.Join(receipts, ",")+`]`+more+`}`, jsonType).want(t, http.StatusOK)
	}
	first := receive(n, total-1)
	ack(first[1:], `,"release":[{"receipt":`+first[0]+`,"reason":"unfinished"}]`)
	ack(receive(n, 1), "")
	restartDamaged(t, n, "unfinished")

	o, dir, restored := backupOptions(), t.TempDir(), Start(t)
	o.AllowGaps = true
	if _, err := backup.Take(t.Context(), checked(t, n), dir, o); err != nil {
		t.Fatal(err)
	}
	if _, err := backup.Restore(t.Context(), checked(t, restored), dir, backupOptions()); err != nil {
		t.Fatal(err)
	}
	wantEqual(t, "jobs after a restore", fmt.Sprint(len(receive(restored, total))), fmt.Sprint(total))

	recoverDamage(t, n, client.RecoveryOptions{AcceptDataLoss: true})
	again := receive(n, total)
	wantEqual(t, "jobs after the recovery", fmt.Sprint(len(again)), fmt.Sprint(total))
	if status := string(call(t, n, "GET /v1/queues/workers", "").body); !strings.Contains(status, "lost to damage") {
		t.Errorf("the queue does not say why it repeats jobs: %s", status)
	}
	ack(again[:total-1], "")
	n.Restart()
	call(t, n, "POST /v1/topics/jobs/records", "new").want(t, http.StatusCreated)
	if left := receive(n, total); len(left) == 0 || len(left) > 2 { // the last job may still be locked
		t.Errorf("%d jobs after a restart", len(left))
	}
}

// clearBatchHeader destroys the header of the batch that follows a value.
func clearBatchHeader(from []byte) { clear(from[:40]) }

func TestDamageWithoutAHeader(t *testing.T) {
	parallel(t)
	n := Start(t)
	for _, value := range []string{"first", "second", "third", "fourth"} {
		produce(t, n, "orders", value)
	}
	(&Cluster{t: t}).Stop(n)
	changeSegments(t, n, clearBatchHeader, "second")
	if err := n.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	produce(t, n, "orders", "fifth")
	wantEqual(t, "after the damage", read(t, n, "orders", 0, "offset=3").values(), "fourth fifth")
	o := backupOptions()
	o.AllowGaps = true
	m, err := backup.Take(t.Context(), checked(t, n), t.TempDir(), o)
	if err != nil {
		t.Fatal(err)
	}
	wantEqual(t, "the backup's gaps", strings.Join(m.Skipped, "\n"), "orders/0: the records at offsets 1 to 2, which were lost to damage")
}

// stoppedReplicas returns three stopped nodes that have four records of the topic t.
func stoppedReplicas(t *testing.T) *Cluster {
	t.Helper()
	c := StartCluster(t, 3)
	if _, err := c.Nodes[0].Broker.CreateTopic(t.Context(), server.TopicSpec{Name: "t", Assignment: [][]server.NodeID{{1, 2, 3}}}); err != nil {
		t.Fatal(err)
	}
	for _, value := range []string{"first", "second", "third", "fourth"} {
		produce(t, c.Nodes[0], "t", value)
	}
	c.Stop(c.Nodes...)
	return c
}

func TestDamagedLeaderIsNotOffline(t *testing.T) {
	parallel(t)
	c := stoppedReplicas(t)
	for _, n := range c.Nodes {
		changeSegments(t, n, clearBatchHeader, "second")
	}
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	wait.Until(t, "the leader gives the repair up", func() bool {
		return strings.Contains(string(call(t, c.Nodes[0], "GET /v1/topics/t/records", "").body), "corrupt_log")
	})
	for _, n := range c.Nodes {
		r, err := checked(t, n).Recover(t.Context(), client.RecoveryOptions{DryRun: true})
		if err != nil || r.Offline > 0 {
			t.Errorf("%+v, %v", r, err)
		}
	}
}
