package cluster

import (
	"context"
	"time"

	"github.com/chroniklog/chronik/raft/wire"
	"github.com/chroniklog/chronik/server/peer"
	"github.com/chroniklog/chronik/server/replication"
	"github.com/chroniklog/chronik/storage/plog"
)

// dialTimeout bounds a connection's making, handshake included.
const dialTimeout = 2 * time.Second

// fetcher copies what one node leads, until stop.
type fetcher struct {
	*replication.Fetcher
	stop context.CancelFunc
}

// Follow copies a partition from its leader from now on; a partition that was
// copied from another leader is not any more.
func (c *Cluster) Follow(id plog.ID, leader int32, f replication.Followed) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.ctx.Err() != nil {
		return
	}
	c.unfollow(id)
	from := c.fetchers[leader]
	if from == nil {
		ctx, stop := context.WithCancel(c.ctx)
		from = &fetcher{replication.NewFetcher(leader, c.dialReplication, c.o.Epoch, c.o.Logger), stop}
		c.fetchers[leader] = from
		c.wg.Go(func() { from.Run(ctx) })
	}
	c.leaders[id] = leader
	from.Add(id, f)
}

func (c *Cluster) dialReplication(ctx context.Context, leader int32) (peer.Conn, error) {
	return c.dial(ctx, callKey{node: leader, class: wire.ClassReplication})
}

// Unfollow stops copying a partition.
func (c *Cluster) Unfollow(id plog.ID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.unfollow(id)
}

func (c *Cluster) unfollow(id plog.ID) {
	if leader, ok := c.leaders[id]; ok {
		delete(c.leaders, id)
		c.fetchers[leader].Remove(id)
	}
}
