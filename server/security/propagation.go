package security

import (
	"context"
	"sync"
	"time"

	"github.com/chroniklog/chronik/raft"
	"github.com/chroniklog/chronik/raft/meta"
)

const (
	// propagationTimeout is how long a change to the security data waits for the live nodes to apply it.
	propagationTimeout = 5 * time.Second
	// confirmTimeout limits one Options.Confirm call to a live node. Between calls, awaitNode checks for fencing.
	confirmTimeout = time.Second
	// fencedConfirmTimeout limits the Options.Confirm call to a fenced node, which is not retried. It is short
	// because every change to the security data waits this long while that node is unreachable.
	fencedConfirmTimeout = 300 * time.Millisecond
)

type unconfirmedKey struct{}

// OnUnconfirmed lets a caller learn which nodes did not confirm that they applied a committed change. Pass the
// returned context to a method that changes security data, such as CreateUser. If there are such nodes, the
// method calls report with their sorted IDs, on the caller's goroutine, and then returns success.
func OnUnconfirmed(ctx context.Context, report func(nodes []raft.NodeID)) context.Context {
	return context.WithValue(ctx, unconfirmedKey{}, report)
}

// awaitPropagation waits until the other nodes have applied the change at index, and reports the nodes that
// do not confirm it. Fenced nodes are included, because a node that is partitioned from the cluster may still
// serve clients.
func (s *Service) awaitPropagation(ctx context.Context, index uint64) {
	if s.o.Confirm == nil {
		return
	}
	limited, cancel := context.WithTimeout(ctx, propagationTimeout)
	defer cancel()
	var brokers []meta.Broker
	s.o.Metadata.View(func(img *meta.Image) { brokers = img.Brokers() })
	confirmed := make([]bool, len(brokers))
	var wg sync.WaitGroup
	for i, b := range brokers {
		wg.Go(func() { confirmed[i] = s.awaitNode(limited, b.ID, index) })
	}
	wg.Wait()
	var behind []raft.NodeID
	for i, b := range brokers {
		if !confirmed[i] {
			behind = append(behind, b.ID)
		}
	}
	if len(behind) == 0 {
		return
	}
	s.o.Logger.Warn("some nodes don't know a change of the security data yet", "nodes", behind)
	if report, ok := ctx.Value(unconfirmedKey{}).(func([]raft.NodeID)); ok {
		report(behind)
	}
}

// awaitNode reports whether node has applied index. It polls until the node has, is fenced, or ctx is done.
func (s *Service) awaitNode(ctx context.Context, node raft.NodeID, index uint64) bool {
	for {
		alive, limit := false, fencedConfirmTimeout
		s.o.Metadata.View(func(img *meta.Image) {
			if b, ok := img.Broker(node); ok && !b.Fenced {
				alive, limit = true, confirmTimeout
			}
		})
		attempt, cancel := context.WithTimeout(ctx, limit)
		err := s.o.Confirm(attempt, node, index)
		cancel()
		if err == nil || !alive || sleep(ctx, lookPause) != nil {
			return err == nil
		}
	}
}
