package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"time"

	"golang.org/x/sync/errgroup"
)

const (
	standbyRoundTrip = 80 * time.Millisecond
	// The load is one batch and one receive in each tick: 1,000 jobs per second.
	standbyTick  = 25 * time.Millisecond
	standbyBatch = 25
)

// standbyWorkload has a queue on the first of its topics.
type standbyWorkload struct {
	name, what         string
	topics, partitions int
	busy               bool
}

// distantCopy is a cluster with a standby or a plain mirror in another region. The source's name is its column in the table.
type distantCopy struct {
	source, target *kafkaServer
}

// mirrorStatus is what the benchmark needs of a mirror's description.
type mirrorStatus struct {
	Sync []struct {
		Kind     string
		SyncedAt time.Time `json:"synced_at"`
	}
	Promotion struct {
		State    string
		Blockers []string
	}
}

func (s *mirrorStatus) stateAge() time.Duration {
	var at time.Time
	for _, sync := range s.Sync {
		if sync.Kind == "state" {
			at = sync.SyncedAt
		}
	}
	return time.Since(at)
}

// runStandby compares a standby with a plain mirror.
func (b *bench) runStandby(ctx context.Context) error {
	b.rounds, b.length = min(b.rounds, kafkaRounds), 2*mirrorSyncInterval
	if b.short {
		b.rounds, b.length = 1, mirrorSyncInterval
	}
	began := time.Now()
	defer func() { b.printKafka(os.Stdout, time.Since(began)) }()
	return b.inRounds(began, func() error {
		for _, w := range []standbyWorkload{
			{"load", "standby, 1,000 jobs/s", 1, 6, true},
			{"idle", "standby, 1,000 idle partitions", idleTopics, idleTopicPartitions, false},
		} {
			if !b.wanted(w.name) {
				continue
			}
			if err := b.standbyRound(ctx, w); err != nil {
				return fmt.Errorf("%s: %w", w.name, err)
			}
		}
		return nil
	})
}

// standbyRound measures both sources at the same time, because the machine's speed varies by more than the target allows.
func (b *bench) standbyRound(ctx context.Context, w standbyWorkload) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	standby, mirror := new(distantCopy), new(distantCopy)
	defer standby.kill()
	defer mirror.kill()
	var starting errgroup.Group
	for c, settings := range map[*distantCopy]map[string]any{standby: {"standby": true}, mirror: {"topics": []string{"*"}}} {
		if err := b.startDistant(ctx, c); err != nil {
			return err
		}
		starting.Go(func() error { return c.prepare(ctx, w, settings) })
	}
	if err := starting.Wait(); err != nil {
		return err
	}
	standby.source.name, mirror.source.name = chronikName, defaultName
	if err := b.standbyCost(ctx, w, standby, mirror); err != nil {
		return err
	}
	mirror.kill()
	pause, err := standby.plannedSwitch(ctx, w)
	if err == nil {
		b.measured(kafkaRow{phase: w.what, what: "writes stop in a planned switch", unit: "s", less: true, own: 5}, standby.source, pause.Seconds())
	}
	return err
}

func (b *bench) startDistant(ctx context.Context, c *distantCopy) (err error) {
	name := fmt.Sprint(len(b.servers))
	c.source, err = b.startChronikAt(ctx, "source"+name, clusterSize, standbyRoundTrip)
	if err == nil {
		c.target, err = b.startChronik(ctx, "target"+name, clusterSize, "--mirror-allow", "127.0.0.1/32")
	}
	return err
}

func (c *distantCopy) kill() {
	for _, s := range []*kafkaServer{c.source, c.target} {
		if s != nil {
			s.kill()
		}
	}
}

func (c *distantCopy) url() string {
	return "http://" + c.target.nodes[0].address + "/v1/mirrors/bench"
}

// prepare creates the topics, the queue and the mirror, and waits until one record of each partition is copied.
func (c *distantCopy) prepare(ctx context.Context, w standbyWorkload, settings map[string]any) error {
	node := c.source.nodes[0]
	var lines []byte
	var ends []int64
	for p := range w.partitions {
		lines, ends = fmt.Appendf(lines, "{\"partition\":%d,\"json\":0}\n", p), append(ends, 1)
	}
	for i := range w.topics {
		topic := fmt.Sprint("t", i)
		if err := c.source.create(ctx, topic, w.partitions); err != nil {
			return err
		}
		if err := post(ctx, node, "/v1/topics/"+topic+"/batches", "application/x-ndjson", lines); err != nil {
			return err
		}
	}
	if err := putQueue(ctx, node, "jobs", map[string]any{"topics": []string{"t0"}}); err != nil {
		return err
	}
	if err := finishJobs(ctx, newJobClient(ctx, node, "jobs", pollLimit), w.partitions); err != nil {
		return err
	}
	settings["source"] = c.source.seeds
	body, err := json.Marshal(settings)
	if err == nil {
		_, err = send(ctx, http.MethodPut, c.url(), "application/json", body)
	}
	for i := 0; i < w.topics && err == nil; i++ {
		_, err = c.target.awaitEnds(ctx, fmt.Sprint("t", i), ends)
	}
	return err
}

// finishJobs receives count more jobs, and accepts all that the worker has.
func finishJobs(ctx context.Context, worker *jobClient, count int) error {
	return await(ctx, "the remaining jobs", func(ctx context.Context) (bool, error) {
		n, err := worker.receive(ctx)
		count -= n
		return err == nil && n == 0 && count <= 0, err
	})
}

// load writes and finishes a fixed number of jobs at a fixed rate.
func (c *distantCopy) load(ctx context.Context, length time.Duration) error {
	node, random := c.source.nodes[0], rand.New(rand.NewPCG(1, 2))
	lines := bytes.Repeat(fmt.Appendf(nil, "{\"json\":%s}\n", event(random)), standbyBatch)
	worker, began, waiting := newJobClient(ctx, node, "jobs", pollLimit), time.Now(), 0
	for due := time.Duration(0); due < length; due += standbyTick {
		time.Sleep(time.Until(began.Add(due + rand.N(standbyTick)))) // The jitter keeps one source from always going first.
		if err := post(ctx, node, "/v1/topics/t0/batches", "application/x-ndjson", lines); err != nil {
			return err
		}
		n, err := worker.receive(ctx)
		if err != nil {
			return err
		}
		waiting += standbyBatch - n
	}
	return finishJobs(ctx, worker, waiting)
}

// standbyCost measures the CPU time of the sources, and the lag of the standby.
func (b *bench) standbyCost(ctx context.Context, w standbyWorkload, standby, mirror *distantCopy) error {
	time.Sleep(idleSettle)
	both := []*distantCopy{standby, mirror}
	var loads errgroup.Group
	var cpu []float64
	began := time.Now()
	for _, c := range both {
		cpu = append(cpu, c.source.cpu())
		if w.busy {
			loads.Go(func() error { return c.load(ctx, b.length) })
		}
	}
	var oldest time.Duration
	loads.Go(func() error {
		for ; time.Since(began) < b.length; time.Sleep(230 * time.Millisecond) { // This period drifts against the standby's.
			var status mirrorStatus
			if err := getJSON(ctx, standby.url(), &status); err != nil {
				return err
			}
			oldest = max(oldest, status.stateAge())
		}
		return nil
	})
	if err := loads.Wait(); err != nil {
		return err
	}
	row := kafkaRow{phase: w.what, peer: "plain mirror", what: "CPU of the source, of one core", unit: "%", scale: 100, less: true, goals: [2]float64{1.1}}
	for i, c := range both {
		b.measured(row, c.source, (c.source.cpu()-cpu[i])/b.length.Seconds())
	}
	b.measured(kafkaRow{phase: w.what, what: "highest age of the queue state", unit: "s", less: true, own: 5}, standby.source, oldest.Seconds())
	return nil
}

// plannedSwitch returns the time from the source's last acknowledged write to the standby's first.
func (c *distantCopy) plannedSwitch(ctx context.Context, w standbyWorkload) (pause time.Duration, err error) {
	var load errgroup.Group
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer func() {
		cancel()
		_ = load.Wait() // It fails when the source becomes read-only.
	}()
	if w.busy {
		load.Go(func() error { return c.load(ctx, time.Minute) })
	}
	last := time.Now()
	if _, err := send(ctx, http.MethodPost, c.url()+"/promote", "application/json", []byte("{}")); err != nil {
		return 0, err
	}
	write := func(s *kafkaServer) error {
		return post(ctx, s.nodes[0], "/v1/topics/t0/records", "application/json", []byte("0"))
	}
	for ; write(c.source) == nil; time.Sleep(standbyTick) {
		last = time.Now()
	}
	for ; ctx.Err() == nil; time.Sleep(standbyTick) {
		if write(c.target) == nil {
			return time.Since(last), nil
		}
	}
	var status mirrorStatus
	err = getJSON(context.WithoutCancel(ctx), c.url(), &status)
	return 0, errors.Join(err, fmt.Errorf("the standby accepts no writes: %+v", status.Promotion))
}
