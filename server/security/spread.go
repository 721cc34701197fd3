package security

import (
	"context"
	"sync"
	"time"

	"github.com/chroniklog/chronik/raft"
	"github.com/chroniklog/chronik/raft/meta"
)

const (
	// spreadTime is how long a change waits for nodes that are alive.
	spreadTime = 5 * time.Second
	// confirmTime bounds one attempt to ask a node, so that its fencing is noticed.
	confirmTime = time.Second
	// fencedConfirmTime bounds the only attempt to ask a fenced node. Every change takes
	// this long while a machine is switched off.
	fencedConfirmTime = 300 * time.Millisecond
)

type unconfirmedKey struct{}

// OnUnconfirmed returns a context for changes. If a change is stored but some nodes have
// not confirmed that they apply it, report gets their ids in ascending order. It is
// called on the caller's goroutine, before the change returns its success.
func OnUnconfirmed(ctx context.Context, report func(nodes []raft.NodeID)) context.Context {
	return context.WithValue(ctx, unconfirmedKey{}, report)
}

// spread waits until the other nodes have applied the change at an index, and reports
// those that do not confirm it. That includes fenced nodes: one that is cut off from
// the cluster may still serve clients.
func (s *Service) spread(ctx context.Context, index uint64) {
	if s.o.Confirm == nil {
		return
	}
	limited, cancel := context.WithTimeout(ctx, spreadTime)
	defer cancel()
	var brokers []meta.Broker
	s.o.Metadata.View(func(img *meta.Image) { brokers = img.Brokers() })
	confirmed := make([]bool, len(brokers))
	var wg sync.WaitGroup
	for i, b := range brokers {
		wg.Go(func() { confirmed[i] = s.confirms(limited, b.ID, index) })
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

// confirms asks a node until it has applied the index, is fenced, or ctx ends.
func (s *Service) confirms(ctx context.Context, node raft.NodeID, index uint64) bool {
	for {
		alive, limit := false, fencedConfirmTime
		s.o.Metadata.View(func(img *meta.Image) {
			if b, ok := img.Broker(node); ok && !b.Fenced {
				alive, limit = true, confirmTime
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
