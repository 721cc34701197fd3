package queue

import (
	"errors"
	"time"

	"github.com/chroniklog/chronik/server/queue/internal/delivery"
	"github.com/chroniklog/chronik/storage/plog"
)

// rereadSlice is how long reads of parked records hold a partition's mutex. The current group is always completed.
const rereadSlice = 100 * time.Millisecond

// rereader is the delivery.Log of one request or sweep.
type rereader struct {
	p          *ledPartition
	background bool
	slice      timeSlice
	failure    error // applies to all records, and is remembered because each attempt may be slow
}

func (p *ledPartition) newRereader(background bool) *rereader {
	return &rereader{p: p, background: background, slice: timeSlice{length: rereadSlice}}
}

// Record implements delivery.Log.
func (r *rereader) Record(offset int64) (delivery.Record, bool, error) {
	if r.failure != nil {
		return delivery.Record{}, false, r.failure
	}
	p, was := r.p, r.p.background
	p.background = r.background
	at, found, err := p.locateIn(p.source(), offset)
	p.background = was
	if found {
		return at.summary(offset), true, nil
	}
	if !errors.Is(err, plog.ErrCorrupt) {
		r.failure = err
	}
	return delivery.Record{}, false, err
}

// Exhausted implements delivery.Log.
func (r *rereader) Exhausted() bool {
	r.slice.read()
	return r.slice.over || r.failure != nil
}

// unpark recalls the parked records that are due, as far as x asks for, and reports whether it had work.
func (p *ledPartition) unpark(x *examination) bool {
	want := x.ready
	if p.background { // every partition of the node may do this
		want = min(want, max(p.budget.Resident, 1))
	}
	if p.state.Ready() >= want || !p.state.CanUnpark() {
		return false
	}
	if x.reread == nil {
		x.reread = p.newRereader(p.background)
	}
	return p.state.Unpark(x.reread, want)
}

// recall prepares a late accept. Its record may be parked for a retry, or by a leader that did not know of the delivery.
func (p *ledPartition) recall(first, last int64) error {
	for offset := max(first, p.logStart); offset <= min(last, p.state.Next()); offset++ {
		if !p.state.Parked(offset) {
			continue
		}
		switch r, found, err := p.locateIn(p.source(), offset); {
		case err != nil:
			return p.unavailable("read", err)
		case found:
			p.state.Recall(r.summary(offset))
		default:
			p.state.Missing(offset)
		}
	}
	return nil
}
