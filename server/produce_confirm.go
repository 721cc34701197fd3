package server

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/chroniklog/chronik/server/internal/broker/hosted"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/replica"
)

// dependsOnLogState reports whether a rejection describes the current state of the log.
// Clients treat it as final, so it must not come from a replaced leader.
func dependsOnLogState(cause error) bool {
	return cause != nil && slices.ContainsFunc([]error{
		partition.ErrOffsetBeyondEnd, partition.ErrOffsetConflict, partition.ErrFenced, partition.ErrKeyPrecondition,
		partition.ErrStreamClosed,
		partition.ErrSequenceGap, partition.ErrDuplicateSequence, partition.ErrStaleEpoch, partition.ErrIdempotencyMismatch,
		partition.ErrInTransaction, partition.ErrKeyInTransaction,
	}, func(err error) bool { return errors.Is(cause, err) })
}

// confirmRejection returns the rejection, unless it depends on the log's state and this node
// cannot confirm that it is still the leader.
func (b *Broker) confirmRejection(ctx context.Context, e *hosted.TopicEntry, rep *replica.Replica, cause error) error {
	if dependsOnLogState(cause) {
		if err := b.confirmLeadership(ctx, e, rep); err != nil {
			return err
		}
	}
	return cause
}

// rejectionOf returns why a replica has rejected an append, or nil. The replica defers a
// rejection to the Pending if the state that caused it is not committed yet.
func rejectionOf(pending *replica.Pending, err error) error {
	if err == nil {
		_, err = pending.Decision()
	}
	return err
}

// confirmAppend is confirmRejection for the result of an append, which must not block. A
// result that rejects any record is delayed until the other replicas have responded.
//
// That the high watermark reaches a deferred rejection confirms nothing: the followers may have
// reported their offsets before they elected another leader. A duplicate needs no confirmation,
// because it is reported only once it is committed, and so every later leader has it.
func (b *Broker) confirmAppend(ctx context.Context, e *hosted.TopicEntry, rep *replica.Replica, pending *replica.Pending, cause error,
) (*replica.Pending, error) {
	var res partition.Appended
	rejection := cause
	if cause == nil {
		res, rejection = pending.Decision()
	}
	rejectsLines := res.Lines != nil &&
		slices.ContainsFunc(res.Lines.Spans, func(sp partition.LineSpan) bool { return dependsOnLogState(sp.Err) })
	if !rejectsLines && !dependsOnLogState(rejection) {
		return pending, cause
	}
	unconfirmed := partition.ErrNotLeader
	if rejectsLines && !res.Duplicate { // the other lines were appended
		unconfirmed = partition.ErrOutcomeUnknown
	}
	epoch, nodes, err := rep.Electable()
	switch {
	case err != nil && unconfirmed == partition.ErrNotLeader:
		return nil, err
	case err == nil && len(nodes) == 0:
		return pending, cause
	}
	return b.relayConfirmed(ctx, e, rep, epoch, pending, cause, unconfirmed), nil
}

// relayConfirmed returns a Pending with the result of pending, or with cause if pending is nil.
// It fails with unconfirmed instead if this node cannot confirm that it still leads in epoch.
func (b *Broker) relayConfirmed(ctx context.Context, e *hosted.TopicEntry, rep *replica.Replica, epoch int32,
	pending *replica.Pending, cause, unconfirmed error,
) *replica.Pending {
	relayed, resolve := replica.NewRelayed()
	b.wg.Go(func() {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		defer context.AfterFunc(b.ctx, cancel)()
		var res partition.Appended
		if pending != nil {
			if res, cause = pending.Wait(ctx); cause != nil && !dependsOnLogState(cause) {
				resolve(res, cause)
				return
			}
		}
		current, nodes, err := rep.Electable() // the ISR may have changed during the wait
		if err == nil && current != epoch {
			err = partition.ErrStaleLeaderEpoch
		}
		if err == nil {
			err = b.confirmEpoch(ctx, e, rep, epoch, nodes)
		}
		if err != nil {
			res, cause = partition.Appended{}, fmt.Errorf("%w: %v", unconfirmed, err)
		}
		resolve(res, cause)
	})
	return relayed
}
