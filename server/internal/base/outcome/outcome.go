// Package outcome tracks whether a request may have changed anything. A write counts
// from the moment it starts until it is proven to have had no effect, so an error
// that nobody anticipated is never reported as "not applied".
package outcome

import (
	"context"
	"errors"
	"sync/atomic"

	"github.com/chroniklog/chronik/raft"
	"github.com/chroniklog/chronik/raft/meta"
)

type key struct{}

// Track returns a context in which writes are counted.
func Track(ctx context.Context) context.Context {
	return context.WithValue(ctx, key{}, new(atomic.Int64))
}

// Ignore returns a context for side effects that are not part of what the client asked for.
func Ignore(ctx context.Context) context.Context {
	return context.WithValue(ctx, key{}, (*atomic.Int64)(nil))
}

// Write is one attempt to change something. The zero value is not tracked.
type Write struct{ count *atomic.Int64 }

// Start counts a write. Call it before anything is sent.
func Start(ctx context.Context) Write {
	count, _ := ctx.Value(key{}).(*atomic.Int64)
	if count != nil {
		count.Add(1)
	}
	return Write{count}
}

// Rejected records that the write had no effect and will have none. Call it at most once.
func (w Write) Rejected() {
	if w.count != nil {
		w.count.Add(-1)
	}
}

// MayHaveWritten reports whether a write has started that is not known to be rejected.
func MayHaveWritten(ctx context.Context) bool {
	count, _ := ctx.Value(key{}).(*atomic.Int64)
	return count != nil && count.Load() > 0
}

// Proposer is the metadata log.
type Proposer interface {
	Propose(ctx context.Context, cmd meta.Command) (meta.Result, error)
}

// Propose proposes a metadata command as a tracked write. The error includes the
// command's rejection.
func Propose(ctx context.Context, log Proposer, cmd meta.Command) (meta.Result, error) {
	w := Start(ctx)
	res, err := log.Propose(ctx, cmd)
	if err == nil {
		err = res.Err()
	}
	if !errors.Is(err, raft.ErrOutcomeUnknown) && (res.Err() != nil || neverAppended(err)) {
		w.Rejected()
	}
	return res, err
}

// neverAppended reports the errors of a proposal that did not reach the log.
func neverAppended(err error) bool {
	for _, cause := range []error{
		raft.ErrNotController, raft.ErrNoController, raft.ErrStranded, raft.ErrBusy, raft.ErrDiskFull, raft.ErrClosed,
		meta.ErrNotAgreed, meta.ErrInvalidCommand,
	} {
		if errors.Is(err, cause) {
			return true
		}
	}
	return false
}
