package node

import (
	"context"
	"sync/atomic"

	"github.com/chroniklog/chronik/raft"
	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/internal/metadata/format"
	"github.com/chroniklog/chronik/server/internal/metadata/readonly"
	"github.com/chroniklog/chronik/server/transactions"
	"github.com/chroniklog/chronik/server/txn"
)

// openTransactions makes the coordinator of the transactions whose log this node
// leads, and the front by which it asks those of other nodes.
func (n *Node) openTransactions() {
	metadata, _, _ := n.broker.Internals()
	n.txns = transactions.New(transactions.Options{
		Topics: n.broker, Logs: n.broker.LedLogs(), Marks: n.broker.LedLogs(), Node: n.cfg.NodeID, Now: n.o.Now,
		Appender: n.broker, Tracer: n.tracing.Tracer(),
		Delegates: func() bool { return metadata.AgreedOn(format.DelegatedTransactions) },
		Peer:      func(id server.NodeID) transactions.Peer { return n.peers.cluster.Leader(id) },
		Logger:    n.log.With("part", "transactions"), Ready: n.knowsTransactions(), Ended: n.groups.Ended,
		Rules: txn.Rules{MaxTimeout: n.cfg.TransactionMaxTimeout}, Epoch: n.broker.Epoch, Gone: n.gone, Absent: metadata.PartitionAbsent,
		MaxBytes: int64(n.cfg.ClientStateBytes), MaxRequests: n.o.Tuning.TransactionRequests,
		Closed: func() bool { return metadata.ReadOnly().Fence.Stage >= readonly.Closing },
		Owners: n.broker.StoresOwners, AwaitedNodes: func(ctx context.Context) string { return raft.AwaitedNodes(ctx, n.raft) },
	})
	n.front = transactions.NewFront(n.txns, n.broker)
	n.broker.Coordinate(n.front)
	n.registry.MustRegister(transactions.NewCollector(n.txns))
}

// gone tells whether the process that registered in an epoch has ended, as far as
// this node knows: it may not have heard of the newest.
func (n *Node) gone(epoch uint64) bool {
	heard, alive := false, false
	n.raft.View(func(img *meta.Image) {
		for _, b := range img.Brokers() {
			heard = heard || b.Epoch >= epoch
			alive = alive || b.Epoch == epoch && !b.Fenced
		}
	})
	return heard && !alive
}

// knowsTransactions tells whether every node of the cluster does; once they do,
// none is added that doesn't.
func (n *Node) knowsTransactions() func() bool {
	var all atomic.Bool
	return func() bool {
		if !all.Load() {
			n.raft.View(func(img *meta.Image) { all.Store(format.Transactions.Allowed(img.Version())) })
		}
		return all.Load()
	}
}
