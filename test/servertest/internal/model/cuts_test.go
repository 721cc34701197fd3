package model

import (
	"context"
	"math/rand/v2"
	"slices"
	"time"
)

// takeoverTimeout ends a wait for a failover that is likely, but not promised.
const takeoverTimeout = 3 * time.Second

// isolate cuts a node off from the others. Clients still reach it.
func isolate(r *run, rng *rand.Rand) {
	id := shuffled(rng)[0]
	r.cut(rng, id, func() {
		r.note("  isolate %d", id)
		r.cluster.network.CutOff(r.cluster.node(id))
	})
}

// cutOneWay keeps a node from connecting to one or both others, or them from connecting to it.
// Connections that the other side opens work in both directions.
func cutOneWay(r *run, rng *rand.Rand) {
	ids, outbound := shuffled(rng)[:2+rng.IntN(2)], rng.IntN(2) == 0
	r.cut(rng, ids[0], func() {
		for _, other := range ids[1:] {
			from, to := ids[0], other
			if !outbound {
				from, to = to, from
			}
			r.note("  node %d can't connect to node %d", from, to)
			r.cluster.network.CutOneWay(r.cluster.node(from), r.cluster.node(to))
		}
	})
}

// cut breaks the network around a node, briefly or until the others have taken over. The node's
// disk may be slow at the same time, so that it finishes old work after it was replaced. The
// network is not restored while a stream lags: that would hide one that hangs.
func (r *run) cut(rng *rand.Rand, id int32, breakNetwork func()) {
	resume := func() {}
	if rng.IntN(2) == 0 {
		r.note("  syncs of node %d stall", id)
		resume = r.cluster.node(id).StallSyncs()
		defer resume()
		r.wait(millis(rng, 20, 300))
	}
	breakNetwork()
	defer r.cluster.network.Mend()
	if rng.IntN(4) > 0 {
		r.awaitTakeover(id)
	}
	r.wait(millis(rng, 300, 1200))
	resume()
	r.wait(millis(rng, 0, 300))
	if rng.IntN(3) > 0 { // the node catches up from logs that are more compacted than its own
		r.compact(id%3+1, (id+1)%3+1)
	}
	r.readers.awaitStreams(r.ctx)
	r.note("  the network is restored")
}

// awaitTakeover waits until another node shows that id is no in-sync replica of feed any more,
// or until takeoverTimeout.
func (r *run) awaitTakeover(id int32) {
	ctx, cancel := context.WithTimeout(r.ctx, takeoverTimeout)
	defer cancel()
	for sleep(ctx, 50*time.Millisecond) {
		var list struct{ Partitions []partitionState }
		err := r.cluster.send(ctx, id%3+1, "GET /v1/topics/"+feed+"/partitions", "").decode(&list)
		if err == nil && !slices.ContainsFunc(list.Partitions, func(s partitionState) bool { return slices.Contains(s.ISR, id) }) {
			return
		}
	}
}
