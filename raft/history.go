package raft

import (
	"context"
	"fmt"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/chroniklog/chronik/raft/meta"
)

// Limits on each batch that History reads, because a read blocks the event loop.
const (
	historyEntries = 256
	historyBytes   = 1 << 20
)

// History calls visit, oldest first, for the committed commands that are still in this node's log,
// including those that were rejected when applied. Every command that this node applied before the call is
// visited, unless it has been compacted away. Call History only after the node is ready (see Ready).
func (n *Node) History(ctx context.Context, visit func(meta.Request, meta.Command)) error {
	var next, end uint64
	for ctx.Err() == nil {
		var entries []*pb.Entry
		err := n.runOnLoop(func(c *Core) (err error) {
			if end == 0 {
				end = c.applied.Index + 1
			}
			if next = max(next, n.disk.FirstIndex()); next < end {
				entries, err = n.disk.Entries(next, min(next+historyEntries, end), historyBytes)
			}
			return err
		})
		if err != nil {
			return fmt.Errorf("read metadata log: %w", err)
		}
		if len(entries) == 0 {
			return nil
		}
		for _, e := range entries {
			next = e.GetIndex() + 1
			if e.GetType() != pb.EntryNormal || len(e.GetData()) == 0 {
				continue
			}
			req, cmd, err := meta.Decode(e.GetData())
			if err != nil {
				return fmt.Errorf("read metadata log at %d: %w", e.GetIndex(), err)
			}
			visit(req, cmd)
		}
	}
	return context.Cause(ctx)
}
