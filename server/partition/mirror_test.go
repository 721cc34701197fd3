package partition

import (
	"errors"
	"testing"

	"github.com/chroniklog/chronik/storage/record"
)

func TestMirrorAndClientsExcludeEachOther(t *testing.T) {
	cfg := DefaultConfig()
	cfg.Mirrored, cfg.MinISR = true, 1
	s := New(1, cfg, Limits{})
	s.Apply(Leadership{Leader: 1, LeaderEpoch: 4, Replicas: []int32{1, 2}, ISR: []int32{1}})
	hole := record.AppendHole(nil, 0, 9, 4)
	h, _ := record.ParseHeader(hole)
	if err := s.StageMirror(1, hole, &h, nil, 0); err != nil {
		t.Fatal(err)
	}
	want := func(what string, err, want error) {
		t.Helper()
		if !errors.Is(err, want) {
			t.Errorf("%s: %v, want %v", what, err, want)
		}
	}
	write := &RecordAppend{Value: []byte("x"), Timestamp: -1, Cond: NoConditions}
	marker := &record.Marker{ProducerID: 7, Number: record.TxnNumber{Offset: 1}}

	want("the mirror", s.CheckMirror(1, 4, 9), nil)
	want("below the end", s.CheckMirror(1, 4, 8), ErrOffsetConflict)
	want("above the end", s.CheckMirror(1, 4, 10), ErrOffsetConflict)
	want("a record", s.CheckRecord(1, write, nil).Err, ErrMirrored)
	want("a batch", s.CheckBatch(1, &BatchAppend{Cond: NoConditions}).Err, ErrMirrored)
	want("a fence", s.CheckFence("token", nil).Err, ErrMirrored)
	if v := s.CheckMarker(marker); !v.Duplicate || v.Err != nil {
		t.Errorf("a stray marker would be appended: %+v", v)
	}
	for _, epoch := range []int32{3, 5} {
		if s.CheckMirror(1, epoch, 9) == nil {
			t.Errorf("the mirror may append in epoch %d", epoch)
		}
	}
	s.Yield()
	want("during a handover", s.CheckMirror(1, 4, 9), ErrNotLeader)
	s.Resume()
	cfg.MinISR = 2
	s.SetConfig(cfg)
	want("with too few replicas", s.CheckMirror(1, 4, 9), ErrNotEnoughReplicas)

	cfg.Mirrored, cfg.MinISR = false, 1
	s.SetConfig(cfg)
	want("the mirror after the promotion", s.CheckMirror(1, 4, 9), ErrInvalidAppend)
	want("a record after the promotion", s.CheckRecord(1, write, nil).Err, nil)
	want("a fence after the promotion", s.CheckFence("token", nil).Err, nil)
}
