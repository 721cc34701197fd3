package sim

import (
	"maps"
	"time"

	"github.com/chroniklog/chronik/storage/plog"
	"github.com/chroniklog/chronik/storage/record"
	"github.com/chroniklog/chronik/storage/vfs"
)

// armDisk lets a node crash at one of its next writes, or shortly after it next
// changes a file of some kind. Most writes go to the journal, so counting all of
// them would rarely hit the steps that involve other files.
func (w *world) armDisk(n *node) {
	n.arm(w.drawTrigger())
}

func (w *world) drawTrigger() string {
	return pick(w, "", ".seg", ".seg", ".seg", ".seg", ".idx", ".state", "checkpoint")
}

func (n *node) arm(trigger string) {
	if !n.up {
		return
	}
	changes := 4
	if trigger == "" {
		changes = 30
	}
	n.disk.armed, n.disk.trigger, n.disk.left = true, trigger, n.w.rng.IntN(changes)
}

// crashRepeatedly lets several processes of a node crash in a row, so that each
// crash meets what the previous one has left on the disk.
func (w *world) crashRepeatedly(n *node) {
	n.crashesLeft, n.crashTrigger = 2+w.rng.IntN(w.profile.crashSeries), w.drawTrigger()
	n.arm(n.crashTrigger)
}

// crashIfDead ends the process if its disk did.
func (n *node) crashIfDead() {
	if n.up && n.disk.dead {
		n.w.crash(n)
	}
}

// crash ends the process. With power, the machine also loses some or all of what
// is not synced, including what earlier processes wrote.
func (n *node) crash(power bool) {
	if !n.up {
		return
	}
	w := n.w
	w.note("crash", n.id, b64(power))
	w.report.Crashes++
	n.disk.dead = true
	n.remember()
	switch {
	case power:
		n.mem = n.afterPowerLoss(0.25)
	case w.chance(0.7): // the kernel writes everything back before the next start
		n.mem = n.mem.CrashKeepingAll()
	}
	if w.o.Mutation.ForgetVotes {
		n.log.ForgetVote()
	}
	old := n.process
	n.life++
	n.up, n.paused, n.held, n.crashedAt = false, false, nil, w.now
	n.process = process{}
	for _, l := range old.links {
		if l != nil {
			l.hangUp()
		}
	}
	w.nodeGone(n)
	if old.store != nil {
		old.store.Abort()
	}
	n.refuse()
	if n.crashesLeft > 0 {
		n.crashesLeft--
		n.startAfter(between(w.rng, 10*time.Millisecond, 200*time.Millisecond))
	}
}

// syncedRecords are the last records that a log reported as synced.
type syncedRecords struct {
	partition int32
	digests   map[int64]string
}

// checkedRecords is how many offsets at the end of each log a recovery is checked for.
const checkedRecords = 64

// remember notes what a process that ends has on the disk.
func (n *node) remember() {
	if n.core == nil { // it crashed during recovery
		return
	}
	n.synced, n.durable = map[int32]int64{}, n.lastSynced()
	for p := range int32(n.w.o.Partitions) {
		n.synced[p] = n.syncedTo(p)
	}
}

func (n *node) lastSynced() (list []syncedRecords) {
	for p := range int32(n.w.o.Partitions) {
		log, ok := n.store.Log(n.w.logID(p))
		if !ok {
			continue
		}
		// The read fails if the process crashed while it deleted the log or wrote an index.
		end := log.FlushedOffset()
		if digests, err := readDigests(log, end-checkedRecords, end); err == nil && len(digests) > 0 {
			list = append(list, syncedRecords{p, digests})
		}
	}
	return list
}

// trialsPerRestart limits the power losses that endCycle tries.
const trialsPerRestart = 2

// endCycle syncs a commit cycle. For the first cycles after a restart that sync
// several files, it also recovers a copy of the disk that lost power between two of
// the syncs. Random crashes rarely hit that moment.
func (n *node) endCycle() {
	if n.life == 1 || n.trials == trialsPerRestart {
		n.store.EndCycle()
		return
	}
	var image *vfs.Mem
	syncs := 0
	n.disk.beforeSync = func() {
		if syncs++; syncs > 1 && n.w.rng.IntN(syncs-1) == 0 {
			image = n.afterPowerLoss(0.8)
		}
	}
	before := make([]int64, n.w.o.Partitions)
	for p := range before {
		before[p] = n.syncedTo(int32(p))
	}
	n.store.EndCycle()
	n.disk.beforeSync = nil
	if image == nil || n.disk.dead {
		return
	}
	n.trials++
	n.w.note("try a power loss", n.id)
	synced := n.lastSynced()
	for _, s := range synced {
		maps.DeleteFunc(s.digests, func(o int64, _ string) bool { return o >= before[s.partition] })
	}
	image.SetCapacity(0)
	store, err := n.openStore(&disk{FS: image})
	if err != nil {
		n.w.fail("%v would not start after a power loss: %w", n, err)
		return
	}
	n.checkRecovery(store, synced)
	store.Abort()
}

// afterPowerLoss is a copy of the disk without some or all of its unsynced writes.
// losesAll is the probability of the latter.
func (n *node) afterPowerLoss(losesAll float64) *vfs.Mem {
	if n.w.chance(losesAll) {
		return n.mem.CrashLosingAll()
	}
	return n.mem.Crash(n.w.rng.Uint64())
}

// checkRecovery checks that a restart has kept what was synced. The checks of the
// cluster would miss most such losses, because other replicas repair them.
func (n *node) checkRecovery(store *plog.Store, synced []syncedRecords) {
	for _, was := range synced {
		p, offsets := was.partition, sortedOffsets(was.digests)
		if len(offsets) == 0 {
			continue
		}
		log, ok := store.Log(n.w.logID(p))
		if !ok {
			n.w.fail("%v lost the log of partition %d in a crash", n, p)
			return
		}
		is, err := readDigests(log, offsets[0], offsets[len(offsets)-1]+1)
		if err != nil {
			n.w.fail("%v: partition %d after a crash: %w", n, p, err)
		}
		for _, o := range offsets {
			compacted := n.w.policies[p] == compacts && is[o] == "" && o < log.EndOffset()
			if o >= log.StartOffset() && is[o] != was.digests[o] && !compacted {
				n.w.fail("%v had synced %q at offset %d of partition %d, and has %q after a crash", n, was.digests[o], o, p, is[o])
			}
		}
	}
}

// readDigests returns the digests of the records that a log has from one offset up to another.
func readDigests(log *plog.Log, from, to int64) (map[int64]string, error) {
	from = max(from, log.StartOffset())
	batches, err := readAll(log, from)
	if err != nil {
		return nil, err
	}
	digests := map[int64]string{}
	return digests, eachRecord(batches, func(rec *record.Record, control bool) {
		if rec.Offset >= from && rec.Offset < to {
			digests[rec.Offset] = digest(rec, control)
		}
	})
}

// syncedTo is the end of what the node has on the disk of a partition.
func (n *node) syncedTo(p int32) int64 {
	if n.store != nil {
		if log, ok := n.store.Log(n.w.logID(p)); ok {
			return log.FlushedOffset()
		}
		return 0
	}
	return n.synced[p]
}
