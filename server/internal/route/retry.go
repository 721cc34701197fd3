package route

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/forward"
	"github.com/chroniklog/chronik/server/internal/base/outcome"
	"github.com/chroniklog/chronik/server/internal/base/retry"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/peer"
	"github.com/chroniklog/chronik/server/shard"
)

// Call is a request to the coordinator of a key, with the rules for retrying it.
type Call[Q any] struct {
	Key     string
	Request *Q
	// Timeout limits each attempt, in addition to Wait.
	Timeout time.Duration
	// Wait points to the field of Request that says how long the coordinator may hold it.
	// Each attempt gets what is left of that time. Optional.
	Wait *time.Duration
	// Write makes the call fail with partition.ErrOutcomeUnknown instead of
	// shard.ErrUnavailable if it gives up with Result.MaybeApplied set.
	Write bool
	// Rejected reports whether err proves that an attempt changed nothing. If it is set,
	// each attempt is tracked as a write (package outcome).
	Rejected func(q *Q, err error) bool
}

// Result is the response to a Call and the history of its attempts, which is also valid with an error.
type Result[R any] struct {
	Response R
	Node     server.NodeID // of the last attempt
	// Sent counts the attempts that found a coordinator, and Delivered those that may have reached it.
	Sent, Delivered int
	// MaybeApplied is true if an attempt before the last failed with anything but shard.ErrNotCoordinator.
	MaybeApplied bool
}

// Do sends a request to the coordinator of its key. After a retryable error, it tries
// again for up to server.FailoverTime, and then fails with shard.ErrUnavailable.
func (r Router[Q, R]) Do(ctx context.Context, c Call[Q]) (res Result[R], err error) {
	var waitUntil time.Time
	if c.Wait != nil {
		waitUntil = r.Now().Add(*c.Wait)
	}
	res.MaybeApplied, err = r.retry(ctx, c.Write, func() (err error) {
		timeout := c.Timeout
		if c.Wait != nil {
			*c.Wait = max(waitUntil.Sub(r.Now()), 0)
			timeout += *c.Wait
		}
		if res.Node, err = r.Find(ctx, c.Key); err != nil {
			return err
		}
		var w outcome.Write
		if c.Rejected != nil {
			w = outcome.Start(ctx)
		}
		res.Sent++
		res.Response, err = r.Send(ctx, res.Node, c.Request, timeout)
		lost := errors.Is(err, peer.ErrLost) // matches forward.ErrUnreachable too, but may have been applied
		if lost || !errors.Is(err, forward.ErrUnreachable) {
			res.Delivered++
		}
		if err != nil && !lost && c.Rejected != nil && c.Rejected(c.Request, err) {
			w.Rejected()
		}
		return err
	})
	return res, err
}

// DoFunc is Do for a caller that sends the request itself, in a batch for example.
func (r Router[Q, R]) DoFunc(ctx context.Context, key string, attempt func(node server.NodeID) error) error {
	_, err := r.retry(ctx, false, func() error {
		node, err := r.Find(ctx, key)
		if err != nil {
			return err
		}
		return attempt(node)
	})
	return err
}

// DoAll calls query for each coordinator, in the order of node ids, with the partitions
// that it leads, and concatenates the results. It returns all of them or an error: after
// a retryable one it starts over, for at most server.FailoverTime in total. what names
// the results in errors ("groups").
func DoAll[T, Q, R any](
	ctx context.Context, r Router[Q, R], what string, query func(ctx context.Context, node server.NodeID, partitions []int32) ([]T, error),
) (all []T, err error) {
	limited, cancel := context.WithTimeout(ctx, server.FailoverTime)
	defer cancel()
	_, err = r.retry(limited, false, func() error {
		all = nil
		led, err := r.Topic.partitionsByLeader()
		if err != nil {
			return err
		}
		for _, node := range slices.Sorted(maps.Keys(led)) {
			part, err := query(limited, node, led[node])
			if err != nil {
				if err = fmt.Errorf("list the %s of node %d: %w", what, node, err); r.timedOut(ctx, limited, err) {
					err = fmt.Errorf("%w: %w", shard.ErrUnavailable, err)
				}
				return err
			}
			all = append(all, part...)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return all, nil
}

// retry repeats attempt while its error is retryable, until server.FailoverTime after the
// first failure. The time before that does not count, because the request may be a long poll.
func (r Router[Q, R]) retry(ctx context.Context, write bool, attempt func() error) (maybeApplied bool, err error) {
	again := func() bool {
		err = attempt()
		return err != nil && r.retryable(ctx, err)
	}
	if !again() || retry.Loop(ctx, server.FailoverTime, r.Cluster.AwaitLeader, func() bool {
		maybeApplied = maybeApplied || !errors.Is(err, shard.ErrNotCoordinator)
		return again()
	}) {
		return maybeApplied, err
	}
	if write && maybeApplied {
		return true, fmt.Errorf("%w: %w", partition.ErrOutcomeUnknown, err)
	}
	return maybeApplied, fmt.Errorf("%w: %w", shard.ErrUnavailable, err)
}

// Retryable reports whether a later attempt may reach a coordinator that can respond.
func Retryable(err error) bool {
	return errors.Is(err, shard.ErrNotCoordinator) || errors.Is(err, shard.ErrLoading) || errors.Is(err, shard.ErrUnavailable) ||
		errors.Is(err, forward.ErrUnreachable) || errors.Is(err, partition.ErrOutcomeUnknown)
}

func (r Router[Q, R]) retryable(ctx context.Context, err error) bool {
	return Retryable(err) || r.AlsoRetryable != nil && r.AlsoRetryable(ctx, err)
}

// timedOut reports whether limited has expired before its parent ctx, with an error that
// must be wrapped to be retryable.
func (r Router[Q, R]) timedOut(ctx, limited context.Context, err error) bool {
	return err != nil && limited.Err() != nil && ctx.Err() == nil && !r.retryable(limited, err)
}
