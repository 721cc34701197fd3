package topicrestore

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/backup"
	"github.com/chroniklog/chronik/server/internal/base/retry"
	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/internal/objects/remotelog"
	"github.com/chroniklog/chronik/storage/plog"
)

// partitionCopy writes the same batches to each live replica. Those that are down replicate them after the election.
type partitionCopy struct {
	topic *topicCopy
	log   backup.Log

	nodes      []domain.NodeID
	complete   bool  // on all of nodes
	first, end int64 // of the batches, once it is complete
	counted    int64 // its part of topic.copied
}

func (p *partitionCopy) id() plog.ID { return domain.LogID(p.topic.id, p.log.Partition) }

// liveReplicas requires as many as an acknowledged write, because the point may expire once the restore is complete.
func (p *partitionCopy) liveReplicas() (nodes []domain.NodeID, partitionEpoch int32, err error) {
	var state meta.Partition
	p.topic.o.Meta.View(func(img *meta.Image) {
		if t, ok := img.TopicByID(p.topic.id); ok {
			state = t.Partitions[p.log.Partition]
		}
	})
	least, err := p.topic.o.Restorer.MinISR(p.topic.job.Topic, p.log.Partition)
	if nodes = slices.DeleteFunc(slices.Clone(state.Replicas), p.topic.o.Meta.Fenced); len(nodes) == 0 {
		err = fmt.Errorf("its nodes %v are down: start one, or reassign the partition", state.Replicas)
	} else if len(nodes) < least {
		err = fmt.Errorf("only %v of its nodes %v are up, and min.insync.replicas is %d: start another, lower that config, or reassign it to other live nodes",
			nodes, state.Replicas, least)
	}
	return nodes, state.PartitionEpoch, err
}

func (p *partitionCopy) copy(ctx context.Context, t *backup.PointTopic) error {
	nodes, _, err := p.liveReplicas()
	if err != nil {
		return err
	}
	p.complete = p.complete && !slices.ContainsFunc(nodes, func(id domain.NodeID) bool { return !slices.Contains(p.nodes, id) })
	if p.nodes = nodes; p.complete || p.log.End == 0 || p.topic.o.SkipsPartitions && p.log.Partition > 0 {
		return nil
	}
	p.first, p.end, err = t.Copy(ctx, p.log.Partition, p)
	p.complete = err == nil
	return err
}

// check confirms that the replicas still have all records, because the copy may be hours old.
func (p *partitionCopy) check(ctx context.Context) (r meta.RestoredPartition, err error) {
	if r.ISR, r.PartitionEpoch, err = p.liveReplicas(); err != nil || p.end == 0 {
		return r, err
	}
	if p.first < p.log.Start {
		r.Start = p.log.Start
	}
	if !slices.Equal(r.ISR, p.nodes) {
		return r, errors.New("its live replicas have changed")
	}
	end, err := p.Begin(ctx, 0, nil)
	if err == nil && end != p.end {
		p.complete, err = false, fmt.Errorf("a replica has lost the records from offset %d on", end)
	}
	if err != nil {
		return r, err
	}
	return r, p.finishRemote(ctx)
}

// finishRemote does for the records in tiered storage what meta.EndTopicRestore does for the local ones.
func (p *partitionCopy) finishRemote(ctx context.Context) (err error) {
	now := p.topic.o.Now().UnixMilli()
	for changed := true; changed && err == nil; { // a concurrent upload can overtake the change
		changed, err = p.topic.o.Restorer.ChangeRemote(ctx, p.id(), func(r remotelog.Range) (remotelog.Range, bool, error) {
			return r.Trim(p.log.Start).RetainedSince(now), !r.Empty() && (r.Start < p.log.Start || r.Spans[0].Time < now), nil
		})
	}
	return err
}

// Begin is called by backup.PointTopic.Copy.
func (p *partitionCopy) Begin(ctx context.Context, first int64, state []byte) (end int64, err error) {
	return p.onEach(ctx, func(ctx context.Context, node domain.NodeID) (int64, error) {
		return p.topic.o.Restorer.BeginOn(ctx, node, p.id(), first, state)
	})
}

// Append is called by backup.PointTopic.Copy.
func (p *partitionCopy) Append(ctx context.Context, batches []byte) (end int64, err error) {
	for left := len(batches); left > 0; left -= burstBytes {
		if err := p.topic.bandwidth.WaitN(ctx, min(left, burstBytes)); err != nil {
			return 0, err
		}
	}
	return p.write(ctx, batches)
}

func (p *partitionCopy) write(ctx context.Context, batches []byte) (end int64, err error) {
	return p.onEach(ctx, func(ctx context.Context, node domain.NodeID) (int64, error) {
		return p.topic.o.Restorer.AppendOn(ctx, node, p.id(), batches)
	})
}

// replicaError does not wrap its cause, because that says nothing about the point.
type replicaError struct {
	node  domain.NodeID
	cause error
}

func (e replicaError) Error() string { return fmt.Sprintf("node %d: %v", e.node, e.cause) }

// onEach returns the lowest end offset.
func (p *partitionCopy) onEach(ctx context.Context, call func(context.Context, domain.NodeID) (int64, error)) (int64, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	ctx, stop := retry.While(ctx, pollInterval, func() bool { return !slices.ContainsFunc(p.nodes, p.topic.o.Meta.Fenced) }, errors.New("a replica is down"))
	defer stop()
	var g errgroup.Group
	ends := make([]int64, len(p.nodes))
	for i, node := range p.nodes {
		g.Go(func() (err error) {
			if ends[i], err = call(ctx, node); err != nil {
				return replicaError{node, err}
			}
			return nil
		})
	}
	if err := g.Wait(); err != nil {
		return 0, err
	}
	end := slices.Min(ends)
	copied := max(min(end, p.log.End)-p.log.Start, 0)
	if p.topic.copied.Add(copied - p.counted); copied > p.counted {
		p.topic.setFailure("")
	}
	p.counted = copied
	return end, nil
}
