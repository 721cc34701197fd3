package model

import (
	"errors"
	"fmt"
	"slices"
	"time"
)

const (
	jobs        = "jobs" // the topic, and the queue that reads it
	deadJobs    = "jobs.dead"
	queueStates = "__share_group_state"

	jobPartitions = 2
	queuePath     = "/v1/queues/" + jobs
	// pausedPath is a second queue of the jobs. It is created paused, and nothing resumes it.
	pausedPath = "/v1/queues/paused"
	// longDelay passes only when the clock jumps.
	longDelay = 2 * time.Minute
)

// queueClients are a producer, an administrator and workers.
func queueClients(w *worker) {
	switch w.index {
	case 0:
		produceJobs(w)
	case 1:
		administerJobs(w)
	case 4:
		for w.next(80) {
			w.workWithLimits()
		}
	case 5:
		runJobs(w)
	case 6:
		workOnLatest(w)
	default:
		workOnJobs(w)
	}
}

func workOnJobs(w *worker) {
	for w.next(40) {
		_ = w.work(w.cluster.client, w.anyNode, true) // faults make requests fail
	}
}

func (r *run) usesQueue() bool { return r.uses("queue") || r.uses("standby") }

func (r *run) createQueue() {
	settings := toJSON(object{
		"topics": []string{jobs}, "dead_letter_topic": deadJobs, "lock_ms": 1000, "max_deliveries": 3, "backoff_ms": []int{0, 100},
		"ordering": pick(r.plan.random("queue"), "none", "none", "key"),
	})
	r.await("the queue is created", func() error { return r.cluster.send(r.ctx, 1, "PUT "+queuePath, settings, jsonType).err() })
	paused := toJSON(object{"topics": []string{jobs}, "dead_letter_topic": nil, "paused": true})
	r.await("the paused queue is created", func() error { return r.cluster.send(r.ctx, 1, "PUT "+pausedPath, paused, jsonType).err() })
	r.createTimedQueue()
	r.createRunningQueue()
	r.createLatestQueue()
}

// redeployPaused repeats the PUT of the paused queue without "paused", and checks that it still delivers nothing.
func (w *worker) redeployPaused(c *client, node func() int32) error {
	settings := toJSON(object{"topics": []string{jobs}, "dead_letter_topic": nil, "lock_ms": pick(w.rng, 1000, 2000)})
	var queue struct{ Paused bool }
	if err := c.send(w.ctx, node(), "PUT "+pausedPath, settings, jsonType).decode(&queue); err != nil {
		return err
	}
	var page struct{ Records []delivery }
	err := c.send(w.ctx, node(), "POST "+pausedPath+"/receive", `{"limit":1}`, jsonType).decode(&page)
	if !queue.Paused || len(page.Records) > 0 {
		w.violate("resumed: after a PUT, paused is %t and the queue delivers %d record(s)", queue.Paused, len(page.Records))
	}
	return err
}

// produceJobs writes some jobs in transactions, which abort during faults.
func produceJobs(w *worker) {
	for w.next(30) {
		j := &job{
			value: w.newValue(), partition: w.rng.Int32N(jobPartitions), offset: noOffset,
			behavior: pick(w.rng, succeeds, succeeds, succeeds, succeeds, failsOnce, alwaysFails, isRejected),
		}
		record := object{"value": padded(j.value), "partition": j.partition, "key": fmt.Sprint("k", w.rng.IntN(40))}
		if w.chance(0.2) {
			j.due = w.clock.now().Add(pick(w.rng, millis(w.rng, 100, 2000), longDelay)).Truncate(time.Millisecond)
			record["deliver_at"] = j.due.Format(time.RFC3339Nano)
		}
		line, body := "POST /v1/topics/"+jobs+"/batches", object{"records": []object{record}}
		if w.chance(0.2) {
			record["topic"] = jobs
			line, body = "POST /v1/transactions", object{"produce": []object{record}}
		}
		w.jobs.add(j)
		w.jobs.written(j, attemptOf(w.cluster.send(w.ctx, w.anyNode(), line, toJSON(body), jsonType)))
	}
}

// copyQueue creates a queue with the state of the main queue, and checks that it delivers no job that was finished before.
func (w *worker) copyQueue() {
	path, began := "/v1/queues/"+w.newValue(), time.Now()
	defer w.cluster.send(w.ctx, w.anyNode(), "DELETE "+path, "") // a queue that is left behind affects no check
	settings := toJSON(object{"topics": []string{jobs}, "state_from": jobs, "dead_letter_topic": nil, "lock_ms": 1000})
	var page struct{ Records []delivery }
	if w.cluster.send(w.active, w.anyNode(), "PUT "+path, settings, jsonType).err() != nil ||
		w.cluster.send(w.active, w.anyNode(), "POST "+path+"/receive", `{"limit":20}`, jsonType).decode(&page) != nil {
		return // faults make requests fail
	}
	for _, d := range page.Records {
		if w.jobs.acceptedBefore(unpadded(d.Value), began) {
			w.violate("repeated by a copy: %s delivers %s, which was accepted before the state was copied", path, unpadded(d.Value))
		}
	}
}

// administerJobs trims the jobs, redeploys the paused queue, and copies the main queue.
// The operations move-leader and reassign also move the queue's partitions.
func administerJobs(w *worker) {
	for w.next(2500) {
		p := partitionID{jobs, w.rng.Int32N(jobPartitions)}
		before := w.jobs.trim(p.partition, w.rng.Float64()/3)
		if w.cluster.send(w.active, w.anyNode(), fmt.Sprintf("DELETE %s/records?before=%d", p.path(), before), "").outcome() == unknown {
			w.jobs.addUnsureTrim(p.partition, before)
		}
		_ = w.redeployPaused(w.cluster.client, w.anyNode) // faults make requests fail
		if !w.uses("standby") {                           // its checks compare all queues
			w.copyQueue()
		}
	}
}

type delivery struct {
	Value, Receipt string
	Delivery       int
}

// receive locks records, and adds the deliveries to the model.
func (w *worker) receive(c *client, node int32) ([]delivery, error) {
	var page struct{ Records []delivery }
	sent := time.Now()
	err := c.send(w.ctx, node, "POST "+queuePath+"/receive", `{"limit":8}`, jsonType).decode(&page)
	for _, d := range page.Records {
		if err := w.jobs.delivered(unpadded(d.Value), sent, w.clock.now()); err != nil {
			w.violate("node %d: %v", node, err)
		}
	}
	return page.Records, err
}

// work receives records once, and acknowledges them at another node. An unreliable worker
// sometimes abandons them.
func (w *worker) work(c *client, node func() int32, unreliable bool) error {
	records, err := w.receive(c, node())
	if len(records) == 0 || unreliable && w.chance(0.05) {
		return err
	}
	accept, release, reject := []string{}, []object{}, []object{}
	accepting := map[string]string{}
	for _, d := range records {
		switch value := unpadded(d.Value); w.jobs.decide(value, d.Delivery) {
		case succeeds:
			accept, accepting[d.Receipt] = append(accept, d.Receipt), value
		case isRejected:
			reject = append(reject, object{"receipt": d.Receipt, "reason": "rejected"})
		default:
			release = append(release, object{"receipt": d.Receipt})
		}
	}
	var body struct {
		Results []struct{ Receipt, Status string }
	}
	request := toJSON(object{"accept": accept, "release": release, "reject": reject})
	err = c.send(w.ctx, node(), "POST "+queuePath+"/ack", request, jsonType).decode(&body)
	for _, result := range body.Results {
		if value, ok := accepting[result.Receipt]; ok && result.Status == "ok" {
			w.jobs.confirm(value)
		}
	}
	return err
}

type queueCounts struct{ Waiting, Locked, Delayed, Dead, Expired int }

// drain works until the queue has no unfinished record, and returns its counts.
func (w *worker) drain(c *client, node func() int32) (counts queueCounts) {
	w.await("the queue is empty", func() error {
		var errs error
		for range 20 {
			errs = errors.Join(errs, w.work(c, node, false))
		}
		var status struct {
			queueCounts
			Partitions []struct{ Unavailable bool }
		}
		if err := errors.Join(errs, c.get(node(), queuePath, &status)); err != nil {
			return err
		}
		counts = status.queueCounts
		unavailable := slices.Contains(status.Partitions, struct{ Unavailable bool }{true})
		if unavailable || counts.Waiting+counts.Locked+counts.Delayed > 0 {
			return fmt.Errorf("%+v", status)
		}
		return nil
	})
	return counts
}

// verifyQueue drains the queue, and checks that every job has ended in one of the allowed ways.
func (r *run) verifyQueue(where string, c *client, model *jobModel) {
	if !r.usesQueue() {
		return
	}
	w := r.newWorker("drain", 0)
	w.jobs = model
	node := func() int32 { return 1 + w.rng.Int32N(int32(len(c.httpAddrs))) }
	r.await("the paused queue is redeployed", func() error { return w.redeployPaused(c, node) })
	w.verifyResults(where, c)
	end := queueEnd{counts: w.drain(c, node)}
	r.await("the dead letters and the jobs can be read", func() (err error) {
		if end.letters, err = c.readPages(node(), "/v1/topics/"+deadJobs+"/records?from=earliest"); err != nil {
			return err
		}
		end.stored, err = c.readPages(node(), "/v1/topics/"+jobs+"/records?from=earliest")
		return err
	})
	// The Idempotency-Key of a dead letter prevents a second copy only while it is remembered.
	end.mayRepeat = r.mayForgetKeys()
	r.note("%s: the queue has ended with %+v", where, end.counts)
	r.report(where, model.check(end))
	r.wait(0)
}
