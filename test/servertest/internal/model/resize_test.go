package model

import "time"

// maxFalseRejections are tolerated after a move: a node shows new metadata before its replica has it.
const maxFalseRejections = 20

// resizes gives the worker's partition one, two or three replicas, and writes to it in between.
// The topic does not set min.insync.replicas, so each partition has the default of its own size.
func resizes(w *worker) {
	p, count := partitionID{resized, int32(w.index)}, &w.replicaCounts[w.index]
	moves := w.plan.random("moves of " + w.name) // their order does not depend on timing
	due, rejections := time.Now(), 0
	for w.next(50) {
		if n := count.Load(); n < 0 && w.cluster.settled(p, int(-n)) {
			count.CompareAndSwap(n, -n)
			due = time.Now().Add(millis(moves, 500, 2500))
		}
		before, damaged := count.Load(), w.damagedDisks.Load()
		wr, res := w.appendTo(p)
		if before >= 3 && res.ok() {
			w.checkCopies(wr, res, damaged)
		}
		// A sole replica is in sync whenever it leads.
		if before != 1 || count.Load() != 1 {
			rejections = 0
		} else if res.problem.Code == "not_enough_replicas" {
			rejections++
		}
		if rejections > maxFalseRejections {
			w.violate("false response: %v has one replica and needs no more, but %v", p, res.err())
		}
		if res.ok() && count.Load() > 0 && time.Now().After(due) && w.redundancy.TryLock() {
			w.resize(p, shuffled(moves)[:pick(moves, 1, 1, 2, 3, 3, 3)])
			w.redundancy.Unlock()
		}
	}
}

// resize begins a move. It retries, so that no request with an unknown outcome is the last one.
func (w *worker) resize(p partitionID, replicas []int32) {
	w.note("  resize %v to %v", p, replicas)
	w.replicaCounts[p.partition].Store(-int32(len(replicas)))
	for w.cluster.assign(p, replicas, 0) != nil && w.next(100) {
	}
}

// undoResizes begins to give all partitions three replicas again. The caller holds redundancy.
func (r *run) undoResizes() error {
	for i := range r.replicaCounts {
		if count := &r.replicaCounts[i]; count.Load() != 3 {
			count.Store(-3)
			if err := r.cluster.assign(partitionID{resized, int32(i)}, preferring(int32(i+1)), 0); err != nil {
				return err
			}
		}
	}
	return nil
}

// settled reports whether all nodes show the partition with so many replicas.
func (c *client) settled(p partitionID, replicas int) bool {
	for node := int32(1); node <= 3; node++ {
		var s partitionState
		if c.get(node, p.path(), &s) != nil || !s.settled(replicas) {
			return false
		}
	}
	return true
}

// checkCopies requires two disks to have synced a record that a partition with three replicas
// has just acknowledged. The metadata can lag, so it only tells when the disks are worth a search.
func (w *worker) checkCopies(wr *write, res *response, damagedBefore int32) {
	var s partitionState
	e := wr.effects[0]
	if w.cluster.get(res.node, e.path(), &s) != nil || len(s.Replicas) < 3 || len(s.Target) > 0 || len(s.ISR) > 1 && !w.chance(0.03) {
		return
	}
	var holders []int
	for i, n := range w.cluster.Nodes {
		found, err := n.HasSynced([]byte(e.value + " "))
		if err != nil {
			w.violate("the disk of node %d can't be searched: %v", i+1, err)
		}
		if found {
			holders = append(holders, i+1)
		}
	}
	if len(holders) < 2 && w.damagedDisks.Load() == damagedBefore {
		w.violate("too few copies: only nodes %v have synced the acknowledged %v; the partition is %+v", holders, e, s)
	}
}
