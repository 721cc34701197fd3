package kafka

import (
	"errors"

	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/transactions"
	"github.com/chroniklog/chronik/server/txn"
)

// Producers treat an error code that they don't expect in a response as fatal, or retry
// it forever. Each transactional API therefore returns only the codes that Apache Kafka
// returns in the same version.

// firstVersions holds the first versions of an API that support PRODUCER_FENCED and TRANSACTION_ABORTABLE.
type firstVersions struct{ fenced, abortable int16 }

// code returns the error code for a transaction coordinator's error, using an older code if the version requires it.
func (first firstVersions) code(version int16, err error) int16 {
	code := coordinatorErrorCode(err)
	switch {
	case code == codeProducerFenced && version < first.fenced:
		return codeInvalidProducerEpoch
	case code == codeTransactionAbortable && version < first.abortable:
		return codeInvalidTxnState
	}
	return code
}

// coordinatorErrorCode is like codeOf, for errors from a coordinator. If the coordinator could not write to its own
// log, it returns a code that makes the client look up the coordinator again.
func coordinatorErrorCode(err error) int16 {
	if errors.Is(err, transactions.ErrUnsupported) { // The client then calls FindCoordinator, which reports the cause.
		return codeCoordinatorNotAvailable
	}
	switch code := codeOf(err); code {
	case codeRequestTimedOut, codeNotEnoughReplicas:
		return codeCoordinatorNotAvailable
	case codeNotLeader, codeStorageError:
		return codeNotCoordinator
	default:
		return code
	}
}

func initProducerCode(version int16, err error) int16 {
	if errors.Is(err, txn.ErrUnknownProducer) { // another producer ID owns the transactional ID
		err = txn.ErrFenced
	}
	return firstVersions{fenced: 4, abortable: 5}.code(version, err)
}

func addPartitionsCode(version int16, err error) int16 {
	return firstVersions{fenced: 2, abortable: 5}.code(version, err)
}

func addOffsetsCode(version int16, err error) int16 {
	return firstVersions{fenced: 2, abortable: 4}.code(version, err)
}

func endTxnCode(version int16, err error) int16 {
	return firstVersions{fenced: 2, abortable: 4}.code(version, err)
}

func txnOffsetCommitCode(version int16, err error) int16 {
	switch code := coordinatorErrorCode(err); {
	case code == codeProducerFenced, errors.Is(err, partition.ErrStaleEpoch): // the group's log has seen a newer epoch
		return codeInvalidProducerEpoch
	case code == codeStaleMemberEpoch:
		return codeIllegalGeneration
	case code == codeTransactionAbortable && version < 4:
		return codeInvalidTxnState
	case code == codeCoordinatorLoading && version < 2:
		return codeCoordinatorNotAvailable
	default:
		return code
	}
}
