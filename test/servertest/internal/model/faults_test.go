package model

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/chroniklog/chronik/test/servertest"
)

// fault breaks the cluster while operations run. When it returns, all nodes run again,
// but the next fault may begin before they have caught up.
type fault func(r *run, rng *rand.Rand)

// faults stay within what the product promises to survive: in particular, only one disk
// is damaged, and only while all partitions have three in-sync replicas.
func faults() map[string]fault {
	return map[string]fault{
		"crash":        crashOne,
		"crash-all":    crashAll,
		"stop":         stopOne,
		"stop-all":     stopAll,
		"pause":        pauseNodes(1, 300, 1800),
		"pause-two":    pauseNodes(2, 500, 2500),
		"stutter":      stutter,
		"isolate":      isolate,
		"clock-jump":   clockJump,
		"full-disk":    fullDisk,
		"stale-disk":   staleDisk,
		"empty-disk":   damageDisk((*servertest.Node).RemoveDataDir),
		"missing-logs": damageDisk((*servertest.Node).RemoveLogs),
	}
}

// shuffled returns the ids of all nodes.
func shuffled(rng *rand.Rand) []int32 {
	ids := []int32{1, 2, 3}
	rng.Shuffle(len(ids), func(i, j int) { ids[i], ids[j] = ids[j], ids[i] })
	return ids
}

func (r *run) crash(rng *rand.Rand, ids ...int32) {
	r.note("  crash %v", ids)
	var nodes []*servertest.Node
	for _, id := range ids {
		nodes = append(nodes, r.cluster.node(id))
	}
	r.cluster.Crash(rng.Uint64(), nodes...)
}

// shutDown stops nodes one after the other.
func (r *run) shutDown(rng *rand.Rand, ids ...int32) {
	for _, id := range ids {
		r.note("  stop %d", id)
		r.cluster.Stop(r.cluster.node(id))
		r.wait(millis(rng, 0, 150))
	}
}

func crashOne(r *run, rng *rand.Rand) {
	id := shuffled(rng)[0]
	r.crash(rng, id)
	r.wait(millis(rng, 0, 700))
	r.cluster.start(id)
}

func crashAll(r *run, rng *rand.Rand) {
	r.crash(rng, 1, 2, 3)
	r.cluster.start(1, 2, 3)
}

func stopOne(r *run, rng *rand.Rand) {
	id := shuffled(rng)[0]
	r.shutDown(rng, id)
	r.wait(millis(rng, 0, 700))
	r.cluster.start(id)
}

// stopAll stops the nodes in any order. Any two of them must then serve all partitions.
func stopAll(r *run, rng *rand.Rand) {
	defer r.withThreeCopies()()
	r.shutDown(rng, shuffled(rng)...)
	ids := shuffled(rng)
	r.cluster.start(ids[:2]...)
	r.await("a majority serves all partitions", func() error { return r.cluster.ledBy(ids[:2]) })
	r.cluster.start(ids[2])
}

func pauseNodes(count, leastMillis, mostMillis int) fault {
	return func(r *run, rng *rand.Rand) {
		ids, d := shuffled(rng)[:count], millis(rng, leastMillis, mostMillis)
		r.note("  pause %v for %v", ids, d)
		for _, id := range ids {
			defer r.cluster.node(id).Pause()()
		}
		r.wait(d)
	}
}

// stutter pauses a majority again and again. Requests advance a few steps in between, so
// they time out at any step.
func stutter(r *run, rng *rand.Rand) {
	for range 5 {
		pauseNodes(2, 320, 450)(r, rng)
		r.wait(millis(rng, 2, 40))
	}
}

// isolate cuts a node off from the others. Clients still reach it.
func isolate(r *run, rng *rand.Rand) {
	id, d := shuffled(rng)[0], millis(rng, 300, 1800)
	r.note("  isolate %d for %v", id, d)
	r.cluster.network.CutOff(r.cluster.node(id))
	defer r.cluster.network.Mend()
	r.wait(d)
}

// clockJump lets every timer expire while a node is offline. Tombstones and markers
// expire some time after they were first compacted, so compaction gets time before and after.
func clockJump(r *run, rng *rand.Rand) {
	id := shuffled(rng)[0]
	pick(rng, r.crash, r.shutDown)(rng, id)
	r.wait(millis(rng, 800, 1400))
	d := pick(rng, 2*retention, 25*time.Hour, 8*24*time.Hour)
	r.note("  clock jumps by %v", d)
	r.clock.jump(d)
	r.wait(millis(rng, 300, 600))
	r.cluster.start(id)
}

// fullDisk leaves less free space than a node reserves, or none.
func fullDisk(r *run, rng *rand.Rand) {
	id, free := shuffled(rng)[0], pick[int64](rng, 1, 32<<10, 16<<20)
	r.note("  disk of node %d has %d free bytes", id, free)
	disk := r.cluster.node(id).Disk()
	disk.SetCapacity(disk.Used() + free)
	defer disk.SetCapacity(0)
	r.wait(millis(rng, 500, 1500))
}

// withThreeCopies waits until all partitions have three in-sync replicas, and keeps
// reassignments out until release is called.
func (r *run) withThreeCopies() (release func()) {
	r.redundancy.Lock()
	if !r.eventually("all replicas are in sync", r.cluster.inSync) {
		r.redundancy.Unlock()
		r.t.FailNow()
	}
	return r.redundancy.Unlock
}

// awaitThreeVoters waits until a node that lost its disk votes again. Its partitions can be in
// sync while it is still a learner, and a second lost disk would then take the majority.
func (r *run) awaitThreeVoters() {
	r.await("all nodes are voters", func() error {
		for id := int32(1); id <= 3; id++ {
			if s := r.cluster.node(id).Node().MetadataStatus(); len(s.Voters) != 3 || len(s.Learners) > 0 || s.Changing {
				return fmt.Errorf("node %d has voters %v and learners %v", id, s.Voters, s.Learners)
			}
		}
		return nil
	})
}

// outage takes the victim down, alone or with the others, and returns the nodes that are down.
func (r *run) outage(rng *rand.Rand, victim int32) []int32 {
	ids := shuffled(rng)
	switch rng.IntN(5) {
	case 0:
		ids = []int32{victim}
		r.crash(rng, victim)
	case 1, 2:
		r.crash(rng, ids...)
	default:
		r.shutDown(rng, ids...)
	}
	return ids
}

func damageDisk(damage func(*servertest.Node)) fault {
	return func(r *run, rng *rand.Rand) {
		r.awaitThreeVoters()
		defer r.withThreeCopies()()
		victim := shuffled(rng)[0]
		down := r.outage(rng, victim)
		r.note("  damage the disk of node %d", victim)
		damage(r.cluster.node(victim))
		r.cluster.start(down...)
		r.awaitInSync()
	}
}

// staleDisk gives a node its whole data directory of an earlier moment.
func staleDisk(r *run, rng *rand.Rand) {
	r.awaitThreeVoters()
	defer r.withThreeCopies()()
	c, ids := r.cluster, shuffled(rng)
	victim, others := ids[0], ids[1:]
	r.crash(rng, victim)
	restore := c.node(victim).SaveDataDir()
	c.start(victim)
	r.awaitInSync()
	r.wait(millis(rng, 300, 800))

	first, second := c.node(others[0]).Node(), c.node(others[1]).Node()
	down := r.outage(rng, victim)
	r.note("  node %d gets its earlier data directory", victim)
	restore()

	// Raft loses committed entries if a voter that forgot them forms a majority with one
	// that never had them. Unless the other two agree, they elect a controller first.
	var wg sync.WaitGroup
	if len(down) > 1 {
		if a, b := first.MetadataStatus(), second.MetadataStatus(); a.Term != b.Term || a.LastIndex != b.LastIndex {
			c.start(others...)
		} else {
			r.note("  start %v", others)
			for _, id := range others {
				wg.Go(func() { c.startNode(r.ctx, id) })
			}
		}
	}
	r.startStale(victim)
	wg.Wait()
	r.awaitInSync()
}

// startStale starts a node with a stale data directory. If the node detects that, it stops
// and asks for an empty directory, which it then gets.
func (r *run) startStale(id int32) {
	c := r.cluster
	ctx, detected := context.WithCancel(r.ctx)
	defer detected()
	r.note("  start [%d]", id)
	c.expectStale(id, detected)
	c.startNode(ctx, id)
	c.expectStale(id, nil)
	if ctx.Err() == nil || r.ctx.Err() != nil {
		return
	}
	r.note("  node %d rejects its directory and gets an empty one", id)
	if c.node(id).Running() {
		c.Crash(0, c.node(id))
	}
	c.node(id).RemoveDataDir()
	c.startNode(r.ctx, id)
}
