package kafka

import (
	"errors"
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/replica"
)

// Each error in the sentinels table, even when wrapped, maps to the error code of its row. The
// client gets the error's text, unless the code is UNKNOWN_SERVER_ERROR.
func TestSentinelsBecomeCodes(t *testing.T) {
	for _, m := range sentinels {
		err := fmt.Errorf("append orders/3: %w", m.sentinel)
		if got := codeOf(err); got != m.code {
			t.Errorf("%v: code %d, want %d", m.sentinel, got, m.code)
		}
		if kerr.ErrorForCode(m.code) == nil {
			t.Errorf("%v: success", m.sentinel)
		}
		if hidden := *message(err) != err.Error(); hidden != (m.code == codeUnknown) {
			t.Errorf("%v: message %q", m.sentinel, *message(err))
		}
	}
	if got := codeOf(errors.New("disk sector 7")); got != codeUnknown {
		t.Errorf("an unforeseen error has code %d", got)
	}
	for _, err := range []error{&server.ClientStateError{}, &replica.ProducerLimitError{}} {
		if got := codeOf(err); got != codePolicyViolation {
			t.Errorf("%T has code %d", err, got)
		}
	}
	if got := codeOf(&server.TimestampError{}); got != codeInvalidTimestamp {
		t.Errorf("a timestamp out of range has code %d", got)
	}
}

// The error code constants have the same values as in Kafka, according to franz-go's package kerr.
func TestCodesAreKafkas(t *testing.T) {
	for code, want := range map[int16]error{
		codeOffsetOutOfRange: kerr.OffsetOutOfRange, codeCorruptMessage: kerr.CorruptMessage,
		codeUnknownTopic: kerr.UnknownTopicOrPartition, codeLeaderNotAvailable: kerr.LeaderNotAvailable,
		codeNotLeader: kerr.NotLeaderForPartition, codeRequestTimedOut: kerr.RequestTimedOut,
		codeMessageTooLarge: kerr.MessageTooLarge, codeInvalidTopic: kerr.InvalidTopicException,
		codeNotEnoughReplicas: kerr.NotEnoughReplicas, codeInvalidAcks: kerr.InvalidRequiredAcks,
		codeInvalidTimestamp: kerr.InvalidTimestamp, codeUnsupportedVersion: kerr.UnsupportedVersion,
		codeTopicExists: kerr.TopicAlreadyExists, codeInvalidPartitions: kerr.InvalidPartitions,
		codeInvalidReplication: kerr.InvalidReplicationFactor, codeInvalidAssignment: kerr.InvalidReplicaAssignment,
		codeInvalidConfig: kerr.InvalidConfig, codeInvalidRequest: kerr.InvalidRequest,
		codeOutOfOrderSequence: kerr.OutOfOrderSequenceNumber, codeDuplicateSequence: kerr.DuplicateSequenceNumber,
		codeInvalidProducerEpoch: kerr.InvalidProducerEpoch, codeStorageError: kerr.KafkaStorageError,
		codeFetchSessionNotFound: kerr.FetchSessionIDNotFound, codeFetchSessionEpoch: kerr.InvalidFetchSessionEpoch,
		codeFencedLeaderEpoch: kerr.FencedLeaderEpoch, codeUnknownLeaderEpoch: kerr.UnknownLeaderEpoch,
		codeUnsupportedCompression: kerr.UnsupportedCompressionType, codeStaleBrokerEpoch: kerr.StaleBrokerEpoch,
		codeOffsetNotAvailable: kerr.OffsetNotAvailable, codeInvalidRecord: kerr.InvalidRecord,
		codeUnknownTopicID: kerr.UnknownTopicID, codeFetchSessionTopicID: kerr.FetchSessionTopicIDError,
		codeMismatchedEndpoint: kerr.MismatchedEndpointType, codeUnsupportedEndpoint: kerr.UnsupportedEndpointType,
		codeMetadataTooLarge: kerr.OffsetMetadataTooLarge, codeCoordinatorLoading: kerr.CoordinatorLoadInProgress,
		codeCoordinatorNotAvailable: kerr.CoordinatorNotAvailable, codeNotCoordinator: kerr.NotCoordinator,
		codeIllegalGeneration: kerr.IllegalGeneration, codeInconsistentProtocol: kerr.InconsistentGroupProtocol,
		codeInvalidGroup: kerr.InvalidGroupID, codeUnknownMember: kerr.UnknownMemberID,
		codeInvalidSession: kerr.InvalidSessionTimeout, codeRebalance: kerr.RebalanceInProgress,
		codeNonEmptyGroup: kerr.NonEmptyGroup, codeUnknownGroup: kerr.GroupIDNotFound,
		codeMemberIDRequired: kerr.MemberIDRequired, codeGroupFull: kerr.GroupMaxSizeReached,
		codeFencedInstance: kerr.FencedInstanceID, codeGroupSubscribed: kerr.GroupSubscribedToTopic,
		codeRebootstrapRequired: kerr.RebootstrapRequired, codeBrokerNotAvailable: kerr.BrokerNotAvailable,
	} {
		if got := kerr.ErrorForCode(code); !errors.Is(got, want) {
			t.Errorf("%d is %v, want %v", code, got, want)
		}
	}
}
