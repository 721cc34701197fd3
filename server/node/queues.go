package node

import (
	"context"
	"errors"

	"github.com/chroniklog/chronik/api"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/forward"
	"github.com/chroniklog/chronik/server/group"
	"github.com/chroniklog/chronik/server/queue"
	"github.com/chroniklog/chronik/server/schema"
	"github.com/chroniklog/chronik/server/topicconfig"
	"github.com/chroniklog/chronik/storage/plog"
)

// openQueues creates the node's queue service. The broker has not started yet.
func (n *Node) openQueues() {
	backoff := new(schema.SyncBackoff)
	n.queues = queue.New(queue.Options{
		Cluster: n.broker, Node: n.cfg.NodeID, Now: n.o.Now, Logger: n.log.With("part", "queues"), Tracer: n.tracing.Tracer(),
		Peers:       peerMethod{n.peers.cluster, forward.MethodQueues},
		StatePeers:  peerMethod{n.peers.cluster, forward.MethodQueueState},
		GroupExists: n.groupExists,
		PushStatus:  n.push.status,
		Security:    n.Security(),
		Validator: func(ctx context.Context, topic string, v topicconfig.Validation) queue.RecordCheck {
			return n.schemas.NewFinder(ctx).Validator(topic, v).Check
		},
		FilterDecoder: func(ctx context.Context, may func(auth.Operation, string) bool) queue.FilterDecoder {
			return n.schemas.NewDecoder(ctx, schema.DecoderOptions{Topics: n.broker, May: may, Backoff: backoff, Confirm: true})
		},
		Erasure:      queue.ErasureOptions{Erase: n.broker.EraseDigests, Attempts: n.push.eraseAttempts, Holders: n.copyHolders},
		ASCIIHeaders: n.cfg.ASCIIHeaders,
		MemoryBytes:  n.o.Tuning.QueueMemoryBytes,
		Mutation:     n.o.Tuning.QueueMutation,
	})
	n.registry.MustRegister(queue.NewCollector(n.queues))
}

// copyHolders returns the places besides queues that may still have the records of an erasure.
func (n *Node) copyHolders(ctx context.Context, t server.Topic, e server.Erasure) (holders []server.Holder, _ error) {
	services := []api.ErasureHolders{n.broker, n.mirrors}
	if !t.Internal { // Its objects leave with the restore points, which the progress of the jobs' topic names.
		services = append(services, n.objects.backup)
	}
	for _, service := range services {
		found, err := service.ErasureHolders(ctx, t, e)
		if err != nil {
			return nil, err
		}
		holders = append(holders, found...)
	}
	return holders, nil
}

// handOverQueues is server.Options.BeforeHandover.
func (n *Node) handOverQueues(ctx context.Context, ids []plog.ID) {
	n.queues.Leader().HandOver(ctx, ids)
}

// storeLocks keeps the locks of the partitions that no other node has taken over.
func (n *Node) storeLocks(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, stallInterval)
	defer cancel()
	n.handOverQueues(ctx, nil)
}

// closeQueues stops the queue service. It runs after the listeners have finished their
// requests, and while the broker still accepts writes.
func (n *Node) closeQueues() {
	if n.queues != nil {
		n.queues.Close()
	}
}

// Queues returns the service that accepts requests about any queue of the cluster.
func (n *Node) Queues() *queue.Service { return n.queues }

func (n *Node) groupExists(ctx context.Context, name string) (bool, error) {
	_, err := n.groupFront().Describe(ctx, name)
	if errors.Is(err, group.ErrUnknownGroup) {
		return false, nil
	}
	return err == nil, err
}
