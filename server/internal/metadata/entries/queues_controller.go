package entries

import "github.com/chroniklog/chronik/server/internal/domain"

// Controller returns the node that keeps the rate limits of queues, or 0 if none is known. A controller that may have
// been replaced does not count, because its permits would add to those of its successor.
func (q *Queues) Controller() domain.NodeID {
	status := q.meta.Status()
	if status.Unconfirmed() {
		return 0
	}
	return status.Leader
}

// ControllerTerm changes with each election of a controller.
func (q *Queues) ControllerTerm() uint64 { return uint64(q.meta.Status().Term) }
