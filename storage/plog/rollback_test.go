package plog

import (
	"encoding/binary"
	"testing"
	"time"
)

func TestCheckpointStaysAtVersion1WithoutArrivalTimes(t *testing.T) {
	cfg := Config{Delete: true, Retention: time.Hour}
	k := newKit(t, cfg)
	expect := func(when string, version uint32) {
		t.Helper()
		k.maintain()
		for i := range 2 {
			b, err := k.s.readCheckpoint(i)
			if err != nil {
				t.Fatal(err)
			}
			if got := binary.LittleEndian.Uint32(b[8:]); got != version {
				t.Errorf("%s: checkpoint.%d has version %d, want %d", when, i, got, version)
			}
		}
		if k.l.StartOffset() != 0 {
			t.Fatalf("%s: the late record was deleted", when)
		}
	}
	k.s.PersistArrivalTimes(false)
	k.add(rec(1000, "", "late"))
	k.checkpoint()
	expect("disabled", 1)
	k.s.PersistArrivalTimes(true)
	expect("enabled", 2)
	k.crash(1, cfg)
	k.checkpoint()
	expect("reopened", 2)
	k.s.PersistArrivalTimes(false)
	expect("disabled with a version 2 checkpoint on disk", 1)
}
