package partition

import (
	"errors"
	"testing"

	"github.com/chroniklog/chronik/storage/record"
)

// Producers continue a shared id without changing it, and without affecting each other.
func TestProducersContinueASharedID(t *testing.T) {
	const shared, alice, bob = 0, 1, 2
	for _, batches := range []bool{false, true} {
		s := leaderState(DefaultConfig(), Limits{})
		send := func(id int64, epoch int16, seq int32) string {
			a := RecordAppend{Acks: AcksLeader, Cond: NoConditions, Producer: &ProducerSeq{id, epoch, seq}}
			if id != shared {
				a.SharedID = new(int64)
			}
			v := s.CheckRecord(1000, &a, nil)
			if batches {
				b := record.NewBuilder(record.CodecNone)
				b.SetProducer(id, epoch, seq)
				b.Append(1000, nil, nil, nil)
				batch := BatchAppend{Batch: b.Build(nil), Acks: AcksLeader, Cond: NoConditions, SharedID: a.SharedID}
				batch.Header, _ = record.ParseHeader(batch.Batch)
				v = s.CheckBatch(1000, &batch)
			}
			var gap *SequenceGapError
			switch {
			case v.Duplicate:
				return "duplicate"
			case errors.As(v.Err, &gap):
				return "gap"
			case errors.Is(v.Err, ErrDuplicateSequence):
				return "old"
			case errors.Is(v.Err, ErrStaleEpoch):
				return "fenced"
			case errors.Is(v.Err, ErrThrottled):
				return "later"
			case v.Err != nil:
				return v.Err.Error()
			}
			s.StageRecord(1000, &a, 1000)
			return "stored"
		}
		for seq := range int32(7) {
			send(shared, 1, seq)
		}
		for i, step := range []struct {
			id    int64
			epoch int16
			seq   int32
			want  string
		}{
			{alice, 1, 6, "duplicate"}, {alice, 1, 0, "old"}, {alice, 1, 8, "gap"}, {alice, 0, 0, "fenced"},
			{bob, 1, 7, "stored"}, {bob, 2, 0, "stored"},
			{alice, 1, 7, "stored"}, {alice, 1, 7, "duplicate"}, {alice, 1, 6, "duplicate"}, {alice, 1, 0, "old"}, {alice, 1, 9, "gap"},
			{shared, 1, 7, "later"}, // alice's retry through a node that has not learned of the agreement
			{alice, 2, 0, "stored"}, {alice, 1, 6, "fenced"},
		} {
			if got := send(step.id, step.epoch, step.seq); got != step.want {
				t.Errorf("batches %v, step %d %+v: %s", batches, i, step, got)
			}
		}
	}
}
