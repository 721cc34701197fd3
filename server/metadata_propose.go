package server

import (
	"context"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/internal/outcome"
)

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
		bookkeeping = cmd.Space == originSpace || cmd.Space == countsSpace || cmd.Space == barrierSpace
	}
	if bookkeeping {
		ctx = outcome.Ignore(ctx)
	}
	return outcome.Propose(ctx, b.meta, cmd)
}
