package coordinator

import (
	"testing"
	"time"

	"github.com/chroniklog/chronik/server/group"
	shards "github.com/chroniklog/chronik/server/shard"
)

// waitingGroup has members until its deadline, and counts how often Tick looks at it.
type waitingGroup struct {
	machine
	deadline int64
	visits   int
}

func (g *waitingGroup) Idle() bool { return g.deadline == 0 }

func (g *waitingGroup) Deadline() int64 {
	g.visits++
	return g.deadline
}

func (g *waitingGroup) Step(int64, group.Event) []group.Effect {
	g.deadline = 0
	return nil
}

func TestTickVisitsAGroupOnlyAfterARequestOrAtItsDeadline(t *testing.T) {
	now := time.UnixMilli(1e12)
	clock := shards.NewClock(func() time.Time { return now }, nil)
	c := &Coordinator{o: Options{Topics: unchanged{}, MaxGroups: 2}, clock: clock, shards: shards.New[*shard](shards.Options{}, nil)}
	s := newShard(c, &shards.Log{})
	s.prune = pruning{}
	groups := map[string]*waitingGroup{}
	for _, id := range []string{"early", "late"} {
		e, err := s.entry(id, true)
		if err != nil {
			t.Fatal(err)
		}
		groups[id] = &waitingGroup{machine: e.g, deadline: c.steady() + 10_000}
		e.g = groups[id]
	}
	tick := func(seconds int) {
		for range seconds {
			now = now.Add(time.Second)
			s.Tick()
		}
	}
	tick(1)
	if _, err := s.entry("early", false); err != nil {
		t.Fatal(err)
	}
	groups["early"].deadline -= 5000
	groups["late"].visits = 0
	tick(4)
	if s.groups["early"] != nil {
		t.Error("a deadline that a request has moved was missed")
	}
	tick(4)
	if groups["late"].visits > 0 {
		t.Errorf("%d visits before the deadline", groups["late"].visits)
	}
	tick(1)
	if len(s.groups) > 0 || len(s.timed) > 0 {
		t.Errorf("%d groups and %d deadlines are left", len(s.groups), len(s.timed))
	}
}
