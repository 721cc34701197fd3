package breaker

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"time"
)

func refused() Failure     { return Failure{Kind: Unprocessed, Reason: "refused"} }
func unavailable() Failure { return Failure{Kind: Unavailable, Reason: "503"} }
func rejected() Failure    { return Failure{Kind: Rejected, Reason: "500"} }
func notFound() Failure    { return Failure{Kind: Misconfigured, Reason: "404"} }
func invalid() Failure     { return Failure{Kind: Invalid, Reason: "422"} }

type job struct {
	id, counted, attempts int
	locked, done, dead    bool
	due, attempted        time.Time
}

// world drives a breaker as a dispatcher does, with a queue that has no backoff.
type world struct {
	*Breaker[*job]
	now                        time.Time
	jobs                       []*job
	concurrency, maxDeliveries int
	keys                       int // with ordering by key
	respond                    func(id int) Failure
	requests                   int
}

func newWorld(records, concurrency, maxDeliveries int, respond func(id int) Failure) *world {
	w := &world{Breaker: New[*job](35 * time.Second), now: time.Unix(1e9, 0), respond: respond}
	w.concurrency, w.maxDeliveries = concurrency, maxDeliveries
	w.write(records)
	return w
}

func (w *world) write(records int) {
	for range records {
		w.jobs = append(w.jobs, &job{id: len(w.jobs)})
	}
}

func (w *world) apply(verdicts []Verdict[*job]) {
	for _, v := range verdicts {
		j := v.Ticket
		j.locked, j.dead, j.due = false, v.Dead, w.now.Add(v.Delay)
		if v.Counts {
			j.counted++
			j.dead = j.counted == w.maxDeliveries
		}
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

// run sends waves of requests, whose responses arrive in reverse order.
func (w *world) run(d time.Duration) {
	for end := w.now.Add(d); w.now.Before(end); w.now = w.now.Add(max(d/1000, 100*time.Millisecond)) {
		w.apply(w.Tick(w.now, len(w.available()) == 0))
		jobs, room, probe := w.available(), w.concurrency, w.Open()
		if probe {
			slices.SortStableFunc(jobs, func(a, b *job) int { return a.attempted.Compare(b.attempted) })
			if room = 0; w.ProbeDue(w.now) {
				room = 1
			}
		}
		var wave []*Attempt[*job]
		for _, j := range jobs[:min(room, len(jobs))] {
			j.locked, j.attempted = true, w.now
			j.attempts++
			w.requests++
			a := &Attempt[*job]{Record: strconv.Itoa(j.id), Counted: j.counted > 0, Probe: probe, Ticket: j}
			w.Start(a)
			wave = append(wave, a)
		}
		for _, a := range slices.Backward(wave) {
			if f := w.respond(a.Ticket.id); f.Kind != 0 {
				w.apply(w.Failed(w.now, a, f))
			} else {
				a.Ticket.done = true
				w.apply(w.Succeeded(a))
			}
		}
	}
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
		t.Fatalf("%d done and %d dead, want %d and %d; state %+v", gotDone, gotDead, done, dead, w.State())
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
	for _, f := range []Failure{refused(), unavailable(), notFound(), rejected(), invalid()} {
		for _, records := range []int{1, 2, 3, 100} {
			for _, concurrency := range []int{1, 16} {
				if f.Kind >= Rejected && records < threshold {
					continue // these look like bad records
				}
				t.Run(fmt.Sprint(f.Reason, records, concurrency), func(t *testing.T) {
					// The outage begins within a wave of requests.
					w := newWorld(5+records, concurrency, 1, failing(f, func(id int) bool { return id >= 5 }))
					began := w.now
					w.run(8 * time.Minute)
					if s := w.State(); s.Reason != f.Reason || s.Open != (records >= threshold) || s.Since.Sub(began) > 3*time.Second {
						t.Errorf("state %+v", s)
					}
					w.apply(w.Abandon())
					w.Breaker = New[*job](35 * time.Second) // a restart
					w.run(time.Hour)
					w.expect(t, 5, 0)
					if w.requests > 600 {
						t.Errorf("%d requests during the outage", w.requests)
					}
					w.respond = always(Failure{})
					w.run(time.Minute)
					w.expect(t, 5+records, 0)
					if s := w.State(); s != (State{}) {
						t.Errorf("state after the outage: %+v", s)
					}
				})
			}
		}
	}
}

func TestFalseRecoveryCountsNothing(t *testing.T) {
	for _, tc := range [][2]Failure{{unavailable(), unavailable()}, {refused(), rejected()}, {rejected(), rejected()}} {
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

func TestBadRecordsGetExactlyTheirDeliveries(t *testing.T) {
	for _, concurrency := range []int{1, 16} {
		w := newWorld(100, concurrency, 3, failing(rejected(), func(id int) bool { return id%10 == 9 }))
		w.run(time.Minute)
		w.expect(t, 90, 10)
		for _, j := range w.jobs {
			if j.dead && j.attempts != 3 {
				t.Errorf("concurrency %d: record %d was sent %d times", concurrency, j.id, j.attempts)
			}
		}
	}
}

func TestSingleRejectedRecordCounts(t *testing.T) {
	w := newWorld(1, 16, 3, always(rejected()))
	w.run(time.Minute)
	w.expect(t, 0, 1)
}

func TestRecordsThatTimeOutBetweenSuccessesCount(t *testing.T) {
	w := newWorld(4, 16, 2, failing(unavailable(), func(id int) bool { return id < 4 }))
	for range 6 {
		w.write(1)
		w.run(time.Minute)
	}
	w.expect(t, 6, 4)
}

func TestProbesPassARunOfBadRecords(t *testing.T) {
	w := newWorld(60, 16, 2, failing(rejected(), func(id int) bool { return id < 50 }))
	w.run(time.Minute)
	w.expect(t, 10, 50)
}

func TestBadRecordsWithOneKeyDoNotStallForever(t *testing.T) {
	w := newWorld(5, 16, 1, failing(rejected(), func(id int) bool { return id < 4 }))
	w.keys = 1
	w.run(maxStall - time.Hour)
	w.expect(t, 0, 2)
	w.run(2 * time.Hour)
	w.expect(t, 1, 4)
}

func TestInvalidRecordsOfEveryKeyDoNotStallForever(t *testing.T) {
	w := newWorld(40, 16, 2, failing(invalid(), func(id int) bool { return id < 4 }))
	w.keys = 4
	w.run(maxStall - time.Hour)
	w.expect(t, 0, 0)
	w.run(2 * time.Hour)
	w.expect(t, 36, 4)
}

func TestOutageOfDaysCountsNothing(t *testing.T) {
	for _, tc := range []struct {
		Failure
		keys int
	}{{notFound(), 1}, {unavailable(), 1}, {notFound(), 4}, {rejected(), 4}} {
		w := newWorld(40, 16, 1, always(tc.Failure))
		w.keys = tc.keys
		w.run(72 * time.Hour)
		w.expect(t, 0, 0)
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

func TestEarlierFailuresDoNotMakeAnOutageCount(t *testing.T) {
	w := newWorld(20, 1, 2, failing(Failure{Kind: Rejected, Reason: "500", RetryAfter: time.Minute}, func(id int) bool { return id%2 == 0 }))
	w.run(30 * time.Second)
	w.respond = always(notFound())
	w.run(time.Hour)
	w.expect(t, 10, 0)
}

func TestSteadyShareOfBadRecordsDies(t *testing.T) {
	for _, f := range []Failure{unavailable(), notFound(), rejected(), invalid()} {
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

func TestFailuresAreNotHeldPastTheirLock(t *testing.T) {
	b, now := New[int](time.Minute), time.Unix(1e9, 0)
	failed, slow := &Attempt[int]{Record: "a", Ticket: 7}, &Attempt[int]{Record: "b"}
	b.Start(failed)
	b.Start(slow)
	b.Failed(now, failed, rejected())
	if got := b.Tick(now.Add(time.Minute-1), true); len(got) != 0 {
		t.Errorf("verdicts while a request is in flight: %+v", got)
	}
	if got := b.Tick(now.Add(time.Minute), true); !slices.Equal(got, []Verdict[int]{{Ticket: 7, Reason: "500"}}) {
		t.Errorf("verdicts at the limit: %+v", got)
	}
}
