package queue

import (
	"github.com/chroniklog/chronik/server/forward"
	"github.com/chroniklog/chronik/server/queue/internal/statelog"
)

// ForwardedErrors returns the errors of queues that other nodes recognize. Lower codes belong
// to the broker and the group coordinator.
func ForwardedErrors() forward.Errors {
	return forward.Errors{
		128: statelog.ErrFenced, 129: ErrUnknownQueue, 130: ErrNotSubscribed, 131: ErrInvalidReceipt, 132: ErrLockExpired,
		133: ErrNotUpgraded,
	}
}
