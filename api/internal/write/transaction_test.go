package write

import (
	"context"
	"fmt"
	"net/http"
	"testing"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/coordinator"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/transactions"
	"github.com/chroniklog/chronik/server/txn"
)

type failingFinisher struct{ err error }

func (f failingFinisher) Finish(context.Context, transactions.Ending) (bool, error) {
	return false, f.err
}

func TestFailedCommitHasAnUnknownOutcomeUnlessItWasAborted(t *testing.T) {
	for _, tt := range []struct {
		err  error
		want problem.Outcome
	}{
		{transactions.ErrUnavailable, problem.Unknown},
		{transactions.ErrNotCoordinator, problem.Unknown},
		{txn.ErrConcurrent, problem.Unknown},
		{fmt.Errorf("%w: %w", server.ErrOutcomeUnknown, txn.ErrFenced), problem.Unknown},
		{txn.ErrFenced, problem.NotApplied},
	} {
		_, _, err := new(Transaction).Commit(t.Context(), failingFinisher{tt.err}, nil, &transactions.Begun{})
		if problem.OutcomeOf(err) != tt.want {
			t.Errorf("%v: outcome %s, want %s", tt.err, problem.OutcomeOf(err), tt.want)
		}
	}
}

type cancelableFinisher struct{}

func (cancelableFinisher) Finish(ctx context.Context, _ transactions.Ending) (bool, error) {
	return true, ctx.Err()
}

func TestWrittenRecordsAreCommittedAfterADisconnect(t *testing.T) {
	ctx, disconnect := context.WithCancel(t.Context())
	disconnect()
	if _, _, err := new(Transaction).Commit(ctx, cancelableFinisher{}, nil, &transactions.Begun{}); err != nil {
		t.Error(err)
	}
}

type failingCommitter struct{}

func (failingCommitter) CommitIn(context.Context, coordinator.Committer, coordinator.InTransaction, []coordinator.Committed) error {
	return partition.ErrStaleEpoch
}

// A coordinator that got the records and did not respond may commit them at any time.
func TestFailureAfterAnUnansweredBeginHasAnUnknownOutcome(t *testing.T) {
	for inDoubt, want := range map[bool]problem.Outcome{false: problem.NotApplied, true: problem.Unknown} {
		for step, x := range map[string]*Transaction{"commit": {}, "write": {Offsets: &GroupOffsets{}}} {
			_, _, err := x.Commit(t.Context(), failingFinisher{txn.ErrFenced}, failingCommitter{}, &transactions.Begun{InDoubt: inDoubt})
			if got := problem.OutcomeOf(err); got != want {
				t.Errorf("failed %s, in doubt %t: outcome %s, want %s", step, inDoubt, got, want)
			}
		}
	}
}

// The client should retry a transaction that was aborted meanwhile, whether the coordinator
// reports that first or a partition that has seen the producer's next epoch.
func TestAbortedRequestsAreSentAgain(t *testing.T) {
	for _, why := range []error{txn.ErrFenced, server.ErrNotAdmitted, partition.ErrStaleEpoch, &partition.SequenceGapError{Expected: 1}} {
		err := fmt.Errorf("append paid/2: %w", why)
		p, _ := problem.From(explainAbort(notApplied(err)))
		if !p.Retryable || p.Status != http.StatusTooManyRequests {
			t.Errorf("%v: %d, retryable %v", why, p.Status, p.Retryable)
		}
	}
	if p, _ := problem.From(explainAbort(partition.ErrInvalidAppend)); p.Retryable {
		t.Error("a bad record is to be sent again")
	}
}
