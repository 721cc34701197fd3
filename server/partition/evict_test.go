package partition

import (
	"slices"
	"testing"
)

func TestEvictionsKeepMinISR(t *testing.T) {
	type ids = []int32
	for name, c := range map[string]struct {
		minISR                       int
		isr, evicted, draining, want ids // want is nil without a proposal
	}{
		"leaves":                      {2, ids{1, 2, 3}, ids{3}, nil, ids{1, 2}},
		"does not rejoin":             {2, ids{1, 2}, ids{3}, nil, nil},
		"is needed for the minimum":   {3, ids{1, 2, 3}, ids{3}, nil, nil},
		"the healthier of two stays":  {2, ids{1, 2, 3}, ids{3, 2}, nil, ids{1, 3}},
		"two copies remain":           {1, ids{1, 2, 3}, ids{3, 2}, nil, ids{1, 3}},
		"the leader stays":            {2, ids{1, 2, 3}, ids{1}, nil, nil},
		"rejoins below the minimum":   {2, ids{1}, ids{3}, nil, ids{1, 2, 3}},
		"stays while another joins":   {2, ids{1, 3}, ids{3}, nil, ids{1, 2, 3}},
		"rejoins when another drains": {2, ids{1, 2}, ids{3}, ids{2}, ids{1, 2, 3}},
		"succeeds a draining leader":  {1, ids{1}, ids{2, 3}, ids{1}, ids{1, 2, 3}},
	} {
		cfg := DefaultConfig()
		cfg.MinISR = c.minISR
		s := New(1, cfg, Limits{})
		s.Apply(Leadership{Leader: 1, LeaderEpoch: 1, Replicas: ids{1, 2, 3}, ISR: c.isr})
		s.isr.follower(2).flushed, s.isr.follower(3).flushed = 0, 0
		s.SetEvictions(Evictions{Nodes: c.evicted, Draining: c.draining})
		var got ids
		if p := s.Propose(0); p != nil {
			for _, m := range p.ISR {
				got = append(got, m.Node)
			}
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: proposed %v, want %v", name, got, c.want)
		}
	}
}

// trailingLeader returns a leader with the ISR {1, 2}, and a function that appends a record at a time. Node 2 syncs it
// immediately, and node 3 syncs up to the given offset.
func trailingLeader(t *testing.T, e Evictions) (s *State, write func(now, slowEnd int64)) {
	cfg := DefaultConfig()
	cfg.MinISR = 2
	s = New(1, cfg, Limits{})
	s.Apply(Leadership{Leader: 1, LeaderEpoch: 1, Replicas: []int32{1, 2, 3}, ISR: []int32{1, 2}})
	e.Nodes = []int32{3}
	s.SetEvictions(e)
	return s, func(now, slowEnd int64) {
		s.end++
		s.Flushed(s.end)
		for i, end := range []int64{s.end, slowEnd} {
			f := Fetch{Node: int32(2 + i), LeaderEpoch: 1, Offset: end, Flushed: end}
			if _, err := s.Fetched(now, &f, 1, EpochEnd{Epoch: 1, End: s.end}); err != nil {
				t.Fatal(err)
			}
		}
		s.AwaitEvicted(now)
	}
}

func TestEvictedFollowerRejoinsUnderConstantWrites(t *testing.T) {
	type ids = []int32
	for name, c := range map[string]struct {
		evictions Evictions
		lagMs     int64
		rejoins   bool
	}{
		"for a drain":        {Evictions{Draining: ids{2}}, 2000, true},
		"for a reassignment": {Evictions{Required: ids{1, 3}}, 2000, true},
		"not needed":         {Evictions{}, 2000, false},
		"fenced":             {Evictions{Draining: ids{2}, Fenced: ids{3}}, 2000, false},
		"draining":           {Evictions{Draining: ids{2, 3}}, 2000, false},
		"too far behind":     {Evictions{Draining: ids{2}}, 11_000, false},
	} {
		s, write := trailingLeader(t, c.evictions)
		for i := range int64(3) {
			write(i*c.lagMs, i)
		}
		if got := s.WaitsFor(3); got != c.rejoins {
			t.Errorf("%s: WaitsFor is %v", name, got)
		}
		if joins, waits := s.Propose(2*c.lagMs).has(3), s.hw < s.end; joins != c.rejoins || waits != c.rejoins {
			t.Errorf("%s: it joins: %v, writes wait: %v, want %v", name, joins, waits, c.rejoins)
		}
	}
}

func TestWaitForEvictedFollowerEndsAtLagLimit(t *testing.T) {
	s, write := trailingLeader(t, Evictions{Draining: []int32{2}})
	write(0, 0)
	write(1000, 1)
	write(11_000, 1)
	if s.hw != 2 {
		t.Fatalf("high watermark %d within the limit, want 2", s.hw)
	}
	if !s.AwaitEvicted(11_001) || s.hw != 3 {
		t.Errorf("high watermark %d after the limit, want a reported advance to 3", s.hw)
	}
}

func TestDistantFollowerRejoinsAfterItsEviction(t *testing.T) {
	s, write := trailingLeader(t, Evictions{})
	write(0, 0)
	s.SetEvictions(Evictions{})
	write(300, 1)
	write(600, 2)
	if p := s.Propose(600); !p.has(3) {
		t.Errorf("proposed %+v at high watermark %d", p, s.hw)
	}
}

func TestLagOfEvictedFollowerStartsAtItsFirstFetch(t *testing.T) {
	s, write := trailingLeader(t, Evictions{Draining: []int32{2}})
	s.end++
	s.Propose(0)
	s.AwaitEvicted(0)
	write(11_000, 0)
	write(13_000, 2)
	if !s.WaitsFor(3) {
		t.Error("writes do not wait for a follower that is 2 s behind")
	}
}
