package write

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/timerpool"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/http1"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/replica"
)

// errTimeout means that an append got no response within Writer.Timeout. It is not retried.
var errTimeout = fmt.Errorf("%w: timed out waiting for the response", server.ErrOutcomeUnknown)

// retryable reports whether an append may be sent again, which hides a change of the leader
// from the client. That is so if nothing was applied. If the outcome is unknown, the append
// must be idempotent: an Idempotency-Key or a sequence number lets the partition drop a duplicate.
func retryable(err error, idempotent bool) bool {
	return server.LeaderMoved(err) || idempotent && outcomeUnknown(err)
}

func outcomeUnknown(err error) bool {
	return errors.Is(err, partition.ErrOutcomeUnknown) && !errors.Is(err, errTimeout)
}

// temporary reports whether a client may send a record again that has failed with err.
func temporary(err error) bool {
	if err == nil {
		return false
	}
	p, _ := problem.From(err)
	return p.Retryable || p.Outcome == problem.Unknown
}

// notSent returns the error of the records that follow a temporary failure. It has the code of
// that failure, unless the code would say that their outcome is unknown.
func notSent(failure error) error {
	p, after := problem.From(failure)
	e := &problem.Error{
		Code: p.Code, Cause: failure, RetryAfter: after, Members: problem.Members{Leader: p.Leader, LeaderURL: p.LeaderURL},
		Detail: "not stored, so that a retry keeps the order; an earlier record failed with: " + p.Detail,
	}
	if p.Outcome == problem.Unknown {
		e.Code, e.Cause = problem.CodeNoLeader, server.ErrNoLeader
	}
	return e
}

// pause waits for d, but no longer than ThrottleWait or until ctx ends.
func pause(ctx context.Context, d time.Duration) {
	select {
	case <-time.After(min(d, ThrottleWait)):
	case <-ctx.Done():
	}
}

// retryTimeout is how long an append is retried after err: the time of an election, or that
// of a response if a retry resolves an unknown outcome.
func (w *Writer) retryTimeout(err error, idempotent bool) time.Duration {
	if idempotent && outcomeUnknown(err) {
		return max(w.Timeout, server.FailoverTime)
	}
	return server.FailoverTime
}

// await waits for the response to one attempt. On an event loop of server/http1, it lets
// the loop serve other connections meanwhile.
func (w *Writer) await(ctx context.Context, pending *replica.Pending) (partition.Appended, error) {
	http1.Await(ctx, pending.Done())
	select {
	case <-pending.Done():
		return pending.Wait(ctx)
	default:
	}
	t := timerpool.Get(w.Timeout)
	defer timerpool.Put(t)
	select {
	case <-pending.Done():
	case <-ctx.Done():
	case <-t.C:
		return partition.Appended{}, errTimeout
	}
	return pending.Wait(ctx)
}
