package model

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

const (
	tasks          = "tasks" // the topic, and the filtered queue that reads it
	deadTasks      = "tasks.dead"
	taskPartitions = 2
	tasksPath      = "/v1/queues/" + tasks
	// A task's value is its id between these and the rest of an object.
	taskStart, taskEnd = `{"id":"`, `"`
)

// controlClients use a filtered queue: a producer, operators who change single jobs, and workers.
func controlClients(w *worker) {
	q := taskClient{w, w.cluster.client, w.tasks}
	switch w.index { // faults make requests fail
	case 0:
		for w.next(40) {
			q.produce()
		}
	case 1, 2:
		for w.next(80) {
			q.operate()
		}
	case 3:
		for w.next(3000) {
			q.purge()
		}
	default:
		for w.next(100) { // slowly, so that operators find a backlog
			_ = q.work(true)
		}
	}
}

// createTaskQueue creates a queue in which only a reject makes a job dead, and only its write delays it.
func (r *run) createTaskQueue() {
	settings := toJSON(object{
		"topics": []string{tasks}, "dead_letter_topic": deadTasks, "where": "json.wanted == true",
		"lock_ms": 1000, "max_deliveries": 1000, "backoff_ms": []int{},
	})
	r.await("the filtered queue is created", func() error { return r.cluster.send(r.ctx, 1, "PUT "+tasksPath, settings, jsonType).err() })
}

// taskClient uses the filtered queue of one cluster, and checks each response against that cluster's model.
type taskClient struct {
	*worker
	client *client
	model  *taskModel
}

func (q taskClient) send(request, body string) *response {
	node := 1 + q.rng.Int32N(int32(len(q.client.httpAddrs)))
	if body == "" {
		return q.client.send(q.ctx, node, request, "")
	}
	return q.client.send(q.ctx, node, request, body, jsonType)
}

func (q taskClient) check(res *response, err error) {
	if err != nil {
		q.violate("%s at node %d of %d: %v", res.request, res.node, len(q.client.httpAddrs), err)
	}
}

func taskID(value string) string {
	id, _, _ := strings.Cut(strings.TrimPrefix(value, taskStart), taskEnd)
	return id
}

func jobPath(partition int32, offset int64) string {
	return fmt.Sprintf("%s/jobs/%s/%d/%d", tasksPath, tasks, partition, offset)
}

func (q taskClient) produce() {
	const wanted = `,"wanted":true}`
	rest := pick(q.rng, wanted, wanted, wanted, wanted, wanted, wanted, `,"wanted":false}`, `,"other":true}`, ` is not JSON`)
	t := &task{id: q.newValue(), matches: rest == wanted, delayed: q.chance(0.15), partition: q.rng.Int32N(taskPartitions), offset: noOffset}
	record := object{"value": padded(taskStart + t.id + taskEnd + rest), "partition": t.partition}
	if t.delayed {
		record["delay"] = "300d"
	}
	q.model.add(t)
	q.model.wrote(t, attemptOf(q.send("POST /v1/topics/"+tasks+"/batches", toJSON(object{"records": []object{record}}))))
}

func (q taskClient) operate() {
	t := q.model.recent(q.rng.IntN(pick(q.rng, 3, 30, 300)))
	switch n := q.rng.IntN(10); {
	case t == nil:
	case n < 4:
		_, _ = q.lookUp(t.id, jobPath(t.partition, t.offset))
	case n < 9:
		_ = q.change(pick(q.rng, cancelJob, cancelJob, resendJob, resendJob, deliverNow), t.id, jobPath(t.partition, t.offset))
	default:
		q.redriveOne()
	}
}

func (q taskClient) lookUp(id, path string) (s jobState, err error) {
	sent := time.Now()
	res := q.send("GET "+path, "")
	if err = res.decode(&s); err == nil {
		q.check(res, q.model.described(id, s, since(sent)))
	}
	return s, err
}

func (q taskClient) change(a action, id, path string) error {
	c := q.model.begin(a, id)
	res := q.send("POST "+path+"/"+string(a), "")
	var s jobState
	o, err := res.outcome(), res.decode(&s)
	if s.dying() { // a waiting job is left as it is
		o = unknown
	}
	if q.model.end(c, o); err == nil {
		q.check(res, q.model.described(id, s, since(c.sent)))
	}
	return err
}

func (q taskClient) purge() {
	a := pick(q.rng, purgeLive, purgeLive, purgeDead)
	c := q.model.begin(a, "")
	q.model.end(c, q.send("POST "+tasksPath+"/purge", toJSON(object{"include_dead": a == purgeDead})).outcome())
}

// deadLetters pages through the dead jobs, and returns them by id.
func (q taskClient) deadLetters() (map[string]jobState, error) {
	dead := map[string]jobState{}
	for token := ""; ; {
		var page struct {
			Jobs []jobState
			Next string `json:"next_page_token"`
		}
		sent := time.Now()
		res := q.send("GET "+tasksPath+"/dead-letters?limit=5"+token, "")
		if err := res.decode(&page); err != nil {
			return nil, err
		}
		for _, s := range page.Jobs {
			id := taskID(s.Record.Value)
			dead[id] = s
			q.check(res, q.model.described(id, s, since(sent)))
		}
		if page.Next == "" {
			return dead, nil
		}
		token = "&page_token=" + page.Next
	}
}

// redriveOne selects a dead job by its offset or by a search.
func (q taskClient) redriveOne() {
	dead, _ := q.deadLetters()
	if len(dead) == 0 {
		return
	}
	id := pick(q.rng, slices.Sorted(maps.Keys(dead))...)
	byOffset := object{"jobs": []object{{"topic": tasks, "partition": dead[id].Partition, "offset": dead[id].Offset}}}
	c := q.model.begin(redriveJob, id)
	res := q.send("POST "+tasksPath+"/redrive", toJSON(pick(q.rng, byOffset, object{"where": fmt.Sprintf("json.id == %q", id)})))
	var body struct{ Redriven int }
	o := res.outcome()
	if res.decode(&body) == nil && body.Redriven == 0 {
		o = notApplied
	}
	q.model.end(c, o)
	if body.Redriven > 1 {
		q.check(res, fmt.Errorf("false response: a redrive of %s counted %d jobs", id, body.Redriven))
	}
}

// work receives records once, and acknowledges them. An unreliable worker also abandons, releases and rejects them.
func (q taskClient) work(unreliable bool) error {
	var page struct{ Records []delivery }
	sent := time.Now()
	res := q.send("POST "+tasksPath+"/receive", `{"limit":4}`)
	if err := res.decode(&page); err != nil || len(page.Records) == 0 {
		return err
	}
	for _, d := range page.Records {
		q.check(res, q.model.delivered(taskID(d.Value), since(sent)))
	}
	if unreliable {
		q.next(40) // operators find locked jobs
	}
	acks, changes := map[string][]any{"accept": {}}, map[string]*change{}
	for _, d := range page.Records {
		id := taskID(d.Value)
		failed := object{"receipt": d.Receipt, "reason": failure(id)}
		switch n := q.rng.IntN(20); {
		case n < 12 || !unreliable:
			acks["accept"], changes[d.Receipt] = append(acks["accept"], d.Receipt), q.model.begin(acceptJob, id)
		case n < 16:
			acks["reject"], changes[d.Receipt] = append(acks["reject"], failed), q.model.begin(rejectJob, id)
		case n < 19:
			acks["release"] = append(acks["release"], failed)
		}
	}
	var body struct {
		Results []struct{ Receipt, Status string }
	}
	err := q.send("POST "+tasksPath+"/ack", toJSON(acks)).decode(&body)
	for _, result := range body.Results {
		// Any other status leaves the outcome unknown: a node that retries a reject gets "expired".
		if c := changes[result.Receipt]; c != nil && result.Status == "ok" {
			q.model.end(c, acknowledged)
		}
	}
	return err
}

// finish ends the delays of jobs and works, until each has ended. It returns the ids of the dead ones.
func (q taskClient) finish(unfinished map[string]string) (dead []string) {
	q.await("all jobs of the filtered queue have ended", func() error {
		var errs error
		for range 10 {
			errs = errors.Join(errs, q.work(false))
		}
		for id, path := range unfinished {
			switch s, err := q.lookUp(id, path); {
			case err != nil:
				return err
			case s.State == "delayed":
				errs = errors.Join(errs, q.change(deliverNow, id, path), fmt.Errorf("%s was delayed", path))
			case s.State == "waiting" || s.State == "locked":
				errs = errors.Join(errs, fmt.Errorf("%s is %s", path, s.State))
			case s.State == "dead":
				dead = append(dead, id)
				fallthrough
			default:
				delete(unfinished, id)
			}
		}
		return errs
	})
	return dead
}

// verifyTasks requires each record to end in a way that a client has asked for, and the
// lookups, the list of dead letters and the counts to agree.
func (r *run) verifyTasks(where string, c *client, model *taskModel) {
	if !r.uses("job-control") {
		return
	}
	q, paths := taskClient{r.newWorker("finish", 0), c, model}, map[string]string{}
	for p := range int32(taskPartitions) {
		r.await("the tasks can be read", func() error {
			stored, err := c.readPages(1, partitionID{tasks, p}.path()+"/records?from=earliest&linearizable=true")
			for _, record := range stored {
				paths[taskID(record.Value)] = jobPath(p, record.Offset)
			}
			return err
		})
	}
	total := len(paths)
	dead := q.finish(paths)
	slices.Sort(dead)
	r.await(where+": the list of dead letters and the counts agree with the lookups", func() error {
		var counts queueCounts
		listed, err := q.deadLetters()
		if err := errors.Join(err, q.send("GET "+tasksPath, "").decode(&counts)); err != nil {
			return err
		}
		if ids := slices.Sorted(maps.Keys(listed)); !slices.Equal(ids, dead) || counts != (queueCounts{Dead: len(dead)}) {
			return fmt.Errorf("%v are dead, but the list has %v, and the counts are %+v", dead, ids, counts)
		}
		return nil
	})
	r.note("%s: %d tasks have ended, %d of them dead", where, total, len(dead))
	r.wait(0)
}
