package model

import (
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/chroniklog/chronik/storage/vfs"
	"github.com/chroniklog/chronik/test/servertest"
)

// fault breaks the cluster while operations run. When it returns, all nodes run again,
// but the next fault may begin before they have caught up.
type fault func(r *run, rng *rand.Rand)

// faults stay within what the product promises to survive: in particular, only one disk
// is damaged, and only after all partitions had three in-sync replicas.
func faults() map[string]fault {
	return map[string]fault{
		"crash":         crashOne,
		"crash-all":     crashAll,
		"crash-twice":   crashTwice,
		"lose-two":      loseTwo,
		"stop":          stopOne,
		"stop-all":      stopAll,
		"pause":         pauseNodes(1, 300, 1800),
		"pause-two":     pauseNodes(2, 500, 2500),
		"stutter":       stutter,
		"isolate":       isolate,
		"replaced":      replaceLeader,
		"one-way":       cutOneWay,
		"slow-move":     slowMove,
		"clock-jump":    clockJump,
		"full-disk":     fullDisk,
		"metadata-disk": failMetadataDisk,
		"controller":    hangController,
		"stale-logs":    staleLogs,
		"stale-disk":    staleDisk,
		"empty-disk":    damageDisk((*servertest.Node).RemoveDataDir),
		"missing-logs":  damageDisk((*servertest.Node).RemoveLogs),

		rollingRestartFault: rollingRestart,
		lateCrashFault:      lateCrash,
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
	r.cluster.Crash(rng.Uint64(), r.cluster.nodes(ids)...)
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

// crashTwice crashes the same nodes again soon after their recovery. Before each crash,
// syncs may stall, so that there are unsynced writes to keep, lose or tear.
func crashTwice(r *run, rng *rand.Rand) {
	ids := shuffled(rng)[:1+rng.IntN(3)]
	nodes := r.cluster.nodes(ids)
	for range 2 {
		for _, n := range nodes {
			if rng.IntN(3) > 0 {
				defer n.StallSyncs()()
			}
		}
		r.wait(millis(rng, 10, 200))
		seed, unsynced := rng.Uint64(), pick(rng, "kept", "lost", "torn")
		r.note("  crash %v; unsynced writes are %s", ids, unsynced)
		r.cluster.CrashLeaving(func(i int, disk *vfs.Mem) *vfs.Mem { return afterCrash(disk, unsynced, seed+uint64(i)) }, nodes...)
		r.cluster.start(ids...)
		r.wait(millis(rng, 0, 400))
	}
}

// afterCrash returns a disk whose unsynced writes are "kept", "lost" or "torn".
func afterCrash(disk *vfs.Mem, unsynced string, seed uint64) *vfs.Mem {
	switch unsynced {
	case "kept":
		return disk
	case "lost":
		return disk.CrashLosingAll()
	}
	return disk.Crash(seed)
}

// loseTwo keeps two nodes from storing records, one after the other. A node with a full disk
// still votes, so the third can become the only in-sync replica.
func loseTwo(r *run, rng *rand.Rand) {
	var down []int32
	for _, id := range shuffled(rng)[:2] {
		if rng.IntN(2) == 0 {
			defer r.fillDisk(rng, id)()
		} else {
			pick(rng, r.crash, r.shutDown)(rng, id)
			down = append(down, id)
		}
		r.wait(millis(rng, 500, 1500))
	}
	r.cluster.start(down...)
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
		r.paused.Add(int32(count))
		defer r.paused.Add(-int32(count))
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

// clockJump lets every timer expire while a node is offline. Tombstones and markers
// expire some time after they were first compacted, so compaction gets time before and after.
func clockJump(r *run, rng *rand.Rand) {
	id := shuffled(rng)[0]
	pick(rng, r.crash, r.shutDown)(rng, id)
	r.wait(millis(rng, 800, 1400))
	r.exceedRetention(rng)
	r.cluster.start(id)
}

func (r *run) exceedRetention(rng *rand.Rand) {
	d := pick(rng, 2*retention, 25*time.Hour, 8*24*time.Hour)
	r.note("  clock jumps by %v", d)
	r.clock.jump(d)
	r.wait(millis(rng, 300, 600))
}

// slowMove copies the table to a node with such a low throttle that the copy outlasts
// delete.retention.ms. Meanwhile all nodes compact, also those that otherwise never do.
func slowMove(r *run, rng *rand.Rand) {
	defer r.withThreeCopies()()
	w, replicas, throttle := r.newWorker("slow-move", 0), shuffled(rng), pick(rng, 8<<10, 16<<10, 64<<10)
	partitions := []partitionID{{table, 0}, {table, 1}}
	r.note("  reassign %v to %v, then to %v at %d bytes/s", partitions, replicas[:2], replicas, throttle)
	w.reassign(partitions, replicas[:2])
	r.wait(millis(rng, 200, 400)) // for the third node to delete its logs
	r.await("the table's leaders are elected", func() error { return r.cluster.elect(table) })
	for _, p := range partitions {
		r.await(fmt.Sprintf("%v is being moved", p), func() error { return r.cluster.assign(p, replicas, throttle) })
	}
	r.wait(millis(rng, 100, 800))
	r.compact(1, 2, 3)
	pick(rng, r.exceedRetention, r.shortenRetention, r.shortenRetention)(rng)
	r.compact(1, 2, 3)
	w.reassign(partitions, replicas)
}

// shortenRetention lets the table's tombstones expire while no other timer does.
func (r *run) shortenRetention(rng *rand.Rand) {
	set := func(d time.Duration) {
		r.note("  delete.retention.ms is %v", d)
		body := toJSON(object{"configs": object{"delete.retention.ms": fmt.Sprint(d.Milliseconds())}})
		r.await("the table is changed", func() error { return r.cluster.send(r.ctx, 1, "PATCH /v1/topics/"+table, body, jsonType).err() })
	}
	r.retentionChanges.Add(1)
	set(millis(rng, 1, 100))
	r.wait(millis(rng, 200, 400))
	r.compact(1, 2, 3)
	set(retention)
	r.retentionChanges.Add(1)
}

// compact runs one pass of retention and compaction on running nodes.
func (r *run) compact(ids ...int32) {
	for _, id := range ids {
		if err := r.cluster.node(id).Node().Maintain(r.ctx); err != nil {
			r.note("  maintenance of node %d ended early: %v", id, err)
		}
	}
}

// withThreeCopies waits until all partitions have three in-sync replicas, and keeps
// reassignments out until release is called.
func (r *run) withThreeCopies() (release func()) {
	r.redundancy.Lock()
	if !r.eventually("all partitions have three replicas", r.undoResizes) || !r.eventually("all replicas are in sync", r.cluster.complete) ||
		!r.eventually("the restored topics are in sync", r.copiesInSync) {
		r.redundancy.Unlock()
		r.t.FailNow()
	}
	return r.redundancy.Unlock
}
