package model

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/chroniklog/chronik/raft"
	"github.com/chroniklog/chronik/storage/vfs"
	"github.com/chroniklog/chronik/test/servertest"
)

func fullDisk(r *run, rng *rand.Rand) {
	defer r.fillDisk(rng, shuffled(rng)[0])()
	r.wait(millis(rng, 500, 1500))
}

// fillDisk leaves less free space than a node reserves, or none.
func (r *run) fillDisk(rng *rand.Rand, id int32) (undo func()) {
	free := pick[int64](rng, 1, 32<<10, 16<<20)
	r.note("  disk of node %d has %d free bytes", id, free)
	disk := r.cluster.node(id).Disk()
	disk.SetCapacity(disk.Used() + free)
	return func() { disk.SetCapacity(0) }
}

// metadataDisk is the machine's disk as the metadata log of one node sees it.
type metadataDisk struct {
	*vfs.Fault
	free atomic.Int64 // in bytes; 0: what the machine has
}

func (d *metadataDisk) Free(dir string) (free, total int64, err error) {
	free, total, err = d.Fault.Free(dir)
	return cmp.Or(d.free.Load(), free), total, err
}

// failMetadataDisk degrades the metadata disks of one or two nodes, or breaks that of one.
func failMetadataDisk(r *run, rng *rand.Rand) {
	ids, d := shuffled(rng)[:pick(rng, 1, 1, 2)], millis(rng, 500, 2000)
	disks := r.cluster.metadataDisks
	switch first := disks[ids[0]-1]; rng.IntN(4) {
	case 0:
		r.note("  metadata disks of %v have no room for entries for %v", ids, d)
		for _, id := range ids {
			disks[id-1].free.Store(raft.DefaultMinFree * 3 / 2)
			defer disks[id-1].free.Store(0)
		}
	case 1:
		r.note("  metadata disks of %v hang for %v", ids, d)
		for _, id := range ids {
			defer disks[id-1].Add(vfs.Rule{Op: vfs.OpSync, Block: true}).Remove()
		}
	case 2:
		r.breakMetadataDisk(rng, ids[0], raft.ErrDiskFull, func() func() {
			first.free.Store(1)
			return func() { first.free.Store(0) }
		})
		return
	default:
		r.breakMetadataDisk(rng, ids[0], syscall.EIO, func() func() {
			return first.Add(vfs.Rule{Op: vfs.OpSync, Times: 1, Err: syscall.EIO}).Remove
		})
		return
	}
	r.changeMetadata(rng)
	r.wait(d)
}

// breakMetadataDisk restarts a node after a fault at which it stops with err. A node on a full
// disk stops only if it has to write, and after a failed sync it always does.
func (r *run) breakMetadataDisk(rng *rand.Rand, id int32, err error, inject func() (repair func())) {
	r.note("  metadata disk of node %d fails: %v", id, err)
	var stopped atomic.Bool
	done, repair := r.cluster.expectFailure(id, err, func() { stopped.Store(true) }), inject()
	defer done()
	defer repair()
	r.await(fmt.Sprintf("node %d stops", id), func() error {
		if r.changeMetadata(rng); !stopped.Load() && !errors.Is(err, raft.ErrDiskFull) {
			return errors.New("it still runs")
		}
		return nil
	})
	repair()
	r.crash(rng, id)
	r.cluster.start(id)
}

// changeMetadata makes the metadata log write, and hardly waits for the result.
func (r *run) changeMetadata(rng *rand.Rand) {
	ctx, cancel := context.WithTimeout(r.ctx, 200*time.Millisecond)
	defer cancel()
	body := toJSON(object{"configs": object{"segment.ms": fmt.Sprint(100 + rng.IntN(100))}})
	r.cluster.send(ctx, shuffled(rng)[0], "PATCH /v1/topics/"+input, body, jsonType)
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
		r.damagedDisks.Add(1)
		damage(r.cluster.node(victim))
		r.cluster.start(down...)
		r.awaitInSync()
	}
}

// staleLogs gives a node its logs of an earlier moment, or none, after an outage of all nodes.
// One of the others may have gone down long before, and any node may return late. The
// metadata log stays current: without that, a late node can take committed metadata with it.
func staleLogs(r *run, rng *rand.Rand) {
	r.awaitThreeVoters()
	defer r.withThreeCopies()()
	c, ids := r.cluster, shuffled(rng)
	victim, takeDown := ids[0], func(ids ...int32) { pick(rng, r.crash, r.crash, r.shutDown)(rng, ids...) }
	var restore func()
	switch rng.IntN(4) {
	case 0:
		restore = c.node(victim).RemoveLogs
	case 1:
		takeDown(victim)
		restore = c.node(victim).SaveDisk()
		c.start(victim)
		r.awaitInSync()
	default:
		restore = c.node(victim).SaveDisk()
	}

	running := shuffled(rng)
	if early := ids[1]; rng.IntN(4) > 0 {
		takeDown(early)
		running = slices.DeleteFunc(running, func(id int32) bool { return id == early })
		r.awaitTakeover(early)
	}
	r.wait(millis(rng, 200, 800))
	takeDown(running...)
	r.note("  node %d gets earlier logs", victim)
	r.damagedDisks.Add(1)
	restore()

	late := pick(rng, ids[0], ids[1], ids[2], ids[2], ids[2])
	c.start(slices.DeleteFunc(ids, func(id int32) bool { return id == late })...)
	r.wait(millis(rng, 1000, 3000))
	c.start(late)
	r.awaitInSync()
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
	r.damagedDisks.Add(1)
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
	done := c.expectFailure(id, raft.ErrCorrupt, detected)
	c.startNode(ctx, id)
	done()
	if ctx.Err() == nil || r.ctx.Err() != nil {
		return
	}
	r.note("  node %d rejects its directory and gets an empty one", id)
	if c.node(id).Running() {
		c.Crash(0, c.node(id))
	}
	r.damagedDisks.Add(1)
	c.node(id).RemoveDataDir()
	c.startNode(r.ctx, id)
}
