package server

import (
	"context"
	"errors"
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

// confirmTime bounds the question to one replica.
const confirmTime = time.Second

// confirm is nil if this node led the partition when confirm was called: it
// asks every node that may have been elected instead. A node that was cut off
// does not know that it is deposed; what it says of the log's state is then
// old.
func (b *Broker) confirm(ctx context.Context, e *entry, rep *replica.Replica) error {
	epoch, nodes, err := rep.Electable()
	if err != nil {
		return err
	}
	return b.askEpoch(ctx, e, rep, epoch, nodes)
}

// askEpoch is nil if none of the nodes knows of a later epoch.
func (b *Broker) askEpoch(ctx context.Context, e *entry, rep *replica.Replica, epoch int32, nodes []NodeID) error {
	if b.o.Mutation.Unconfirmed {
		return nil
	}
	if p := rep.ID().Partition; len(e.parts[p].state.Load().Eligible) > 0 {
		return b.confirmByMetadata(ctx, e, p, epoch)
	}
	g, ctx := errgroup.WithContext(ctx)
	for _, id := range nodes {
		g.Go(func() error {
			ctx, cancel := context.WithTimeout(ctx, confirmTime)
			defer cancel()
			if err := b.peers.Leader(id).Confirm(ctx, rep.ID(), epoch); err != nil {
				return fmt.Errorf("%w: node %d did not confirm this node's leadership: %w",
					partition.ErrOffsetNotAvailable, id, b.relayed(e, rep.ID().Partition, err))
			}
			return nil
		})
	}
	return g.Wait()
}

// Eligible replicas (meta.Partition.Eligible) can be elected, but are usually offline.
// What a leader otherwise asks of every electable replica goes through the metadata.

// barrierSpace never has an entry. Deleting one is a write that changes nothing.
const barrierSpace = "barrier"

// confirmByMetadata is nil if the partition was still in a leader epoch when it was called.
func (b *Broker) confirmByMetadata(ctx context.Context, e *entry, p, epoch int32) error {
	ctx, cancel := context.WithTimeout(ctx, confirmTime)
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

// tellsState: the refusal is true of the log as it is now, and may be of a
// later one no more. Whoever gets it takes it as final.
func tellsState(refused error) bool {
	return errors.Is(refused, partition.ErrOffsetBeyondEnd) || errors.Is(refused, partition.ErrOffsetConflict) ||
		errors.Is(refused, partition.ErrFenced) || errors.Is(refused, partition.ErrKeyPrecondition) ||
		errors.Is(refused, partition.ErrSequenceGap)
}

// final is the refusal, if it holds: a leader's own, and no deposed one's.
func (b *Broker) final(ctx context.Context, e *entry, rep *replica.Replica, refused error) error {
	if tellsState(refused) {
		if err := b.confirm(ctx, e, rep); err != nil {
			return err
		}
	}
	return refused
}

// finalAppend is final for an append, which must not block where it begins:
// the refusal comes when the others have confirmed it.
func (b *Broker) finalAppend(ctx context.Context, e *entry, rep *replica.Replica, refused error,
) (*replica.Pending, error) {
	if !tellsState(refused) {
		return nil, refused
	}
	epoch, nodes, err := rep.Electable()
	if err != nil {
		return nil, err
	}
	if len(nodes) == 0 {
		return nil, refused
	}
	p, resolve := replica.NewRelayed()
	b.wg.Go(func() {
		if err := b.askEpoch(ctx, e, rep, epoch, nodes); err != nil {
			refused = fmt.Errorf("%w: %v", partition.ErrNotLeader, err)
		}
		resolve(partition.Appended{}, refused)
	})
	return p, nil
}

// rounds shares confirmations of a leadership among the requests that wait for
// one. A confirmation counts for whoever asked before it began: those that
// come while one is under way share the next.
type rounds struct {
	mu            sync.Mutex
	running, next *round
}

type round struct {
	done chan struct{}
	err  error // once done is closed
}

// join waits for a confirmation that begins after the call; confirm makes one.
// The first of those that share a round runs it, to its end.
func (q *rounds) join(ctx context.Context, confirm func() error) error {
	q.mu.Lock()
	mine := q.next
	if mine != nil {
		q.mu.Unlock()
		select {
		case <-mine.done:
			return mine.err
		case <-ctx.Done():
			return fmt.Errorf("%w: %w", partition.ErrOffsetNotAvailable, context.Cause(ctx))
		}
	}
	mine = &round{done: make(chan struct{})}
	if before := q.running; before != nil {
		q.next = mine
		q.mu.Unlock()
		<-before.done // its time is bounded
		q.mu.Lock()
		q.next = nil
	}
	q.running = mine
	q.mu.Unlock()
	mine.err = confirm()
	q.mu.Lock()
	if q.running == mine {
		q.running = nil
	}
	q.mu.Unlock()
	close(mine.done)
	return mine.err
}

// Confirmed is Offsets, of a leader that makes sure that it is one before it
// answers: every node that may have been elected instead says that it knows of
// no later epoch. Whatever was acknowledged before the call is below the high
// watermark that it tells. While the leader can't be sure, it waits for the
// next one, up to FailoverTime.
//
// All of the ISR is asked, and not only as many as min.insync.replicas: whoever
// is elected belongs to it, but may acknowledge with replicas that enter it
// later. An append waits for the same nodes.
func (b *Broker) Confirmed(ctx context.Context, topic string, p int32) (partition.Offsets, error) {
	return askAgain(ctx, b, topic, p, "confirm the leader of", &forward.Confirmed, struct{}{})
}

// Confirmed implements forward.Local.
func (l *Local) Confirmed(ctx context.Context, id plog.ID) (partition.Offsets, error) {
	b := l.b
	e, p, err := l.part(id)
	if err != nil {
		return partition.Offsets{}, err
	}
	rep, err := b.replicaOf(e, p)
	if err != nil {
		return partition.Offsets{}, err
	}
	err = p.rounds.join(ctx, func() error {
		ctx, cancel := context.WithTimeout(b.ctx, confirmTime)
		defer cancel()
		return b.confirm(ctx, e, rep)
	})
	if err != nil {
		err = fmt.Errorf("confirm the leader of %s/%d: %w", e.topic.Name, p.number, err)
		return partition.Offsets{}, b.explain(e, p.number, err)
	}
	return b.offsets(e, p)
}
