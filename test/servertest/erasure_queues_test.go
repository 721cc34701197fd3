package servertest

import (
	"bytes"
	"context"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/backup"
	"github.com/chroniklog/chronik/server/node"
	"github.com/chroniklog/chronik/test/wait"
)

// requestErasure erases a key, given as TOPIC/records?key=KEY, and returns the path of its progress.
func requestErasure(t *testing.T, n *Node, target string, header ...string) string {
	t.Helper()
	return call(t, n, "DELETE /v1/topics/"+target, "", header...).want(t, http.StatusAccepted).Header.Get("Location")
}

// awaitProgress waits until the progress of an erasure contains a text.
func awaitProgress(t *testing.T, n *Node, path, text string, header ...string) {
	t.Helper()
	wait.UntilState(t, "a progress with "+text, func() (bool, any) {
		body := string(call(t, n, "GET "+path, "", header...).body)
		return strings.Contains(body, text), body
	})
}

const erasureDone = `"state":"done"`

// filesWithText searches every file of the nodes.
func filesWithText(text string, nodes ...*Node) (found []string) {
	for _, n := range nodes {
		_ = filepath.WalkDir(n.o.cfg.DataDir, func(path string, _ fs.DirEntry, _ error) error {
			if b, _ := os.ReadFile(path); bytes.Contains(b, []byte(text)) { // Directories and deleted files have no text.
				found = append(found, path)
			}
			return nil
		})
	}
	return found
}

func awaitCounts(t *testing.T, n *Node, queue, want string, header ...string) {
	t.Helper()
	wait.UntilState(t, "the counts "+want, func() (bool, any) {
		var q struct{ Waiting, Locked, Delayed, Dead, Expired int }
		call(t, n, "GET /v1/queues/"+queue, "", header...).want(t, http.StatusOK).decode(t, &q)
		got := fmt.Sprintf("%+v", q)
		return got == want, got
	})
}

const noJobs = "{Waiting:0 Locked:0 Delayed:0 Dead:0 Expired:0}"

// skipFirstPurge keeps the records of later erasures in the log, because a replica purges only twice a day.
func skipFirstPurge(t *testing.T, n *Node, topic string) {
	t.Helper()
	produce(t, n, topic+"?key=first", "first")
	awaitProgress(t, n, requestErasure(t, n, topic+"/records?key=first"), erasureDone)
}

func TestErasureRemovesJobsFromEveryFile(t *testing.T) {
	parallel(t)
	c, standby := StartCluster(t, 3, withMirrors(t), NoSync()), Start(t, withMirrors(t), NoSync())
	n, all := c.Nodes[0], append([]*Node{standby}, c.Nodes...)
	create(t, n, `{"name":"jobs","partitions":1,"replication_factor":3}`)
	call(t, n, "PUT /v1/queues/work", `{"topics":["jobs"],"lock_ms":600000,"backoff_ms":[3600000],"dead_letter_topic":"dead"}`, jsonType).want(t, http.StatusCreated)
	createMirror(t, standby, standbySettings(false, c.Nodes...))
	for _, value := range []string{"SECRET-dead", "SECRET-retried", "SECRET-locked", "SECRET-redriven"} {
		produce(t, n, "jobs?key=ada", value)
	}
	produce(t, n, "jobs?key=bob", "kept-dead")
	jobs := storedReceive(t, n, 5)
	const failure = `{"receipt":%q,"reason":"SECRET-reason","traceback":"SECRET-traceback"}`
	storedAck(t, n, `{"release":[`+failure+`],"reject":[`+failure+`,`+failure+`,{"receipt":%q,"reason":"kept-reason"}]}`,
		jobs["SECRET-retried"].Receipt, jobs["SECRET-dead"].Receipt, jobs["SECRET-redriven"].Receipt, jobs["kept-dead"].Receipt)
	call(t, n, "POST "+workJobs+"0/3/resend", "").want(t, http.StatusOK)
	acceptJobs(t, n, storedReceive(t, n, 1))
	produce(t, n, "jobs?key=ada&delay=1h", "SECRET-delayed")
	produce(t, n, "jobs?key=ada", "SECRET-ready")
	awaitStandby(t, standby)
	wait.Until(t, "the traceback in all nodes", func() bool {
		return !slices.ContainsFunc(all, func(n *Node) bool { return filesWithText("SECRET-traceback", n) == nil })
	})

	progress := requestErasure(t, c.Nodes[1], "jobs/records?key=ada&purge=true")
	wantJobs(t, n, map[string]string{"0/0": "canceled 1", "0/1": "canceled 1", "0/4": "dead 1 kept-reason"})
	renewal := call(t, n, "POST /v1/queues/work/ack", fmt.Sprintf(`{"reject":[`+failure+`]}`, jobs["SECRET-locked"].Receipt), jsonType)
	if !strings.Contains(string(renewal.body), "lock_expired") {
		t.Errorf("a worker still has its job: %s", renewal.body)
	}
	produce(t, n, "jobs?key=ada", "new-life")
	storedAck(t, n, `{"reject":[{"receipt":%q}]}`, wantJobValues(t, n, "new-life")["new-life"].Receipt)
	awaitProgress(t, c.Nodes[2], progress, erasureDone)
	if files := filesWithText("SECRET", all...); files != nil {
		t.Errorf("the erasure is done, but these files have its data: %q", files)
	}
	awaitCounts(t, n, "work", "{Waiting:0 Locked:0 Delayed:0 Dead:2 Expired:0}")
	wantValues(t, n, "dead", "kept-dead", "new-life")

	// The state and the standby's copy of it are intact.
	c.Nodes[partitions(t, n, "jobs")[0].Leader-1].Restart()
	wantJobs(t, n, map[string]string{"0/0": "canceled 1", "0/4": "dead 1 kept-reason"})
	awaitProgress(t, n, progress, erasureDone)
	promoteStandby(t, standby, false)
	wantJobs(t, standby, map[string]string{"0/0": "canceled 1", "0/4": "dead 1 kept-reason"})
	wantValues(t, standby, "dead", "kept-dead", "new-life")
	storedRestore(t, storedBackupOf(t, standby), Start(t, NoSync()))
}

func storedBackupOf(t *testing.T, n *Node) string {
	t.Helper()
	dir := t.TempDir() + "/backup"
	if _, err := backup.Take(t.Context(), checked(t, n), dir, backupOptions()); err != nil {
		t.Fatal(err)
	}
	return dir
}

// The log still has the records here, so only the queue keeps them from their workers.
func TestErasedJobsAreNeverDelivered(t *testing.T) {
	parallel(t)
	n := Start(t, NoSync(), WithTuning(node.Tuning{QueueMemoryBytes: 1}))
	create(t, n, `{"name":"t","partitions":1}`)
	skipFirstPurge(t, n, "t")
	call(t, n, "PUT /v1/queues/work", `{"topics":["t"],"order_by_key":true}`, jsonType).want(t, http.StatusCreated)
	call(t, n, "PUT /v1/queues/filtered", `{"topics":["t"],"where":"key == 'ada'"}`, jsonType).want(t, http.StatusCreated)
	done := produce(t, n, "t?key=ada", "done")
	acceptJobs(t, n, wantJobValues(t, n, "done"))
	lines := func(query string) {
		call(t, n, "POST /v1/topics/t/batches?key=ada"+query, strings.Repeat("erased\n", 3000), sendsText).want(t, http.StatusOK)
	}
	lines("&delay=1h")
	awaitCounts(t, n, "work", "{Waiting:0 Locked:0 Delayed:3000 Dead:0 Expired:0}")
	lines("")
	call(t, n, "POST /v1/topics/t/batches", `{"records":[{"key":"ada","value":"erased"},{"key":"bob","value":"other"}]}`, jsonType).want(t, http.StatusOK)
	requestErasure(t, n, "t/records?key=ada")
	produce(t, n, "t?key=ada", "new")

	acceptJobs(t, n, wantJobValues(t, n, "new", "other"))
	awaitCounts(t, n, "work", noJobs)
	call(t, n, fmt.Sprintf("POST /v1/queues/work/jobs/t/0/%d/resend", done.Offset), "").want(t, http.StatusNotFound)
	awaitCounts(t, n, "filtered", "{Waiting:1 Locked:0 Delayed:0 Dead:0 Expired:0}")

	call(t, n, "PUT /v1/queues/later", `{"topics":["t"]}`, jsonType).want(t, http.StatusCreated)
	consumer := kafkaClient(t, []*Node{n}, kgo.ShareGroup("later"), kgo.ConsumeTopics("t"), kgo.FetchMaxWait(20*time.Millisecond))
	var got []string
	wait.Until(t, "the share consumer's records", func() bool {
		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		defer cancel()
		consumer.PollFetches(ctx).EachRecord(func(r *kgo.Record) { got = append(got, string(r.Value)) })
		return len(got) >= 2
	})
	if !slices.Equal(got, []string{"other", "new"}) {
		t.Errorf("a later share group gets %.10q", got[:min(len(got), 5)])
	}
	if !slices.Contains(values(t, n, "t", 0, ""), "erased") {
		t.Error("the log was purged, so the test proves nothing")
	}
}

func TestErasureRemovesWebhookAttempts(t *testing.T) {
	parallel(t)
	e := newPushEndpoint(t).listen()
	n := Start(t, pushAllow(e.addr), NoSync())
	create(t, n, `{"name":"t","partitions":1}`)
	pushCreate(t, n, e, `"backoff_ms":[3600000],`, "")
	e.handle(func(w http.ResponseWriter, _ *http.Request, body string) {
		if strings.HasPrefix(body, "SECRET") {
			w.WriteHeader(http.StatusUnprocessableEntity)
		}
		_, _ = fmt.Fprint(w, "got ", body)
	})
	produce(t, n, "t?key=bob", "kept")
	produce(t, n, "t?key=ada", "SECRET")
	awaitAttempts(t, n, 2)
	awaitProgress(t, n, requestErasure(t, n, "t/records?key=ada&purge=true"), erasureDone)
	if files := filesWithText("SECRET", n); files != nil {
		t.Errorf("the erasure is done, but these files have its data: %q", files)
	}
	awaitCounts(t, n, "q", noJobs)
	n.Restart()
	if all := attemptsOf(t, n, allAttempts); len(all) != 1 || all[0].Response != "got kept" {
		t.Errorf("the history has %+v", all)
	}
}

// Write on a topic lets a user choose it for dead letters, which must not let that user erase its keys.
func TestDeadLettersEraseOtherRecordsOnlyWithPermission(t *testing.T) {
	parallel(t)
	n := Start(t, WithSecret(t), WithEnforced(), NoSync())
	admin, alice := "Authorization: "+n.Administrator(), "Authorization: "+n.Login("alice")
	grant := func(op auth.Operation, kind auth.ResourceType, name string) {
		acl := auth.ACL{Pattern: auth.Pattern{Type: kind, Name: name, Kind: auth.Literal}, Principal: "User:alice", Host: "*", Operation: op}
		if err := n.Node().Security().AddACL(t.Context(), &auth.Identity{Principal: auth.RootPrincipal}, acl); err != nil {
			t.Fatal(err)
		}
	}
	grant(auth.All, auth.Group, "work")
	grant(auth.All, auth.Topic, "t")
	grant(auth.Write, auth.Topic, "ledger")
	produce(t, n, "ledger?key=k", "balance", admin)
	produce(t, n, "t?key=k", "job", admin)
	call(t, n, "PUT /v1/queues/work", `{"topics":["t"],"dead_letter_topic":"ledger"}`, jsonType, alice).want(t, http.StatusCreated)
	var page struct{ Records []storedJob }
	call(t, n, "POST /v1/queues/work/receive", `{"wait_ms":20000}`, jsonType, alice).want(t, http.StatusOK).decode(t, &page)
	call(t, n, "POST /v1/queues/work/ack", fmt.Sprintf(`{"reject":[{"receipt":%q}]}`, page.Records[0].Receipt), jsonType, alice).want(t, http.StatusOK)
	ledger := func() string {
		var page readPage
		call(t, n, "GET /v1/topics/ledger/records?key=k&from=earliest", "", admin).want(t, http.StatusOK).decode(t, &page)
		return page.values()
	}
	progress := requestErasure(t, n, "t/records?key=k&purge=true", alice)
	awaitProgress(t, n, progress, "grant the queue's dead-letter owner Delete", admin)
	if got := ledger(); got != "balance job" {
		t.Errorf("without Delete, the ledger has %q", got)
	}
	grant(auth.Delete, auth.Topic, "ledger")
	awaitProgress(t, n, progress, erasureDone, admin)
	if got := ledger(); got != "" {
		t.Errorf("with Delete, the ledger has %q", got)
	}
}
