package replication

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"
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

func (s *stream) report(list [][]byte) {
	for _, msg := range list {
		if err := s.feeder.Take(msg); err != nil {
			s.t.Fatal(err)
		}
	}
}

// settle exchanges messages until there are none, and returns how many the follower sent.
func (s *stream) settle() (sent int) {
	for s.fetcher.Ready() || s.feeder.Ready() {
		list := s.fetcher.Next()
		s.report(list)
		sent += len(list)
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
	s.report(requests)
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

// The follower is outside the ISR, so the leader commits and trims while two of its reports are in flight.
func TestReportsDoNotCountWhileAResetIsInFlight(t *testing.T) {
	s := newStream(t)
	s.deliver(s.write("a"))
	s.follower.sync()
	first := s.fetcher.Next()
	s.deliver(s.write("bcd"))
	s.follower.sync()
	second := s.fetcher.Next()
	l := s.leader
	l.change(func() { l.flushed, l.hw, l.start, l.records, l.epochs = 4, 4, 2, l.records[2:], l.epochs[2:] })
	s.report(first)
	reset := s.feeder.Next()
	s.report(second)
	s.deliver(reset)
	if p, _ := s.follower.Position(); l.follower > p.Flushed {
		t.Fatalf("the follower counts as synced up to %d, but its log ends at %d", l.follower, p.Offset)
	}
	s.settle()
	s.expect("cd")
}

type sendFunc struct {
	*sink
	send func([]byte) error
}

func (c sendFunc) Send(msg []byte) error { return c.send(msg) }

func TestBusyPartitionDoesNotHoldBackHighWatermarks(t *testing.T) {
	busy, quiet := newTape(1), newTape(1)
	busy.leads, quiet.leads, busy.streams = true, true, true
	busy.append(0, "b")
	quiet.append(0, "q")
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	arrived := errors.New("the high watermark arrived")
	conn := sendFunc{send: func(msg []byte) error {
		for d := (Data{}); len(msg) > 0; {
			msg, _ = DecodeData(msg, &d)
			if d.ID == partitionID(1) && d.HighWatermark == 1 {
				return arrived
			}
		}
		quiet.sync()
		busy.append(0, "b") // the sender always has more to do
		return ctx.Err()
	}}
	s := newSession(conn, 2, tapes{partitionID(0): busy, partitionID(1): quiet})
	defer s.close()
	err := s.handleFetch(AppendFetch(nil, &Fetch{Positions: []Position{
		{ID: partitionID(0), LastEpoch: -1, Wants: true}, {ID: partitionID(1), Offset: 1, Flushed: 1, Wants: true},
	}}), new(Fetch))
	if err == nil {
		err = s.send(ctx)
	}
	if !errors.Is(err, arrived) {
		t.Error(err)
	}
}

// The leader ignores the reports of a repaired follower, so one that stayed paused would get no new log start.
func TestRepairResumesAPausedPartition(t *testing.T) {
	s := newStream(t)
	c := s.fetcher.parts[partitionID(0)]
	c.paused, s.fetcher.paused = true, append(s.fetcher.paused, c)
	s.deliver([][]byte{AppendData(nil, &Data{ID: partitionID(0), Code: CodeBelowStart})})
	if sent := s.fetcher.positions(nil); len(sent) != 1 || !sent[0].Wants || len(s.fetcher.paused) > 0 {
		t.Errorf("the follower sent %+v, and has %d paused partitions", sent, len(s.fetcher.paused))
	}
}

// repairedMeanwhile runs a function between reading a position and returning it.
type repairedMeanwhile struct {
	*tape
	meanwhile func()
}

func (r *repairedMeanwhile) Position() (Position, bool) {
	p, ok := r.tape.Position()
	if fn := r.meanwhile; fn != nil {
		r.meanwhile = nil
		fn()
	}
	return p, ok
}

func TestPositionFromBeforeARepairIsNotSent(t *testing.T) {
	s := newStream(t)
	follower := &repairedMeanwhile{tape: s.follower}
	s.fetcher.Add(partitionID(0), follower)
	s.leader.append(0, "abcd")
	s.settle()
	s.follower.sync()
	follower.meanwhile = func() { s.deliver([][]byte{AppendData(nil, &Data{ID: partitionID(0), Code: CodeBelowStart})}) }
	for _, msg := range s.fetcher.Next() {
		var f Fetch
		if err := DecodeFetch(msg, &f); err != nil || f.Positions[0].Offset != 0 {
			t.Errorf("the emptied follower reported %+v, %v", f.Positions, err)
		}
	}
}

func TestHighWatermarkWaitsLongerOnlyWhileMoreIsUncommitted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSession(new(sink), 2, tapes{})
		defer s.close()
		pl := new(sessionPartition)
		for _, tc := range []struct {
			busy []bool
			want time.Duration
		}{{[]bool{true, true}, busyWatermarkDelay}, {[]bool{true, false}, watermarkInterval}, {[]bool{false, true}, watermarkInterval}} {
			s.releaseWatermarks()
			pl.queued = false
			began := time.Now()
			for _, busy := range tc.busy {
				s.delayWatermark(pl, busy)
			}
			if waited := (<-s.timer.C).Sub(began); waited != tc.want || len(s.delayed) != 1 {
				t.Errorf("busy %v: %d partitions waited for %v, want one for %v", tc.busy, len(s.delayed), waited, tc.want)
			}
		}
	})
}
