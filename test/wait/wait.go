// Package wait lets tests wait for a condition that no channel reports.
package wait

import (
	"testing"
	"time"
)

const (
	// timeout ends a test that hangs. It is no assertion about speed.
	timeout     = 30 * time.Second
	maxInterval = 20 * time.Millisecond
)

// Until polls cond until it is true, and fails the test after 30 seconds. what
// names the expected state. In a synctest bubble it takes no real time.
func Until(t testing.TB, what string, cond func() bool) {
	t.Helper()
	UntilState(t, what, func() (bool, any) { return cond(), "" })
}

// UntilState is like Until, and includes the last state that cond returned in the failure.
func UntilState(t testing.TB, what string, cond func() (done bool, state any)) {
	t.Helper()
	deadline := time.Now().Add(timeout)
	for interval := time.Millisecond; ; interval = min(interval+interval/4, maxInterval) {
		done, state := cond()
		if done {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("timed out waiting for: %s\n%+v", what, state)
		}
		time.Sleep(interval)
	}
}
