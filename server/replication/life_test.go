package replication

import (
	"testing"

	"github.com/chroniklog/chronik/test/wait"
)

// The leader makes an idle follower that has left the ISR resend its position, which it would not do by
// itself.
func TestFollowerThatLeftIsAskedAnew(t *testing.T) {
	p := newPair(t)
	leader, follower := p.leads(0)
	p.fetcher.Add(partitionID(0), follower)
	leader.append(0, "abc")
	wait.Until(t, "copied", func() bool { r, _ := follower.snapshot(); return r == "abc" })
	follower.sync()
	synced := func() int64 { leader.mu.Lock(); defer leader.mu.Unlock(); return leader.follower }
	wait.Until(t, "synced", func() bool { return synced() == 3 })
	leader.change(func() { leader.life, leader.follower = 1, -1 })
	wait.Until(t, "it tells again", func() bool { return synced() == 3 })
}

// Positions of any kind that the follower sent before it saw the rejection are ignored.
func TestPositionsFromBeforeTheQuestionDoNotCount(t *testing.T) {
	leader := newTape(1)
	leader.leads, leader.follower = true, -1
	leader.append(0, "abc")
	s := newSession(nil, 2, tapes{partitionID(0): leader})
	defer s.close()
	take := func(end int64, wants bool, counts int64) {
		t.Helper()
		if err := s.handlePosition(1, &Position{ID: partitionID(0), Offset: end, Flushed: end, Wants: wants}); err != nil {
			t.Fatal(err)
		}
		if leader.follower != counts {
			t.Fatalf("the follower counts with %d, want %d", leader.follower, counts)
		}
	}
	answer := func() Code {
		t.Helper()
		msg, err := s.appendResponse(nil, s.parts[partitionID(0)])
		if err != nil || len(msg) == 0 {
			t.Fatalf("no answer: %v", err)
		}
		var d Data
		if _, err := DecodeData(msg, &d); err != nil {
			t.Fatal(err)
		}
		return d.Code
	}
	take(2, true, 2)
	if code := answer(); code != CodeOK { // "c" is in flight
		t.Fatal(code)
	}
	leader.life, leader.follower = 7, -1 // the follower left the ISR
	take(2, false, -1)
	take(3, true, -1)
	take(3, false, -1)
	if code := answer(); code != CodeAgain {
		t.Fatal(code)
	}
	take(3, false, -1)
	take(0, true, 0) // the follower has emptied its log
	take(1, false, 1)
}
