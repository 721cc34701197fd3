package server

import (
	"context"
	"fmt"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/forward"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/replica"
	"github.com/chroniklog/chronik/storage/plog"
)

// confirmTimeout limits the request to one replica.
const confirmTimeout = time.Second

// confirmLeadership returns nil if this node was the partition's leader at the time of the
// call. It queries every node that could have been elected instead. A leader that is cut off
// does not know that it has been replaced, and would report a stale log state.
func (b *Broker) confirmLeadership(ctx context.Context, e *topicEntry, rep *replica.Replica) error {
	epoch, nodes, err := rep.Electable()
	if err != nil {
		return err
	}
	return b.confirmEpoch(ctx, e, rep, epoch, nodes)
}

// confirmEpoch returns nil if none of the nodes knows a later leader epoch.
func (b *Broker) confirmEpoch(ctx context.Context, e *topicEntry, rep *replica.Replica, epoch int32, nodes []NodeID) error {
	if b.o.Mutation.Unconfirmed {
		return nil
	}
	if p := rep.ID().Partition; len(e.partitions[p].state.Load().Eligible) > 0 {
		return b.confirmByMetadata(ctx, e, p, epoch)
	}
	g, ctx := errgroup.WithContext(ctx)
	for _, id := range nodes {
		g.Go(func() error {
			ctx, cancel := context.WithTimeout(ctx, confirmTimeout)
			defer cancel()
			if err := b.peers.Leader(id).Confirm(ctx, rep.ID(), epoch); err != nil {
				return fmt.Errorf("%w: node %d did not confirm this node's leadership: %w",
					partition.ErrOffsetNotAvailable, id, b.remoteError(e, rep.ID().Partition, err))
			}
			return nil
		})
	}
	return g.Wait()
}

// barrierSpace never has an entry. Deleting one is a metadata write that changes nothing.
const barrierSpace = "barrier"

// confirmByMetadata returns nil if the partition still had the leader epoch at the time of the
// call. It replaces the requests to the replicas when some are eligible
// (meta.Partition.Eligible), because those can be elected but are usually offline.
func (b *Broker) confirmByMetadata(ctx context.Context, e *topicEntry, p, epoch int32) error {
	ctx, cancel := context.WithTimeout(ctx, confirmTimeout)
	defer cancel()
	res, err := b.propose(ctx, &meta.SetEntry{Space: barrierSpace, Key: barrierSpace, Delete: true})
	if err == nil {
		err = b.meta.Await(ctx, res.Index)
	}
	if err != nil {
		return fmt.Errorf("%w: no controller confirmed this node's leadership: %v", partition.ErrOffsetNotAvailable, err)
	}
	current := false
	b.meta.View(func(img *meta.Image) {
		t, ok := img.TopicByID(e.topic.ID)
		current = ok && t.Partitions[p].LeaderEpoch == epoch
	})
	if !current {
		return fmt.Errorf("%w: another leader was elected", partition.ErrOffsetNotAvailable)
	}
	return nil
}

// confirmRounds lets concurrent requests share a leadership confirmation. A round is valid
// only for requests that arrived before it started, so those that arrive during a round share
// the next one.
type confirmRounds struct {
	mu            sync.Mutex
	running, next *confirmRound
}

type confirmRound struct {
	done chan struct{}
	err  error // once done is closed
}

// join waits for a call of confirm that starts after join was called. The first request of a
// round makes that call and waits for it, even if its context is canceled.
func (q *confirmRounds) join(ctx context.Context, confirm func() error) error {
	q.mu.Lock()
	round := q.next
	if round != nil {
		q.mu.Unlock()
		select {
		case <-round.done:
			return round.err
		case <-ctx.Done():
			return fmt.Errorf("%w: %w", partition.ErrOffsetNotAvailable, context.Cause(ctx))
		}
	}
	round = &confirmRound{done: make(chan struct{})}
	if before := q.running; before != nil {
		q.next = round
		q.mu.Unlock()
		<-before.done // confirm has a timeout
		q.mu.Lock()
		q.next = nil
	}
	q.running = round
	q.mu.Unlock()
	round.err = confirm()
	q.mu.Lock()
	if q.running == round {
		q.running = nil
	}
	q.mu.Unlock()
	close(round.done)
	return round.err
}

// Confirmed is Offsets from a leader that first confirms its leadership: every node that could
// have been elected instead must know no later epoch. Every record that was acknowledged
// before the call is therefore below the returned high watermark. If the leader cannot
// confirm, the call waits up to FailoverTime for the next one.
//
// The whole ISR is queried, not just min.insync.replicas of it. A new leader comes from the
// ISR, but may acknowledge writes together with replicas that join later. An append waits for
// the same nodes.
func (b *Broker) Confirmed(ctx context.Context, topic string, p int32) (partition.Offsets, error) {
	return callLeaderWithRetry(ctx, b, topic, p, "confirm the leader of", &forward.Confirmed, struct{}{})
}

// Confirmed implements forward.Local.
func (l *Local) Confirmed(ctx context.Context, id plog.ID) (partition.Offsets, error) {
	b := l.b
	e, p, err := l.partition(id)
	if err != nil {
		return partition.Offsets{}, err
	}
	rep, err := b.replicaOf(e, p)
	if err != nil {
		return partition.Offsets{}, err
	}
	err = p.rounds.join(ctx, func() error {
		ctx, cancel := context.WithTimeout(b.ctx, confirmTimeout)
		defer cancel()
		return b.confirmLeadership(ctx, e, rep)
	})
	if err != nil {
		err = fmt.Errorf("confirm the leader of %s/%d: %w", e.topic.Name, p.number, err)
		return partition.Offsets{}, b.explain(e, p.number, err)
	}
	return b.offsets(e, p)
}
