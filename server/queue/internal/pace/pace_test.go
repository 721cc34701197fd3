package pace

import (
	"math/rand/v2"
	"testing"
	"time"
)

func TestTake(t *testing.T) {
	const ms, hour = time.Millisecond, time.Hour
	type step struct {
		at, interval  time.Duration
		node          int32
		want, granted int
		wait          time.Duration
	}
	for name, steps := range map[string][]step{
		"one permit at first, and a burst after a pause": {
			{0, ms, 1, 500, 1, 21 * ms}, {hour, ms, 1, 60, 60, 0}, {hour, ms, 2, 60, 40, 21 * ms},
		},
		"slight lateness keeps the schedule": {
			{0, hour, 1, 2, 1, hour}, {hour + 30*ms, hour, 1, 2, 1, hour - 30*ms}, {3 * hour, hour, 1, 2, 1, hour},
		},
		"nodes take turns": {
			{0, hour, 1, 1, 1, 0}, {0, hour, 2, 1, 0, hour}, {0, hour, 1, 1, 0, hour + MinWait},
			{hour, hour, 1, 1, 0, MinWait}, {hour, hour, 2, 1, 1, 0}, {2 * hour, hour, 1, 1, 1, 0},
		},
		"a turn that is missed is not a lost permit": {
			{0, hour, 1, 2, 1, hour}, {hour + 50*ms, hour, 2, 1, 0, MinWait}, {hour + 101*ms, hour, 2, 1, 1, 0},
		},
		"a new limit counts from the last permit": {
			{0, hour, 1, 1, 1, 0}, {500 * ms, time.Second, 1, 1, 0, 500 * ms}, {time.Second, time.Second, 1, 1, 1, 0},
			{time.Second, hour, 1, 1, 0, hour},
		},
		"a clock that goes back neither adds permits nor stops them": {
			{hour, time.Second, 1, 1, 1, 0}, {0, time.Second, 1, 1, 0, time.Second}, {time.Second, time.Second, 1, 1, 1, 0},
		},
	} {
		var l Limiter
		for i, s := range steps {
			rate := Rate{s.interval, max(int(100*ms/s.interval), 1)}
			if granted, wait := l.Take(time.Unix(0, 0).Add(s.at), rate, s.node, s.want); granted != s.granted || wait != s.wait {
				t.Errorf("%s: step %d: granted %d, wait %v; want %+v", name, i, granted, wait, s)
			}
		}
	}
}

func TestLowerRankGoesFirst(t *testing.T) {
	var l Limiter
	for i, s := range []struct {
		at                  time.Duration
		rank, want, granted int
	}{
		{0, 0, 2, 1}, {time.Hour, 1, 1, 0}, {time.Hour, 0, 1, 1}, // It wants no more.
		{2 * time.Hour, 1, 2, 1}, {3 * time.Hour, 0, 2, 1}, {4*time.Hour + time.Second, 1, 1, 1}, // It has missed its turn.
	} {
		if granted, _ := l.TakeRanked(time.Unix(0, 0).Add(s.at), Rate{time.Hour, 1}, 1, s.rank, s.want); granted != s.granted {
			t.Errorf("step %d: granted %d, want %d", i, granted, s.granted)
		}
	}
}

func TestBatchWorkersReachTheRate(t *testing.T) {
	for pause, want := range map[time.Duration]int{3 * time.Second: 30, 6 * time.Second: 60, time.Hour: 60} {
		var l Limiter
		for round, want := range []int{1, want, want, want} {
			now := time.Unix(0, 0).Add(time.Duration(round) * pause)
			if granted, _ := l.Take(now, NewRate(600, time.Minute), 1, 100); granted != want {
				t.Errorf("round %d with pauses of %v: %d permits, want %d", round, pause, granted, want)
			}
		}
	}
}

// Nodes with a backlog ask when they are told to, after their own latency.
func TestBusyNodesShareTheFullRate(t *testing.T) {
	for seed := range uint64(300) {
		random := rand.New(rand.NewPCG(seed, 0))
		seconds := 1 + random.IntN(60)
		rate := NewRate(seconds*(1+random.IntN(1<<random.IntN(12))), time.Duration(seconds)*time.Second)
		interval := rate.Interval
		nodes := 1 + random.IntN(5)
		due, got, latency := make([]time.Duration, nodes), make([]int, nodes), make([]time.Duration, nodes)
		for i := range latency {
			latency[i] = time.Duration(1+random.IntN(4000)) * time.Microsecond
		}
		var l Limiter
		var now, backlog time.Duration // backlog is the debt of a leaky bucket that drains in real time
		total := 0
		for end := max(200*interval, 5*time.Second); now < end; {
			node := 0
			for i := range due {
				if due[i] < due[node] {
					node = i
				}
			}
			backlog, now = max(backlog-(due[node]-now), 0), due[node]
			granted, wait := l.Take(time.Unix(0, 0).Add(now), rate, int32(node), 10+random.IntN(100))
			got[node], total, due[node] = got[node]+granted, total+granted, now+wait+latency[node]
			if backlog += time.Duration(granted) * interval; granted > rate.Burst || backlog >= time.Duration(rate.Burst+1)*interval {
				t.Fatalf("seed %d: %d permits at %v are %v ahead, with an interval of %v", seed, granted, now, backlog, interval)
			}
		}
		if allowed := int(now / interval); total < allowed*98/100 {
			t.Errorf("seed %d: %d of %d permits were granted, with an interval of %v", seed, total, allowed, interval)
		}
		for _, n := range got {
			if n < total/nodes/3 {
				t.Errorf("seed %d: the nodes got %v, with an interval of %v", seed, got, interval)
			}
		}
	}
}
