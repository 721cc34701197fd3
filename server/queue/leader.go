package queue

import (
	"context"
	"errors"

	"github.com/chroniklog/chronik/server/queue/internal/statelog"
)

// Leader runs the queues of the partitions that this node leads. Its methods load a partition's
// state when they first need it. They fail with server.ErrNotLeader for another node's partition,
// and with shard.ErrUnavailable or shard.ErrLoading while the state cannot be reached.
type Leader struct{}

func newLeader(o Options, catalog *Catalog, states *statelog.Store) *Leader { return &Leader{} }

func (l *Leader) close() {}

// Acquire locks the records that are available now, and returns them. It does not wait for more.
func (l *Leader) Acquire(ctx context.Context, p Partition, r AcquireRequest) ([]Delivery, error) {
	return nil, errors.ErrUnsupported
}

// AcquireBatches is Acquire for a Kafka consumer, which decodes the batches itself.
func (l *Leader) AcquireBatches(ctx context.Context, p Partition, r AcquireRequest) (Batches, error) {
	return Batches{}, errors.ErrUnsupported
}

// Acknowledge applies acknowledgements and starts to store them. Those of a Kafka member are
// applied all or not at all, and only to records that the member holds.
func (l *Leader) Acknowledge(ctx context.Context, p Partition, member string, acks []Ack) (*PendingAcks, error) {
	return nil, errors.ErrUnsupported
}

// PendingAcks are acknowledgements that may not be durable yet. Calling Wait is optional.
type PendingAcks struct{}

// Wait returns when they are durable, with nil or ErrLockExpired for each. After an error they may
// or may not have been stored, and can be sent again.
func (p *PendingAcks) Wait(ctx context.Context) ([]error, error) { return nil, errors.ErrUnsupported }

// ReleaseMember releases the records that a Kafka member holds in a partition.
func (l *Leader) ReleaseMember(p Partition, member string) {}

// Watch calls changed whenever Acquire may have a new result: records arrived or became due, a limit
// no longer applies, the queue changed, or the leader did. Call it before the Acquire that finds
// nothing. changed must not block or call the Leader.
func (l *Leader) Watch(ctx context.Context, p Partition, changed func()) (cancel func(), err error) {
	return nil, errors.ErrUnsupported
}

// Status describes a partition.
func (l *Leader) Status(ctx context.Context, p Partition) (PartitionStatus, error) {
	return PartitionStatus{}, errors.ErrUnsupported
}

// Redrive makes a partition's dead records available again with a delivery count of zero, and
// returns their number once that is durable.
func (l *Leader) Redrive(ctx context.Context, p Partition) (int64, error) {
	return 0, errors.ErrUnsupported
}

// Partitions returns the partitions of a queue that this node leads.
func (l *Leader) Partitions(q *Queue) []Partition { return nil }

// Totals returns the events of a queue on this node.
func (l *Leader) Totals(queue string) Totals { return Totals{} }
