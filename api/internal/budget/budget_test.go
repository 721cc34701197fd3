package budget

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

const limit = 1 << 20

type pausedClient chan struct{}

func (c pausedClient) Abort(bool) { close(c) }

// pause starts a response that holds n bytes and blocks until it is aborted.
func pause(t *testing.T, b *Budget, n int) pausedClient {
	c := make(pausedClient)
	go func() {
		s := &Share{Budget: b, Client: c}
		s.Hold(n)
		err := s.Write(1, func() error { <-c; return nil })
		if s.Close() != errors.Is(err, ErrAborted) {
			t.Errorf("Close disagrees with the write's error %v", err)
		}
	}()
	time.Sleep(time.Minute)
	return c
}

func TestPausedResponsesAreAbortedOnlyAsNeeded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := New(limit)
		oldest, newest := pause(t, b, limit/2), pause(t, b, limit/2)
		s := &Share{Budget: b}
		if !s.TryHold(Small) || s.TryHold(Small+1) || b.Stats().Aborted != 0 {
			t.Fatalf("a full budget without waiters: %+v", b.Stats())
		}
		if err := s.Wait(t.Context(), limit/4); err != nil || !s.TryHold(10*limit) {
			t.Fatalf("not admitted: %v", err)
		}
		s.Close()
		<-oldest
		close(newest)
		synctest.Wait()
		if got := b.Stats(); got != (Stats{Aborted: 1}) {
			t.Errorf("%+v", got)
		}
	})
}

func TestBusyResponsesAreNotAborted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := New(limit)
		busy, late := &Share{Budget: b}, &Share{Budget: b}
		busy.Hold(limit)
		result := make(chan error, 1)
		go func() { result <- late.Wait(t.Context(), limit) }()
		<-busy.Pressure()
		for len(result) == 0 {
			_ = busy.Write(1, func() error { time.Sleep(pausedAfter / 2); return nil })
		}
		if err := <-result; !errors.Is(err, ErrFull) || !busy.ShouldYield() {
			t.Errorf("error %v, yields %v", err, busy.ShouldYield())
		}
		if busy.Close() || b.Stats() != (Stats{Rejected: 1}) {
			t.Errorf("%+v", b.Stats())
		}
	})
}

func TestOptionalMemoryLeavesHalf(t *testing.T) {
	s := &Share{Budget: New(limit)}
	for range 2 {
		if !s.TryOptional(limit/2) || s.TryOptional(1) {
			t.Errorf("%+v", s.Budget.Stats())
		}
		s.Close()
	}
}
