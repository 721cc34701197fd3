package replication

import (
	"testing"

	"github.com/chroniklog/chronik/test/wait"
)

// When an idle follower has left the ISR, the leader makes it report its log position again. The follower
// would not do that by itself, because it sends a position only when the position changes.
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

// A follower that left the ISR may have discarded its log, so the leader responds with CodeAgain. The
// leader must ignore every position that the follower sent before it received that response.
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
		msg, _ := s.appendResponse(nil, s.parts[partitionID(0)], maxPartitionBytes, false)
		if len(msg) == 0 {
			t.Fatal("no response")
		}
		var d Data
		if _, err := DecodeData(msg, &d); err != nil {
			t.Fatal(err)
		}
		return d.Code
	}
	take(2, true, 2)
	if code := answer(); code != CodeOK { // the response carries record "c"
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
