package push

import (
	"context"
	"fmt"
	"slices"

	"github.com/chroniklog/chronik/server/internal/metadata/format"
	"github.com/chroniklog/chronik/server/queue"
	"github.com/chroniklog/chronik/server/queue/push/internal/attempts"
	"github.com/chroniklog/chronik/server/queue/push/internal/history"
)

// The types of webhook history.
type (
	// Attempt is one request to the endpoint of a queue.
	Attempt = attempts.Attempt
	// AttemptQuery selects attempts of a queue.
	AttemptQuery = attempts.Query
	// AttemptPosition orders attempts.
	AttemptPosition = attempts.Position
	// Job identifies the record of an attempt.
	Job = attempts.Job
)

func (s *Service) startHistory() *history.Store {
	b := s.o.Broker
	entries := b.QueueEntries()
	return history.Start(history.Options{
		Cluster: b, Logs: b.LedLogs(), Node: s.o.Node, Now: s.o.Now, Logger: s.o.Logger, Peers: s.o.Peers,
		Allowed: func() bool { return s.o.Peers != nil && entries.Allows(format.WebhookHistory) },
		Changed: s.o.Queues.Changed, Deleted: s.deletedQueues,
	})
}

// Attempts returns attempts from the history of a queue, newest first. It checks no permissions.
func (s *Service) Attempts(ctx context.Context, q AttemptQuery) ([]Attempt, error) {
	if err := s.checkHistory(ctx); err != nil {
		return nil, err
	}
	return s.history.List(ctx, q)
}

// EraseAttempts implements queue.ErasureOptions.Attempts.
func (s *Service) EraseAttempts(ctx context.Context, id queue.ID, p queue.Partition, remove []int64) ([]int64, error) {
	return s.history.Erase(ctx, attempts.Erasure{Queue: id, Job: Job{TopicID: p.TopicID, Partition: p.Index}, Offsets: remove})
}

// ServeHistory executes an encoded request from the Service of another node.
func (s *Service) ServeHistory(ctx context.Context, request []byte) ([]byte, error) {
	return s.history.Serve(ctx, request)
}

// notUpgradedError is queue.ErrNotUpgraded for a cluster that does have queues.
type notUpgradedError struct{ awaited string }

// Error implements error.
func (e notUpgradedError) Error() string {
	return "webhook history and test requests are not available until every node is upgraded: " + e.awaited
}

func (notUpgradedError) Unwrap() error { return queue.ErrNotUpgraded }

// checkHistory returns an error if the cluster cannot store attempts.
func (s *Service) checkHistory(ctx context.Context) error {
	if entries := s.o.Broker.QueueEntries(); !entries.AwaitAllowed(ctx, format.WebhookHistory) {
		return notUpgradedError{entries.AwaitedNodes(ctx)}
	}
	return s.history.CheckName()
}

// deletedQueues implements history.Options.Deleted. This node may not know a new queue yet, so it catches up first.
func (s *Service) deletedQueues(ctx context.Context, ids [][16]byte) ([][16]byte, error) {
	if ids = s.unknownQueues(ids); len(ids) == 0 {
		return nil, nil
	}
	if err := s.o.Queues.Sync(ctx); err != nil {
		return nil, fmt.Errorf("look up queues: %w", err)
	}
	if s.o.Queues.Unreadable() { // any of the ids may be that queue's
		return nil, nil
	}
	return s.unknownQueues(ids), nil
}

func (s *Service) unknownQueues(ids [][16]byte) [][16]byte {
	if len(ids) == 0 {
		return nil
	}
	known := map[[16]byte]bool{}
	for _, q := range s.o.Queues.List() {
		known[q.ID] = true
	}
	return slices.DeleteFunc(ids, func(id [16]byte) bool { return known[id] })
}
