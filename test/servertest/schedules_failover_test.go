package servertest

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/test/long"
	"github.com/chroniklog/chronik/test/wait"
)

func minutesFrom(first, last, step int) (minutes []int) {
	for m := first; m <= last; m += step {
		minutes = append(minutes, m)
	}
	return minutes
}

// Daylight saving time ends in Berlin on the fourth day, so 02:00 to 02:59 occurs twice.
func TestScheduleRunsForAWeekThroughControllerKills(t *testing.T) {
	long.Only(t)
	parallel(t)
	const day, week, kills = 24 * 60, 7 * 24 * 60, 9
	every := 30 // minutes
	if long.Repeats() {
		every = 1
	}
	rig := newScheduleRig()
	c := startSchemaCluster(t, rig.option(), WithLargeMetadata())
	n := c.Nodes[0]
	create(t, n, `{"name":"t","partitions":2,"replication_factor":3}`)
	create(t, n, `{"name":"daily","replication_factor":3}`)
	putSchedule(t, n, "frequent", fmt.Sprintf(`{"cron":"*/%d * * * *","timezone":"Europe/Berlin","topic":"t","record":{"value":"tick"}}`, every))
	putSchedule(t, n, "daily", `{"cron":"30 2 * * *","timezone":"Europe/Berlin","topic":"daily","record":{"value":"report"}}`)

	random := rand.New(rand.NewPCG(54, 1))
	steps := map[int]string{3*day + 30: stepAppended, 3*day + 60: stepIntended} // 02:30, and the change
	for len(steps) < kills {
		steps[every*(1+random.IntN(week/every))] = []string{stepDue, stepIntended, stepAppended}[len(steps)%3]
	}
	for minute := every; minute <= week; minute += every {
		if step, kill := steps[minute]; kill {
			id, _ := rig.holdAt(t, minute, step)
			killed := c.Nodes[id-1]
			n = c.Nodes[id%3]
			killed.Kill()
			awaitRun(t, n, "frequent", minute)
			killed.Restart()
			wait.Until(t, "the node has caught up", func() bool { return allInSync(t, n, "t") && allInSync(t, n, "daily") })
		} else {
			rig.set(minute)
		}
		wait.Until(t, fmt.Sprint("the record of minute ", minute), func() bool { return recordCount(t.Context(), n, "t") >= int64(minute/every) })
	}
	awaitRun(t, n, "frequent", week)
	awaitRun(t, n, "daily", 6*day+90)
	wantMinutes(t, n, "t", "frequent", minutesFrom(every, week, every)...)
	wantMinutes(t, n, "daily", "daily", slices.Concat(minutesFrom(30, 3*day+30, day), minutesFrom(4*day+90, week, day))...)
}

func allInSync(t *testing.T, n *Node, topic string) bool {
	states, err := n.Broker.PartitionStates(topic)
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range states {
		if len(p.ISR) < len(p.Replicas) {
			return false
		}
	}
	return true
}

// The node stops after the append, and returns when the partition has forgotten the idempotency key.
func TestInterruptedRunIsFoundInTheLog(t *testing.T) {
	parallel(t)
	for disabled, want := range map[string][]int{"nothing": {1}, "search": {1, 1}, "key": {1, 1}} {
		rig := newScheduleRig()
		rig.tuning.ScheduleMutation.SkipsSearch, rig.tuning.ScheduleMutation.OmitsKey = disabled == "search", disabled == "key"
		n := Start(t, rig.option(), WithClock(func() time.Time { return time.Now().Add(rig.now().Sub(scheduleStart())) }))
		putSchedule(t, n, "s", strings.Replace(everyMinute, "* * * * *", "1 0 22 * *", 1))
		rig.holdAt(t, 1, stepAppended)
		produce(t, n, "t", "other")
		n.Kill()
		rig.set(3 * 24 * 60)
		n.Restart()
		awaitRun(t, n, "s", 1)
		wantMinutes(t, n, "t", "s", want...)
	}
}

func TestInterruptedRunSurvivesChanges(t *testing.T) {
	parallel(t)
	rig := newScheduleRig()
	n := Start(t, rig.option())
	create(t, n, `{"name":"u"}`)
	minute := 0
	for _, step := range []string{stepIntended, stepAppended} {
		for name, change := range map[string]func(name string){
			"pause":  func(name string) { patchSchedule(t, n, name, `{"paused":true}`) },
			"cron":   func(name string) { patchSchedule(t, n, name, `{"cron":"@yearly"}`) },
			"topic":  func(name string) { patchSchedule(t, n, name, `{"topic":"u"}`) },
			"record": func(name string) { patchSchedule(t, n, name, `{"record":{"key":"k","value":"new"}}`) },
			"partitions": func(name string) {
				_, err := n.Broker.AddPartitions(t.Context(), name, server.Growth{Total: 8})
				n.must(err)
			},
			"recreate": func(name string) {
				call(t, n, "DELETE /v1/topics/"+name, "").want(t, http.StatusNoContent)
				create(t, n, `{"name":"`+name+`"}`)
			},
		} {
			name, minute = fmt.Sprint(name, step), minute+1
			putSchedule(t, n, name, strings.Replace(everyMinute, `"t"`, `"`+name+`"`, 1))
			rig.holdAt(t, minute, step)
			change(name)
			n.Kill()
			n.Restart()
			awaitRun(t, n, name, minute)
			if got := append(scheduledMinutes(t, n, name)[name], scheduledMinutes(t, n, "u")[name]...); !slices.Equal(got, []int{minute}) {
				t.Errorf("%s: minute %d was written as %v", name, minute, got)
			}
			call(t, n, "DELETE /v1/schedules/"+name, "").want(t, http.StatusNoContent)
		}
	}
}

// The old controller continues a run that its successor has completed.
func TestReplacedControllerRepeatsNoRun(t *testing.T) {
	long.Only(t)
	parallel(t)
	rig := newScheduleRig()
	rig.ignoresStop = true
	c := startSchemaCluster(t, rig.option())
	create(t, c.Nodes[0], `{"name":"t","partitions":4,"replication_factor":3}`)
	putSchedule(t, c.Nodes[0], "s", everyMinute)
	for i, step := range []string{stepDue, stepIntended, stepAppended} {
		id, release := rig.holdAt(t, i+1, step)
		t.Cleanup(release)
		next := c.Nodes[id%3]
		next.must(next.Broker.MoveController(t.Context(), id%3+1))
		awaitRun(t, next, "s", i+1)
		release()
	}
	rig.set(4)
	awaitRun(t, c.Nodes[0], "s", 4)
	wantMinutes(t, c.Nodes[0], "t", "s", 1, 2, 3, 4)
}

func TestManySchedulesAreDueAtOnce(t *testing.T) {
	parallel(t)
	count := long.Size(600, 2000)
	rig := newScheduleRig()
	n := Start(t, rig.option(), Unchecked(), WithLargeMetadata())
	putManySchedules(t, n, count)
	// A run that hangs delays no other.
	_, release := rig.holdAt(t, 1, stepIntended)
	wait.Until(t, "the other records", func() bool { return recordCount(t.Context(), n, "t") == int64(count-1) })
	release()
	wait.Until(t, "the last record", func() bool { return recordCount(t.Context(), n, "t") == int64(count) })
	if got := len(scheduledMinutes(t, n, "t")); got != count {
		t.Errorf("%d of %d schedules have written", got, count)
	}
}

func putManySchedules(t testing.TB, n *Node, count int) {
	t.Helper()
	create(t, n, `{"name":"t","partitions":4}`)
	var g errgroup.Group
	g.SetLimit(32)
	for i := range count {
		g.Go(func() error {
			req, err := http.NewRequestWithContext(t.Context(), http.MethodPut, fmt.Sprint(n.URL, "/v1/schedules/s", i), strings.NewReader(everyMinute))
			if err != nil {
				return err
			}
			req.Header.Set("Content-Type", "application/json")
			resp, err := n.Client.Do(req)
			if err != nil {
				return err
			}
			defer resp.Body.Close()
			if resp.StatusCode != http.StatusCreated {
				return fmt.Errorf("schedule %d: %s", i, resp.Status)
			}
			return nil
		})
	}
	n.must(g.Wait())
}

// Another controller passes a due time while this one, which has not noticed that it was replaced, is about to write it.
func TestOutdatedSchedulerStoresNoIntent(t *testing.T) {
	parallel(t)
	rig := newScheduleRig()
	n := Start(t, rig.option())
	putSchedule(t, n, "s", strings.Replace(everyMinute, `"topic"`, `"missed":"all","topic"`, 1))
	_, release := rig.holdAt(t, 1, stepDue)
	log, _, _ := n.Broker.Internals()
	entry, _ := log.Entry("schedules", "s")
	var definition struct{ ID string }
	n.must(json.Unmarshal(entry.Value, &definition))
	_, err := log.Commit(t.Context(), &meta.SetEntries{Space: "schedule-state", Changes: []meta.EntryChange{
		{Key: "guard", Value: []byte{1}}, {Key: definition.ID, Value: append(binary.AppendVarint([]byte{1}, rig.now().UnixMilli()), 0, 0)},
	}})
	n.must(err)
	release()
	rig.set(2)
	awaitRun(t, n, "s", 2)
	wantMinutes(t, n, "t", "s", 2)
}
