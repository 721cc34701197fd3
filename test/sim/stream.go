package sim

import (
	"errors"

	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/replica"
	"github.com/chroniklog/chronik/storage/record"
)

// stream is a live reader of one replica. Like the streams of the HTTP API, it
// reads only when its subscription signals a change.
type stream struct {
	signal chan struct{}
	// What it saw at the last signal.
	leads bool
	hw    int64
}

func newStream(r *replica.Replica) *stream {
	s := &stream{signal: make(chan struct{}, 1)}
	r.Subscribe(s.signal) // for the life of the replica
	return s
}

// pollStreams runs after every event. A leader's stream must be signaled in the
// same event in which records are committed or the leadership ends, because no
// later signal may follow.
func (n *node) pollStreams() {
	for _, p := range n.parts {
		s := p.stream
		if s == nil {
			continue
		}
		select {
		case <-s.signal:
			s.leads, s.hw = p.replica.Role() == partition.RoleLeader, p.replica.Offsets().HighWatermark
			if s.leads {
				n.readStream(p, s.hw)
			}
		default:
			if !s.leads {
				continue
			}
			// Retention raises a restarted leader's stale high watermark to the local start. That is not a commit:
			// as without retention, the signal comes when the followers confirm the log.
			_, localStart := p.replica.Remote()
			if o := p.replica.Offsets(); o.HighWatermark > max(s.hw, localStart) || p.replica.Role() != partition.RoleLeader {
				n.w.fail("a stream of partition %d on %v stalls at offset %d: it was not told of %+v", p.number, n, s.hw, o)
			}
		}
	}
}

// readStream adds the records that were just committed to the history, before
// compaction can remove them.
func (n *node) readStream(p *part, hw int64) {
	c := &n.w.hist.parts[p.number].committed
	for c.end < hw {
		batches, offs, err := p.replica.Read(c.end, 1<<20, partition.ReadUncommitted)
		if errors.Is(err, partition.ErrOffsetTrimmed) {
			c.end, c.incomplete = offs.LogStart, true
			continue
		}
		if err != nil {
			return
		}
		from := c.end
		next := n.w.saw(n.id, p.number, offs.LeaderEpoch, from, batches)
		if next == from {
			n.w.fail("a stream of partition %d on %v gets nothing at offset %d: %+v", p.number, n, from, offs)
			return
		}
		_ = eachRecord(batches, func(rec *record.Record, control bool) { // saw has reported any error
			if rec.Offset >= from {
				n.w.commit(c, rec, control)
			}
		})
		c.end, c.incomplete = next, c.incomplete || c.end != next
	}
}
