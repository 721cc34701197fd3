package raft

import (
	"errors"
	"fmt"

	"github.com/chroniklog/chronik/raft/meta"
)

var (
	// ErrNotController means that another node is the controller; see NotControllerError.
	// The command was not applied.
	ErrNotController = errors.New("not the controller")
	// ErrNoController means that no controller was reached in time. The command was not applied.
	ErrNoController = errors.New("no controller")
	// ErrOutcomeUnknown means that the command was sent to a controller but no result arrived. It may have
	// been applied, or may still be applied later.
	ErrOutcomeUnknown = errors.New("outcome unknown")
	// ErrBusy means that the proposal queue is full. The command was not applied; retry later.
	ErrBusy = errors.New("too many proposals in flight")
	// ErrClosed means that the node is closed or has failed. The command was not applied.
	ErrClosed = errors.New("metadata log is closed")
	// ErrUnknownNode means that no member has the node id.
	ErrUnknownNode = errors.New("node is not a member")
	// ErrLastVoter rejects the removal of the only voter.
	ErrLastVoter = errors.New("the last voter can't be removed")
	// ErrNodeIDTaken means that another running process uses this node id.
	ErrNodeIDTaken = errors.New("node id is taken")
	// ErrForeign means that the data directory, or a node in --peers or --join, belongs to an unexpected cluster.
	ErrForeign = errors.New("cluster mismatch")
)

// NotControllerError is ErrNotController with the controller's node id, which is 0 if no controller is known.
type NotControllerError struct{ Leader meta.NodeID }

func (e *NotControllerError) Error() string {
	if e.Leader == 0 {
		return "not the controller; no controller is known"
	}
	return fmt.Sprintf("not the controller; the controller is node %d", e.Leader)
}

// Is matches ErrNotController.
func (e *NotControllerError) Is(target error) bool { return target == ErrNotController }

// Internal errors after which a proposal is retried.
var (
	errNotLeader = errors.New("not the leader")
	errDropped   = errors.New("proposal dropped")
)
