package queue

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/chroniklog/chronik/server"
)

func TestUnreachableLeaderIsNotReportedAsMissing(t *testing.T) {
	t.Parallel()
	for _, cause := range []error{noResponse(2), context.DeadlineExceeded} {
		err := partlyUnavailable(nodeFailure(2, cause))
		if !errors.Is(err, server.ErrNoLeader) || strings.Contains(err.Error(), "no leader") || strings.Count(err.Error(), "node 2") != 1 {
			t.Errorf("got %q, want a retryable error that names the leader once", err)
		}
	}
}
