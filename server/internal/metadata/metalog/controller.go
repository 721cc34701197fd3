package metalog

import (
	"context"
	"sync"
	"time"

	"github.com/chroniklog/chronik/raft"
	"github.com/chroniklog/chronik/server/internal/base/retry"
	"github.com/chroniklog/chronik/server/internal/base/wake"
)

// rerunDelay is the pause between two attempts of RunAsController in one term.
const rerunDelay = 250 * time.Millisecond

// elections is not part of Metadata, which is released and cannot grow.
type elections interface{ Changed() <-chan struct{} }

var _ elections = (*raft.Node)(nil)

// ControllerChanged returns a channel that is closed when the controller or the term may have changed. Get it before Status.
func (l *Log) ControllerChanged() <-chan struct{} {
	if e, ok := l.Metadata.(elections); ok {
		return e.Changed()
	}
	due := make(chan struct{})
	time.AfterFunc(time.Second, func() { close(due) })
	return due
}

// Controls reports whether this node is the controller, and term is the current term.
func (l *Log) Controls(term uint64) bool {
	s := l.Status()
	if s.RaftID == 0 { // a Metadata other than *raft.Node can set only the exported fields
		return s.Leader == l.o.Node && s.Term == term
	}
	return s.Controls(term)
}

// While returns a context that is canceled with cause once holds, a condition on the controller and the term, is false.
func (l *Log) While(ctx context.Context, holds func() bool, cause error) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	var wg sync.WaitGroup
	wg.Go(func() {
		changed := l.ControllerChanged()
		for holds() && wake.Wait(ctx, changed) {
			changed = l.ControllerChanged()
		}
		cancel(cause)
	})
	return ctx, func() { cancel(nil); wg.Wait() }
}

// RunAsController calls run whenever this node is the controller, until ctx is done and run has returned.
//
// Before each call, a majority confirms the term and the node applies all that is committed. The context of run ends
// with the term, and its proposals enter the log in that term or never (raft.WithTerm). A controller that hangs learns
// late that it was replaced, so any other effect needs a guard of its own, such as AwaitCommitted and then Controls.
//
// Calls never overlap. If catching up fails or run returns during the term, both are repeated. failed receives their
// errors, and may be nil.
func (l *Log) RunAsController(ctx context.Context, run func(ctx context.Context, term uint64) error, failed func(error)) {
	for ctx.Err() == nil {
		changed := l.ControllerChanged()
		term := l.Status().Term
		if !l.Controls(term) {
			wake.Wait(ctx, changed)
			continue
		}
		ctx, stop := l.While(raft.WithTerm(ctx, term), func() bool { return l.Controls(term) }, context.Canceled)
		err := l.AwaitCommitted(ctx)
		if err == nil {
			err = l.AwaitApplied(ctx)
		}
		if err == nil && l.Controls(term) {
			err = run(ctx, term)
		}
		if err != nil && failed != nil && ctx.Err() == nil && l.Controls(term) {
			failed(err)
		}
		retry.Sleep(ctx, rerunDelay)
		stop()
	}
}
