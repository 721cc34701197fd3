package compat

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/test/chaos"
)

// HTTP and Java workers share many jobs, of which 1% always fail, while workers and nodes are
// killed. Exactly the failing jobs must end as dead letters, and all others must be delivered.
func TestJobsThroughKills(t *testing.T) {
	const (
		httpWorkers, deliveries = 4, 12
		topic, queue            = "jobs", "workers"
	)
	jobs, kills := 30_000, 3
	if wanted(t) {
		jobs, kills = 100_000, 6
	}
	lib := jars(t)
	classes := compileShareWorker(t, lib)
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	c := mortals(ctx, t, topic)
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatalf("%v\nThe nodes logged:\n%s", err, tail(c.Logs()))
		}
	}
	admin := newHTTPClient(t, c.URLs()...)
	spec := client.QueueSpec{Topics: []string{topic}, LockMs: 5000, MaxDeliveries: deliveries, BackoffMs: []int64{10}}
	_, err := admin.CreateQueue(ctx, queue, spec)
	must(err)

	var javaWorkers []*javaProgram
	startJava := func() {
		args := append(java(classes+":"+lib, "128m"), "ShareWorker", strings.Join(c.KafkaAddrs(), ","), queue, topic)
		javaWorkers = append(javaWorkers, launch(t, t.TempDir(), args...))
	}
	startJava()
	workers := &httpJobWorkers{queue: queue}
	start := func() { workers.start(ctx, t, c.URLs(), httpWorkers) }
	start()
	defer workers.kill()

	producer, written := newClient(t, c, kgo.RecordPartitioner(kgo.RoundRobinPartitioner())), 0
	began := time.Now()
	for i := range kills {
		// Each kill happens while both kinds of workers are busy with a new part of the jobs.
		worker := javaWorkers[len(javaWorkers)-1]
		before := strings.Count(worker.said(), "accepted ")
		workers.allowed.Store(workers.received.Load() + int64(jobs/kills/2))
		var part []*kgo.Record
		for ; written < jobs*(i+1)/kills; written++ {
			part = append(part, &kgo.Record{Topic: topic, Value: []byte(jobValue(written))})
		}
		must(producer.ProduceSync(ctx, part...).FirstErr())
		must(chaos.Await(ctx, func() error {
			if text := worker.said(); strings.Count(text, "accepted ") == before {
				return fmt.Errorf("the Java worker has accepted nothing new:\n%s", tail(text))
			}
			return nil
		}))
		t.Logf("kill %d after %v", i+1, time.Since(began).Round(time.Second))
		switch node := c.Members[i/2]; {
		case i%2 == 1:
			c.Kill(node)
			must(c.StartNode(ctx, node))
			must(c.Healthy(ctx, topic))
		default:
			worker.kill()
			workers.kill()
			startJava()
			start()
		}
	}
	workers.allowed.Store(int64(deliveries * jobs))

	var end client.Queue
	must(chaos.Await(ctx, func() (err error) {
		if end, err = admin.Queue(ctx, queue); err == nil && (end.Incomplete || end.Waiting+end.Locked+end.Delayed > 0) {
			err = fmt.Errorf("the queue is not empty: %+v", end)
		}
		return err
	}))
	workers.kill()
	if end.Dead != int64(jobs/100) || end.Expired != 0 {
		t.Errorf("%d jobs are dead and %d expired, want %d and 0", end.Dead, end.Expired, jobs/100)
	}

	letters := map[string]int{}
	dead := newReader(t, c, queue+".dead", func(r *kgo.Record) { letters[string(r.Value)]++ })
	must(dead.until(ctx, endOffsets(ctx, t, c, queue+".dead")))
	byJava, acceptedByJava := map[string]bool{}, map[string]int{}
	for _, worker := range javaWorkers {
		for line := range strings.Lines(worker.said()) {
			switch event, value, _ := strings.Cut(strings.TrimSpace(line), " "); event {
			case "delivered":
				byJava[value] = true
			case "accepted":
				acceptedByJava[value]++
			}
		}
	}
	wrong := 0
	for i := 0; i < jobs && wrong < 10; i++ {
		value, want := jobValue(i), 0
		if failing(value) {
			want = 1
		}
		_, byHTTP := workers.seen.Load(value)
		if letters[value] != want || !byHTTP && !byJava[value] || acceptedByJava[value] > 1 {
			wrong++
			t.Errorf("%s has %d dead letters, want %d; delivered over HTTP: %v, to Java: %v, which accepted it %d times",
				value, letters[value], want, byHTTP, byJava[value], acceptedByJava[value])
		}
	}
	t.Logf("HTTP workers had %d deliveries, and Java workers accepted %d jobs", workers.received.Load(), len(acceptedByJava))
	if workers.received.Load() == 0 {
		t.Error("the HTTP workers received nothing")
	}
}

func jobValue(i int) string {
	if i%100 == 37 {
		return fmt.Sprint("fail-", i)
	}
	return fmt.Sprint("job-", i)
}

func failing(value string) bool { return strings.HasPrefix(value, "fail") }

func newHTTPClient(t *testing.T, urls ...string) *client.Client {
	t.Helper()
	cl, err := client.New(strings.Join(urls, ","))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cl.Close)
	return cl
}

// endOffsets returns the sum of a topic's end offsets.
func endOffsets(ctx context.Context, t *testing.T, c *chaos.Cluster, topic string) (sum int) {
	t.Helper()
	ends, err := kadm.NewClient(newClient(t, c)).ListEndOffsets(ctx, topic)
	if err = errors.Join(err, ends.Error()); err != nil {
		t.Fatal(err)
	}
	ends.Each(func(o kadm.ListedOffset) { sum += int(o.Offset) })
	return sum
}

// httpJobWorkers accept jobs and release the failing ones.
type httpJobWorkers struct {
	queue string
	// They pause when received reaches allowed, so that a JVM that is starting also gets jobs.
	received, allowed atomic.Int64
	seen              sync.Map

	cancel  context.CancelFunc
	running sync.WaitGroup
}

func (w *httpJobWorkers) start(ctx context.Context, t *testing.T, urls []string, count int) {
	ctx, w.cancel = context.WithCancel(ctx)
	for i := range count {
		cl := newHTTPClient(t, slices.Concat(urls[i%len(urls):], urls[:i%len(urls)])...)
		w.running.Go(func() { w.work(ctx, cl) })
	}
}

// kill stops the workers without acknowledging what they hold.
func (w *httpJobWorkers) kill() {
	w.cancel()
	w.running.Wait()
}

func (w *httpJobWorkers) work(ctx context.Context, cl *client.Client) {
	var acks client.Acks
	for ctx.Err() == nil {
		_ = chaos.Await(ctx, func() error { // ends with a response or with ctx
			if w.received.Load() >= w.allowed.Load() {
				_, err := cl.Ack(ctx, w.queue, acks)
				acks = client.Acks{}
				return errors.Join(err, errors.New("paused"))
			}
			got, err := cl.Receive(ctx, w.queue, client.Receive{Limit: 50, WaitMs: 500, Acks: acks})
			if err != nil {
				return errors.Join(err, cl.Turn(ctx, cl.Server()))
			}
			acks = client.Acks{}
			for _, job := range got.Records {
				r, _ := job.Record() // an unreadable job is reported as not delivered
				w.received.Add(1)
				if w.seen.Store(string(r.Value), true); failing(string(r.Value)) {
					acks.Release = append(acks.Release, client.Release{Receipt: job.Receipt})
				} else {
					acks.Accept = append(acks.Accept, job.Receipt)
				}
			}
			return nil
		})
	}
}
