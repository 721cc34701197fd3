package server

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/forward"
	"github.com/chroniklog/chronik/server/internal/election"
	"github.com/chroniklog/chronik/server/partition"
)

const (
	// describeLogsTimeout limits one request to a node.
	describeLogsTimeout = time.Second
	// describeLogsMax limits the partitions in one request.
	describeLogsMax = 8192
)

var _ forward.LogDescriber = (*Local)(nil)

// DescribeLogs implements forward.LogDescriber. It opens no replica.
func (l *Local) DescribeLogs(queries []forward.LogQuery) []*election.Log {
	logs := make([]*election.Log, len(queries))
	for i, q := range queries {
		switch _, p, err := l.partition(q.ID); {
		case err != nil || p.removing.Load():
		case p.corrupt.Load():
			logs[i] = election.Corrupt()
		default:
			logs[i] = l.b.describeLog(p, q)
		}
	}
	return logs
}

func (b *Broker) describeLog(p *partitionEntry, q forward.LogQuery) *election.Log {
	d := &election.Log{LastEpoch: -1, Committed: p.check.committed.Load(), Common: partition.EpochEnd{Epoch: -1}}
	log, ok := b.store.Log(q.ID)
	if !ok {
		return d
	}
	d.Start, d.End, d.LastEpoch = log.StartOffset(), log.EndOffset(), log.LastEpoch()
	d.Committed = max(d.Committed, d.Start, min(log.HighWatermark(), d.End))
	if r := p.replica.Load(); r != nil {
		d.Committed = max(d.Committed, r.Offsets().HighWatermark)
	}
	d.Common = partition.EpochEnd{Epoch: d.LastEpoch, End: d.End}
	if q.LastEpoch < d.LastEpoch {
		d.Common.Epoch, d.Common.End = log.EpochEnd(q.LastEpoch)
	}
	return d
}

// logRequest asks a replica for its log. queryLogs fills in the peer's response.
type logRequest struct {
	query forward.LogQuery
	peer  *election.Peer
}

// peersOf lists a partition's replicas, except one.
func peersOf(s *meta.Partition, except NodeID) (peers []election.Peer) {
	for _, id := range s.Replicas {
		if id != except {
			peers = append(peers, election.Peer{Node: id, InSync: slices.Contains(s.ISR, id), Complete: s.Complete(id)})
		}
	}
	return peers
}

// queryLogs sends the requests, those to one node together, and returns the broker epochs
// that the nodes had before they responded. Fenced nodes are not asked.
func (b *Broker) queryLogs(ctx context.Context, requests []logRequest) (epochs map[NodeID]uint64) {
	epochs = map[NodeID]uint64{}
	b.meta.View(func(img *meta.Image) {
		for _, n := range img.Brokers() {
			if n.Live() {
				epochs[n.ID] = n.Epoch
			}
		}
	})
	byNode := map[NodeID][]logRequest{}
	for _, r := range requests {
		if _, live := epochs[r.peer.Node]; live {
			byNode[r.peer.Node] = append(byNode[r.peer.Node], r)
		}
	}
	var wg sync.WaitGroup
	for node, list := range byNode {
		wg.Go(func() {
			for chunk := range slices.Chunk(list, describeLogsMax) {
				b.queryNode(ctx, node, chunk)
			}
		})
	}
	wg.Wait()
	return epochs
}

func (b *Broker) queryNode(ctx context.Context, node NodeID, requests []logRequest) {
	queries := make([]forward.LogQuery, len(requests))
	for i, r := range requests {
		queries[i] = r.query
	}
	var logs []*election.Log
	var err error
	switch {
	case node == b.o.Node:
		logs = b.local.DescribeLogs(queries)
	case b.peers != nil:
		ctx, cancel := context.WithTimeout(ctx, describeLogsTimeout)
		defer cancel()
		logs, err = b.peers.Leader(node).DescribeLogs(ctx, queries)
	}
	for i, r := range requests {
		if err == nil && logs != nil {
			r.peer.Log = logs[i]
		}
		if r.peer.Log != nil && !r.peer.Log.Usable() {
			r.peer.InSync, r.peer.Complete, r.peer.WasComplete = false, false, false
		}
		r.peer.Responded = r.peer.Log != nil || errors.Is(err, forward.ErrMalformed)
	}
}
