package model

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"sync"
	"time"
)

const (
	// runningPath is a fourth queue of the jobs. Its one worker is healthy: it renews each job until it accepts it.
	runningPath = "/v1/queues/running"
	runningLock = 2 * time.Minute
	// storedAge is when a lock must survive a fault: the promised two seconds, and one for a busy machine.
	storedAge = 3 * time.Second
	// aftermath is how long leaders may still fail over after a fault has returned.
	aftermath = 2 * time.Second

	rollingRestartFault, lateCrashFault = "rolling-restart", "late-crash"
)

// runningModel knows when the cluster was disturbed. At other times, leaders change only on purpose.
type runningModel struct {
	mu          sync.Mutex
	disturbance []disturbance
}

type disturbance struct{ from, to time.Time }

// disturb begins a disturbance.
func (m *runningModel) disturb() (end func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	i := len(m.disturbance)
	m.disturbance = append(m.disturbance, disturbance{time.Now(), time.Now().Add(time.Hour)})
	return func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.disturbance[i].to = time.Now().Add(aftermath)
	}
}

// beginFault counts a fault as a disturbance, except for those of this file.
func (m *runningModel) beginFault(name string) (end func()) {
	if name == rollingRestartFault || name == lateCrashFault {
		return func() {}
	}
	return m.disturb()
}

func (m *runningModel) disturbed(from, to time.Time) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.ContainsFunc(m.disturbance, func(d disturbance) bool { return d.from.Before(to) && d.to.After(from) })
}

// rollingRestart follows the upgrade guide, so no job may start twice.
func rollingRestart(r *run, rng *rand.Rand) {
	for _, id := range shuffled(rng) {
		func() {
			defer r.withThreeCopies()()
			r.shutDown(rng, id)
			r.cluster.start(id)
		}()
	}
}

// lateCrash first lets jobs run for so long that they must keep their locks.
func lateCrash(r *run, rng *rand.Rand) {
	if r.uses("queue") {
		r.wait(aftermath + storedAge + time.Second)
	}
	defer r.running.disturb()()
	pick(rng, crashOne, crashAll)(r, rng)
}

func (r *run) createRunningQueue() {
	settings := toJSON(object{"topics": []string{jobs}, "dead_letter_topic": nil, "lock_ms": runningLock.Milliseconds()})
	r.await("the running queue is created", func() error { return r.cluster.send(r.ctx, 1, "PUT "+runningPath, settings, jsonType).err() })
}

type runningJob struct {
	receipt            string
	sent, received, to time.Time
	renewed            time.Time // by the nodes' clock, before the request
}

// runJobs counts the jobs that are delivered while it runs them. Faults make requests fail.
func runJobs(w *worker) {
	if w.standby != nil { // its operator causes faults of its own
		return
	}
	running, started, repeated := map[string]*runningJob{}, 0, 0
	for w.next(80) {
		var page struct{ Records []timedDelivery }
		sent, locked := time.Now(), w.clock.now()
		_ = w.cluster.send(w.ctx, w.anyNode(), "POST "+runningPath+"/receive", `{"limit":20}`, jsonType).decode(&page)
		for _, d := range page.Records {
			name := fmt.Sprintf("%d/%d", d.Partition, d.Offset)
			if earlier := running[name]; earlier != nil {
				repeated++
				w.checkRepeat(name, earlier)
			}
			started++
			running[name] = &runningJob{d.Receipt, sent, time.Now(), time.Now().Add(millis(w.rng, 0, 6000)), locked}
		}
		w.renewOrAccept(running)
	}
	w.note("the healthy worker has started %d jobs, of which %d were running already", started, repeated)
	w.cluster.send(w.ctx, w.anyNode(), "DELETE "+runningPath, "") // its idle watches would delay verifyUsage
}

func (w *worker) checkRepeat(name string, j *runningJob) {
	switch {
	case w.clock.now().Sub(j.renewed) >= runningLock: // the clock has jumped
	case w.running.disturbed(j.sent, j.received.Add(storedAge)):
	case w.wasFenced(j.sent.Add(-aftermath), j.received.Add(storedAge)):
	default:
		w.violate("started twice: job %s has been running since %s", name, timestamp(j.received))
	}
}

// wasFenced reports whether the controller took a node for dead between two times, as it may on a busy machine.
func (r *run) wasFenced(from, to time.Time) bool {
	fence := regexp.MustCompile(`(?m)^time=(\S+) .*msg="broker fenced"`)
	for id := 1; id <= 3; id++ {
		log, err := os.ReadFile(filepath.Join(r.logDir, fmt.Sprintf("node-%d.log", id)))
		if err != nil {
			r.t.Error(err)
		}
		for _, match := range fence.FindAllSubmatch(log, -1) {
			if at, err := time.Parse(time.RFC3339, string(match[1])); err == nil && at.After(from) && at.Before(to) {
				return true
			}
		}
	}
	return false
}

func (w *worker) renewOrAccept(running map[string]*runningJob) {
	accept, renew, byReceipt := []string{}, []object{}, map[string]*runningJob{}
	for name, j := range running {
		if time.Now().After(j.to) {
			accept = append(accept, j.receipt)
			delete(running, name)
		} else if w.clock.now().Sub(j.renewed) > time.Second {
			renew, byReceipt[j.receipt] = append(renew, object{"receipt": j.receipt}), j
		}
	}
	if len(accept)+len(renew) == 0 {
		return
	}
	var body struct {
		Results []struct{ Receipt, Status string }
	}
	sent := w.clock.now()
	_ = w.cluster.send(w.ctx, w.anyNode(), "POST "+runningPath+"/ack", toJSON(object{"accept": accept, "renew": renew}), jsonType).decode(&body)
	for _, result := range body.Results {
		if j := byReceipt[result.Receipt]; j != nil && result.Status == "ok" {
			j.renewed = sent
		}
	}
}
