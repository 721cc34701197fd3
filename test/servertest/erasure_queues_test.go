package servertest

import (
	"bytes"
	"context"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/node"
	"github.com/chroniklog/chronik/server/queue"
	"github.com/chroniklog/chronik/storage/record"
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

// awaitErased checks that no file of some nodes has a secret once an erasure is done.
func awaitErased(t *testing.T, n *Node, progress string, nodes ...*Node) {
	t.Helper()
	awaitProgress(t, n, progress, erasureDone)
	if files := filesWithText("SECRET", nodes...); files != nil {
		t.Errorf("the erasure is done, but these files have its data: %q", files)
	}
}

func queueCounts(t *testing.T, n *Node, queue string) string {
	t.Helper()
	var q struct{ Waiting, Locked, Delayed, Dead, Expired int }
	call(t, n, "GET /v1/queues/"+queue, "").want(t, http.StatusOK).decode(t, &q)
	return fmt.Sprintf("%+v", q)
}

func awaitCounts(t *testing.T, n *Node, queue, want string) {
	t.Helper()
	wait.UntilState(t, "the counts "+want, func() (bool, any) {
		got := queueCounts(t, n, queue)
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
	if !strings.Contains(string(renewal.body), `"status":"expired"`) {
		t.Errorf("a worker still has its job: %s", renewal.body)
	}
	produce(t, n, "jobs?key=ada", "new-life")
	storedAck(t, n, `{"reject":[{"receipt":%q}]}`, wantJobValues(t, n, "new-life")["new-life"].Receipt)
	awaitErased(t, c.Nodes[2], progress, all...)
	awaitCounts(t, n, "work", "{Waiting:0 Locked:0 Delayed:0 Dead:2 Expired:0}")
	wantValues(t, n, "dead", "kept-dead", "new-life")

	// The state and the standby's copy of it are intact.
	c.Nodes[partitions(t, n, "jobs")[0].Leader-1].Restart()
	wantJobs(t, n, map[string]string{"0/0": "canceled 1", "0/4": "dead 1 kept-reason"})
	awaitProgress(t, n, progress, erasureDone)
	promoteStandby(t, standby, false)
	wantJobs(t, standby, map[string]string{"0/0": "canceled 1", "0/4": "dead 1 kept-reason"})
	wantValues(t, standby, "dead", "kept-dead", "new-life")
	storedRestore(t, takeForRewind(t, standby), Start(t, NoSync()))
}

// The log still has the records here, so only the queue keeps them from their workers.
func TestErasedJobsAreNeverDelivered(t *testing.T) {
	parallel(t)
	n := Start(t, NoSync(), WithTuning(node.Tuning{QueueMemoryBytes: 4 << 10}))
	create(t, n, `{"name":"t","partitions":1}`)
	skipFirstPurge(t, n, "t")
	call(t, n, "PUT /v1/queues/work", `{"topics":["t"],"ordering":"key"}`, jsonType).want(t, http.StatusCreated)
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
	n, standby := Start(t, pushAllow(e.addr), withMirrors(t), NoSync()), Start(t, withMirrors(t), NoSync())
	create(t, n, `{"name":"t","partitions":1}`)
	createMirror(t, standby, standbySettings(false, n)) // It has no copy of the history, so the progress must not wait for one.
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
	awaitStandby(t, standby)
	awaitErased(t, n, requestErasure(t, n, "t/records?key=ada&purge=true"), n, standby)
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

func rejectJob(t *testing.T, n *Node, value string) {
	t.Helper()
	storedAck(t, n, `{"reject":[{"receipt":%q,"reason":%q,"traceback":%[2]q}]}`, wantJobValues(t, n, value)[value].Receipt, value+"-error")
}

func awaitNoFileWith(t *testing.T, text string, nodes ...*Node) {
	t.Helper()
	wait.UntilState(t, "files without "+text, func() (bool, any) {
		files := filesWithText(text, nodes...)
		return files == nil, files
	})
}

func TestExpiredKeyLosesItsJobs(t *testing.T) {
	parallel(t)
	n := Start(t, NoSync())
	create(t, n, `{"name":"t","partitions":1}`)
	call(t, n, "PUT /v1/queues/work", `{"topics":["t"],"dead_letter_topic":"dead"}`, jsonType).want(t, http.StatusCreated)
	produce(t, n, "t?key=chat", "SECRET-dead")
	rejectJob(t, n, "SECRET-dead")
	produce(t, n, "t?key=bob", "kept")
	rejectJob(t, n, "kept")
	call(t, n, "PATCH /v1/queues/work", `{"paused":true}`, jsonType).want(t, http.StatusOK)
	produce(t, n, "t?key=chat&ttl=1s", "SECRET-waiting")
	awaitCounts(t, n, "work", "{Waiting:0 Locked:0 Delayed:0 Dead:1 Expired:0}")
	awaitNoFileWith(t, "SECRET", n)
	wantValues(t, n, "dead", "kept")
}

// As after a reset, the new state does not know which markers the old one has completed.
func TestNewQueueStateErasesEarlierDeadLetters(t *testing.T) {
	parallel(t)
	c := StartCluster(t, 3, NoSync())
	n := c.Nodes[0]
	for topic, replicas := range map[string][]server.NodeID{"t": {1}, "dead": {3}} {
		if _, err := n.Broker.CreateTopic(t.Context(), server.TopicSpec{Name: topic, Assignment: [][]server.NodeID{replicas}}); err != nil {
			t.Fatal(err)
		}
	}
	call(t, n, "PUT /v1/queues/work", `{"topics":["t"],"dead_letter_topic":"dead"}`, jsonType).want(t, http.StatusCreated)
	produce(t, n, "t?key=ada", "SECRET")
	storedAck(t, n, `{"reject":[{"receipt":%q}]}`, wantJobValues(t, n, "SECRET")["SECRET"].Receipt)
	c.Nodes[2].stop()
	progress := requestErasure(t, n, "t/records?key=ada&purge=true")
	awaitProgress(t, n, progress, `"kind":"queue","partition":0,"name":"work"`)
	call(t, n, "DELETE /v1/queues/work", "").want(t, http.StatusNoContent)
	call(t, n, "PUT /v1/queues/work", `{"topics":["t"],"dead_letter_topic":"dead","from":"latest"}`, jsonType).want(t, http.StatusCreated)
	awaitCounts(t, n, "work", noJobs)
	c.Nodes[2].Restart()
	awaitErased(t, n, progress, c.Nodes...)
}

func TestFinishedErasureDoesNotWaitForLaterOnes(t *testing.T) {
	source, n := startStandby(t)
	produce(t, source, "t?key=ada", "first")
	rejectJob(t, source, "first")
	awaitStandby(t, n)
	first := requestErasure(t, source, "t/records?key=ada&purge=true")
	awaitProgress(t, source, first, erasureDone)
	produce(t, source, "t?key=bob", "SECRET")
	rejectJob(t, source, "SECRET")
	n.Kill()
	awaitProgress(t, source, requestErasure(t, source, "t/records?key=bob&purge=true"), "has data about the key's jobs")
	if body := call(t, source, "GET "+first, "").body; !strings.Contains(string(body), erasureDone) {
		t.Errorf("the first erasure is pending again: %s", body)
	}
}

func TestErasureRemovesAWebhookAttemptThatEndsLater(t *testing.T) {
	parallel(t)
	e := newPushEndpoint(t).listen()
	n := Start(t, pushAllow(e.addr), NoSync())
	create(t, n, `{"name":"t","partitions":1}`)
	pushCreate(t, n, e, "", `"timeout_ms":2000,`)
	arrived, canceled := make(chan struct{}, 1), make(chan struct{})
	e.handle(func(w http.ResponseWriter, _ *http.Request, body string) {
		arrived <- struct{}{}
		select {
		case <-canceled:
		case <-t.Context().Done():
		}
		http.Error(w, body, http.StatusInternalServerError)
	})
	produce(t, n, "t?key=ada", "SECRET")
	<-arrived
	progress := requestErasure(t, n, "t/records?key=ada&purge=true")
	awaitCounts(t, n, "q", noJobs)
	close(canceled)
	awaitErased(t, n, progress, n)
	if all := attemptsOf(t, n, allAttempts); len(all) > 0 {
		t.Errorf("the history has %+v", all)
	}
}

// Each value names its key's life, so a job must be delivered if its life lasts, and never after that has ended.
//
//test:race
func TestQueueFollowsRandomErasures(t *testing.T) {
	parallel(t)
	n := Start(t, NoSync(), WithTuning(node.Tuning{QueueMemoryBytes: 4 << 10}))
	create(t, n, `{"name":"t","partitions":2}`)
	call(t, n, "PUT /v1/queues/work", `{"topics":["t"],"dead_letter_topic":"dead","backoff_ms":[20],"max_deliveries":3}`, jsonType).want(t, http.StatusCreated)
	seed := rand.Uint64()
	t.Log("seed", seed)
	random := rand.New(rand.NewPCG(seed, 0))
	var lives [5]int
	var progress, rejected []string
	unfinished := map[string]bool{}
	life := func(key int) string { return fmt.Sprintf("life-%d-%d-", key, lives[key]) }
	work := func(actions ...string) {
		var page struct{ Records []storedJob }
		call(t, n, "POST /v1/queues/work/receive", `{"limit":3,"wait_ms":0}`, jsonType).want(t, http.StatusOK).decode(t, &page)
		for _, job := range page.Records {
			if !unfinished[job.Value] {
				t.Fatalf("%s was delivered after its end", job.Value)
			}
			action := actions[random.IntN(len(actions))]
			if action == "reject" {
				rejected = append(rejected, job.Value)
			}
			if action == "accept" {
				storedAck(t, n, `{"accept":[%q]}`, job.Receipt)
				delete(unfinished, job.Value)
			} else {
				storedAck(t, n, `{%q:[{"receipt":%q,"reason":%[3]q,"traceback":%[3]q}]}`, action, job.Receipt, job.Value)
			}
		}
	}
	redrive := func() { call(t, n, "POST /v1/queues/work/redrive", "").want(t, http.StatusOK) }
	for step := range 400 {
		switch key, choice := random.IntN(len(lives)), random.IntN(100); {
		case choice < 50:
			value := fmt.Sprint(life(key), step)
			produce(t, n, fmt.Sprintf("t?key=k%d&delay=%dms", key, 1+random.IntN(2)*100), value)
			unfinished[value] = true
		case choice < 90:
			work("accept", "release", "reject")
		case choice < 92:
			redrive()
		case choice < 93:
			n.Restart()
		default:
			progress = append(progress, requestErasure(t, n, fmt.Sprintf("t/records?key=k%d&purge=%t", key, choice > 96)))
			maps.DeleteFunc(unfinished, func(value string, _ bool) bool { return strings.HasPrefix(value, life(key)) })
			lives[key]++
		}
	}
	wait.UntilState(t, "the jobs of the last lives", func() (bool, any) {
		redrive()
		work("accept")
		return len(unfinished) == 0, slices.Sorted(maps.Keys(unfinished))
	})
	wait.Until(t, "the end of the log", func() bool { work("accept"); return queueCounts(t, n, "work") == noJobs })
	for key := range lives {
		var page readPage
		call(t, n, fmt.Sprint("GET /v1/topics/dead/records?from=earliest&limit=1000&key=k", key), "").want(t, http.StatusOK).decode(t, &page)
		for _, value := range rejected {
			if strings.HasPrefix(value, life(key)) && !slices.Contains(strings.Fields(page.values()), value) {
				t.Errorf("the dead letter of %s is gone", value)
			}
		}
	}
	for key := range lives { // It makes every partition purge the earlier erasures too.
		progress = append(progress, requestErasure(t, n, fmt.Sprintf("t/records?key=k%d&purge=true", key)))
	}
	for _, path := range progress {
		awaitProgress(t, n, path, erasureDone)
	}
	if files := filesWithText("life-", n); files != nil {
		t.Errorf("the erasures are done, but these files have their data: %q", files)
	}
}

// Such a letter has no key, so no erasure could find it.
func TestKafkaLetterWithoutItsRecordHasNoWorkersText(t *testing.T) {
	parallel(t)
	n := Start(t, NoSync())
	create(t, n, `{"name":"t","partitions":1}`)
	_, _, err := n.Node().Queues().Configure(t.Context(), "work", func(*queue.Settings) (queue.Settings, error) {
		s := queue.Defaults("work")
		s.Topics, s.KafkaConfigs = []string{"t"}, map[string]string{"errors.deadletterqueue.topic.name": s.DeadLetterTopic}
		return s, nil
	})
	if err != nil {
		t.Fatal(err)
	}
	produce(t, n, "t?key=ada", "SECRET")
	rejectJob(t, n, "SECRET")
	if job := call(t, n, "GET /v1/queues/work/jobs/t/0/0", "").body; !strings.Contains(string(job), `"last_error":"SECRET-error"`) {
		t.Errorf("the job lacks its error: %s", job)
	}
	awaitErased(t, n, requestErasure(t, n, "t/records?key=ada&purge=true"), n)
}

func TestErasureReachesWhatIsTrimmed(t *testing.T) {
	for _, trimmed := range []string{"t", "dead"} {
		t.Run(trimmed, func(t *testing.T) {
			parallel(t)
			n := Start(t, NoSync())
			create(t, n, `{"name":"t","partitions":2}`)
			create(t, n, `{"name":"dead","partitions":1}`)
			call(t, n, "PUT /v1/queues/work", `{"topics":["t"],"dead_letter_topic":"dead"}`, jsonType).want(t, http.StatusCreated)
			other := 1 - record.Partitioner("murmur2").Partition([]byte("ada"), 2)
			for _, job := range []struct{ key, value string }{{"ada", "SECRET"}, {"bob", "kept"}} {
				produce(t, n, fmt.Sprintf("t?key=%s&partition=%d", job.key, other), job.value)
				storedAck(t, n, `{"reject":[{"receipt":%q}]}`, wantJobValues(t, n, job.value)[job.value].Receipt)
			}
			if trimmed == "dead" {
				other = 0
			}
			call(t, n, fmt.Sprintf("DELETE /v1/topics/%s/partitions/%d/records?before=1", trimmed, other), "").want(t, http.StatusNoContent)
			awaitErased(t, n, requestErasure(t, n, "t/records?key=ada&purge=true"), n)
			wantHistory(t, n, "dead", "bob", "kept")
		})
	}
}

func TestErasureFollowsAChainOfQueues(t *testing.T) {
	parallel(t)
	n := Start(t, NoSync())
	create(t, n, `{"name":"t","partitions":1}`)
	create(t, n, `{"name":"dead","partitions":1}`)
	call(t, n, "PUT /v1/queues/first", `{"topics":["t"],"dead_letter_topic":"dead","lock_ms":1000,"max_deliveries":1}`, jsonType).want(t, http.StatusCreated)
	call(t, n, "PUT /v1/queues/work", `{"topics":["dead"],"dead_letter_topic":"parked"}`, jsonType).want(t, http.StatusCreated)
	produce(t, n, "t?key=ada", "SECRET")
	call(t, n, "POST /v1/queues/first/receive", `{"wait_ms":10000}`, jsonType).want(t, http.StatusOK)
	storedAck(t, n, `{"reject":[{"receipt":%q,"reason":"SECRET-reason"}]}`, wantJobValues(t, n, "SECRET")["SECRET"].Receipt)
	awaitErased(t, n, requestErasure(t, n, "t/records?key=ada&purge=true"), n)
}

func TestLowerLagSpeedsUpAQueue(t *testing.T) {
	parallel(t)
	n := Start(t, NoSync())
	create(t, n, `{"name":"t","partitions":1}`)
	call(t, n, "PUT /v1/queues/work", `{"topics":["t"]}`, jsonType).want(t, http.StatusCreated)
	produce(t, n, "t?key=ada", "SECRET")
	storedAck(t, n, `{"reject":[{"receipt":%q,"reason":"SECRET-reason"}]}`, wantJobValues(t, n, "SECRET")["SECRET"].Receipt)
	awaitProgress(t, n, requestErasure(t, n, "t/records?key=first&purge=true"), erasureDone)
	progress := requestErasure(t, n, "t/records?key=ada")
	call(t, n, "PATCH /v1/topics/t", `{"configs":{"chronik.erase.max.lag.ms":"1000"}}`, "Content-Type: application/merge-patch+json").want(t, http.StatusOK)
	awaitErased(t, n, progress, n)

	// A later queue never sees a marker that is gone.
	call(t, n, "DELETE /v1/topics/t/partitions/0/records?before=3", "").want(t, http.StatusNoContent)
	call(t, n, "PUT /v1/queues/later", `{"topics":["t"],"dead_letter_topic":"work.dead"}`, jsonType).want(t, http.StatusCreated)
	awaitProgress(t, n, progress, erasureDone)
}
