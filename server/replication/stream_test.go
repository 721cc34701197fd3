package replication

import (
	"fmt"
	"log/slog"
	"testing"
)

// stream drives both sides of one partition step by step. Its leader keeps requests open.
type stream struct {
	t                *testing.T
	leader, follower *tape
	feeder           *Feeder
	fetcher          *Fetcher
}

func newStream(t *testing.T) *stream {
	s := &stream{t: t, leader: newTape(1), follower: newTape(2)}
	s.leader.leads, s.leader.streams = true, true
	s.feeder = NewFeeder(2, tapes{partitionID(0): s.leader})
	t.Cleanup(s.feeder.Close)
	s.fetcher = NewFetcher(1, nil, func() uint64 { return 5 }, slog.New(slog.DiscardHandler))
	s.fetcher.Begin()
	s.fetcher.Add(partitionID(0), s.follower)
	s.settle()
	return s
}

// write appends a record, and returns the messages that it causes.
func (s *stream) write(record string) [][]byte {
	s.leader.append(s.leader.epoch, record)
	return s.feeder.Next()
}

func (s *stream) deliver(list [][]byte) {
	for _, msg := range list {
		if err := s.fetcher.Take(s.t.Context(), msg, func(fn func()) { fn() }); err != nil {
			s.t.Fatal(err)
		}
	}
}

// settle exchanges messages until there are none, and returns how many the follower sent.
func (s *stream) settle() (sent int) {
	for s.fetcher.Ready() || s.feeder.Ready() {
		for _, msg := range s.fetcher.Next() {
			if err := s.feeder.Take(msg); err != nil {
				s.t.Fatal(err)
			}
			sent++
		}
		s.deliver(s.feeder.Next())
	}
	return sent
}

func (s *stream) expect(want string) {
	s.t.Helper()
	if got, _ := s.follower.snapshot(); got != want {
		s.t.Fatalf("the follower has %q, want %q", got, want)
	}
}

func TestOpenRequestNeedsOnlyTheReportsOfSyncs(t *testing.T) {
	s := newStream(t)
	for _, record := range []string{"a", "b", "c"} {
		s.deliver(s.write(record))
	}
	s.expect("abc")
	if n := s.settle(); n != 0 {
		t.Errorf("%d messages before the sync", n)
	}
	s.follower.sync()
	if n := s.settle(); n != 1 || s.leader.follower != 3 {
		t.Errorf("%d messages have reported the offset %d", n, s.leader.follower)
	}
}

// The follower's new request must not make it accept the rest of what the leader sent for an old one.
func TestBatchesAfterADroppedOneAreDropped(t *testing.T) {
	s := newStream(t)
	s.deliver(s.write("a"))
	second, third := s.write("b"), s.write("c")
	s.fetcher.Add(partitionID(0), s.follower)
	s.deliver(second)
	requests := s.fetcher.Next()
	s.deliver(third)
	s.expect("a")
	for _, msg := range requests {
		if err := s.feeder.Take(msg); err != nil {
			t.Fatal(err)
		}
	}
	s.settle()
	s.expect("abc")
}

func TestNewEpochRestartsAtTheFollowersEnd(t *testing.T) {
	s := newStream(t)
	s.deliver(s.write("a"))
	late := s.write("b")
	s.follower.change(func() { s.follower.epoch = 1 })
	s.leader.change(func() { s.leader.epoch = 1 })
	s.deliver(late)
	s.settle()
	s.deliver(s.write("c"))
	s.expect("abc")
}

// Compaction can pass the batches that are sent next without any new position from the follower.
func TestStateInterruptsAnOpenRequest(t *testing.T) {
	s := newStream(t)
	s.deliver(s.write("a"))
	s.leader.saved, s.leader.compacted = "now", 2
	s.deliver(s.write("b"))
	s.settle()
	s.expect("ab")
	if got := fmt.Sprint(s.follower.repaired); got != "[state now at 1]" {
		t.Errorf("repairs: %s", got)
	}
}
