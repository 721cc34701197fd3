package security

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chroniklog/chronik/server/auth"
)

// Parallel guesses are rejected one by one, and the correct password does not wait for them.
func TestParallelGuessesTakeTurns(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		how       string
		passwords int
		last      time.Duration // until the last of twelve rejections
		turns     int
	}{
		{"HTTP", 12, maxRejectWait, 9},
		{"PLAIN", 3, 2 * guessPause, 3},
		{"HTTP", 1, 0, 1}, // clients that still have an old password
		{"SCRAM-SHA-256", 12, maxRejectWait, 9},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := start(t)
			s.logins.now, s.o.Audit = time.Now, nil
			s.user(t, "admin", auth.AdminRole)
			s.applyStep(t, "256=old")
			s.enforce(t)
			_ = s.tryPassword(t.Context(), c.how, "bob", "the first guess", here)
			began, rejected := time.Now().Add(guessPause), make([]time.Duration, 12)
			var wg sync.WaitGroup
			for i := range rejected {
				wg.Go(func() {
					err := s.tryPassword(t.Context(), c.how, "bob", fmt.Sprint("guess ", i%c.passwords), here)
					if rejected[i] = time.Since(began); !errors.Is(err, auth.ErrCredentials) {
						t.Errorf("%+v: %v", c, err)
					}
				})
			}
			time.Sleep(guessPause)
			synctest.Wait()
			if err := s.tryPassword(t.Context(), c.how, "bob", "the password old", here); err != nil || time.Since(began) > guessPause {
				t.Errorf("%+v: the correct password: %v after %v", c, err, time.Since(began))
			}
			wg.Wait()
			slices.Sort(rejected)
			if turns := slices.Compact(rejected); len(turns) != c.turns || turns[len(turns)-1] != c.last {
				t.Errorf("%+v: rejected after %v", c, turns)
			}
		})
	}
}
