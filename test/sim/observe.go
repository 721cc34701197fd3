package sim

import (
	"bytes"
	"errors"
	"time"

	"github.com/chroniklog/chronik/server/replica"
	"github.com/chroniklog/chronik/storage/plog"
)

// Observer lets a package under server/internal run its own code against the cluster.
type Observer interface {
	// Observe is called about three times a second with each leader. An error is a violation.
	Observe(Leader) error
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
