package cluster

import (
	"context"
	"fmt"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/raft/wire"
	"github.com/chroniklog/chronik/server/peer"
)

// methodClock reads a node's clocks. Older releases reject it.
const methodClock peer.Method = 3

// ReadClock returns the result of Options.Clock on another node.
func (c *Cluster) ReadClock(ctx context.Context, node int32) ([]byte, error) {
	return c.callerOf(callKey{node: node, class: wire.ClassHeartbeat, member: true}).Call(ctx, methodClock, nil)
}

// memberAddress is a node's address in the metadata group, which is current before the node has registered.
func (c *Cluster) memberAddress(node int32) (addr string, err error) {
	c.o.Metadata.View(func(img *meta.Image) {
		for _, m := range img.Members() {
			if m.Node == node {
				addr = m.Addr
			}
		}
	})
	if addr == "" {
		return "", fmt.Errorf("%w: %d", ErrUnknownNode, node)
	}
	return addr, nil
}
