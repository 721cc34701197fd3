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
