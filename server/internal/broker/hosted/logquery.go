package hosted

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/forward"
	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/internal/election"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/plog"
)

const (
	// describeLogsTimeout limits one request to a node.
	describeLogsTimeout = time.Second
	// describeLogsMax limits the partitions in one request.
	describeLogsMax = 8192
)

// DescribeLog returns the offsets and epochs of this node's log. It opens no replica.
func (h *Replicas) DescribeLog(p *PartitionEntry, q forward.LogQuery) *election.Log {
	d := &election.Log{LastEpoch: -1, Committed: p.check.committed.Load(), Common: partition.EpochEnd{Epoch: -1}}
	log, ok := h.store.Log(q.ID)
	if !ok {
		return d
	}
	d.Start, d.End, d.LastEpoch = log.StartOffset(), log.EndOffset(), log.LastEpoch()
	d.Committed = max(d.Committed, d.Start, min(log.HighWatermark(), d.End))
	if r := p.Replica(); r != nil {
		d.Committed = max(d.Committed, r.Offsets().HighWatermark)
	}
	d.Common = partition.EpochEnd{Epoch: d.LastEpoch, End: d.End}
	if q.LastEpoch < d.LastEpoch {
		d.Common.Epoch, d.Common.End = log.EpochEnd(q.LastEpoch)
	}
	return d
}

// LogRequest is a query for one replica's log. QueryLogs fills in the peer's response.
type LogRequest struct {
	Query forward.LogQuery
	Peer  *election.Peer
}

// PeersOf lists a partition's replicas, except one.
func PeersOf(s *meta.Partition, except domain.NodeID) (peers []election.Peer) {
	for _, id := range s.Replicas {
		if id != except {
			peers = append(peers, election.Peer{Node: id, InSync: slices.Contains(s.ISR, id), Complete: s.Complete(id)})
		}
	}
	return peers
}

// QueryLogs sends the requests, batched by node, and returns the broker epochs that the nodes had before they
// responded. It skips fenced nodes.
func (h *Replicas) QueryLogs(ctx context.Context, requests []LogRequest) (epochs map[domain.NodeID]uint64) {
	epochs = map[domain.NodeID]uint64{}
	h.meta.View(func(img *meta.Image) {
		for _, n := range img.Brokers() {
			if n.Live() {
				epochs[n.ID] = n.Epoch
			}
		}
	})
	byNode := map[domain.NodeID][]LogRequest{}
	for _, r := range requests {
		if _, live := epochs[r.Peer.Node]; live {
			byNode[r.Peer.Node] = append(byNode[r.Peer.Node], r)
		}
	}
	var wg sync.WaitGroup
	for node, list := range byNode {
		wg.Go(func() {
			for chunk := range slices.Chunk(list, describeLogsMax) {
				h.queryNode(ctx, node, chunk)
			}
		})
	}
	wg.Wait()
	return epochs
}

func (h *Replicas) queryNode(ctx context.Context, node domain.NodeID, requests []LogRequest) {
	queries := make([]forward.LogQuery, len(requests))
	for i, r := range requests {
		queries[i] = r.Query
	}
	var logs []*election.Log
	var err error
	switch {
	case node == h.o.Node:
		logs = h.DescribeLogs(queries)
	case h.nodes.Peers != nil:
		ctx, cancel := context.WithTimeout(ctx, describeLogsTimeout)
		defer cancel()
		logs, err = h.nodes.Peers.Leader(node).DescribeLogs(ctx, queries)
	}
	for i, r := range requests {
		if err == nil && logs != nil {
			r.Peer.Log = logs[i]
		}
		if r.Peer.Log != nil && !r.Peer.Log.Usable() {
			r.Peer.InSync, r.Peer.Complete, r.Peer.WasComplete = false, false, false
		}
		r.Peer.Responded = r.Peer.Log != nil || errors.Is(err, forward.ErrMalformed)
	}
}

// DescribeLogs describes logs on this node. It opens no replica.
func (h *Replicas) DescribeLogs(queries []forward.LogQuery) []*election.Log {
	logs := make([]*election.Log, len(queries))
	for i, q := range queries {
		switch _, p, err := h.cache.PartitionByID(q.ID); {
		case err != nil || p.removing.Load():
		case p.corrupt.Load():
			logs[i] = election.Corrupt()
		default:
			logs[i] = h.DescribeLog(p, q)
		}
	}
	return logs
}

// TrimOf describes the trim that moved a log's start to start. An empty log has no lastEpoch,
// and gets the current leader epoch as an upper limit.
func TrimOf(start int64, lastEpoch int32, s *meta.Partition) meta.Trim {
	if lastEpoch < 0 {
		lastEpoch = s.LeaderEpoch
	}
	return meta.Trim{Offset: start, Epoch: lastEpoch}
}

// Settle lets this node compact and tier a standby's records below limits, which are by partition.
func (h *Replicas) Settle(e *TopicEntry, limits []int64) {
	for _, p := range e.Partitions {
		if log, ok := h.store.Log(domain.LogID(e.Topic.ID, p.Number)); ok {
			log.Settle(limits[p.Number])
		}
	}
}

// CompactableEnd is that of this node's log, or 0 if there is none.
func (h *Replicas) CompactableEnd(id plog.ID) int64 {
	if log, ok := h.store.Log(id); ok {
		return log.CompactableEnd()
	}
	return 0
}

// RemovedEnd returns the offset below which a local log may lack records, or may lose them to compaction.
func (h *Replicas) RemovedEnd(id plog.ID) int64 {
	if log, ok := h.store.Log(id); ok {
		return max(log.GapsEnd(), log.CompactableEnd())
	}
	return 0
}
