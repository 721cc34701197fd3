package chaos

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server/client"
)

// jobHistory is what the workers know about one job.
type jobHistory struct {
	runs      int
	lostLocks int       // runs that ended without a confirmed outcome
	confirmed time.Time // when the first accept was confirmed
	revived   bool      // a receive that began after that time has delivered the job
}

// jobLedger has the history of every job that a worker has run.
type jobLedger struct {
	mu   sync.Mutex
	jobs map[client.JobID]*jobHistory
}

// receiveClock notes when a worker has sent its latest receive. A worker sends one receive at a time, and starts
// the received jobs before it sends the next receive.
type receiveClock struct {
	http.Transport
	sent time.Time
}

// RoundTrip implements http.RoundTripper.
func (c *receiveClock) RoundTrip(r *http.Request) (*http.Response, error) {
	if strings.HasSuffix(r.URL.Path, "/receive") {
		c.sent = time.Now()
	}
	return c.Transport.RoundTrip(r)
}

// timedTask is a job that succeeds after some time, even if its lock is lost meanwhile.
type timedTask time.Duration

func (d timedTask) Wait() error {
	time.Sleep(time.Duration(d))
	return nil
}

func (timedTask) Traceback() string { return "" }

// work runs a worker of the Go client on the queue "work" until ctx ends.
func (l *jobLedger) work(ctx context.Context, t *testing.T, urls []string) {
	c, err := client.New(strings.Join(urls, ","))
	if err != nil {
		t.Error(err)
		return
	}
	clock := new(receiveClock)
	defer clock.CloseIdleConnections()
	app := client.NewApp(c.Through(clock), client.AppOptions{OnError: func(err error) { t.Log(err) }})
	options := client.WorkOptions{Concurrency: 32, OnResult: l.ended}
	err = app.Queue("work").RunTasks(ctx, options, func(_ context.Context, r *client.QueueRecord) (client.Task, error) {
		l.started(r, clock.sent)
		if r.Offset%20 == 0 { // These jobs outlast a handover, so every change of leader interrupts some jobs.
			return timedTask(time.Second), nil
		}
		return timedTask(10 * time.Millisecond), nil
	})
	if err != nil {
		t.Errorf("a worker has failed: %v", err)
	}
}

func (l *jobLedger) started(r *client.QueueRecord, requested time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	id := client.JobID{Topic: r.Topic, Partition: r.Partition, Offset: r.Offset}
	if l.jobs[id] == nil {
		l.jobs[id] = new(jobHistory)
	}
	job := l.jobs[id]
	job.runs++
	job.revived = job.revived || !job.confirmed.IsZero() && job.confirmed.Before(requested)
}

func (l *jobLedger) ended(r client.JobResult) {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch job := l.jobs[r.Job]; {
	case r.Outcome != client.JobAccepted || r.LockLost:
		job.lostLocks++
	case job.confirmed.IsZero():
		job.confirmed = time.Now()
	}
}

// matching returns the jobs whose history satisfies a condition.
func (l *jobLedger) matching(condition func(*jobHistory) bool) (ids []client.JobID) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for id, job := range l.jobs {
		if condition(job) {
			ids = append(ids, id)
		}
	}
	return ids
}

func (j *jobHistory) isAccepted() bool { return !j.confirmed.IsZero() }

// A rolling upgrade from 0.5.0 under load, by the steps of docs/operations/UPGRADING.md, loses no record and no job,
// and delivers no accepted job again. If the queue is paused as that page says, no job runs twice at all. Otherwise the
// jobs that are running at a change of leader can run twice, because 0.5.0 has their locks only in its memory.
func TestUpgradeWithWorkers(t *testing.T) {
	prepareUpgrade(t)
	t.Run("paused", func(t *testing.T) { upgradeWithWorkers(t, true) })
	t.Run("unpaused", func(t *testing.T) { upgradeWithWorkers(t, false) })
}

func upgradeWithWorkers(t *testing.T, pause bool) {
	o := startOld(t, fifthRelease)
	c := o.cluster
	createTopic(t, c.Members[0].URL, `{"name":"t","partitions":3,"replication_factor":3}`)
	talk(t, c.Members[0], "PUT /v1/queues/work", `{"topics":["t"]}`, nil)
	load := &Polite{Load: NewLoad("t", 3, 2)}
	load.Load.Target(c.URLs()...)
	defer load.Load.client.CloseIdleConnections()
	stopLoad := begin(t, load.Run)
	ledger := &jobLedger{jobs: map[client.JobID]*jobHistory{}}
	stopWorkers := begin(t, func(ctx context.Context) {
		var workers sync.WaitGroup
		urls := c.URLs()
		for i := range urls { // Each worker begins at another node.
			workers.Go(func() { ledger.work(ctx, t, slices.Concat(urls[i:], urls[:i])) })
		}
		workers.Wait()
	})

	// flow waits for 200 more acknowledged records, and for as many accepted jobs unless the queue is paused.
	paused := false
	flow := func() {
		_, records := load.Load.History.Counts()
		jobs := len(ledger.matching((*jobHistory).isAccepted))
		o.await(func() error {
			_, acknowledged := load.Load.History.Counts()
			accepted := len(ledger.matching((*jobHistory).isAccepted))
			if acknowledged < records+200 || !paused && accepted < jobs+200 {
				return fmt.Errorf("only %d records and %d jobs have passed", acknowledged-records, accepted-jobs)
			}
			return nil
		})
	}
	api := clientOf(t, c.Members[0])
	awaitQueue := func(reached func(client.Queue) bool) {
		o.await(func() error {
			q, err := api.Queue(o.ctx, "work")
			if err == nil && (q.Incomplete || !reached(q)) {
				err = fmt.Errorf("the queue has %+v, incomplete: %v", q.QueueCounts, q.Incomplete)
			}
			return err
		})
	}
	setPaused := func(to bool) {
		paused = to
		talk(t, c.Members[0], "PATCH /v1/queues/work", fmt.Sprintf(`{"paused":%v}`, to), nil)
	}

	flow()
	if pause {
		setPaused(true)
		awaitQueue(func(q client.Queue) bool { return q.Locked == 0 })
	}
	controller, err := c.Controller(o.ctx)
	if err != nil {
		t.Fatal(err)
	}
	others := slices.DeleteFunc(slices.Clone(c.Members), func(m *Member) bool { return m == controller })
	for _, m := range append(others, controller) {
		o.renew(m, "t")
		flow()
	}
	// Jobs can be listed only after the finalization.
	o.await(func() error { return api.Call(o.ctx, "GET", "/v1/queues/work/jobs?state=locked", nil, nil) })
	if pause {
		setPaused(false)
		flow()
	}
	// From now on, a change of leader keeps the locks without a pause.
	leader, err := c.Leader(o.ctx, "t", 0)
	if err != nil {
		t.Fatal(err)
	}
	o.renew(leader, "t")
	flow()
	stopLoad()
	awaitQueue(func(q client.Queue) bool { return q.Waiting+q.Locked+q.Delayed == 0 })
	stopWorkers()

	records, faults := Check(load.Load, c.Members[0].URL)
	_, acknowledged := load.Load.History.Counts()
	accepted := ledger.matching((*jobHistory).isAccepted)
	revived := ledger.matching(func(j *jobHistory) bool { return j.revived })
	repeated := ledger.matching(func(j *jobHistory) bool { return j.runs > 1 })
	lostLock := ledger.matching(func(j *jobHistory) bool { return j.lostLocks > 0 })
	t.Logf("records: %d acknowledged, %d stored, %d faults", acknowledged, records, len(faults))
	t.Logf("jobs: %d accepted, %d delivered after a confirmed accept, %d run more than once, %d with a rejected accept",
		len(accepted), len(revived), len(repeated), len(lostLock))
	if len(accepted) != records {
		faults = append(faults, fmt.Sprintf("%d jobs were accepted for %d records", len(accepted), records))
	}
	if len(revived) > 0 {
		faults = append(faults, fmt.Sprintf("these jobs were delivered after a confirmed accept: %v", revived))
	}
	if pause && len(repeated) > 0 {
		faults = append(faults, fmt.Sprintf("these jobs ran more than once: %v", repeated))
	}
	if len(faults) > 0 {
		t.Errorf("%s\n%s", strings.Join(faults, "\n"), c.Logs())
	}
}
