package server

import (
	"context"
	"errors"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/chroniklog/chronik/server/forward"
	"github.com/chroniklog/chronik/server/internal/retry"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/replication"
	"github.com/chroniklog/chronik/server/telemetry"
	"github.com/chroniklog/chronik/storage/plog"
	"github.com/chroniklog/chronik/storage/record"
)

// Peers connects a broker to the other nodes; *cluster.Cluster implements it.
type Peers interface {
	// Leader returns the client for requests to a node.
	Leader(node NodeID) *forward.Client
	// Follow starts replicating a partition from its leader.
	Follow(id plog.ID, leader NodeID, f replication.Followed)
	// Unfollow stops replicating a partition.
	Unfollow(id plog.ID)
}

// ForwardedErrors numbers the errors that nodes send to each other. A number is never reused,
// because the other node may run an earlier release.
func ForwardedErrors() forward.Errors {
	return forward.Errors{
		1: partition.ErrNotLeader, 2: ErrUnknownTopic, 3: ErrUnknownPartition, 4: partition.ErrOffsetTrimmed,
		5: partition.ErrOffsetBeyondEnd, 6: partition.ErrOffsetNotAvailable, 7: partition.ErrNotEnoughReplicas,
		8: partition.ErrOutcomeUnknown, 9: partition.ErrThrottled, 10: partition.ErrDiskFull,
		11: partition.ErrClosed, 12: partition.ErrTransactional, 13: partition.ErrInvalidAppend,
		14: partition.ErrNotCompacted, 15: partition.ErrOffsetConflict, 16: partition.ErrFenced,
		17: partition.ErrKeyPrecondition, 18: partition.ErrSequenceGap, 19: partition.ErrDuplicateSequence,
		20: partition.ErrStaleEpoch, 21: partition.ErrIdempotencyMismatch, 22: ErrUnknownKey,
		23: ErrShuttingDown, 24: ErrNoLeader, 25: record.ErrTooLarge, 26: record.ErrNullKey,
		27: record.ErrCRC, 28: record.ErrCorrupt, 29: record.ErrInvalid, 30: plog.ErrCorrupt,
		31: forward.ErrMalformed, 32: ErrNotRestoring, 33: partition.ErrInTransaction, 34: partition.ErrKeyInTransaction,
		35: ErrNotAdmitted,
	}
}

// Join connects the broker to its peers. Call it before Start, or not at all for a single node.
func (b *Broker) Join(p Peers) { b.peers = p }

// remoteLeader returns the client for a partition's leader, or nil if this node is the leader.
// Requests from peers do not use it, so they are never forwarded twice.
func (b *Broker) remoteLeader(p *partitionEntry) (*forward.Client, error) {
	s := p.state.Load()
	switch {
	case s.Leader == b.o.Node:
		return nil, nil
	case s.Leader == 0:
		return nil, ErrNoLeader
	case b.peers == nil:
		return nil, b.leaderError(s.Leader)
	case b.Silent(s.Leader):
		return nil, errSilentLeader
	}
	return b.peers.Leader(s.Leader), nil
}

// remoteError translates the error of a forwarded request for this node's client.
func (b *Broker) remoteError(e *topicEntry, p int32, err error) error {
	switch {
	case err == nil:
		return nil
	case LeaderMoved(err) && b.cache.topicByID(e.topic.ID) == nil:
		return b.goneError(e)
	case errors.Is(err, forward.ErrUnreachable):
		return fmt.Errorf("%s/%d: %w: %w", e.topic.Name, p, ErrNoLeader, err)
	case errors.Is(err, partition.ErrClosed), errors.Is(err, ErrShuttingDown):
		// Only the leader is shutting down, so the client can wait here for the next one.
		return fmt.Errorf("%s/%d: %w: its leader is shutting down", e.topic.Name, p, ErrNoLeader)
	}
	return b.explain(e, p, err)
}

// callLeader runs a method on the leader of a partition, which may be this node. op names the
// operation in errors.
func callLeader[Q, A any](
	ctx context.Context, b *Broker, topic string, p int32, op string, m *forward.Method[Q, A], q Q,
) (a A, err error) {
	e, part, err := b.cache.partition(topic, p)
	if err != nil {
		return a, err
	}
	return callLeaderOf(ctx, b, e, part, op, m, q)
}

func callLeaderOf[Q, A any](
	ctx context.Context, b *Broker, e *topicEntry, part *partitionEntry, op string, m *forward.Method[Q, A], q Q,
) (a A, err error) {
	p := part.number
	leader, err := b.remoteLeader(part)
	switch {
	case err != nil:
		return a, fmt.Errorf("%s %s/%d: %w", op, e.topic.Name, p, err)
	case leader == nil:
		return callLocal(ctx, b, e, p, m, q)
	case !m.Traced:
		a, err = m.There(ctx, leader, logID(e.topic.ID, p), q)
		return a, b.remoteError(e, p, err)
	}
	ctx, done := b.startForwardedCall(ctx, e, p)
	a, err = m.There(ctx, leader, logID(e.topic.ID, p), q)
	return a, done(err)
}

// callLeaderWithRetry is callLeader for a read-only method. During a failover, it waits up to
// FailoverTime for the next leader. It does not switch to a topic that is created with the
// same name meanwhile.
func callLeaderWithRetry[Q, A any](
	ctx context.Context, b *Broker, topic string, p int32, op string, m *forward.Method[Q, A], q Q,
) (a A, err error) {
	e, part, err := b.cache.partition(topic, p)
	if err != nil {
		return a, err
	}
	err = b.retryOnFailover(ctx, func() (err error) {
		a, err = callLeaderOf(ctx, b, e, part, op, m, q)
		return err
	})
	return a, err
}

// callLocal runs a method on this node, whether or not it is the leader.
func callLocal[Q, A any](ctx context.Context, b *Broker, e *topicEntry, p int32, m *forward.Method[Q, A], q Q) (A, error) {
	a, err := m.Here(ctx, b.local, logID(e.topic.ID, p), q)
	if err != nil && b.cache.topicByID(e.topic.ID) == nil {
		err = b.goneError(e)
	}
	return a, err
}

// callUntilDone calls the other nodes among ids concurrently, and retries each call until it
// succeeds or the node is no longer needed. If ctx is done first, or this node is shutting down
// or CutOff, or the other is Silent, the error is ErrOutcomeUnknown, and failure completes its text "node N …".
func (b *Broker) callUntilDone(
	ctx context.Context, ids []NodeID, needed func(NodeID) bool, failure string, call func(context.Context, *forward.Client) error,
) error {
	g, ctx := errgroup.WithContext(ctx)
	for _, id := range ids {
		g.Go(func() error {
			for id != b.o.Node && needed(id) {
				try, cancel := context.WithTimeout(ctx, time.Second)
				err := call(try, b.peers.Leader(id))
				cancel()
				if err == nil {
					return nil
				}
				if b.CutOff() || b.Silent(id) || b.drained.Err() != nil || !retry.Sleep(ctx, failoverPause) {
					return fmt.Errorf("%w: node %d %s: %w", ErrOutcomeUnknown, id, failure, err)
				}
			}
			return nil
		})
	}
	return g.Wait()
}

// startForwardedAppend starts the span of a forwarded append. The returned callback ends it,
// records what the response shows about the leader, and translates the error.
func (b *Broker) startForwardedAppend(ctx context.Context, e *topicEntry, p int32) (context.Context, forward.Answered) {
	ctx, end := telemetry.StartForward(ctx, b.o.Tracer, e.topic.Name, p)
	return ctx, func(a *partition.Appended, err error) error {
		if err == nil {
			e.partitions[p].noteAccepted(a.LeaderEpoch)
		} else {
			e.partitions[p].noteResumed(err)
		}
		err = b.remoteError(e, p, err)
		end(err)
		return err
	}
}

// startForwardedCall starts the span of any other forwarded request. done ends it and
// translates the error.
func (b *Broker) startForwardedCall(ctx context.Context, e *topicEntry, p int32) (out context.Context, done func(error) error) {
	ctx, end := telemetry.StartForward(ctx, b.o.Tracer, e.topic.Name, p)
	return ctx, func(err error) error {
		err = b.remoteError(e, p, err)
		end(spanError(err))
		return err
	}
}

// spanError is the error to record in a span. A missing key is a normal result.
func spanError(err error) error {
	if errors.Is(err, ErrUnknownKey) {
		return nil
	}
	return err
}
