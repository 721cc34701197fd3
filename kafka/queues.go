package kafka

import (
	"context"

	"github.com/chroniklog/chronik/server/queue"
)

// Queues gives the listener access to the work queues that back share groups (KIP-932): each
// share group is the queue of the same name. Use QueuesOf to create a Queues.
type Queues struct {
	Catalog QueueCatalog
	Leader  QueueLeader

	members shareMembers
}

// QueuesOf returns the Queues of a node's queue service.
func QueuesOf(s *queue.Service) *Queues {
	return &Queues{Catalog: s, Leader: s.Leader(), members: shareMembers{now: s.Now}}
}

// QueueCatalog describes and changes the queues of the cluster. *queue.Service implements it.
type QueueCatalog interface {
	Available() bool
	Validate(ctx context.Context, name string, s queue.Settings) error
	Lookup(name string) (*queue.Queue, bool)
	Get(ctx context.Context, name string) (*queue.Queue, error)
	List() []*queue.Queue
	Configure(ctx context.Context, name string, change func(current *queue.Settings) (queue.Settings, error),
	) (q *queue.Queue, created bool, err error)
	Reset(ctx context.Context, name string, offsets map[string]map[int32]int64) error
	Delete(ctx context.Context, name string) error
	Status(ctx context.Context, queues ...*queue.Queue) []queue.Status
}

// QueueLeader delivers the records of the partitions that this node leads. *queue.Leader implements it.
type QueueLeader interface {
	AcquireBatches(ctx context.Context, p queue.Partition, r queue.AcquireRequest) (queue.Batches, error)
	Acknowledge(ctx context.Context, p queue.Partition, member string, acks []queue.Ack) (*queue.PendingAcks, error)
	ReleaseMember(p queue.Partition, member string)
	Watch(ctx context.Context, p queue.Partition, changed func()) (cancel func(), err error)
}
