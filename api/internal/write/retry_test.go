package write

import (
	"testing"
	"time"

	"github.com/chroniklog/chronik/server"
)

// Only an idempotent append with an unknown outcome is retried for longer than a failover.
func TestRetryTimeout(t *testing.T) {
	t.Parallel()
	w := &Writer{Timeout: time.Minute}
	for _, c := range []struct {
		err        error
		idempotent bool
		want       time.Duration
	}{
		{server.ErrOutcomeUnknown, true, time.Minute},
		{server.ErrOutcomeUnknown, false, server.FailoverTime},
		{errTimeout, true, server.FailoverTime}, // it has had its time
		{server.ErrNoLeader, true, server.FailoverTime},
	} {
		if got := w.retryTimeout(c.err, c.idempotent); got != c.want {
			t.Errorf("%v, idempotent %v: %v, want %v", c.err, c.idempotent, got, c.want)
		}
	}
}
