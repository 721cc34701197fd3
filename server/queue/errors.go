package queue

import (
	"errors"

	"github.com/chroniklog/chronik/server/forward"
	"github.com/chroniklog/chronik/server/queue/internal/statelog"
)

// Errors of this package. They are wrapped with a text that says what to do.
var (
	// ErrUnknownQueue means that no queue has this name.
	ErrUnknownQueue = errors.New("unknown queue")
	// ErrInvalidSettings means that a queue's name or one of its settings is invalid.
	ErrInvalidSettings = errors.New("invalid queue settings")
	// ErrNameInUse means that a consumer group has the name of a new queue.
	ErrNameInUse = errors.New("a consumer group has this name")
	// ErrTooManyQueues means that the cluster has reached its limit of queues.
	ErrTooManyQueues = errors.New("too many queues")
	// ErrNotUpgraded means that the cluster has a node of a release without queues.
	ErrNotUpgraded = errors.New("queues are not available until every node is upgraded")
	// ErrNotSubscribed means that a topic is not one of the queue's topics.
	ErrNotSubscribed = errors.New("the queue does not read this topic")
	// ErrInvalidReceipt means that a receipt was altered, or belongs to another queue.
	ErrInvalidReceipt = errors.New("invalid receipt")
	// ErrLockExpired means that the sender of an acknowledgement no longer holds the record.
	ErrLockExpired = errors.New("the lock has expired")
	// ErrUnknownJob means that a queue's topics have no record at a position.
	ErrUnknownJob = errors.New("unknown job")
	// ErrJobState means that a job is in a state in which the request does not apply.
	ErrJobState = errors.New("the job's state does not allow this")
	// ErrBeyondRetention means that retention may delete a record before its delay ends.
	ErrBeyondRetention = errors.New("the record would expire first")
)

// ForwardedErrors returns the errors of queues that other nodes recognize. Lower codes belong
// to the broker and the group coordinator.
func ForwardedErrors() forward.Errors {
	return forward.Errors{
		128: statelog.ErrFenced, 129: ErrUnknownQueue, 130: ErrNotSubscribed, 131: ErrInvalidReceipt, 132: ErrLockExpired,
		133: ErrNotUpgraded, 134: ErrUnknownJob, 135: ErrJobState,
	}
}
