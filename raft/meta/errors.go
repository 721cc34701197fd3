package meta

import (
	"errors"
	"fmt"
)

// The reasons for rejecting a command. A rejected command changes nothing on any node.
var (
	// ErrTopicExists means that the topic's name or id is already in use.
	ErrTopicExists = errors.New("topic already exists")
	// ErrUnknownTopic means that no topic has the id.
	ErrUnknownTopic = errors.New("unknown topic")
	// ErrUnknownPartition means that the topic has no partition with the number.
	ErrUnknownPartition = errors.New("unknown partition")
	// ErrUnknownBroker means that the broker is not registered.
	ErrUnknownBroker = errors.New("unknown broker")
	// ErrStaleBrokerEpoch means that the broker has restarted and registered with a newer epoch.
	ErrStaleBrokerEpoch = errors.New("stale broker epoch")
	// ErrStaleLeaderEpoch means that the partition has a different leader or leader epoch.
	ErrStaleLeaderEpoch = errors.New("stale leader epoch")
	// ErrStalePartitionEpoch means that the partition changed after the proposer read it.
	ErrStalePartitionEpoch = errors.New("stale partition epoch")
	// ErrIneligibleReplica means that a broker cannot join the ISR or lead, because it is fenced, is not a
	// replica, or has restarted.
	ErrIneligibleReplica = errors.New("ineligible replica")
	// ErrNotEnoughBrokers means that an assignment needs more brokers than are registered, or that none of a
	// partition's brokers is live.
	ErrNotEnoughBrokers = errors.New("not enough brokers")
	// ErrInvalidCommand means that the command is inconsistent or exceeds a limit.
	ErrInvalidCommand = errors.New("invalid command")
	// ErrConflict means that a value has changed since the proposer read it, or is already set.
	ErrConflict = errors.New("conflict")
	// ErrNoElection means that no leader can be elected, or that the preferred replica already leads.
	ErrNoElection = errors.New("no leader to elect")
	// ErrRequestExpired means that the request is older than DedupWindow, so it is unknown whether an
	// earlier attempt was applied.
	ErrRequestExpired = errors.New("request is older than the deduplication window")
	// ErrOvertaken means that an entry that the proposer validated the command against has changed.
	ErrOvertaken = errors.New("the metadata changed after the request was validated")
)

// Errors of encoding and decoding.
var (
	// ErrCorrupt means that the encoded data is malformed.
	ErrCorrupt = errors.New("corrupt metadata")
	// ErrVersion means that a newer release wrote the data.
	ErrVersion = errors.New("metadata was written by a newer release")
	// ErrNotAgreed means that some node of the cluster may be unable to read the command; see Needs.
	ErrNotAgreed = errors.New("not every node of the cluster can read this command yet")
)

// Code is the number of an error in a Result. Numbers are never reused.
type Code uint8

// codes maps numbers to sentinels; index 0 is success.
var codes = [...]error{
	1:  ErrTopicExists,
	2:  ErrUnknownTopic,
	3:  ErrUnknownPartition,
	4:  ErrUnknownBroker,
	5:  ErrStaleBrokerEpoch,
	6:  ErrStaleLeaderEpoch,
	7:  ErrStalePartitionEpoch,
	8:  ErrIneligibleReplica,
	9:  ErrNotEnoughBrokers,
	10: ErrInvalidCommand,
	11: ErrConflict,
	12: ErrNoElection,
	13: ErrRequestExpired,
	14: ErrOvertaken,
}

// codeOf returns the code of the sentinel that err wraps, or that of ErrInvalidCommand.
func codeOf(err error) Code {
	for c, sentinel := range codes {
		if sentinel != nil && errors.Is(err, sentinel) {
			return Code(c)
		}
	}
	return 10
}

// Result is the outcome of a command.
type Result struct {
	Code Code
	// Detail explains a rejection.
	Detail string
	// Value depends on the command: the broker epoch (RegisterBroker), the first id (AllocateProducerIDs),
	// the producer id (MapProducer), a partition's new epoch, an entry's version, or 0.
	Value int64
	// Changed is the number of partitions that a sweep changed.
	Changed int32
	// More is true if work remains, and the command must be proposed again.
	More bool
	// Duplicate is true if the request was applied before. The other fields are from that first time.
	Duplicate bool
	// Index is the raft index at which the request was first applied.
	Index uint64
}

// Err returns nil on success, and otherwise an error that wraps the sentinel for Code.
func (r Result) Err() error {
	if r.Code == 0 {
		return nil
	}
	if int(r.Code) >= len(codes) {
		return fmt.Errorf("%w: result code %d", ErrVersion, r.Code)
	}
	if r.Detail == "" {
		return codes[r.Code]
	}
	return fmt.Errorf("%w: %s", codes[r.Code], r.Detail)
}

// reject returns the Result of a command that is rejected with err.
func reject(err error, format string, args ...any) Result {
	return Result{Code: codeOf(err), Detail: fmt.Sprintf(format, args...)}
}
