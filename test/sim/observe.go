package sim

import (
	"bytes"
	"errors"
	"slices"
	"time"

	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/replica"
	"github.com/chroniklog/chronik/storage/plog"
)

// Observer lets a package under server/internal run its own code against the cluster.
type Observer interface {
	// Observe is called about three times a second with each leader. An error is a violation.
	Observe(Leader) error
}

// Tierer is an Observer that keeps the remote ranges of tiered storage, in place of the metadata.
type Tierer interface {
	Observer
	// LoadRemote gives a replica its partition's range before each new role, and returns the end of that range.
	LoadRemote(*replica.Replica) (end int64)
}

func (w *world) tiered() bool {
	_, ok := w.o.Observer.(Tierer)
	return ok
}

// apply gives a replica its role. A new leader that lacks tiered records restarts its log after them. That
// runs at once, because other background work waits until the log is committed.
func (n *node) apply(p *part, l partition.Leadership) {
	if !n.w.tiered() {
		p.replica.Apply(l)
		return
	}
	end, queued := n.w.o.Observer.(Tierer).LoadRemote(p.replica), len(n.background)
	p.replica.Apply(l)
	if l.Leader != n.id || p.replica.Role() == partition.RoleLeader || len(n.background) == queued {
		return
	}
	n.w.note("resume after tiered records", n.id, int64(p.number), end)
	n.w.report.TieredRestarts++
	h, restart := &n.w.hist.parts[p.number], n.background[queued]
	if h.accepted == 0 {
		n.w.fail("%v lacks tiered records of partition %d after a clean election", n, p.number)
	}
	h.trimmed, h.doubtful = max(h.trimmed, end), max(h.doubtful, end)
	n.background = slices.Delete(n.background, queued, queued+1)
	restart.take()
}

// Leader is a replica that believes it leads. It may have been deposed.
type Leader struct {
	ID        plog.ID
	Replica   *replica.Replica
	Log       *plog.Log
	Compacted bool
	Now       time.Duration // virtual time

	node *node
}

func (n *node) observe() {
	for _, p := range n.parts {
		if p.replica == nil || p.replica.TailKnown() != nil {
			continue
		}
		err := n.w.o.Observer.Observe(Leader{n.w.logID(p.number), p.replica, p.log, n.w.policies[p.number] == compacts, n.w.now, n})
		if err != nil && !n.disk.dead {
			n.w.fail("partition %d on %v: %w", p.number, n, err)
		}
	}
}

// Deposed reports whether a replica has led in a later epoch.
func (l Leader) Deposed() bool { return !l.node.w.hist.newest(l.node, l.ID.Partition) }

// CheckCopy checks that batches can replace the offsets [start, end) of the log. A copy of a compacted
// log may have more or fewer superseded records. A violation names it as node 0.
func (l Leader) CheckCopy(start, end int64, batches []byte) error {
	w, p := l.node.w, l.ID.Partition
	rest, restErr := readAll(l.Log, end)
	own, ownErr := w.read(p, l.Log, start)
	if err := errors.Join(restErr, ownErr); err != nil {
		return err
	}
	copied, err := w.decode(p, append(batches, rest...), start, own.end)
	if err == nil && l.Compacted {
		w.compareKeys(p, l.node.id, &own, 0, &copied)
	} else if err == nil && !bytes.Equal(own.batches, copied.batches) {
		err = errors.New("its copy differs")
	}
	return err
}
