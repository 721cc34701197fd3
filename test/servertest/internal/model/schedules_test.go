package model

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"
)

const (
	ticks          = "ticks" // the topic of all schedules
	tickPartitions = 2

	// The schedules. All are due every minute, but the last one is paused.
	everyTime, latestTime, onDemand = "every-time", "latest-time", "on-demand"

	// maxMinutes pass in a run, so that "missed": "all" covers any outage.
	maxMinutes = 500
	// scheduleClockLag keeps the schedules' clock behind the nodes' clock. As in a real cluster, a run's record is then
	// never older than its due time, which the search for runs in a restored log relies on.
	scheduleClockLag = 24 * time.Hour
)

// scheduleModel is what clients know about the schedules. Each field has one writer, and is read after that has stopped.
type scheduleModel struct {
	// clock is the time of the schedules alone: locks and retention must not expire every few steps.
	clock    clock
	creation span                   // by that clock
	runs     map[string]scheduleRun // by the Idempotency-Key of a run on demand
}

type scheduleRun struct {
	Partition int32
	Offset    int64
}

func scheduleSettings(name, value string) string {
	settings := object{"cron": "* * * * *", "topic": ticks, "record": object{"value": value}, "paused": name == onDemand}
	if name == everyTime {
		settings["missed"] = "all"
	}
	return toJSON(settings)
}

func (r *run) createSchedules() {
	m := &r.schedules
	m.runs, m.creation.sent = map[string]scheduleRun{}, m.clock.now()
	for _, name := range []string{everyTime, latestTime, onDemand} {
		r.await("schedule "+name+" is created", func() error {
			return r.cluster.send(r.ctx, 1, "PUT /v1/schedules/"+name, scheduleSettings(name, "a"), jsonType).err()
		})
	}
	m.creation.ended = m.clock.now()
}

// delayScheduleStep slows a run down, so that most faults find one that is half done.
func (r *run) delayScheduleStep(ctx context.Context, step string) {
	if step != "due" && r.active.Err() == nil {
		sleep(ctx, 25*time.Millisecond)
	}
}

// scheduleClients advance the time, redeploy the schedules, and run one on demand.
func scheduleClients(w *worker) {
	switch w.index {
	case 0:
		for minutes := 0; minutes < maxMinutes && w.next(250); {
			step := pick(w.rng, 1, 1, 1, 3)
			w.schedules.clock.jump(time.Duration(step) * time.Minute)
			minutes += step
		}
	case 1:
		for w.next(800) { // neither the same settings nor another record may lose a due time
			name := pick(w.rng, everyTime, latestTime)
			w.cluster.send(w.active, w.anyNode(), "PUT /v1/schedules/"+name, scheduleSettings(name, pick(w.rng, "a", "b")), jsonType)
		}
	default:
		for keys := []string{}; w.next(300); {
			keys = append(keys, w.newValue())
			w.runOnDemand(keys[len(keys)-1])
			if w.chance(0.5) { // also a run that is no longer among the schedule's last ones
				w.runOnDemand(pick(w.rng, keys...))
			}
		}
	}
}

// runOnDemand retries until the run is acknowledged.
func (w *worker) runOnDemand(key string) {
	var got scheduleRun
	ok := w.eventually("the run "+key+" is acknowledged", func() error {
		return w.cluster.send(w.ctx, w.anyNode(), "POST /v1/schedules/"+onDemand+"/run", "", "Idempotency-Key: "+key).decode(&got)
	})
	if first, repeated := w.schedules.runs[key]; ok && repeated && got != first && !w.mayForgetKeys() {
		w.violate("applied twice: the run %s is at %+v and at %+v", key, first, got)
	}
	w.schedules.runs[key] = got
}

// mayForgetKeys reports whether a retry with an Idempotency-Key may have been applied again.
func (r *run) mayForgetKeys() bool {
	return r.plan.fewIdempotencyKeys || r.clock.jumped(time.Time{}, time.Now())
}

// tick is a record of a schedule.
type tick struct {
	scheduleRun
	schedule string
	minute   int64 // of its due time, since 1970
}

func minuteOf(t time.Time) int64 { return t.Unix() / 60 }

func (c *client) readTicks() ([]tick, error) {
	type record struct {
		scheduleRun
		Headers []struct{ Name, Value string }
	}
	return readPagesAs(c, 1, "/v1/topics/"+ticks+"/records?from=earliest&linearizable=true", func(r record) tick {
		t := tick{scheduleRun: r.scheduleRun}
		for _, h := range r.Headers {
			switch h.Name {
			case "chronik-schedule":
				t.schedule = h.Value
			case "chronik-schedule-time":
				ms, _ := strconv.ParseInt(h.Value, 10, 64) // 0 is no due time
				t.minute = minuteOf(time.UnixMilli(ms))
			}
		}
		return t
	})
}

// awaitTicks lets a minute pass, and returns all records once the running schedules have written it.
// It checks that each has a due time, and that no due time has two.
func (r *run) awaitTicks(where string, c *client) (written []tick, last int64) {
	m := &r.schedules
	m.clock.jump(time.Minute)
	last = minuteOf(m.clock.now())
	r.await(where+": the schedules have caught up", func() (err error) {
		if written, err = c.readTicks(); err != nil {
			return err
		}
		for _, name := range []string{everyTime, latestTime} {
			if !slices.ContainsFunc(written, func(t tick) bool { return t.schedule == name && t.minute >= last }) {
				return fmt.Errorf("minute %d is not written: %s", last, c.send(r.ctx, 1, "GET /v1/schedules/"+name, "").body)
			}
		}
		return nil
	})
	seen := map[tick]scheduleRun{}
	for _, t := range written {
		due := tick{schedule: t.schedule, minute: t.minute}
		switch first, repeated := seen[due]; {
		case t.schedule == onDemand:
		case t.minute <= minuteOf(m.creation.sent) || t.minute > minuteOf(m.clock.now()):
			r.violate("%s: never due: %+v", where, t)
		case repeated:
			r.violate("%s: applied twice: the due time of %+v is also at %+v", where, t, first)
		}
		seen[due] = t.scheduleRun
	}
	r.wait(0)
	return written, last
}

// verifySchedules requires one record for each due time, and one for each run on demand.
func (r *run) verifySchedules(where string, c *client) {
	if !r.uses("schedule") {
		return
	}
	m := &r.schedules
	r.awaitTicks(where, c)
	// Partitions are read one after the other, so only a second read has all records before the last one.
	written, last := r.awaitTicks(where, c)
	for minute := minuteOf(m.creation.ended) + 1; minute < last; minute++ {
		if !slices.ContainsFunc(written, func(t tick) bool { return t.schedule == everyTime && t.minute == minute }) {
			r.violate("due time lost: %s has no record for minute %d; the last is %d", everyTime, minute, last)
		}
	}
	manual := slices.DeleteFunc(written, func(t tick) bool { return t.schedule != onDemand })
	for key, at := range m.runs {
		if !slices.ContainsFunc(manual, func(t tick) bool { return t.scheduleRun == at }) {
			r.violate("lost: the run %s is not at %+v", key, at)
		}
	}
	if len(manual) < len(m.runs) || len(manual) > len(m.runs) && !r.mayForgetKeys() {
		r.violate("applied twice or lost: %d runs on demand have written %d records", len(m.runs), len(manual))
	}
	r.note("the schedules have run for %d minutes, and %d times on demand", last-minuteOf(m.creation.ended), len(m.runs))
	r.wait(0)
}
