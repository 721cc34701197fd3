package forward

import (
	"errors"
	"fmt"
	"testing"

	"github.com/chroniklog/chronik/server/partition"
)

func TestUnknownOutcomeIsForwardedInsteadOfItsCause(t *testing.T) {
	table := Errors{1: partition.ErrNotLeader, 8: partition.ErrOutcomeUnknown}
	sent := fmt.Errorf("%w: %w", partition.ErrOutcomeUnknown, partition.ErrNotLeader)
	if got := table.decode(table.encode(sent), nil); !errors.Is(got, partition.ErrOutcomeUnknown) || errors.Is(got, partition.ErrNotLeader) {
		t.Errorf("%v does not match ErrOutcomeUnknown alone", got)
	}
}
