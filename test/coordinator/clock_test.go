package coordinator_test

import (
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server/coordinator"
	"github.com/chroniklog/chronik/server/group"
	"github.com/chroniklog/chronik/test/servertest"
)

// clocks are a wall clock that can be set, and the time that really passes.
type clocks struct{ set, passed atomic.Int64 }

var noon = time.Date(2026, 6, 1, 12, 0, 0, 0, time.UTC)

func (c *clocks) now() time.Time {
	return noon.Add(time.Duration(c.set.Load() + c.passed.Load()))
}
func (c *clocks) monotonic() time.Duration { return time.Duration(c.passed.Load()) }
func (c *clocks) pass(d time.Duration)     { c.passed.Add(int64(d)) }
func (c *clocks) jump(d time.Duration)     { c.set.Add(int64(d)) }

// A wall clock that is set, forward or back, ends no session and keeps none
// alive; nothing is forgotten by a clock that was wrong for a while, neither
// when it is read nor when it dated what the log has.
func TestWallClockJumps(t *testing.T) {
	const day = 24 * time.Hour
	var ck clocks
	n := servertest.Start(t, servertest.Unchecked(), servertest.WithClock(ck.now))
	ctx := within(t, 60*time.Second)
	open := func() *coordinator.Coordinator {
		return start(t, n, coordinator.Options{Now: ck.now, Monotonic: ck.monotonic})
	}
	c := open()
	generation := joinClassic(t, c, "g", 10*time.Second)
	beat := func() error {
		_, err := c.Heartbeat(ctx, "g", group.Heartbeat{MemberID: "m", Generation: generation})
		return err
	}
	for _, d := range []time.Duration{2 * day, -4 * day, 2 * day} {
		ck.jump(d)
		ck.pass(time.Second)
		if err := beat(); err != nil {
			t.Errorf("the clock was set by %v: %v", d, err)
		}
	}
	ck.jump(-2 * time.Hour)
	ck.pass(11 * time.Second)
	if err := beat(); !errors.Is(err, group.ErrUnknownMember) {
		t.Errorf("a member that was silent for longer than its session: %v", err)
	}
	ck.jump(2 * time.Hour)

	commit := func(topic string) {
		t.Helper()
		offsets := map[group.TopicPartition]group.Commit{{Topic: topic}: {Offset: 1}}
		if err := c.Commit(ctx, coordinator.Committer{Group: "old", Generation: -1}, offsets); err != nil {
			t.Fatal(err)
		}
	}
	expired := func(when string, want int) {
		t.Helper()
		c.Expire()
		if got, err := c.Offsets(ctx, "old"); err != nil || len(got) != want {
			t.Errorf("%s: %d offsets, %v; want %d", when, len(got), err, want)
		}
	}
	commit("a")
	ck.jump(-30 * day)
	commit("b")
	ck.jump(60 * day)
	ck.pass(2 * time.Hour)
	expired("a clock that was behind at a commit and is ahead", 2)
	c.Close()
	c = open()
	expired("the next coordinator, opened by a clock that is ahead", 2)
	ck.jump(-30 * day)
	ck.pass(2 * time.Hour)
	expired("once the clock is right", 2)
	ck.pass(6 * day)
	expired("after six days", 2)
	ck.pass(day)
	expired("after a week", 0)
}
