package partition

import "testing"

// The leader's clock is set back by two hours while a follower lags. The follower must still leave
// the ISR on time, because no write is acknowledged until it does.
func TestLaggardLeavesThoughTheClockIsSetBack(t *testing.T) {
	s := New(1, DefaultConfig(), Limits{})
	s.Apply(Leadership{Leader: 1, LeaderEpoch: 1, Replicas: []int32{1, 2}, ISR: []int32{1, 2}})
	now := int64(100_000_000)
	s.StageRecord(now, &RecordAppend{Value: []byte("v"), Acks: AcksAll, Cond: NoConditions}, now)
	s.Flushed(1)
	s.Propose(now) // starts the lag timer
	now -= 2 * 3600 * 1000
	for second := range 12 {
		if s.Propose(now+int64(second)*1000) != nil {
			return
		}
	}
	t.Fatal("it is still in sync")
}
