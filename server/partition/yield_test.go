package partition

import (
	"errors"
	"testing"
)

func TestYield(t *testing.T) {
	s := New(1, DefaultConfig(), Limits{})
	lead := func(epoch int32) {
		s.Apply(Leadership{Leader: 1, LeaderEpoch: epoch, Replicas: []int32{1, 2}, ISR: []int32{1, 2}})
	}
	check := func(when string, refused bool) {
		t.Helper()
		record := s.CheckRecord(1, &RecordAppend{Value: []byte("x"), Timestamp: -1, Cond: NoConditions}, nil)
		batch := s.CheckBatch(1, &BatchAppend{Cond: NoConditions})
		var to *NotLeaderError
		if got := errors.As(record.Err, &to); got != refused || refused && to.Leader != 0 {
			t.Errorf("%s: a record: %v", when, record.Err)
		}
		if got := errors.Is(batch.Err, ErrNotLeader); got != refused {
			t.Errorf("%s: a batch: %v", when, batch.Err)
		}
	}
	lead(1)
	check("it leads", false)
	s.Yield()
	check("it yields", true)
	s.Resume()
	check("nobody replaced it", false)
	s.Yield()
	lead(2)
	check("it was elected again", false)
	s.Yield()
	s.Apply(Leadership{Leader: 2, LeaderEpoch: 3, Replicas: []int32{1, 2}, ISR: []int32{1, 2}})
	lead(4)
	check("it leads after another", false)
}

// An append with a Pin is accepted only in the pinned leader epoch. A Pin from PinSince also becomes
// invalid when the leader pauses appends (Yield) and then accepts them again (Resume).
func TestPin(t *testing.T) {
	s := New(1, DefaultConfig(), Limits{})
	s.Apply(Leadership{Leader: 1, LeaderEpoch: 4, Replicas: []int32{1}, ISR: []int32{1}})
	s.Yield()
	s.Resume()
	for _, c := range []struct {
		name    string
		pin     Pin
		refused bool
	}{
		{"any", Pin(0), false},
		{"this one", PinTo(4), false},
		{"the one before", PinTo(3), true},
		{"the next", PinTo(5), true},
		{"the first of all", PinTo(0), true},
		{"this one, before it went on", PinSince(4, 0), true},
		{"this one, since it went on", PinSince(4, 1), false},
		{"the next, after a yield", PinSince(5, 1), true},
	} {
		record := s.CheckRecord(1, &RecordAppend{Timestamp: -1, Cond: NoConditions, Pin: c.pin}, nil)
		if got := errors.Is(record.Err, ErrNotLeader); got != c.refused {
			t.Errorf("%s: a record: %v", c.name, record.Err)
		}
		batch := s.CheckBatch(1, &BatchAppend{Cond: NoConditions, Pin: c.pin})
		if got := errors.Is(batch.Err, ErrNotLeader); got != c.refused {
			t.Errorf("%s: a batch: %v", c.name, batch.Err)
		}
	}
}
