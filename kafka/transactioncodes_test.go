package kafka

import (
	"context"
	"fmt"
	"testing"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/shard"
	"github.com/chroniklog/chronik/server/transactions"
	"github.com/chroniklog/chronik/server/txn"
)

// Some errors occur only after a coordinator failure or in a race, so a client can hardly provoke them. This test
// checks their error codes directly. TestTransactionCodes in kafka/compat covers the other errors.
func TestCodesOfCoordinatorFailures(t *testing.T) {
	for i, tt := range []struct {
		code    func(int16, error) int16
		version int16
		err     error
		want    int16
	}{
		{txnOffsetCommitCode, 1, shard.ErrLoading, codeCoordinatorNotAvailable},
		{txnOffsetCommitCode, 2, shard.ErrLoading, codeCoordinatorLoading},
		{txnOffsetCommitCode, 3, fmt.Errorf("%w: %w", server.ErrNotAdmitted, context.DeadlineExceeded), codeCoordinatorNotAvailable},
		{txnOffsetCommitCode, 3, fmt.Errorf("%w: %w", server.ErrNotAdmitted, txn.ErrConcurrent), codeConcurrentTransactions},
		{txnOffsetCommitCode, 5, fmt.Errorf("%w: %w", shard.ErrUnavailable, partition.ErrStaleEpoch), codeInvalidProducerEpoch},
		{initProducerCode, 4, transactions.ErrUnsupported, codeCoordinatorNotAvailable},
		{initProducerCode, 4, server.ErrShuttingDown, codeNotCoordinator},
		{addPartitionsCode, 3, txn.ErrAbortable, codeInvalidTxnState},
		{addOffsetsCode, 4, txn.ErrAbortable, codeTransactionAbortable},
		{endTxnCode, 3, context.DeadlineExceeded, codeCoordinatorNotAvailable},
	} {
		if got := tt.code(tt.version, tt.err); got != tt.want {
			t.Errorf("row %d, version %d, %v: code %d, want %d", i, tt.version, tt.err, got, tt.want)
		}
	}
}
