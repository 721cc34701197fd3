package breaker

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/chroniklog/chronik/test/long"
)

func refused() Failure     { return Failure{Kind: Unprocessed, Reason: "refused"} }
func unavailable() Failure { return Failure{Kind: Unavailable, Reason: "503"} }
func rejected() Failure    { return Failure{Kind: Rejected, Reason: "500", Search: time.Second} }
func invalid() Failure {
	return Failure{Kind: Rejected, Reason: "422", Search: 10 * time.Millisecond, Invalid: true}
}

type job struct {
	id, counted, attempts int
	locked, done, dead    bool
	due                   time.Time
	attempted             int // the number of its last request
}

// world drives a breaker as a dispatcher does, with a queue that has no backoff.
type world struct {
	*Breaker
	now                        time.Time
	jobs                       []*job
	concurrency, maxDeliveries int
	keys                       int // with ordering by key
	respond                    func(id int) Failure
	requests                   int
	random                     *rand.Rand // nil: each response arrives in the next step
	flights                    []*flight
}

// flight is a request. The endpoint processes it at some time before its response arrives.
type flight struct {
	Attempt
	job    *job
	result *Failure
}

func newWorld(records, concurrency, maxDeliveries int, respond func(id int) Failure) *world {
	w := &world{Breaker: New(), now: time.Unix(1e9, 0), respond: respond}
	w.concurrency, w.maxDeliveries = concurrency, maxDeliveries
	w.write(records)
	return w
}

func (w *world) write(records int) {
	for range records {
		w.jobs = append(w.jobs, &job{id: len(w.jobs)})
	}
}

func (w *world) available() (list []*job) {
	taken := map[int]bool{}
	for _, j := range w.jobs {
		if j.done || j.dead || w.keys > 0 && taken[j.id%w.keys] {
			continue
		}
		if !j.locked && !j.due.After(w.now) {
			list = append(list, j)
		}
		if w.keys > 0 {
			taken[j.id%w.keys] = true
		}
	}
	return list
}

func (w *world) run(d time.Duration) {
	for end := w.now.Add(d); w.now.Before(end); w.now = w.now.Add(min(max(d/1000, 100*time.Millisecond), maxDelay)) {
		w.send()
		slices.Reverse(w.flights)
		w.flights = slices.DeleteFunc(w.flights, w.advance)
	}
}

// trickle writes one record at each interval.
func (w *world) trickle(records int, interval time.Duration) {
	for range records {
		w.write(1)
		w.run(interval)
	}
}

func (w *world) restart() {
	for _, f := range w.flights {
		f.job.locked = false
	}
	w.Breaker, w.flights = New(), nil
}

func (w *world) send() {
	jobs, room, searching := w.available(), w.concurrency-len(w.flights), w.Searching()
	if searching {
		slices.SortStableFunc(jobs, func(a, b *job) int { return a.attempted - b.attempted })
	}
	if w.Open() {
		if room = 0; w.ProbeDue(w.now) {
			room = 1
		} else if w.SearchDue(w.now) && len(jobs) > 0 && jobs[0].attempts == 0 {
			room = 1
		} else if w.SearchDue(w.now) {
			w.FoundNothing(w.now)
		}
	}
	for _, j := range jobs[:min(room, len(jobs))] {
		w.requests++
		j.locked, j.attempted = true, w.requests
		j.attempts++
		f := &flight{Attempt: Attempt{Record: strconv.Itoa(j.id), Uncountable: searching}, job: j}
		w.Start(w.now, &f.Attempt)
		w.flights = append(w.flights, f)
	}
}

// advance reports whether a request has ended.
func (w *world) advance(f *flight) bool {
	slow := func() bool { return w.random != nil && w.random.IntN(3) == 0 }
	if f.result == nil && !slow() {
		f.result = new(w.respond(f.job.id))
	}
	if f.result == nil || slow() {
		return false
	}
	j := f.job
	if j.locked = false; f.result.Kind == 0 {
		j.done = true
		w.Succeeded(&f.Attempt)
		return true
	}
	v := w.Failed(w.now, &f.Attempt, *f.result)
	if j.due = w.now.Add(v.Delay); v.Counts && !f.Uncountable {
		j.counted++
		j.dead = j.counted == w.maxDeliveries
	}
	return true
}

func (w *world) expect(t *testing.T, done, dead int) {
	t.Helper()
	var gotDone, gotDead int
	for _, j := range w.jobs {
		if j.done {
			gotDone++
		} else if j.dead {
			gotDead++
		}
	}
	if gotDone != done || gotDead != dead {
		t.Fatalf("%d done and %d dead, want %d and %d; state %+v", gotDone, gotDead, done, dead, w.State(w.now))
	}
}

func always(f Failure) func(int) Failure { return func(int) Failure { return f } }

func failing(f Failure, bad func(id int) bool) func(int) Failure {
	return func(id int) Failure {
		if bad(id) {
			return f
		}
		return Failure{}
	}
}

func TestOutageCountsNothing(t *testing.T) {
	for _, f := range []Failure{refused(), unavailable(), rejected(), invalid()} {
		for _, records := range []int{1, 2, 3, 100} {
			for _, concurrency := range []int{1, 16} {
				t.Run(fmt.Sprint(f.Reason, records, concurrency), func(t *testing.T) {
					// The outage begins within a wave of requests.
					w := newWorld(5+records, concurrency, 1, failing(f, func(id int) bool { return id >= 5 }))
					began := w.now
					w.run(8 * time.Minute)
					if s := w.State(w.now); s.Reason != f.Reason || s.Open != (records >= threshold) || s.Since.Sub(began) > 3*time.Second {
						t.Errorf("state %+v", s)
					}
					w.restart()
					w.run(time.Hour)
					w.expect(t, 5, 0)
					if w.requests > 600 {
						t.Errorf("%d requests during the outage", w.requests)
					}
					w.respond = always(Failure{})
					w.run(time.Minute)
					w.expect(t, 5+records, 0)
					if s := w.State(w.now); s != (State{}) {
						t.Errorf("state after the outage: %+v", s)
					}
				})
			}
		}
	}
}

func TestFalseRecoveryCountsNothing(t *testing.T) {
	for _, tc := range [][2]Failure{{unavailable(), unavailable()}, {refused(), rejected()}, {rejected(), rejected()}, {invalid(), invalid()}} {
		w := newWorld(20, 16, 1, always(tc[0]))
		w.run(time.Hour)
		w.respond = func(int) Failure {
			w.respond = always(tc[1])
			return Failure{}
		}
		w.run(time.Hour)
		w.expect(t, 1, 0)
	}
}

// randomWorld has few or many records, with any ordering, concurrency and response times.
func randomWorld(seed uint64) *world {
	random := rand.New(rand.NewPCG(seed, 0))
	pick := func(options ...int) int { return options[random.IntN(len(options))] }
	w := newWorld(pick(0, 1, 2, 3, 40), pick(1, 2, 16), pick(1, 2, 5), always(Failure{}))
	w.random, w.keys = random, pick(0, 0, 1, 2, 7)
	return w
}

// live runs for about d, with writes and restarts at random times.
func (w *world) live(d time.Duration) {
	for range 5 {
		w.write(w.random.IntN(3))
		w.run(d / 5)
		if w.random.IntN(20) == 0 {
			w.restart()
		}
	}
}

func (w *world) randomOutage(rejection Failure) (respond func(int) Failure) {
	failures := [][]Failure{{rejection}, {rejection}, {unavailable()}, {refused(), unavailable(), rejection}}[w.random.IntN(4)]
	return func(int) Failure { return failures[w.random.IntN(len(failures))] }
}

func TestNoOutageShorterThanMaxWaitCounts(t *testing.T) {
	for seed := range long.Size[uint64](24, 300) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			w := randomWorld(seed)
			w.maxDeliveries = 1
			w.live(time.Second)
			w.respond = w.randomOutage([]Failure{rejected(), invalid()}[seed/4%2])
			w.write(1)
			length := []time.Duration{time.Second, 5 * time.Second, time.Minute, MaxWait - time.Hour}[seed%4]
			w.live(length)
			if length > time.Minute {
				w.run(maxDelay + 5*time.Second) // after a restart, the next attempt shows it
				if w.State(w.now).Reason == "" {
					t.Error("the outage is not shown")
				}
			}
			w.respond = always(Failure{})
			w.live(5 * time.Second)
			w.run(90 * time.Second)
			w.expect(t, len(w.jobs), 0)
		})
	}
}

func TestEachFurtherOutageCountsAtMostOnce(t *testing.T) {
	for seed := range long.Size[uint64](20, 200) {
		w := randomWorld(seed)
		w.maxDeliveries = 1000
		for earlier := range 6 {
			w.respond = w.randomOutage(rejected())
			w.live(time.Duration(1+w.random.IntN(20)) * time.Second)
			w.respond = always(Failure{})
			w.live(time.Duration(1+w.random.IntN(2000)) * time.Millisecond)
			if i := slices.IndexFunc(w.jobs, func(j *job) bool { return j.counted > earlier }); i >= 0 {
				t.Fatalf("seed %d: %+v after %d outages", seed, *w.jobs[i], earlier+1)
			}
		}
	}
}

func TestBadRecordsDieWhileOthersPass(t *testing.T) {
	for seed := range uint64(100) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			w := randomWorld(seed)
			bad := map[int]bool{}
			for len(bad) <= int(seed%6) {
				bad[w.random.IntN(8)] = true
			}
			if w.keys > 0 {
				w.keys = 9 // bad records do not hold back every key
			}
			w.respond = failing([]Failure{rejected(), unavailable()}[w.random.IntN(2)], func(id int) bool { return bad[id] })
			w.write(8)
			for range 90 {
				w.write(1)
				w.run(5 * time.Second)
			}
			w.run(time.Minute)
			w.expect(t, len(w.jobs)-len(bad), len(bad))
		})
	}
}

func TestBadRecordGetsOneAttemptMoreThanItsDeliveries(t *testing.T) {
	w := newWorld(1, 1, 3, failing(Failure{Kind: Rejected, RetryAfter: time.Second}, func(id int) bool { return id == 0 }))
	w.trickle(20, 500*time.Millisecond)
	if w.expect(t, 20, 1); w.jobs[0].attempts != 4 {
		t.Errorf("%d attempts", w.jobs[0].attempts)
	}
}

func TestProbesPassARunOfBadRecords(t *testing.T) {
	w := newWorld(60, 16, 2, failing(rejected(), func(id int) bool { return id < 50 }))
	w.run(time.Minute)
	if w.expect(t, 10, 0); w.Open() {
		t.Error("known bad records hold up new ones")
	}
	w.trickle(4, time.Minute)
	w.expect(t, 14, 50)
}

func TestInvalidRecordsDoNotDelayAValidOne(t *testing.T) {
	for _, concurrency := range []int{1, 16} {
		w := newWorld(5, concurrency, 5, failing(invalid(), func(id int) bool { return id < 5 }))
		w.run(10 * time.Minute)
		w.expect(t, 0, 0)
		w.trickle(1, idleSearch+200*time.Millisecond)
		if !w.jobs[5].done {
			t.Errorf("the valid record is %+v", *w.jobs[5])
		}
		w.run(2 * time.Minute)
		w.expect(t, 1, 5)
	}
}

// Each record gets one request at once, and otherwise the probes keep their pace.
func TestBadDeploymentCountsNothing(t *testing.T) {
	w := newWorld(5, 16, 1, always(Failure{}))
	w.run(time.Second)
	w.respond = always(invalid())
	w.trickle(100, 6*time.Second)
	if w.expect(t, 5, 0); w.requests > 300 || !w.State(w.now).Open {
		t.Errorf("%d requests, and the state %+v", w.requests, w.State(w.now))
	}
	w.respond = always(Failure{})
	w.run(time.Minute)
	w.expect(t, 105, 0)
}

func TestOneSuccessDoesNotEndABadDeployment(t *testing.T) {
	for _, records := range []int{maxInvalid + 1, 100} {
		w := newWorld(records, 16, 1, failing(invalid(), func(id int) bool { return id < records }))
		w.run(time.Minute)
		w.trickle(1, time.Minute)
		w.run(time.Hour)
		if w.expect(t, 1, 0); w.State(w.now).Reason == "" {
			t.Error("the outage is not shown")
		}
	}
}

func TestNewRejectionProtectsEarlierRecords(t *testing.T) {
	w := newWorld(1, 16, 2, failing(invalid(), func(id int) bool { return id != 1 }))
	w.run(time.Minute)
	w.trickle(2, 100*time.Millisecond)
	w.run(time.Hour)
	w.expect(t, 1, 0)
}

func TestRejectedRecordsCountAfterMaxWait(t *testing.T) {
	for _, keys := range []int{1, 2, 4} {
		w := newWorld(40, 16, 2, failing(rejected(), func(id int) bool { return id < keys }))
		w.keys = keys
		w.run(MaxWait - time.Minute)
		w.expect(t, 0, 0)
		w.run(20 * time.Minute)
		w.expect(t, 40-keys, keys)
	}
}

func TestErrorEndsWhenTheLastRecordIsGone(t *testing.T) {
	w := newWorld(1, 16, 1, always(rejected()))
	w.run(time.Hour)
	w.jobs[0].dead = true
	w.run(2 * time.Minute)
	if s := w.State(w.now); s != (State{}) {
		t.Errorf("state of an empty queue: %+v", s)
	}
	began := w.now
	w.trickle(1, time.Second)
	if s := w.State(w.now); !s.Since.Equal(began) {
		t.Errorf("state after a new failure: %+v", s)
	}
}

func TestOnlyRejectionsCountTowardMaxWait(t *testing.T) {
	for _, f := range []Failure{refused(), unavailable()} {
		for _, records := range []int{1, 10} {
			w := newWorld(records, 16, 1, always(f))
			w.run(3 * MaxWait)
			w.respond = always(rejected())
			w.run(time.Hour)
			w.expect(t, 0, 0)
		}
	}
}

func TestOverloadCountsNothing(t *testing.T) {
	for _, percent := range []int{30, 60, 90} {
		for _, concurrency := range []int{1, 16} {
			t.Run(fmt.Sprint(percent, concurrency), func(t *testing.T) {
				random := rand.New(rand.NewPCG(1, 2))
				w := newWorld(300, concurrency, 2, failing(unavailable(), func(int) bool { return random.IntN(100) < percent }))
				w.run(time.Minute)
				w.run(time.Hour)
				w.respond = always(Failure{})
				w.run(2 * time.Minute)
				w.expect(t, 300, 0)
			})
		}
	}
}

func TestRareTimeoutsDoNotProtectABadRecord(t *testing.T) {
	var w *world
	w = newWorld(0, 16, 5, failing(unavailable(), func(id int) bool { return id == 0 || id%50 == 0 && w.jobs[id].attempts == 1 }))
	for range 120 {
		w.write(10)
		w.run(time.Second)
	}
	w.expect(t, 1199, 1)
}

func TestEarlierFailuresDoNotMakeAnOutageCount(t *testing.T) {
	w := newWorld(20, 1, 2, failing(Failure{Kind: Rejected, Reason: "500", RetryAfter: time.Minute}, func(id int) bool { return id%2 == 0 }))
	w.run(30 * time.Second)
	w.respond = always(unavailable())
	w.run(time.Hour)
	w.expect(t, 10, 0)
}

func TestSteadyShareOfBadRecordsDies(t *testing.T) {
	for _, f := range []Failure{unavailable(), rejected()} {
		w := newWorld(0, 16, 2, failing(f, func(id int) bool { return id%5 == 0 }))
		for range 30 {
			w.write(10)
			w.run(5 * time.Second)
		}
		if i := slices.IndexFunc(w.jobs, func(j *job) bool { return !j.done && !j.dead }); i >= 0 && i < 150 {
			t.Errorf("%s: record %d is unfinished", f.Reason, i)
		}
	}
}

func TestProbesHonorRetryAfter(t *testing.T) {
	w := newWorld(100, 16, 1, always(Failure{Kind: Unprocessed, Reason: "429", RetryAfter: time.Minute}))
	w.run(59 * time.Second)
	if w.requests != 16 {
		t.Errorf("%d requests before the time", w.requests)
	}
	w.run(2 * time.Second)
	if w.requests != 17 {
		t.Errorf("%d requests after it", w.requests)
	}
}

func TestSlowFailureFromAnOutageDoesNotCount(t *testing.T) {
	b, now := New(), time.Unix(1e9, 0)
	first, retry, other := &Attempt{Record: "a"}, &Attempt{Record: "a"}, &Attempt{Record: "b"}
	b.Start(now, first)
	b.Failed(now, first, rejected())
	b.Start(now, retry)
	b.Start(now, other)
	b.Succeeded(other)
	if b.Failed(now, retry, rejected()).Counts {
		t.Error("a request that was sent before the recovery counts")
	}
}

func TestEarlierFailureDoesNotCountWhileOpen(t *testing.T) {
	b, now := New(), time.Unix(1e9, 0)
	start := func(record string) *Attempt {
		a := &Attempt{Record: record}
		b.Start(now, a)
		return a
	}
	b.Failed(now, start("a"), rejected())
	b.Succeeded(start("b"))
	retry := start("a")
	for i := range threshold {
		b.Failed(now, start(strconv.Itoa(i)), rejected())
	}
	if b.Failed(now, retry, rejected()).Counts {
		t.Error("a failure counts during an outage")
	}
}
