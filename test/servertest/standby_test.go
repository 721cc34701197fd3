package servertest

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/backup"
	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/config"
	"github.com/chroniklog/chronik/server/security"
	"github.com/chroniklog/chronik/test/s3test"
	"github.com/chroniklog/chronik/test/wait"
)

func standbySettings(adopt bool, sources ...*Node) client.MirrorSettings {
	s := mirrorSettings(sources, "*")
	s.Standby, s.Adopt = true, adopt
	return s
}

// startStandby returns a source with the topic t and the queue work, and its standby.
func startStandby(t *testing.T, opts ...Option) (source, standby *Node) {
	t.Helper()
	parallel(t)
	opts = append([]Option{withMirrors(t), NoSync()}, opts...)
	source, standby = Start(t, opts...), Start(t, opts...)
	createWorkQueue(t, source)
	createMirror(t, standby, standbySettings(false, source))
	return source, standby
}

func createWorkQueue(t *testing.T, n *Node) {
	t.Helper()
	createSourceTopic(t, n, "t", 1, nil)
	call(t, n, "PUT /v1/queues/work", `{"topics":["t"],"lock_ms":600000}`, jsonType).want(t, http.StatusCreated)
}

// awaitStandby waits until these kinds, or all, have what the source has now.
func awaitStandby(t *testing.T, n *Node, kinds ...string) client.Mirror {
	t.Helper()
	now := time.Now()
	return awaitMirror(t, n, "a later copy", func(m client.Mirror) bool {
		return !slices.ContainsFunc(m.Sync, func(s client.MirrorSync) bool {
			return (kinds == nil || slices.Contains(kinds, s.Kind)) && !s.SyncedAt.After(now)
		})
	})
}

func pauseStandby(t *testing.T, n *Node) {
	t.Helper()
	awaitStandby(t, n)
	call(t, n, "POST /v1/mirrors/m/pause", "").want(t, http.StatusOK)
}

func promoteStandby(t *testing.T, n *Node, force bool) client.MirrorPromotion {
	t.Helper()
	beginPromotion(t, n, client.MirrorPromoteOptions{Force: force})
	return awaitPromotion(t, n, "complete")
}

func wantJobValues(t *testing.T, n *Node, want ...string) map[string]storedJob {
	t.Helper()
	jobs := storedReceive(t, n, len(want))
	if got := slices.Sorted(maps.Keys(jobs)); !slices.Equal(got, want) {
		t.Fatalf("received %q, want %q", got, want)
	}
	return jobs
}

func readFromCursor(t *testing.T, n *Node, cursor, want string) (next string) {
	t.Helper()
	var page struct {
		readPage
		Cursor string
	}
	query := "from=earliest"
	if cursor != "" {
		query = "cursor=" + cursor
	}
	call(t, n, "GET /v1/topics/t/records?"+query, "").want(t, http.StatusOK).decode(t, &page)
	if page.values() != want {
		t.Fatalf("read %q, want %q", page.values(), want)
	}
	return page.Cursor
}

func commitWithID(t *testing.T, n *Node, topic, id string) (duplicate bool) {
	t.Helper()
	var result struct{ Duplicate bool }
	call(t, n, "POST /v1/transactions", fmt.Sprintf(`{"id":%q,"produce":[{"topic":%q,"value":%[1]q}]}`, id, topic), jsonType).want(t, http.StatusOK).decode(t, &result)
	return result.Duplicate
}

func openKafkaTransaction(t *testing.T, n *Node, topic, value string) *kgo.Client {
	t.Helper()
	cl := kafkaClient(t, []*Node{n}, kgo.TransactionalID(value), kgo.TransactionTimeout(10*time.Minute))
	if err := errors.Join(cl.BeginTransaction(), cl.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Value: []byte(value)}).FirstErr()); err != nil {
		t.Fatal(err)
	}
	return cl
}

func wantReadOnly(t *testing.T, n *Node) {
	t.Helper()
	for route, body := range map[string]string{
		"POST /v1/topics/t/records": "1", "POST /v1/topics/new/records": "1", "PUT /v1/topics/new": "{}", "DELETE /v1/topics/t": "",
		"PATCH /v1/topics/t": `{"configs":{"retention.ms":"5"}}`, "DELETE /v1/topics/t/partitions/0/records?before=1": "",
		"POST /v1/transactions": `{"produce":[{"topic":"t","value":"1"}]}`, "POST /v1/queues/work/receive": "{}",
		"PATCH /v1/queues/work": `{"paused":true}`, "DELETE /v1/queues/work": "", "POST /v1/queues/work/redrive": "", "PUT /v1/schedules/new": everyMinute,
	} {
		t.Run(route, func(t *testing.T) {
			wantProblem(t, call(t, n, route, body, jsonType, wrong), http.StatusServiceUnavailable, `"read_only"`, `"not_applied"`)
		})
	}
	if c, err := checked(t, n).Cluster(t.Context()); err != nil || c.ReadOnly == "" {
		t.Errorf("%+v, %v", c, err)
	}
}

//test:quick
//test:race
func TestStandbySwitchRepeatsNothing(t *testing.T) {
	source, n := startStandby(t)
	produceValues(t, source, "t", "dead", "done", "running")
	produce(t, source, "t?delay=1h", "later")
	jobs := wantJobValues(t, source, "dead", "done", "running")
	storedAck(t, source, `{"accept":[%q],"reject":[{"receipt":%q}]}`, jobs["done"].Receipt, jobs["dead"].Receipt)
	sequence := []string{"Producer-Id: p", "Producer-Epoch: 0", "Producer-Seq: 0"}
	produce(t, source, "retried?partition=0", "sequence", sequence...)
	produce(t, source, "retried", "key", "Idempotency-Key: k")
	commitWithID(t, source, "retried", "id")
	var signed struct{ Path string }
	call(t, source, "POST /v1/signed-urls", `{"topic":"t","operation":"read"}`, jsonType).decode(t, &signed)
	cursor := readFromCursor(t, source, "", "dead done running later")
	awaitStandby(t, n)
	wantReadOnly(t, n)

	beginPromotion(t, n, client.MirrorPromoteOptions{})
	awaitMirror(t, n, "the wait for the job", func(m client.Mirror) bool {
		return strings.Contains(fmt.Sprint(m.Promotion.Blockers), "locked jobs of work")
	})
	produceValues(t, source, "t", "waiting")
	wantJobValues(t, source)
	storedAck(t, source, `{"accept":[%q]}`, jobs["running"].Receipt)
	awaitPromotion(t, n, "complete")
	source.Restart()
	wantReadOnly(t, source)

	wantJobValues(t, n, "waiting")
	wantProblem(t, call(t, n, "GET /v1/queues/work/jobs/t/0/3", ""), http.StatusOK, `"delayed"`)
	call(t, n, "POST /v1/queues/work/redrive", "").want(t, http.StatusOK)
	wantJobValues(t, n, "dead")
	produce(t, n, "retried?partition=0", "sequence", sequence...)
	produce(t, n, "retried", "key", "Idempotency-Key: k")
	commitWithID(t, n, "retried", "id")
	wantValues(t, n, "retried", "sequence", "key", "id")
	call(t, n, "GET "+signed.Path, "").want(t, http.StatusOK)
	cursor = readFromCursor(t, n, cursor, "waiting")
	wantProblem(t, call(t, source, "GET /v1/topics/t/records?cursor="+cursor, ""), http.StatusServiceUnavailable, "read_only")

	if err := checked(t, source).Unfence(t.Context()); err != nil {
		t.Fatal(err)
	}
	wantJobValues(t, source, "waiting")
}

func TestStandbyReusesOffsetsSafely(t *testing.T) {
	e := newPushEndpoint(t).listen()
	source, n := startStandby(t, pushAllow(e.addr))
	pushCreate(t, source, e, `"paused":true,`, "")
	target := fmt.Sprint("t?timestamp=", time.Now().UnixMilli())
	produce(t, source, target, "copied")
	pauseStandby(t, n)
	produce(t, source, target, "lost")
	pushPatch(t, source, `{"paused":false}`)
	e.await(2)
	jobs, old := wantJobValues(t, source, "copied", "lost"), readFromCursor(t, source, "", "copied lost")

	promoteStandby(t, n, true)
	produce(t, n, target, "new")
	storedAck(t, n, `{"accept":[%q]}`, jobs["copied"].Receipt)
	call(t, n, "POST /v1/queues/work/ack", fmt.Sprintf(`{"accept":[%q]}`, jobs["lost"].Receipt), jsonType)
	wantJobValues(t, n, "new")
	pushPatch(t, n, `{"paused":false}`)
	if ids := pushIDs(t, e.await(4)); ids["new"] == ids["lost"] {
		t.Errorf("two records have the webhook-id %s", ids["new"])
	}
	current := getPage(t, n, "topics/t/records?cursor="+old).want(t, "0:2>1 new").Cursor
	readFromCursor(t, n, current, "")
	wantProblem(t, call(t, source, "GET /v1/topics/t/records?cursor="+current, ""), http.StatusBadRequest, "promoted standby")
}

func TestStandbyStateWaitsForItsRecords(t *testing.T) {
	rig := newScheduleRig()
	rig.tuning.MirrorInterval = 100 * time.Millisecond
	source, n := startStandby(t, rig.option())
	createSourceTopic(t, source, "held", 1, nil)
	for _, topic := range []string{"held", "ticks"} {
		produce(t, source, topic, "first")
		putSchedule(t, source, topic, `{"cron":"* * * * *","topic":"`+topic+`","record":{"value":"tick"},"missed":"all"}`)
	}
	produceValues(t, source, "t", "job")
	awaitStandby(t, n)

	openKafkaTransaction(t, source, "held", "open")
	commitWithID(t, source, "held", "result")
	acceptJobs(t, source, wantJobValues(t, source, "job"))
	rig.set(1)
	awaitRun(t, source, "held", 1)
	awaitRun(t, source, "ticks", 1)
	awaitCopied(t, source, n, "ticks")
	awaitStandby(t, n, "metadata")
	awaitMirror(t, n, "the cause", func(m client.Mirror) bool { return strings.Contains(m.Error, "waiting for the records of held/0") })

	promoteStandby(t, n, true)
	wantJobValues(t, n, "job")
	awaitRun(t, n, "held", 1)
	awaitRun(t, n, "ticks", 1)
	commitWithID(t, n, "held", "result")
	wantValues(t, n, "held", "first", "tick", "result")
	wantValues(t, n, "ticks", "first", "tick")
}

func TestStandbyFollowsDeletions(t *testing.T) {
	source, n := startStandby(t)
	produceValues(t, source, "t", "erased", "kept")
	produce(t, source, "again", "old")
	produce(t, source, "gone", "old")
	call(t, source, "PUT /v1/groups/g/offsets", `{"topic":"t","to":"latest"}`, jsonType).want(t, http.StatusOK)
	awaitStandby(t, n)
	for _, path := range []string{"topics/again", "topics/gone", "topics/t/partitions/0/records?before=1", "queues/work", "groups/g"} {
		if a := call(t, source, "DELETE /v1/"+path, ""); a.StatusCode >= http.StatusMultipleChoices {
			t.Fatalf("%s: %s", path, a.body)
		}
	}
	createSourceTopic(t, source, "again", 2, nil)
	produceValues(t, source, "again", "new")
	promoteStandby(t, n, false)
	wantValues(t, n, "again", "new")
	readFromCursor(t, n, "", "kept")
	for _, path := range []string{"topics/gone", "queues/work", "groups/g"} {
		call(t, n, "GET /v1/"+path, "").want(t, http.StatusNotFound)
	}
}

func TestSourceContinuesAfterAFailedSwitch(t *testing.T) {
	source, n := startStandby(t, func(o *options) { o.tuning.FenceLease = time.Second })
	produceValues(t, source, "t", "running")
	wantJobValues(t, source, "running")
	for _, end := range []func(){func() { call(t, n, "POST /v1/mirrors/m/pause", "") }, n.Kill} {
		call(t, n, "POST /v1/mirrors/m/resume", "").want(t, http.StatusOK)
		beginPromotion(t, n, client.MirrorPromoteOptions{})
		awaitMirror(t, n, "the wait for the job", func(m client.Mirror) bool { return strings.Contains(fmt.Sprint(m.Promotion.Blockers), "locked jobs") })
		produceValues(t, source, "t", "next")
		end()
		wantJobValues(t, source, "next")
	}
}

// setAside returns the values of a topic that an adoption has moved.
func setAside(t *testing.T, n *Node, m client.Mirror, topic string) string {
	t.Helper()
	for _, note := range m.SetAside {
		if _, name, _ := strings.Cut(note, "are in topic "); strings.HasSuffix(name, "."+topic) {
			var page readPage
			call(t, n, "GET /v1/topics/"+name+"/records?from=earliest", "").want(t, http.StatusOK).decode(t, &page)
			call(t, n, "DELETE /v1/topics/"+name, "").want(t, http.StatusNoContent)
			return page.values()
		}
	}
	return ""
}

//test:race
func TestFailbackSetsTheTailAside(t *testing.T) {
	parallel(t)
	c, n := StartCluster(t, 3, withMirrors(t), NoSync()), Start(t, withMirrors(t), NoSync())
	old := c.Nodes[0]
	createWorkQueue(t, old)
	createSourceTopic(t, old, "table", 1, map[string]string{"cleanup.policy": "compact"})
	createMirror(t, n, standbySettings(false, c.Nodes...))
	for _, topic := range []string{"t", "table", "deleted", "equal"} {
		produce(t, old, topic+"?key=k", "copied")
	}
	acceptJobs(t, old, wantJobValues(t, old, "copied"))
	pauseStandby(t, n)
	for _, topic := range []string{"t", "table", "deleted", "both", "only"} {
		produce(t, old, topic+"?key=k", "lost")
	}
	if err := openKafkaTransaction(t, old, "t", "aborted").EndTransaction(t.Context(), kgo.TryAbort); err != nil {
		t.Fatal(err)
	}
	acceptJobs(t, old, wantJobValues(t, old, "lost"))
	commitWithID(t, old, "t", "id")
	settled(t, old, "t", 0)
	cursor := readFromCursor(t, old, "", "copied lost id")

	promoteStandby(t, n, true)
	produce(t, n, "t", "new")
	produce(t, n, "both", "new")
	call(t, n, "DELETE /v1/topics/deleted", "").want(t, http.StatusNoContent)
	wantProblem(t, putMirror(t, old, standbySettings(false, n)), http.StatusBadRequest, "needs an empty cluster")
	createMirror(t, old, standbySettings(true, n))
	m := awaitStandby(t, old)
	for topic, want := range map[string]string{"t": "lost id", "table": "lost", "deleted": "lost", "both": "lost", "only": "", "equal": ""} {
		if got := setAside(t, old, m, topic); got != want {
			t.Errorf("%s has %q set aside, want %q: %q", topic, got, want, m.SetAside)
		}
	}
	wantVerified(t, old)
	promoteStandby(t, old, false)

	leader := partitions(t, old, "t")[0].Leader
	c.Stop(c.Nodes[leader-1])
	old = c.Nodes[leader%3]
	readFromCursor(t, old, cursor, "new")
	wantJobValues(t, old, "new")
	wantProblem(t, call(t, old, "GET /v1/topics/table/keys/k", ""), http.StatusOK, "copied")
	wantValues(t, old, "both", "new")
	wantValues(t, old, "only", "lost")
	if commitWithID(t, old, "t", "id") {
		t.Error("a transaction that was set aside counts as committed")
	}
}

func TestFailbackOfATieredTail(t *testing.T) {
	parallel(t)
	old, n := Start(t, append([]Option{withMirrors(t), NoSync()}, withTiering(s3test.Start(t))...)...), Start(t, withMirrors(t), NoSync())
	createSourceTopic(t, old, "t", 1, map[string]string{"remote.storage.enable": "true", "local.retention.ms": "0"})
	produceValues(t, old, "t", "copied")
	createMirror(t, n, standbySettings(false, old))
	pauseStandby(t, n)
	produceValues(t, old, "t", "lost")
	awaitTiered(t, old, "t", "the upload", func(v tieredView) bool { return v.RemoteEnd == 2 })
	promoteStandby(t, n, true)
	produceValues(t, n, "t", "new", "newer")
	createMirror(t, old, standbySettings(true, n))
	if got := setAside(t, old, awaitStandby(t, old), "t"); got != "lost" {
		t.Errorf("%q is set aside", got)
	}
	awaitTiered(t, old, "t", "the new upload", func(v tieredView) bool { return v.RemoteEnd == 3 })
	wantValues(t, old, "t", "copied", "new", "newer")
}

func TestStandbyCopiesAccountsAndRevocations(t *testing.T) {
	parallel(t)
	same := WithSecret(t)
	source, n := Start(t, withMirrors(t), NoSync(), same), Start(t, withMirrors(t), NoSync(), same)
	accounts, root := source.Node().Security(), &auth.Identity{Principal: auth.RootPrincipal}
	login := func(name string, roles ...string) client.MirrorSettings {
		s := standbySettings(false, source)
		password, err := accounts.CreateUser(t.Context(), root, security.UserSpec{Name: name, Roles: roles})
		if err != nil {
			t.Fatal(err)
		}
		s.SourceUser, s.SourcePassword, s.AllowPlaintext = name, password, true
		return s
	}
	settings, app, own := login("copier", "admin"), "Authorization: "+source.Login("app"), "Authorization: "+n.Login("operator", "admin")
	other := Start(t, withMirrors(t), NoSync(), WithSecret(t))
	wantProblem(t, putMirror(t, other, settings), http.StatusBadRequest, "same secret file")
	produce(t, other, "t", "nothing has changed")
	for _, s := range []client.MirrorSettings{login("reader"), standbySettings(false, source)} {
		wantProblem(t, putMirror(t, n, s), http.StatusBadRequest, "admin role")
	}
	there, _, _ := source.Broker.Internals()
	err := errors.Join(accounts.SetQuota(t.Context(), root, auth.Quota{User: "app", Limits: map[string]float64{auth.RequestRate: 1000}}, false),
		there.SetEntries(t.Context(), "a-later-feature", []meta.EntryChange{{Key: "k", Value: []byte("v")}}))
	if err != nil {
		t.Fatal(err)
	}
	for _, principal := range []string{"User:app", "User:*", "Role:readers", "User:oidc:alice", "User:operator"} {
		read := auth.ACL{Pattern: auth.Pattern{Type: auth.Topic, Name: "*", Kind: auth.Literal}, Principal: principal, Host: "*", Operation: auth.Read}
		if err := n.Node().Security().AddACL(t.Context(), root, read); err != nil {
			t.Fatal(err)
		}
	}
	createMirror(t, n, settings)
	awaitStandby(t, n)
	if acls := n.Node().Security().Accounts().ACLs(); len(acls) != 1 || acls[0].Principal != "User:operator" {
		t.Errorf("the standby keeps its ACLs %q", acls)
	}
	here, _, _ := n.Broker.Internals()
	for _, space := range []string{auth.QuotaSpace, "a-later-feature"} {
		if got := here.Entries(space); len(got) != 1 || !bytes.Equal(got[0].Value, there.Entries(space)[0].Value) {
			t.Errorf("%s has %+v", space, got)
		}
	}
	call(t, n, "GET /v1/cluster", "", app).want(t, http.StatusOK)
	wantProblem(t, call(t, n, "DELETE /v1/users/app", "", own), http.StatusServiceUnavailable, "read_only")

	if err := errors.Join(accounts.DeleteUser(t.Context(), root, "app"), accounts.Enforce(t.Context(), root, true)); err != nil {
		t.Fatal(err)
	}
	for _, header := range [][]string{{app}, nil} {
		wait.UntilState(t, "the denial", func() (bool, any) {
			a := call(t, n, "GET /v1/cluster", "", header...)
			return a.StatusCode == http.StatusUnauthorized, a.Status
		})
	}
	call(t, n, "DELETE /v1/users/operator", "", own).want(t, http.StatusNoContent)
}

func TestBackupOfAStandbyIsAPausedStandby(t *testing.T) {
	source, n := startStandby(t)
	produceValues(t, source, "t", "done")
	acceptJobs(t, source, wantJobValues(t, source, "done"))
	produceValues(t, source, "t", "waiting")
	awaitStandby(t, n)
	dir, restored := TempDir(t), Start(t, NoSync())
	if _, err := backup.Take(t.Context(), checked(t, n), dir, backupOptions()); err != nil {
		t.Fatal(err)
	}
	storedRestore(t, dir, restored)
	wantReadOnly(t, restored)
	promoteStandby(t, restored, true)
	wantJobValues(t, restored, "waiting")
}

// The archive of testdata/make-standbydir has a fenced cluster, and a paused standby that has passed through a promotion.
func TestOpensStoredStandby(t *testing.T) {
	parallel(t)
	dir := TempDir(t)
	unpack(t, "testdata/standbydir-v1.tar.gz", dir)
	start := func(name string) *Node {
		return Start(t, WithConfig(func(c *config.Config) { c.DataDir = filepath.Join(dir, name) }))
	}
	wantReadOnly(t, start("fenced"))
	n := start("standby")
	wantReadOnly(t, n)
	promoteStandby(t, n, true)
	wantJobValues(t, n, "second", "third")
	cursor, err := os.ReadFile(filepath.Join(dir, "cursor"))
	if err != nil {
		t.Fatal(err)
	}
	readFromCursor(t, n, strings.TrimSpace(string(cursor)), "third")
}
