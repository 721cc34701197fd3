package security

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chroniklog/chronik/server/auth"
)

const chosenPassword = "the password old"

// withBob runs test once for each login mechanism, on the fake clock of testing/synctest. In each run, the
// user bob has the password chosenPassword and has just logged in from 127.0.0.1 (the variable here).
func withBob(t *testing.T, mechanisms []string, test func(t *testing.T, s *setup, how string)) {
	t.Parallel()
	for _, how := range mechanisms {
		t.Run(how, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := start(t)
				s.passwords.now, s.o.Audit = time.Now, nil
				s.user(t, "admin", auth.AdminRole)
				s.applyStep(t, "256=old")
				s.enforce(t)
				if err := s.tryPassword(t.Context(), how, "bob", chosenPassword, here); err != nil {
					t.Fatal(err)
				}
				test(t, s, how)
				if n := len(s.passwords.queues); n > 0 {
					t.Errorf("%d lines are left", n)
				}
			})
		})
	}
}

func everyMechanism() []string { return []string{"HTTP", "PLAIN", "SCRAM-SHA-256"} }

// timeLogin returns how long a successful login takes.
func (s *setup) timeLogin(ctx context.Context, t *testing.T, how, user, password string, from netip.Addr) time.Duration {
	t.Helper()
	began := time.Now()
	if err := s.tryPassword(ctx, how, user, password, from); err != nil {
		t.Errorf("%s from %s: %v", user, from, err)
	}
	return time.Since(began)
}

// flood starts n concurrent logins, which cycle through the given number of wrong passwords. It returns once every
// login is blocked or done. The returned function waits for all rejections and returns their latencies, sorted.
func (s *setup) flood(t *testing.T, how, user string, n, passwords int) (wait func() []time.Duration) {
	began, rejected := time.Now(), make([]time.Duration, n)
	var wg sync.WaitGroup
	for i := range rejected {
		wg.Go(func() {
			err := s.tryPassword(t.Context(), how, user, fmt.Sprint("guess ", i%passwords), here)
			if rejected[i] = time.Since(began); !errors.Is(err, auth.ErrCredentials) {
				t.Error(err)
			}
		})
	}
	synctest.Wait()
	return func() []time.Duration {
		wg.Wait()
		slices.Sort(rejected)
		return rejected
	}
}

func TestAbandonedAttemptsRevealOneResultPerPause(t *testing.T) {
	withBob(t, everyMechanism(), func(t *testing.T, s *setup, how string) {
		const timeout = 70 * time.Millisecond
		try := func(password string) error {
			ctx, cancel := context.WithTimeout(t.Context(), timeout)
			defer cancel()
			return s.tryPassword(ctx, how, "bob", password, here)
		}
		var last time.Time
		for i := range 40 {
			if err := try(fmt.Sprint("guess ", i)); errors.Is(err, auth.ErrCredentials) {
				if time.Since(last) < guessPause {
					t.Errorf("two results within %v", time.Since(last))
				}
				last = time.Now()
				if err := try(chosenPassword); !errors.Is(err, context.DeadlineExceeded) {
					t.Errorf("the correct password differs from a wrong one: %v", err)
				}
			}
		}
		if waited := s.timeLogin(t.Context(), t, how, "bob", chosenPassword, here); waited > guessPause {
			t.Errorf("abandoned attempts delay the user by %v", waited)
		}
	})
}

// A login that is canceled during the slow password check counts as a failed attempt. The correct password is
// cached and accepted immediately, so the slowness alone tells an attacker that the guess is wrong.
func TestAbandonedDerivationCountsAsAFailure(t *testing.T) {
	withBob(t, []string{"HTTP", "PLAIN"}, func(t *testing.T, s *setup, how string) {
		s.passwords.free = 0
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		if err := s.tryPassword(ctx, how, "bob", "a guess", here); !errors.Is(err, context.DeadlineExceeded) {
			t.Fatal(err)
		}
		if waited := s.timeLogin(t.Context(), t, how, "bob", chosenPassword, here); waited != guessPause {
			t.Errorf("the next attempt waited %v", waited)
		}
	})
}

func TestParallelGuessesTakeTurns(t *testing.T) {
	withBob(t, everyMechanism(), func(t *testing.T, s *setup, how string) {
		wait := s.flood(t, how, "bob", 5, 5)
		if waited := s.timeLogin(t.Context(), t, how, "bob", chosenPassword, here); waited != 5*guessPause {
			t.Errorf("the sixth attempt succeeded after %v", waited)
		}
		for i, after := range wait() {
			if after != time.Duration(i)*guessPause {
				t.Errorf("attempt %d was rejected after %v", i, after)
			}
		}
	})
}

func TestFloodOfGuessesLocksNobodyOut(t *testing.T) {
	withBob(t, everyMechanism(), func(t *testing.T, s *setup, how string) {
		wait := s.flood(t, how, "bob", 20, 20)
		if waited := s.timeLogin(t.Context(), t, how, "bob", chosenPassword, here.Next()); waited > 0 {
			t.Errorf("another address waited %v", waited)
		}
		if waited := s.timeLogin(t.Context(), t, how, "bob", chosenPassword, here); waited < maxTurnWait || waited > maxTurnWait+guessPause {
			t.Errorf("the attacker's address waited %v", waited)
		}
		if rejected := wait(); rejected[8] < maxTurnWait || rejected[19] > maxTurnWait+guessPause {
			t.Errorf("rejected after %v", rejected)
		}
	})
}

func TestGeneratedPasswordTakesNoTurn(t *testing.T) {
	withBob(t, everyMechanism(), func(t *testing.T, s *setup, how string) {
		password := s.user(t, "alice")
		wait := s.flood(t, how, "alice", 5, 5)
		if waited := s.timeLogin(t.Context(), t, how, "alice", password, here); waited > guessPause {
			t.Errorf("waited %v", waited)
		}
		wait()
	})
}

func TestClientsWithAnOldPasswordShareATurn(t *testing.T) {
	withBob(t, []string{"HTTP", "PLAIN"}, func(t *testing.T, s *setup, how string) {
		for _, want := range []time.Duration{guessPause, 0} {
			wait := s.flood(t, how, "bob", 12, 1)
			if waited := s.timeLogin(t.Context(), t, how, "bob", chosenPassword, here); waited != want {
				t.Errorf("the new password waited %v, want %v", waited, want)
			}
			if rejected := wait(); rejected[11] != guessPause {
				t.Errorf("rejected after %v", rejected)
			}
		}
	})
}

func TestRetryWaitsOnlyForTheRestOfThePause(t *testing.T) {
	withBob(t, []string{"HTTP", "PLAIN"}, func(t *testing.T, s *setup, how string) {
		s.flood(t, how, "bob", 1, 1)()
		for _, idle := range []time.Duration{0, 0, guessPause / 4, guessPause, 3 * guessPause, 0} {
			time.Sleep(idle)
			if got, want := s.flood(t, how, "bob", 1, 1)()[0], max(guessPause-idle, 0); got != want {
				t.Errorf("a retry after %v waited %v, want %v", idle, got, want)
			}
		}
	})
}

func TestIPv6NetworkSharesADelay(t *testing.T) {
	withBob(t, everyMechanism(), func(t *testing.T, s *setup, how string) {
		for _, tt := range []struct {
			attacker, user string
			want           time.Duration
		}{
			{"2001:db8::1", "2001:db8::ffff:0:0:2", guessPause},
			{"2001:db8::1", "2001:db8:0:1::1", 0},
			{"::ffff:192.0.2.1", "::ffff:192.0.2.2", 0},
		} {
			user := netip.MustParseAddr(tt.user)
			s.timeLogin(t.Context(), t, how, "bob", chosenPassword, user) // a first login caches the correct password
			_ = s.tryPassword(t.Context(), how, "bob", "a guess for "+tt.user, netip.MustParseAddr(tt.attacker))
			if waited := s.timeLogin(t.Context(), t, how, "bob", chosenPassword, user); waited != tt.want {
				t.Errorf("%+v: waited %v", tt, waited)
			}
		}
	})
}

func TestAuthenticatedConnectionIsNotDelayed(t *testing.T) {
	withBob(t, []string{"HTTP"}, func(t *testing.T, s *setup, how string) {
		conn := WithConnection(t.Context(), new(Connection))
		s.timeLogin(conn, t, how, "bob", chosenPassword, here)
		defer s.flood(t, how, "bob", 5, 5)()
		for range 2 {
			if waited := s.timeLogin(conn, t, how, "bob", chosenPassword, here); waited > 0 {
				t.Errorf("waited %v", waited)
			}
			s.Rejudge() // clear the cached logins, so that the password is checked again
		}
		abandoned, cancel := context.WithCancel(conn)
		cancel()
		_ = s.tryPassword(abandoned, how, "bob", "a guess through a proxy", here)
		if s.timeLogin(conn, t, how, "bob", chosenPassword, here) == 0 {
			t.Error("a connection that has carried a guess is still exempt")
		}
	})
}

func TestThrottleMemoryIsLimited(t *testing.T) {
	t.Parallel()
	now := time.Now()
	l := newPasswordChecker(1, func() time.Time { return now })
	for i := range maxThrottleEntries + 100 {
		if err := l.delayResult(t.Context(), throttleKey{fmt.Sprint(i), here}, passwordID{1}, false); err != nil {
			t.Fatal(err)
		}
	}
	if len(l.queues) > 0 || len(l.pausedUntil) > maxThrottleEntries || len(l.wrong) > maxThrottleEntries {
		t.Errorf("%d lines, %d pauses, %d wrong passwords", len(l.queues), len(l.pausedUntil), len(l.wrong))
	}
}
