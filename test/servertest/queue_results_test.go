package servertest

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/test/long"
	"github.com/chroniklog/chronik/test/wait"
)

// awaitResult returns the result of a job, or why it has none.
func awaitResult(t *testing.T, n *Node, path string) string {
	t.Helper()
	var job struct {
		Result json.RawMessage
		Error  string `json:"result_error"`
	}
	call(t, n, "GET "+path+"?wait=20", "").want(t, http.StatusOK).decode(t, &job)
	return string(job.Result) + job.Error
}

//test:race
func TestResultsSurviveFailoverAndRestore(t *testing.T) {
	parallel(t)
	c := StartCluster(t, 3)
	n := c.Nodes[0]
	create(t, n, `{"name":"jobs","partitions":3,"replication_factor":3}`)
	call(t, n, "PUT /v1/queues/work", `{"topics":["jobs"],"lock_ms":600000,"result_ttl_ms":3600000}`, jsonType).want(t, http.StatusCreated)
	for p := range 3 {
		produce(t, n, fmt.Sprint("jobs?partition=", p), fmt.Sprint(p))
	}
	jobs := storedReceive(t, n, 3)
	for value, job := range jobs {
		storedAck(t, n, `{"accept":[{"receipt":%q,"result":%s}]}`, job.Receipt, value)
	}
	lost := partitions(t, n, "work.results")[0].Leader
	c.Nodes[lost-1].Kill()
	n = c.Nodes[lost%3]
	awaitCounts(t, n, "work", noJobs)
	for _, job := range jobs {
		call(t, n, "POST /v1/queues/work/ack", fmt.Sprintf(`{"accept":[{"receipt":%q,"result":"late"}]}`, job.Receipt), jsonType)
	}
	restored := Start(t)
	for _, node := range []*Node{n, restored} {
		for value := range jobs {
			if got := awaitResult(t, node, workJobs+value+"/0"); got != value {
				t.Errorf("job %s has the result %s", value, got)
			}
		}
		if node == n {
			storedRestore(t, takeForRewind(t, n), restored)
		}
	}
}

func TestErasureRemovesResults(t *testing.T) {
	parallel(t)
	n := Start(t, NoSync())
	create(t, n, `{"name":"jobs","partitions":1}`)
	call(t, n, "PUT /v1/queues/work", `{"topics":["jobs"],"result_ttl_ms":3600000}`, jsonType).want(t, http.StatusCreated)
	produce(t, n, "jobs?key=ada", "ada")
	produce(t, n, "jobs?key=bob", "bob")
	jobs := storedReceive(t, n, 2)
	storedAck(t, n, `{"accept":[{"receipt":%q,"result":"SECRET"},{"receipt":%q,"result":"kept"}]}`, jobs["ada"].Receipt, jobs["bob"].Receipt)
	if filesWithText("SECRET", n) == nil {
		t.Fatal("no file has the result")
	}
	progress := requestErasure(t, n, "jobs/records?key=ada&purge=true")
	if a := call(t, n, "GET "+workJobs+"0/0", ""); strings.Contains(string(a.body), "SECRET") {
		t.Errorf("an erased job is %s", a.body)
	}
	awaitErased(t, n, progress, n)
	if got := awaitResult(t, n, workJobs+"0/1"); got != `"kept"` {
		t.Errorf("the other job has the result %s", got)
	}
}

func TestPushKeepsResponsesAndPriorities(t *testing.T) {
	parallel(t)
	e := newPushEndpoint(t).listen()
	e.handle(func(w http.ResponseWriter, _ *http.Request, body string) { _, _ = fmt.Fprintf(w, `{"echo": %q}`, body) })
	n := Start(t, pushAllow(e.addr))
	for _, topic := range []string{"bulk", "urgent", "bulk", "urgent", "urgent"} {
		produce(t, n, topic, topic)
	}
	call(t, n, "PUT /v1/queues/q", fmt.Sprintf(`{"topics":["urgent","bulk"],"priority":"topics","result_ttl_ms":3600000,`+
		`"push":{"url":"http://%s/","concurrency":1}}`, e.addr), jsonType).want(t, http.StatusCreated)
	var order []string
	for _, r := range e.await(5) {
		order = append(order, r.body)
	}
	if got := strings.Join(order, " "); got != "urgent urgent urgent bulk bulk" {
		t.Errorf("the order is %s", got)
	}
	if got := awaitResult(t, n, "/v1/queues/q/jobs/bulk/0/1"); got != `{"echo":"bulk"}` {
		t.Errorf("the result is %s", got)
	}
}

func TestPushRejectionsAreNoOutage(t *testing.T) {
	parallel(t)
	e := newPushEndpoint(t).listen()
	e.handle(func(w http.ResponseWriter, _ *http.Request, body string) {
		if body != "valid" {
			w.WriteHeader(http.StatusUnprocessableEntity)
		}
	})
	clock := new(pushClock)
	n := Start(t, pushAllow(e.addr), WithClock(clock.now))
	pushBacklog(t, n, 5)
	pushCreate(t, n, e, `"backoff_ms":[0],`, "")
	if q := pushAwait(t, n, "an open breaker", func(q pushQueue) bool { return q.Push.Probing }); q.Dead > 0 {
		t.Errorf("without a valid record: %+v", q)
	}
	produce(t, n, "t", "valid")
	pushAwait(t, n, "five dead records", func(q pushQueue) bool { return q.finished() && q.Dead == 5 })
}

// Each node leads one partition of each topic, so the urgent jobs come from all of them.
func TestPriorityInACluster(t *testing.T) {
	long.Only(t)
	parallel(t)
	c := StartCluster(t, 3)
	n := c.Nodes[0]
	for _, topic := range []string{"bulk", "urgent"} {
		create(t, n, fmt.Sprintf(`{"name":%q,"partitions":3,"replication_factor":3}`, topic))
		for i := range 12 {
			produce(t, n, fmt.Sprint(topic, "?partition=", i%3), topic)
		}
	}
	call(t, n, "PUT /v1/queues/work", `{"topics":["urgent","bulk"],"priority":"topics"}`, jsonType).want(t, http.StatusCreated)
	awaitCounts(t, n, "work", "{Waiting:24 Locked:0 Delayed:0 Dead:0 Expired:0}")
	var order []string
	wait.Until(t, "all jobs", func() bool {
		var page struct{ Records []storedJob }
		call(t, c.Nodes[len(order)%3], "POST /v1/queues/work/receive", `{"wait_ms":20000}`, jsonType).want(t, http.StatusOK).decode(t, &page)
		order = append(order, page.Records[0].Value)
		return len(order) == 24
	})
	if slices.Index(order, "bulk") != 12 {
		t.Errorf("the order is %s", order)
	}
}

func TestPushPriorityInACluster(t *testing.T) {
	long.Only(t)
	parallel(t)
	e, proceed := newPushEndpoint(t).listen(), make(chan struct{})
	defer close(proceed)
	e.handle(func(_ http.ResponseWriter, _ *http.Request, body string) {
		if body == "urgent" {
			<-proceed
		}
	})
	c := StartCluster(t, 3, pushAllow(e.addr))
	n := c.Nodes[0]
	create(t, n, `{"name":"t","partitions":3,"replication_factor":3}`)
	call(t, n, "PUT /v1/queues/q", fmt.Sprintf(`{"topics":["urgent","t"],"priority":"topics","push":{"url":"http://%s/","concurrency":1}}`, e.addr),
		jsonType).want(t, http.StatusCreated)
	// A node that is still loading a partition has already asked the other nodes, so each node sends a record first.
	const first = 3
	for p := range first {
		produce(t, n, fmt.Sprint("t?partition=", p), "first")
	}
	e.await(first)
	pushAwait(t, n, "the first records", func(q pushQueue) bool { return q.Waiting+q.Locked == 0 })
	for range 10 {
		produce(t, n, "urgent?partition=0", "urgent")
	}
	e.await(first + 1)
	pushBacklog(t, n, 30)
	pushAwait(t, n, "the backlog", func(q pushQueue) bool { return q.Waiting+q.Locked == 40 })
	for range 9 {
		proceed <- struct{}{}
	}
	// The last urgent request holds nothing back once it has started.
	if i := slices.IndexFunc(e.await(first + 11)[first:], func(r pushed) bool { return r.body != "urgent" }); i < 9 {
		t.Errorf("request %d is not urgent", i)
	}
}

func TestJobControlsAwaitTheUpgrade(t *testing.T) {
	long.Only(t)
	parallel(t)
	c := StartCluster(t, 3)
	call(t, c.Nodes[0], "PUT /v1/queues/work", `{"topics":["jobs"]}`, jsonType).want(t, http.StatusCreated)
	produce(t, c.Nodes[0], "jobs", "job")
	// The next controller has not heard which version the stopped one reads, so it leaves the lowered version.
	old := slices.IndexFunc(c.Nodes, func(n *Node) bool { return n.Node().MetadataStatus().Controller() })
	n := c.Nodes[(old+1)%3]
	c.Stop(c.Nodes[old])
	metadata, _, _ := n.Broker.Internals()
	n.must(metadata.ProposeAndAwait(t.Context(), "lower the version", meta.AgreeOn(8)))
	for _, request := range [][2]string{
		{"PATCH /v1/queues/work", `{"result_ttl_ms":60000}`}, {"PATCH /v1/queues/work", `{"priority":"topics"}`},
		{"PATCH /v1/queues/work", `{"latest_per_key":true}`}, {"GET /v1/queues/work/jobs"}, {"POST /v1/queues/work/cancel", "{}"},
	} {
		if a := call(t, n, request[0], request[1], jsonType); a.StatusCode < 400 || !strings.Contains(string(a.body), "upgrade") {
			t.Errorf("%s: %s %s", request, a.Status, a.body)
		}
	}
}

func TestJobIsKnownBeforeItIsReplicated(t *testing.T) {
	long.Only(t)
	parallel(t)
	c := StartCluster(t, 3)
	create(t, c.Nodes[0], `{"name":"jobs","partitions":1,"replication_factor":3}`)
	call(t, c.Nodes[0], "PUT /v1/queues/work", `{"topics":["jobs"]}`, jsonType).want(t, http.StatusCreated)
	n := c.Nodes[partitions(t, c.Nodes[0], "jobs")[0].Leader-1]
	for offset := range 30 {
		call(t, n, "POST /v1/topics/jobs/records?acks=leader", "job").want(t, http.StatusCreated)
		call(t, n, fmt.Sprint("GET ", workJobs, "0/", offset), "").want(t, http.StatusOK)
	}
}

// A starting node serves other nodes before it knows the topics.
func TestJobIsKnownWhileItsLeaderStarts(t *testing.T) {
	long.Only(t)
	parallel(t)
	c := StartCluster(t, 3)
	create(t, c.Nodes[0], `{"name":"jobs","partitions":1,"replication_factor":1}`)
	call(t, c.Nodes[0], "PUT /v1/queues/work", `{"topics":["jobs"]}`, jsonType).want(t, http.StatusCreated)
	produce(t, c.Nodes[0], "jobs", "job")
	id := partitions(t, c.Nodes[0], "jobs")[0].Leader
	leader, url := c.Nodes[id-1], c.Nodes[id%3].URL+workJobs+"0/0"
	ctx, cancel := context.WithCancel(t.Context())
	var readers sync.WaitGroup
	defer readers.Wait()
	defer cancel()
	for range 16 {
		readers.Go(func() {
			for ctx.Err() == nil {
				request, _ := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
				response, err := http.DefaultClient.Do(request)
				if err != nil {
					continue
				}
				body, _ := io.ReadAll(response.Body)
				_ = response.Body.Close()
				if response.StatusCode/100 == 4 {
					t.Errorf("%s: %s", response.Status, body)
					return
				}
			}
		})
	}
	for range 3 {
		leader.Kill()
		leader.Restart()
		call(t, leader, "GET "+workJobs+"0/0", "").want(t, http.StatusOK)
	}
}
