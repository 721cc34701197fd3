package servertest

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/backup"
	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/config"
	"github.com/chroniklog/chronik/server/node"
	"github.com/chroniklog/chronik/server/queue"
	"github.com/chroniklog/chronik/test/long"
	"github.com/chroniklog/chronik/test/wait"
)

// withParking gives a node room for 16 groups and 16 other delayed jobs, and a clock that is ahead by a duration.
func withParking(ahead *atomic.Int64) []Option {
	return []Option{
		WithTuning(node.Tuning{QueueMemoryBytes: 4 << 10}),
		WithClock(func() time.Time { return time.Now().Add(time.Duration(ahead.Load())) }),
	}
}

// produceDelayed writes jobs whose key and value are their number. The odd ones are due in an hour, and the others in two.
func produceDelayed(t *testing.T, n *Node, topic string, count int) {
	t.Helper()
	records := make([]string, count)
	for i := range records {
		records[i] = fmt.Sprintf(`{"key":"%d","value":"%[1]d","delay":"%dh"}`, i, 2-i%2)
	}
	call(t, n, "POST /v1/topics/"+topic+"/batches", `{"records":[`+strings.Join(records, ",")+`]}`, jsonType).want(t, http.StatusOK)
}

func awaitDelayed(t *testing.T, n *Node, name string, delayed int, blocked string) {
	t.Helper()
	wait.UntilState(t, fmt.Sprint(delayed, " delayed jobs"), func() (bool, any) {
		var status struct {
			Delayed int
			Blocked string
		}
		response := call(t, n, "GET /v1/queues/"+name, "")
		response.decode(t, &status)
		return status.Delayed == delayed && status.Blocked == blocked, string(response.body)
	})
}

func acceptStored(t *testing.T, n *Node, jobs map[string]storedJob) {
	t.Helper()
	var receipts []string
	for _, job := range jobs {
		receipts = append(receipts, job.Receipt)
	}
	storedAck(t, n, `{"accept":["%s"]}`, strings.Join(receipts, `","`))
}

//test:race
func TestParkedJobsSurviveRestartAndRestore(t *testing.T) {
	parallel(t)
	var ahead atomic.Int64
	n := Start(t, withParking(&ahead)...)
	create(t, n, `{"name":"jobs","partitions":1}`)
	call(t, n, "PUT /v1/queues/work", `{"topics":["jobs"],"ordering":"key","lock_ms":600000}`, jsonType).want(t, http.StatusCreated)
	produceDelayed(t, n, "jobs", 1200)
	produce(t, n, "jobs?key=700", "behind")
	produce(t, n, "jobs?key=other", "free")
	acceptStored(t, n, storedReceive(t, n, 1))
	call(t, n, "POST "+workJobs+"0/101/cancel", "").want(t, http.StatusOK)
	call(t, n, "POST "+workJobs+"0/103/deliver-now", "").want(t, http.StatusOK)
	acceptStored(t, n, storedReceive(t, n, 1))
	awaitDelayed(t, n, "work", 1198, "")

	ahead.Store(int64(90 * time.Minute))
	jobs := storedReceive(t, n, 598)
	n.Restart()
	acceptStored(t, n, jobs) // the stored state still has them parked

	dir, restored := TempDir(t), Start(t, withParking(&ahead)...)
	if _, err := backup.Take(t.Context(), checked(t, n), dir, backupOptions()); err != nil {
		t.Fatal(err)
	}
	storedRestore(t, dir, restored)
	storedReceive(t, restored, 0)
	wantJobs(t, restored, map[string]string{
		"0/100": "delayed 0", "0/101": "canceled 0", "0/103": "accepted 1", "0/105": "accepted 1", "0/1200": "waiting 0",
	})
	ahead.Store(int64(3 * time.Hour))
	acceptStored(t, restored, storedReceive(t, restored, 600))
	if _, ok := storedReceive(t, restored, 1)["behind"]; !ok {
		t.Error("a job has overtaken a parked one with its key")
	}
}

func TestKeyBacklogsBeyondTheNodesMemoryHoldBackNoOtherKey(t *testing.T) {
	parallel(t)
	n := Start(t, withParking(new(atomic.Int64))...)
	create(t, n, `{"name":"jobs","partitions":1}`)
	call(t, n, "PUT /v1/queues/work", `{"topics":["jobs"],"ordering":"key","lock_ms":600000}`, jsonType).want(t, http.StatusCreated)
	var records strings.Builder
	for i := range 1000 {
		fmt.Fprintf(&records, `{"key":"hot","value":"%d"},`, i)
	}
	call(t, n, "POST /v1/topics/jobs/batches", `{"records":[`+records.String()+`{"key":"other","value":"free"}]}`, jsonType).want(t, http.StatusOK)
	acceptStored(t, n, storedReceive(t, n, 2))
	n.Restart()
	for i := 1; i < 30; i++ {
		jobs := storedReceive(t, n, 1)
		if _, ok := jobs[fmt.Sprint(i)]; !ok {
			t.Fatalf("delivery %d of the key is %v", i, jobs)
		}
		acceptStored(t, n, jobs)
	}
}

func TestParkedJobsReachWebhooksAndShareConsumers(t *testing.T) {
	parallel(t)
	var ahead atomic.Int64
	e := newPushEndpoint(t).listen()
	n := Start(t, append(withParking(&ahead), pushAllow(e.addr))...)
	create(t, n, `{"name":"t","partitions":1}`)
	pushCreate(t, n, e, `"where":"value.endsWith('1')",`, "")
	call(t, n, "PUT /v1/queues/work", `{"topics":["t"]}`, jsonType).want(t, http.StatusCreated)
	produceDelayed(t, n, "t", 1000)
	awaitDelayed(t, n, "work", 1000, "")
	awaitDelayed(t, n, "q", 100, "")
	pushPatch(t, n, `{"where":"value.endsWith('11')"}`)
	awaitDelayed(t, n, "q", 10, "")

	ahead.Store(int64(3 * time.Hour))
	wait.Until(t, "the webhooks", func() bool { return len(e.requests()) == 10 })
	consumer := kafkaClient(t, []*Node{n}, kgo.ShareGroup("work"), kgo.ConsumeTopics("t"), kgo.FetchMaxWait(20*time.Millisecond))
	consumed := 0
	wait.UntilState(t, "the share consumer", func() (bool, any) {
		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		defer cancel()
		consumed += consumer.PollFetches(ctx).NumRecords()
		return consumed == 1000, consumed
	})
}

func TestDeliverNowPassesTheLimitOfDelayedJobs(t *testing.T) {
	parallel(t)
	n := Start(t, withParking(new(atomic.Int64))...)
	create(t, n, `{"name":"jobs","partitions":1}`)
	call(t, n, "PUT /v1/queues/work", `{"topics":["jobs"]}`, jsonType).want(t, http.StatusCreated)
	produceDelayed(t, n, "jobs", 8250)
	produce(t, n, "jobs", "due")
	awaitDelayed(t, n, "work", 16*512+12, "max_delayed") // four jobs of the first page are in memory too
	call(t, n, "POST "+workJobs+"0/8250/deliver-now", "").want(t, http.StatusOK)
	if _, ok := storedReceive(t, n, 1)["due"]; !ok {
		t.Error("another job was delivered")
	}
}

func TestParkingAwaitsTheUpgrade(t *testing.T) {
	long.Only(t)
	parallel(t)
	c := StartCluster(t, 3)
	create(t, c.Nodes[0], `{"name":"jobs","partitions":1,"replication_factor":3}`)
	// The next controller has not heard which version the stopped one reads, so it leaves the version at 7.
	old := slices.IndexFunc(c.Nodes, func(n *Node) bool { return n.Node().MetadataStatus().Controller() })
	n := c.Nodes[(old+1)%3]
	c.Stop(c.Nodes[old])
	metadata, _, _ := n.Broker.Internals()
	n.must(metadata.ProposeAndAwait(t.Context(), "lower the version", meta.AgreeOn(7)))
	call(t, n, "PUT /v1/queues/work", `{"topics":["jobs"]}`, jsonType).want(t, http.StatusCreated)
	const perWrite = 10_000
	for range queue.MaxDelayed/perWrite + 1 {
		produceDelayed(t, n, "jobs", perWrite)
	}
	produce(t, n, "jobs", "due")
	awaitDelayed(t, n, "work", queue.MaxDelayed, "max_delayed")
	c.Nodes[old].Restart()
	acceptStored(t, n, storedReceive(t, n, 1))
	c.Stop(n)
	awaitDelayed(t, c.Nodes[old], "work", queue.MaxDelayed+perWrite, "")
}

// unpackParked returns the files of testdata/make-parkeddir, and a clock by which one of their parked jobs is due.
func unpackParked(t *testing.T) (dir string, clock Option) {
	t.Helper()
	d := securedDir{t: t, files: TempDir(t)}
	unpack(t, "testdata/parkeddir-v1.tar.gz", d.files)
	made, err := time.Parse(time.RFC3339, d.file("made"))
	if err != nil {
		t.Fatal(err)
	}
	return d.files, WithClock(clockFrom(made.Add(2 * time.Hour)))
}

func TestOpensStoredParkedJobs(t *testing.T) {
	parallel(t)
	dir, clock := unpackParked(t)
	opened, restored := Start(t, clock, WithConfig(func(c *config.Config) { c.DataDir = filepath.Join(dir, "data") })), Start(t, clock)
	storedRestore(t, filepath.Join(dir, "backup"), restored)
	for _, n := range []*Node{opened, restored} {
		if _, ok := storedReceive(t, n, 1)["soon"]; !ok {
			t.Error("another job was delivered")
		}
		awaitDelayed(t, n, "work", 5000, "")
	}
}

func TestParkedJobsAreNotRestoredThroughAnOlderNode(t *testing.T) {
	parallel(t)
	dir, _ := unpackParked(t)
	old := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodGet {
			w.WriteHeader(http.StatusBadRequest)
		}
		_, _ = fmt.Fprint(w, `{"nodes":[{"id":1}]}`) // 0.4.0 has no max_format_version
	}))
	defer old.Close()
	c, err := client.New(old.URL)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if _, err := backup.Restore(t.Context(), c, filepath.Join(dir, "backup"), backupOptions()); !errors.Is(err, backup.ErrNewer) {
		t.Errorf("the restore returned %v", err)
	}
}
