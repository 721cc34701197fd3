package queue

import (
	"context"
	"errors"
	"time"

	"github.com/chroniklog/chronik/server/queue/internal/statelog"
)

// Service accepts requests about any queue on any node.
type Service struct {
	*Catalog
	leader *Leader
	states *statelog.Store
}

// New returns the queue service of a node. It may be called before the broker has started.
func New(o Options) *Service {
	s := &Service{Catalog: newCatalog(o)}
	s.states = statelog.New(statelog.Options{
		Broker: o.Broker, Node: o.Node, Now: o.Now, Logger: o.Logger, Peers: o.StatePeers, Obsolete: s.obsolete,
	})
	s.leader = newLeader(o, s.Catalog, s.states)
	return s
}

// Close stops the service and waits for its goroutines.
func (s *Service) Close() {
	s.leader.close()
	s.states.Close()
}

// Leader returns the runtime of the partitions that this node leads.
func (s *Service) Leader() *Leader { return s.leader }

// Serve executes an encoded request from the Service of another node.
func (s *Service) Serve(ctx context.Context, request []byte) ([]byte, error) {
	return nil, errors.ErrUnsupported
}

// ServeState executes an encoded request for stored delivery state from another node.
func (s *Service) ServeState(ctx context.Context, request []byte) ([]byte, error) {
	return s.states.Serve(ctx, request)
}

// ReceiptAck acknowledges the record of a receipt.
type ReceiptAck struct {
	Receipt string
	Outcome
}

// ReceiveRequest asks for records from any partition of a queue.
type ReceiveRequest struct {
	// Acks are applied first. They are durable when Receive returns.
	Acks       []ReceiptAck
	MaxRecords int
	MaxBytes   int
	Wait       time.Duration // for the first record
	Lock       time.Duration // 0: the queue's
}

// Received is a locked record with the receipt that acknowledges it.
type Received struct {
	Delivery
	Topic     string
	Partition int32
	Receipt   string
}

// Receive locks records of the topics of q, for which the caller has checked permissions. acks
// is as for Ack, and is also valid with an error. Cancelling ctx ends the wait.
func (s *Service) Receive(ctx context.Context, q *Queue, r ReceiveRequest) (records []Received, acks []error, err error) {
	return nil, nil, errors.ErrUnsupported
}

// Ack applies acknowledgements and waits until they are durable. The result of each is nil,
// ErrLockExpired, ErrInvalidReceipt, or the reason why its partition is unavailable.
func (s *Service) Ack(ctx context.Context, q *Queue, acks []ReceiptAck) []error { return nil }

// Status collects the state of each queue, with one request to each node.
func (s *Service) Status(ctx context.Context, queues ...*Queue) []Status { return nil }

// Redrive delivers the dead records of a queue again, and returns their number. It can be
// repeated after an error.
func (s *Service) Redrive(ctx context.Context, q *Queue) (int64, error) {
	return 0, errors.ErrUnsupported
}
