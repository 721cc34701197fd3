package replica

import (
	"slices"

	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/record"
)

// traced lists a leader's appends with sampled traces that followers may not have yet, in offset order.
// The replica's lock guards it. It stays empty while nothing is sampled.
type traced struct {
	epoch int32
	list  []partition.Traced
}

// noteTrace remembers the trace context of the append at offset, if it has one, to send it to followers. It
// forgets the contexts of committed appends, and keeps at most the newest partition.MaxTraced.
func (r *Replica) noteTrace(offset int64, c *partition.TraceContext) {
	if c == nil {
		return
	}
	t, hw := &r.traced, r.st.HighWatermark()
	if epoch := r.st.LeaderEpoch(); t.epoch != epoch {
		t.epoch, t.list = epoch, nil
	}
	drop := 0
	for drop < len(t.list) && (t.list[drop].Offset < hw || len(t.list)-drop >= partition.MaxTraced) {
		drop++
	}
	t.list = append(slices.Delete(t.list, 0, drop), partition.Traced{Offset: offset, Context: *c})
}

// tracedFrom returns the appends with sampled traces at or after offset, or nil if they are from another epoch.
func (r *Replica) tracedFrom(epoch int32, offset int64) []partition.Traced {
	t := &r.traced
	if len(t.list) == 0 || t.epoch != epoch {
		return nil
	}
	i := 0
	for i < len(t.list) && t.list[i].Offset < offset {
		i++
	}
	return slices.Clone(t.list[i:])
}

// tracedIn returns the prefix of list whose offsets are below the end of batches.
func tracedIn(list []partition.Traced, batches []byte) []partition.Traced {
	if len(list) == 0 {
		return nil
	}
	end := int64(0)
	for rest := batches; len(rest) > 0; {
		batch, more, err := record.Split(rest)
		if err != nil {
			break
		}
		if h, err := record.ParseHeader(batch); err == nil {
			end = h.NextOffset()
		}
		rest = more
	}
	for i := range list {
		if list[i].Offset >= end {
			return list[:i]
		}
	}
	return list
}

// Synced returns a Pending that is done when the record at offset is synced on this node. Wait returns an
// error if that will never happen, and otherwise an empty result.
func (r *Replica) Synced(offset int64) *Pending {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.down != nil {
		return &Pending{err: r.down, done: closedChan}
	}
	for _, g := range r.gates.q[r.gates.synced:] {
		if g.end > offset {
			return &Pending{gate: g, appended: true, done: g.flushedCh()}
		}
	}
	return &Pending{done: closedChan}
}
