package metalog

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/chroniklog/chronik/raft"
	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/internal/base/outcome"
	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/internal/metadata/readonly"
	"github.com/chroniklog/chronik/server/internal/metadata/spaces"
)

// Propose sends a command to the metadata log and waits until it is applied, on this node or on the controller. Its
// errors pass through Translate. The command counts as a write of the request unless it is the broker's bookkeeping,
// which clients cannot observe.
func (l *Log) Propose(ctx context.Context, cmd meta.Command) (meta.Result, error) {
	bookkeeping := false
	switch cmd := cmd.(type) {
	case *meta.AllocateProducerIDs, *meta.MapProducer:
		bookkeeping = true
	case *meta.CreateTopic:
		bookkeeping = cmd.Internal
	case *meta.SetEntry:
		bookkeeping = cmd.Space == spaces.Origins || cmd.Space == spaces.Layouts || cmd.Space == spaces.Barrier || cmd.Space == spaces.Compacted
	}
	if bookkeeping {
		ctx = outcome.Ignore(ctx)
	}
	res, err := readonly.Propose(ctx, l.Metadata, cmd)
	return res, Translate(err)
}

// Translate adds the matching sentinel of package domain, if there is one, to an error of the metadata log.
func Translate(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, raft.ErrOutcomeUnknown):
		return fmt.Errorf("%w: %w", domain.ErrOutcomeUnknown, err)
	case errors.Is(err, raft.ErrNotController), errors.Is(err, raft.ErrNoController), errors.Is(err, raft.ErrBusy):
		return fmt.Errorf("%w: %w", domain.ErrUnavailable, err)
	case errors.Is(err, raft.ErrDiskFull):
		return fmt.Errorf("%w: %w", domain.ErrDiskFull, err)
	case errors.Is(err, raft.ErrClosed):
		return fmt.Errorf("%w: %w", domain.ErrShuttingDown, err)
	case errors.Is(err, meta.ErrTopicExists):
		return fmt.Errorf("%w: %w", domain.ErrTopicExists, err)
	case errors.Is(err, meta.ErrUnknownTopic):
		return fmt.Errorf("%w: %w", domain.ErrUnknownTopic, err)
	case errors.Is(err, meta.ErrNotEnoughBrokers):
		return fmt.Errorf("%w: %w", domain.ErrNotEnoughBrokers, err)
	case errors.Is(err, meta.ErrUnknownBroker):
		return fmt.Errorf("%w: %w", domain.ErrUnknownNode, err)
	}
	return err
}

// Commit proposes a command, and returns its index once the cache reflects it.
func (l *Log) Commit(ctx context.Context, cmd meta.Command) (index uint64, err error) {
	res, err := l.Propose(ctx, cmd)
	if err != nil {
		return 0, err
	}
	if err := l.AwaitIndex(ctx, res.Index); err != nil {
		return 0, fmt.Errorf("%w: %w", domain.ErrOutcomeUnknown, err)
	}
	return res.Index, nil
}

// ProposeAndAwait is Commit with the operation op named in its errors.
func (l *Log) ProposeAndAwait(ctx context.Context, op string, cmd meta.Command) error {
	if _, err := l.Commit(ctx, cmd); err != nil {
		return fmt.Errorf("%s: %w", op, err)
	}
	return nil
}

// AwaitCommitted waits until this node's image has everything that was committed before the call.
// Without a controller that a majority confirms, it returns ErrUnavailable after a few seconds.
func (l *Log) AwaitCommitted(ctx context.Context) error {
	return Translate(raft.AwaitCommitted(ctx, l.Metadata))
}

// Applied receives the events of each applied entry, in order.
func (l *Log) Applied(index uint64, events []meta.Event) {
	for _, event := range events {
		if _, ok := event.(meta.BrokerChanged); ok {
			l.nodeChanges.Add(1)
		}
	}
	l.applied.Store(max(l.applied.Load(), index))
	l.watches.applied(events)
}

// ProposalRetryDelay is the wait before a proposal is retried.
const ProposalRetryDelay = 100 * time.Millisecond

// AlterConfig builds the command that sets configs, or removes those that are nil. The zero id
// selects the cluster's configs.
func AlterConfig(id domain.TopicID, configs map[string]*string) *meta.AlterConfig {
	cmd := &meta.AlterConfig{ID: id, Set: map[string]string{}}
	for _, name := range slices.Sorted(maps.Keys(configs)) {
		if value := configs[name]; value != nil {
			cmd.Set[name] = *value
		} else {
			cmd.Remove = append(cmd.Remove, name)
		}
	}
	return cmd
}

// EntryOverhead is about how many bytes an entry adds to a transaction of the metadata store, besides its key and value.
const EntryOverhead = 128

// RaiseEpochs begins a leader epoch in a topic's partitions.
func (l *Log) RaiseEpochs(ctx context.Context, id meta.ID, epoch int32, emptied ...int32) error {
	for {
		res, err := l.Propose(ctx, &meta.RaiseEpochs{ID: id, Epoch: epoch, Emptied: emptied})
		if err != nil {
			return err
		} else if !res.More {
			return l.AwaitIndex(ctx, res.Index)
		}
	}
}
