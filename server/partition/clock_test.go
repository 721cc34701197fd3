package partition

import "testing"

// A single append with a clock that is two days ahead must not expire any entries.
func TestWrongClockForgetsNothing(t *testing.T) {
	s := leaderState(DefaultConfig(), Limits{})
	put := func(now int64, key string, producer int64) Verdict {
		a := &RecordAppend{Cond: NoConditions, IdempotencyKey: key}
		if key == "" {
			a.Producer = &ProducerSeq{ID: producer}
		}
		v := s.CheckRecord(now, a, nil)
		if !v.Final() {
			s.StageRecord(now, a, now)
		}
		return v
	}
	const now = 100 * day
	put(now, "order", 0)
	put(now, "", 1)
	put(now+2*day, "another", 0)
	put(now+2*day, "", 2)
	if v := put(now+1_000, "order", 0); !v.Duplicate || v.Answer.Offset != 0 {
		t.Errorf("the repeat of an Idempotency-Key: %+v", v)
	}
	if v := put(now+1_000, "", 1); !v.Duplicate || v.Answer.Offset != 1 {
		t.Errorf("the repeat of a producer: %+v", v)
	}
	if v := put(now+day+1_000, "order", 0); v.Duplicate {
		t.Errorf("a day later: %+v", v)
	}
}
