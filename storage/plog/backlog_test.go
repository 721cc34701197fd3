package plog

import "testing"

func TestBytesAfterState(t *testing.T) {
	k := newKit(t, Config{SegmentBytes: 2000})
	for i := range 10 {
		k.add(rec(k.ms(), "", value(i, 400)))
		if i == 6 {
			k.checkpoint() // moves the first seven records to segments; the last three will be in the journal only
		}
	}
	batch := k.l.Size() / 10
	for _, saved := range []int64{0, 2, 8, 10} {
		if saved > 0 {
			if err := k.l.SaveState(saved, []byte("state")); err != nil {
				t.Fatal(err)
			}
		}
		// Allow an error of 10%: the result is an estimate, and includes segment headers.
		if got, want := k.l.BytesAfterState(), (10-saved)*batch; got < want*9/10 || got > want*11/10 {
			t.Errorf("snapshot at %d: %d bytes, want about %d", saved, got, want)
		}
	}
}
