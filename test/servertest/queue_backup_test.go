package servertest

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/backup"
	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/config"
	"github.com/chroniklog/chronik/server/queue"
	"github.com/chroniklog/chronik/server/queue/staterecord"
)

type storedJob struct {
	Value, Receipt string
	Delivery       int
}

// storedReceive receives n records of the queue "work". With n == 0 it checks that none is available.
func storedReceive(t *testing.T, node *Node, n int) map[string]storedJob {
	t.Helper()
	jobs := map[string]storedJob{}
	for {
		var page struct{ Records []storedJob }
		body := fmt.Sprintf(`{"limit":100,"wait_ms":%d}`, min(n, 1)*20_000)
		call(t, node, "POST /v1/queues/work/receive", body, jsonType).want(t, http.StatusOK).decode(t, &page)
		for _, job := range page.Records {
			jobs[job.Value] = job
		}
		if len(jobs) > n || len(page.Records) == 0 && len(jobs) < n {
			t.Fatalf("received %+v, want %d records", jobs, n)
		}
		if len(jobs) == n {
			return jobs
		}
	}
}

func storedAck(t *testing.T, n *Node, format string, receipts ...any) {
	t.Helper()
	call(t, n, "POST /v1/queues/work/ack", fmt.Sprintf(format, receipts...), jsonType).want(t, http.StatusOK)
}

func storedRestore(t *testing.T, dir string, into *Node) (warnings string) {
	t.Helper()
	o := backupOptions()
	o.Replication, o.Warn = 1, func(w string) { warnings += w + "\n" }
	if _, err := backup.Restore(t.Context(), checked(t, into), dir, o); err != nil {
		t.Fatal(err)
	}
	return warnings
}

// The source has had several leader epochs, and the restored cluster has another size.
func TestQueueStateSurvivesBackupAndRestore(t *testing.T) {
	parallel(t)
	c := StartCluster(t, 3)
	n := c.Nodes[0]
	create(t, n, `{"name":"jobs","partitions":2,"replication_factor":3}`)
	call(t, n, "PUT /v1/queues/work", `{"topics":["jobs"],"lock_ms":600000}`, jsonType).want(t, http.StatusCreated)
	for i, value := range []string{"accepted", "locked", "retried", "rejected"} {
		produce(t, n, fmt.Sprint("jobs?partition=", i%2), value)
	}
	produce(t, n, "jobs?partition=0&delay=2h", "delayed")
	c.Stop(c.Nodes[2])
	jobs := storedReceive(t, n, 4)
	storedAck(t, c.Nodes[1], `{"accept":[%q],"release":[{"receipt":%q,"delay_ms":3600000}],"reject":[{"receipt":%q}]}`,
		jobs["accepted"].Receipt, jobs["retried"].Receipt, jobs["rejected"].Receipt)

	for name, take := range map[string]func(dir string) (*backup.Manifest, error){
		"regular": func(dir string) (*backup.Manifest, error) {
			return backup.Take(t.Context(), checked(t, n), dir, backupOptions())
		},
		"copies": func(dir string) (*backup.Manifest, error) {
			return backup.TakeCopies(t.Context(), []*client.Client{checked(t, n), checked(t, c.Nodes[1])}, dir, backupOptions())
		},
	} {
		t.Run(name, func(t *testing.T) {
			dir := TempDir(t)
			m, err := take(dir)
			if err != nil || m.Queues() != 1 || len(m.Cluster.Topics) != 2 || len(m.Skipped) > 0 {
				t.Fatalf("%+v, %v", m, err)
			}
			var ahead atomic.Int64
			restored := Start(t, WithClock(func() time.Time { return time.Now().Add(time.Duration(ahead.Load())) }))
			storedRestore(t, dir, restored)
			if topic, err := restored.Broker.Topic(staterecord.Topic); err != nil || !topic.Internal {
				t.Errorf("the state's topic: %+v, %v", topic, err)
			}
			if got := read(t, restored, "work.dead", 0, "offset=0").values(); got != "rejected" {
				t.Errorf("dead letters: %q", got)
			}
			storedExpect := func(value string, delivery int) {
				t.Helper()
				job := storedReceive(t, restored, 1)[value]
				if job.Delivery != delivery {
					t.Fatalf("want delivery %d of %q, got %+v", delivery, value, job)
				}
				storedAck(t, restored, `{"accept":[%q]}`, job.Receipt)
				storedReceive(t, restored, 0)
			}
			old := fmt.Sprintf(`{"accept":[%q]}`, jobs["locked"].Receipt)
			call(t, restored, "POST /v1/queues/work/ack", old, jsonType).want(t, http.StatusMultiStatus)
			storedExpect("locked", 1)
			ahead.Store(int64(90 * time.Minute))
			storedExpect("retried", 2)
			ahead.Store(int64(3 * time.Hour))
			storedExpect("delayed", 1)
			call(t, restored, "POST /v1/queues/work/redrive", "").want(t, http.StatusOK)
			storedExpect("rejected", 1)
		})
	}
}

// A survivor's replica of the topic ends before the records that the queues have passed. The
// restored cluster gives those offsets to new records, which must not count as done.
func TestQueueStateIsNotAheadOfCopies(t *testing.T) {
	parallel(t)
	n, restored, dir := Start(t), Start(t), TempDir(t)
	create(t, n, `{"name":"jobs","partitions":1}`)
	for _, value := range []string{"kept", "lost and accepted", "lost and rejected"} {
		produce(t, n, "jobs", value)
	}
	call(t, n, "PUT /v1/queues/work", `{"topics":["jobs"]}`, jsonType).want(t, http.StatusCreated)
	call(t, n, "PUT /v1/queues/late", `{"topics":["jobs"],"from":"latest"}`, jsonType).want(t, http.StatusCreated)
	jobs := storedReceive(t, n, 3)
	storedAck(t, n, `{"accept":[%q,%q],"reject":[{"receipt":%q}]}`,
		jobs["kept"].Receipt, jobs["lost and accepted"].Receipt, jobs["lost and rejected"].Receipt)
	behind := intercepted(t, n, func(req *http.Request, resp *http.Response) {
		if strings.Contains(req.URL.Path, "/topics/jobs/") {
			resp.Header.Set("Log-End-Offset", "1")
		}
	})
	if _, err := backup.TakeCopies(t.Context(), []*client.Client{behind}, dir, backupOptions()); err != nil {
		t.Fatal(err)
	}
	storedRestore(t, dir, restored)
	if q, _ := restored.Node().Queues().Lookup("late"); q.Subscriptions["jobs"].Origins[0].Offset != 1 {
		t.Errorf("the queue that began at the end of the log: %+v", q.Subscriptions)
	}
	produce(t, restored, "jobs", "new 1")
	produce(t, restored, "jobs", "new 2")
	if got := storedReceive(t, restored, 2); got["new 1"].Delivery != 1 || got["new 2"].Delivery != 1 {
		t.Errorf("received %+v", got)
	}
}

func TestPushQueueIsRestoredPaused(t *testing.T) {
	parallel(t)
	endpoint := httptest.NewServer(http.NotFoundHandler())
	defer endpoint.Close()
	allow := WithConfig(func(c *config.Config) { c.PushAllow = []string{endpoint.Listener.Addr().String()} })
	n := Start(t, allow, WithSecret(t))
	admin := "Authorization: " + n.Administrator() // the cluster stays open
	create(t, n, `{"name":"jobs"}`)
	var created struct{ Push struct{ Secret string } }
	spec := fmt.Sprintf(`{"topics":["jobs"],"push":{"url":%q,"authorization":"Bearer hidden","headers":{"X-Key":"concealed"}}}`, endpoint.URL)
	call(t, n, "PUT /v1/queues/hook", spec, jsonType).want(t, http.StatusCreated).decode(t, &created)

	for _, route := range []string{"GET /v1/cluster/backup", "GET /v1/cluster/backup/known"} {
		for _, headers := range [][]string{nil, {admin}} {
			var m client.ClusterBackup
			call(t, n, route, "", headers...).want(t, http.StatusOK).decode(t, &m)
			i := slices.IndexFunc(m.Entries, func(e client.EntryBackup) bool { return e.Space == server.QueueSpace })
			for _, secret := range []string{created.Push.Secret, "hidden", "concealed"} {
				if visible := bytes.Contains(m.Entries[i].Value, []byte(secret)); visible != (headers != nil) {
					t.Errorf("%s with %d credentials: secret visible: %v", route, len(headers), visible)
				}
			}
		}
	}

	// The node pauses a queue itself, whatever the backup says.
	running, _ := n.Node().Queues().Lookup("hook")
	value, err := json.Marshal(running)
	if err != nil || running.Settings.Paused {
		t.Fatalf("%s, %v", value, err)
	}
	direct := Start(t)
	if _, err := checked(t, direct).BeginRestore(t.Context(), "id", client.ClusterBackup{
		Configs: map[string]string{}, Producers: []client.ProducerBackup{},
		Entries: []client.EntryBackup{{Space: server.QueueSpace, Key: "hook", Value: value}},
	}); err != nil {
		t.Fatal(err)
	}
	restoredSettings := func(n *Node) queue.Settings {
		q, err := n.Node().Queues().Get(t.Context(), "hook")
		if err != nil {
			t.Fatal(err)
		}
		return q.Settings
	}
	if s := restoredSettings(direct); !s.Paused || s.Push.Secret != created.Push.Secret || s.Push.Authorization != "Bearer hidden" {
		t.Errorf("restored with secrets: %+v", s)
	}

	dir, anonymous := TempDir(t), Start(t, allow)
	if _, err := backup.Take(t.Context(), checked(t, n), dir, backupOptions()); err != nil {
		t.Fatal(err)
	}
	warnings := storedRestore(t, dir, anonymous)
	if !strings.Contains(warnings, "chronik queue alter hook --resume") || !strings.Contains(warnings, "and custom headers; set them") {
		t.Errorf("warnings: %s", warnings)
	}
	s := restoredSettings(anonymous)
	if !s.Paused || s.Push.Secret == "" || s.Push.Secret == created.Push.Secret || s.Push.Authorization != "" {
		t.Errorf("restored without secrets: %+v", s)
	}
}
