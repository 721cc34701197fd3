package entries

import "github.com/chroniklog/chronik/server/internal/domain"

// Controller returns the node that keeps the rate limits of queues, or 0 if none is known.
func (q *Queues) Controller() domain.NodeID { return q.meta.Status().Leader }

// ControllerTerm changes with each election of a controller.
func (q *Queues) ControllerTerm() uint64 { return uint64(q.meta.Status().Term) }
