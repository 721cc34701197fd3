package api

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/chroniklog/chronik/api/internal/timerpool"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/http1"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/replica"
)

// An append that meets a partition between two leaders is repeated here, so
// that its client need not know of it: while nothing was applied, and where
// the partition knows a repeat when it sees one (safe: an Idempotency-Key or a
// producer's sequence number) also when nobody knows what was. Whatever else
// is in doubt goes to the client, as an unknown outcome.

// errTimeUp: the answer did not come within Limits.AppendTimeout.
var errTimeUp = fmt.Errorf("%w: timed out waiting for the response", server.ErrOutcomeUnknown)

// repeatable tells whether an append that ended with err may be sent again.
func repeatable(err error, safe bool) bool {
	return server.LeaderMoved(err) || safe && unknown(err)
}

// short tells that a partition has too few in-sync replicas. Behind an election that
// is soon over: those that follow have to find the new leader first.
func short(err error) bool { return errors.Is(err, partition.ErrNotEnoughReplicas) }

func unknown(err error) bool {
	return errors.Is(err, partition.ErrOutcomeUnknown) && !errors.Is(err, errTimeUp)
}

// doubtful is the error of an append that was sent more than once: what a
// later attempt says does not tell what became of one that is in doubt.
func doubtful(doubt, err error) error {
	if err == nil || doubt == nil || errors.Is(err, partition.ErrOutcomeUnknown) {
		return err
	}
	return fmt.Errorf("%w: a retry failed with: %v", doubt, err) // not what happened
}

// patience is how long an append is sent again that ended with err: for the time
// that an election takes, or, if a repeat tells what became of an append in doubt,
// for as long as an answer may take.
func (s *Server) patience(err error, safe bool) time.Duration {
	if safe && unknown(err) {
		return max(s.limits.AppendTimeout, server.FailoverTime)
	}
	return server.FailoverTime
}

// repeat sends an append again that ended with err, until it is answered or
// patience is over.
func (s *Server) repeat(ctx context.Context, safe bool, err error, begin func() (*replica.Pending, error)) (
	appended partition.Appended, last error,
) {
	http1.Leave(ctx)
	wait, cancel := context.WithTimeout(ctx, s.patience(err, safe))
	defer cancel()
	var doubt error
	for again := repeatable(err, safe); again && s.broker.AwaitLeader(wait); again = repeatable(err, safe) || short(err) {
		if unknown(err) {
			doubt = err
		}
		var pending *replica.Pending
		if pending, err = begin(); err == nil {
			appended, err = s.await(ctx, pending)
		}
	}
	return appended, doubtful(doubt, err)
}

// await waits for the answer of an append, at most Limits.AppendTimeout.
func (s *Server) await(ctx context.Context, pending *replica.Pending) (partition.Appended, error) {
	http1.Await(ctx, pending.Done())
	select {
	case <-pending.Done():
		return pending.Wait(ctx)
	default:
	}
	t := timerpool.Get(s.limits.AppendTimeout)
	defer timerpool.Put(t)
	select {
	case <-pending.Done():
		return pending.Wait(ctx)
	case <-ctx.Done():
		return pending.Wait(ctx)
	case <-t.C:
		return partition.Appended{}, errTimeUp
	}
}
