package server

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/chroniklog/chronik/raft"
	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/internal/format"
)

// register announces this process to the cluster. The command visits every
// partition that the node led, which may take several rounds.
func (b *Broker) register(ctx context.Context) error {
	for {
		var res meta.Result
		err := b.nameListeners(ctx)
		if err == nil {
			res, err = b.propose(ctx, &meta.RegisterBroker{
				ID: b.o.Node, Incarnation: b.o.Incarnation, Directory: b.o.Directory,
				HTTP: b.o.HTTP, Kafka: b.o.Kafka, Peer: b.o.Peer,
			})
		}
		if (errors.Is(err, ErrUnavailable) || errors.Is(err, ErrOutcomeUnknown)) && sleepFor(ctx, proposalPause) {
			continue // no majority for now, or no answer: repeating it is harmless
		}
		if err != nil {
			return fmt.Errorf("register broker: %w", err)
		}
		b.epoch.Store(uint64(res.Value))
		if !res.More {
			// Only then the image has the partitions' new epochs: in the old
			// ones this process must not append.
			return b.meta.Await(ctx, res.Index)
		}
	}
}

// registerPause lies between two registrations of a process that runs: were
// there another one that lives, they would take turns.
const registerPause = time.Second

// staysRegistered registers this process anew, until Close, when another one
// has taken its place. That can only be one that has ended, whose registration
// was on its way for longer: the directory, and the member of the metadata
// group, are this one's. The controller would ignore the heartbeats of this
// process for ever.
func (b *Broker) staysRegistered() {
	for {
		select {
		case <-b.replaced:
		case <-b.drained.Done():
			return
		}
		var n meta.Broker
		known := false
		b.meta.View(func(img *meta.Image) { n, known = img.Broker(b.o.Node) })
		if !known || n.Incarnation == b.o.Incarnation {
			continue
		}
		b.o.Logger.Warn("registering anew: the registration of another process of this node came later",
			"broker_epoch", b.Epoch(), "later_epoch", n.Epoch)
		err := b.register(b.drained)
		if b.drained.Err() != nil {
			return
		}
		if err != nil {
			b.o.Logger.Error("registering anew failed; it is tried again", "error", err)
			b.checkRegistration()
		}
		sleepFor(b.drained, registerPause)
	}
}

// checkRegistration has staysRegistered look. It does not block.
func (b *Broker) checkRegistration() {
	select {
	case b.replaced <- struct{}{}:
	default:
	}
}

// propose sends a command to the metadata log and waits until it is applied,
// here or at the controller. Refusals and the log's own errors come back as this package's
// sentinels where it has one, with the cause.
func (b *Broker) propose(ctx context.Context, cmd meta.Command) (meta.Result, error) {
	res, err := b.proposeTracked(ctx, cmd)
	return res, metadataError(err)
}

// metadataError adds this package's sentinel to an error of the metadata log
// where there is one.
func metadataError(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, raft.ErrOutcomeUnknown):
		return fmt.Errorf("%w: %w", ErrOutcomeUnknown, err)
	case errors.Is(err, raft.ErrNotController), errors.Is(err, raft.ErrNoController), errors.Is(err, raft.ErrBusy):
		return fmt.Errorf("%w: %w", ErrUnavailable, err)
	case errors.Is(err, raft.ErrDiskFull):
		return fmt.Errorf("%w: %w", ErrDiskFull, err)
	case errors.Is(err, raft.ErrClosed):
		return fmt.Errorf("%w: %w", ErrShuttingDown, err)
	case errors.Is(err, meta.ErrTopicExists):
		return fmt.Errorf("%w: %w", ErrTopicExists, err)
	case errors.Is(err, meta.ErrUnknownTopic):
		return fmt.Errorf("%w: %w", ErrUnknownTopic, err)
	case errors.Is(err, meta.ErrNotEnoughBrokers):
		return fmt.Errorf("%w: %w", ErrNotEnoughBrokers, err)
	case errors.Is(err, meta.ErrUnknownBroker):
		return fmt.Errorf("%w: %w", ErrUnknownNode, err)
	}
	return err
}

// nodeAddress is where a node is reached; empty if unknown.
func (b *Broker) nodeAddress(id NodeID) (addr address) {
	b.meta.View(func(img *meta.Image) {
		if n, ok := img.Broker(id); ok {
			addr = address{http: n.HTTP, listeners: listenersOf(img, &n)}
			addr.packedHTTP = packListeners(addr.listeners.HTTP)
		}
	})
	return addr
}

// Cluster describes the cluster as this node knows it.
func (b *Broker) Cluster() ClusterInfo {
	status := b.meta.Status()
	info := ClusterInfo{
		NodeID: b.o.Node, Controller: status.Leader, AsOf: status.Alone, RaftTerm: status.Term,
		RaftCommit: status.Commit, RaftApplied: status.Applied, RaftLastIndex: status.LastIndex,
		RaftVoters: status.Voters, RaftLearners: status.Learners,
	}
	b.meta.View(func(img *meta.Image) {
		info.ClusterID = img.ClusterID()
		info.OfflinePartitions, info.UnderReplicatedPartitions = img.Health()
		for _, n := range img.Brokers() {
			has := img.Tally(n.ID)
			down, _ := img.DownSince(&n)
			info.Nodes = append(info.Nodes, NodeInfo{
				ID: n.ID, HTTP: n.HTTP, Kafka: n.Kafka, Peer: n.Peer, Alive: n.Live(), DownSince: down, Draining: n.Draining,
				Voter: slices.Contains(status.Voters, n.ID), Leaders: has.Leaders, Replicas: has.Replicas, Leaving: has.Leaving,
			})
		}
	})
	for i := range info.Nodes {
		info.Nodes[i].Listeners = b.addresses.of(info.Nodes[i].ID, b.nodeAddress).listeners
	}
	info.Topics, info.Partitions = b.counts()
	return info
}

// counts are the topics and partitions of the cluster.
func (b *Broker) counts() (topics, partitions int) {
	b.meta.View(func(img *meta.Image) { topics, partitions = img.Counts() })
	return topics, partitions
}

// Quorum is the metadata group as its controller sees it. ErrUnavailable if
// there is no controller that answers.
func (b *Broker) Quorum(ctx context.Context) (raft.Quorum, error) {
	q, err := b.meta.Quorum(ctx)
	return q, metadataError(err)
}

// Upgraded tells whether no node of the cluster has the last release any more.
func (b *Broker) Upgraded() (yes bool) { return b.allows(format.OrderedAcks) }

// Secret is the cluster's secret, which signs what nodes hand to clients and
// take back. Read-only.
func (b *Broker) Secret() (secret []byte) {
	b.meta.View(func(img *meta.Image) { secret = img.ClusterInfo().Secret })
	return secret
}
