package route

import (
	"context"

	"github.com/chroniklog/chronik/server/shard"
)

// Visit calls visit with the shard of each partition that a listing names. It fails if this node does not lead one of
// them, so that the sender starts over instead of missing that partition. Without partitions, it visits what the node leads.
func Visit[S shard.State](ctx context.Context, shards *shard.Set[S], topic Topic, partitions []int32, visit func(S) error) error {
	if len(partitions) == 0 {
		return shards.Each(ctx, topic.Partitions(), visit)
	}
	for _, p := range partitions {
		state, err := shards.Get(ctx, p)
		if err == nil {
			err = visit(state)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// ListAll returns a node's listing, which covers every partition that the request names. complete is false if the node
// has release 0.5.0 or older, which silently omits the partitions that it does not lead. The listing is then repeated
// between two calls of leadsAll, which must fail unless the node leads those partitions. Only a partition that leaves
// and returns between those calls can still be missed.
func ListAll[T any](list func() (items []T, complete bool, err error), leadsAll func() error) ([]T, error) {
	items, complete, err := list()
	if err != nil || complete {
		return items, err
	}
	if err := leadsAll(); err != nil {
		return nil, err
	}
	items, _, err = list()
	if err != nil {
		return nil, err
	}
	return items, leadsAll()
}
