package servertest

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/node"
	"github.com/chroniklog/chronik/storage/record"
	"github.com/chroniklog/chronik/test/wait"
)

// scheduleRig is a clock that moves only when the test moves it, and a way to stop a scheduler at a step.
type scheduleRig struct {
	tuning      node.Tuning
	ignoresStop bool // a held run waits for its release even if its scheduler stops

	reads atomic.Int64 // of searches

	mu    sync.Mutex
	at    time.Time
	moved chan struct{}
	trap  *scheduleTrap
}

// scheduleTrap holds the first run that reaches its step, until it is released or the scheduler stops.
type scheduleTrap struct {
	step     string
	caught   chan int32 // the node's id
	released chan struct{}
}

// The steps of node.Tuning.ScheduleStep.
const stepDue, stepIntended, stepAppended = "due", "intended", "appended"

// scheduleStart is three days before daylight saving time ends in Berlin.
func scheduleStart() time.Time { return time.Date(2026, 10, 22, 0, 0, 0, 0, time.UTC) }

func newScheduleRig() *scheduleRig {
	return &scheduleRig{at: scheduleStart(), moved: make(chan struct{})}
}

func (r *scheduleRig) now() time.Time {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.at
}

// set moves the clock to a number of minutes after scheduleStart.
func (r *scheduleRig) set(minute int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	close(r.moved)
	r.at, r.moved = scheduleStart().Add(time.Duration(minute)*time.Minute), make(chan struct{})
}

func (r *scheduleRig) option() Option {
	moved := func() <-chan struct{} {
		r.mu.Lock()
		defer r.mu.Unlock()
		return r.moved
	}
	return PerNode(func(id int32) []Option {
		step := func(ctx context.Context, step string) { r.step(ctx, id, step) }
		tuning := r.tuning
		tuning.ScheduleClock, tuning.ClockMoved, tuning.ScheduleStep = r.now, moved, step
		return []Option{WithTuning(tuning)}
	})
}

func (r *scheduleRig) step(ctx context.Context, id int32, step string) {
	if step == "read" {
		r.reads.Add(1)
	}
	r.mu.Lock()
	trap := r.trap
	if trap == nil || trap.step != step {
		r.mu.Unlock()
		return
	}
	r.trap = nil
	r.mu.Unlock()
	trap.caught <- id
	if r.ignoresStop {
		ctx = context.WithoutCancel(ctx)
	}
	select {
	case <-trap.released:
	case <-ctx.Done():
	}
}

// holdAt moves the clock, and returns once a run is held at the step.
func (r *scheduleRig) holdAt(t *testing.T, minute int, step string) (id int32, release func()) {
	t.Helper()
	trap := &scheduleTrap{step, make(chan int32, 1), make(chan struct{})}
	r.mu.Lock()
	r.trap = trap
	r.mu.Unlock()
	r.set(minute)
	wait.Until(t, fmt.Sprint("a run reaches step ", step), func() bool { return len(trap.caught) > 0 })
	return <-trap.caught, sync.OnceFunc(func() { close(trap.released) })
}

type scheduleRun struct {
	DueAt     time.Time `json:"due_at"`
	WrittenAt time.Time `json:"written_at"`
	Topic     string
	Partition int32
	Offset    int64
	Manual    bool
	Skipped   int64
}

type scheduleState struct {
	Name, Cron, Timezone, Topic, Missed, Owner, Error string

	Paused   bool
	Record   *struct{ Value string }
	NextRuns []string      `json:"next_runs"`
	LastRuns []scheduleRun `json:"last_runs"`
}

// everyMinute is the body of a schedule that writes to the topic "t".
const everyMinute = `{"cron":"* * * * *","topic":"t","record":{"value":"tick"}}`

func putSchedule(t testing.TB, n *Node, name, body string, header ...string) (s scheduleState) {
	t.Helper()
	call(t, n, "PUT /v1/schedules/"+name, body, append(header, jsonType)...).want(t, http.StatusCreated).decode(t, &s)
	return s
}

func patchSchedule(t *testing.T, n *Node, name, body string, header ...string) (s scheduleState) {
	t.Helper()
	call(t, n, "PATCH /v1/schedules/"+name, body, append(header, jsonType)...).want(t, http.StatusOK).decode(t, &s)
	return s
}

func awaitSchedule(t *testing.T, n *Node, name, what string, cond func(scheduleState) bool, header ...string) (s scheduleState) {
	t.Helper()
	wait.UntilState(t, what, func() (bool, any) {
		s = scheduleState{}
		call(t, n, "GET /v1/schedules/"+name, "", header...).want(t, http.StatusOK).decode(t, &s)
		return cond(s), s
	})
	return s
}

// awaitRun waits until the result of a minute's run is stored.
func awaitRun(t *testing.T, n *Node, name string, minute int, header ...string) scheduleState {
	t.Helper()
	due := scheduleStart().Add(time.Duration(minute) * time.Minute)
	return awaitSchedule(t, n, name, fmt.Sprint("the run of minute ", minute), func(s scheduleState) bool {
		return slices.ContainsFunc(s.LastRuns, func(r scheduleRun) bool { return !r.Manual && r.DueAt.Equal(due) })
	}, header...)
}

func awaitScheduleError(t *testing.T, n *Node, name, text string, header ...string) {
	t.Helper()
	awaitSchedule(t, n, name, text, func(s scheduleState) bool { return strings.Contains(s.Error, text) }, header...)
}

// scheduledMinutes returns the due times of a topic's records by schedule, in minutes after scheduleStart, sorted.
func scheduledMinutes(t *testing.T, n *Node, topic string) map[string][]int {
	t.Helper()
	info, err := n.Broker.Topic(topic)
	n.must(err)
	minutes := map[string][]int{}
	for p := range info.Partitions {
		offsets, err := n.Broker.Confirmed(t.Context(), topic, p)
		n.must(err)
		for next := offsets.LogStart; next < offsets.HighWatermark; {
			res, err := n.Broker.Read(t.Context(), server.ReadRequest{Topic: topic, Partition: p, Offset: next, MaxBytes: 1})
			n.must(err)
			var reader record.Reader
			h, err := reader.Reset(res.Batches, 0)
			n.must(err)
			for r := (record.Record{}); reader.Next(&r); {
				if last := len(r.Headers) - 1; last > 0 && r.Headers[last].Key == "chronik-schedule-time" {
					due, err := strconv.ParseInt(string(r.Headers[last].Value), 10, 64)
					n.must(err)
					name := string(r.Headers[last-1].Value)
					minutes[name] = append(minutes[name], int(time.UnixMilli(due).Sub(scheduleStart())/time.Minute))
				}
			}
			next = h.LastOffset() + 1
		}
	}
	for _, list := range minutes {
		slices.Sort(list)
	}
	return minutes
}

func wantMinutes(t *testing.T, n *Node, topic, name string, want ...int) {
	t.Helper()
	if got := scheduledMinutes(t, n, topic)[name]; !slices.Equal(got, want) {
		t.Fatalf("schedule %s has written the minutes %v to %s, want %v", name, got, topic, want)
	}
}

// recordCount returns the committed records of a topic, or -1 while a partition has no leader.
func recordCount(ctx context.Context, n *Node, topic string) (count int64) {
	info, err := n.Broker.Topic(topic)
	for p := int32(0); err == nil && p < info.Partitions; p++ {
		offsets, failed := n.Broker.Offsets(ctx, topic, p)
		count, err = count+offsets.HighWatermark, failed
	}
	if err != nil {
		return -1
	}
	return count
}
