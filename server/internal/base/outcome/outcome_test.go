package outcome

import (
	"context"
	"errors"
	"testing"

	"github.com/chroniklog/chronik/raft"
	"github.com/chroniklog/chronik/raft/meta"
)

type failingLog struct{ err error }

func (l failingLog) Propose(context.Context, meta.Command) (meta.Result, error) {
	return meta.Result{}, l.err
}

func TestProposalCountsUnlessItIsKnownToBeRejected(t *testing.T) {
	for name, tt := range map[string]struct {
		errs []error
		want bool
	}{
		"applied":                {[]error{nil}, true},
		"no controller":          {[]error{raft.ErrNoController}, false},
		"sent, then closed":      {[]error{errors.Join(raft.ErrOutcomeUnknown, raft.ErrClosed)}, true},
		"unforeseen error":       {[]error{errors.New("unforeseen")}, true},
		"applied, then rejected": {[]error{nil, raft.ErrBusy}, true},
	} {
		ctx := Track(t.Context())
		for _, err := range tt.errs {
			_, _ = Propose(ctx, failingLog{err}, nil)
		}
		if got := MayHaveWritten(ctx); got != tt.want {
			t.Errorf("%s: may have written: %v, want %v", name, got, tt.want)
		}
	}
}

func TestIgnoredWriteDoesNotCount(t *testing.T) {
	ctx := Track(t.Context())
	if Start(Ignore(ctx)); MayHaveWritten(ctx) {
		t.Error("it counts")
	}
}
