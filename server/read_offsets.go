package server

import (
	"context"
	"errors"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/chroniklog/chronik/server/forward"
	"github.com/chroniklog/chronik/server/internal/broker/hosted"
	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/plog"
)

// These limit the calls in flight where each partition needs its own. Confirmations may be more, because
// concurrent requests share those of a partition.
const offsetsParallel, confirmsParallel = 32, 512

// PartitionOffsets is a partition whose offsets ListOffsets fills in.
type PartitionOffsets struct {
	Topic     string // empty: the element is skipped
	Partition int32
	Known     bool // Offsets is valid
	Offsets   partition.Offsets
}

// ListOffsets is Offsets, or with confirm Confirmed, for many partitions. It makes one call to
// each other leader, concurrently. It neither retries nor waits for an election: for a partition
// that is not Known afterward, Offsets or Confirmed does that and returns the error.
func (b *Broker) ListOffsets(ctx context.Context, list []PartitionOffsets, confirm bool) {
	byLeader := map[NodeID][]offsetsTarget{}
	for i := range list {
		out := &list[i]
		if out.Known = false; out.Topic == "" {
			continue
		}
		e, part, err := b.cache.Partition(out.Topic, out.Partition)
		if err != nil {
			continue
		}
		switch leader := part.State().Leader; {
		case leader == b.o.Node && !confirm && !b.nodes.Isolated():
			out.Offsets, err = b.offsets(e, part)
			out.Known = err == nil
		case leader == b.o.Node || leader != 0 && b.nodes.Peers != nil && !b.nodes.Silent(leader):
			byLeader[leader] = append(byLeader[leader], offsetsTarget{domain.LogID(e.Topic.ID, part.Number), part, out})
		}
	}
	var wg sync.WaitGroup
	for leader, targets := range byLeader {
		wg.Go(func() {
			for chunk := range slices.Chunk(targets, forward.MaxOffsetsQuery) {
				b.listOffsetsAt(ctx, leader, chunk, confirm)
			}
		})
	}
	wg.Wait()
}

type offsetsTarget struct {
	id   plog.ID
	part *hosted.PartitionEntry
	out  *PartitionOffsets
}

func (b *Broker) listOffsetsAt(ctx context.Context, leader NodeID, targets []offsetsTarget, confirm bool) {
	q := forward.OffsetsQuery{IDs: make([]plog.ID, len(targets)), Confirm: confirm}
	for i, t := range targets {
		q.IDs[i] = t.id
	}
	for i, listed := range b.queryOffsets(ctx, leader, q) {
		t := targets[i]
		if t.out.Known, t.out.Offsets = listed.Known, listed.Offsets; listed.Known {
			b.noteLeaderOffsets(t.part, listed.Offsets)
		}
	}
}

// queryOffsets returns nil if the leader is unreachable.
func (b *Broker) queryOffsets(ctx context.Context, leader NodeID, q forward.OffsetsQuery) []forward.ListedOffsets {
	if leader == b.o.Node {
		return b.local.ListOffsets(ctx, q)
	}
	client := b.nodes.Peers.Leader(leader)
	list, err := client.ListOffsets(ctx, q)
	switch {
	case err == nil:
		return list
	case !errors.Is(err, forward.ErrMalformed):
		return nil
	case q.Confirm: // an older node serves one partition per call
		return offsetsOfEach(ctx, q.IDs, offsetsParallel, client.Confirmed)
	}
	return offsetsOfEach(ctx, q.IDs, offsetsParallel, client.Offsets)
}

// ListOffsets implements forward.OffsetsLister.
func (l *Local) ListOffsets(ctx context.Context, q forward.OffsetsQuery) []forward.ListedOffsets {
	if q.Confirm {
		return offsetsOfEach(ctx, q.IDs, confirmsParallel, l.Confirmed)
	}
	if l.b.nodes.Isolated() { // each call asks other replicas
		return offsetsOfEach(ctx, q.IDs, offsetsParallel, l.Offsets)
	}
	list := make([]forward.ListedOffsets, len(q.IDs))
	for i, id := range q.IDs {
		o, err := l.Offsets(ctx, id)
		list[i] = forward.ListedOffsets{Known: err == nil, Offsets: o}
	}
	return list
}

// offsetsOfEach calls get for the partitions concurrently. It starts no call after one has
// failed, because each of the others might take until its timeout to fail too.
func offsetsOfEach(
	ctx context.Context, ids []plog.ID, parallel int, get func(context.Context, plog.ID) (partition.Offsets, error),
) []forward.ListedOffsets {
	list := make([]forward.ListedOffsets, len(ids))
	g, running := errgroup.WithContext(ctx)
	g.SetLimit(parallel)
	for i, id := range ids {
		g.Go(func() (err error) {
			if running.Err() == nil {
				list[i].Offsets, err = get(ctx, id)
				list[i].Known = err == nil
			}
			return err
		})
	}
	_ = g.Wait() // the caller repeats the failed calls to get their errors
	return list
}

// noteLeaderOffsets passes a response of the leader to this node's follower, if there is one.
func (b *Broker) noteLeaderOffsets(part *hosted.PartitionEntry, o partition.Offsets) {
	if rep := b.replicas.InSyncFollower(part); rep != nil {
		rep.NoteLeaderOffsets(o)
	}
}

// InitialPartitions returns how many partitions a topic was created with, or 0 if that is unknown.
func (b *Broker) InitialPartitions(id TopicID) int32 {
	if e := b.cache.TopicByID(id); e != nil {
		return e.InitialCount
	}
	return 0
}
