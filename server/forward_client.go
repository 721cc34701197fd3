package server

import (
	"context"
	"errors"
	"fmt"

	"github.com/chroniklog/chronik/server/forward"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/replication"
	"github.com/chroniklog/chronik/server/telemetry"
	"github.com/chroniklog/chronik/storage/plog"
	"github.com/chroniklog/chronik/storage/record"
)

// Peers is how a broker reaches the other nodes; *cluster.Cluster is one.
type Peers interface {
	// Leader asks a node about partitions that it leads.
	Leader(node NodeID) *forward.Client
	// Follow copies a partition from its leader from now on.
	Follow(id plog.ID, leader NodeID, f replication.Followed)
	// Unfollow stops that.
	Unfollow(id plog.ID)
}

// ForwardedErrors are the errors that travel between nodes. Numbers are never
// reused: a node may talk to one of the release before.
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

// Join gives the broker its peers, before Start. Without them the node is
// alone.
func (b *Broker) Join(p Peers) { b.peers = p }

// remote is the leader of a partition where that is another node, nil where
// this node leads. A request that came from a peer is never handed on.
func (b *Broker) remote(p *part) (*forward.Client, error) {
	s := p.state.Load()
	switch {
	case s.Leader == b.o.Node:
		return nil, nil
	case s.Leader == 0:
		return nil, ErrNoLeader
	case b.peers == nil:
		return nil, b.leaderError(s.Leader)
	}
	return b.peers.Leader(s.Leader), nil
}

// relayed explains the error of a leader that was asked.
func (b *Broker) relayed(e *entry, p int32, err error) error {
	switch {
	case err == nil:
		return nil
	case LeaderMoved(err) && b.dir.id(e.topic.ID) == nil:
		return b.goneError(e)
	case errors.Is(err, forward.ErrUnreachable):
		return fmt.Errorf("%s/%d: %w: %w", e.topic.Name, p, ErrNoLeader, err)
	case errors.Is(err, partition.ErrClosed), errors.Is(err, ErrShuttingDown):
		// The leader goes, this node stays: its client may wait for the next.
		return fmt.Errorf("%s/%d: %w: its leader is shutting down", e.topic.Name, p, ErrNoLeader)
	}
	return b.explain(e, p, err)
}

// ask has the leader of a partition carry out a method: this node or another,
// which makes no difference. doing is for errors.
func ask[Q, A any](
	ctx context.Context, b *Broker, topic string, p int32, doing string, m *forward.Method[Q, A], q Q,
) (a A, err error) {
	e, part, err := b.dir.part(topic, p)
	if err != nil {
		return a, err
	}
	return askLeader(ctx, b, e, part, doing, m, q)
}

func askLeader[Q, A any](
	ctx context.Context, b *Broker, e *entry, part *part, doing string, m *forward.Method[Q, A], q Q,
) (a A, err error) {
	p := part.number
	leader, err := b.remote(part)
	switch {
	case err != nil:
		return a, fmt.Errorf("%s %s/%d: %w", doing, e.topic.Name, p, err)
	case leader == nil:
		return askHere(ctx, b, e, p, m, q)
	case !m.Traced:
		a, err = m.There(ctx, leader, logID(e.topic.ID, p), q)
		return a, b.relayed(e, p, err)
	}
	ctx, answered := b.asking(ctx, e, p)
	a, err = m.There(ctx, leader, logID(e.topic.ID, p), q)
	return a, answered(err)
}

// askAgain is ask for a method that changes nothing: while the partition changes
// its leader it waits for the next one, up to FailoverTime. A topic that is made
// anew meanwhile is another one.
func askAgain[Q, A any](
	ctx context.Context, b *Broker, topic string, p int32, doing string, m *forward.Method[Q, A], q Q,
) (a A, err error) {
	e, part, err := b.dir.part(topic, p)
	if err != nil {
		return a, err
	}
	err = b.throughFailover(ctx, func() (err error) {
		a, err = askLeader(ctx, b, e, part, doing, m, q)
		return err
	})
	return a, err
}

// askHere has this node carry a method out, whoever leads.
func askHere[Q, A any](ctx context.Context, b *Broker, e *entry, p int32, m *forward.Method[Q, A], q Q) (A, error) {
	a, err := m.Here(ctx, b.local, logID(e.topic.ID, p), q)
	if err != nil && b.dir.id(e.topic.ID) == nil {
		err = b.goneError(e)
	}
	return a, err
}

// forwarding begins the span of a request that is handed on, and translates
// its error.
func (b *Broker) forwarding(ctx context.Context, e *entry, p int32) (context.Context, forward.Answered) {
	ctx, end := telemetry.StartForward(ctx, b.o.Tracer, e.topic.Name, p)
	return ctx, func(a *partition.Appended, err error) error {
		if err == nil {
			e.parts[p].prove(a.LeaderEpoch)
		} else {
			e.parts[p].turnedDown(err)
		}
		err = b.relayed(e, p, err)
		end(err)
		return err
	}
}

// asking begins the span of a question that the leader answers; answered ends
// it and explains the leader's error.
func (b *Broker) asking(ctx context.Context, e *entry, p int32) (out context.Context, answered func(error) error) {
	ctx, end := telemetry.StartForward(ctx, b.o.Tracer, e.topic.Name, p)
	return ctx, func(err error) error {
		err = b.relayed(e, p, err)
		end(failure(err))
		return err
	}
}

// failure is what makes a span one of an error: that a key has no value is an
// answer.
func failure(err error) error {
	if errors.Is(err, ErrUnknownKey) {
		return nil
	}
	return err
}
