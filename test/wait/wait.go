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
	deadline := time.Now().Add(timeout)
	for interval := time.Millisecond; !cond(); interval = min(interval+interval/4, maxInterval) {
		if time.Now().After(deadline) {
			t.Fatalf("timed out waiting for: %s", what)
		}
		time.Sleep(interval)
	}
}
