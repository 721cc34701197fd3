package server

import (
	"context"
	"errors"
	"fmt"

	"github.com/chroniklog/chronik/server/forward"
	"github.com/chroniklog/chronik/server/internal/broker/hosted"
	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/telemetry"
	"github.com/chroniklog/chronik/storage/plog"
	"github.com/chroniklog/chronik/storage/record"
)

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
		35: ErrNotAdmitted, 36: ErrObjectStoreUnavailable, 37: ErrMirroredTopic, 38: partition.ErrLayoutChanged,
		39: partition.ErrReadOnly, 40: partition.ErrStreamClosed,
	}
}

// remoteLeader returns the client for a partition's leader, or nil if this node is the leader.
// Requests from peers do not use it, so they are never forwarded twice.
func (b *Broker) remoteLeader(p *hosted.PartitionEntry) (*forward.Client, error) {
	s := p.State()
	switch {
	case s.Leader == b.o.Node:
		return nil, nil
	case s.Lost:
		return nil, fmt.Errorf("%w: its restore is running or has failed (see chronik storage status), or its last replica has lost its log", ErrNoLeader)
	case s.Leader == 0:
		return nil, ErrNoLeader
	case b.nodes.Peers == nil:
		return nil, b.replicas.LeaderError(s.Leader)
	case b.nodes.Silent(s.Leader):
		return nil, errSilentLeader
	}
	return b.nodes.Peers.Leader(s.Leader), nil
}

// callLeader runs a method on the leader of a partition, which may be this node. op names the
// operation in errors.
func callLeader[Q, A any](
	ctx context.Context, b *Broker, topic string, p int32, op string, m *forward.Method[Q, A], q Q,
) (a A, err error) {
	e, part, err := b.cache.Partition(topic, p)
	if err != nil {
		return a, err
	}
	return callLeaderOf(ctx, b, e, part, op, m, q)
}

func callLeaderOf[Q, A any](
	ctx context.Context, b *Broker, e *hosted.TopicEntry, part *hosted.PartitionEntry, op string, m *forward.Method[Q, A], q Q,
) (a A, err error) {
	p := part.Number
	leader, err := b.remoteLeader(part)
	switch {
	case err != nil:
		return a, fmt.Errorf("%s %s/%d: %w", op, e.Topic.Name, p, err)
	case leader == nil:
		return callLocal(ctx, b, e, p, m, q)
	case !m.Traced:
		a, err = m.There(ctx, leader, domain.LogID(e.Topic.ID, p), q)
		return a, b.replicas.RemoteError(e, p, err)
	}
	ctx, end := telemetry.StartForward(ctx, b.o.Tracer, e.Topic.Name, p)
	a, err = m.There(ctx, leader, domain.LogID(e.Topic.ID, p), q)
	err = b.replicas.RemoteError(e, p, err)
	end(spanError(err))
	return a, err
}

// callLeaderWithRetry is callLeader for a read-only method. During a failover, it waits up to
// FailoverTime for the next leader. It does not switch to a topic that is created with the
// same name meanwhile.
func callLeaderWithRetry[Q, A any](
	ctx context.Context, b *Broker, topic string, p int32, op string, m *forward.Method[Q, A], q Q,
) (a A, err error) {
	e, part, err := b.cache.Partition(topic, p)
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
func callLocal[Q, A any](ctx context.Context, b *Broker, e *hosted.TopicEntry, p int32, m *forward.Method[Q, A], q Q) (A, error) {
	a, err := m.Here(ctx, b.local, domain.LogID(e.Topic.ID, p), q)
	if err != nil && b.cache.TopicByID(e.Topic.ID) == nil {
		err = b.replicas.GoneError(e)
	}
	return a, err
}

// startForwardedAppend starts the span of a forwarded append. The returned callback ends it,
// records what the response shows about the leader, and translates the error.
func (b *Broker) startForwardedAppend(ctx context.Context, e *hosted.TopicEntry, p int32) (context.Context, forward.Answered) {
	ctx, end := telemetry.StartForward(ctx, b.o.Tracer, e.Topic.Name, p)
	return ctx, func(a *partition.Appended, err error) error {
		if err == nil {
			e.Partitions[p].NoteAccepted(a.LeaderEpoch)
		} else {
			e.Partitions[p].NoteResumed(err)
		}
		err = b.replicas.RemoteError(e, p, err)
		end(err)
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
