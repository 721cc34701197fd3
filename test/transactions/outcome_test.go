package transactions_test

import (
	"context"
	"errors"
	"testing"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/transactions"
	"github.com/chroniklog/chronik/server/txn"
)

type noFailover struct{}

func (noFailover) AwaitLeader(context.Context) bool { return false }

func TestCommitWithoutAResponseHasAnUnknownOutcome(t *testing.T) {
	w := newWorld(t)
	b := w.begin(requestOf("order", "body"))
	ctx := server.TrackWrites(w.ctx)
	_, err := w.f.Finish(ctx, transactions.Ending{ID: "aborted", Producer: b.Producer, Commit: true})
	if !errors.Is(err, txn.ErrFenced) || errors.Is(err, server.ErrOutcomeUnknown) || server.MayHaveWritten(ctx) {
		t.Errorf("a commit that is rejected at once: %v, want ErrFenced alone", err)
	}
	w.c.Close()
	_, err = transactions.NewFront(w.c, noFailover{}).Finish(ctx, transactions.Ending{ID: "order", Producer: b.Producer, Commit: true})
	if !errors.Is(err, server.ErrOutcomeUnknown) || !server.MayHaveWritten(ctx) {
		t.Errorf("a commit whose coordinator is unavailable: %v, want an unknown outcome", err)
	}
}
