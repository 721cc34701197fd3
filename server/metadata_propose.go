package server

import (
	"context"
	"errors"
	"fmt"

	"github.com/chroniklog/chronik/raft"
	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/forward"
	"github.com/chroniklog/chronik/server/internal/outcome"
)

// propose sends a command to the metadata log and waits until it is applied, on this node or
// on the controller. Errors also match this package's sentinel, if it has one for them.
func (b *Broker) propose(ctx context.Context, cmd meta.Command) (meta.Result, error) {
	res, err := b.proposeTracked(ctx, cmd)
	return res, metadataError(err)
}

// metadataError adds this package's sentinel to an error of the metadata log
// where there is one.
func metadataError(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, raft.ErrOutcomeUnknown):
		return fmt.Errorf("%w: %w", ErrOutcomeUnknown, err)
	case errors.Is(err, raft.ErrNotController), errors.Is(err, raft.ErrNoController), errors.Is(err, raft.ErrBusy):
		return fmt.Errorf("%w: %w", ErrUnavailable, err)
	case errors.Is(err, raft.ErrDiskFull):
		return fmt.Errorf("%w: %w", ErrDiskFull, err)
	case errors.Is(err, raft.ErrClosed):
		return fmt.Errorf("%w: %w", ErrShuttingDown, err)
	case errors.Is(err, meta.ErrTopicExists):
		return fmt.Errorf("%w: %w", ErrTopicExists, err)
	case errors.Is(err, meta.ErrUnknownTopic):
		return fmt.Errorf("%w: %w", ErrUnknownTopic, err)
	case errors.Is(err, meta.ErrNotEnoughBrokers):
		return fmt.Errorf("%w: %w", ErrNotEnoughBrokers, err)
	case errors.Is(err, meta.ErrUnknownBroker):
		return fmt.Errorf("%w: %w", ErrUnknownNode, err)
	}
	return err
}

// proposeAndAwait proposes a command and waits until the cache reflects it.
func (b *Broker) proposeAndAwait(ctx context.Context, op string, cmd meta.Command) error {
	res, err := b.propose(ctx, cmd)
	if err != nil {
		return fmt.Errorf("%s: %w", op, err)
	}
	if err := b.cache.awaitIndex(ctx, res.Index); err != nil {
		return fmt.Errorf("%s: %w: %w", op, ErrOutcomeUnknown, err)
	}
	return nil
}

// proposeInChunks proposes a command again as long as its result has More set, and waits until
// the cache reflects it. It returns the number of changed partitions.
func (b *Broker) proposeInChunks(ctx context.Context, cmd meta.Command) (changed int, err error) {
	var res meta.Result
	var last uint64 // the last index that changed partitions; only those reach the cache
	for more := true; more; more = res.More {
		b.Yield(ctx, cmd)
		if res, err = b.propose(ctx, cmd); err != nil {
			return changed, err
		}
		if changed += int(res.Changed); res.Changed > 0 {
			last = res.Index
		}
	}
	if err = b.meta.Await(ctx, res.Index); err == nil {
		err = b.cache.awaitIndex(ctx, last)
	}
	if err != nil {
		return changed, fmt.Errorf("%w: %w", ErrOutcomeUnknown, err)
	}
	return changed, nil
}

// awaitAllNodes waits until the cache of every live node reflects the metadata log up to
// index, so that a new topic is visible through any node. It stops waiting for a node that
// becomes fenced.
func (b *Broker) awaitAllNodes(ctx context.Context, index uint64) error {
	if b.peers == nil {
		return nil
	}
	live := func(id NodeID) bool { return !b.fenced(id) }
	return b.callUntilDone(ctx, b.registered(), live, "has not applied the change yet", func(ctx context.Context, c *forward.Client) error {
		return c.Visible(ctx, index)
	})
}

// awaitCommitted waits until this node's image has everything that was committed before the call.
// Without a controller that a majority confirms, it returns ErrUnavailable after a few seconds.
func (b *Broker) awaitCommitted(ctx context.Context) error {
	return metadataError(raft.AwaitCommitted(ctx, b.meta))
}

// TrackWrites returns a context in which the broker and the coordinators record the
// changes that they start: metadata commands, group changes, ends of transactions and restores.
// Appends and trims are not tracked; once started, they fail with ErrOutcomeUnknown.
func TrackWrites(ctx context.Context) context.Context { return outcome.Track(ctx) }

// IgnoreWrites returns a context for side effects that the client did not ask for.
func IgnoreWrites(ctx context.Context) context.Context { return outcome.Ignore(ctx) }

// MayHaveWritten reports whether a change was started in a context from TrackWrites
// and is not known to have been rejected.
func MayHaveWritten(ctx context.Context) bool { return outcome.MayHaveWritten(ctx) }

// proposeTracked proposes a command. It counts as a write of the request unless it is
// the broker's bookkeeping, which clients cannot observe.
func (b *Broker) proposeTracked(ctx context.Context, cmd meta.Command) (meta.Result, error) {
	bookkeeping := false
	switch cmd := cmd.(type) {
	case *meta.AllocateProducerIDs, *meta.MapProducer:
		bookkeeping = true
	case *meta.CreateTopic:
		bookkeeping = cmd.Internal
	case *meta.SetEntry:
		bookkeeping = cmd.Space == originSpace || cmd.Space == layoutsSpace || cmd.Space == barrierSpace || cmd.Space == compactedSpace
	}
	if bookkeeping {
		ctx = outcome.Ignore(ctx)
	}
	return outcome.Propose(ctx, b.meta, cmd)
}
