package server

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/chroniklog/chronik/server/forward"
	"github.com/chroniklog/chronik/server/internal/broker/confirm"
	"github.com/chroniklog/chronik/server/internal/broker/hosted"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/plog"
)

// errSilentLeader fails a request without the wait for a failover, which would have happened by now.
var errSilentLeader = fmt.Errorf("%w: the leader does not respond to this node; retry at another node", ErrNoLeader)

// Isolated reports whether this node has lost contact with the controller, and so would not learn
// that another node leads its partitions.
func (l *LedLogs) Isolated() bool { return l.b.nodes.Isolated() }

// checkNotReplaced precedes a leader's response to a read. It returns ErrOffsetNotAvailable if this
// node is isolated and another replica may be leading instead. A replica that refuses connections
// is not running, so the last surviving node still serves what it leads.
func (b *Broker) checkNotReplaced(ctx context.Context, e *hosted.TopicEntry, part *hosted.PartitionEntry) error {
	if b.nodes.Peers == nil || !b.nodes.Isolated() {
		return nil
	}
	rep, err := b.replicas.Open(e, part)
	if err != nil {
		return err
	}
	return part.WatchState().Isolated.Rounds.Join(ctx, func() error {
		epoch, nodes, err := rep.Electable()
		if err != nil {
			return nil // the read reports that this node does not lead
		}
		if b.nodes.KnownFenced() && len(nodes) > 0 {
			return unconfirmedError(e, part, nodes[0])
		}
		if i := slices.IndexFunc(nodes, b.nodes.Silent); i >= 0 {
			return unconfirmedError(e, part, nodes[i])
		}
		ctx, cancel := context.WithTimeout(b.ctx, confirm.Timeout)
		defer cancel()
		var g errgroup.Group
		for _, id := range nodes {
			g.Go(func() error {
				if err := b.nodes.Peers.Leader(id).Confirm(ctx, rep.ID(), epoch); err != nil && !errors.Is(err, syscall.ECONNREFUSED) {
					return unconfirmedError(e, part, id)
				}
				return nil
			})
		}
		return g.Wait()
	})
}

func unconfirmedError(e *hosted.TopicEntry, part *hosted.PartitionEntry, by NodeID) error {
	return fmt.Errorf("%s/%d: %w: the leader reaches no controller, and node %d did not confirm that it still leads; retry at another node",
		e.Topic.Name, part.Number, partition.ErrOffsetNotAvailable, by)
}

// readablePartition is partition for a read.
func (l *Local) readablePartition(ctx context.Context, id plog.ID) (*hosted.TopicEntry, *hosted.PartitionEntry, error) {
	e, part, err := l.b.cache.PartitionByID(id)
	if err == nil {
		err = l.b.checkNotReplaced(ctx, e, part)
	}
	return e, part, err
}

// CheckLeader is for a request that waits for a partition's next records. It returns an error if
// those might never arrive here, because this node is CutOff and the leader that it knows cannot
// confirm its leadership. The client should then move to another node. While the node is CutOff,
// Watch reports a change every second, so that its callers check again.
func (b *Broker) CheckLeader(ctx context.Context, topic string, p int32) error {
	if !b.nodes.CutOff() {
		return nil
	}
	e, part, err := b.cache.Partition(topic, p)
	if err != nil {
		return err
	}
	confirmed, now := &part.WatchState().Isolated.Confirmed, b.nodes.IsolatedFor()
	if age := now - time.Duration(confirmed.Load()); age >= 0 && age < watchInterval {
		return nil
	}
	if part.State().Leader == b.o.Node {
		err = b.checkNotReplaced(ctx, e, part) // does not wait for a silent replica
	}
	if err == nil {
		limited, cancel := context.WithTimeout(ctx, confirm.Timeout)
		defer cancel()
		_, err = callLeaderOf(limited, b, e, part, "confirm the leader of", &forward.Confirmed, struct{}{})
	}
	switch {
	case ctx.Err() != nil:
		return nil // the caller stops waiting anyway
	case err != nil:
		return fmt.Errorf("%s/%d: %w: this node reaches no controller and may miss new records; retry at another node (%v)",
			topic, p, ErrNoLeader, err)
	}
	confirmed.Store(int64(now))
	return nil
}

// CheckLeader is Broker.CheckLeader.
func (l *LedLogs) CheckLeader(ctx context.Context, topic string, p int32) error {
	return l.b.CheckLeader(ctx, topic, p)
}
